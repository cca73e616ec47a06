"""Every measured quantity is estimated over conclusive trials, in tables, plots and DataFrames."""

import csv
import json
import math
from dataclasses import replace
from fractions import Fraction
from xml.etree import ElementTree

import pytest
from typer.testing import CliRunner

import seatrial
from runner.campaigns.statistics import median_interval
from runner.cli.app import app
from runner.records.verdict import (
    ClientOutage,
    ExpectationVerdict,
    Latency,
    Verdict,
    WorkloadVerdict,
)

INF = math.inf


def verdict(*, outcome="held", recovery=1.0, delivered=1000, reach=0.05, outage=None, latency=4.0, lost=0):
    """Build a verdict with every quantity. None is censored, except for ``outage`` and ``lost``."""
    result = "violated" if recovery is None else "held"
    during = {"messages": 100, "deliveries": delivered, "expected_deliveries": 1000, "curve": []}
    during |= {"reach_50_s": 0.02, "reach_90_s": reach, "reach_100_s": None}
    phases = {"before": {**during, "deliveries": 1000}, "during": during}
    latencies = {"before": Latency(1, 2, 3)} | ({"during": Latency(latency, 50, 90)} if latency else {})
    load = WorkloadVerdict(
        "", 10, 10, 0, 0, outage=outage, latency=latencies, lost=lost, unserved=() if latency else ("during",)
    )
    return Verdict(
        "0", "", {"name": "study"}, 1, outcome, 0,
        expectations=(ExpectationVerdict("after split", "after", result, "", 15.0, recovery),),
        sampled_s=0.5,
        workload={"writes": load},
        propagation={"got (.+)": {"phases": phases, "resolution_s": 0.001, "incomplete_logs": []}},
    )  # fmt: skip


@pytest.fixture
def store(tmp_path):
    """Return a function that stores trials of one parameter value."""

    def store(value, *verdicts):
        for one in verdicts:
            folder = tmp_path / f"run-{len(list(tmp_path.iterdir())):02}"
            folder.mkdir()
            (folder / "verdict.json").write_text(json.dumps({**one.to_json(), "run": folder.name}))
            (folder / "scenario.yaml").write_text(f"resolved: {{parameters: {{x: '{value}'}}}}\n")
            (folder / "journal.jsonl").write_text('{"t": 0, "event": "run", "schema": 0}\n')
        return seatrial.open_sweep(tmp_path)

    return store


@pytest.fixture
def study(store):
    store("0%", verdict(), verdict(), verdict())
    return store(
        "50%",
        verdict(recovery=2.0, delivered=900, reach=0.08, outage=ClientOutage(1, 3), latency=9.0, lost=None),
        verdict(recovery=3.0, delivered=800, reach=0.09, outage=ClientOutage(1, 5), latency=7.0, lost=4),
        verdict(
            outcome="violated", recovery=None, delivered=100, reach=None,
            outage=ClientOutage(1, 21, ongoing=True), latency=None, lost=0,
        ),
        verdict(outcome="inconclusive", recovery=0.0, reach=0.001, latency=0.1),
    )  # fmt: skip


def summary(sweep, *arguments):
    return CliRunner().invoke(app, ["summary", str(sweep.folder), *map(str, arguments)])


def texts(svg):
    return [e.text for e in ElementTree.fromstring(svg).iter("{http://www.w3.org/2000/svg}text")]


def test_statistics_include_censored_trials_and_exclude_inconclusive_trials(study):
    table = study.table().query("x_percent == 50").set_index("quantity")
    columns = ["trials", "censored", "unmeasured", "inconclusive", "median", "low", "high", "worst"]
    assert {name: list(row) for name, row in table[columns].iterrows()} == {
        "recovery": [3, 1, 0, 1, 3, 1.5, INF, INF],
        "delivery": [3, 0, 0, 1, 80, 10, 90, 10],
        "propagation": [3, 1, 0, 1, 90, 79, INF, INF],
        "outage": [3, 1, 0, 1, 4, 2, INF, INF],
        "latency": [3, 1, 0, 1, 9, pytest.approx(7 / 1.035, abs=0.01), INF, INF],
        "lost_writes": [2, 0, 1, 1, 2, 0, 4, 4],
    }
    assert list(table.confidence) == [0.75] * 5 + [0.5]


