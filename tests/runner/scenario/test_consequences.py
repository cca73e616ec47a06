"""An error hides those that follow from it, and no others."""

import pytest

from runner.scenario import load

from .scenario_texts import NETWORK, marked


def network(group="", more=""):
    return f"network: {{driver: local, nodes: {{count: 4, run: [a], {group}}}, {more}}}\n"


def problems(text):
    return load(f"seatrial: 2\n{text}\n").problems


@pytest.mark.parametrize(
    "text",
    [
        network(more="setup: [{run: [«[1]]}]"),
        network(more="setup: [{copy: a, to: «[1]}]"),
        network(more="setup: [{«run: null, within: 5s}]"),
        network("ports: {a: «x}", "observe: {http: /, facts: {a: a}}"),
        network("observe: {command: [a], facts: {b: «5}}") + "expect: [{always: b > 1}]",
        network("versions: «5") + "timeline: [{upgrade: {to: v2}}]",
        network("ready: {}, «log: started"),
        network(more="operations: {add: {}, «command: [a]}"),
        network(more="operations: «5") + "timeline: [{request: {of: n1, operation: add}}]",
        NETWORK + "timeline: [{restart: nodes, roll: {next: up}, «within: 5s}]",
        NETWORK + "timeline: [{restart: {where: {«nott: synced}}}]",
        NETWORK + "timeline: [{for: 5s, link: {«delay: null, jitter: 5ms}}]",
        NETWORK + "timeline: [{name: a, for: 9s, kill: n1}]\nexpect: [{during: a, «after: 5s, that: up}]",
        NETWORK + "«zzz: {run: [$data, $name]}",
    ],
)
def test_a_consequence_is_hidden_and_an_unrelated_mistake_is_not(text):
    for suffix in ("", "\nlimits: {hit: «lots}"):
        plain, positions = marked(text + suffix)
        assert [(one.line - 1, one.column) for one in problems(plain)] == positions


@pytest.mark.parametrize(
    "text",
    [
        network(more="setup: [{run: [[1]]}, {to: a}]"),
        network(more="setup: [{copy: a, after: 5}]"),
        network("observe: {command: [a], every: x, facts: {b: b}}") + "expect: [{always: c > 1}]",
        network("env: {A: a}, log: started, stake: x"),
        NETWORK + "timeline: [{restart: nodes, roll: {next: up}, at: 5}]",
        NETWORK + "define: {good: 5}\nexpect: [{always: good}, {always: zzz}]",
    ],
)
def test_two_mistakes_in_related_places_give_two_errors(text):
    assert len(problems(text)) == 2


@pytest.mark.parametrize(
    ("step", "hint"),
    [
        ("for: 5s, link: {loss: 5 mbps}", "did you mean"),
        ("for: 5s, link: {loss: 500 percent}", "did you mean"),
        ("for: 5 %, kill: n1", "without the space"),
        ("for: '5s, 6s', kill: n1", "for a list"),
    ],
)
def test_a_replacement_that_would_be_rejected_is_not_offered(step, hint):
    (problem,) = problems(f"{NETWORK}timeline: [{{{step}}}]")
    assert hint not in problem.message
