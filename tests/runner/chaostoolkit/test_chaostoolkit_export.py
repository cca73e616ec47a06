"""Every shipped scenario exports to a valid Chaos Toolkit experiment and imports back unchanged."""

import json
from pathlib import Path

import pytest
from chaoslib import substitute
from chaoslib.experiment import ensure_experiment_is_valid

from runner.chaostoolkit.scenario_builder import scenario_of
from runner.chaostoolkit.seatrial_activities import inline_scenario
from runner.chaostoolkit.translation.experiment_parser import parse
from runner.chaostoolkit.translation.exporter import export, refusal
from runner.chaostoolkit.translation.importer import import_
from runner.judge.signals.expressions import leaves
from runner.networks.drivers import nodes_of
from runner.plan.planner import make
from runner.plan.render.formats import as_json
from runner.scenario import load
from runner.scenario.timeline.steps import TIMELINE_ONLY

pytestmark = pytest.mark.long

ROOT = Path(__file__).resolve().parents[3]
UNSUPPORTED = {
    f"standard/{name}" for name in ("disk-stall", "isolate-leader", "pause-leader", "replace-containers")
}
"""Scenarios whose needs the built-in network does not meet."""
SCENARIOS = sorted(
    p
    for p in (ROOT / "scenarios").rglob("*.yaml")
    if "\ntimeline:" in (text := p.read_text())
    and not any(f"{before}{kind}: {{" in text for kind in TIMELINE_ONLY for before in " {")
    if f"{p.parent.name}/{p.stem}" not in UNSUPPORTED
)
WHOLE = [p for p in SCENARIOS if not any(key in p.read_text() for key in ("\nparameters:", " measure: "))]
"""Scenarios that export without loss. An experiment keeps only a parameter's value, and measures nothing."""
FOREIGN = """\
seatrial: 2
name: both
about: A split, and something of Chaos Toolkit's.
parameters: {lasting: 20s, url: http://localhost:8080, who: n2}
network: {driver: local, nodes: {count: 5, use: devnet}}
chaostoolkit:
  configuration: {token: {type: env, key: TOKEN, default: "$x"}}
  controls: [{name: watch, provider: {type: python, module: chaosaddons.controls.bypass}}]
  rollbacks: [{provider: {type: process, path: echo, arguments: back}}]
timeline:
  - {at: 2s, for: $lasting, partition: halves, name: split}
  - {at: split + 5s, name: drain, activity: {provider: {type: http, url: "${url}/drain"}, pauses: {after: 1}}}
  - {at: drain + 2s, for: 5s, pause: $who, name: soon}
  - {at: end of drain + 3s, for: 5s, kill: {pick: 1}, name: crash}
expect:
  - {before: faults, that: [connected, {probe: {tolerance: 200, provider: {type: http, url: "${url}"}}}]}
  - {during: split, that: {not: {log: costs $$5}}}
  - {after: drain, within: 5s, that: connected}
"""


def loaded(text, file="x.yaml"):
    found = load(text, file=file)
    assert [str(p) for p in found.problems] == []
    return found.scenario


def reimported(exported):
    """The scenario that an exported experiment comes to when it is imported from a file."""
    imported = import_(parse(json.dumps(exported.experiment).encode(), "x.json"))
    return loaded(imported.text), imported


@pytest.mark.sampled(16)
@pytest.mark.parametrize("file", WHOLE, ids=lambda f: f"{f.parent.name}-{f.stem}")
def test_scenario_round_trips_through_export_and_import(file):
    scenario = loaded(file, str(file))
    exported = export(scenario)
    again, imported = reimported(exported)
    assert exported.left_out == imported.left_out == ()
    assert [(e.phase, e.of, e.that, e.within, e.hold) for e in again.expect] == [
        (e.phase, e.of, e.that, e.within, e.hold) for e in scenario.expect
    ]
    assert (again.name, again.about, again.seed, again.limits) == (
        scenario.name,
        scenario.about,
        scenario.seed,
        scenario.limits,
    )
    assert again.network == scenario.network
    if scenario.network.surveyed:
        plans = [as_json(make(s, nodes_of(s.network), 7)) for s in (scenario, again)]
        assert plans[0] == plans[1]
    else:
        assert [(s.name, s.at, s.lasting, s.fault) for s in again.timeline] == [
            (s.name, s.at, s.lasting, s.fault) for s in scenario.timeline
        ]


@pytest.mark.sampled(25)
@pytest.mark.parametrize("file", SCENARIOS, ids=lambda f: f"{f.parent.name}-{f.stem}")
def test_chaos_toolkit_accepts_the_exported_experiment(file):
    ensure_experiment_is_valid(export(loaded(file, str(file))).experiment)


def test_chaos_toolkit_features_export_natively_and_omissions_are_listed(snapshot):
    exported = export(loaded(FOREIGN))
    assert exported.experiment == snapshot
    assert exported.experiment["extensions"][0]["left_out"] == [
        {"what": item.what, "why": item.why} for item in exported.left_out
    ]


def test_seatrial_arguments_survive_chaos_toolkit_variable_substitution():
    experiment = export(loaded(FOREIGN)).experiment
    probe = next(p for p in experiment["steady-state-hypothesis"]["probes"] if p["name"] == "during split")
    arguments = substitute(probe["provider"]["arguments"], experiment["configuration"], {})
    assert arguments == {"during": "split", "that": {"not": {"log": "costs $5"}}}


def test_chaos_toolkit_activities_round_trip():
    again, imported = reimported(export(loaded(FOREIGN)))
    drain = next(s for s in again.timeline if s.name == "drain")
    assert (str(drain.at), drain.kind) == ("split + 5s", "activity")
    assert drain.fault.activity["provider"]["url"] == "${url}/drain"
    assert [str(s.at) for s in again.timeline if s.name in ("soon", "crash")] == [
        "split + 7s",
        "soon + 1s",
    ]
    assert again.chaostoolkit.rollbacks[0]["provider"]["arguments"] == "back"
    assert imported.left_out == ()


