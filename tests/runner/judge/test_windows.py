"""The timing and precedence rules of expectation windows, on synthetic journals."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from runner.evidence.findings.finding import Answer, Finding
from runner.judge.judge import judge
from runner.judge.signals.sample_results import SampleResult, gap_in
from runner.records.cause import Cause
from runner.records.journal import JournalError
from runner.reports.junit import junit
from tests.builders.journals import Journal, World, chain, expect, names, scenario

pytestmark = pytest.mark.long

N = names(4)
SIDES = [["n1", "n2"], ["n3", "n4"]]


def split_world(start, end, *, back=3.0, facts=None):
    """Two halves between ``start`` and ``end``; afterwards connected again ``back`` seconds later."""
    world = World(list(N), facts or (lambda t, n: chain(t)))

    def edges(t):
        return [("n1", "n2"), ("n3", "n4")] if start <= t < end + back else world.mesh(t)

    def reach(t):
        cut = [[0, 1], [1, 0]] if start <= t < end else []
        return {"blocks": SIDES, "cut": cut}

    world.edges, world.reach = edges, reach
    return world


def run(journal, *expectations):
    verdict = judge(scenario(*expectations), journal.events())
    return verdict, {e.name: e for e in verdict.expectations}


def test_recovery_from_a_partition_is_held_and_reports_the_recovery_time():
    journal = Journal(split_world(10, 20), until=40).split(10, 20, SIDES)
    verdict, by = run(
        journal,
        expect("before", "connected", of="faults"),
        expect("during", "components == 2", of="split"),
        expect(
            "after",
            "connected",
            {"agree": "head"},
            {"progress": "height"},
            of="split",
            within="10s",
            hold="3s",
        ),
        expect("always", {"no_conflict": "finalized"}, {"never_back": "finalized"}, "no_crash"),
    )
    assert verdict.reasons[0].startswith("all 4 expectations held"), verdict.reasons
    assert (verdict.verdict, verdict.exit_code) == ("held", 0)
    assert by["after split"].recovery_s == pytest.approx(3.0, abs=0.5)
    assert by["after split"].flow_s == pytest.approx(0.05, abs=0.02)
    assert by["after split"].nodes["n3"].recovery_s == pytest.approx(3.0, abs=0.5)
    fault = verdict.faults[0]
    assert (fault.effective, fault.healed) == (True, True)
    assert fault.intervals[0].effective_s == pytest.approx(5.04)
    assert fault.intervals[0].healed_s == pytest.approx(15.06)


def test_recovery_is_violated_and_the_reason_names_the_nodes_that_did_not_reconnect_in_time():
    journal = Journal(split_world(10, 20, back=100), until=40).split(10, 20, SIDES)
    verdict, by = run(journal, expect("after", "connected", of="split", within="5s", hold="3s"))
    assert (verdict.verdict, verdict.exit_code) == ("violated", 1)
    assert "n3, n4 do not connect to the other 2: components of 2 and 2 nodes" in by["after split"].reason
    assert by["after split"].bound_distance.value == 2
    assert by["after split"].nodes["n3"].verdict == "violated"


@pytest.mark.parametrize(("back", "answer"), [(4.4, "held"), (4.9, "held"), (5.3, "violated")])
def test_recovery_holds_only_if_its_hold_period_starts_before_the_deadline(back, answer):
    journal = Journal(split_world(10, 20, back=back), until=40).split(10, 20, SIDES)
    _, by = run(journal, expect("after", "connected", of="split", within="5s", hold="3s"))
    assert by["after split"].verdict == answer


def test_recovery_is_violated_if_failing_samples_interrupt_every_hold_period():
    world = split_world(10, 20, back=0.5)
    steady = world.edges
    world.edges = lambda t: [] if 20 < t < 40 and int(t * 2) % 4 == 0 else steady(t)
    journal = Journal(world, until=45).split(10, 20, SIDES)
    _, by = run(journal, expect("after", "connected", of="split", within="10s", hold="3s"))
    assert by["after split"].verdict == "violated"
    assert "held for 1.0 s at most, 3 s wanted" in by["after split"].reason


def test_recovery_time_is_the_start_of_the_first_complete_hold_period():
    world = split_world(10, 20, back=0.5)
    steady = world.edges
    world.edges = lambda t: [] if 22 <= t < 24 else steady(t)
    journal = Journal(world, until=45).split(10, 20, SIDES)
    _, by = run(journal, expect("after", "connected", of="split", within="10s", hold="3s"))
    assert by["after split"].recovery_s == pytest.approx(4.0, abs=0.1)


def test_run_is_violated_rather_than_inconclusive_if_the_network_hangs_after_the_heal():
    world = split_world(10, 20, facts=lambda t, n: chain(t) if t < 20 else "timeout")
    journal = Journal(world, until=40).split(10, 20, SIDES)
    verdict, by = run(journal, expect("after", {"agree": "head"}, of="split", within="5s", hold="3s"))
    assert (verdict.verdict, verdict.exit_code) == ("violated", 1)
    assert [cause.kind for cause in by["after split"].causes] == ["unresponsive"]


def test_chain_that_stalls_after_the_heal_violates_progress():
    world = split_world(10, 20, facts=lambda t, n: chain(min(t, 20)))
    journal = Journal(world, until=40).split(10, 20, SIDES)
    _, by = run(journal, expect("after", {"progress": "height"}, of="split", within="5s", hold="3s"))
    assert by["after split"].verdict == "violated"
    assert by["after split"].causes == (Cause("progress", "height"),)


def test_missed_samples_make_the_expectation_unknown():
    world = split_world(10, 20)
    world.missed = lambda t: t > 21
    journal = Journal(world, until=40).split(10, 20, SIDES)
    verdict, by = run(journal, expect("after", "connected", of="split", within="5s", hold="3s"))
    assert by["after split"].verdict == "unknown"
    assert (verdict.verdict, verdict.exit_code) == ("inconclusive", 3)


def test_sample_gap_is_tolerated_if_a_later_hold_period_succeeds():
    world = split_world(10, 20, back=1.0)
    world.missed = lambda t: 22 <= t <= 24
    journal = Journal(world, until=45).split(10, 20, SIDES)
    _, by = run(journal, expect("after", "connected", of="split", within="10s", hold="3s"))
    assert by["after split"].verdict == "held"
    assert by["after split"].recovery_s == pytest.approx(4.5, abs=0.1), "not before the gap"


def test_missing_samples_are_tolerated_up_to_the_configured_fraction():
    world = split_world(10, 20)
    world.missed = lambda t: 15 <= t < 17
    journal = Journal(world, until=40).split(10, 20, SIDES)
    strict, lenient = (
        expect("during", "components == 2", of="split", name=n, missing=m)
        for n, m in (("strict", 0.0), ("lenient", 0.25))
    )
    _, by = run(journal, strict, lenient)
    assert by["strict"].verdict == "unknown"
    assert by["lenient"].verdict == "held"


def test_fault_window_opens_when_the_fault_takes_effect_and_closes_when_the_heal_starts():
    # Two components are seen only between the observed begin and the commanded end: more is violated.
    journal = Journal(split_world(10.0, 20.0), until=40).split(10, 20, SIDES)
    _, by = run(journal, expect("during", "components == 2", of="split"))
    assert by["during split"].verdict == "held"
    wrong = Journal(split_world(10.0, 18.0), until=40).split(10, 20, SIDES)
    _, by = run(wrong, expect("during", "components == 2", of="split"))
    assert by["during split"].verdict == "unknown", (
        "the sweeps disprove the split, so its violation does not count"
    )


def test_expectation_during_a_fault_is_checked_only_after_its_grace_period():
    facts = lambda t, n: {**chain(min(t, 13)), "finalized": [int(min(t, 13)), "x"]}  # noqa: E731
    journal = Journal(split_world(10, 20, facts=facts), until=40).split(10, 20, SIDES)
    _, by = run(
        journal,
        expect("during", {"stalled": "finalized"}, of="split", name="at once"),
        expect("during", {"stalled": "finalized"}, of="split", within="4s", name="later"),
    )
    assert by["at once"].verdict == "violated"
    assert by["at once"].causes == (Cause("stalled", "finalized"),)
    assert by["later"].verdict == "held"


def test_safety_violation_counts_even_if_the_fault_is_unverified():
    def facts(t, n):
        return chain(t, "x" if n in ("n3", "n4") else "b", since=10)

    world = split_world(10, 20, facts=facts)
    world.reach = lambda t: None
    journal = Journal(world, until=40).split(10, 20, SIDES, watched=False)
    verdict, by = run(journal, expect("always", {"no_conflict": "finalized"}))
    assert verdict.faults[0].effective is None
    assert (verdict.verdict, verdict.exit_code) == ("violated", 1)
    assert "n1, n2 have b0010; n3, n4 have x0010" in by["always"].reason
    assert verdict.reasons[0].startswith("always: at ")


def test_failed_expectation_is_unknown_if_its_fault_is_unverified():
    world = split_world(10, 20, back=100)
    world.reach = lambda t: None
    journal = Journal(world, until=40).split(10, 20, SIDES, watched=False)
    verdict, by = run(journal, expect("after", "connected", of="split", within="5s", hold="3s"))
    assert by["after split"].verdict == "unknown"
    assert "not counted as a violation, because fault 'split' was not verified" in by["after split"].reason
    assert verdict.exit_code == 3


def test_failed_expectation_is_unknown_if_an_overlapping_fault_is_unverified():
    journal = Journal(split_world(10, 20, back=100), until=40).split(10, 20, SIDES)
    journal.step("nap", "pause", 19, 24, targets=["n1"], claims=("paused",))
    verdict, by = run(journal, expect("after", "connected", of="split", within="5s", hold="3s"))
    assert by["after split"].verdict == "unknown"
    assert [fault.name for fault in verdict.faults if not fault.effective] == ["nap"]
    assert "'nap'" in by["after split"].reason


@pytest.mark.parametrize("start", [22, 32])
def test_an_unverified_fault_does_not_excuse_a_failure_that_began_before_it(start):
    journal = Journal(split_world(10, 20, back=100), until=45).split(10, 20, SIDES)
    journal.step("nap", "pause", start, start + 2, targets=["n1"], claims=("paused",))
    _, by = run(journal, expect("after", "connected", of="split", within="5s", hold="3s"))
    assert by["after split"].verdict == "violated"


def test_held_expectations_with_an_unverified_fault_make_the_run_inconclusive():
    world = split_world(10, 20)
    world.reach = lambda t: None
    journal = Journal(world, until=40).split(10, 20, SIDES, watched=False)
    verdict, by = run(journal, expect("after", "connected", of="split", within="5s", hold="3s"))
    assert by["after split"].verdict == "held"
    assert (verdict.verdict, verdict.exit_code) == ("inconclusive", 3)
    assert verdict.gaps == ("fault",)
    assert [(fault.name, fault.effective) for fault in verdict.faults] == [("split", None)]


def test_window_cut_short_by_an_interrupt_is_unknown_with_the_reason():
    journal = Journal(split_world(10, 20, back=100), until=23, why="interrupt").split(10, 20, SIDES)
    verdict, by = run(journal, expect("after", "connected", of="split", within="5s", hold="3s"))
    assert by["after split"].verdict == "unknown"
    assert "the run was interrupted before the window closed" in by["after split"].reason
    assert verdict.exit_code == 4
    assert verdict.reasons[0] == "the run was interrupted"


def test_fault_ended_by_an_abort_is_reported_as_aborted():
    journal = Journal(split_world(10, 15), until=15, why="abort").split(10, 20, SIDES)
    journal.extra = [e for e in journal.extra if e["t"] < 15]
    journal.beats(
        [],
    ).model(15.0, {})
    verdict, by = run(journal, expect("after", "connected", of="split", within="5s"))
    assert verdict.faults[0].ended_by == "abort"
    assert "the run was over before 'split' had ended" in by["after split"].reason
    assert verdict.exit_code == 4


def test_run_whose_runner_was_killed_is_reported_as_aborted():
    journal = Journal(split_world(10, 20), until=15, ends=False).split(10, 20, SIDES)
    journal.extra = [e for e in journal.extra if e["t"] < 15]
    verdict, _ = run(journal, expect("after", "connected", of="split", within="5s"))
    assert verdict.exit_code == 4
    assert "the runner exited in the middle of the run" in verdict.reasons


def test_run_exits_with_the_code_for_a_failed_heal_even_if_an_expectation_is_also_violated():
    journal = Journal(split_world(10, 20, back=100), until=40, left=["rule 7 of table seatrial"]).split(
        10, 20, SIDES
    )
    verdict, _ = run(journal, expect("after", "connected", of="split", within="5s"))
    assert verdict.exit_code == 5
    assert verdict.reasons[0] == "could not be healed: rule 7 of table seatrial"


def test_run_is_inconclusive_if_the_steady_state_is_never_reached():
    world = World(list(N), edges=lambda t: [("n1", "n2")])
    journal = Journal(world, until=30, zero=None, why="abort")
    verdict, by = run(journal, expect("before", "connected", of="faults"), expect("always", "no_crash"))
    assert by["before faults"].verdict == "unknown"
    assert (verdict.verdict, verdict.exit_code) == ("inconclusive", 3)


def test_run_is_inconclusive_rather_than_aborted_if_a_trigger_condition_is_never_met():
    journal = Journal(World(list(N)), until=30, why="abort").add(
        "trigger", 28.0, step="x", when="no", met=False
    )
    verdict, _ = run(journal, expect("always", "no_crash"))
    assert verdict.exit_code == 3


def test_pre_fault_expectation_is_unknown_if_the_steady_state_is_not_reached():
    world = World(list(N), edges=lambda t: [("n1", "n2")])
    _, by = run(Journal(world, until=30), expect("before", "connected", of="faults"))
    assert by["before faults"].verdict == "unknown"
    assert "no steady state" in by["before faults"].reason


def test_recovery_window_of_a_kill_opens_when_the_node_restarts():
    def facts(t, n):
        return "refused" if n == "n1" and 10 <= t < 22 else chain(t)

    journal = Journal(World(list(N), facts), until=40).kill(10, 20, ["n1"])
    for event in journal.extra:
        if event["event"] == "started":
            event["t"] = 21.0
    _, by = run(journal, expect("after", {"agree": "head"}, of="crash", within="5s"))
    assert by["after crash"].recovery_s == pytest.approx(1.0, abs=0.1)


def test_recovery_window_for_all_faults_opens_when_the_last_fault_ends():
    journal = Journal(split_world(20, 30), until=50).kill(10, 12, ["n1"]).split(20, 30, SIDES)
    _, by = run(journal, expect("after", "connected", of="faults", within="10s"))
    assert by["after faults"].recovery_s == pytest.approx(3.0, abs=0.5)


def test_each_occurrence_of_a_repeated_step_is_judged():
    world = split_world(10, 14, back=1)
    other = split_world(25, 29, back=100)
    first, second = world.edges, other.edges
    world.edges = lambda t: first(t) if t < 25 else second(t)
    ranges = [(10, 14), (25, 29)]
    world.reach = lambda t: {
        "blocks": SIDES,
        "cut": [[0, 1], [1, 0]] if any(a <= t < b for a, b in ranges) else [],
    }
    journal = Journal(world, until=45)
    for i, (a, b) in enumerate(ranges, 1):
        journal.step("split", "partition", a, b, sides={"a": SIDES[0], "b": SIDES[1]}, trial=f"split.{i}")
        journal.model(a, {"cuts": {"blocks": SIDES, "cut": [[0, 1], [1, 0]]}}).model(b, {})
    journal.beats([("n1", "n3"), ("n3", "n1")], (10.04, False), (14.05, True), (25.04, False), (29.05, True))
    verdict, by = run(journal, expect("after", "connected", of="split", within="5s", hold="2s"))
    assert by["after split (split.1)"].verdict == "held"
    assert by["after split (split.2)"].verdict == "violated"
    assert verdict.exit_code == 1


def test_a_step_that_was_never_started_leaves_its_expectations_unknown():
    journal = Journal(World(list(N)), until=20)
    verdict, by = run(journal, expect("after", "connected", of="split", within="5s"))
    assert by["after split"].verdict == "unknown"
    assert (verdict.gaps, verdict.faults) == (("expectation",), ())
    assert "'split'" in by["after split"].reason


def test_invariant_is_not_checked_before_the_steady_state():
    world = World(list(N), edges=lambda t: [] if t < 4 else [(a, b) for a in N for b in N if a < b])
    _, by = run(Journal(world, until=20), expect("always", "connected"))
    assert by["always"].verdict == "held"


def test_no_crash_predicate_is_violated_by_a_crash_after_the_last_sample():
    journal = Journal(World(list(N)), until=20.4).add(
        "exited", 20.3, node="n2", pid=3, code=-11, expected=False
    )
    _, by = run(journal, expect("always", "no_crash"))
    assert by["always"].verdict == "violated"
    assert by["always"].reason.endswith("n2 exited unexpectedly at 15.3 s (signal 11)")


def test_cumulative_predicate_tolerates_a_missed_sample_but_not_a_final_gap():
    world = World(list(N), missed=lambda t: t == 12.0)
    _, by = run(Journal(world, until=20), expect("always", {"no_conflict": "finalized"}))
    assert by["always"].verdict == "held"
    blind = World(list(N), missed=lambda t: t > 12.0)
    _, by = run(Journal(blind, until=20), expect("always", {"no_conflict": "finalized"}))
    assert by["always"].verdict == "unknown"
    assert "has not reported finalized since 7.0 s" in by["always"].reason


def test_slow_network_teardown_does_not_count_as_a_sample_gap():
    *events, end = Journal(World(list(N)), until=20).events()
    for over, word in ({"over": end["t"]}, "held"), ({}, "unknown"):
        late = {**end, "t": end["t"] + 15, **over}
        verdict = judge(scenario(expect("always", "connected")), [*events, late])
        assert verdict.expectations[0].verdict == word


def test_gap_between_samples_makes_the_expectation_unknown_even_if_no_missed_sample_is_journalled():
    journal = Journal(World(list(N)), until=20)
    events = [e for e in journal.events() if not (e["event"] == "sample" and 10 < e["t"] < 14)]
    verdict = judge(scenario(expect("always", "connected")), events)
    assert verdict.expectations[0].verdict == "unknown"


def test_log_predicate_matches_a_line_logged_just_before_the_window_closes():
    journal = Journal(split_world(10, 20), until=40).split(10, 20, SIDES)
    journal.add("log", 19.0, node="n1", pattern="alone", text="now alone")
    _, by = run(
        journal,
        expect("during", {"log": "alone"}, of="split", name="said"),
        expect("during", {"log": "nobody"}, of="split", name="unsaid"),
        expect("always", {"not": {"log": "alone"}}, name="never"),
    )
    assert by["said"].verdict == "held"
    assert by["unsaid"].verdict == "violated"
    assert by["never"].verdict == "violated"
    assert "n1 logged 'now alone' at 14.0 s" in by["never"].reason


def test_expectation_that_depends_on_an_unread_log_is_unknown():
    journal = Journal(World(list(N)), until=20)
    journal.add("unread", 0.0, nodes=["n2"])
    journal.add("log", 9.0, node="n1", pattern="alone", text="now alone")
    _, by = run(
        journal,
        expect("always", {"not": {"log": "panic"}}, name="nobody"),
        expect("always", {"not": {"log": {"text": "panic", "of": "n1"}}}, name="one"),
        expect("always", {"log": "alone"}, name="somebody"),
    )
    assert (by["nobody"].verdict, by["one"].verdict, by["somebody"].verdict) == ("unknown", "held", "held")
    assert "its log is not read" in by["nobody"].reason


def test_killed_node_is_ignored_until_it_should_have_recovered():
    def facts(t, n):
        return "refused" if n == "n1" and t >= 10 else chain(t)

    journal = Journal(World(list(N), facts), until=50).kill(10, 20, ["n1"])
    _, by = run(
        journal,
        expect("during", "lag <= 1", of="crash"),
        expect("after", "lag <= 1", of="crash", within="5s"),
        expect("always", "up"),
    )
    assert by["during crash"].verdict == "held"
    assert by["after crash"].verdict == "violated"
    assert by["always"].verdict == "violated", "ten seconds after the heal at the latest"


def test_invariant_ignores_a_restarted_node_until_the_node_responds():
    def facts(t, n):
        return "refused" if n == "n1" and 10 <= t < 23 else chain(t)

    journal = Journal(World(list(N), facts), until=40).kill(10, 20, ["n1"])
    _, by = run(journal, expect("after", "lag <= 1", of="crash", within="5s"), expect("always", "lag <= 1"))
    assert by["always"].verdict == "held"
    assert by["after crash"].recovery_s == pytest.approx(2.9, abs=0.1)


def test_recovery_is_reported_separately_for_faulted_nodes_and_bystanders():
    def facts(t, n):
        return "refused" if n == "n1" and 10 <= t < 24 else chain(t)

    journal = Journal(World(list(N), facts), until=45).kill(10, 20, ["n1"])
    verdict, by = run(journal, expect("after", "height >= 3", of="crash", within="8s"))
    assert by["after crash"].nodes["n2"].recovery_s == pytest.approx(0.4, abs=0.1)
    assert verdict.recovery["faulted"]["max_s"] == pytest.approx(3.9, abs=0.1)
    assert verdict.recovery["bystanders"] == {
        "median_s": pytest.approx(0.4),
        "max_s": pytest.approx(0.4),
        "nodes": 3,
    }


def test_recovery_time_is_broken_down_into_stages():
    def facts(t, n):
        return chain(t if t < 10 or t > 27 else 10)

    journal = Journal(split_world(10, 20, back=4, facts=facts), until=45).split(10, 20, SIDES)
    _, by = run(journal, expect("after", "connected", of="split", within="20s", hold="3s"))
    stages = by["after split"].stages
    assert stages["flow_s"] < 0.1 < stages["peers_s"] < stages["progress_s"]


SAME = """
import sys
sys.path.insert(0, sys.argv[1])
from test_windows import SIDES, Journal, expect, judge, scenario, split_world

