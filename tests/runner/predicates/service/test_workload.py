"""Workload predicates under faults: lost and duplicated writes, inclusion time and availability."""

import pytest

from runner.evidence.findings.advice import AFTER_VIOLATION, REACH_END
from runner.judge.judge import judge
from runner.predicates.service.serves import CHECK_FAILOVER
from tests.builders.journals import Journal, World, expect, names, scenario
from tests.builders.journals import chain as facts_of_chain
from tests.builders.workload_events import Load

pytestmark = pytest.mark.long

N = names(4)
SIDES = [["n1", "n2"], ["n3", "n4"]]


def run(load, *expectations, until=40.0, journal=None, **more):
    """The verdict's expectations by their names, on a run with a split from 15 s to 25 s."""
    journal = journal or Journal(World(list(N)), until=until, **more).split(15, 25, SIDES)
    if load is not None:
        load.write(journal)
    verdict = judge(scenario(*expectations), journal.events())
    return {e.name: e for e in verdict.expectations}


def always(load, *texts, **more):
    [found] = run(load, expect("always", *texts), **more).values()
    return found.verdict, found.reason


def sent(**more):
    return Load(list(N), until=38.0, **more)


def test_nothing_lost_predicate_holds_if_all_acknowledged_writes_are_stored():
    assert always(sent(), "nothing_lost") == (
        "held",
        "payments: all 1650 acknowledged writes are at n1, n2, n3, n4",
    )


def test_lost_write_violates_always_during_and_after_expectations_and_the_reason_names_its_key():
    load = sent(stored=lambda reader, node, number, due: reader != "n3" or (node, number) != ("n2", 100))
    by = run(
        load,
        expect("always", "nothing_lost"),
        expect("during", "nothing_lost", of="split"),
        expect("after", {"nothing_lost": "payments"}, of="split", within="5s"),
    )
    assert {(e.verdict, e.reason) for e in by.values()} == {
        (
            "violated",
            "payments: st3fa9c1s0001n000000100, acknowledged by n2 at 8.0 s, is missing at n3; "
            "lost: 1 of 1650 acknowledged, but none at n1, n2, n4",
        )
    }
    assert by["always"].bound_distance.value == 1


@pytest.mark.parametrize("what", ["refused", "unknown"])
def test_unacknowledged_write_does_not_count_as_lost(what):
    load = sent(
        answer=lambda node, due: (what, "why") if 15 < due < 25 else ("ok", 3.0),
        stored=lambda reader, node, number, due: not 15 < due < 25,
    )
    assert always(load, "nothing_lost")[0] == "held"


def holds_at(*readers):
    return lambda reader, node, number, due: reader in readers


@pytest.mark.parametrize(
    ("load", "why"),
    [
        (None, "nothing was sent"),
        (sent(seeks=False), "the final read-back did not run"),
        (sent(answer=lambda node, due: ("refused", "status 400")), "nothing was acknowledged"),
        (sent(stored=holds_at()), "never found an acknowledged write at any node"),
        (sent(read={"n4": "refused"}), "the final read-back from n4 is incomplete: refused"),
        (
            sent(read={"n4": False}),
            "the final read-back from n4 is incomplete: not all writes could be read",
        ),
        (sent(readers=[]), "never found an acknowledged write at any node"),
        (Load(list(N), until=18.0), "nothing was sent to n1 from 13.0 s on"),
    ],
)
def test_nothing_lost_predicate_is_unknown_without_writes_or_a_complete_read_back(load, why):
    answer, reason = always(load, "nothing_lost")
    assert (answer, why in reason) == ("unknown", True), reason


@pytest.mark.parametrize(("why", "remedy"), [("interrupt", REACH_END), ("violated", AFTER_VIOLATION)])
def test_only_a_run_that_the_user_cut_short_is_told_to_reach_its_end(why, remedy):
    journal = Journal(World(list(N)), until=40.0, why=why)
    (result,) = run(sent(seeks=False), expect("always", "nothing_lost"), journal=journal).values()
    assert result.remedy == remedy


