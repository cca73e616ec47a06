"""A search says what it has not tried, tries that first, and fills long outages with other schedules."""

import random
from dataclasses import replace
from itertools import count
from types import SimpleNamespace

import pytest

from runner.api.searches import SearchResult
from runner.campaigns.explore import outages
from runner.campaigns.explore.documents import plan_timeline, trial_text
from runner.campaigns.explore.findings import Coverage
from runner.campaigns.explore.hazards import labels_of, power_loss_defaults
from runner.campaigns.explore.orderings import planned_orderings, possible_orderings, verified_orderings
from runner.campaigns.explore.schedule_queue import Budget, ScheduleQueue
from runner.campaigns.explore.search_space import GeneratedStep, SearchSpace
from runner.evidence.findings.finding import Answer
from runner.judge.live.live_judge import LiveJudge
from runner.records.verdict import FaultVerdict, Interval
from runner.scenario import load
from tests.builders.journals import ZERO, Journal, World, names, scenario, that
from tests.runner.campaigns.test_explore import KILL, queued
from tests.runner.campaigns.test_explore_evidence import PAUSE
from tests.runner.campaigns.test_explore_findings import Buggy
from tests.runner.campaigns.test_explore_strategy import AFTER, space, store  # noqa: F401 - a fixture
from tests.runner.predicates.service.test_available import served

# ruff: noqa: F811

in_format_1 = pytest.mark.parametrize("space", [1], indirect=True)
"""Only without the standard recovery does a search write its own wait for service."""


def test_the_summary_names_the_faults_that_never_ran_and_counts_the_orderings(tmp_path, space):
    search = Buggy(store(), space, tmp_path, 7)
    search.bugs = lambda used: []
    search.run(most=1, within_s=None)
    result = SearchResult(search)
    coverage = result.data["coverage"]
    assert {"kill (disk wipe)", "starve (full disk)"} <= set(coverage["never_ran"])
    assert not set(coverage["never_ran"]) & coverage["faults"].keys()
    assert (
        coverage["possible_orderings"]
        == 144
        == len(coverage["untried_orderings"]) + len(coverage["orderings"])
    )
    assert all(text in str(result) for text in (*coverage["never_ran"], "of 144"))


def test_orderings_count_verified_faults_by_the_roles_that_their_victims_had():
    journal = Journal(World(names(3), lambda t, node: {"leader": node == ("n1" if t < 12 else "n2")}), 40.0)
    journal.split(19, 20, [["n1", "n2"], ["n3"]], "partition")
    hits = [
        ("kill", ["n1"]),
        ("pause", ["n1"]),
        ("isolate", ["n2"]),
        ("partition", names(3)),
        ("fsync", ["n2"]),
    ]
    faults = [
        FaultVerdict(kind, kind, tuple(nodes), (Interval(10 + 3 * n - ZERO),), "plan", kind != "fsync", True)
        for n, (kind, nodes) in enumerate(hits)
    ]
    assert verified_orderings(scenario(), SearchSpace([], election_s=9), journal.events(), [faults]) == [
        "crash leader, then freeze previous victim",
        "freeze previous victim, then cut leader",
        "cut leader, then cut follower",
    ]


def test_guidance_covers_more_orderings_than_chance(space):
    def covered(*, is_guided):
        queue, rng = queued(store(), space, 1), random.Random(1)
        for _ in range(80):
            schedule = space.generate(rng, space.outages, novelty=queue._novelty if is_guided else None)
            queue.uses.update(planned_orderings(space, schedule))
        return len(queue.uses.keys() & possible_orderings(space))

    assert covered(is_guided=True) > 1.2 * covered(is_guided=False)


@pytest.mark.parametrize("schedule_s", [15, 60])
def test_every_kind_of_fault_gets_a_turn_in_a_time_budget_of_sixteen_schedules(space, schedule_s):
    now, ran = [0.0], set()
    queue = ScheduleQueue(store(), space, 7, Budget(None, 16 * schedule_s, lambda: now[0]))
    queue.excluded |= space.outages
    for trial in queue.trials(10, 1):
        now[0] += (trial[-1].round + 1) * schedule_s
        queue.schedule_s = schedule_s
        ran |= labels_of(space, trial)
    assert ran == labels_of(space) - {"long outage"}


def test_a_trial_tolerates_short_gaps_unless_the_scenario_sets_its_own_limit():
    network = store(f"{AFTER}, {{always: no_crash}}, {{always: up, missing: 1%}}")
    trial = load(trial_text(network, [{"at": "0s", "restart": "n1"}], 1)).scenario
    assert [e.missing for e in trial.explicit] == [0, 0.1, 0.01]


@pytest.mark.parametrize(("kind", "is_dropped"), [("pause", False), ("clock", True)])
def test_a_pause_that_has_worked_is_not_dropped_after_two_misses(tmp_path, space, kind, is_dropped):
    search, queue = Buggy(store(), space, tmp_path, 7), queued(store(), space, 1)
    search._recent.add(1, [FaultVerdict("a", kind, (), effective=e, healed=True) for e in (True, None, None)])
    search._skip_useless_faults(SimpleNamespace(unsupported={}), queue)
    assert bool(queue.excluded) is is_dropped


def test_a_continued_search_begins_with_a_fault_that_never_ran(space):
    queue = queued(store(), space, 30)
    queue.continue_from(Coverage(ran=sorted(labels_of(space) - {"power_loss"})), 5)
    assert space.kind(next(queue.trials(1, 1))[0]) == "power_loss"