def test_exported_experiment_keeps_the_base_folder_of_relative_paths(tmp_path):
    (tmp_path / "net").mkdir()
    network = "driver: local\nnodes: {count: 3, run: [./node.sh, $name], ports: {p2p: 7000}}\n"
    (tmp_path / "net" / "network.yaml").write_text(network)
    text = "seatrial: 2\nnetwork: net/network.yaml\ntimeline: [{at: 1s, for: 5s, pause: n1}]\n"
    scenario = loaded(text, str(tmp_path / "x.yaml"))
    again, _ = reimported(export(scenario))
    assert again.folder == scenario.folder == str(tmp_path / "net")


def test_export_reports_local_modules_and_unsupported_activity_timeouts(tmp_path):
    (tmp_path / "drains.py").touch()
    text = """seatrial: 2
network: {driver: local, nodes: {count: 4, use: devnet}}
chaostoolkit:
  rollbacks: [{name: undo, provider: {type: python, module: drains, func: undo}}]
timeline:
  - {at: 1s, name: drain, activity: {timeout: 2, provider: {type: python, module: drains, func: drain}}}
  - {at: 1s, name: say, activity: {provider: {type: python, module: json, func: dumps, arguments: {obj: 1}}}}
"""
    (tmp_path / "x.yaml").write_text(text)
    left = [str(item) for item in export(load(tmp_path / "x.yaml").scenario).left_out]
    found = f"to import {tmp_path}/drains.py, run 'chaos' with PYTHONPATH={tmp_path}"
    assert f"module 'drains' of rollback 'undo': {found}" in left
    assert f"module 'drains' of 'drain': {found}" in left
    assert "'timeout' of 'drain': Chaos Toolkit waits until an activity ends" in left
    assert len([one for one in left if "module" in one]) == 2


@pytest.mark.parametrize(("module", "is_same_folder"), [("drains", True), ("json", False)])
def test_export_records_the_scenario_folder_if_a_probe_uses_a_local_module(tmp_path, module, is_same_folder):
    (tmp_path / "drains.py").touch()
    probe = f"{{name: a, tolerance: 1, provider: {{type: python, module: {module}, func: x}}}}"
    text = "seatrial: 2\nnetwork: {driver: local, nodes: {count: 4, use: devnet}}\n"
    scenario = loaded(f"{text}expect: [{{always: {{probe: {probe}}}}}]\n", str(tmp_path / "x.yaml"))
    carried = export(scenario).experiment["controls"][0]["provider"]["arguments"]["scenario"]
    assert (carried.get("resolved") == {"folder": str(tmp_path)}) is is_same_folder


DEFINITIONS = """\
seatrial: 2
network: {driver: local, nodes: {count: 5, use: devnet}}
define:
  linked: connected
  others: [{up: {but: crash}}, {not: {log: {text: costs $$5, of: split.a}}}]
  healthy: [linked, others]
  dead: {not: others}
timeline:
  - {at: 1s, for: 5s, partition: halves, name: split}
  - {at: 2s, for: 5s, kill: {pick: 1}, name: crash}
  - {at: end of crash, when: healthy, within: 9s, for: 1s, pause: n1}
expect:
  - {during: crash, that: others}
  - {after: crash, within: 5s, that: [healthy, {not: dead}]}
  - {always: others}
abort:
  - {when: {is: height > 900, of: crash}}
  - {when: {not: linked}, hold: 1m}
"""


def test_export_inlines_a_named_condition_that_refers_to_a_step():
    scenario = loaded(DEFINITIONS)
    exported = export(scenario)
    ensure_experiment_is_valid(exported.experiment)
    again, _ = reimported(exported)
    assert [item.what for item in exported.left_out] == ["abort rule 1"]
    assert (list(again.resolved["define"]), len(again.abort)) == (["linked"], 1)
    assert [list(leaves(e.that)) for e in again.expect] == [list(leaves(e.that)) for e in scenario.expect]


UNTIMED = """\
seatrial: 2
network: {driver: local, nodes: {count: 5, use: devnet}}
recovery: 20s
waive: [{check: never_back, steps: crash, reason: it keeps no state}]
timeline:
  - {for: 5s, kill: n1, name: crash}
  - {at: 30s, for: 5s, pause: n2, name: freeze}
  - {restart: {of: nodes}, roll: {}, name: rolling}
"""


def test_format_2_keeps_its_checks_waivers_and_step_order():
    scenario = loaded(UNTIMED)
    exported = export(scenario)
    experiment = exported.experiment
    document, problems = scenario_of(inline_scenario(experiment), experiment["method"], ())
    assert (problems, refusal(scenario)) == ([], None)
    for again in (load(document).scenario, reimported(exported)[0]):
        assert (again.standard, again.waive, again.recovery) == (
            scenario.standard,
            scenario.waive,
            scenario.recovery,
        )
        assert [(s.name, s.at, s.follows_recovery, s.roll) for s in again.timeline] == [
            (s.name, s.at, s.follows_recovery, s.roll) for s in scenario.timeline
        ]


@pytest.mark.parametrize(
    "change",
    [
        ("steps: crash", "nodes: crash"),
        ("for: 5s, kill: n1", "activity: {provider: {type: process, path: ls}}"),
    ],
)
def test_format_2_is_refused_if_an_experiment_cannot_keep_its_checks(change):
    step, _ = refusal(loaded(UNTIMED.replace(*change)))
    assert step.name == "crash"
