"""The start-up grace follows ``ready.within``, and excuses only what a starting node cannot report."""

from dataclasses import dataclass

import pytest

from faults.fields import Duration
from runner.evidence.observed.node_states import Duty
from runner.judge.judge import index_of, judge
from runner.judge.live.live_judge import LiveJudge
from tests.builders.journals import Journal, World, chain, expect, names, scenario

pytestmark = pytest.mark.long

N = names(4)
STARTED = 12.1
NEVER = 1e9
NO_CONFLICT = {"no_conflict": {"fact": "finalized"}}
AGREE = {"agree": {"fact": "head"}}


@dataclass
class Checked(Journal):
    """Nodes with a readiness check. Without ``grace_s``, the journal is one of an earlier version."""

    grace_s: float | None = 80.0

    def events(self):
        events = super().events()
        fields = {"ready": True} | ({} if self.grace_s is None else {"grace_s": self.grace_s})
        events[0] |= {"nodes": [node | fields for node in events[0]["nodes"]]}
        return events


def healthy(t):
    return chain(t) | {"clean": True}


def restart(*, responds=69.0, ready=69.0, until=110, unready=healthy, grace_s=80.0):
    """Kill n1 from 10 s to 12 s. It reports ``unready`` from its first response until it is ready."""

    def facts(t, node):
        if node != "n1" or t <= 10:
            return healthy(t)
        return "refused" if t < responds else unready(t) if t < ready else healthy(t)

    journal = Checked(World(N, facts), until=until, grace_s=grace_s).kill(10, 12, ["n1"])
    for node in N:
        journal.add("ready", 0.9, node=node, up=True, why="")
    return journal.add("ready", ready, node="n1", up=True, why="") if ready < until else journal


def result(journal, condition, phase="always", **options):
    return judge(scenario(expect(phase, condition, **options)), journal.events()).expectations[0]


@pytest.mark.parametrize("condition", ["up", NO_CONFLICT, AGREE, "clean"])
def test_expectation_holds_with_a_caveat_if_a_node_starts_slowly_but_within_the_limit(condition):
    found = result(restart(), condition)
    assert found.verdict == "held"
    assert any("n1 for up to 56 s" in caveat for caveat in found.caveats)


def test_a_quick_start_needs_no_caveat():
    assert not result(restart(responds=15, ready=15), "up").caveats


def test_node_counts_as_up_if_its_first_response_shortly_follows_its_readiness_check():
    assert result(restart(ready=68), "up").verdict == "held"


@pytest.mark.parametrize(
    "journal",
    [restart(grace_s=None), restart(grace_s=30.0), restart(ready=20)],
    ids=["earlier journal", "slower than the limit", "ready but silent"],
)
def test_node_that_is_unresponsive_after_the_startup_grace_period_violates_the_up_predicate(journal):
    assert result(journal, "up").verdict == "violated"
    assert result(journal, NO_CONFLICT).verdict == "unknown"


@pytest.mark.parametrize(("condition", "verdict"), [("up", "held"), ({"up": {"of": ["n1"]}}, "violated")])
def test_up_predicate_grants_no_startup_grace_to_an_explicitly_named_node(condition, verdict):
    journal = restart().split(30, 40, [["n1", "n2"], ["n3", "n4"]])
    assert result(journal, condition, "during", of="split").verdict == verdict


def test_startup_grace_period_does_not_extend_the_recovery_deadline():
    assert result(restart(), "up", "after", of="crash", within="30s", hold="1s").verdict == "violated"


@pytest.mark.sampled(2)
@pytest.mark.parametrize("ready", [18.0, 69.0, NEVER])
@pytest.mark.parametrize(
    ("condition", "unready"),
    [("clean", lambda t: chain(t) | {"clean": False}), (AGREE, lambda t: chain(t, "x", 1))],
)
def test_facts_reported_before_a_node_is_ready_can_cause_a_violation(condition, unready, ready):
    assert result(restart(responds=14, ready=ready, unready=unready), condition).verdict == "violated"


def test_facts_reported_before_a_node_is_ready_are_ignored_in_journals_of_older_releases():
    journal = restart(responds=14, ready=18, unready=lambda t: chain(t) | {"clean": False}, grace_s=None)
    assert result(journal, "clean").verdict == "held"


@pytest.mark.parametrize("condition", ["up", NO_CONFLICT, "clean"])
def test_a_responding_node_may_lack_facts_until_it_is_ready(condition):
    def bare(t):
        return {"version": "1"}

    found = result(restart(responds=14, unready=bare), condition)
    assert (found.verdict, any("n1 for up to" in c for c in found.caveats)) == ("held", True)
    assert result(restart(responds=14, ready=NEVER, unready=bare, until=60), condition).verdict == "unknown"


