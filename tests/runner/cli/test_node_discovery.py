"""Which commands perform node discovery, and how they report its failures."""

import json

import pytest

from faults.fault import NodeInfo
from runner.networks import drivers
from runner.networks.base import NetworkError
from runner.records.run_directory import RunDirectory
from runner.scenario import load
from tests.runner.cli.valid_scenario import GOOD

PODS = "driver: kubernetes\nnamespace: chain\nnodes: {group: miners, find: {labels: {app: miner}}}\n"


@pytest.fixture
def discoveries(folder, monkeypatch):
    """Write a network file that needs discovery, and record each discovery."""
    (folder / "pods.yaml").write_text(PODS)
    times = []

    def survey(network, *, folder):
        times.append(network.driver)
        return {"miners": [NodeInfo(f"miner-{i}", "miners", 0) for i in range(6)]}

    monkeypatch.setattr(drivers, "survey", survey)
    return times


def test_check_does_not_run_discovery(call, discoveries):
    done = call("check", "good.yaml", "--network", "pods.yaml")
    counts = "1 fault, 1 expectation, 3 standard checks"
    assert done.output == f"good.yaml: ok (nodes discovered at run time, {counts})\n"
    assert not discoveries


def test_plan_command_runs_discovery_and_lists_the_discovered_nodes(call, discoveries):
    done = call("plan", "good.yaml", "--network", "pods.yaml", "--seed", 3, "--json")
    assert discoveries == ["kubernetes"]
    assert json.loads(done.stdout)["nodes"] == [f"miner-{i}" for i in range(6)]


def test_unreachable_cluster_exits_with_4(call, discoveries, monkeypatch):
    def silent(network, *, folder):
        raise NetworkError("no cluster answers")

    monkeypatch.setattr(drivers, "survey", silent)
    done = call("run", "good.yaml", "--network", "pods.yaml")
    assert (done.exit_code, done.stdout) == (4, "")
    assert "no cluster answers" in done.stderr


def test_unknown_node_name_passes_check_but_fails_run_after_discovery(call, discoveries, folder):
    (folder / "wrong.yaml").write_text(GOOD.replace("partition: halves", "isolate: miner-9"))
    assert call("check", "wrong.yaml", "--network", "pods.yaml").exit_code == 0
    done = call("run", "wrong.yaml", "--network", "pods.yaml")
    assert done.exit_code == 2
    assert done.stderr.startswith("wrong.yaml:6:")
    assert "no node, group or step 'miner-9'" in done.stderr


def test_judge_uses_the_recorded_nodes_without_discovery(call, discoveries, folder):
    loaded = load(folder / "good.yaml", network=folder / "pods.yaml", survey=drivers.survey)
    run = RunDirectory.create(folder / "runs", "pair")
    run.write_scenario(loaded.scenario)
    run.journal.write_text('{"t": 0.0, "event": "run", "schema": 0}\n')
    discoveries.clear()
    text = GOOD.replace("{driver: local, nodes: {count: 4, use: devnet}}", "pods.yaml")
    (folder / "other.yaml").write_text(text.replace("that: connected", "that: {up: {of: miner-9}}"))
    done = call("judge", run.path, "--scenario", "other.yaml")
    assert (done.exit_code, discoveries) == (2, [])
    assert "no node, group or step 'miner-9'; did you mean 'miner-" in done.stderr