def test_predicate_on_a_workload_that_sent_nothing_is_unknown():
    assert always(sent(), {"nothing_lost": "others"}) == ("unknown", "nothing of others was sent")


def test_predicate_over_several_workloads_takes_the_worst_result():
    journal = Journal(World(list(N)), until=40.0).split(15, 25, SIDES)
    sent(name="calm").write(journal)
    sent(name="writes", seeks=False).write(journal)
    assert "writes: the final read-back did not run" in always(None, "nothing_lost", journal=journal)[1]
    assert always(None, {"nothing_lost": "calm"}, journal=journal)[0] == "held"


def test_lost_write_is_a_violation_even_if_another_node_cannot_be_read():
    load = sent(read={"n4": "refused"}, stored=holds_at("n1", "n2"))
    answer, reason = always(load, "nothing_lost")
    assert answer == "violated"
    assert "is missing at n3;" in reason


def test_node_that_is_down_at_the_end_is_excluded_from_the_read_back():
    journal = Journal(World(list(N)), until=45.0).split(15, 25, SIDES).kill(30.0, 60.0, ["n4"])
    load = Load(list(N), until=43.0, stored=holds_at("n1", "n2", "n3"))
    assert always(load, "nothing_lost", journal=journal)[1].endswith("are at n1, n2, n3")


def test_nothing_lost_predicate_is_unknown_if_responses_were_not_recorded():
    journal = sent().write(Journal(World(list(N)), until=40.0).split(15, 25, SIDES))
    load = next(e for e in journal.extra if e["event"] == "load" and e["t"] > 20)
    load["nodes"]["n2"].update(acked="", ms=[])
    answer, reason = always(None, "nothing_lost", journal=journal)
    assert (answer, "the responses of n2 to 12 requests were not recorded" in reason) == ("unknown", True), (
        reason
    )


def chain(**more):
    """A chain with a block a second that has everything after two."""
    more.setdefault("stored", lambda reader, node, number, due: due + 2.0)
    return sent(walks=True, looks_s=8.0, **more)


def test_advancing_chain_with_all_writes_has_no_loss_or_duplicates():
    assert always(chain(), "nothing_lost", "nothing_twice")[0] == "held"


def test_write_missing_from_an_advancing_chain_is_lost():
    gone = ("n2", 100)
    load = chain(stored=lambda reader, node, number, due: None if (node, number) == gone else due + 2.0)
    answer, reason = always(load, "nothing_lost")
    assert (answer, "n000000100, acknowledged by n2 at 8.0 s, is missing at n1, n2" in reason) == (
        "violated",
        True,
    )


def test_lost_write_stays_a_violation_after_later_read_backs_that_cover_only_older_writes():
    gone = ("n2", 300)
    load = chain(stored=lambda reader, node, number, due: None if (node, number) == gone else due + 2.0)
    journal = load.write(Journal(World(list(N)), until=40.0).split(15, 25, SIDES))
    for t in (34.0, 35.0, 36.0):
        for reader in N:
            journal.add("found", t, load=load.name, node=reader, of=dict.fromkeys("0123", "0-199"))
    assert always(None, "nothing_lost", journal=journal)[0] == "violated"


@pytest.mark.parametrize("confirms", [True, False])
def test_write_that_was_acknowledged_in_a_block_is_lost_even_if_the_chain_has_halted(confirms):
    load = chain(
        stored=lambda reader, node, number, due: due + 2.0 if due < 30 else None,
        height=lambda t: min(int(t), 32),
        header={"audits": True, "confirms": confirms},
    )
    assert always(load, "nothing_lost")[0] == ("violated" if confirms else "unknown")


def test_nothing_lost_predicate_is_unknown_if_a_write_is_missing_from_a_halted_chain():
    load = chain(
        stored=lambda reader, node, number, due: due + 2.0 if due < 30 else None,
        height=lambda t: min(int(t), 32),
    )
    answer, reason = always(load, "nothing_lost")
    assert (answer, "may still be included at n1, n2, n3, n4: the chain did not advance" in reason) == (
        "unknown",
        True,
    )
    assert "may still be included" in always(load, "nothing_twice")[1]


