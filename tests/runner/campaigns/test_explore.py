"""Schedules are generated from a search space, and a failing schedule is minimised in few trials."""

import itertools
import json
import random
from collections import Counter
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from faults.agent.storage import power
from runner.api.trial import complete_trial, placeholder_verdict
from runner.campaigns import explore
from runner.campaigns.errors import SetupError
from runner.campaigns.explore.documents import finding_text, plan_timeline
from runner.campaigns.explore.hazards import hazards, twin_hazards
from runner.campaigns.explore.inputs import load_space
from runner.campaigns.explore.report import read_search
from runner.campaigns.explore.schedule_queue import Budget, ScheduleQueue
from runner.campaigns.explore.search import Search, SearchError
from runner.campaigns.explore.search_space import (
    GeneratedStep,
    SearchSpace,
    choices_in,
    from_start,
    in_rounds,
    kind_of,
    rounds_of,
    upgrades,
)
from runner.campaigns.explore.shrink import shrink_schedule
from runner.campaigns.explore.symptoms import symptoms_of
from runner.campaigns.explore.tally import survived_most_faults
from runner.campaigns.explore.trials import Trial
from runner.campaigns.model import GateTrial, Reset, Result
from runner.campaigns.trials import trial_processes
from runner.campaigns.trials.trial_processes import ProcessExit
from runner.engine.preflight import PreflightError, check_hosts
from runner.engine.run import _refused
from runner.judge.judge import judge
from runner.plan.validate.host_requirements import missing_capabilities, required_capabilities
from runner.records.migration.verdicts import symptom
from runner.records.run_directory import RunDirectory
from runner.records.verdict import ExpectationVerdict, FaultVerdict, Interval, Verdict
from runner.scenario import load
from tests.builders import journals

pytestmark = pytest.mark.long

FILE = "scenarios/devnet/explore.yaml"
TEMPLATES = yaml.safe_load((Path(explore.__file__).parent / "faults.yaml").read_text())


def search(tmp_path, *bugs):
    scenario = load(Path(FILE), sets=[f"network.nodes.bugs=[{', '.join(bugs)}]"] if bugs else []).scenario
    return Search(scenario, SearchSpace(TEMPLATES), tmp_path, 7)


def test_search_space_covers_every_choice_and_is_deterministic_per_seed():
    space = SearchSpace([{"for": {"any": ["5s", "10s"]}, "kill": {"pick": {"any": [1, 2, 3]}}}], 4, 10)
    drawn = [space.generate(random.Random(seed)) for seed in range(200)]
    steps = [step for schedule in drawn for step in space.timeline(schedule)]
    assert {step["for"] for step in steps} == {"5s", "10s"}
    assert {space.written(step)["kill"]["pick"] for schedule in drawn for step in schedule} == {1, 2, 3}
    assert {len(schedule) for schedule in drawn} == {1, 2, 3, 4}
    assert all(schedule[0].at_s == 0 for schedule in drawn)
    assert drawn == [space.generate(random.Random(seed)) for seed in range(200)]


@pytest.mark.parametrize("needed", [{0}, {2}, {0, 3}, {1, 2}])
def test_shrinking_finds_the_minimal_schedule_in_few_trials(needed):
    """A schedule fails if it contains a step of every needed template, whatever else it contains."""
    tried = []

    def breaks(schedules):
        for schedule in schedules:
            tried.append(schedule)
            if needed <= {step.template for step in schedule}:
                return schedule
        return None

    schedule = tuple(GeneratedStep(i, (2, 1), i) for i in range(4))
    found = shrink_schedule(schedule, breaks)
    assert {step.template for step in found} == needed
    assert all(step.picks == (0, 0) for step in found)
    assert len(tried) <= 12


def test_shrinking_keeps_a_fault_option_that_is_needed_to_reproduce_the_failure():
    def breaks(schedules):
        return next((s for s in schedules if any(step.picks[1] == 1 for step in s)), None)

    (step,) = shrink_schedule((GeneratedStep(0, (2, 1), 0), GeneratedStep(1, (1, 0), 3)), breaks)
    assert step.picks == (0, 1)


