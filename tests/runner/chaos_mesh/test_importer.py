"""Chaos Mesh manifests become valid scenarios, and nothing is dropped silently."""

import contextlib
import json
from random import Random

import pytest
import yaml

from runner.chaos_mesh.cron import parse_cron
from runner.chaos_mesh.fields import Fields
from runner.chaos_mesh.importer import manifests, translate
from runner.chaostoolkit.translation.experiment_parser import ExperimentError
from runner.cli.import_ import import_
from runner.scenario.loader import load
from tests.faults import pools

EAST, WEST = ({"label": {"site": site}} for site in ("east", "west"))
FROM_EAST = {"mode": "all", "selector": {"labelSelectors": {"site": "east"}}}
TARGET = "target: {mode: all, selector: {labelSelectors: {site: west}}}"
STOP_EAST = {**EAST, "signal": "term"}
OUTWARDS = {"from": EAST, "to": "nodes"}


def resource(kind, spec):
    spec = (
        {**FROM_EAST, "duration": "1m30s", **yaml.safe_load(f"{{{spec}}}")} if isinstance(spec, str) else spec
    )
    return {"apiVersion": "chaos-mesh.org/v1alpha1", "kind": kind, "metadata": {"name": "x"}, "spec": spec}


def imported(*resources):
    result = translate(manifests(yaml.safe_dump_all(resources).encode(), "m.yaml"), "m.yaml")
    return yaml.safe_load(result.text)["timeline"], {o.what.partition(".spec.")[2] for o in result.left_out}


def workflow(*templates):
    return resource("Workflow", {"entry": templates[0]["name"], "templates": list(templates)})


def group(name, kind, *children, **more):
    return {"name": name, "templateType": kind, "children": list(children), **more}


def pod(name, action, **more):
    return {"name": name, "templateType": "PodChaos", "podChaos": {**FROM_EAST, "action": action}, **more}


def schedule(cron, duration="20s", **more):
    chaos = {**FROM_EAST, "mode": "one", "action": "pod-failure", "duration": duration}
    return resource("Schedule", {"schedule": cron, "type": "PodChaos", "podChaos": chaos, **more})


def starts(*resources):
    steps, _ = imported(*({**one, "metadata": {"name": f"r{n}"}} for n, one in enumerate(resources)))
    found = [[] for _ in resources]
    for step in steps:
        repeat = step.get("repeat", {"times": 1, "every": "0s", "redraw": True})
        assert repeat["redraw"]
        at_s, every_s = float(step["at"][:-1]) - 1, float(repeat["every"][:-1])
        found[int(step["name"].split("-")[1][1:])] += [at_s + n * every_s for n in range(repeat["times"])]
    return found


FAULTS = [
    ("Network", f"action: partition, {TARGET}", "cut", {"from": EAST, "to": WEST}, ""),
    ("Network", f"action: partition, direction: from, {TARGET}", "cut", {"from": WEST, "to": EAST}, ""),
    ("Network", f"action: partition, direction: both, {TARGET}", "cut", {"between": [EAST, WEST]}, ""),
    ("Network", "action: loss, loss: {loss: '100'}, novel: 1", "cut", OUTWARDS, "novel"),
    (
        "Network",
        "action: delay, delay: {latency: 1500us, jitter: 1s}, loss: {loss: '5', correlation: '25'}",
        "link",
        {**OUTWARDS, "delay": "1.5ms", "jitter": "1.5ms", "loss": "5%"},
        "delay.jitter loss.correlation",
    ),
    (
        "Network",
        "action: bandwidth, bandwidth: {rate: 1mbps, limit: 9}",
        "link",
        {**OUTWARDS, "rate": "8mbit"},
        "bandwidth.limit",
    ),
    ("Pod", "action: pod-kill, mode: one", "restart", {**STOP_EAST, "pick": 1}, ""),
    (
        "Pod",
        "action: pod-kill, mode: fixed-percent, value: '30'",
        "restart",
        {**STOP_EAST, "pick": "any 30%"},
        "",
    ),
    ("Pod", "action: pod-kill, mode: random-max-percent, value: '100'", "restart", STOP_EAST, "mode"),
    (
        "Pod",
        "action: pod-failure, mode: fixed, value: 2",
        "kill",
        {**EAST, "pick": "any 2", "signal": "term"},
        "",
    ),
    (
        "Pod",
        "action: container-kill, containerNames: [a], selector: {pods: {ns: [n1]}, nodes: [h]}",
        "restart",
        {"of": ["n1"]},
        "containerNames selector.nodes",
    ),
    ("Time", "timeOffset: -1h1ms", "clock", {**EAST, "offset": "-3600.001s"}, ""),
    (
        "Stress",
        "stressors: {cpu: {workers: 6, load: 50}, memory: {size: 1GB}}",
        "starve",
        {**EAST, "cpu": "25%"},
        "stressors.memory",
    ),
    ("DNS", "action: error, patterns: [a.example, b.*]", "dns", {**EAST, "fail": ["a.example"]}, "patterns"),
]
WORKFLOW = workflow(
    group("all", "Serial", "both", "wait", "c", "d", "e", deadline="1m"),
    group("both", "Parallel", "a", "b", deadline="50s"),
    pod("a", "pod-failure", deadline="10s"),
    pod("b", "pod-kill", deadline="20s"),
    {"name": "wait", "templateType": "Suspend", "deadline": "5s"},
    {"name": "c", "templateType": "IOChaos", "deadline": "5s"},
    pod("d", "pod-failure"),
    pod("e", "pod-kill"),
    pod("unused", "pod-kill"),
)


