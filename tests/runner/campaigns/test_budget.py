"""``gate --budget``: what extra trials decide, when they run, and which faults the search may use."""

import json
from dataclasses import replace
from itertools import count
from random import Random
from types import SimpleNamespace

import pytest

from runner.api import gates
from runner.api.errors import InputError
from runner.campaigns import scheduler
from runner.campaigns.budget.repeats import fresh_seed
from runner.campaigns.budget.search import GateSearch
from runner.campaigns.explore.documents import SYNC_START_UP_FILES
from runner.campaigns.explore.hazards import labels_of
from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.extra_trials import SEARCH
from runner.campaigns.gate.folder import to_json
from runner.campaigns.gate.gate_file import read_gate
from runner.campaigns.gate.trial_order import remaining_trials
from runner.campaigns.model import GateTrial
from runner.campaigns.trial_identity import Identity
from runner.engine.run import RunOptions
from runner.networks.drivers import nodes_of
from runner.plan.planner import make
from runner.records.blind_spots import Incident
from runner.scenario import load
from runner.scenario.checks.waivers import waivers_of
from tests.runner.campaigns.builders import gate, results
from tests.runner.campaigns.scripted_project import Project, ScriptedTrials

CRASH = (Incident("crash", 3.0, ("n1",), "n1 crashed"),)
TRIAL_S = 10


def extra(name, outcomes, **more):
    return [
        replace(r, trial=replace(r.trial, is_extra=True)) for r in results(name, outcomes, first=2, **more)
    ]


@pytest.mark.parametrize("series", ["s", SEARCH.name])
@pytest.mark.parametrize(
    ("outcomes", "more", "answer"),
    [
        ("++", {}, "launch"),
        ("+-", {}, "do not launch"),
        ("????", {}, "launch"),
        ("?", {"damage": CRASH}, "do not launch"),
        ("?", {"is_unreadable": True}, "cannot tell"),
    ],
)
def test_an_extra_trial_counts_only_against_a_launch(series, outcomes, more, answer):
    assert decide(gate("s", format=2), results("s", "+") + extra(series, outcomes, **more)).answer == answer


@pytest.mark.parametrize(("damage", "answer"), [((), "launch"), (CRASH, "do not launch")])
def test_a_trial_that_was_cut_off_counts_only_for_damage(damage, answer):
    cut_off = extra("s", "?", damage=damage, crashed_at_start=not damage)
    assert decide(gate("s", format=2), results("s", "+"), interrupted=cut_off).answer == answer


def test_an_extra_trial_does_not_replace_one_of_the_gate():
    definition, trials = gate("s", format=2), extra("s", "++")
    decision = decide(definition, trials)
    assert decision.answer == "cannot tell"
    assert remaining_trials(definition, decision.tallies, trials) == [GateTrial("s", 4)]


def test_an_extra_trial_of_another_release_prevents_a_launch():
    own = results("s", "+", identity=Identity(plugins={"node": "a"}))
    assert decide(gate("s"), own + extra(SEARCH.name, "+", identity=Identity(plugins={"node": "b"}))).invalid