@pytest.mark.parametrize(("halt", "is_minimum"), [(32, True), (99, False)])
def test_lost_count_is_a_minimum_while_other_writes_may_still_be_included(halt, is_minimum):
    load = chain(
        stored=lambda reader, node, number, due: due + 2.0 if 10 < due + 2 < halt else None,
        height=lambda t: min(int(t), halt),
    )
    journal = Journal(World(list(N)), until=40.0).split(15, 25, SIDES)
    load.write(journal)
    figures = judge(scenario(expect("always", "nothing_lost")), journal.events()).workload["payments"]
    assert (figures.lost > 0, figures.lost_is_minimum) == (True, is_minimum)


def test_nothing_lost_predicate_is_unknown_if_a_node_is_wiped_after_its_blocks_were_read():
    journal = Journal(World(list(N)), until=40.0).split(15, 25, SIDES).kill(27.0, 30.0, ["n4"], wipe=True)
    journal.world.facts = lambda t, node: {} if node == "n4" and t > 27 else facts_of_chain(t)
    answer, reason = always(chain(), "nothing_lost", journal=journal)
    assert (answer, "the disk of n4 was wiped at 22.0 s" in reason) == ("unknown", True), reason


def test_nothing_lost_predicate_holds_if_a_node_resyncs_after_its_disk_is_wiped():
    journal = Journal(World(list(N)), until=40.0).split(15, 25, SIDES).kill(27.0, 30.0, ["n4"], wipe=True)
    assert always(chain(), "nothing_lost", journal=journal)[0] == "held"


def test_change_of_the_finalized_chain_invalidates_the_read_back():
    world = World(list(N), lambda t, n: {"finalized": [int(t) if t < 30 or n != "n2" else 12, "x"]})
    journal = Journal(world, until=40.0).split(15, 25, SIDES)
    answer, reason = always(chain(), "nothing_lost", journal=journal)
    assert (answer, "the final chain of n2 changed at 25.0 s" in reason) == ("unknown", True), reason


def test_duplicated_write_is_reported_by_key():
    def stored(reader, node, number, due):
        return 2 if (reader, node, number) == ("n3", "n2", 100) else 1

    answer, reason = always(sent(stored=stored), "nothing_twice")
    assert answer == "violated"
    assert "n000000100, acknowledged by n2 at 8.0 s, is stored twice at n3; duplicated: 1" in reason


def test_per_key_read_back_cannot_detect_duplicates():
    assert "cannot detect duplicates" in always(sent(), "nothing_twice")[1]


def test_serves_predicate_compares_against_the_pre_fault_baseline():
    def answer(node, due):
        if 15 <= due < 25 and node in SIDES[1]:
            return "unknown", "timeout"
        return "ok", 20.0 if 15 <= due < 25 else 4.0

    by = run(
        sent(answer=answer),
        expect("during", {"serves": {"of": "split.a"}}, of="split", name="big"),
        expect("during", {"serves": {"of": "split.a", "latency": "15ms"}}, of="split", name="quick"),
        expect("during", {"serves": {"of": "split.b"}}, of="split", name="small"),
        expect("during", {"serves": {"share": "40%", "latency": "1000%"}}, of="split", name="all"),
        expect("after", "serves", of="split", within="5s"),
    )
    assert by["big"].verdict == "violated"
    assert "p50 latency 19 ms (before the faults: 100%, 3.9 ms); 14 ms allowed" in by["big"].reason
    assert by["small"].reason.startswith("at 11.0 s: payments: 0% of 16 requests were acknowledged")
    assert {n: e.verdict for n, e in by.items()} == {
        "big": "violated",
        "quick": "violated",
        "small": "violated",
        "all": "held",
        "after split": "held",
    }


def slow(node, due):
    return "ok", 400.0 if 15 <= due < 25 else 4.0


