"""A hint leads to what the author meant."""

import re

import pytest
import yaml

from runner.scenario import load

NETWORK = "network: {driver: local, nodes: {count: 4, use: devnet}}\n"


def problems(text):
    return load(f"seatrial: 2\n{'' if 'network' in text else NETWORK}{text}\n").problems


@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("timeline:\n  - at: 2s\n     for: 5s\n    kill: n1", 5),
        ("timeline:\n  - restart: n1\n     - restart: n2", 5),
        ("timeline:\n  - kill:\n      pick: 1\n      for: 2s", 6),
        ("network:\n  driver: local\nnodes: {count: 4, use: devnet}", 4),
        ("network:\n  driver: local\n  nodes: {count: 4, use: devnet}\n  timeline: []", 5),
        ("network:\n  driver: local\n  nodes:\n    use: devnet\n  count: 4", 6),
    ],
)
def test_wrong_indentation_is_reported_at_its_line(text, line):
    assert [one.line for one in problems(text) if "indent" in one.message] == [line]


@pytest.mark.parametrize(
    ("step", "would_help"), [("for: 3s, kill: {pick: '1'}", True), ("for: '3', kill: n1", False)]
)
def test_quotes_are_blamed_only_if_the_number_would_be_valid(step, would_help):
    (problem,) = problems(f"timeline: [{{{step}}}]")
    assert ("without quotes" in problem.message) == would_help


@pytest.mark.parametrize(
    ("command", "arguments"),
    [
        (
            "node --listen $address:70 --peers a,b 'c d'",
            ["node", "--listen", "$address:70", "--peers", "a,b", "c d"],
        ),
        ("node | tee log", ["sh", "-c", "node | tee log"]),
    ],
)
def test_a_command_in_one_string_is_shown_as_the_list_to_write(command, arguments):
    (problem,) = problems(f'network: {{driver: local, nodes: {{count: 2, run: "{command}"}}}}')
    assert yaml.safe_load(re.search(r"write (\[.*\])", problem.message)[1]) == arguments


@pytest.mark.parametrize(
    ("text", "wrong", "right"),
    [
        ("timeline: [{restart: nodes, %s}]", "roll: true", "roll: {}"),
        ("timeline: [{restart: n1}]\nwaive: [%s]", "progress", "{check: progress, reason: WHY}"),
        ("timeline: [{for: 3s, kill: %s}]", "synced", "{where: synced}"),
    ],
)
def test_a_bare_value_is_shown_as_the_mapping_to_write(text, wrong, right):
    (problem,) = problems(text % wrong)
    assert right in problem.message
    assert not problems(text % right)