@in_format_1
def test_schedules_in_a_long_outage_wait_for_the_quorum_and_spare_the_outage(space):
    queue = queued(store(), space, 1)
    for template in sorted(space.outages)[:2]:
        steps = queue._filled_outage(space.generate(random.Random(template), first=template), set())
        outage, first, *_ = timeline = space.timeline(steps)
        assert plan_timeline(store(), timeline, 7)[1] == ""
        assert len(steps) > 4
        assert "available" in str(first["when"])
        assert first["at"].startswith(outage["name"])
        down, *others = sorted(queue._plan(steps)[0].occurrences, key=lambda one: one.start_s)
        during = [one for one in others if one.start_s < down.end_s and one.kind != "partition"]
        assert not any(set(one.chosen.targets) & set(down.chosen.targets) for one in during)


@pytest.mark.parametrize(
    ("kind", "at_s", "excludes"),
    [("isolate", 2, True), ("isolate", 30, False), ("kill", 2, False), ("fsync", 2, False)],
)
def test_the_victim_of_an_outage_can_be_the_awaited_leader_unless_it_is_still_isolated(kind, at_s, excludes):
    space = SearchSpace([{"for": "40s", kind: {"pick": 1}}, PAUSE], election_s=9)
    steps = (GeneratedStep(0, (), 0, tag=1), GeneratedStep(1, (), at_s, 2, "leader", spares=1))
    _, step = space.timeline(steps)
    assert ("but" in step["when"], "but" in step["pause"]) == (excludes, excludes)


@pytest.mark.parametrize("is_untried", [True, False])
def test_no_power_loss_runs_beneath_an_untried_outage_or_after_it_has_caused_a_finding(space, is_untried):
    queue = queued(store(), space, 1)
    queue._untried = set(space.outages) if is_untried else set()
    queue.rare = queue._left_out = set() if is_untried else power_loss_defaults(space)
    schedules = []
    while len(schedules) < 3:
        steps = queue._generate(set())
        schedules += [steps] if steps[0].template in space.outages else []
    assert not {step.template for steps in schedules for step in steps} & power_loss_defaults(space)


def test_a_second_stall_beneath_a_stalled_disk_spares_its_node():
    space = SearchSpace([{"for": "40s", "fsync": {"pick": 1, "stall": True}}], election_s=9)
    outage, step = (GeneratedStep(0, (), 0, tag, "leader") for tag in (1, 2))
    assert space.timeline(outages.appended(space, (outage,), (step,)))[1]["fsync"]["but"] == "fsync-1"


def test_an_outage_that_leaves_no_quorum_runs_alone(space):
    lone = space.generate(random.Random(1), first=min(space.outages))
    assert queued(store(quorum="quorum: 90%, "), space, 1)._filled_outage(lone, set()) == lone


def test_nodes_return_from_an_outage_around_an_election_before_a_crash_or_undisturbed(space):
    outage = GeneratedStep(min(space.outages), (0, 0), 0, tag=1)
    endings = (outages.ending(space, outage, space.outages, random.Random(seed)) for seed in range(60))
    starts = {space.timeline((outage, *ending))[-1]["at"] for ending in endings}
    assert {"0s", "38s", "end of kill-1 + 0.3s"} <= starts


def test_a_step_is_timed_by_the_last_step_that_waited():
    steps = (GeneratedStep(0, (), 0, 1), GeneratedStep(1, (), 0.4, 2, "leader"), GeneratedStep(0, (), 0.8, 3))
    space = replace(SearchSpace([KILL, PAUSE]), election_s=9)
    assert [step["at"] for step in space.timeline(steps)] == ["0s", "0.4s", "pause-2 + 0.4s"]


@in_format_1
def test_the_wait_in_an_outage_ends_only_once_the_quorum_serves_again(space):
    judge, condition, met = LiveJudge(scenario()), that(space.service), []
    for event in served(lambda node, t: 15 < t < 24).events():
        judge.feed(event)
        if event["t"] > 17 and judge.evaluate(condition, since=17 - ZERO).answer is Answer.HELD:
            met.append(event["t"])
    assert 24 <= met[0] < 31, "requests that hang are recorded after their timeout of 5 s"


def test_an_outage_is_filled_although_most_schedules_are_refused(space, monkeypatch):
    queue, attempts = queued(store(), space, 1), count()
    monkeypatch.setattr(queue, "_check", lambda steps: (None, "masked" if next(attempts) % 6 else ""))
    outage = space.generate(random.Random(1), first=min(space.outages))
    steps = queue._filled_outage(outage, set())
    assert not outages.has_room(space, steps)


@in_format_1
def test_a_step_waits_for_service_until_a_failed_recovery_is_decided(space):
    leaderless = replace(space, election_s=None)
    queue = queued(store(), leaderless, 1)
    steps = queue._filled_outage(leaderless.generate(random.Random(1), first=min(space.outages)), set())
    within = leaderless.timeline(steps)[1]["within"]
    assert float(within.removesuffix("s")) >= leaderless.end_s(steps[0]) + space.election_s - 1


@pytest.mark.parametrize(("budget_s", "rounds"), [(None, 3), (3600, 3), (100, 2)])
def test_a_trial_of_long_schedules_has_fewer_of_them(budget_s, rounds):
    space = SearchSpace([{"for": "70s", "kill": {"pick": 1}}], 1)
    trial = next(ScheduleQueue(store(), space, 7, Budget(None, budget_s, float)).trials(10, 1))
    assert len(trial) == rounds