def test_a_quantity_can_be_selected_for_one_phase_or_percentile(study):
    table = study.table("delivery:before", "latency_p99", "propagation_100")
    assert list(table["median"]) == [100, 100, 90, 90, INF, INF]


def test_the_measurements_table_has_a_row_per_trial_and_quantity(study):
    rows = study.measurements("outage").query("x_percent == 50")
    assert rows[["value", "limit"]].fillna(-1).values.tolist() == [[2, -1], [4, -1], [-1, 20], [-1, -1]]
    assert (list(rows.censored[:3]), rows.censored.isna().sum()) == ([False, False, True], 1)
    assert len(study.measurements()) == 7 * 17


def test_table_has_a_row_for_a_parameter_combination_whose_trials_were_all_inconclusive(store):
    store("1", verdict())
    table = store("2", verdict(outcome="inconclusive")).table("delivery")
    assert table[["x", "trials", "inconclusive"]].values.tolist() == [[1, 1, 0], [2, 0, 1]]
    assert list(table["median"].isna()) == [False, True]
    assert "1 of 2 combinations" in summary(store("3")).stdout


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        (["1.10", "1.9"], None),
        (["007", "12"], None),
        (["1234abc", "7654abc"], None),
        (["123456d", "654321d"], None),
        (["12345678901234567891", "22345678901234567891"], None),
        (["0.00001", "1.0", "2.5"], [0.00001, 1, 2.5]),
    ],
)
def test_textual_parameter_values_are_not_converted_to_numbers_in_data_frames(store, values, expected):
    for value in values:
        sweep = store(value, verdict())
    for frame in (sweep.table("outage"), sweep.measurements("outage"), sweep.trials(), sweep.expectations()):
        assert list(frame.x) == (expected or values)


def test_the_plot_shows_only_the_selected_quantities(study, tmp_path):
    figure = study.plot("delivery", "outage")
    assert {"delivery during faults (%)", "longest outage (s)", "> 20"} <= set(texts(figure._repr_svg_()))
    assert "recovery" not in figure.svg
    assert (figure.svg.count('r="1.9"'), figure.svg.count("l3 5.4h-6z")) == (11, 1)
    assert "Inconclusive trials: 1" in figure.caption
    assert "'latency'" in study.plot("recovery").caption
    assert "Rings" not in study.plot("delivery", caption=False).svg
    figure.save(tmp_path / "paper" / "a.svg")
    assert (tmp_path / "paper" / "a.svg").read_text() == figure.svg
    with pytest.raises(seatrial.InputError):
        figure.save(tmp_path / "a.pdf")


def test_the_summary_command_reports_the_same_values_as_the_python_api(study, tmp_path):
    files = {kind: tmp_path / f"out.{kind}" for kind in ("csv", "plot", "markdown")}
    result = summary(study, "--quantity", "outage", *(f"--{kind}={file}" for kind, file in files.items()))
    assert result.exit_code == 0
    assert "x=50% 3 +1 4.0 2.0 to over 20 over 20 1" in " ".join(result.stdout.split())
    assert "delivery" not in result.stdout
    assert "longest outage" in files["markdown"].read_text()
    assert files["plot"].read_text() == study.plot("outage").svg
    rows = list(csv.DictReader(files["csv"].read_text().splitlines()))
    assert [row["censored"] for row in rows] == [*["false"] * 5, "true", ""]
    assert "delivery during faults" in summary(study).stdout


@pytest.mark.parametrize(
    "name", ["delivry", "outage:during", "delivery:later", "delivery:after", "lost_writes"]
)
def test_an_unknown_or_unmeasured_quantity_is_refused(store, tmp_path, name):
    sweep = store("1", verdict(lost=None))
    for method in (sweep.table, sweep.plot, sweep.measurements):
        with pytest.raises(seatrial.InputError):
            method(name)
    assert summary(sweep, "--quantity", name, "--csv", tmp_path / "a.csv").exit_code == 2
    assert not (tmp_path / "a.csv").exists()


