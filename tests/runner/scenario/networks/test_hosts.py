"""Host inventories and the assignment of nodes to hosts."""

from __future__ import annotations

import json
from unittest.mock import Mock

import pytest

from runner.networks.inventory import ansible
from runner.scenario import load

REST = """
timeline: [{at: 1s, for: 2s, partition: halves}]
expect: [{after: faults, within: 9s, that: connected}]
"""


def network(nodes, inventory="[east, {name: west, address: 192.0.2.7, groups: [eu]}]"):
    return f"seatrial: 2\nnetwork: {{driver: ssh, inventory: {inventory}, nodes: {nodes}}}\n{REST}"


def hosts(text, folder):
    loaded = load(text, file=str(folder / "s.yaml"))
    assert loaded.problems == []
    return [group.hosts for group in loaded.scenario.network.groups]


def problems(text, folder):
    return [problem.message for problem in load(text, file=str(folder / "s.yaml")).problems]


def test_nodes_are_assigned_round_robin_to_the_hosts_of_their_group(tmp_path):
    find = 'find: {unit: "chain@$index"}'
    text = network(f"[{{group: v, count: 3, {find}}}, {{group: w, names: w, count: 2, host: eu, {find}}}]")
    assert hosts(text, tmp_path) == [("east", "west", "east"), ("west", "west")]


@pytest.mark.parametrize(
    ("keys", "warns"), [("", True), ("count: 1,", True), ("count: 2,", False), ("host: eu,", False)]
)
def test_selected_hosts_without_a_node_cause_a_warning(keys, warns):
    notes = load(network(f"{{{keys} find: {{unit: chain}}}}")).notes
    assert any("no node on west; set count: 2" in note for note in notes) is warns


def test_network_with_fewer_hosts_than_nodes_is_rejected_with_both_counts(tmp_path):
    (problem,) = problems(network("{count: 3, find: {unit: chain}}"), tmp_path)
    assert problem.startswith("only 2 hosts were found for 3 nodes (east, west)")


def test_resolved_scenario_embeds_the_hosts_instead_of_the_inventory_path(tmp_path):
    (tmp_path / "hosts.ini").write_text("[eu]\na ansible_host=192.0.2.1\nb\n")
    text = network("{count: 2, host: eu, find: {unit: chain}}", "hosts.ini")
    loaded = load(text, file=str(tmp_path / "s.yaml"))
    (tmp_path / "hosts.ini").unlink()
    again = load(loaded.scenario.resolved)
    assert again.problems == []
    assert again.scenario.network == loaded.scenario.network
    assert again.scenario.network.groups[0].hosts == ("a", "b")


def droplet(name, address, region):
    values = {"name": name, "ipv4_address": address, "region": region, "tags": ["v"]}
    address = f"digitalocean_droplet.{name}"
    return {
        "address": address,
        "type": "digitalocean_droplet",
        "name": name,
        "mode": "managed",
        "values": values,
    }


def of_state(folder, more):
    """A scenario on a state that has a machine of production too."""
    droplets = [
        droplet(*one)
        for one in [("t-1", "192.0.2.1", "ams3"), ("t-2", "", "nyc1"), ("prod", "192.0.2.3", "")]
    ]
    whole = {"format_version": "1.0", "values": {"root_module": {"resources": droplets}}}
    (folder / "state.json").write_text(json.dumps(whole))
    return network(f"{{count: 2, find: {{unit: chain@$index}}, {more[0]}}}").replace(
        "inventory: [east, {name: west, address: 192.0.2.7, groups: [eu]}]", f"terraform: state.json{more[1]}"
    )


def test_only_allowlisted_machines_of_a_terraform_state_become_hosts(tmp_path):
    loaded = load(of_state(tmp_path, ("host: v", ", allow: [t-1]")), file=str(tmp_path / "s.yaml"))
    assert loaded.problems == []
    assert loaded.notes == [
        "state.json: 1 of 3 machines are allowed as targets",
        "  t-1  192.0.2.1  digitalocean_droplet.t-1",
        "  excluded, because 'allow' does not match them: t-2, prod",
    ]
    (group,) = loaded.scenario.network.groups
    assert (group.hosts, group.zones) == (("t-1", "t-1"), ("ams3", "ams3"))
    assert [host["name"] for host in loaded.scenario.network.place["inventory"]] == ["t-1"]
    (tmp_path / "state.json").unlink()
    again = load(loaded.scenario.resolved)
    assert (again.problems, again.notes) == ([], [])
    assert again.scenario.network == loaded.scenario.network


