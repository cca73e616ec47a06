"""A rare finding comes back as a short scenario with a measured rate."""

import random
from dataclasses import replace
from types import SimpleNamespace

import pytest
import yaml

from runner.campaigns.explore.continuation import read_earlier
from runner.campaigns.explore.documents import finding_text, plan_timeline
from runner.campaigns.explore.findings import Coverage, FaultCoverage
from runner.campaigns.explore.investigation import RATE_RUNS, SHORT, Case
from runner.campaigns.explore.search_space import GeneratedStep, SearchSpace, in_rounds, keeping
from runner.campaigns.explore.step_names import seed_names
from runner.campaigns.explore.suspects import suspects
from runner.campaigns.explore.symptoms import REPLICA, Symptom
from runner.campaigns.explore.trials import Trial
from runner.networks.drivers import nodes_of
from runner.plan.planner import make
from runner.records.verdict import FaultVerdict, Interval, Verdict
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


def outage_suspects(rank):
    """n1 leads and is away until 50 s, so n4 takes over. n1 lacks a write from 21 s."""
    space = SearchSpace([KILL], election_s=9)
    ran = [("n1", 0, 50), ("n2", 5, 6), ("n3", 20, 22), ("n2", 30, 31), ("n4", 40, 41), ("n4", 70, 71)]
    schedule = tuple(
        GeneratedStep(0, (), 3 * n, n + 1, "" if n else "leader", victims=(node,), spares=min(n, 1))
        for n, (node, _, _) in enumerate(ran)
    )
    faults = tuple(
        FaultVerdict(f"kill-{n}", "kill", (node,), (Interval(start, start, end),), "plan", True, True)
        for n, (node, start, end) in enumerate(ran, 1)
    )
    trial = Trial(schedule, schedule, None, Verdict("", "", {}, 1, "violated", 1, ("",), (), faults))
    leaders = {fault.name: {"n4"} for fault in faults[1:]}
    return space, suspects(space, trial, Symptom("", "", rank=rank, at_s=21, nodes=("n1",)), leaders)


def test_the_first_suspects_kept_a_node_from_the_missing_write_or_then_hit_the_leader():
    space, (by_role, recorded, wider, *_) = outage_suspects(REPLICA)
    assert [(step.tag, step.role) for step in by_role] == [(1, "leader"), (3, "follower"), (5, "leader")]
    timed = [(step["at"], *step["kill"]["of"]) for step in space.timeline(recorded)]
    assert timed == [("0s", "n1"), ("20s", "n3"), ("40s", "n4")]
    assert [step.tag for step in wider] == [1, 2, 3, 4, 5]


def test_a_write_that_the_quorum_has_lost_may_be_due_to_a_much_later_fault():
    _, (first, *_) = outage_suspects(rank=1)
    assert [step.tag for step in first] == [1, 3, 5, 6]


def test_the_next_step_takes_over_a_removed_wait_for_the_quorum():
    outage, *others = steps(0, 0, 0, 0)
    schedule = (outage, *(replace(s, spares=1, cue="service" if s.tag == 2 else "") for s in others))
    assert [step.cue for step in keeping(schedule, lambda step: step.tag != 2)] == ["", "service", ""]


def test_a_schedule_that_was_shrunk_by_luck_gives_way_to_the_previous_version(tmp_path):
    luck = iter([True])
    finding = investigate(
        tmp_path,
        steps(1, 0, 2),
        lambda used: ["no_conflict"] * ({"kill", "pause"} <= used or next(luck, False)),
    )
    assert (kinds(finding.timeline), finding.reproductions) == ({"kill", "pause"}, 3)


def test_a_crash_point_that_sometimes_fires_is_not_useless():
    coverage = Coverage(faults={"crash_point": FaultCoverage(3, 1)}, no_effect={"crash_point": 2})
    assert not coverage.why_useless("crash_point", is_requested=False)