def during(load, **more):
    [found] = run(load, expect("during", {"serves": {"of": "split.a"}}, of="split"), **more).values()
    return found.verdict, found.reason


def test_serves_predicate_is_unknown_if_latency_is_high_while_the_load_generator_is_late():
    assert during(sent(answer=slow))[0] == "violated"
    for late_s in (0.3, 1.0):
        answer, reason = during(sent(answer=slow, late_s=lambda t, by=late_s: by if 16 < t < 26 else 0.0))
        assert (answer, f"the load generator was up to {late_s:.2f} s late" in reason) == ("unknown", True), (
            reason
        )


@pytest.mark.parametrize(("busy", "answer"), [(0.5, "violated"), (0.95, "unknown")])
def test_serves_predicate_is_unknown_if_latency_is_high_under_high_cpu_pressure(busy, answer):
    found, reason = during(sent(answer=slow, busy=lambda t: busy))
    assert (found, "CPU pressure 95%" in reason) == (answer, busy > 0.9)


def test_refused_requests_are_a_violation_even_under_cpu_pressure():
    load = sent(answer=lambda n, due: ("refused", "no") if 15 < due < 25 else ("ok", 4.0), busy=lambda t: 1.0)
    assert during(load)[0] == "violated"


@pytest.mark.parametrize(("confirms", "answer"), [(True, "violated"), (False, "held")])
def test_baseline_of_confirmed_writes_begins_before_those_that_met_the_fault(confirms, answer):
    def delayed(node, due):
        return "ok", 11_000.0 if due + 11 < 15 else 40_000.0

    load = sent(answer=delayed, at=0.0, timeout=45.0, seeks=False, header={"confirms": confirms})
    assert during(load, until=80.0)[0] == answer


def test_latency_baseline_excludes_periods_when_the_load_generator_was_late():
    def answer(node, due):
        return "ok", 400.0 if due < 12 or 15 <= due < 25 else 4.0

    assert during(sent(answer=answer))[0] == "held"
    assert during(sent(answer=answer, late_s=lambda t: 0.4 if t <= 12 else 0.0))[0] == "violated"
    reason = during(sent(answer=answer, late_s=lambda t: 0.4 if t <= 16 else 0.0))[1]
    assert "the baseline is unreliable" in reason


def test_latency_baseline_excludes_periods_of_cpu_pressure():
    def answer(node, due):
        return "ok", 400.0 if due < 12 or 15 <= due < 25 else 4.0

    assert during(sent(answer=answer))[0] == "held"
    assert during(sent(answer=answer, busy=lambda t: 0.7 if t <= 12 else 0.0))[0] == "violated"
    found, reason = during(sent(answer=answer, busy=lambda t: 0.7 if t <= 16 else 0.0))
    assert (found, "short of CPU before the faults" in reason) == ("unknown", True)


def test_serves_predicate_holds_if_latency_is_low_even_though_the_baseline_was_under_cpu_pressure():
    def slow_before(node, due):
        return "ok", 90.0 if due < 15 else 8.0

    assert during(sent(answer=slow_before, busy=lambda t: 1.0))[0] == "held"


@pytest.mark.parametrize(("what", "answer"), [("refused", "held"), ("unknown", "unknown")])
def test_serves_predicate_is_unknown_if_baseline_requests_go_unanswered_under_cpu_pressure(what, answer):
    def half(node, due):
        return (what, "why") if round(due * 50) // 4 % 2 else ("ok", 4.0)

    assert during(sent(answer=half))[0] == "held"
    assert during(sent(answer=half, busy=lambda t: 1.0))[0] == answer


@pytest.mark.parametrize(("failing", "named"), [(["n2"], ["n2"]), (N, [])])
def test_serves_violation_names_the_failing_nodes_unless_all_fail(failing, named):
    def answer(node, due):
        return ("refused", "status 400") if node in failing and due > 25 else ("ok", 4.0)

    verdict, reason = always(sent(answer=answer), "serves")
    assert (verdict, [node for node in N if node in reason]) == ("violated", named)


