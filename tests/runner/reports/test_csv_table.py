"""CSV export: columns, and protection against formula injection."""

import csv
import io

import pytest

from runner.reports.csv_table import escape_formula, render_csv
from tests.runner.reports.summary_builders import expectation, trial


def rows(*trials):
    return list(csv.DictReader(io.StringIO(render_csv({"trials": trials}), newline=""), strict=True))


def test_csv_has_one_row_per_trial_and_expectation():
    found = rows(
        trial({"lasting": "10s"}, [expectation("after split", "after", "held", 2.5, 15.0)]),
        trial({"lasting": "2m"}, [
            expectation("after split", "after", "violated", None, 15.0),
            expectation("after crash", "after", "unknown"),
            expectation("always", "always", "held"),
        ]),
        trial({"lasting": "1m"}, verdict="inconclusive", reasons=["it never began"]),
    )  # fmt: skip
    assert [
        (r["lasting_s"], r["expectation"], r["recovered"], r["recovery_s"], r["within_s"]) for r in found
    ] == [
        ("10", "after split", "true", "2.5", "15.0"),
        ("120", "after split", "false", "", "15.0"),
        ("120", "after crash", "", "", ""),
        ("120", "always", "", "", ""),
        ("60", "", "", "", ""),
    ]
    assert found[-1]["reason"] == "it never began"


def test_quoting_and_line_endings_follow_rfc_4180():
    text = 'he said "no", and\nleft'
    written = render_csv({"trials": [trial(expectations=[expectation("a", "after", "held", reason=text)])]})
    assert written.endswith('"he said ""no"", and left",,,\r\n')
    assert written.count("\r\n") == written.count("\n") == 2


@pytest.mark.parametrize(
    ("given", "written"),
    [
        ("=1+1", "'=1+1"),
        ("  @SUM(A1)", "  '@SUM(A1)"),
        ("\t-2+3", " '-2+3"),
        ("\uff1d1+1", "'\uff1d1+1"),
        ("a;=1+1;b", "a;'=1+1;b"),
        ("lag <= 20, 3 - 1 = 2", "lag <= 20, 3 - 1 = 2"),
    ],
)
def test_text_that_looks_like_a_formula_is_escaped(given, written):
    assert escape_formula(given) == written


def test_every_text_column_is_protected_against_formula_injection():
    """Text from nodes, the scenario and the host is all escaped."""
    bad = "=cmd|' /C calc'!A0"
    machine = {"kernel": bad, "name": bad, "processors": 2}
    programs = [{"program": bad, "sha256": None}]
    one = trial(
        {"where": bad}, [expectation(bad, "after", "held", reason=bad)],
        run=bad, scenario=bad, machine=machine, programs=programs, seatrial=bad, sha256=bad, started=bad,
    )  # fmt: skip
    assert [k for k, v in rows(one)[0].items() if v.startswith("=")] == []


def test_parameter_named_like_a_built_in_column_gets_a_prefix():
    found = rows(trial({"seed": "3", "few": "1"}))[0]
    assert (found["parameter_seed"], found["seed"], found["few"]) == ("3", "7", "1")