@pytest.mark.parametrize(
    ("more", "message"),
    [
        (
            ("host: v", ""),
            "'allow' is missing in the network: list the machines on which Seatrial may inject faults",
        ),
        (("host: prod", ", allow: [t-1]"), "'prod' is not a host or group in the inventory"),
        (("host: v", ", allow: [t-2]"), "digitalocean_droplet.t-2 has no address"),
        (
            ("host: v", ", allow: [t-1, x-*]"),
            "'allow' pattern 'x-*' matches no machine (available: t-1, t-2, prod)",
        ),
        (("host: v", ", allow: [t-1], inventory: [prod]"), "'inventory' and 'terraform' cannot be combined"),
    ],
)
def test_missing_or_invalid_terraform_allowlist_or_host_is_rejected(tmp_path, more, message):
    found = problems(of_state(tmp_path, more), tmp_path)
    assert len(found) == 1, found
    assert message in found[0]


def test_a_host_without_an_address_gives_one_error_and_no_allowlist_exclusion_note(tmp_path):
    loaded = load(of_state(tmp_path, ("host: v", ", allow: [t-*]")), file=str(tmp_path / "s.yaml"))
    assert (len(loaded.problems), loaded.notes) == (1, [])


def test_consul_token_is_rejected_if_it_is_inline_unusable_or_would_be_sent_to_another_address(
    tmp_path, monkeypatch
):
    monkeypatch.delenv("CHAIN_TOKEN", raising=False)
    text = network("{find: {unit: chain}}").replace(
        "inventory: [east, {name: west, address: 192.0.2.7, groups: [eu]}]",
        "allow: [t-*], consul: {address: 127.0.0.1, service: chain, token: TOKEN}",
    )
    of_env = text.replace("TOKEN", "{env: CHAIN_TOKEN}")
    monkeypatch.setenv("CONSUL_HTTP_ADDR", "https://consul.example.org:8501")
    monkeypatch.setenv("CHAIN_TOKEN", "secret")
    assert "the token is sent only to the Consul address" in problems(of_env, tmp_path)[0]
    monkeypatch.delenv("CHAIN_TOKEN")
    monkeypatch.setenv("CONSUL_HTTP_ADDR", "http://127.0.0.1/")
    assert "CHAIN_TOKEN is empty or unset" in problems(of_env, tmp_path)[0]
    monkeypatch.setenv("CHAIN_TOKEN", "two\nlines")
    assert "CHAIN_TOKEN is invalid" in problems(of_env, tmp_path)[0]
    assert "cannot be read" in problems(text.replace("TOKEN", "{file: token.txt}"), tmp_path)[0]
    assert "s3cret" not in problems(text.replace("TOKEN", "s3cret"), tmp_path)[0]


@pytest.mark.parametrize(
    ("text", "expected_message"),
    [
        (network("{count: 3, find: {unit: chain}}"), "'chain' would be the same for all 2 nodes"),
        (network("{host: esat, find: {unit: chain}}"), "'esat' is not a host or group in the inventory"),
        (network("{find: {unit: chain}}", "nowhere.ini"), "cannot be read (No such file or directory)"),
        (network("{find: {unit: chain}, log: chain.log}"), "must be absolute"),
        (network("{find: {unit: chain}, ready: {log: up}}"), "'ready.log' needs the path of the node's log"),
        (network("{find: {unit: chain}}", "[a, a]"), "the inventory has two hosts named 'a'"),
        (network("{find: {unit: chain}}", '["-oProxyCommand=x"]'), "-oProxyCommand=x"),
        (network("{find: {unit: chain}}").replace("inventory: [", "inventry: ["), "inventory"),
        (
            network("{host: a, count: 3, use: devnet}").replace("driver: ssh, ", "driver: local, "),
            "'host' is for networks on several hosts",
        ),
    ],
)
def test_invalid_host_settings_are_rejected_with_a_specific_error(tmp_path, text, expected_message):
    assert any(expected_message in message for message in problems(text, tmp_path)), problems(text, tmp_path)


def test_resolved_scenario_reloads_after_its_ssh_config_is_deleted(tmp_path):
    config, scenario = tmp_path / "config", tmp_path / "one.yaml"
    config.touch()
    find = "find: {pidfile: /run/$name.pid}, ports: {p2p: 7000}"
    network = f"{{driver: ssh, ssh_config: config, inventory: [a], nodes: {{count: 2, {find}}}}}"
    scenario.write_text(
        f"seatrial: 2\nnetwork: {network}\ntimeline:\n- {{at: 1s, for: 1s, partition: halves}}\n"
    )
    first = load(scenario)
    assert first.scenario, first.problems
    config.unlink()
    assert load(first.scenario.resolved).scenario
    assert "'config' is not a file" in str(load(scenario).problems)


@pytest.mark.parametrize("exists", [True, False])
def test_trying_corrections_does_not_repeat_the_inventory_lookup(tmp_path, monkeypatch, exists):
    if exists:
        (tmp_path / "hosts.ini").write_text("east\n")
    monkeypatch.setattr(ansible, "load", lookup := Mock(wraps=ansible.load))
    assert problems(network("{count: 1, run: [node], hots: east}", "hosts.ini"), tmp_path)
    assert lookup.call_count == 1
