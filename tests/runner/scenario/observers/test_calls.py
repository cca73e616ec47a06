"""``network.calls``: each mistake gives one error at its position."""

import pytest

from runner.engine.exec_policy import exec_problems
from runner.scenario import load
from tests.runner.scenario.scenario_texts import marked, scenario


def text(calls):
    network = (
        f"network:\n  driver: local\n  nodes: {{run: [x], count: 3}}\n  observe: etcd\n  calls: {calls}\n"
    )
    return scenario(network=network)


@pytest.mark.parametrize(
    "calls",
    [
        "«[a]",
        "{a: «5}",
        "{a: «{about: node}}",
        "{a: {http: /a, about: «old}}",
        "{a: «{http: /a/$arg.later}, b: {http: /b, take: {later: x}}}",
        "{a: {http: «/a/$hight}}",
        "{a: {http: /a, take: {x: «'nope(x)'}}}",
        "{a: {http: /a, groups: [«miners]}}",
        "{a: {prometheus: /a, «subscribe: lines}}",
        "{a: {«program: [x, $height]}}",
    ],
)
def test_invalid_call_gives_one_error_at_its_position(calls):
    plain, positions = marked(text(calls))
    assert [(problem.line, problem.column) for problem in load(plain).problems] == positions


def test_call_may_use_an_argument_of_the_preset():
    assert not load(text("{a: {http: /a/$arg.written/$key}}")).problems


def test_command_needs_permission():
    assert exec_problems(load(text("{a: {command: [ctl, $height]}}")).scenario)
