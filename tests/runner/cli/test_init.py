"""``seatrial init``: the first scenario, and the schema for editing it."""

import json
import re

import pytest

from runner.scenario import load


def test_schema_command_prints_a_json_schema(call):
    assert json.loads(call("schema").stdout)["type"] == "object"


def test_init_writes_a_valid_scenario_and_never_overwrites(call, folder):
    assert call("init", "my.yaml").exit_code == 0
    assert call("check", "my.yaml").exit_code == 0
    before = (folder / "my.yaml").read_text()
    done = call("init", "my.yaml")
    assert (done.exit_code, done.stderr) == (
        2,
        "seatrial: my.yaml already exists and was not overwritten; "
        "choose another file, or '-' for standard output\n",
    )
    assert (folder / "my.yaml").read_text() == before
    assert call("init", "-").stdout == before
    assert call("init", "no/folder/my.yaml").exit_code == 2


def test_init_adds_only_the_missing_files_of_a_project(call, folder):
    (folder / "client.py").write_text("mine")
    assert call("init").exit_code == 0
    assert (folder / "client.py").read_text() == "mine"
    assert call("check", "scenario.yaml").exit_code == 0
    (folder / "network.yaml").write_text("edited")
    assert call("init").exit_code == 2
    assert (folder / "network.yaml").read_text() == "edited"


@pytest.mark.parametrize("command", [["check"], ["plan"], ["gate", "--allow-exec", "--network"]])
def test_an_unfilled_network_is_one_error_with_every_gap(call, command):
    call("init")
    done = call(*command, "network.yaml")
    (line,) = done.stderr.splitlines()
    assert (done.exit_code, len(re.findall(r"line \d+", line))) == (2, 7)


@pytest.mark.parametrize("with_examples", [False, True])
def test_a_filled_network_is_ready_for_the_standard_gate(call, folder, with_examples):
    call("init")
    values = iter(["2/3", "[./old, $data]", "[./new, $data]", "8000", "status", "8000", "tip.height"])
    text = re.sub(r"(?<=: )FILL_IN", lambda _: next(values), (folder / "network.yaml").read_text())
    if with_examples:
        text = re.sub(r"(?m)^  find: .*\n", "", text)
        text = re.sub(r"(?m)^( *)# (- \{|[a-z]+: )", r"\1\2", text)
    (folder / "network.yaml").write_text(text)
    for name in ("old", "new", "node.toml", "node-1.4.2", "fund-accounts.sh"):
        (folder / name).touch(0o755)
    done = call("check", "network.yaml")
    assert done.exit_code == 0, done.stderr
    loaded = load({"seatrial": 2}, network=str(folder / "network.yaml"), allow_exec=True)
    assert [*loaded.scenario.network.groups[0].versions] == ["new"]
