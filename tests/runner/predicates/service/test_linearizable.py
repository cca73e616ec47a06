"""``linearizable`` on journals: anomalies, controls, coverage and the clocks of several hosts."""

from collections import defaultdict
from itertools import pairwise
from math import floor

import pytest

from runner.judge.judge import index_of, judge
from runner.records.journal import JournalError
from runner.reports.html.register_anomalies import unordered_operations
from tests.builders.journals import Journal, World, expect, names, scenario
from tests.builders.workload_events import PREFIX, Load

pytestmark = pytest.mark.long

N = names(4)
TOOK_S = 0.004
ONE_HOST = dict.fromkeys(N, ("a", 0.0, 0.0))


def unchanged(node, t, row):
    return row


def recorded(change=unchanged, hosts=ONE_HOST, drift=0.0):
    """Return a run of a correct register in which n4 is cut off from 15 s to 25 s.

    ``change`` edits an operation's row, or drops it. ``hosts`` maps a node to its host, the amount by which
    that host's clock is ahead of its measured offset, and the error bound.
    """
    header = {"audits": True, "register": {"keys": 1, "cas": True}}
    load = Load(list(N), until=39.5, seeks=False, readers=[], header=header)
    journal = load.write(Journal(World(list(N)), until=40.0).split(15, 25, [N[:3], N[3:]]))
    events = list(journal.events())
    sent = {
        node: e["sent"] for event in events if event["event"] == "load" for node, e in event["nodes"].items()
    }
    rows, value = defaultdict(list), None
    for number in range(max(sent.values())):
        for stream, node in ((stream, node) for stream, node in enumerate(N) if number < sent[node]):
            t, kind = load.due(stream, number), ("write", "read", "cas", "read")[(number + stream) % 4]
            outcome, text = ("conflict", "unwritten") if kind == "cas" and number < 4 else ("ok", value)
            times = [round((at + hosts[node][1]) * 1e6) for at in (t, t + TOOK_S)]
            row = change(node, t, [number, kind, 0, *times, outcome, None if kind == "write" else text])
            if kind != "read" and outcome == "ok":
                value = f"s{stream}n{number}"
            rows[floor(t) + 1, node] += [row] if row else []
    for (t, node), own in rows.items():
        clock = {"host": hosts[node][0], "offset_s": drift * (t % 2), "error_s": hosts[node][2]}
        nodes = {node: {"sent": 0, "operations": own}}
        journal.add("load", float(t), load=load.name, late_s=0.0, nodes=nodes, clock=clock)
    return journal


def always(journal):
    [found] = judge(scenario(expect("always", "linearizable")), journal.events()).expectations
    return found


def editing(applies, **fields):
    """Return a change that sets ``outcome`` or ``text`` where ``applies(node, t, kind)``."""

    def change(node, t, row):
        if not applies(node, t, row[1]):
            return row
        return [*row[:5], fields.get("outcome", row[5]), fields.get("text", row[6])] if fields else None

    return change


def stale(start, end):
    return editing(lambda node, t, kind: (node, kind) == ("n4", "read") and start < t < end, text="s0n4")


def test_correct_register_holds_and_reports_its_coverage():
    found = always(recorded())
    assert (found.verdict, found.caveats) == ("held", ())
    assert {c.unit: (c.examined, c.required) for c in found.coverage}["operations"] == (1725, 1725)


@pytest.mark.parametrize("start", [8.0, 20.0, 39.2], ids=["before", "without a quorum", "at the end"])
def test_a_stale_read_is_a_violation_at_any_time(start):
    journal = recorded(stale(start, start + 0.2))
    found, index = always(journal), index_of(journal.events())[0]
    assert found.verdict == "violated"
    assert [cause.key for cause in found.causes] == [f"{PREFIX}r0"]
    times, steps = zip(*unordered_operations(index, found.causes)["steps"], strict=True)
    assert times[-1] == pytest.approx(start - index.start, abs=0.2)
    assert "n4 read s0n4" in found.reason
    assert "n4 read s0n4, in 4.0 ms" in steps
    assert len(steps) <= 6


@pytest.mark.parametrize(
    ("change", "verdict"),
    [
        (editing(lambda node, t, kind: kind == "read", text=None), "unknown"),
        (editing(lambda node, t, kind: kind == "read", text="czBuNA=="), "unknown"),
        (editing(lambda node, t, kind: kind == "cas", outcome="ok"), "unknown"),
        (editing(lambda node, t, kind: kind == "cas", outcome="conflict"), "unknown"),
        (editing(lambda node, t, kind: kind == "cas", outcome="unknown"), "unknown"),
        (editing(lambda node, t, kind: kind == "read" and t > 30, text=None), "violated"),
        (editing(lambda node, t, kind: kind == "cas" and t > 30, outcome="conflict"), "violated"),
    ],
    ids=[
        "no value",
        "not decoded",
        "cas always ok",
        "cas never ok",
        "cas silent",
        "wiped",
        "rejected cas applied",
    ],
)
def test_linearizable_predicate_is_unknown_if_the_workload_self_tests_fail(change, verdict):
    assert always(recorded(change)).verdict == verdict


