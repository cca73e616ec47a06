"""The writes that were accepted or timed out, and that no node has."""

import pytest

from runner.judge.figures.workload_stats import workload_stats
from runner.judge.judge import index_of, judge
from runner.records.verdict import NeverIncluded, Verdict
from runner.reports.digest.run import run_digest
from runner.workload.never_included import never_included
from tests.builders.journals import Journal, World, expect, scenario
from tests.builders.workload_events import Load


def events(found="", missing="10-14,39", *, causes=None, dropped=(), seeks=True, **more):
    """One write a second for 40 s. Numbers 10 to 14 and 39 time out, and number 20 is refused."""

    def answer(node, due):
        number = round(due - 5)
        if number == 20:
            return "refused", "status 400"
        return ("unknown", "timeout") if 10 <= number < 15 or number == 39 else ("ok", 100.0)

    journal = Journal(World(["n1"]), until=55.0)
    load = Load(["n1"], 45.0, at=5.0, rate=1, answer=answer, seeks=seeks, header={"audits": True}, **more)
    load.write(journal)
    report = {"sent": 40, "unknown": {"timeout": "39"}, "causes": causes or {}, "dropped": dropped}
    journal.add("load", 50.0, load=load.name, nodes={"n1": report})
    if seeks:
        journal.add("load_control", 6.0, load=load.name, request="find", node="n1", rejects_unsent=True)
        journal.add("found", 46.0, load=load.name, node="n1", of={"0": found}, missing={"0": missing})
    return journal.events()


def counted(journal):
    return workload_stats(index_of(journal)[0])["payments"].never_included


def in_period(journal, since=10.0, until=31.0):
    return never_included(index_of(journal)[0].loads["payments"], "n1", since, until)


@pytest.mark.parametrize("cause", ["accepted", "pooled"])
def test_accepted_writes_are_counted_apart_from_those_that_timed_out(cause):
    journal = events(found="14", missing="10-13,39", causes={cause: "10,14,20"})
    assert counted(journal) == NeverIncluded(accepted=1, timed_out=3, in_flight=1, unchecked=1)


def test_error_response_is_no_time_out():
    assert counted(events(causes={"error_response": "10-12"})).timed_out == 2


def test_block_scan_needs_no_lookup_of_each_key():
    journal = events(missing="", walks=True, stored=lambda reader, node, number, due: due + 1)
    assert counted(journal) == NeverIncluded(timed_out=5, in_flight=1)


@pytest.mark.parametrize("options", [{"seeks": False}, {"read": {"n1": "timeout"}}])
def test_nothing_is_counted_without_a_complete_read_back(options):
    assert counted(events(**options)) is None
    assert in_period(events(**options)) is None


def test_period_counts_dropped_and_lost_writes_but_none_that_the_next_fault_can_erase():
    dropped = [(7, 38.0, 37.0), (24, 21.0, 10.0)]  # the second was missed after the period
    journal = events(dropped=dropped, stored=lambda reader, node, number, due: number not in (8, 25))
    assert in_period(journal) == (20, 7)
    assert in_period(journal, 35.0, 60.0) == (7, 0)
    assert in_period(events(missing="10")) is None


def test_absent_write_is_no_violation_and_the_verdict_shows_it():
    verdict = judge(scenario(expect("always", "nothing_lost")), events(causes={"accepted": "10-11"}))
    stored = verdict.to_json()
    assert [one.verdict for one in verdict.expectations] == ["held"], verdict.reasons
    assert Verdict.from_json(stored).workload["payments"].never_included == NeverIncluded(2, 3, 1)
    assert any("2 accepted" in item.text and "3 timed out" in item.text for item in run_digest(stored).items)