def test_the_decision_says_how_often_each_scenario_held():
    definition, trials = gate("s", format=2), results("s", "+") + extra("s", "+-") + extra(SEARCH.name, "+?")
    data = to_json(definition, decide(definition, trials), trials, is_over=True)
    counts = {one["name"]: (one["held"], one["violated"]) for one in data["series"]}
    assert counts == {"s": (2, 1), SEARCH.name: (1, 0)}


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Run a gate of two scripted trials, on a clock that each trial advances by ``TRIAL_S``."""
    script = []
    project = Project(tmp_path, lambda: script.pop(0) if script else "held")
    (tmp_path / "gate.yaml").write_text("seatrial: 2\ngate: g\nscenarios: [{file: s.yaml, times: 2}]\n")
    monkeypatch.setattr(scheduler, "TrialProcesses", lambda *_, **__: ScriptedTrials(project))
    clock = SimpleNamespace(now=lambda: TRIAL_S * len(project.started))
    monkeypatch.setattr(scheduler, "RunClock", lambda: clock)

    def call(*outcomes, file=tmp_path / "gate.yaml", **options):
        script[:] = outcomes
        result = gates.gate(file, out=tmp_path / "runs", progress=False, **options)
        return result, [bool(one.get("extra")) for one in result.data["trials"]]

    return call


def test_the_budget_never_shortens_the_gate(run):
    result, extras = run(budget="1s")
    assert (result.exit_code, extras) == (0, [False, False])


def test_a_launched_gate_continues_with_a_budget_until_a_repeat_is_violated(run):
    launched, _ = run()
    result, extras = run("unobserved", file=launched.folder, budget="50s")
    assert (result.exit_code, extras) == (0, [False, False, True, True, True])
    result, extras = run("held", "late", file=launched.folder, budget="1h")
    assert (result.exit_code, len(extras)) == (1, 7)
    assert run(file=launched.folder)[0].decision == "do not launch"


def test_a_lengthened_trial_that_is_inconclusive_is_repeated_without_an_allowance(run, tmp_path, monkeypatch):
    wait, polls = ScriptedTrials.wait, count()  # the scheduler must see each trial running
    monkeypatch.setattr(ScriptedTrials, "wait", lambda self, *_: wait(self) if next(polls) % 2 else [])
    long = (tmp_path / "s.yaml").read_text().replace("name: crash\n", "name: long\nwatch: 5m\n", 1)
    (tmp_path / "long.yaml").write_text(long)
    (tmp_path / "gate.yaml").write_text("seatrial: 2\ngate: g\nscenarios: [{file: long.yaml}]\n")
    result, extras = run("unobserved", budget="45s")
    assert (result.exit_code, extras) == (0, [True, False])


@pytest.mark.parametrize(("run_all", "trials"), [(False, 2), (True, 4)])
def test_a_refused_gate_spends_its_budget_only_with_all(run, run_all, trials):
    assert len(run("held", "late", budget="40s", run_all=run_all)[1]) == trials


@pytest.mark.parametrize("options", [{"budget": "40"}, {"budget": "5m", "in_cluster": gates.InCluster()}])
def test_an_unusable_budget_is_refused_before_any_trial(run, tmp_path, options):
    with pytest.raises(InputError, match="--budget"):
        run(**options)
    assert not (tmp_path / "runs").exists()


SCENARIOS = {
    "blackout": [{"for": "5s", "kill": "nodes", "name": "dark"}],
    "crash": [{"for": "5s", "kill": {"pick": 1}}],
    "wipe": [{"for": "5s", "kill": {"pick": 1}}, {"for": "5s", "kill": {"pick": 1, "wipe": True}}],
    "skew": [{"for": "5s", "clock": {"pick": 1, "offset": "+2s"}}],
}


def search_of(folder, left_out=(), failed=(), **keys):
    nodes = {"count": 3, "run": ["true", "$data"], "versions": {"new": {"run": ["false", "$data"]}}}
    network = {"driver": "local", "observe": "etcd", "nodes": nodes, **keys}
    entries = [{"file": f"{name}.yaml", "optional": True} for name in SCENARIOS]
    files = {
        "network": network,
        "gate": {"seatrial": 2, "gate": "g", "candidate": True, "scenarios": entries},
        **{
            name: {"seatrial": 2, "name": name, "limits": {"lose_quorum": True}, "timeline": steps}
            for name, steps in SCENARIOS.items()
        },
    }
    for name, content in files.items():
        (folder / f"{name}.yaml").write_text(json.dumps(content))
    loaded = read_gate(folder / "gate.yaml", network=folder / "network.yaml")
    assert loaded.gate, loaded.problems
    return GateSearch.of(
        loaded, [*loaded.gate.left_out, *left_out], failed, folder=folder, seed=1, allow_exec=False
    )


@pytest.mark.parametrize(
    ("keys", "absent", "present"),
    [
        ({"skip": {"wipe": "why"}}, {"kill (disk wipe)", "starve (full disk)", "upgrade"}, {"kill", "clock"}),
        ({"skip": {"blackout": "why"}}, {"kill", "restart", "crash_point", "power_loss"}, {"pause"}),
        ({"skip": {"partition-halves": "why"}}, {"partition", "isolate"}, {"kill"}),
        ({"skip": {"restart-all": "why"}}, {"kill", "restart", "power_loss"}, {"pause"}),
        ({"failed": ["skew"]}, {"clock"}, {"kill"}),
        ({"skip_if_unsupported": ["skew"], "left_out": ["skew"]}, {"clock"}, {"kill"}),
    ],
)
def test_the_search_uses_no_fault_that_the_gate_skips(tmp_path, keys, absent, present):
    labels = labels_of(search_of(tmp_path, **keys).space)
    assert labels >= present
    assert not labels & absent


def test_the_search_meets_the_candidate_and_keeps_the_waivers_of_the_gates_steps(tmp_path):
    search = search_of(tmp_path, waive={"check": "connected", "steps": "dark", "reason": "why"})
    search.begin(600)
    request = search.next_request(GateTrial(SEARCH.name, 1))
    scenario = load(tmp_path / request.scenario).scenario
    first, second, *_ = scenario.timeline
    assert (first.kind, second.after_recovery) == ("upgrade", True)
    [waived] = (one.steps for one in waivers_of(scenario) if one.check == "connected")
    assert {*waived} == {
        one.name for one in scenario.timeline if one.kind in ("kill", "restart", "crash_point")
    }

    sets = [f"{path}={value}" for path, value in search.request_on_previous(1, RunOptions()).sets.items()]
    kinds = [step.kind for step in load(tmp_path / request.scenario, sets=sets).scenario.timeline]
    assert kinds == ["restart", *(step.kind for step in scenario.timeline[1:])]


def test_the_search_changes_versions_as_the_gate_does(tmp_path):
    timelines = search_of(tmp_path, skip={"restart-all": "why"}).series.timelines
    assert [step["roll"] for steps in timelines.values() for step in steps] == [{}, {}]


def test_a_waiver_for_a_step_of_the_search_covers_its_later_steps(tmp_path):
    search = search_of(tmp_path, waive={"check": "connected", "steps": "pause-6881", "reason": "why"})
    assert "pause" in search.scenario.network.waive[0].steps


def test_the_search_flushes_the_files_of_a_first_start_before_a_power_loss(tmp_path, monkeypatch):
    monkeypatch.setattr("runner.campaigns.budget.search.cuts_power", lambda step: True)
    search = search_of(tmp_path, nodes={"count": 3, "run": ["true", "$data"]})
    search.begin(600)
    request = search.next_request(GateTrial(SEARCH.name, 1))
    setup = load(tmp_path / request.scenario, allow_exec=True).scenario.resolved["network"]["setup"]
    assert [step["run"] for step in setup] == [step["run"] for step in SYNC_START_UP_FILES]


def test_a_repeat_hits_another_node():
    network = {"driver": "local", "quorum": "1/2", "nodes": {"count": 3, "run": ["true"]}}
    scenario = load({"seatrial": 2, "name": "s", "network": network, "timeline": SCENARIOS["crash"]}).scenario
    seeds, rng = [1], Random(5)
    for _ in range(2):
        seeds.append(fresh_seed(scenario, seeds, rng))
    plans = (make(scenario, nodes_of(scenario.network), seed) for seed in seeds)
    assert len({plan.occurrences[0].chosen.targets for plan in plans}) == 3
