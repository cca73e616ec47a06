"""Sweeps over the network's size and over labelled values."""

import pytest

from runner.api.loading import sweep_problems
from runner.scenario import load
from runner.scenario.document.secrets import file_hash
from tests.runner.scenario.scenario_texts import marked, scenario

SWEEP = """parameters: {fault: control, long: 7s}
sweep:
  fault:
    control: none
    crash: {kill: n4, for: $long}
    first: {pause: {}, role: first}
"""
STEP = "{at: 2s, for: 3s, fault: $fault}"


def sized(nodes="", network="", more=""):
    return (
        "seatrial: 1\nparameters: {size: 5}\nnetwork:\n  driver: local\n"
        f"  nodes: {{count: $size, run: [sleep, '9']{nodes}}}\n{network}\n{more}\n"
    )


@pytest.mark.parametrize(
    ("label", "kind", "lasting_s"), [("control", "control", 3), ("crash", "kill", 7), ("first", "pause", 3)]
)
def test_a_label_selects_the_step_and_survives_storing(label, kind, lasting_s):
    loaded = load(scenario(more=SWEEP + "name: study-$fault\n", step=STEP), params={"fault": label})
    assert loaded.problems == []
    assert loaded.scenario.sweep == {"fault": ("control", "crash", "first")}
    for one in (loaded.scenario, load(loaded.scenario.resolved).scenario):
        (step,) = one.timeline
        assert (step.name, step.kind, step.lasting.seconds()) == ("fault", kind, lasting_s)
        assert (one.name, one.parameters["fault"]) == (f"study-{label}", label)


def test_a_labelled_value_can_be_any_part_of_a_scenario():
    more = """parameters: {attack: two, who: pair}
sweep:
  attack: {nothing: [], two: [{for: 1s, pause: n1}, {restart: n2}]}
  who: {pair: [n1, n2], one: n1}
timeline: $attack
"""
    loaded = load(scenario(more=more, expect="{always: {up: {of: $who}}}")).scenario
    assert [step.kind for step in loaded.timeline] == ["pause", "restart"]
    assert loaded.explicit[0].that.predicate.of == ("n1", "n2")


@pytest.mark.parametrize(
    ("default", "values", "step"),
    [
        ("a", "{a: {kill: «n9}}", STEP),
        ("a", "{a: {«kil: n1}}", STEP),
        ("a", "{a: «[n1]}", STEP),
        ("«b", "{a: none}", STEP),
        ("a", "{a: none, «a b: none}", STEP),
        ("a", "{a: 1}", "{for: 1s, kill: «n$fault}"),
        ("a", "{a: {kill: «$fault}}", STEP),
        ("a", "[a, b]", "{for: 1s, fault: «$fault}"),
        ("n1", "[«[n1], [n2]]", "{for: 1s, kill: $fault}"),
    ],
)
def test_a_mistake_in_labelled_values_gets_one_error_at_its_source(default, values, step):
    more = f"parameters: {{fault: {default}}}\nsweep: {{fault: {values}}}\n"
    text, positions = marked(scenario(more=more, step=step))
    assert [(one.line, one.column) for one in load(text).problems] == positions


def test_the_hash_of_a_file_does_not_confirm_a_secret_in_a_labelled_value():
    text = "parameters: {ask: a}\nsweep: {ask: {a: {request: {env: {PASSWORD: %s}}}}}\n"
    assert file_hash((text % "Kx81-one-secret").encode()) == file_hash((text % "Zq27-another").encode())


@pytest.mark.parametrize(
    "text",
    [
        sized(", env: {BOOT: $n5.address}"),
        sized(", files: {conf: template.txt}"),
        sized(", lists: {boot: {of: n1, each: $n5.address}}, env: {BOOT: $boot}"),
        sized(network="  setup: [{run: [echo, $n5.data]}]"),
        sized(more="workload: {send: {http: /$n5.name, ports: {api: 80}}, rate: 1/s}"),
        *(
            sized(
                network="  observe: {http: /, ports: {api: 1}, facts: {leader: leader}}",
                more=f"timeline: [{{at: 1s, for: 1s, pause: {{where: leader == false, pick: {pick}}}}}]",
            )
            for pick in (4, "f")
        ),
    ],
)
def test_a_size_that_lacks_a_node_is_refused_before_the_sweep(tmp_path, text):
    (tmp_path / "template.txt").write_text("boot = $n5.address, $$n9.address\n")
    (file := tmp_path / "size.yaml").write_text(text)
    assert sweep_problems(file, {"size": ["5", "7"]}, None, {}, []) == []
    assert len(sweep_problems(file, {"size": ["5", "3"]}, None, {}, [])) == 1


def test_a_size_can_name_the_last_node_and_enter_arithmetic():
    more = "timeline: [{at: 1s, for: $(size*2)s, pause: {but: n$size, pick: $(size/2)}}]"
    loaded = load(sized(", env: {LAST: $n$size.address}", more=more)).scenario
    (step,) = loaded.timeline
    assert loaded.network.groups[0].env == {"LAST": "$n5.address"}
    assert (step.lasting.seconds(), step.fault.but, step.fault.pick.value) == (10, ("n5",), 2)


def test_a_group_that_a_parameter_empties_is_left_out():
    network = """network:
  driver: local
  nodes:
    - {group: extra, names: x, count: $extra, run: [other, 2.50]}
    - {group: main, count: $(4-extra), run: [node, 1.10]}
"""
    loaded = load(scenario(network=network, more="parameters: {extra: 0}\n")).scenario
    for one in (loaded, load(loaded.resolved).scenario):
        assert [(group.run, len(group.members)) for group in one.network.groups] == [(("node", "1.10"), 4)]
