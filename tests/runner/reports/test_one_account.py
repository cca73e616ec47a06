"""The verdict, its digest and the report's card describe a failure at the moment that decided it."""

import re

import pytest

from runner.judge.judge import judge
from runner.reports.digest.run import run_digest
from runner.reports.html.run import render_run_report
from runner.scenario import load
from tests.builders.journals import Journal, World, chain, names
from tests.runner.reports.test_html_report import data_of

NODES = names(4)
FACTS = {"height": "height", "head": ["height", "hash"], "finalized": ["final", "final_hash"]}
NETWORK = {
    "driver": "local",
    "quorum": "2/3",
    "nodes": {"count": 4, "run": ["node"]},
    "observe": {"http": "/", "ports": {"api": 80}, "facts": FACTS},
}


def account(facts, until=40.0, faults=(("split", 12.0, 16.0),), **keys):
    """Return the first violation, its item in the digest, and its card's data and text."""
    timeline = [{"for": "4s", "isolate": "n4", "name": name} for name, *_ in faults]
    given = load({"seatrial": 2, "network": NETWORK, "recovery": "10s", "timeline": timeline} | keys).scenario
    journal = Journal(World(NODES, facts), until)
    for name, start, end in faults:
        journal.split(start, end, [NODES[:3], ["n4"]], name=name)
    verdict = judge(given, journal.events())
    page = render_run_report(given, journal.events(), verdict.to_json(), "runs/x")
    row = next(one for one in verdict.expectations if verdict.reasons[0] == f"{one.name}: {one.reason}")
    item, card = run_digest(verdict.to_json()).items[0], data_of(page)["violations"][0]
    text = page.partition('class="violation"')[2].partition("</div>")[0]
    assert item.text.startswith(row.name)
    assert item.text in text
    return row, {label: " ".join(lines) for label, lines in item.details}, card, text


def stuck_until(end, then=lambda t, node: chain(t)):
    return lambda t, node: then(t, node) if t >= end else chain(min(t, 12) if node == "n4" else t)


def test_a_missed_deadline_shows_the_lag_at_the_deadline_and_not_a_later_tie():
    def tie(t, node):
        return chain(t) | ({"head": chain(t, "x")["head"]} if node == "n2" else {})

    row, details, card, text = account(stuck_until(29, tie))
    assert card["nodes"] == ["n4"]
    assert card["at"] == pytest.approx(row.failed_s)
    assert {cause.nodes for cause in row.causes if cause.at_s == row.failed_s} == {("n4",)}
    lags = [re.findall(r"(\d+) behind", one)[0] for one in (row.reason, row.nodes["n4"].reason, text)]
    assert lags == re.findall(r"(\d+) behind", details["saw"]) * 3


def test_the_condition_that_missed_the_deadline_comes_before_one_that_failed_later():
    def facts(t, node):
        return chain(t) | {"a": t < 28 or node != "n1", "b": not (12 < t < 27 and node == "n4")}

    network = NETWORK | {"observe": NETWORK["observe"] | {"facts": FACTS | {"a": "a", "b": "b"}}}
    expect = [{"after": "split", "within": "10s", "hold": "8s", "that": ["a", "b"]}]
    row, details, card, _ = account(facts, network=network, expect=expect)
    assert (card["nodes"], card["at"]) == (["n4"], pytest.approx(row.failed_s))
    assert "n1" in details["also"]


def test_a_late_recovery_is_reported():
    row, details, *_ = account(stuck_until(29))
    assert f"after {row.late_recovery_s:.1f} s" in details["later"]


def test_a_failure_without_results_by_node_has_the_nodes_of_its_cause():
    row, _, card, _ = account(lambda t, node: chain(min(t, 12) if t < 30 else t), 45, [("split", 12, 30)])
    assert (row.name, row.nodes) == ("quorum available", {})
    assert card["nodes"] == list(row.causes[0].nodes) == NODES[:3]


@pytest.mark.parametrize(("stuck_from", "until", "fault"), [(12, 45, "first"), (50, 70, "second")])
def test_a_failure_among_several_faults_names_the_one_after_which_it_began(stuck_from, until, fault):
    def facts(t, node):
        return chain(min(t, stuck_from) if node == "n4" else t)

    faults = [("first", 12, 16), ("second", 22, 26)]
    row, details, *_ = account(facts, until, faults, **({"watch": "1m"} if until > 45 else {}))
    assert {(cause.fault, cause.during_fault) for cause in row.causes} == {(fault, False)}
    assert f"after {fault}" in row.reason
    assert f"after {fault}" in details["when"]