def test_a_node_that_falls_silent_after_its_first_response_is_not_up():
    journal = restart(responds=14, unready=lambda t: healthy(t) if t < 16 else "timeout")
    assert result(journal, "up").verdict == "violated"


@pytest.mark.parametrize("condition", ["up", NO_CONFLICT, AGREE])
def test_result_is_unknown_if_the_run_ends_during_the_startup_grace_period(condition):
    assert result(restart(responds=NEVER, ready=NEVER, until=60), condition).verdict == "unknown"


@pytest.mark.parametrize("responds", [14.0, NEVER])
def test_a_node_that_is_not_ready_in_time_is_not_up(responds):
    assert result(restart(responds=responds, ready=NEVER), "up").verdict == "violated"


def test_node_that_never_comes_back_does_not_affect_checks_of_other_nodes():
    journal = restart(responds=NEVER, ready=NEVER, until=60)
    assert result(journal, {"up": {"of": ["n2"]}}).verdict == "held"


def test_up_predicate_is_unknown_if_a_node_that_never_recovered_is_killed_again():
    journal = restart(responds=NEVER, ready=NEVER, until=60).kill(50, 59.5, ["n1"], "again")
    assert result(journal, "up").verdict == "unknown"


@pytest.mark.parametrize(("back", "verdict"), [(69.0, "held"), (NEVER, "unknown")])
def test_expectation_inside_the_startup_grace_holds_only_if_the_node_later_becomes_ready(back, verdict):
    journal = restart(responds=back, ready=back).split(30, 40, [["n1", "n2"], ["n3", "n4"]])
    assert result(journal, "up", "during", of="split").verdict == verdict


def test_a_crash_during_the_startup_grace_violates_up():
    journal = restart().add("exited", 15.0, node="n1", pid=8, code=1, expected=False)
    assert result(journal, "up").verdict == "violated"


@pytest.mark.parametrize("responds", [14.0, 69.0])
@pytest.mark.parametrize("expectation", [expect("always", "up"), expect("during", "up", of="crash")])
def test_a_live_run_waits_until_a_slow_node_is_ready(expectation, responds):
    watch, waits = LiveJudge(scenario(expectation)), {}
    for event in restart(responds=responds).events():
        watch.feed(event)
        waits[event["t"]] = watch.awaits_start
    assert (waits[30.0], waits[68.0], waits[70.0]) == (True, True, False)


@pytest.mark.parametrize(("ready", "until"), [(69.0, 71.0), (100.0, STARTED + 80), (NEVER, STARTED + 10)])
def test_node_is_excused_from_serving_reads_only_while_it_starts_within_the_limit(ready, until):
    index, _ = index_of(restart(ready=ready).events())
    assert list(index.states.exempt("n1", Duty.SERVE)) == [(10.005, until)]


def stuck_after_restart(until):
    def facts(t, node):
        return healthy(t) if node != "n1" or t <= 10 else "refused" if t < 13 else healthy(13)

    return Journal(World(N, facts), until=until).kill(10, 12, ["n1"])


@pytest.mark.parametrize("options", [{}, {"tolerate": Duration(6)}])
def test_live_run_continues_until_a_node_stuck_after_its_restart_violates_progress(options):
    progress = {"progress": {"fact": "height", "interval": "1s"}}
    watch = LiveJudge(scenario(expect("always", progress, **options)))
    for event in stuck_after_restart(60).events():
        watch.feed(event)
        if (
            event["event"] == "sample"
            and event["t"] > 12
            and not (watch.awaits_start or watch.awaits_progress)
        ):
            break
    assert event["t"] < 30
    assert result(stuck_after_restart(event["t"]), progress, **options).verdict == "violated"


def test_caveat_names_a_node_restarted_too_late_for_its_progress_to_be_checked():
    found = result(stuck_after_restart(15), {"progress": {"fact": "height", "interval": "1s"}})
    assert found.verdict == "held"
    assert any("n1" in caveat for caveat in found.caveats)


def test_a_live_run_does_not_wait_for_a_restarted_node_that_has_made_progress():
    watch = LiveJudge(scenario(expect("always", {"progress": {"fact": "height", "interval": "60s"}})))
    waits = {}
    for event in restart(responds=13, ready=13, until=30).events():
        watch.feed(event)
        waits[event["t"]] = watch.awaits_progress
    assert (waits[14.0], waits[20.0]) == (True, False)


@pytest.mark.parametrize(("lacks_until", "verdict"), [(19, "held"), (30, "unknown")])
def test_a_ready_node_may_lack_a_fact_during_its_grace(lacks_until, verdict):
    journal = restart(responds=12.4, ready=lacks_until, unready=chain, until=40)
    assert result(journal.add("ready", 12.5, node="n1", up=True, why=""), "clean").verdict == verdict
