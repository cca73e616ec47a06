"""The standard checks and waivers of the scenarios that a search generates."""

import json
import random
from dataclasses import replace

import pytest

from runner.campaigns.explore.continuation import is_relaxed, read_earlier, stored_work
from runner.campaigns.explore.documents import chosen_limit, finding_text, required_availability, trial_text
from runner.campaigns.explore.findings import Counterexample
from runner.campaigns.explore.inputs import load_space
from runner.campaigns.explore.schedule_queue import Budget, ScheduleQueue
from runner.campaigns.explore.search_space import SearchSpace, rounds_of
from runner.campaigns.explore.symptoms import Symptom, symptoms_of
from runner.records.cause import Cause
from runner.records.verdict import ExpectationVerdict, Verdict
from runner.scenario import load
from runner.scenario.checks.waivers import waivers_of
from tests.runner.campaigns.test_explore_findings import Buggy
from tests.runner.campaigns.test_explore_strategy import AFTER, store

KILL, PAUSE = ({"for": "2s", kind: {"pick": 1}} for kind in ("kill", "pause"))
TIMELINE = [{"at": "0s", "name": "a", **KILL}, {"at": "5s", "name": "b", **PAUSE}]
ETCD = "{driver: local, observe: etcd, nodes: {count: 5, run: [etcd]}}\nworkload: etcd"
DEVNET = "{driver: local, quorum: 2/3, nodes: {count: 4, use: devnet}}"


def base(more="", network=ETCD):
    loaded = load(f"seatrial: 2\nnetwork: {network}\n{more}\n")
    assert not loaded.problems
    return loaded.scenario


def generated(scenario, folder, timeline=TIMELINE):
    texts = trial_text(scenario, timeline, 1), finding_text(scenario, timeline, 1, "", folder)
    loaded = [load(text) for text in texts]
    assert [one.problems for one in loaded] == [[], []]
    return [one.scenario for one in loaded]


@pytest.mark.parametrize(
    ("change", "limit", "standard"),
    [
        ({}, (30, None), {"available"}),
        ({"expect": "{after: faults, within: 8s, that: up}"}, (8, None), {"available"}),
        ({"expect": "{after: faults, within: 90s, that: {progress: height}}"}, (90, "height"), {"available"}),
        ({"quorum": "quorum: 1/2, recovery: 60s, "}, (20, None), {"available"}),
        ({"expect": AFTER + ", {always: {available: 7s}}"}, (7, None), set()),
        ({"expect": AFTER + ", {during: crash, that: {available: 7s}}"}, (7, None), set()),
        ({"quorum": ""}, None, set()),
    ],
)
def test_format_1_gains_only_the_standard_availability_check(change, limit, standard, tmp_path):
    for scenario in generated(store(**change, seatrial=1), tmp_path):
        check = required_availability(scenario)
        assert (check and (check.within.seconds(), check.fact)) == limit
        assert (scenario.has_standard_recovery, scenario.standard) == (False, standard)


def test_format_2_needs_no_timeline_or_expectation(tmp_path):
    for scenario in generated(base(), tmp_path):
        assert (scenario.has_standard_recovery, scenario.explicit) == (True, ())
        assert [one.name for one in scenario.expect] == [one.name for one in base().expect]
    space = load_space(None, 3, base())
    assert space.election_s
    assert {space.templates[n]["for"]["any"][0] for n in space.outages} == {"20s"}
    assert not chosen_limit(base())


def test_waivers_carry_over_without_the_replaced_steps(tmp_path):
    scenario = base("""timeline: [{for: 1s, kill: n1, name: crash}]
waive:
  - {check: never_back, steps: kill, reason: r}
  - {check: no_crash, steps: crash, reason: r}
  - {check: up, nodes: crash, reason: r}
  - {check: serves, nodes: [crash, n2], reason: r}""")
    for one in generated(scenario, tmp_path):
        applied = [(waiver.check, waiver.steps, waiver.nodes) for waiver in waivers_of(one)]
        assert applied == [("never_back", ("a",), ()), ("serves", (), ("n2",))]


