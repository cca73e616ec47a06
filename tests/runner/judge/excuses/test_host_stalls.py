"""Liveness failures that host stalls explain are unknown; all other violations stand."""

import gzip
import json
from pathlib import Path

import pytest

from runner.judge.excuses.host_stalls import REMEDY
from runner.judge.judge import judge
from tests.builders.journals import Journal, World, chain, expect, names, scenario

pytestmark = pytest.mark.long

PROGRESS = {"progress": {"fact": "height", "interval": "1s"}}
STALLED = {"stalled": {"fact": "height", "interval": "1s"}}
SIDES = [["n1", "n2"], ["n3"]]
NEVER = 1000.0
RECORDINGS = Path(__file__).parents[1] / "recordings"


def journal(facts=lambda t, node: chain(t), until=60.0, **world):
    return Journal(World(names(3), facts, **world), until)


def starve(run, start, end, share=0.95, cause="throttled"):
    for t in range(start, end):
        run.add("host_stall", t + 1.0, **{"from": float(t)}, to=t + 1.0, lost_s=share, cause=cause)
    return run


def halt(start, end):
    return lambda t, node: chain(min(t, start) if t < end else t - (end - start))


def flag(start, end):
    return lambda t, node: {**chain(t), "synced": not start <= t < end}


def result(run, expectation, **options):
    return judge(scenario(expectation, steps=("split",)), run.events(), **options).expectations[0]


@pytest.mark.parametrize(
    ("failure", "stall", "verdict"),
    [
        ((20, 26), (20, 26), "unknown"),
        ((20, 29), (20, 26), "unknown"),
        ((20, NEVER), (20, 26), "violated"),
        ((20, 45), (20, 22), "violated"),
        ((10, 26), (20, 26), "violated"),
        ((20, NEVER), (55, 60), "violated"),
        ((40, 46), (10, 16), "violated"),
    ],
)
def test_halt_is_a_violation_unless_it_occurs_during_or_just_after_a_host_stall(failure, stall, verdict):
    assert result(journal(halt(*failure)), expect("always", PROGRESS)).verdict == "violated"
    found = result(starve(journal(halt(*failure)), *stall), expect("always", PROGRESS))
    assert (found.verdict, found.remedy) == (verdict, REMEDY if verdict == "unknown" else "")
    assert bool(found.causes) is (verdict == "violated")


def test_moderate_cpu_contention_does_not_excuse_a_violated_invariant():
    run = starve(journal(halt(20, 26)), 5, 60, share=0.6, cause="cpu")
    assert result(run, expect("always", PROGRESS)).verdict == "violated"


def test_progress_expectations_hold_for_a_healthy_network_on_a_starved_host():
    run = starve(journal().split(10, 20, SIDES), 5, 60)
    assert result(run, expect("always", PROGRESS)).verdict == "held"
    assert result(run, expect("after", PROGRESS, of="split", within="5s")).verdict == "held"


def test_missed_samples_or_a_monitor_outage_count_as_a_host_stall_in_an_old_journal():
    unsampled = journal(halt(20, 26), missed=lambda t: 20 < t < 25)
    blind = journal(halt(20, 26)).add("blind", 24.0, **{"from": 21.0}, to=24.0)
    assert [result(run, expect("always", PROGRESS)).verdict for run in (unsampled, blind)] == ["unknown"] * 2


def test_host_stall_early_in_a_long_gap_between_blocks_makes_progress_unknown_instead_of_violated():
    slow = {"progress": {"fact": "height", "interval": "10s"}}

    def facts(t, node):
        return chain(min(t, 20) / 10 if t < 53 else t / 10)

    assert result(journal(facts, 80), expect("always", slow)).verdict == "violated"
    assert result(starve(journal(facts, 80), 22, 27), expect("always", slow)).verdict == "unknown"


@pytest.mark.parametrize(
    ("end", "verdict"), [(33, "unknown"), (36, "unknown"), (45, "violated"), (NEVER, "violated")]
)
def test_recovery_deadline_is_extended_by_the_time_lost_to_a_host_stall(end, verdict):
    recovery = expect("after", "synced", of="split", within="12s", hold="1s")
    run = journal(flag(10, end)).split(10, 20, SIDES)
    assert result(run, recovery).verdict == "violated"
    assert result(starve(run, 20, 25), recovery).verdict == verdict


def test_permanent_failure_is_a_violation_even_if_the_deadline_falls_just_after_a_stall():
    run = starve(journal(flag(10, NEVER)).split(10, 20, SIDES), 21, 26)
    assert result(run, expect("after", "synced", of="split", within="8s", hold="1s")).verdict == "violated"


def test_suggested_remedy_is_about_the_host_stall_if_an_observation_gap_coincides_with_a_stall():
    run = starve(journal(lambda t, node: "timeout" if 20 < t < 26 else chain(t)), 20, 26)
    found = result(run, expect("always", "synced"))
    assert (found.verdict, found.remedy.startswith(REMEDY)) == ("unknown", True)


def test_recovery_is_unknown_if_the_run_ends_before_a_deadline_extended_by_a_host_stall():
    run = starve(journal(flag(10, NEVER), until=34).split(10, 20, SIDES), 20, 25)
    assert result(run, expect("after", "synced", of="split", within="12s", hold="1s")).verdict == "unknown"


def test_short_host_stall_does_not_excuse_a_node_that_recovers_and_then_fails_permanently():
    run = starve(journal(flag(25, NEVER)).split(10, 20, SIDES), 39, 40)
    assert result(run, expect("after", "synced", of="split", within="20s", hold="2s")).verdict == "violated"