def primary_with_replicas(primary_at, rate):
    """A workload to three nodes, of which only ``primary_at(due)`` accepts writes."""

    def answer(node, due):
        return ("ok", 4.0) if node == primary_at(due) else ("refused", "read-only replica")

    return Load(["n1", "n2", "n3"], until=38.0, rate=rate, answer=answer)


@pytest.mark.parametrize("rate", [7.0, 10.0, 11.0, 13.0])
@pytest.mark.parametrize(
    ("primary_afterwards", "verdict"), [("n1", "held"), ("n3", "held"), (None, "violated")]
)
def test_serves_predicate_allows_read_only_replicas_while_some_node_is_primary(
    primary_afterwards, verdict, rate
):
    load = primary_with_replicas(lambda due: "n1" if due < 16 else primary_afterwards, rate)
    [found] = run(load, expect("during", {"serves": {"share": "100%"}}, of="split", within="4s")).values()
    assert found.verdict == verdict, found.reason


@pytest.mark.parametrize("rate", [7.0, 10.0, 11.0, 13.0])
@pytest.mark.parametrize(("slowdown", "verdict"), [(1, "held"), (5, "violated")])
def test_serves_predicate_detects_a_slowdown_even_if_the_nodes_have_very_different_latencies(
    slowdown, verdict, rate
):
    def answer(node, due):
        return "ok", (4.0 if node == "n1" else 80.0) * (slowdown if due > 15 else 1)

    load = Load(["n1", "n2"], until=38.0, rate=rate, answer=answer)
    assert always(load, "serves")[0] == verdict


@pytest.mark.parametrize("fault_at", [15.0, 15.04, 15.1, 15.2])
@pytest.mark.parametrize(
    "answer",
    [
        lambda node, due: ("ok", 4.0 if node == ("n2" if due < 16 else "n1") else 80.0),
        lambda node, due: (
            ("ok", 80.0) if node == "n1" else (("refused", "no") if 20 <= due < 20.039 else ("ok", 4.0))
        ),
    ],
    ids=["the fast leader changes", "the fast node refuses one request"],
)
def test_serves_predicate_holds_if_the_number_of_fast_nodes_stays_the_same(answer, fault_at):
    journal = Journal(World(list(N)), until=40.0).split(fault_at, 25, SIDES)
    load = Load(["n1", "n2"], until=38.0, rate=51.0, answer=answer)
    [found] = run(load, expect("during", "serves", of="split", within="3s"), journal=journal).values()
    assert found.verdict == "held", found.reason


def test_serves_predicate_holds_at_a_low_request_rate_if_a_fault_changes_which_nodes_accept_writes():
    nodes = names(20)

    def answer(node, due):
        writers = nodes[:10] if due < 15 else nodes[::2]
        return ("ok", 4.0) if node in writers else ("refused", "read-only replica")

    journal = Journal(World(list(nodes)), until=40.0).split(15, 25, [nodes[:1], nodes[1:]])
    load = Load(list(nodes), until=38.0, rate=25.0, answer=answer)
    [found] = run(load, expect("during", "serves", of="split", within="4s"), journal=journal).values()
    assert found.verdict == "held", found.reason


def test_serves_predicate_suggests_a_failover_check_if_the_only_writable_node_is_killed():
    journal = Journal(World(list(N)), until=40.0).kill(15.0, 25.0, ["n1"])
    primary_with_replicas(lambda due: None if 15 <= due < 25 else "n1", rate=10.0).write(journal)
    verdict = judge(scenario(expect("always", "serves")), journal.events())
    assert (verdict.exit_code, CHECK_FAILOVER in str(verdict)) == (3, True)


def test_reason_for_a_serves_violation_quotes_the_success_rate_measured_before_the_faults():
    load = primary_with_replicas(lambda due: "n1" if due < 15 else None, rate=10.0)
    verdict, reason = always(load, "serves")
    assert (verdict, "before the faults: 34%" in reason) == ("violated", True), reason