@pytest.mark.parametrize("jobs", [1, 3])
def test_shrinking_tries_one_candidate_schedule_per_parallel_job(jobs):
    offered = []

    def breaks(schedules):
        offered.append(len(schedules))
        return next((s for s in reversed(schedules) if s[0].picks[1]), None)

    (step,) = shrink_schedule((GeneratedStep(0, (1, 1, 1, 1), 0),), breaks, jobs)
    assert (step.picks, max(offered)) == ((0, 1, 0, 0), jobs)


def test_shrinking_keeps_a_start_time_that_the_failure_needs():
    def breaks(schedules):
        return next((s for s in schedules if any(step.template == 1 and step.at_s >= 4 for step in s)), None)

    assert shrink_schedule((GeneratedStep(0, (), 0), GeneratedStep(1, (2,), 5)), breaks) == (
        GeneratedStep(1, (0,), 5),
    )


def test_every_fault_in_the_search_space_can_be_planned(tmp_path):
    one = search(tmp_path)
    for number, template in enumerate(TEMPLATES):
        for picks in itertools.product(*(range(len(options)) for options in choices_in(template))):
            schedule = (GeneratedStep(number, picks, 0),)
            assert not one._plan(schedule)[1], one.space.timeline(schedule)


def test_schedule_is_shifted_to_start_at_zero():
    assert [s.at_s for s in from_start([GeneratedStep(0, (), 7), GeneratedStep(1, (), 4)])] == [0, 3]


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("bug", "kind"), [("forgets-peers", "partition"), ("crashes-on-clock-jump", "clock")]
)
def test_simulation_detects_known_bugs_and_passes_a_healthy_network(tmp_path, bug, kind):
    template = next(i for i, step in enumerate(TEMPLATES) if kind in step)
    schedule = (GeneratedStep(template, (0,) * (3 if kind == "clock" else 2), 0),)
    assert search(tmp_path, bug)._breaks_simulation(schedule)
    assert not search(tmp_path)._breaks_simulation(schedule)


def test_simulation_ignores_violations_too_brief_to_observe(tmp_path):
    """A node that resyncs its chain from its peers recovers before any sample could show the loss."""
    number = next(i for i, step in enumerate(TEMPLATES) if "kill" in step)
    one, every = ((GeneratedStep(number, (0, target_index), 0),) for target_index in (0, 3))
    assert not search(tmp_path, "loses-its-disk")._breaks_simulation(one)
    assert search(tmp_path, "loses-its-disk")._breaks_simulation(every)


def kinds(timeline):
    return {kind_of(step) for step in timeline}


def test_search_includes_upgrades_only_if_the_network_has_versions(tmp_path):
    broken, healthy = search(tmp_path, "refuses-newer"), search(tmp_path)
    steps = upgrades(healthy.scenario.network)
    assert upgrades(load(MISSING, file="missing.yaml").scenario.network) == []
    for one in (broken, healthy):
        one.space = SearchSpace(steps)
    one_node = (GeneratedStep(0, (0,), 0),)
    assert healthy.space.timeline(one_node) == [
        {"at": "0s", "upgrade": {"of": "nodes", "pick": 1, "to": "v2"}}
    ]
    assert broken._breaks_simulation(one_node)
    assert not healthy._breaks_simulation(one_node)


def test_upgrading_paused_nodes_does_not_break_the_simulation(tmp_path):
    one = search(tmp_path)
    steps = [{"for": "10s", "pause": {"pick": "minority"}}, *upgrades(one.scenario.network)]
    one.space = SearchSpace(steps)
    assert not one._breaks_simulation((GeneratedStep(0, (), 0), GeneratedStep(1, (1,), 3)))


class Scripted(Search):
    """A search whose trials finish at once.

    ``breaks(step kinds, earlier attempts)`` decides their outcome.
    """

    def _run_schedules(self, schedules):
        for schedule in schedules:
            self.trials += 1
            broken = self.breaks(kinds(self.space.timeline(schedule)), self.tried[schedule])
            self.tried[schedule] += 1
            result = Result(GateTrial("explore", 1), "", "violated" if broken else "held", 0, (str(broken),))
            yield Trial(schedule, schedule, result)


