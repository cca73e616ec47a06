"""Client-side workload statistics."""

import json
from dataclasses import asdict, replace

import pytest

from faults.agent.workload.outcomes import UNFUNDED
from runner.judge.judge import judge
from runner.records.journal import JournalError
from runner.records.verdict import Verdict
from runner.records.verdict_file import read_verdict
from runner.reports.workload_summary import format_counts
from tests.builders.journals import Journal, World, expect, names, scenario
from tests.builders.workload_events import Load

N = names(4)
SIDES = [["n1", "n2"], ["n3", "n4"]]


def figures(**more):
    journal = Journal(World(list(N)), until=40.0).split(15, 25, SIDES)
    if more.pop("killed", False):
        journal.kill(27.0, 35.0, ["n4"])
    Load(list(N), until=38.0, **more).write(journal)
    verdict = judge(scenario(expect("always", "no_crash")), journal.events())
    assert Verdict.from_json(json.loads(verdict.to_text())).to_text() == verdict.to_text()
    return verdict.workload["payments"]


def answer(node, due):
    if 15 <= due < 18:
        return "unknown", "timeout"
    if 30 <= due < 31:
        return "refused", "status 400"
    if node == "n4" and 27 <= due < 35:
        return "refused", "refused"
    return "ok", 40.0 if 18 <= due < 25 else 4.0


def test_acknowledged_refused_and_unknown_requests_are_counted_with_reasons():
    found = figures(answer=answer)
    assert (found.sent, found.acknowledged, found.refused, found.unknown) == (
        1650,
        1650 - 150 - 137,
        137,
        150,
    )
    assert found.failure_reasons == {"timeout": 150, "refused": 87, "status 400": 50}


def test_longest_network_outage_and_node_outage_are_reported():
    found = figures(answer=answer)
    assert (found.outage.from_s, found.outage.to_s) == pytest.approx((10.0, 13.0), abs=0.11)
    assert found.node_outage.node == "n4"
    assert (found.node_outage.from_s, found.node_outage.to_s) == pytest.approx((22.0, 30.0), abs=0.11)


def test_delayed_responses_are_an_outage_even_if_all_are_acknowledged():
    found = figures(answer=lambda node, due: ("ok", 1000 * (25.2 - due) if 15 <= due < 25 else 4.0))
    assert found.acknowledged == found.sent
    assert (found.outage.from_s, found.outage.to_s) == pytest.approx((10.0, 20.0), abs=0.11)
    assert found.node_outage is None


def test_low_request_rate_is_not_reported_as_an_outage():
    assert figures(rate=1.0).outage is None
    assert figures().outage is None


def test_latency_is_reported_before_during_and_after_faults():
    found = figures(answer=answer)
    assert {phase: round(seen.p50_ms) for phase, seen in found.latency.items()} == {
        "before": 4,
        "during": 39,
        "after": 4,
    }
    assert found.latency["during"].p99_ms == pytest.approx(40, rel=0.04)


def test_lost_writes_are_counted_and_listed_with_key_and_node():
    found = figures(stored=lambda reader, node, number, due: reader != "n3" or number % 100 > 0)
    assert found.lost == 20
    assert [one.key for one in found.anomalies][:2] == ["st3fa9c1s0000n000000000", "st3fa9c1s0001n000000000"]
    assert found.anomalies[0].at == ("n3",)
    assert found.duplicated is None, "duplicates could not be detected"


@pytest.mark.parametrize(
    ("more", "lost"), [({"read": {"n4": "refused"}}, None), ({"seeks": False}, None), ({}, 0)]
)
def test_number_of_lost_writes_is_unknown_without_a_complete_read_back(more, lost):
    assert figures(**more).lost == lost


def test_verdict_has_no_workload_section_without_a_workload():
    journal = Journal(World(list(N)), until=40.0).split(15, 25, SIDES)
    assert "workload" not in judge(scenario(expect("always", "no_crash")), journal.events()).to_json()


