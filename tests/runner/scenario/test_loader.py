"""Loading valid scenarios: values, names, parameters, overrides, and round trips of resolved files."""

from __future__ import annotations

import json
from functools import partial
from pathlib import Path
from unittest.mock import ANY

import pytest
import yaml

from faults.fields import Amount, Duration, Moment
from runner.scenario import load
from runner.scenario.files import starter_template
from runner.scenario.model import All, Flap, Is, Named, Not, Spread
from tests.runner.scenario.scenario_texts import NETWORK, scenario

SAMPLES = sorted((Path(__file__).parent / "samples").glob("*.yaml"))
COMMANDS = Path(__file__).parent / "samples" / "commands.yaml"
STEP = "{at: 10s, for: 20s, kill: {pick: 1}}"


def valid_scenario(text, **options):
    loaded = load(text, **{"file": "x.yaml", **options})
    assert loaded.problems == []
    return loaded.scenario


def bad(text, **options):
    loaded = load(text, **{"file": "x.yaml", **options})
    assert loaded.scenario is None
    return [str(p) for p in loaded.problems]


@pytest.mark.parametrize("sample", SAMPLES, ids=lambda p: p.stem)
def test_sample_scenarios_load_without_errors(sample):
    assert [str(p) for p in load(sample).problems] == []


@pytest.mark.parametrize("sample", SAMPLES, ids=lambda p: p.stem)
@pytest.mark.parametrize(
    "write", [json.dumps, partial(yaml.safe_dump, sort_keys=False)], ids=["json", "yaml"]
)
def test_resolved_scenario_round_trips_through_json_and_yaml(sample, write, tmp_path):
    scenario = load(sample).scenario
    assert scenario is not None
    copy = tmp_path / "scenario.yaml"
    copy.write_text(write(scenario.resolved))
    again = load(copy)
    assert again.problems == []
    assert again.scenario == scenario
    assert load(scenario.resolved).scenario == scenario


def test_starter_template_loads_with_its_steps():
    parsed = valid_scenario(starter_template.text())
    assert [s.name for s in parsed.timeline] == ["split", "crash"]


def test_step_times_durations_and_ranges_are_parsed():
    parsed = valid_scenario(
        scenario(
            step=(
                "{at: end of x - 2s, for: 1m, clock: {of: [n1, n2], offset: -2s..+2s}}\n"
                "{at: 5s, for: 20s, pause: n3, name: x}"
            )
        )
    )
    step = parsed.timeline[0]
    assert step.at == Moment("end", "x", plus=Duration(2), sign=-1)
    assert step.lasting == Duration(1, "m")
    assert step.fault.of == ("n1", "n2")
    assert (step.fault.offset.low, step.fault.offset.high) == (-2, 2)
    assert parsed.seed is None
    assert parsed.name == "x"
    assert step.line == 4


def test_onset_heal_and_flap_modifiers_are_parsed():
    parsed = valid_scenario(
        scenario(
            step=(
                "{at: 1s, for: 30s, onset: 5s, heal: {over: 4s, order: listed}, isolate: {pick: 2}}\n"
                "{at: 50s, for: 20s, flap: 4s, kill: n1}"
            )
        )
    )
    assert parsed.timeline[0].onset == Spread(over="5s")
    assert parsed.timeline[0].heal == Spread(over="4s", order="listed")
    assert parsed.timeline[1].flap == Flap(every="4s")
    assert parsed.timeline[1].flap.lasting == Duration(2)


def test_definitions_negations_and_bounds_are_parsed():
    parsed = valid_scenario(
        scenario(
            more="define: {healthy: [connected, {agree: head}]}\n",
            expect="{before: faults, that: [healthy, {not: height < 2}, {is: synced, of: n1, share: 3}]}",
        )
    )
    healthy, negated, is_ = parsed.expect[0].that.parts
    assert isinstance(healthy, All)
    assert healthy.name == "healthy"
    assert [p.text for p in healthy.parts] == ["connected", "agree: head"]
    assert isinstance(healthy.parts[1], Named)
    assert negated == Not(Is(bound="height < 2"))
    assert is_ == Is(bound="synced", of="n1", share="3")