def scripted(tmp_path, breaks, most=60):
    one = Scripted(search(tmp_path).scenario, SearchSpace(TEMPLATES), tmp_path, 7)
    one.breaks, one.tried = breaks, Counter()
    return one.run(most=most, within_s=None)


def test_unreproducible_failure_does_not_end_the_search(tmp_path):
    found = scripted(tmp_path, lambda steps, before: "pause" in steps or not before)
    assert found.reproductions == 3
    assert "pause" in kinds(found.timeline)
    found = scripted(tmp_path, lambda steps, before: not before, most=5)
    assert (found.reproductions, found.confirmation_runs) == (0, 3)


def quick(one, monkeypatch, log):
    """Replace trials by processes that only report a result."""
    monkeypatch.setattr(
        trial_processes, "child_command", lambda module: ["sh", "-c", f"echo trial >> {log}; exit 3"]
    )


def test_results_are_collected_while_the_next_schedule_is_being_generated(tmp_path, monkeypatch):
    one, over = search(tmp_path), []
    one.parallel = 2
    quick(one, monkeypatch, tmp_path / "log")

    def schedules():
        yield one.space.generate(random.Random(1))
        for _ in range(100_000):
            if over:
                return
            yield None
        pytest.fail("its result was not taken")

    for result in one._run_schedules(schedules()):
        over.append(result)
    assert len(over) == 1


def test_existing_network_is_reset_between_trials(tmp_path, monkeypatch):
    one, log = search(tmp_path), tmp_path / "log"
    quick(one, monkeypatch, log)
    one.reset = Reset(("sh", "-c", f"echo reset >> {log}"))
    assert not any(trial.failed for trial in one._trials([one.space.generate(random.Random(1))] * 3))
    assert log.read_text().split() == ["trial", "reset", "trial", "reset", "trial"]
    one.reset = Reset(("sh", "-c", "echo no disk >&2; exit 3"))
    with pytest.raises(SearchError, match=r"could not be reset.*ended with status 3"):
        list(one._trials([one.space.generate(random.Random(2))] * 3))


def test_finding_is_written_as_a_valid_scenario(tmp_path):
    one = search(tmp_path)
    schedule = one.space.generate(random.Random(1))
    text = finding_text(
        one.scenario, one.space.timeline(schedule), 7, "after faults: it's <b>not</b>\nwell", tmp_path
    )
    loaded = load(text, file="found.yaml")
    assert loaded.problems == []
    assert len(loaded.scenario.timeline) == len(schedule)
    assert {e.phase for e in loaded.scenario.expect} == {"before", "after", "always"}


MISSING = """seatrial: 2
name: missing
network: {driver: local, nodes: {count: 3, run: [/no/such/program]}}
timeline: [{at: 1s, for: 1s, kill: {pick: 1}}]
expect: [{after: faults, within: 5s, that: up}]
"""


def test_a_network_that_cannot_run_ends_the_search_at_once(tmp_path):
    (tmp_path / "trials").mkdir()
    one = Search(load(MISSING, file="missing.yaml").scenario, SearchSpace(TEMPLATES), tmp_path, 7)
    with pytest.raises(SearchError, match="no/such") as raised:
        one.run(most=3, within_s=None)
    assert raised.value.exit_code in (2, 4)
    assert one.trials == 1


KILL = {"for": "1s", "kill": {"pick": 1}}


def queued(scenario, space, most):
    return ScheduleQueue(scenario, space, 7, Budget(most, None, lambda: 0.0))


def test_search_targets_every_node_before_it_runs_out_of_schedules():
    scenario, space = load(MISSING).scenario, SearchSpace([KILL], 1)
    trials = queued(scenario, space, 3).trials(1, 1)
    plans = [plan_timeline(scenario, space.timeline(schedule), 7)[0] for schedule in trials]
    assert sorted(plan.occurrences[0].chosen.targets for plan in plans) == [("n1",), ("n2",), ("n3",)]