def test_host_stall_extends_the_deadline_of_a_during_expectation():
    stepped_down = expect("during", "synced", of="split", within="6s")
    run = journal(flag(10, 18)).split(10, 30, SIDES)
    assert result(run, stepped_down).verdict == "violated"
    assert result(starve(run, 10, 16, share=0.6, cause="cpu"), stepped_down).verdict == "unknown"


@pytest.mark.parametrize("phase", [{"phase": "always"}, {"phase": "after", "of": "split", "within": "15s"}])
def test_safety_violation_is_reported_even_if_a_host_stall_excuses_another_condition_of_the_expectation(
    phase,
):
    def facts(t, node):
        return {**chain(t, "x" if node == "n3" else "b", since=22), "synced": not 20 <= t < 26}

    options = {key: value for key, value in phase.items() if key != "phase"}
    run = starve(journal(facts).split(10, 20, SIDES), 5, 60)
    found = result(run, expect(phase["phase"], "synced", {"no_conflict": "finalized"}, **options))
    assert found.verdict == "violated"
    assert "no_conflict" in {cause.condition for cause in found.causes}


def test_expectation_is_unknown_if_a_stall_explains_all_its_failed_conditions():
    def facts(t, node):
        return {**halt(20, 26)(t, node), "synced": not 22 <= t < 28}

    found = result(starve(journal(facts), 20, 26), expect("always", "synced", PROGRESS, "no_crash"))
    assert found.verdict == "unknown"


@pytest.mark.parametrize("forbidden", ["no_crash", "up"])
def test_a_stall_excuses_an_unresponsive_node_but_not_a_crash(forbidden):
    run = starve(journal(lambda t, node: "refused" if node == "n1" and t > 20 else chain(t)), 5, 60)
    assert result(run, expect("always", forbidden)).verdict != "violated"
    run.add("exited", 20.0, node="n1", pid=7, code=1, expected=False)
    assert result(run, expect("always", forbidden)).verdict == "violated"


def test_a_stall_does_not_excuse_a_rollback():
    run = starve(journal(lambda t, node: chain(t - 10 if t > 22 else t)), 20, 26)
    assert result(run, expect("always", {"never_back": "height"})).verdict == "violated"


@pytest.mark.parametrize(
    ("elections", "verdict"), [((27,), "unknown"), ((27, 50), "violated"), ((10,), "violated")]
)
def test_change_of_the_election_term_is_excused_only_if_it_closely_follows_a_host_stall(elections, verdict):
    run = starve(journal(lambda t, node: {**chain(t), "term": sum(t >= at for at in elections)}), 20, 26)
    assert result(run, expect("always", {"unchanged": "term"})).verdict == verdict


@pytest.mark.parametrize(("failure", "verdict"), [((12, 20), "unknown"), ((10, NEVER), "violated")])
def test_host_stall_excuses_missing_blocks_only_in_proportion_to_the_length_of_the_stall(failure, verdict):
    run = starve(journal(halt(*failure)).split(10, 50, SIDES), 12, 20)
    gain = expect("during", {"progress": {"fact": "height", "gain": 36}}, of="split")
    assert result(run, gain).verdict == verdict


@pytest.mark.parametrize(("stall", "verdict"), [((10, 20), "unknown"), ((17, 20), "held")])
def test_stalled_predicate_is_unknown_if_the_halt_was_observed_only_during_a_host_stall(stall, verdict):
    run = starve(journal(halt(10, 20)).split(10, 20, SIDES), *stall)
    assert result(run, expect("during", STALLED, of="split")).verdict == verdict


def test_negated_up_predicate_is_unknown_if_the_outage_was_seen_only_during_a_host_stall():
    run = journal(lambda t, node: "timeout" if node == "n3" and 10 < t < 20 else chain(t)).split(
        10, 20, SIDES
    )
    silent = expect("during", {"not": {"up": {"of": "n3"}}}, of="split", within="4s")
    assert result(run, silent).verdict == "held"
    assert result(starve(run, 10, 20), silent).verdict == "unknown"


def test_expectation_that_the_chain_halts_is_violated_by_new_blocks_even_during_a_host_stall():
    run = starve(journal(halt(10, 25)).split(10, 30, SIDES), 22, 30)
    assert result(run, expect("during", STALLED, of="split", within="3s")).verdict == "violated"


def test_io_pressure_from_an_injected_resource_limit_does_not_excuse_a_halt():
    run = starve(journal(halt(20, 26)), 20, 26, cause="io")
    assert result(run, expect("always", PROGRESS)).verdict == "unknown"
    run.step("slow", "starve", 20, 26, targets=["n1"], claims=("limits",))
    assert result(run, expect("always", PROGRESS)).verdict == "violated"


def test_live_judge_treats_a_recent_failure_as_unknown_while_a_host_stall_report_may_still_arrive():
    fresh, older = (journal(flag(start, NEVER), until=30) for start in (29, 20))
    verdicts = [result(run, expect("always", "synced"), unreported_s=2.0).verdict for run in (fresh, older)]
    assert verdicts == ["unknown", "violated"]


def test_run_is_inconclusive_if_healthy_etcd_is_starved_of_cpu_during_recovery():
    """The recording is scenarios/etcd/f.yaml, limited to 2% of a core for 16 s from the heal."""
    with gzip.open(RECORDINGS / "etcd-f-starved.jsonl.gz", "rt") as file:
        events = [json.loads(line) for line in file]
    recovers = scenario(expect("after", "up", {"progress": "height"}, of="few", within="15s", hold="3s"))
    assert judge(recovers, events).verdict == "inconclusive"
    unaware = [event for event in events if event["event"] not in ("host_stall", "blind")]
    assert judge(recovers, unaware).verdict == "violated"
