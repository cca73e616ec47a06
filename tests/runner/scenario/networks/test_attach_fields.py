"""Scenario syntax for existing networks."""

import pytest

from runner.scenario import load

HEAD = "seatrial: 2\nname: found\nnetwork:\n  driver: attach\n"


def loaded(nodes, more=""):
    return load(f"{HEAD}  nodes: {nodes}\n{more}", file="x.yaml")


def problem_messages(nodes, more=""):
    return [p.message for p in loaded(nodes, more).problems]


def test_node_lookup_settings_accept_a_node_name_placeholder():
    group = "{count: 3, find: {pidfile: /run/$name.pid}, ports: {rpc: 80}, log: $name.log, run: [go, $index]}"
    scenario = loaded(group).scenario
    (parsed_group,) = scenario.network.groups
    assert parsed_group.find == {"pidfile": "/run/$name.pid"}
    assert parsed_group.members == ("n1", "n2", "n3")
    assert (parsed_group.log, parsed_group.run, parsed_group.stay_down) == (
        "$name.log",
        ("go", "$index"),
        frozenset(),
    )


def test_group_without_a_run_command_cannot_be_restarted():
    (parsed_group,) = loaded("{find: {netns: lab}}").scenario.network.groups
    assert parsed_group.stay_down == {"n1"}


@pytest.mark.parametrize(
    ("nodes", "message"),
    [
        ("{count: 2}", "'find'"),
        ("{count: 2, find: {netns: lab}}", "the same for all 2 nodes"),
        ("{find: {netns: lab, unit: x}}", "exactly one of"),
        ("{find: {}}", "exactly one of"),
        ("{find: {nets: lab}}", "netns"),
        ("{find: {netns: lab}, use: devnet}", "observe: devnet"),
        ("{find: {netns: lab}, waits: true}", "already running"),
        ("{find: {netns: lab}, restarts: always}", "supervisor"),
    ],
)
def test_invalid_settings_for_attached_nodes_are_rejected(nodes, message):
    assert any(message in text for text in problem_messages(nodes)), problem_messages(nodes)


def test_setup_is_rejected_for_an_attached_network():
    assert any("'setup'" in t for t in problem_messages("{find: {netns: lab}}", "  setup: [{run: [x]}]\n"))


def test_addresses_key_is_rejected_for_the_local_driver():
    local = HEAD.replace("attach", "local") + "  nodes: {run: [x], addresses: [10.0.0.1]}\n"
    assert any("driver: attach" in p.message for p in load(local, file="x.yaml").problems)