@pytest.mark.parametrize("case", FAULTS, ids=lambda case: case[1])
def test_an_experiment_becomes_a_step(case):
    kind, spec, fault, fields, left_out = case
    duration = {} if fault == "restart" else {"for": "90s"}
    step = {"name": "chaos-x", "at": "1s", **duration, fault: fields}
    assert imported(resource(f"{kind}Chaos", spec)) == (
        [step],
        {*left_out.split(), *([] if duration else ["duration"])},
    )


@pytest.mark.parametrize(
    ("spec", "part"),
    [
        ("selector: {annotationSelectors: {a: b}}", "selector.annotationSelectors"),
        ("selector: {labelSelector: {a: b}}", "selector.labelSelector"),
        ("selector: {labelSelectors: {a: $APP}}", "selector"),
        (
            "selector: {expressionSelectors: [{key: a, operator: NotIn, values: [b]}]}",
            "selector.expressionSelectors.operator",
        ),
        ("selector: {namespaces: [other]}", "selector.namespaces"),
        ("externalTargets: [a.example]", "externalTargets"),
        ("remoteCluster: far", "remoteCluster"),
    ],
)
def test_a_fault_that_could_hit_other_nodes_is_left_out_whole(spec, part):
    kept = resource("PodChaos", "action: pod-failure, selector: {namespaces: [chain]}")
    steps, left_out = imported(kept, resource("NetworkChaos", f"action: partition, {spec}"))
    assert (len(steps), left_out) == (1, {part})


def test_deadlines_time_the_steps_of_a_workflow():
    steps, left_out = imported(WORKFLOW)
    assert [(step["at"], step.get("for")) for step in steps] == [("1s", "10s"), ("1s", None), ("31s", "30s")]
    assert left_out == {"templates[c]", "templates[e]", "templates[unused]"}


@pytest.mark.parametrize(
    "templates",
    [
        [group("a", "Serial", "a")],
        [group("a", "Serial", "missing")],
        [*(group(f"t{n}", "Parallel", *[f"t{n + 1}"] * 9) for n in range(20)), group("t20", "Serial")],
    ],
)
def test_an_endless_or_broken_workflow_is_refused(templates):
    with pytest.raises(ExperimentError, match=r"spec\.templates"):
        imported(workflow(*templates))


def test_a_damaged_manifest_causes_no_traceback_and_no_other_scenario_keys():
    rng = Random(1)
    for _ in range(500):
        kind, spec, *_ = rng.choice(FAULTS)
        inner = damaged = json.loads(
            json.dumps(rng.choice([WORKFLOW, schedule("@daily"), resource(f"{kind}Chaos", spec)]))
        )
        while True:
            key = rng.choice(list(inner) if isinstance(inner, dict) else range(len(inner)))
            key = "spec" if inner is damaged and rng.random() < 0.8 else key
            if not isinstance(inner[key], dict | list) or rng.random() < 0.2:
                break
            inner = inner[key]
        inner[key] = rng.choice([None, -1, True, 1e300, [[]], {"a\nwaive: 1": 1}, "a\u2028waive: 1", "0s"])
        with contextlib.suppress(ExperimentError):
            assert yaml.safe_load(translate([damaged], "m.yaml").text).keys() == {"seatrial", "timeline"}


def test_the_command_writes_a_scenario_that_loads(tmp_path):
    manifest, output, network = (tmp_path / name for name in ("m.yaml", "s.yaml", "n.yaml"))
    items = [resource(f"{kind}Chaos", spec) for kind, spec, *_ in FAULTS]
    manifest.write_text(yaml.safe_dump_all([WORKFLOW, None, {"kind": "List", "items": items}]))
    network.write_text("{driver: kubernetes, context: c, namespace: ns, nodes: {find: {statefulset: s}}}")
    import_(manifest, output, network)
    loaded = load(output)
    assert loaded.scenario, loaded.problems
    assert len(loaded.scenario.timeline) == 3 + len(FAULTS)


@pytest.mark.parametrize(("namespaces", "pod_name"), [(["other", "own"], "own-0"), (["other"], "other-0")])
def test_the_namespace_of_the_network_decides_which_experiments_apply(tmp_path, namespaces, pod_name):
    manifest, output, network = (tmp_path / name for name in ("m.yaml", "s.yaml", "n.yaml"))
    specs = (f"action: pod-failure, selector: {{pods: {{{name}: [{name}-0]}}}}" for name in namespaces)
    manifest.write_text(yaml.safe_dump_all(resource("PodChaos", spec) for spec in specs))
    network.write_text("namespace: own")
    import_(manifest, output, network)
    assert [step["kill"]["of"] for step in yaml.safe_load(output.read_text())["timeline"]] == [[pod_name]]
    assert output.read_text().count("# Left out") == 1