@pytest.mark.parametrize(
    ("silent", "start", "end", "verdict"),
    [("n4", 15, 35, "held"), ("n2", 8, 14, "unknown"), ("n2", 8, 9, "held"), ("n2", 25, 40, "unknown")],
)
def test_linearizable_predicate_is_unknown_if_a_node_with_a_quorum_serves_no_reads(
    silent, start, end, verdict
):
    change = editing(
        lambda node, t, kind: (node, kind) == (silent, "read") and start < t < end, outcome="unknown"
    )
    assert always(recorded(change)).verdict == verdict


@pytest.mark.parametrize(
    ("end", "within", "verdict"), [(38.5, "20s", "held"), (38.5, "12s", "unknown"), (99, "90s", "unknown")]
)
def test_a_recovering_node_has_until_the_deadline_to_serve_reads(end, within, verdict):
    change = editing(lambda node, t, kind: (node, kind) == ("n4", "read") and 15 < t < end, outcome="unknown")
    expectation = expect("always", "linearizable"), expect("after", "up", of="faults", within=within)
    assert judge(scenario(*expectation), recorded(change).events()).expectations[0].verdict == verdict


def test_unrecorded_write_makes_the_result_unknown_rather_than_violated():
    assert always(recorded(editing(lambda node, t, kind: node == "n1" and 30 < t < 31))).verdict == "unknown"


def test_timed_out_writes_that_were_applied_are_not_anomalies():
    change = editing(lambda node, t, kind: kind != "read" and 15 < t < 25, outcome="unknown")
    assert always(recorded(change)).verdict == "held"


@pytest.mark.parametrize(
    ("ahead_s", "error_s", "change", "verdict"),
    [
        (0.3, 0.3, unchanged, "held"),
        (-0.3, 0.3, unchanged, "held"),
        (0.3, 0.01, unchanged, "violated"),
        (0.3, 0.3, stale(20, 21), "violated"),
        (0.0, 5.0, unchanged, "unknown"),
    ],
)
def test_clock_error_between_hosts_widens_the_operation_intervals(ahead_s, error_s, change, verdict):
    found = always(recorded(change, {**ONE_HOST, "n2": ("b", ahead_s, error_s)}))
    assert found.verdict == verdict
    assert verdict != "held" or "600.0 ms" in found.caveats[0]


def test_result_is_unknown_if_a_node_reads_from_a_separate_store_even_when_responses_are_slow():
    def slow(node, t, row):
        return [*row[:4], row[4] + 99_000_000, *row[5:]]

    def separate(node, t, row):
        is_own = (node, row[1]) == ("n4", "read")
        return slow(node, t, [*row[:6], "s3n1"] if is_own else row)

    assert [always(recorded(change)).verdict for change in (slow, separate)] == ["held", "unknown"]


def test_clock_error_is_ignored_if_all_requests_come_from_one_host():
    found = always(recorded(hosts=dict.fromkeys(N, ("a", 0.0, 0.5)), drift=0.4))
    assert (found.verdict, found.caveats) == ("held", ())


def test_request_recorded_twice_makes_the_result_unknown():
    journal, clock = recorded(), {"host": "a", "offset_s": 0.0, "error_s": 0.0}
    again = {"sent": 0, "operations": [[4, "write", 0, 30_000_000, 30_001_000, "ok", None]]}
    journal.add("load", 31.0, load="payments", late_s=0.0, nodes={"n1": again}, clock=clock)
    assert always(journal).verdict == "unknown"


def test_operation_that_ends_before_it_starts_raises_a_journal_error():
    with pytest.raises(JournalError):
        always(recorded(lambda node, t, row: [*row[:4], 0, *row[5:]]))


def test_result_is_unknown_if_a_compare_and_swap_is_rejected_although_its_expected_value_was_current():
    journal = recorded()
    index = index_of(journal.events())[0]
    done = [one for load in index.loads.values() for one in load.register.operations if one.start > 30]
    write, read = next(pair for pair in pairwise(done) if [one.kind for one in pair] == ["write", "read"])
    times = [round(1e6 * (write.end + delay)) for delay in (0.001, 0.002)]
    nodes = {"n1": {"sent": 0, "operations": [[9999, "cas", 0, *times, "conflict", read.value]]}}
    clock = {"host": "a", "offset_s": 0.0, "error_s": 0.0}
    journal.add("load", 35.0, load=next(iter(index.loads)), late_s=0.0, nodes=nodes, clock=clock)
    assert always(journal).verdict == "unknown"
