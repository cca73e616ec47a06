"""Scenarios with containers and pods, whose nodes are unknown until discovery."""

from __future__ import annotations

import pytest

from faults.fault import NodeInfo
from runner.networks.base import Missing, NetworkError
from runner.networks.discovery import discovered_node, natural_sort_key
from runner.networks.drivers import nodes_of
from runner.plan.planner import PlanError, make
from runner.scenario import load

TEXT = """\
seatrial: 2
name: zones
network:
  driver: kubernetes
  context: test
  namespace: chain
  agent: {image: tools:1}
  nodes:
    - {group: miners, find: {labels: {app: miner, rev: 1.10}}, zone: {label: zone}, stake: {annotation: a/b}}
    - {group: boot, find: {statefulset: boot}}
timeline:
  - {at: 5s, for: 5s, kill: {of: miners, zone: eu}, name: crash}
  - {at: 20s, for: 5s, isolate: boot-0}
"""
QUIET = TEXT[: TEXT.index("timeline:")]
MINERS = (
    NodeInfo("miner-0", "miners", 0, zone="eu", host="a", stake=3, labels={"app": "miner", "price": "$5"}),
    NodeInfo("miner-1", "miners", 0, zone="us", host="b", stake=2),
)
BOOT = (NodeInfo("boot-0", "boot", 0), NodeInfo("boot-1", "boot", 0, comes_back=False))


def load_with_discovery(text=TEXT, miners=MINERS, boot=BOOT):
    calls = []

    def survey(network, *, folder):
        calls.append((network, folder))
        return {"miners": miners, "boot": boot}

    return load(text, file="x.yaml", survey=survey), calls


def problem_texts(loaded):
    return [str(p) for p in loaded.problems]


def test_scenario_loads_without_running_discovery():
    network = load(TEXT, file="x.yaml").scenario.network
    assert not network.surveyed
    assert network.place == {"context": "test", "namespace": "chain", "agent": {"image": "tools:1"}}
    miners, boot = network.groups
    assert miners.find == {"labels": {"app": "miner", "rev": "1.10"}}
    assert (miners.zone_from, miners.stake_from) == ({"label": "zone"}, {"annotation": "a/b"})
    assert (boot.name, boot.members) == ("boot", ())


def test_discovered_nodes_are_added_to_the_scenario():
    loaded, calls = load_with_discovery()
    assert problem_texts(loaded) == []
    assert [network.surveyed for network, _ in calls] == [False]
    assert loaded.scenario.network.surveyed
    nodes = nodes_of(loaded.scenario.network)
    assert [(n.index, n.name, n.zone, n.host, n.stake, n.comes_back) for n in nodes] == [
        (1, "miner-0", "eu", "a", 3, True),
        (2, "miner-1", "us", "b", 2, True),
        (3, "boot-0", "", "", 1, True),
        (4, "boot-1", "", "", 1, False),
    ]
    assert nodes[0].labels == {"app": "miner", "price": "$5"}


def test_resolved_scenario_reloads_without_rediscovery():
    first = load_with_discovery()[0].scenario
    again = load(first.resolved)
    assert problem_texts(again) == []
    assert again.scenario.network == first.network


def test_node_names_are_validated_after_discovery():
    text = TEXT.replace("isolate: boot-0", "isolate: boot-7")
    assert load(text, file="x.yaml").problems == []
    assert problem_texts(load_with_discovery(text)[0]) == [
        "x.yaml:13:33: there is no node, group or step 'boot-7'; did you mean 'boot-1'?"
    ]


def test_selectors_are_validated_after_discovery():
    text = TEXT.replace("zone: eu}", "zone: mars}")
    (problem,) = problem_texts(load_with_discovery(text)[0])
    assert problem.startswith("x.yaml:12:")


def test_group_with_no_discovered_nodes_is_an_error():
    assert problem_texts(load_with_discovery(boot=())[0]) == [
        "x.yaml:10:27: no nodes were discovered: no running pod matches 'find'"
    ]


def test_node_matched_by_two_groups_is_an_error():
    (problem,) = problem_texts(load_with_discovery(QUIET, boot=MINERS[:1])[0])
    assert (
        problem == "x.yaml:10:21: 'miner-0' is matched by two groups: "
        "narrow 'find' so that each node belongs to one group"
    )


def test_node_with_the_same_name_as_a_group_is_an_error():
    (problem,) = problem_texts(load_with_discovery(QUIET, boot=(NodeInfo("miners", "boot", 0),))[0])
    assert "discovered node 'miners' has the same name as a group" in problem