@pytest.mark.sampled(1)
@pytest.mark.parametrize("unsupported", ["", "it requires root"])
def test_multi_round_trials_include_leader_faults_and_put_hazardous_faults_in_the_last_round(
    monkeypatch, unsupported
):
    monkeypatch.setattr(power, "unsupported_reason", lambda: unsupported)
    scenario = load(Path("scenarios/etcd/load.yaml")).scenario
    space = load_space(None, 3, scenario)
    assert ("power_loss" in kinds(space.templates)) == (not unsupported)
    trials = list(queued(scenario, space, 36).trials(10, 1))
    assert sum(len(rounds_of(trial)) for trial in trials) == 36
    timelines = [space.timeline(trial) for trial in trials]
    assert {plan_timeline(scenario, timeline, 7)[1] for timeline in timelines} == {""}
    assert [sum("after_recovery" in step for step in timeline) for timeline in timelines[:2]] == [3, 7]
    assert "'where': 'leader'" in str(timelines)
    assert not hazards(timelines[0] + timelines[1])
    assert "power_loss" not in str(timelines[:2])
    assert ("power_loss" in str(timelines[2:])) == (not unsupported)
    assert "'for': '10s', 'isolate': {'pick': 1, 'where': 'leader'}" in str(timelines)
    assert any(map(hazards, timelines[2:]))
    assert not any(hazards(space.timeline(steps)) for trial in trials for steps in rounds_of(trial)[:-1])


def test_over_a_fifth_of_generated_schedules_start_a_step_within_a_second_of_a_heal():
    space, rng = SearchSpace([KILL], 2), random.Random(1)
    assert sum(1 < space.generate(rng)[-1].at_s < 2 for _ in range(100)) > 20


def test_rounds_that_a_trial_did_not_run_can_be_queued_for_the_next_trial():
    queue = queued(load(MISSING).scenario, SearchSpace([KILL]), 4)
    (first,) = queue.trials(10, 1)
    queue.put_back(rounds_of(first)[1:])
    assert list(queue.trials(10, 1)) == [in_rounds(rounds_of(first)[1:])]


@pytest.mark.parametrize("needed", [{1}, {9}, {16}, {13, 16}])
def test_shrinking_keeps_only_the_steps_that_cause_the_failure_and_preserves_their_targets(needed):
    steps = [GeneratedStep(0, (), 0, tag, victims=(f"n{tag}",)) for tag in range(1, 17)]
    found = shrink_schedule(
        in_rounds([steps[n : n + 2] for n in range(0, 16, 2)]),
        lambda some: next((s for s in some if needed <= {step.tag for step in s}), None),
    )
    assert [s["kill"] for s in SearchSpace([KILL]).timeline(found)] == [
        {"of": [f"n{n}"]} for n in sorted(needed)
    ]


def test_keep_going_option_merges_duplicate_findings_and_labels_disk_wipes_as_hazards(tmp_path):
    steps = [{"restart": {"pick": 1, "wipe": True}}, {"for": "1s", "pause": {"pick": 1}}]
    one = Scripted(load(MISSING).scenario, SearchSpace(steps, 1), tmp_path, 7, keep_going=True)
    one.breaks, one.tried = lambda steps, before: "stuck" if "pause" in steps else "lost", Counter()
    one.run(most=6, within_s=None)
    assert [(f.file.name, f.reason, f.duplicates, f.hazards) for f in one.findings] == [
        ("found.yaml", "stuck", 2, ()),
        ("found-2.yaml", "lost", 2, ("disk wipe",)),
    ]
    assert "disk wipe" in read_search(tmp_path, tmp_path)["findings"][1]["status"]
    (tmp_path / "search.json").write_text("[]")
    with pytest.raises(SetupError, match="is damaged"):
        read_search(tmp_path, tmp_path)


def test_failures_with_the_same_cause_have_the_same_symptom_regardless_of_node_and_time():
    def failure(victim, at, change):
        world = journals.World(
            journals.names(3), lambda t, n: change(t, at) if n == victim else journals.chain(t)
        )
        expectation = journals.expect("always", "synced", {"agree": "head"}, "no_crash")
        verdict = judge(journals.scenario(expectation), journals.Journal(world, 30.0).events())
        return [symptom.key for symptom in symptoms_of(journals.scenario(), verdict)]

    def fork(t, at):
        return journals.chain(t, "a", since=at)

    def halt(t, at):
        return journals.chain(min(t, at))

    assert failure("n1", 15, fork) == failure("n2", 20, fork) != failure("n2", 20, halt)
    assert failure("n1", 15, halt) == failure("n2", 20, halt)