def test_a_tiny_message_loss_is_not_rounded_up_to_100_percent_delivery(store):
    lines = summary(store("1", verdict(delivered=999.99)), "--quantity", "delivery").stdout
    assert "99.99" in lines.split()


def test_a_run_with_damaged_measurements_is_skipped(store):
    store("1", verdict())
    with pytest.warns(UserWarning, match="damaged"):
        sweep = store("1", verdict(delivered="all"))
    assert list(sweep.table("delivery").trials) == [1]


@pytest.mark.parametrize("n", range(6, 80))
def test_confidence_interval_of_the_median_is_the_narrowest_that_reaches_95_percent_coverage(n):
    def coverage(rank):
        return sum(Fraction(math.comb(n, below), 2**n) for below in range(rank, n - rank + 1))

    low, high, confidence = median_interval(range(1, n + 1))
    assert (high, confidence) == (n + 1 - low, pytest.approx(float(coverage(low))))
    assert coverage(low) >= Fraction(95, 100) > coverage(low + 1)


def repeated(*seconds):
    """Build a verdict with a failover for each occurrence of a step; None missed its deadline."""
    results = (
        ExpectationVerdict(
            f"during crash (crash.{n})", "during", "held" if s else "violated", "", 2.0, s, of=f"crash.{n}",
            recovery_range_s=(s - 0.02, s) if s else (2.0, None),
        )
        for n, s in enumerate(seconds, 1)
    )  # fmt: skip
    return replace(verdict(), expectations=tuple(results), sampled_s=0.02)


def test_occurrences_are_pooled_beside_their_own_rows(store):
    sweep = store("1", repeated(0.31, 0.52, None), repeated(0.43, 0.64, 0.75))
    table = sweep.table("recovery").set_index("of")
    assert list(table.loc["during crash", ["trials", "censored", "median", "confidence"]]) == [2, 1, 0.58, 0]
    assert list(table["median"]) == [0.58, 0.37, 0.58, INF]
    assert len(sweep.measurements("recovery")) == 6
    assert "share a trial" in summary(sweep).stdout
    assert [text for text in texts(sweep.plot("recovery").svg) if "crash" in str(text)] == [
        "recovery during crash (s)"
    ]


def test_limits_are_printed_as_limits_and_digits_follow_the_resolution(store):
    store("1", verdict(recovery=0.337))
    store("2", verdict(recovery=2.337))
    printed = " ".join(summary(store("3", verdict(outcome="violated", recovery=None))).stdout.split())
    for cell in ("after split under 0.4 s", "after split 2.3 s", "after split over 15 s", "x=1 1 under 0.6"):
        assert cell in printed


def test_the_csv_table_has_every_quantity_and_the_bounds_of_each_time(study, tmp_path):
    summary(study, "--csv", tmp_path / "table.csv")
    rows = list(csv.DictReader((tmp_path / "table.csv").read_text().splitlines()))[3:]
    assert [row["outage_writes_s"] for row in rows] == ["2.0", "4.0", "inf", ""]
    assert [row["latency_writes_during_ms"] for row in rows] == ["9.0", "7.0", "inf", ""]
    assert [row["recovery_low_s"] for row in rows] == ["1.5", "2.5", "15.0", ""]


def test_the_cdf_has_a_curve_for_each_value_which_censored_values_keep_below_100_percent(store, tmp_path):
    store("1", repeated(0.3, 0.5))
    sweep = store("2", repeated(0.4, None))
    summary(sweep, "--quantity", "recovery", "--cdf", tmp_path / "cdf.svg")
    svg = (tmp_path / "cdf.svg").read_text()
    assert svg == sweep.cdf("recovery").svg
    assert {"x=1 (n = 2)", "x=2 (n = 2)"} <= set(texts(svg))
    paths = [path.get("d") for path in ElementTree.fromstring(svg) if "V" in path.get("d", "")]
    full, censored = ([step.partition("H")[0] for step in path.split("V")[1:]] for path in paths)
    assert (len(full), censored) == (2, full[:1])