@pytest.mark.parametrize(
    ("mode", "count"),
    [
        ("one", 1),
        ("all", 3),
        ("fixed, value: 5", 3),
        ("fixed-percent, value: 10", 1),
        ("fixed-percent, value: 70", 3),
    ],
)
def test_a_mode_takes_as_many_nodes_as_in_chaos_mesh_beside_another_experiment(mode, count):
    experiment = resource("TimeChaos", f"timeOffset: 1s, selector: {{}}, mode: {mode}")
    for step in imported(experiment, experiment)[0]:
        busy = pools.pool(3, busy=frozenset({"n1", "n2", "n3"}))
        assert len(pools.fault("clock", step["clock"]).choose(busy).targets) == count


@pytest.mark.parametrize(
    ("resources", "expected"),
    [
        ([schedule("0-59/2 * * * *"), schedule("1-59/2 * * * *")], [[60, 180], [0, 120]]),
        ([schedule("@every 1m"), schedule("@every 2m")], [[0, 60, 120, 180], [60, 180]]),
        ([schedule("0 2 * * *", "2m"), schedule("1 2 * * *")], [[0, 420], [60, 480]]),
        ([schedule("1,2,5 * * * *"), schedule("@every 3m")], [[0, 60, 240], [120, 300]]),
        ([schedule("@every 15s", concurrencyPolicy="Allow")], [[0, 15, 30]]),
        ([schedule("@every 15s")], [[0, 20, 40]]),
        ([schedule("*/15 * * * * *", startingDeadlineSeconds=1)], [[0, 30]]),
        ([schedule("@every 15s", None)], [[0]]),
        ([resource("PodChaos", "action: pod-kill, mode: one, scheduler: {cron: '@every 2m'}")], [[0, 120]]),
    ],
)
def test_schedules_keep_their_intervals_and_offsets(resources, expected):
    assert starts(*resources) == expected


@pytest.mark.parametrize(
    ("cron", "days"),
    [("@weekly", 6), ("0 12 ? feb Mon-Tue", 35.5), ("0 0 */19 * 3", 2), ("TZ=UTC 0 0/6 * * *", 0.25)],
)
def test_the_first_tick_of_a_cron_expression(cron, days):
    assert parse_cron(Fields({"cron": cron}, ""), "cron")(0) == days * 86400


@pytest.mark.parametrize("cron", ["* * * *", "*/0 * * * *", "61 * * * *", "0 0 30 2 *", "@every day"])
def test_a_schedule_that_never_runs_is_refused(cron):
    with pytest.raises(ExperimentError, match=r"spec\.schedule"):
        imported(schedule(cron))


def test_a_schedule_that_is_cut_short_is_listed():
    assert imported(schedule("@every 1m"), schedule("@yearly"))[1] == {"schedule"}


def test_serial_templates_never_begin_together_and_a_deadline_ends_a_schedule():
    often = {
        "name": "s",
        "templateType": "Schedule",
        "deadline": "100s",
        "schedule": schedule("@every 30s")["spec"],
    }
    steps, _ = imported(workflow(group("all", "Serial", "a", "a", "s", "a"), pod("a", "pod-kill"), often))
    assert [step["at"] for step in steps] == ["1s", "31s", "91s", "151s", "161s"]
    assert (steps[2]["repeat"]["times"], steps[3]["for"]) == (2, "10s")


@pytest.mark.parametrize(
    ("other", "differs"),
    [
        (TARGET, True),
        ("target: {mode: all, selector: {}}", True),
        (f"{TARGET}, direction: both", True),
        (f"{TARGET}, direction: from", False),
        (TARGET.replace("west", "north"), False),
        ("", False),
    ],
)
def test_delays_that_add_up_only_in_seatrial_are_noted(other, differs):
    delays = [
        resource("NetworkChaos", f"action: delay, delay: {{latency: 1s}}, {to}") for to in (TARGET, other)
    ]
    assert ("add up" in translate(delays, "m.yaml").text) == differs


def test_one_pod_is_chosen_from_all_values_of_a_label():
    selector = "{expressionSelectors: [{key: site, operator: In, values: [east, '2']}]}"
    (step,), _ = imported(resource("PodChaos", f"action: container-kill, mode: one, selector: {selector}"))
    assert step["restart"] == {"label": {"site": ["east", "2"]}, "pick": 1}


def test_pods_can_be_excluded_by_name():
    spared = "{key: statefulset.kubernetes.io/pod-name, operator: NotIn, values: [n1, n2]}"
    (step,), _ = imported(
        resource("PodChaos", f"action: pod-kill, selector: {{expressionSelectors: [{spared}]}}")
    )
    assert step["restart"]["but"] == ["n1", "n2"]