def test_different_panics_are_different_symptoms():
    def crash(node, text):
        journal = journals.Journal(journals.World(journals.names(3)), 30.0)
        journal.add("exited", 20.0, node=node, pid=1, code=2, expected=False, text=text)
        verdict = judge(journals.scenario(journals.expect("always", "no_crash")), journal.events())
        return symptoms_of(journals.scenario(), verdict)[0].key

    assert crash("n1", "panic: index 3") == crash("n2", "panic: index 17") != crash("n2", "panic: nil map")


def test_failure_messages_from_older_releases_have_the_same_symptom_regardless_of_node_and_time():
    nodes = {"alpha", "beta"}
    first = symptom("always: at 3.5 s alpha does not respond", nodes)
    assert first == symptom("always: at 71 s alpha, beta do not respond", nodes)
    assert first != symptom("always: at 3.5 s alpha crashed", nodes)


def test_every_unusable_step_is_refused_with_its_line(tmp_path):
    (tmp_path / "f.yaml").write_text(
        "- {for: 1s, pause: {pick: 1}, name: nap}\n- {for: 2s, partiton: halves}\n"
        "- {for: 2s, kill: {of: {any: [n1, miners]}}}\n- {restart: nap}\n"
    )
    with pytest.raises(SetupError, match=r"^\S*f.yaml:2: .*partiton.*\n\S*f.yaml:3: .*miners.*$"):
        load_space(tmp_path / "f.yaml", 3, load(MISSING).scenario)


def test_search_skips_an_unsupported_default_fault_but_fails_on_an_unsupported_requested_fault(tmp_path):
    one, schedule = search(tmp_path), (GeneratedStep(0, (0, 0), 0, 5),)
    (problem,) = missing_capabilities(required_capabilities(one._plan(schedule)[0]), {})
    fleet = SimpleNamespace(capabilities={"local": {}})
    with pytest.raises(PreflightError) as raised:
        check_hosts(one._plan(schedule)[0], None, fleet)
    outcome = _refused(raised.value, [], RunDirectory(tmp_path / "refused"))
    refused = (
        Result(GateTrial("explore", 1), "", "inconclusive", 2, ("refused",)),
        ProcessExit(1, 2, json.dumps(placeholder_verdict(complete_trial("", None, outcome, warn=print))), ""),
    )
    with pytest.raises(SearchError, match="refused"):
        one._accept(schedule, *refused)
    one.space = replace(one.space, defaults=frozenset({0}))
    assert one._accept(schedule, *refused).unsupported == {0: problem.text}


def test_a_finding_file_has_no_absolute_paths_and_can_be_moved(tmp_path):
    folder, other = tmp_path / "a/runs/search", tmp_path / "b"
    folder.mkdir(parents=True)
    other.mkdir()
    (tmp_path / "a/s.yaml").write_text(MISSING)
    text = finding_text(load(tmp_path / "a/s.yaml").scenario, [{"at": "0s", **KILL}], 7, "lost", folder)
    assert str(tmp_path) not in text
    for place, expected in ((folder, tmp_path / "a"), (other, other)):
        (place / "found.yaml").write_text(text)
        assert Path(load(place / "found.yaml").scenario.folder) == expected


def test_failing_schedule_can_be_retargeted_from_a_named_node_to_the_leader():
    space = SearchSpace([{"for": "1s", "kill": {"pick": "minority"}}], election_s=9)
    steps = tuple(GeneratedStep(0, (), 2 * n, n + 1, victims=(v,)) for n, v in enumerate(["n3", "n1", "n3"]))
    assert [step["kill"] for step in space.timeline(space.aimed_at_leader(steps))] == [
        {"pick": 1, "where": "leader"},
        {"of": ["n1"]},
        {"of": "kill-1"},
    ]
    assert replace(space, election_s=None).aimed_at_leader(steps) == steps
    roles = space.by_role(steps, {"kill-1": {"n1"}, "kill-2": {"n1"}})
    assert [(step.role, step.same_as) for step in roles] == [("follower", 0), ("leader", 0), ("follower", 1)]


