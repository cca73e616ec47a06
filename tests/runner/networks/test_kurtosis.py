"""Discovery of a Kurtosis enclave's services, with a fake Docker engine."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import pytest

from runner.engine.observe.queries import build_queries
from runner.networks.base import describe_nodes
from runner.networks.description import Ready
from runner.networks.docker import discovery
from runner.networks.docker.engine import Container
from runner.networks.readiness import unready
from runner.plan.planner import make
from runner.plan.render.estimate import estimate
from runner.scenario import load
from tests.builders.enclaves import participants, service

BEACONS = ["teku", "prysm", "lighthouse", "lighthouse"]
SHIPPED = Path(__file__).resolve().parents[3] / "scenarios" / "ethereum"
API = {"http": "/", "ports": {"http": 5052}, "facts": {"height": "slot"}}


def survey_of(services):
    containers = [Container(name, name, labels, "running") for name, labels in services]
    engine = SimpleNamespace(containers=lambda keys: [c for c in containers if set(keys) <= c.labels.keys()])
    return lambda network, folder: discovery.node_infos(network, discovery.discover(engine, network))


def loaded(services=None, *, cl=None, **settings):
    if services is None:
        services = [*participants("one", BEACONS), service("one", "dora"), *participants("two", ["prysm"])]
    groups = [
        {"group": "el", "find": {"name": "el-*"}},
        {"group": "cl", "find": {"labels": {"ethereum-package.client-type": "beacon"}}, **(cl or {})},
        {"group": "vc", "find": {"labels": {"ethereum-package.client-type": "validator"}}},
    ]
    network = {
        "driver": "docker",
        "enclave": "one",
        "participants": {"of": ["el", "cl", "vc"], "label": "ethereum-package.node-index"},
        "nodes": groups,
        **settings,
    }
    document = {"seatrial": 2, "name": "s", "network": network, "expect": [{"always": "no_crash"}]}
    document["timeline"] = [{"at": "1s", "for": "5s", "partition": "halves"}]
    return load(document, file="s", survey=survey_of(services))


def nodes_of(result):
    assert result.scenario is not None, [str(problem) for problem in result.problems]
    return describe_nodes(result.scenario.network)


def test_enclave_services_become_nodes_whose_names_do_not_depend_on_the_enclave():
    names = [node.name for node in nodes_of(loaded())]
    assert names[3:6] == ["el-4-geth-lighthouse", "cl-1-teku-geth", "cl-2-prysm-geth"]
    assert len(names) == 11
    assert [node.name for node in nodes_of(loaded(participants("new", BEACONS), enclave="new"))] == names


def test_a_service_is_found_by_its_exact_name():
    found = nodes_of(loaded(cl={"find": {"name": "cl-2-prysm-geth"}}))
    assert [node.name for node in found if node.group == "cl"] == ["cl-2-prysm-geth"]


@pytest.mark.parametrize("count", [4, 12])
def test_each_node_is_assigned_to_the_participant_whose_number_is_in_the_service_name(count):
    """The package counts only validator clients in their ``node-index``, and Teku has none."""
    found = nodes_of(loaded(participants("one", (BEACONS * 3)[:count])))
    assert [node.participant for node in found] == [str(int(node.name.split("-")[1])) for node in found]


@pytest.mark.parametrize(("declared", "ports"), [({}, [4000, 3500, 4000, 4000]), ({"http": 80}, [80] * 4)])
def test_each_beacon_node_is_queried_on_its_own_port(declared, ports):
    scenario = loaded(cl={"observe": API, "ports": declared}).scenario
    queries = build_queries(scenario, scenario.network.groups[1].members)
    assert [own[0].observer.port for own in queries.values()] == ports


@pytest.mark.parametrize(("port", "waiting"), [("$port_http", 3), ("$port_missing", 4)])
def test_a_readiness_check_uses_each_nodes_own_port(port, waiting):
    def request(do, *, gets, **_):
        return {get["key"]: {"status": 200 if get["port"] == 3500 else 404} for get in gets}

    network = loaded().scenario.network
    driver = SimpleNamespace(
        network=network, nodes=describe_nodes(network), link=SimpleNamespace(request=request)
    )
    names = list(network.groups[1].members)
    assert len(unready(driver, Ready(http=f"http://$address:{port}/"), names, {})) == waiting


@pytest.mark.parametrize(
    ("changes", "hint"),
    [
        ({"enclave": "three"}, "enclave 'three'; available: one, two"),
        ({"services": []}, "kurtosis enclave ls"),
        ({"services": [("el-1", {"com.kurtosistech.enclave-id": "e"})]}, "1.19"),
        ({"cl": {"find": {"name": "beacon"}}}, "in enclave 'one'; available: cl-1-teku-geth, "),
        ({"project": "chain"}, "remove one"),
    ],
)
def test_invalid_enclave_settings_give_one_error_with_a_remedy(changes, hint):
    (problem,) = loaded(**changes).problems
    assert hint in str(problem)


@pytest.mark.parametrize(
    "name", sorted(p.name for p in SHIPPED.glob("*.yaml") if "\nnetwork: network.yaml" in p.read_text())
)
def test_ethereum_scenarios_can_be_planned_with_the_kurtosis_network_file(name):
    survey = survey_of(participants("devnet", BEACONS))
    sets = ["network.disposable=true"] if name == "full-restart.yaml" else []
    result = load(SHIPPED / name, network=SHIPPED / "kurtosis.yaml", survey=survey, sets=sets)
    nodes = nodes_of(result)
    assert estimate(make(result.scenario, nodes, 1)).plan.open_steps == ()