def test_unnamed_steps_and_expectations_get_unique_names():
    parsed = valid_scenario(
        scenario(
            step=(
                "{at: 1s, for: 5s, kill: n1}\n{at: 9s, for: 5s, kill: n2, name: kill-3}\n"
                "{at: 20s, for: 5s, kill: n1}"
            ),
            expect=(
                "{after: kill-3, within: 5s, that: synced}\n"
                "{after: kill-3, within: 5s, that: connected}\n{always: no_crash}"
            ),
        )
    )
    assert [(s.name, s.named) for s in parsed.timeline] == [
        ("kill-1", False),
        ("kill-3", True),
        ("kill-3-2", False),
    ]
    assert [e.name for e in parsed.explicit] == ["after kill-3", "after kill-3 2", "always"]


def test_node_groups_and_network_settings_are_parsed():
    parsed = load(COMMANDS).scenario
    boot, validators = parsed.network.groups
    assert boot.members == ("boot",)
    assert validators.members == ("v1", "v2", "v3", "v4")
    assert validators.stakes == (40, 10, 10, 10)
    assert validators.zones == ("eu", "eu", "eu", "us")
    assert validators.restarts == "always"
    assert parsed.network.quorum == 1 / 2
    assert parsed.network.observe[0].facts == {"height": "result.height", "leader": "result.is_leader"}
    assert Path(parsed.folder) == COMMANDS.parent / "networks"
    assert Path(parsed.home) == COMMANDS.parent
    again = load(parsed.resolved).scenario
    assert (again.folder, again.home) == (parsed.folder, parsed.home)


def test_network_override_does_not_change_the_scenario_directory(tmp_path):
    elsewhere = tmp_path / "elsewhere" / "network.yaml"
    elsewhere.parent.mkdir()
    elsewhere.write_text("driver: local\nnodes: {count: 2, use: devnet}\n")
    (tmp_path / "s.yaml").write_text("seatrial: 2\n")
    parsed = load(tmp_path / "s.yaml", network=elsewhere).scenario
    assert (Path(parsed.folder), Path(parsed.home)) == (elsewhere.parent, tmp_path)


def test_command_arguments_are_kept_as_literal_strings():
    boot, validators = load(COMMANDS).scenario.network.groups
    assert boot.run[-6:] == ("--version", "1.10", "--hex", "0x1F", "--debug", "true")
    assert validators.env == {"GOMAXPROCS": "2", "EMPTY": ""}


def test_commands_substitute_parameters_but_keep_node_variables():
    _, validators = load(COMMANDS, params={"level": "deb$$ug"}).scenario.network.groups
    assert validators.run[-4:] == ("--level", "deb$$ug", "--tag", "a$$b")
    assert validators.run[5] == "$boot.id@$boot.address:26656"


def test_parameters_are_substituted_inside_strings():
    that = load(COMMANDS).scenario.expect[1].that.parts[1]
    assert that.inner.predicate.text == "panic: info $"


def test_protocol_time_units_resolve_from_the_devnet_layer_duration():
    standard = {"deadline": ANY, "failover": ANY}
    assert valid_scenario(scenario()).network.units == {"layer": 1.0, **standard}
    own = (
        "network: {driver: local, units: {epoch: 4 layers, day: 2 epochs}, nodes: {count: 3, "
        "use: devnet, layer: 500ms}}\n"
    )
    parsed = valid_scenario(scenario(network=own))
    assert parsed.network.units == {"layer": 0.5, "epoch": 2.0, "day": 4.0, **standard}
    assert parsed.network.groups[0].options == {"layer": Duration(500, "ms")}


def test_yaml_1_2_octal_and_hex_numbers_are_parsed():
    parsed = valid_scenario(scenario(more="seed: 0o17\n"))
    assert parsed.seed == 15
    assert valid_scenario(scenario(more="seed: 0x1F\n")).seed == 31


# -- parameters


