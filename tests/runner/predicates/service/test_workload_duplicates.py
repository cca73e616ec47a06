"""``nothing_twice`` for writes without an acknowledgement."""

import pytest

from runner.judge.judge import judge
from runner.records.verdict import Anomaly
from tests.builders.event_types import type_errors
from tests.builders.journals import ZERO, expect, scenario
from tests.runner.predicates.service.test_workload_coverage import AUDITED, N, recorded

KEY, DUE, WRITE = "st3fa9c1s0001n000000200", ZERO + 16.02, {"1": "200"}


def counted(outcome="unknown", **more):
    """Return a run in which only the write ``KEY`` is not acknowledged."""
    fields = {
        "answer": lambda node, due: (outcome, "why") if abs(due - DUE) < 1e-6 else ("ok", 4.0),
        "header": {**AUDITED, "counts": True},
    }
    return recorded(**fields | more)


def looked_up(journal, **at_n3):
    for node in N:
        results = at_n3 if node == "n3" else {"missing": WRITE}
        journal.add("found", 40.5, load="payments", node=node, **results)
    return journal


def judged(events):
    """Return the results of ``nothing_twice`` and ``nothing_lost``, and the workload's statistics."""
    checks = (expect("always", that, name=that.split("_")[1]) for that in ("nothing_twice", "nothing_lost"))
    verdict = judge(scenario(*checks), events)
    return *verdict.expectations, verdict.workload["payments"]


@pytest.mark.parametrize("outcome", ["unknown", "refused", "error_response", "client_failed", "unrecorded"])
def test_unacknowledged_write_that_is_stored_twice_is_a_violation(outcome):
    events = list(
        looked_up(counted("refused" if outcome == "refused" else "unknown"), of=WRITE, twice=WRITE).events()
    )
    for report in (event["nodes"]["n2"] for event in events if event["event"] == "load"):
        if outcome == "unrecorded":
            report["unknown"] = {}
        elif report["unknown"] and outcome != "unknown":
            report["causes"] = {outcome: "200"}
    twice, _, stats = judged(events)
    assert (twice.verdict, [cause.key for cause in twice.causes]) == ("violated", [KEY])
    assert "acknowledged by" not in twice.reason
    assert (stats.duplicated, stats.lost) == (1, 0)
    assert stats.anomalies == (Anomaly(KEY, "", pytest.approx(DUE - ZERO), ("n3",)),)


@pytest.mark.parametrize(("duplicated", "expected"), [(WRITE, "violated"), ({}, "held")])
def test_block_scan_covers_unacknowledged_writes(duplicated, expected):
    journal = counted(walks=True, stored=lambda reader, node, number, due: due)
    everything = {"0": "0-431", "1": "0-430", "2": "0-430", "3": "0-430"}
    for node in N:
        fields = {"of": everything, "twice": duplicated, "unconfirmed": {"0": "431"}}
        journal.add("found", 41.2, load="payments", node=node, audit=True, height=41, **fields)
    twice, _, stats = judged(journal.events())
    assert (twice.verdict, list(twice.caveats), stats.duplicated) == (expected, [], len(duplicated))


@pytest.mark.parametrize("result", ["of", "missing"])
def test_unacknowledged_write_may_be_stored_once_or_not_at_all(result):
    twice, lost, stats = judged(looked_up(counted(), **{result: WRITE}).events())
    assert (twice.verdict, list(twice.caveats), lost.verdict) == ("held", [], "held")
    assert (stats.duplicated, stats.lost) == (0, 0)


def test_failed_lookup_of_an_unacknowledged_write_makes_only_nothing_twice_unknown():
    journal = looked_up(counted(), unconfirmed=WRITE)
    assert not type_errors(event for event in journal.events() if "unconfirmed" in event)
    twice, lost, stats = judged(journal.events())
    assert (twice.verdict, list(twice.caveats), lost.verdict) == ("unknown", [], "held")
    assert KEY in twice.reason
    assert (stats.duplicated, stats.lost) == (None, 0)


def test_failed_lookup_at_a_stopped_node_is_no_gap():
    journal = looked_up(counted(), unconfirmed=WRITE).kill(39.0, 60.0, ["n3"])
    assert judged(journal.events())[0].verdict == "held"


def test_journal_without_lookups_of_unacknowledged_writes_holds_with_a_caveat():
    twice, lost, stats = judged(counted().events())
    assert (twice.verdict, len(twice.caveats), list(lost.caveats), stats.duplicated) == ("held", 1, [], 0)


def test_found_write_does_not_hide_that_nothing_was_acknowledged():
    journal = counted(
        answer=lambda node, due: ("unknown", "timeout"), finds_written=None, rejects_unsent=None
    )
    before = judged(journal.events())[1]
    after = judged(looked_up(journal, of=WRITE).events())[1]
    assert (after.verdict, after.reason) == ("unknown", before.reason)
