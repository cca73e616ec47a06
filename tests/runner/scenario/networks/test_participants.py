"""The declaration of participants, and the variables that wire their clients."""

import random
from functools import partial

import pytest

from faults.fault import Pool
from faults.select import select
from runner.networks.base import describe_nodes
from runner.networks.command_variables import NodeLists, UnknownVariable, node_variables, substitute
from runner.scenario import load
from tests.builders.participants import planned, text

DISCOVERED = """seatrial: 2
network:
  driver: docker
  participants: {of: [el, cl], label: number}
  nodes:
    - group: el
      find: {labels: {type: el}}
      found: [{name: geth, labels: {number: "02"}}, {name: reth, labels: {number: "01"}}]
    - group: cl
      find: {labels: {type: cl}}
      found: [{name: prysm, labels: {number: "1"}}, {name: teku, labels: {number: "2"}}]
"""


def variables(plan):
    return {
        node.name: node_variables(node, run="", data="", ports={}, saved={"id": f"id-{node.name}"})
        for node in plan.nodes
    }


def test_discovered_nodes_are_grouped_into_participants_by_label():
    nodes = describe_nodes(load(DISCOVERED, file="x.yaml").scenario.network)
    assert {n.name: n.participant for n in nodes} == {"geth": "2", "reth": "1", "prysm": "1", "teku": "2"}
    (problem,) = load(DISCOVERED.replace('number: "2"', "other: x"), file="x.yaml").problems
    assert problem.line == 4


@pytest.mark.parametrize(
    ("settings", "group"),
    [
        ("driver: attach", "names: %s, count: 2, find: {netns: $name}"),
        ("driver: kubernetes, namespace: chain", "find: {statefulset: a}, found: [{name: %s1}, {name: %s2}]"),
        ("driver: docker, deploy: {up: [up], down: [down]}", "find: {labels: {a: b}}, names: [%s1, %s2]"),
    ],
)
def test_nodes_are_grouped_into_participants_by_position_without_a_label(settings, group):
    nodes = ", ".join(f"{{group: {name}, {group.replace('%s', name)}}}" for name in ("el", "cl"))
    loaded = load(f"seatrial: 2\nnetwork: {{{settings}, participants: [el, cl], nodes: [{nodes}]}}")
    assert loaded.problems == []
    assert [node.partners["cl"] for node in describe_nodes(loaded.scenario.network)] == ["cl1", "cl2"] * 2


@pytest.mark.parametrize(
    ("fields", "line"),
    [
        ({"declared": "[el, beacon]"}, 4),
        ({"declared": "[el]"}, 4),
        ({"declared": "[]"}, 4),
        ({"declared": "7"}, 4),
        ({"declared": "[el, cl, cl]"}, 4),
        ({"declared": "{of: [el, cl], consensus: vc}"}, 4),
        ({"declared": "{of: [el, cl], label: number}"}, 4),
        ({"el": "stake: 2", "vc": "stake: 3"}, 4),
        ({"el": "helper: true"}, 4),
        ({"cl": "env: {A: $el}"}, 7),
        ({"cl": "env: {A: $el.adress}"}, 7),
        ({"cl": "env: {A: $(4/(participant-1))}"}, 7),
        ({"cl": "env: {A: $(4*name)}"}, 7),
        ({"cl": "env: {A: $(4*participnat)}"}, 7),
        ({"cl": "env: {A: $(2**participant)}"}, 7),
        ({"cl": "lists: {a: {of: el, zone: $name, each: $name}}"}, 7),
        ({"declared": "[el, cl]", "vc": "env: {A: $el.address}"}, 8),
        ({"declared": "[el, cl]", "vc": "env: {A: $participant}"}, 8),
    ],
)
def test_invalid_participants_give_one_error_at_their_line(fields, line):
    assert [problem.line for problem in load(text(**fields), file="x.yaml").problems] == [line]


PARAMETERS = "parameters: {keys: 4, shift: -2}"


@pytest.mark.parametrize(
    ("written", "expanded"),
    [
        ("$participant", "3"),
        ("http://$el.name:8551", "http://el3:8551"),
        ("--start=$($keys*(participant-1))", "--start=8"),
        ("$((participant+keys)/2)-$($participant%2)", "3-1"),
        ("$(shift+participant)", "1"),
        ("$(participant-shift)", "5"),
        ("$$(date)", "$(date)"),
    ],
)
def test_commands_substitute_arithmetic_and_the_variables_of_other_nodes_in_the_same_participant(
    written, expanded
):
    plan = planned(cl=f"env: {{A: '{written}', B: $keys$shift}}", more=PARAMETERS)
    all_variables = variables(plan)
    assert (
        substitute(plan.scenario.network.groups[1].env["A"], all_variables["cl3"], all_variables) == expanded
    )


def test_shell_syntax_in_templates_is_left_alone():
    all_variables = variables(planned())
    script = "$(date +%s) $((index + 1)) $(( $index * 2 )) $(cat $name) $(head -1)"
    expected = "$(date +%s) $((index + 1)) $(( 1 * 2 )) $(cat el1) $(head -1)"
    assert substitute(script, all_variables["el1"], all_variables) == expected
    with pytest.raises(UnknownVariable):
        substitute("$cl.nothing", all_variables["el1"], all_variables)


@pytest.mark.parametrize(
    ("selector", "expanded"),
    [
        ("of: cl, but: $name, each: $id@$el.name", "id-cl1@el1,id-cl2@el2,id-cl4@el4"),
        ("of: el, zone: $zone, each: $name", "el1,el3"),
        ("participant: $participant, but: $name, each: $name", "el3,vc3"),
        ("of: cl3, but: $name, each: $name", ""),
    ],
)
def test_list_variable_is_evaluated_relative_to_the_node_that_uses_it(selector, expanded):
    plan = planned(cl=f"zones: [eu, us], lists: {{a: {{{selector}}}}}", more="  setup: {run: [a], save: id}")
    choose = partial(select, pool=Pool(plan.nodes, random.Random(0)))
    assert NodeLists(plan.scenario.network.groups[1], "cl3", variables(plan), choose)["a"] == expanded