world = split_world(10, 18, back=100)
journal = Journal(world, until=40).split(10, 20, SIDES)
after = expect("after", "connected", {"agree": "head"}, of="split", within="5s")
print(judge(scenario(after, expect("always", "degree >= 2")), journal.events()).to_text())
"""


@pytest.mark.full
def test_judging_the_same_journal_gives_the_same_bytes_in_any_process():
    here = Path(__file__).parent
    paths = {"PYTHONPATH": str(here.parents[2])}
    texts = {
        subprocess.run(
            [sys.executable, "-c", SAME, str(here)],
            capture_output=True,
            text=True,
            check=True,
            env={**os.environ, **paths, "PYTHONHASHSEED": seed},
        ).stdout
        for seed in ("1", "2", "3")
    }
    assert len(texts) == 1
    assert "packets passed n1→n3, n1→n4, n2→n3" in texts.pop()


@pytest.mark.full
def test_malformed_event_raises_a_journal_error_with_its_index():
    events = Journal(split_world(10, 20), until=30).split(10, 20, SIDES).events()
    errors = []
    for i, event in enumerate(events[:40]):
        for key in list(event):
            broken = [*events[:i], {k: v for k, v in event.items() if k != key}, *events[i + 1 :]]
            if key in ("event", "t"):
                continue  # the reader refuses these
            try:
                judge(scenario(expect("always", "connected")), broken)
            except JournalError as error:
                errors.append((i + 1, str(error)))
    assert errors
    assert all(f"event {i} " in text for i, text in errors)


def test_window_with_no_node_to_check_is_unknown_not_violated():
    # n1 is killed permanently, and the expectation covers no other node.
    journal = Journal(split_world(10, 20), until=40).split(10, 20, SIDES)
    dead = {"status": {"n1": {"is": "down", "signal": "kill", "wipe": False}}}
    for event in journal.extra:
        if event["event"] == "model":
            event["state"] = {**event["state"], **dead}
    _, by = run(journal, expect("after", {"up": {"of": "n2"}}, of="split", within="5s", hold="3s"))
    assert by["after split"].verdict == "held"
    _, by = run(
        journal,
        expect("after", {"agree": {"fact": "head", "of": "n1"}}, of="split", within="5s", hold="3s"),
    )
    assert by["after split"].verdict == "unknown"
    assert "no node to check" in by["after split"].reason


def test_stale_responses_make_agreement_unknown():
    """All nodes agree on pre-partition data; a timestamp in the response shows that it is stale."""

    def old_from(moment):
        return lambda t, n: chain(min(t, moment)) | {"clock_error": round(min(0.0, moment - t), 3)}

    ended = expect("after", {"agree": {"fact": "head"}}, of="split", within="5s")
    for moment, verdict in ((60, "held"), (9, "unknown")):
        journal = Journal(World(list(N), old_from(moment)), until=40).split(10, 20, SIDES)
        _, by = run(journal, ended)
        assert by["after split"].verdict == verdict, by
    assert "s old" in by["after split"].reason


def test_injected_clock_skew_does_not_mark_responses_as_stale():
    skewed = {"offset_s": -30.0, "drifts": [], "strobes": [], "frozen_since": None}

    def facts(t, n):
        return chain(t) | {"clock_error": -30.0 if n == "n1" and 10 <= t < 20 else 0.0}

    journal = Journal(World(list(N), facts), until=40)
    journal.model(10.0, {"clocks": {"n1": skewed}}).model(20.0, {})
    _, by = run(journal, expect("always", {"agree": {"fact": "head"}}))
    assert by["always"].verdict == "held", by


@pytest.mark.parametrize(("samples", "verdict"), [(1, "held"), (3, "violated")])
def test_rival_heads_in_single_samples_do_not_add_up(samples, verdict):
    def facts(t, n):
        height = int(t / 2)
        is_rival = n == "n1" and t > 24 and t % 6 < 0.5 * samples
        return {"head": [height, f"{'r' if is_rival else 'b'}{height}"]}

    journal = Journal(World(list(N), facts), until=60).split(10, 20, SIDES)
    _, by = run(journal, expect("after", {"agree": {"fact": "head"}}, of="split", within="30s"))
    assert by["after split"].verdict == verdict, by


def test_one_stale_response_does_not_mark_later_responses_as_stale():
    def facts(t, n):
        return chain(t) | {"clock_error": -30.0 if n == "n1" and 9.9 <= t < 10.4 else 0.0}

    journal = Journal(World(list(N), facts), until=40).split(10, 20, SIDES)
    _, by = run(journal, expect("after", {"agree": {"fact": "head"}}, of="split", within="5s"))
    assert by["after split"].verdict == "held", by


def test_clock_offset_sampled_just_before_its_skew_is_journalled_is_not_mistaken_for_a_stale_response():
    skewed = {"offset_s": 30.0, "drifts": [], "strobes": [], "frozen_since": None}
    facts = lambda t, n: chain(t) | {"clock_error": 30.0 if n == "n1" and 10.1 <= t < 20 else 0.0}  # noqa: E731
    journal = Journal(World(list(N), facts), until=40)
    journal.model(10.3, {"clocks": {"n1": skewed}}).model(20.0, {})
    _, by = run(journal, expect("always", {"agree": {"fact": "head"}}))
    assert by["always"].verdict == "held", by


def test_restarting_the_judge_discards_earlier_faults_and_violations():
    """On a long-lived network, an earlier partition is forgotten and its name can be reused."""
    world = split_world(10, 14, back=0.0)
    journal = Journal(world, until=40).split(10, 14, SIDES)
    always, after = expect("always", "connected"), expect("after", "connected", of="faults", within="5s")
    assert run(journal, always)[1]["always"].verdict == "violated"
    events = journal.add("anew", 20, forgotten=["split"]).events()
    events = [e for e in events if e["event"] not in ("heal", "healed", "end")]
    verdict = judge(scenario(always, after), events)
    assert [e.verdict for e in verdict.expectations] == ["held", "unknown"]
    assert verdict.faults == ()
    ended = Journal(world, until=18).split(10, 14, SIDES).add("anew", 20, forgotten=["split"])
    assert run(ended, always)[1]["always"].verdict == "violated", "a run that had ended is judged as it was"


def test_run_without_expectations_is_inconclusive():
    journal = Journal(split_world(10, 20), until=40).split(10, 20, SIDES)
    journal.led = False
    verdict = judge(scenario(), journal.events())
    assert (verdict.verdict, verdict.exit_code) == ("inconclusive", 3)
    assert (verdict.gaps, verdict.expectations) == (("expectation",), ())
    assert 'errors="1"' in junit([verdict.to_json()])
    assert judge(scenario(expect("always", "no_crash")), journal.events()).exit_code == 0
    journal.led = True
    assert judge(scenario(), journal.events()).exit_code == 0


def test_expectation_holds_if_a_restarted_node_briefly_escapes_the_partition():
    """The new processes escape the partition for half a second, which a sample may or may not catch."""
    world = split_world(10, 20)
    usual = world.reach
    free = {"blocks": [["n1"], ["n2"], ["n3", "n4"]], "cut": [[1, 2], [2, 1]]}
    world.reach = lambda t: free if t == 15.0 else usual(t)
    expectation = expect(
        "during",
        "matches_model",
        "components == 2",
        {"connected": {"of": "split.a", "graph": "reach"}},
        of="split",
    )
    journal = Journal(world, until=40).split(10, 20, SIDES)
    assert run(journal, expectation)[1]["during split"].verdict != "held"
    journal.add("place", 15.2, node="n1", pids=[9], leaked_s=0.4, why="its container was started again")
    verdict, by = run(journal, expectation)
    assert (by["during split"].verdict, verdict.faults[0].effective) == ("held", True)


def test_missing_peer_graph_makes_the_expectation_unknown():
    events = Journal(World(list(N)), until=40).split(10, 20, SIDES).events()
    assert run_events(events) == "held"
    samples = [e for e in events if e["event"] == "sample" and e["t"] > 25]
    samples[0]["graph"] = None
    assert run_events(events) == "unknown"


def run_events(events):
    """Return the result of ``connected`` over a whole run."""
    return judge(scenario(expect("always", "connected")), events).expectations[0].verdict


@pytest.mark.parametrize(("synced_from", "expected"), [(21, "held"), (99, "unknown")])
def test_killing_the_failing_node_later_does_not_count_as_recovery(synced_from, expected):
    world = split_world(10, 20, back=20)
    world.facts = lambda t, node: {"synced": node != "n3" or t >= synced_from}
    journal = Journal(world, until=45).split(10, 20, SIDES).kill(23, 40, ["n3"])
    after = expect("after", "synced", of="split", within="8s")
    assert judge(scenario(after), journal.events()).expectations[0].verdict == expected


def without_finalized(t):
    return {fact: value for fact, value in chain(t).items() if fact != "finalized"}


def test_a_gap_after_a_restart_is_dated_from_the_last_report():
    def facts(t, node):
        return chain(t) if node != "n2" or t <= 7 else "refused" if t < 8.2 else without_finalized(t)

    journal = Journal(World(list(N), facts), until=26).kill(7.1, 8, ["n2"])
    _, by = run(journal, expect("always", {"never_back": {"fact": "finalized"}}))
    assert by["always"].verdict == "unknown"
    assert "since 2.0 s" in by["always"].reason


def test_an_unknown_recovery_names_the_node_that_stays_unknown():
    def sample(t, answer, node, polled=None):
        return SampleResult(t, Finding(answer, node, polled=polled))

    failed = sample(1.0, Answer.VIOLATED, "n4", polled=0.5)
    unknown = [sample(t, Answer.UNKNOWN, "n2") for t in (1.5, 2.0, 2.5)]
    assert gap_in([failed, *unknown], (0.5, 3.0)).reason == "n2"

    def facts(t, node):
        is_lacking = {"n2": t > 7, "n3": 7 < t < 11}.get(node)
        return "refused" if node == "n1" and 7 < t < 8.2 else without_finalized(t) if is_lacking else chain(t)

    journal = Journal(World(list(N), facts), until=22).kill(7, 8, ["n1"])
    _, by = run(journal, expect("after", "finalized >= 1", of="crash", within="8s"))
    result = by["after crash"]
    assert (result.verdict, "n2" in result.reason, "n3" in result.reason) == ("unknown", True, False)