def test_a_whole_run_check_is_waived_only_in_trials_whose_schedules_all_have_the_fault(tmp_path):
    scenario = base("waive: [{check: nothing_lost, steps: pause, reason: r}]")
    for timeline, is_checked in ((TIMELINE, False), (TIMELINE[:1], True)):
        for one in generated(scenario, tmp_path, timeline):
            assert ("no lost write" in [check.name for check in one.expect]) == is_checked
    space = SearchSpace([KILL, PAUSE], 2)
    trials = [
        rounds_of(one) for one in ScheduleQueue(scenario, space, 7, Budget(20, None, float)).trials(5, 1)
    ]
    assert sum(map(len, trials)) == 20 > len(trials)
    for rounds in trials:
        assert len({"pause" in map(space.kind, steps) for steps in rounds}) == 1


def test_a_failed_standard_recovery_is_one_symptom_whichever_step_precedes_it():
    def key(step):
        result = ExpectationVerdict(
            f"full recovery ({step})", "after", "violated", "", causes=(Cause("up"),), standard=True
        )
        return symptoms_of(base(), Verdict("", "", {}, 1, "violated", 1, (), (result,), ()))[0].key

    assert key("kill-1") == key("pause-2")


def test_a_search_adapts_to_the_first_steady_state_and_resumes_with_it(tmp_path):
    scenario = base(network=DEVNET)
    space = load_space(None, 1, scenario)
    first, resumed = (Buggy(scenario, space, tmp_path, 7) for _ in range(2))
    first.bugs = lambda kinds: []
    derived = {"pause_s": 40.0, "unreported": ["nodes.finalized"]}
    first._journal = lambda trial: iter([{"event": "steady", "derived": derived}])
    list(first._trials(iter([space.generate(random.Random(1))])))
    first._save()
    resumed.continue_from(read_earlier(tmp_path, scenario.name))
    outage = space.generate(random.Random(1), first=min(space.outages))
    for search in (first, resumed):
        assert search.space.service == {"available": {"within": "80s", "fact": "height"}}
        assert search.space.recovery_s > 240
        assert search.space.timeline(search.pace.scaled(outage, search.space))[0]["for"] in ("90s", "180s")


def test_an_outage_from_an_earlier_release_keeps_its_symptom_until_its_limit_is_relaxed(tmp_path):
    limit = chosen_limit(store(seatrial=1))
    symptom = Symptom("('availability', 'available')", "", group="availability")
    finding = replace(Counterexample(tmp_path, [], "", 3, 3), symptom=symptom, limit=limit)
    (tmp_path / "search.json").write_text(json.dumps(stored_work([finding])))
    assert read_earlier(tmp_path, "").cases[0].symptom.key == "('quorum available', 'available')"
    changes = (
        AFTER.replace("90", "60"),
        AFTER,
        AFTER.replace("90", "180"),
        AFTER + ", {always: {available: 7s}}",
    )
    assert [is_relaxed(limit, store(one, seatrial=1)) for one in changes] == [False, False, True, True]


@pytest.mark.parametrize(("facts", "waived"), [("{leader: a}", []), ("{height: a}", ["height"])])
def test_format_1_waives_progress_only_for_the_facts_that_it_observes(tmp_path, facts, waived):
    scenario = load(f"""seatrial: 1
network:
  driver: local
  quorum: 1/2
  observe: {{http: /, ports: {{api: 80}}, facts: {facts}}}
  nodes: {{count: 3, run: [a]}}
timeline: [{{at: 0s, restart: n1}}]
expect: [{{after: faults, within: 9s, that: up}}]
""").scenario
    for one in generated(scenario, tmp_path):
        assert [waiver.fact for waiver in one.network.waive] == waived


def test_a_trial_cites_only_lines_of_the_searched_file(tmp_path):
    scenario = store(
        "{during: crash, that: {available: 7s}},\n " + AFTER + ",\n {always: no_crash}", seatrial=1
    )
    trial, _ = generated(scenario, tmp_path)
    assert [one.line for one in trial.explicit] == [6, 7, 0]
    assert {step.line for step in trial.timeline} == {0}