def continued(folder, first_bugs, later_bugs):
    """Return a search of a changed program, with the finished findings of one schedule."""
    first, search = searching(folder, first_bugs), searching(folder, later_bugs)
    [trial] = first._trials([steps(0)], is_new=True)
    first._investigate()
    search._cases = [Case(case.finding, is_earlier=True) for case in first._cases]
    search._stored_trial, search._has_changed = lambda schedule, run: trial, lambda finding, rerun: True
    return search


def test_a_continued_search_does_not_count_reruns_that_were_cut_short(tmp_path):
    results = iter([["no_crash"], ["no_conflict"]] * 9)
    search = continued(tmp_path, lambda used: ["no_conflict"], lambda used: next(results))
    search._recheck_earlier()
    assert (search.findings[0].reproductions, search.findings[0].confirmation_runs) == (3, 3)


def test_a_continued_search_reads_back_the_writes_for_which_time_ran_out(tmp_path):
    first, search = (searching(tmp_path, lambda used: ["no_conflict"]) for _ in range(2))
    first._reruns = [steps(1)]
    first.run(most=None, within_s=0)
    search.continue_from(read_earlier(tmp_path, search.scenario.name))
    assert kinds(search.run(most=0, within_s=None).timeline) == {"pause"}


def test_an_unfinished_finding_is_not_archived_with_the_rate_of_a_fixed_program(tmp_path):
    search, written = continued(tmp_path, lambda used: ["no_conflict"], lambda used: []), []
    search._cases[0].finding = replace(search._cases[0].finding, reproductions=0, confirmation_runs=0)
    search._write = written.append
    search._recheck_earlier()
    assert (written[-1].file.name, written[-1].confirmation_runs) == ("earlier-1.yaml", 0)


def test_a_read_back_stays_pending_while_the_faults_differ(tmp_path):
    first, *others, last = (searching(tmp_path, lambda used: ["no_conflict"]) for _ in range(4))
    first._reruns = [steps(1)]
    first.run(most=None, within_s=0)
    for search in others:
        search.space = replace(search.space, templates=search.space.templates[:1])
        search.continue_from(read_earlier(tmp_path, search.scenario.name))
        assert search.run(most=0, within_s=None) is None
        assert search.evidence_gap() in search.unresolved
    last.continue_from(read_earlier(tmp_path, last.scenario.name))
    assert kinds(last.run(most=0, within_s=None).timeline) == {"pause"}


def test_the_stored_trial_of_another_finding_is_no_rerun(tmp_path):
    search = continued(tmp_path, lambda used: ["no_conflict", "up"], lambda used: [])
    search._cases[0].finding = replace(search._cases[0].finding, is_cut_short=True)
    search._recheck_earlier()
    assert (search.findings, len(search.resolved)) == ([], 1)


@pytest.mark.parametrize(
    ("step", "draws"),
    [
        ({"kill": "n1"}, False),
        ({"kill": {"of": ["n1"]}, "flap": "2s"}, False),
        ({"kill": {"pick": 1}}, True),
        ({"kill": "nodes", "onset": {"over": "2s", "order": "random"}}, True),
    ],
)
def test_only_a_step_with_a_random_choice_records_its_generated_name(step, draws):
    assert bool(seed_names([{"at": "0s", "name": "kill-7", **step}])) == draws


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


def test_an_unshrunk_finding_has_only_the_steps_that_began(tmp_path):
    search = searching(tmp_path, lambda used: ["no_crash"])
    [trial] = search._run_schedules([steps(0, 1, 2)])
    search._record(replace(trial, verdict=replace(trial.verdict, faults=trial.faults[:2])), is_new=True)
    assert kinds(search.findings[0].timeline) == {"kill", "pause"}
    search._deadline_s = 0
    search._investigate()
    assert kinds(search.findings[0].timeline) == {"kill", "pause"}


def test_a_finding_has_the_same_timeline_in_json_as_in_its_file(tmp_path):
    finding = investigate(tmp_path, steps(0), lambda used: ["no_conflict"])
    assert finding.to_json()["timeline"] == yaml.safe_load(finding.file.read_text())["timeline"]
