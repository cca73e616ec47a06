"""A rare finding comes back as a short scenario with a measured rate."""

import random
from dataclasses import replace
from types import SimpleNamespace

import pytest

from runner.campaigns.explore.documents import finding_text, plan_timeline
from runner.campaigns.explore.investigation import RATE_RUNS, SHORT, Case
from runner.campaigns.explore.search_space import GeneratedStep, SearchSpace, in_rounds
from runner.campaigns.explore.suspects import suspects
from runner.campaigns.explore.symptoms import Symptom
from runner.networks.drivers import nodes_of
from runner.plan.planner import make
from runner.scenario import load
from tests.runner.campaigns.test_explore import KILL, MISSING, kinds
from tests.runner.campaigns.test_explore_evidence import PAUSE
from tests.runner.campaigns.test_explore_findings import RESTART, Buggy, by_kind


class EndsAtCrash(Buggy):
    def _run_schedules(self, schedules):
        for trial in super()._run_schedules(schedules):
            has_crashed = any(one.reason == "no_crash" for one in trial.verdict.expectations)
            yield replace(trial, result=replace(trial.result, ended="violated" if has_crashed else "plan"))


def searching(folder, bugs, **options):
    search = EndsAtCrash(load(MISSING).scenario, SearchSpace([KILL, PAUSE, RESTART]), folder, 7, **options)
    search.bugs, search._clock = bugs, SimpleNamespace(now=lambda: 60.0 * search.trials)
    return search


def steps(*templates):
    return in_rounds([[GeneratedStep(n, (), 5 * i, tag=i + 1) for i, n in enumerate(templates)]])


def investigate(folder, schedule, later_bugs):
    search = searching(folder, lambda used: ["no_conflict"])
    list(search._trials([schedule], is_new=True))
    search.bugs = later_bugs
    search._investigate()
    return search.findings[0]


@pytest.mark.parametrize("seed", range(4))
def test_an_intermittent_failure_is_shrunk_and_its_rate_measured(tmp_path, seed):
    rng = random.Random(seed)
    finding = investigate(
        tmp_path,
        steps(*[0] * 6, 1, *[0] * 5),
        lambda used: ["no_conflict"] * ("pause" in used and rng.random() < 0.4),
    )
    assert len(finding.timeline) <= SHORT
    assert finding.confirmation_runs in (finding.reproductions, RATE_RUNS)


def test_a_rerun_that_another_finding_cuts_short_is_not_counted(tmp_path):
    results = iter([["no_crash"], ["no_conflict"]] * 9)
    finding = investigate(tmp_path, steps(0), lambda used: next(results))
    assert (finding.reproductions, finding.confirmation_runs) == (3, 3)


def test_a_variant_that_another_finding_cuts_short_runs_again_without_its_cause(tmp_path):
    search = searching(tmp_path, lambda used: ["no_crash" if "restart" in used else "no_conflict"])
    [trial] = search._trials([steps(1)])
    cleared = search._first_failure([steps(2, 0)], search._symptoms(trial)[0])
    assert kinds(search.space.timeline(cleared)) == {"kill"}


def test_the_first_suspects_hit_the_leader_or_a_node_that_lacks_writes(tmp_path):
    search = searching(tmp_path, lambda used: ["nothing_lost"])
    schedule = tuple(replace(step, victims=(f"n{step.tag}",)) for step in steps(0, 0, 0, 0))
    [trial] = search._trials([schedule])
    leaders = {f"kill-{n}": {"n4"} for n in range(1, 5)}
    by_role, by_name, *_ = suspects(search.space, trial, Symptom("", "", nodes=("n2",)), leaders)
    assert [step.role for step in by_role] == ["follower", "leader"]
    assert by_name == schedule[1::2]


@pytest.mark.parametrize("keep_going", [False, True])
@pytest.mark.parametrize("minutes", [1, 2, 3])
def test_no_trial_starts_after_a_time_budget(tmp_path, keep_going, minutes):
    search = searching(tmp_path, lambda used: ["no_conflict"], keep_going=keep_going)
    finding = search.run(most=None, within_s=60 * minutes)
    assert search.trials == minutes
    assert finding.is_unfinished


def test_a_continued_search_begins_with_the_worst_unfinished_finding(tmp_path):
    bugs = by_kind(kill="up", pause="no_conflict")
    first = searching(tmp_path, bugs)
    trials = {one.schedule: one for one in first._trials([steps(0, 2), steps(2, 1)], is_new=True)}
    search = searching(tmp_path, bugs)
    search._cases = [Case(case.finding, is_earlier=True) for case in first._cases]
    search._stored_trial = lambda schedule, run: trials[schedule]
    search._deadline_s = 420
    search._recheck_earlier()
    assert [one.is_unfinished for one in search.findings] == [False, True]


@pytest.mark.parametrize("seed", range(5))
def test_readable_step_names_keep_the_random_targets(tmp_path, seed):
    scenario = load(MISSING).scenario
    timeline = [
        {"at": "0s", "for": "2s", "partition": "minority", "name": "partition-94"},
        {"at": "end of partition-94", "for": "1s", "kill": {"of": "partition-94.small"}, "name": "kill-7"},
        {"at": "kill-7 + 3s", "for": "1s", "kill": {"pick": 1}, "name": "kill-77"},
        {"at": "kill-77 + 3s", "for": "1s", "kill": {"pick": 1}, "name": "kill-8"},
    ]
    found = load(finding_text(scenario, timeline, seed, "", tmp_path)).scenario
    assert [step.name for step in found.timeline] == [
        "partition-minority",
        "kill-victim",
        "kill-one",
        "kill-one-2",
    ]
    plans = make(found, nodes_of(found.network), seed), plan_timeline(scenario, timeline, seed)[0]
    renamed, original = ([one.chosen for one in plan.occurrences] for plan in plans)
    assert renamed == original