@pytest.mark.parametrize(
    ("marks", "message"),
    [
        ({"labels": {}, "annotations": {"a/b": "3"}}, "x.yaml:9:70: v1 has no label 'zone'"),
        ({"labels": {"zone": "eu"}}, "x.yaml:9:92: v1 has no annotation 'a/b' to read its stake from"),
        ({"labels": {"zone": "eu"}, "annotations": {"a/b": "much"}}, "is 'much', which is not a valid stake"),
        ({"labels": {"zone": "eu"}, "annotations": {"a/b": "-1"}}, "is '-1', which is not a valid stake"),
    ],
)
def test_missing_or_invalid_zone_or_stake_metadata_is_an_error(marks, message):
    def survey(network, *, folder):
        return {"miners": (discovered_node(network.groups[0], "v1", **marks),), "boot": BOOT}

    loaded = load(TEXT, file="x.yaml", survey=survey)
    assert loaded.scenario is None
    assert message in problem_texts(loaded)[0]


def test_zone_and_stake_are_read_from_labels_and_annotations():
    (group, _) = load(TEXT, file="x.yaml").scenario.network.groups
    labels = {"zone": "eu", "com.docker.compose.config-hash": "0123"}
    node = discovered_node(group, "v1", labels=labels, annotations={"a/b": "2.5"}, host="h")
    assert (node.zone, node.stake, node.host, node.group) == ("eu", 2.5, "h", "miners")
    assert node.labels == {"zone": "eu"}


def test_unreachable_cluster_raises_a_network_error_not_a_scenario_error():
    def survey(network, *, folder):
        raise NetworkError("no cluster answers")

    with pytest.raises(NetworkError):
        load(TEXT, file="x.yaml", survey=survey)


def test_discovery_error_without_a_group_points_at_the_network_section():
    def survey(network, *, folder):
        raise Missing("no such namespace")

    assert problem_texts(load(TEXT, file="x.yaml", survey=survey)) == ["x.yaml:4:3: no such namespace"]


def test_local_network_skips_discovery():
    local = TEXT[: TEXT.index("network:")] + "network: {driver: local, nodes: {count: 3, use: devnet}}\n"
    assert load_with_discovery(local)[1] == []


def test_single_group_can_be_written_without_a_list():
    text = TEXT[: TEXT.index("  nodes:")] + "  nodes: {find: {pod: v*}}\n"
    loaded = load(text, file="x.yaml", survey=lambda network, folder: {"nodes": MINERS})
    assert [n.name for n in nodes_of(loaded.scenario.network)] == ["miner-0", "miner-1"]


def test_kill_of_a_node_that_cannot_be_restarted_is_rejected():
    text = TEXT.replace("{of: miners, zone: eu}", "boot")
    scenario = load_with_discovery(text)[0].scenario
    with pytest.raises(PlanError, match="boot-1 cannot be restarted"):
        make(scenario, nodes_of(scenario.network), 1)


@pytest.mark.parametrize("fault", ["kill: {of: boot-0, wipe: true}", "restart: {of: boot-0, wipe: true}"])
def test_validation_warns_about_wiping_a_pod_whose_data_directory_is_unknown(fault):
    lasts = "for: 5s, " if "kill" in fault else ""
    network = QUIET.replace("network:\n", "network:\n  disposable: true\n")
    scenario = load_with_discovery(f"{network}timeline:\n  - {{at: 5s, {lasts}{fault}}}\n")[0].scenario
    (warning,) = make(scenario, nodes_of(scenario.network), 1).warnings
    assert "boot-0 cannot be wiped because the data directory is unknown" in warning
    assert "set 'wipe: false'" in warning


def test_node_names_are_sorted_in_natural_order():
    names = ["v10", "v2", "v-1", "v", "a3"]
    assert [n.name for n in sorted((NodeInfo(n, "", 0) for n in names), key=natural_sort_key)] == [
        "a3",
        "v",
        "v2",
        "v10",
        "v-1",
    ]


@pytest.mark.parametrize(("stake", "stakes"), [("0", (0, 0)), ("[5, 0]", (5, 0)), ("{4: 1, 2: 1}", (4, 2))])
def test_written_stakes_reach_the_nodes_and_the_stored_scenario(stake, stakes):
    loaded, _ = load_with_discovery(QUIET.replace("{annotation: a/b}", stake))
    for scenario in (loaded.scenario, load(loaded.scenario.resolved).scenario):
        assert tuple(node.stake for node in nodes_of(scenario.network))[:2] == stakes


@pytest.mark.parametrize("stake", ["-1", "much", "[]", "[1, x]", "{lable: x}", "{4x: 2}"])
def test_invalid_stake_is_refused_before_discovery(stake):
    assert {problem.line for problem in load(QUIET.replace("{annotation: a/b}", stake)).problems} == {9}