def test_command_line_parameter_overrides_the_default():
    text = scenario(
        more="parameters: {lasting: 5s, many: 1}\n", step="{at: 1s, for: $lasting, kill: {pick: $many}}"
    )
    assert valid_scenario(text).timeline[0].fault.pick == Amount("count", 1)
    parsed = valid_scenario(text, params={"lasting": "9s", "many": "40%"})
    assert parsed.timeline[0].lasting == Duration(9)
    assert parsed.timeline[0].fault.pick == Amount("percent", 40)
    assert parsed.parameters == {"lasting": "9s", "many": "40%"}


def test_invalid_parameter_value_is_reported_where_it_is_used():
    text = scenario(more="parameters: {lasting: 5}\n", step="{at: 1s, for: $lasting, kill: n1}")
    assert bad(text) == [
        "x.yaml:5:19: 5 is not a duration: write 500ms, 10s, 2m, 1h or protocol time such as '2 layers' "
        "(did you mean 5s?) (the value of $lasting)"
    ]


def test_unknown_command_line_parameter_is_rejected_with_a_suggestion():
    text = scenario(more="parameters: {lasting: 5s}\n", step="{at: 1s, for: $lasting, kill: n1}")
    assert bad(text, params={"lastin": "3s"}) == [
        "--param lastin: the scenario has no parameter 'lastin'; did you mean 'lasting'?"
    ]


def test_parameter_cannot_refer_to_another_parameter():
    text = scenario(more="parameters: {a: 5s, b: $a}\n", step="{at: $b, for: $a, kill: n1}")
    assert any("cannot refer to another" in line for line in bad(text))


# -- overrides


def test_set_option_overrides_any_value_by_path():
    text = scenario(step=STEP)
    parsed = valid_scenario(
        text, sets=["network.nodes.count=20", "timeline.0.for=1m", "seed=9", "limits.time=5m", "about='a: b'"]
    )
    assert len(parsed.network.groups[0].members) == 20
    assert parsed.timeline[0].lasting == Duration(1, "m")
    assert (parsed.seed, parsed.limits.time, parsed.about) == (9, Duration(5, "m"), "a: b")


def test_set_option_applies_to_every_list_item_if_its_path_has_no_index():
    groups = "[{group: a, names: n, count: 4, use: devnet}, {group: b, names: m, count: 2, use: devnet}]"
    text = scenario(step=STEP, network=f"network: {{driver: local, nodes: {groups}}}\n")
    parsed = valid_scenario(text, sets=["network.nodes.bugs=[forgets-peers]", "network.nodes.1.count=3"])
    assert [g.bugs for g in parsed.network.groups] == [("forgets-peers",)] * 2
    assert [len(g.members) for g in parsed.network.groups] == [4, 3]


def test_set_option_can_append_a_list_item():
    parsed = valid_scenario(scenario(step=STEP), sets=["timeline.1={at: 50s, for: 5s, pause: n2}"])
    assert [s.kind for s in parsed.timeline] == ["kill", "pause"]


@pytest.mark.parametrize(
    ("override", "message"),
    [
        ("network.nodes.count=nine", "--set network.nodes.count: 'nine' is not a whole number"),
        (
            "network.nodes.cuont=9",
            "--set network.nodes.cuont: unknown key 'cuont' in a group of nodes; did you mean 'count'?",
        ),
        (
            "timeline.3.for=5s",
            "--set timeline.3.for: 'timeline' is a list: '3' is not a valid index (0 to 0)",
        ),
        (
            "timeline.0.for.x=5s",
            "--set timeline.0.for.x: 'timeline.0.for' is not a mapping or a list, so it has no 'x'",
        ),
        ("timeline.0.for", "--set timeline.0.for: write PATH=VALUE, such as network.nodes.count=20"),
        ("seed=", "--set seed: 'seed' has no value"),
        ("limits.tim=3m", "--set limits.tim: unknown key 'tim'; did you mean 'time'?"),
        ("timeline.0.kill.of=[n1, n9]", "--set timeline.0.kill.of: there is no node, group or step 'n9'"),
    ],
)
def test_set_values_are_validated_like_file_values(override, message):
    (found,) = bad(scenario(step=STEP), sets=[override])
    assert found.startswith(message)