@pytest.mark.parametrize(
    ("verified", "expectation", "reasons", "counts"),
    [(9, "held", 1, True), (2, "held", 1, False), (9, "unknown", 1, False), (9, "held", 2, False)],
)
def test_search_counts_an_inconclusive_trial_as_passed_if_most_of_its_faults_were_verified(
    verified, expectation, reasons, counts
):
    unverified = FaultVerdict("lag", "link", ("n1",))
    faults = (unverified, *[replace(unverified, effective=True, healed=True)] * verified)
    expectations = (ExpectationVerdict("after faults", "after", expectation, ""),)
    verdict = Verdict("", "", {}, 1, "inconclusive", 3, ("gap",) * reasons, expectations, faults)
    assert survived_most_faults(verdict) == counts
    assert survived_most_faults(verdict, ["link"]) == (counts or verified == 2)
    assert not survived_most_faults(replace(verdict, faults=faults[:1]), ["link"])


@pytest.mark.parametrize(("fact", "gaps"), [("synced", ("fault",)), ("unreported", ("fault", "expectation"))])
def test_search_accepts_an_inconclusive_trial_only_if_an_unverified_fault_is_the_sole_cause(fact, gaps):
    journal = journals.Journal(journals.World(journals.names(2)), 40.0)
    journal.split(10, 15, [["n1"], ["n2"]], watched=False)
    verdict = judge(journals.scenario(journals.expect("always", f"{fact} == true")), journal.events())
    assert verdict.gaps == gaps
    verified = [replace(verdict.faults[0], effective=True, healed=True)] * 4
    verdict = replace(verdict, faults=(*verdict.faults, *verified), reasons=("one", "two", "three"))
    assert survived_most_faults(verdict) == (gaps == ("fault",))


@pytest.mark.parametrize("is_reached_later", [False, True])
def test_crash_points_are_dropped_only_if_a_longer_one_is_not_reached_either(tmp_path, is_reached_later):
    space = SearchSpace([KILL, {"for": "3s", "crash_point": {"pick": 1}}], defaults=frozenset({0, 1}))
    one = Search(load(MISSING).scenario, space, tmp_path, 7)
    queue = queued(one.scenario, space, 4)
    durations = []
    for number in range(3):
        assert not queue.excluded
        steps = (space.new_step(1, random.Random(), 0, 1),)
        durations += [step["for"] for step in space.timeline(steps)]
        effective = is_reached_later and number == 2
        fault = FaultVerdict("crash_point-1", "crash_point", ("n1",), (Interval(0),), effective=effective)
        verdict = Verdict("", "", {}, 1, "inconclusive", 3, faults=(fault,))
        one._learn_from(
            Trial(steps, steps, Result(GateTrial("explore", 1), "", "inconclusive"), verdict), 1, queue
        )
    assert (durations, queue.excluded) == (["3s", "3s", "24s"], set() if is_reached_later else {1})
    assert space.timeline((replace(steps[0], scale=8),))[0]["for"] == "30s"


def test_file_damage_and_failing_fsync_are_labelled_as_hazards_but_kill_and_power_loss_are_not():
    assert hazards([KILL, {"power_loss": "nodes"}, {"fsync": {"stall": True}}]) == ()
    assert hazards([{"damage": {"flip": 1}}, {"fsync": {"fail": True}}]) == ("file damage", "failing fsync")


@pytest.mark.parametrize(("twins", "labels"), [(["v1"], ()), (["v1", "v2"], ("more than f twins",))])
def test_twins_are_labelled_as_a_hazard_only_if_there_are_more_than_the_quorum_tolerates(twins, labels):
    scenario = load(Path("scenarios/cometbft/twins.yaml")).scenario
    step = scenario.resolved["timeline"][0]
    plan, why = plan_timeline(scenario, [{**step, "twins": {**step["twins"], "of": twins}}], 7)
    assert (why, twin_hazards(plan)) == ("", labels)
