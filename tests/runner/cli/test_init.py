"""``seatrial init``: the first scenario, and the schema for editing it."""

import json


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
