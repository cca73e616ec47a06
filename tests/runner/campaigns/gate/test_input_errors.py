"""A mistake in a gate's inputs is reported once, however many scenarios it affects."""

import pytest
import yaml

from runner.campaigns.gate.gate_file import read_gate
from runner.scenario import load

ADDRESS = "0x8db97C7cEcE249c2b98bDC0226Cc4C2A57BF52FC"


def gate(folder, arguments, params=None, key="scenarios"):
    (folder / "net.yaml").write_text(f"driver: local\nnodes:\n  count: 4\n  run: [node, {arguments}]\n")
    for name in "ab":
        (folder / f"{name}.yaml").write_text(
            f"seatrial: 2\nparameters: {{{name}: 1 deadline}}\ntimeline: [{{for: ${name}, kill: n1}}]"
        )
    (folder / "gate.yaml").write_text(f"seatrial: 2\ngate: g\n{key}: [{{file: a.yaml}}, {{file: b.yaml}}]")
    return read_gate(folder / "gate.yaml", network=folder / "net.yaml", params=params)


@pytest.mark.parametrize(
    ("arguments", "remedy"),
    [
        ("$account, --to=$account", "--param account=VALUE"),
        ("$state", "--param state=VALUE"),
        ("9" * 30, "put it in quotes"),
        ("@file", "in quotes"),
    ],
)
def test_mistake_in_the_network_gives_one_error(tmp_path, arguments, remedy):
    (problem,) = gate(tmp_path, arguments).problems
    assert (problem.file, problem.line) == (str(tmp_path / "net.yaml"), 4)
    assert remedy in problem.message


def test_invalid_parameter_gives_one_error(tmp_path):
    (problem,) = gate(tmp_path, "$account", {"account": "[1"}).problems
    assert problem.file == "--param account"


def test_unknown_key_is_not_also_reported_as_missing(tmp_path):
    (problem,) = gate(tmp_path, "x", key="tests").problems
    assert problem.line == 3


@pytest.mark.parametrize(
    ("argument", "text"),
    [
        (ADDRESS, ADDRESS),
        *(("$account", text) for text in (ADDRESS, "0x" + "0" * 40, "0x0aB", "1" + "0" * 21)),
    ],
)
def test_address_stays_as_typed_also_in_the_stored_scenario(tmp_path, argument, text):
    params = {} if argument == text else {"account": text}
    assert not gate(tmp_path, argument, params).problems
    scenario = load(tmp_path / "a.yaml", network=tmp_path / "net.yaml", params=params).scenario
    for one in (scenario, load(yaml.safe_dump(dict(scenario.resolved))).scenario):
        assert one.network.groups[0].run[-1] == text
