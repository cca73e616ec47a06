"""Mapping containers to nodes, and discovery errors, with a fake Docker engine."""

from __future__ import annotations

import pytest

from runner.networks.base import Missing
from runner.networks.description import Group, Network
from runner.networks.docker import discovery
from runner.networks.docker.engine import ONE_OFF, PROJECT, SERVICE, Container


def container(name: str, service: str = "", **fields) -> Container:
    labels = {PROJECT: "chain", SERVICE: service, "tier": service, "zone": "eu"} if service else {}
    fields = {"labels": labels, "state": "running", "pid": 7} | fields
    return Container(id=name * 3, name=name, **fields)


class StubEngine:
    """An engine with these containers."""

    def __init__(self, *there: Container) -> None:
        self.there = there

    def containers(self, labels):
        required = dict(label.split("=") for label in labels)
        return [c for c in self.there if required.items() <= c.labels.items()]


MINERS = [container(f"chain-miner-{i}", "miner") for i in (10, 2, 1)]
BOOT = container("chain-boot-1", "boot")
OTHER = container("lonely")


def discovered_names(*groups: Group, containers=(*MINERS, BOOT, OTHER), **settings: str):
    network = Network("docker", groups, place=settings)
    found = discovery.node_infos(network, discovery.discover(StubEngine(*containers), network))
    return [node.name for nodes in found.values() for node in nodes]


def group(name: str = "miners", **fields) -> Group:
    return Group(name, (), **{"find": {"service": "miner"}} | fields)


def test_node_names_are_container_names_without_the_project_prefix():
    assert discovered_names(group(), project="chain") == ["miner-1", "miner-2", "miner-10"]
    older = container("chain_miner_1", "miner")
    assert discovered_names(group(), containers=[older], project="chain") == ["miner_1"]


@pytest.mark.parametrize(
    ("find", "names"),
    [
        ({"labels": {"tier": "boot"}}, ["chain-boot-1"]),
        ({"name": "lonely"}, ["lonely"]),
        ({"name": "chain-m*"}, ["chain-miner-1", "chain-miner-2", "chain-miner-10"]),
    ],
)
def test_node_names_are_full_container_names_without_a_project(find, names):
    assert discovered_names(group(find=find)) == names


def test_one_off_compose_container_is_not_a_node():
    one_off = container("chain-miner-run-1", "miner", labels={**MINERS[0].labels, ONE_OFF: "True"})
    assert discovered_names(group(), containers=[*MINERS, one_off], project="chain") == [
        "miner-1",
        "miner-2",
        "miner-10",
    ]


def test_auto_removed_container_is_marked_as_not_restartable():
    network = Network("docker", (group(zone_from={"label": "zone"}),), place={"project": "chain"})
    engine = StubEngine(MINERS[0], container("chain-miner-3", "miner", passing=True))
    three, ten = discovery.node_infos(network, discovery.discover(engine, network))["miners"]
    assert (three.comes_back, ten.comes_back, ten.zone) == (False, True, "eu")


@pytest.mark.parametrize(
    ("containers", "message"),
    [
        ([BOOT], r"no container matches service 'miner' in project 'chain'; available: boot"),
        ([], "available: none"),
        (
            [container("chain-miner-1", "miner", state="exited", code=3)],
            r"exited \(code 3\).*'docker start chain-m",
        ),
        ([container("chain-miner-1", "miner", state="paused")], "docker unpause"),
        ([container("chain-miner-1", "miner", shares="host")], "the host: declare its listening ports"),
        (
            [MINERS[0], container("chain-miner-1", "miner", shares=f"container:{MINERS[0].id}")],
            "leave one of them out",
        ),
    ],
)
def test_missing_or_unusable_container_is_reported_with_a_fix(containers, message):
    with pytest.raises(Missing, match=message) as error:
        discovered_names(group(), containers=containers, project="chain")
    assert error.value.group == "miners"


def test_container_matching_two_groups_is_rejected():
    with pytest.raises(Missing, match="chain-miner-10 also matches the group 'miners'"):
        discovered_names(group(), group("all", find={"labels": {"zone": "eu"}}), project="chain")


def test_host_network_container_is_accepted_if_ports_are_declared():
    containers = [container("chain-miner-1", "miner", shares="host")]
    assert discovered_names(group(ports={"p2p": 7000}), containers=containers, project="chain") == ["miner-1"]


def test_each_listed_service_must_have_a_container():
    both = group(find={"service": ["miner", "boot"]})
    assert discovered_names(both, project="chain") == ["boot-1", "miner-1", "miner-2", "miner-10"]
    with pytest.raises(Missing, match="service 'boot'"):
        discovered_names(both, containers=MINERS, project="chain")