def test_serves_predicate_reports_a_missing_pre_fault_baseline():
    journal = Journal(World(list(N)), until=40.0).split(5.1, 15, SIDES)
    assert "requests were due before the first fault, 10 are needed" in during(sent(), journal=journal)[1]
    load = sent(answer=lambda node, due: ("ok", 4.0) if due > 15 else ("refused", "status 400"))
    assert "nothing was acknowledged by n1, n2 before the first fault" in during(load)[1]


def test_restarted_node_is_judged_only_on_requests_since_it_recovered():
    journal = Journal(World(list(N)), until=40.0).split(15, 25, SIDES).kill(27.0, 30.0, ["n4"])
    load = sent(
        answer=lambda node, due: ("refused", "no") if node == "n4" and 27 <= due < 30.4 else ("ok", 4.0)
    )
    assert always(load, {"serves": {"share": "100%"}}, journal=journal)[0] == "held"


def test_serves_predicate_reports_a_target_that_receives_no_requests():
    load = Load(["n1", "n2"], until=38.0)
    assert always(load, {"serves": {"of": "n3"}})[1].endswith("payments: no requests are sent to n3")


def test_serves_predicate_is_unknown_with_too_few_requests():
    answer, reason = during(sent(rate=1.0))
    assert (answer, "only 4 requests were due yet" in reason) == ("unknown", True), reason


@pytest.mark.parametrize(
    ("latency", "share", "answer"),
    [("5s", "99%", "held"), ("1s", "99%", "violated"), ("3s", "99%", "unknown"), ("1s", "40%", "held")],
)
def test_included_predicate_checks_the_fraction_of_writes_included_within_the_latency(latency, share, answer):
    # Half of them take 3.4 s; what is in the chain is seen up to 2 s later.
    load = chain(stored=lambda reader, node, number, due: due + (3.4 if number % 2 else 0.01))
    assert always(load, {"included": {"latency": latency, "share": share}})[0] == answer


@pytest.mark.parametrize(("cause", "answer"), [("pooled", "violated"), ("error_response", "held")])
def test_included_predicate_counts_accepted_transactions_that_time_out(cause, answer):
    load = chain(answer=lambda node, due: ("unknown", "late") if 15 < due < 20 else ("ok", 4.0))
    journal = load.write(Journal(World(list(N)), until=40.0).split(15, 25, SIDES))
    for event in journal.extra:
        for outcomes in event["nodes"].values() if event["event"] == "load" else ():
            outcomes["causes"] = {cause: outcomes["unknown"].get("late", "")}
    assert always(None, {"included": {"latency": "5s"}}, journal=journal)[0] == answer


def test_included_predicate_is_unknown_if_responses_are_unrecorded_or_sending_stopped():
    journal = chain().write(Journal(World(list(N)), until=40.0).split(15, 25, SIDES))
    for load in journal.extra:
        if load["event"] == "load" and 18 < load["t"] < 22:
            load["nodes"]["n2"].update(acked="", ms=[])
    answer, reason = always(None, {"included": {"latency": "5s"}}, journal=journal)
    assert (answer, "the responses to 37 more were not recorded" in reason) == ("unknown", True), reason
    assert always(None, {"included": {"latency": "5s", "share": "90%"}}, journal=journal)[0] == "held"
    short = chain()
    short.until = 17.0
    answer, reason = always(short, {"included": {"latency": "5s"}})
    assert (answer, "nothing was sent to n1 from 11.9 s on" in reason) == ("unknown", True), reason


def reading(*stale_from):
    """Build a journal with twelve reads per second, and a stale read at the given times."""
    journal = Journal(World(list(N)), until=40.0).split(15, 25, SIDES)
    sent().write(journal)
    for t in range(6, 38):
        missing = {"2": "17"} if t in stale_from else {}
        journal.add("read", float(t), load="payments", node="n1", there={"1": "0-11"}, missing=missing)
    return journal