def test_set_value_with_invalid_yaml_is_rejected():
    (found,) = bad(scenario(), sets=["seed=[1"])
    assert found.startswith("--set seed: invalid YAML")


# -- the network's file


def test_set_option_applies_to_a_network_from_another_file():
    parsed = load(
        COMMANDS, network=COMMANDS.parent / "networks" / "chain.yaml", sets=["network.nodes.1.count=4"]
    )
    assert parsed.problems == []


def test_error_in_a_network_file_is_reported_at_that_file(tmp_path):
    (tmp_path / "net.yaml").write_text("driver: local\nnodes: {cuont: 3, use: devnet}\n")
    main = tmp_path / "x.yaml"
    main.write_text("seatrial: 2\nnetwork: net.yaml\nseeed: 1\n")
    found = [str(p).replace(str(tmp_path), "") for p in load(main).problems]
    assert found == [
        "/x.yaml:3:1: unknown key 'seeed'; did you mean 'seed'?",
        "/net.yaml:2:9: unknown key 'cuont' in a group of nodes; did you mean 'count'?",
    ]


@pytest.mark.parametrize(("line", "has_flag"), [("parameters: {old: a}", True), ("seed: 1", False)])
def test_a_scenario_key_in_a_network_file_is_not_blamed_on_indentation(tmp_path, line, has_flag):
    (tmp_path / "net.yaml").write_text(f"{line}\ndriver: local\nnodes: {{count: 3, use: devnet}}\n")
    (main := tmp_path / "x.yaml").write_text("seatrial: 2\nnetwork: net.yaml\n")
    (problem,) = load(main).problems
    assert "in a scenario" in problem.message
    assert ("--param" in problem.message) == has_flag


def test_network_option_replaces_the_scenario_network(tmp_path):
    other = tmp_path / "other.yaml"
    other.write_text("driver: local\nnodes: {count: 3, use: devnet}\n")
    parsed = valid_scenario(scenario(step=STEP), network=str(other))
    assert len(parsed.network.groups[0].members) == 3
    assert bad(scenario(), network="nowhere.yaml") == [
        "--network: 'nowhere.yaml' cannot be read: No such file or directory"
    ]


def test_bug_folder_is_relative_to_the_scenario_file_or_to_the_cwd_if_set_on_the_command_line(
    tmp_path, monkeypatch
):
    (tmp_path / "here").mkdir()
    (tmp_path / "file" / "mine").mkdir(parents=True)
    main = tmp_path / "file" / "x.yaml"
    main.write_text(scenario(network=NETWORK.replace("}}", ", bugs: own, bugs_path: mine}}")))
    monkeypatch.chdir(tmp_path)
    assert load(main).scenario.network.groups[0].bugs_path == str(tmp_path / "file" / "mine")
    swapped = load(main, sets=["network.nodes.bugs_path=here"])
    assert swapped.scenario.network.groups[0].bugs_path == str(tmp_path / "here")


# -- other ways in


def test_missing_scenario_file_is_reported():
    assert [str(p) for p in load("nowhere.yaml").problems] == [
        "nowhere.yaml: cannot be read: No such file or directory"
    ]


def test_empty_scenario_file_is_reported(tmp_path):
    (tmp_path / "x.yaml").write_text("# nothing\n")
    (problem,) = load(tmp_path / "x.yaml").problems
    assert "the file is empty" in problem.message


def test_scenario_hash_is_the_sha256_of_its_file():
    import hashlib

    assert load(COMMANDS).scenario.sha256 == hashlib.sha256(COMMANDS.read_bytes()).hexdigest()


def test_step_records_its_source_line():
    parsed = load(COMMANDS).scenario
    assert parsed.timeline[0].line == 6


def test_abort_condition_without_a_value_gives_exactly_one_error():
    network = {"driver": "local", "nodes": {"count": 3, "use": "devnet"}}
    assert len(load({"seatrial": 2, "network": network, "abort": [{"when": None}]}).problems) == 1