@pytest.mark.parametrize(
    ("event", "field", "value", "message"),
    [
        ("load", "sent", 10**15, "before its scheduled time"),
        ("load", "acked", f"0-{10**15}", "before its scheduled time"),
        ("load", "ms", [1e15] * 12, "later than the event that reports it"),
        ("load", "refused", {"no": f"0-{10**15}"}, "before its scheduled time"),
        ("load", "ms", [], "damaged"),
        ("found", "of", {"0": f"0-{10**15}"}, "before its scheduled time"),
        ("found", "of", {"77": "0-1"}, "damaged"),
    ],
)
def test_corrupt_request_counts_are_rejected_without_exhausting_memory(event, field, value, message):
    journal = Load(list(N), until=38.0).write(Journal(World(list(N)), until=40.0))
    damaged = next(e for e in journal.extra if e["event"] == event)
    (damaged["nodes"]["n1"] if event == "load" else damaged)[field] = value
    with pytest.raises(JournalError, match=message):
        judge(scenario(expect("always", "nothing_lost")), journal.events())


def test_older_workload_keys_are_translated_when_a_verdict_is_read(tmp_path):
    load = figures(answer=answer, stored=lambda reader, node, number, due: number > 0)
    data = Verdict("0", "run", {}, 1, "held", 0, workload={"payments": replace(load, duplicated=2)}).to_json()
    expected, written = Verdict.from_json(data), data["workload"]["payments"]
    for key, older in {"failure_reasons": "whys", "duplicated": "doubled", "anomalies": "astray"}.items():
        assert written[key]
        assert older not in written
        written[older] = written.pop(key)
    assert Verdict.from_json(data) == expected
    (tmp_path / "verdict.json").write_text(json.dumps(data))
    assert read_verdict(tmp_path) == expected.to_json()


@pytest.mark.parametrize(
    ("until", "ongoing", "unserved"), [(25, False, ("during",)), (99, True, ("during", "after"))]
)
def test_statistics_flag_an_outage_that_has_not_ended_and_phases_in_which_no_request_succeeded(
    until, ongoing, unserved
):
    found = figures(answer=lambda node, due: ("refused", "refused") if 14 <= due < until + 1 else ("ok", 4.0))
    assert (found.outage.ongoing, found.unserved) == (ongoing, unserved)
    assert figures().unserved == ()


def test_confirmations_that_a_fault_delays_count_as_during_it():
    def confirmed(node, due):
        return "ok", 1000 * (26 - due) if 9 <= due < 20 else 6000.0

    found = figures(answer=confirmed, timeout=30.0, header={"confirms": True})
    assert found.latency["before"].p99_ms == pytest.approx(6000, rel=0.05)
    assert found.latency["during"].p99_ms == pytest.approx(17000, rel=0.05)


def test_requests_that_waited_for_funds_are_not_printed_as_refused():
    found = figures(answer=lambda node, due: ("refused", UNFUNDED) if due < 6 else ("ok", 4.0))
    assert found.refused
    assert "refused" not in format_counts("evm", asdict(found))


@pytest.mark.parametrize(("since", "longest"), [(0, "n4"), (12, "n3")])
def test_a_node_that_rejects_every_request_from_the_start_has_no_outage(since, longest):
    def rejecting(node, due):
        return ("refused", "status 403") if node == "n3" and due >= since else answer(node, due)

    assert figures(answer=rejecting).node_outage.node == longest


def test_a_wait_for_a_block_is_usual_even_before_the_first_acknowledgement_is_reported():
    journal = Journal(World(list(N)), until=20.0).split(5.3, 12, SIDES)
    Load(
        list(N),
        until=18.0,
        at=3.0,
        header={"audits": True},
        answer=lambda node, due: ("ok", 1000 * (1 - due % 1)),
    ).write(journal)
    journal.add("load_control", 4.9, load="payments", request="send")
    assert judge(scenario(expect("always", "no_crash")), journal.events()).workload["payments"].outage is None