def test_no_stale_read_predicate_is_unknown_if_reads_stop_long_before_the_run_ends():
    journal = reading()
    assert always(None, "no_stale_read", journal=journal)[0] == "held"
    journal.extra = [e for e in journal.extra if e["event"] != "read" or e["t"] < 20]
    answer, reason = always(None, "no_stale_read", journal=journal)
    assert (answer, "nothing was read back since 14.0 s" in reason) == ("unknown", True), reason


def test_a_stale_read_at_a_paused_node_counts_after_the_pause():
    journal = reading(28).step("nap", "pause", 27, 30, targets=["n1"], claims=("paused",))
    journal.model(27, {"status": {"n1": {"is": "paused"}}}).model(30, {})
    journal.add("paused", 27.01, node="n1", pids=[7], leaked_s=0.01)
    journal.add("resumed", 30.01, node="n1", pids=[7], leaked_s=0.01)
    found = run(None, expect("after", "no_stale_read", of="nap", within="3s"), journal=journal)
    assert found["after nap"].verdict == "violated"


def test_stale_read_violates_only_the_windows_in_which_it_occurred():
    found = run(
        None,
        expect("always", "no_stale_read"),
        expect("during", "no_stale_read", of="split"),
        expect("after", "no_stale_read", of="split", within="5s"),
        journal=reading(20),
    )
    assert {name: e.verdict for name, e in found.items()} == {
        "always": "violated",
        "during split": "violated",
        "after split": "held",
    }
    assert "n1 did not have st3fa9c1s0002n000000017" in found["always"].reason
    assert "1 of 385 reads were stale" in found["always"].reason


def test_no_stale_read_predicate_is_unknown_without_reads():
    assert always(sent(), "no_stale_read")[0] == "unknown"
    [found] = run(None, expect("always", "no_stale_read"), journal=reading()).values()
    assert found.verdict == "held"


@pytest.mark.parametrize(("late_until", "verdict"), [(25, "held"), (26.4, "held"), (30, "violated")])
def test_included_recovers_with_the_first_timely_writes(late_until, verdict):
    load = chain(stored=lambda reader, node, number, due: due + (8 if 20 < due < late_until else 0.01))
    journal = load.write(Journal(World(list(N)), until=40.0).split(15, 25, SIDES))
    check = expect("after", {"included": {"latency": "3s"}}, of="split", within="2s")
    assert judge(scenario(check), journal.events()).expectations[0].verdict == verdict


def test_included_dates_a_late_recovery_by_the_first_timely_writes():
    load = chain(stored=lambda reader, node, number, due: due + (4 if 20 < due < 31 else 0.01))
    journal = load.write(Journal(World(list(N)), until=40.0).split(15, 25, SIDES))
    check = expect("after", {"included": {"latency": "1500ms"}}, of="split", within="2s")
    assert judge(scenario(check), journal.events()).expectations[0].late_recovery_s == pytest.approx(
        6, abs=0.6
    )


def test_included_predicate_is_violated_if_writes_never_reach_the_chain():
    load = chain(stored=lambda reader, node, number, due: None if node == "n2" else due + 0.5)
    answer, reason = always(load, {"included": {"latency": "3s"}})
    assert (answer, "% of 1" in reason and "99% wanted" in reason) == ("violated", True), reason


@pytest.mark.parametrize(("first_read", "answer"), [(36.0, "unknown"), (11.0, "violated")])
def test_confirmed_write_is_late_only_if_its_first_block_was_replaced(first_read, answer):
    load = chain(
        stored=lambda reader, node, number, due: first_read if 9 <= due < 10.5 else due + 1.0,
        header={"audits": True, "confirms": True},
    )
    journal = load.write(Journal(World(list(N)), until=40.0).split(15, 25, SIDES))
    blocks = []
    for stream in range(len(N)):
        for number in range(1000):
            if (due := load.due(stream, number)) < load.until - 1e-9:
                age = 39.0 - (36.0 if 9 <= due < 10.5 else due + 0.5)
                blocks.append([age + 0.5, age, {str(stream): str(number)}])
    journal.add("found", 39.0, load=load.name, node="n1", blocks=blocks)
    assert always(None, "included", journal=journal)[0] == answer
