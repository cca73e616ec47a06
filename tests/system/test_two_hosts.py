"""End-to-end trials on two hosts: cross-host faults are verified, and moved nodes are tracked."""

from __future__ import annotations

import subprocess
import threading

import pytest

from faults.fault import NodeInfo
from runner.engine.run import RunOptions, run_scenario
from runner.engine.stop_signals import Stop
from runner.networks import drivers
from runner.scenario.loader import load
from tests.conformance.packet_probes import state_of
from tests.external_network import differences
from tests.system.conftest import wait_for
from tests.system.external_devnet import ExternalDevnet
from tests.two_hosts import EAST, TwoHosts

pytestmark = [pytest.mark.system, pytest.mark.root]

SPLIT = """
timeline:
- {name: split, at: 1s, for: 6s, partition: {sides: {odd: [n1, n3], even: rest}}}
- {name: skew, at: 2s, for: 4s, clock: {of: n4, offset: +2s}}
- {name: quiet, at: 9s, for: 3s, cut: {between: [[n1, n4], [n2, n3]], ports: p2p}}
expect:
- {name: apart, during: split, within: 3s, that: matches_model}
- {name: safe, always: [{no_conflict: finalized}, {never_back: finalized}]}
- {name: agree, after: faults, within: 20s, hold: 1s, that: {agree: finalized}}
"""
LONG = """
timeline:
- {name: split, at: 1s, for: 90s, partition: {sides: {east: [n1, n2], west: rest}}}
- {name: still, at: 1s, for: 90s, pause: n3}
"""


class Here(TwoHosts):
    """The driver of the latest run, within reach of its test."""

    latest: TwoHosts

    def _host_of(self, node: NodeInfo) -> str:
        Here.latest = self
        return super()._host_of(node)


@pytest.fixture
def network(tmp_path, monkeypatch):
    """Four independently started devnet nodes, and a driver that places them on two hosts."""
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path / "state"))
    here = drivers.DRIVERS["attach"]._replace(driver_class=f"{__name__}:Here")
    monkeypatch.setitem(drivers.DRIVERS, "attach", here)
    with ExternalDevnet(4) as external:
        yield external


def scenario(network, rest):
    loaded = load(f"seatrial: 1\nname: apart\nseed: 5\n{network.network()}{rest}")
    assert loaded.scenario, loaded.problems
    return loaded.scenario


def test_partitions_between_hosts_are_verified_and_healed(network, tmp_path):
    before = network.snapshot()
    outcome = run_scenario(
        scenario(network, SPLIT), out=tmp_path / "runs", options=RunOptions(early="decided")
    )
    assert outcome.exit_code == 0, outcome
    assert [(f.effective, f.healed) for f in outcome.verdict.faults] == [(True, True)] * 3
    assert differences(before, network.snapshot()) == []


@pytest.mark.core
def test_acknowledged_writes_are_read_back_from_nodes_on_the_other_host(network, tmp_path):
    rest = f"""
workload:
  send: {{command: [touch, {tmp_path}/$key]}}
  read: {{command: [test, -e, {tmp_path}/$key]}}
  to: n1
  rate: 4/s
timeline: [{{at: 2s, for: 3s, isolate: n4}}]
expect: [{{always: no_stale_read}}]
"""
    outcome = run_scenario(
        scenario(network, rest), out=tmp_path / "runs", options=RunOptions(allow_exec=True)
    )
    assert outcome.exit_code == 0, outcome
    [always] = outcome.verdict.expectations
    assert [(c.examined, c.required) for c in always.coverage if "pairs" in c.unit] == [(3, 3)]


def test_active_faults_are_reapplied_to_a_node_that_moves_mid_run(network, tmp_path):
    events, stop = [], Stop()
    run = threading.Thread(
        target=run_scenario,
        args=(scenario(network, LONG),),
        kwargs={"out": tmp_path / "runs", "listener": events.append, "stop": stop},
    )
    run.start()
    old = network.netns["n3"]
    try:
        wait_for(lambda: [e for e in events if e["event"] == "paused"], 60, "the faults")
        apart = network.reach()
        network.netns["n3"] = f"{old}-there"
        network.addresses["n3"] = [network.addresses["n3"][0] + "0"]
        network.replace_namespace("n3", wait=False)
        Here.latest.link.move("n3", EAST, {"name": "n3", "find": {"netns": network.netns["n3"]}, "ports": {}})
        (location,) = wait_for(
            lambda: [
                e for e in events if e["event"] == "place" and e.get("host") == EAST and e.get("leaked_s")
            ],
            60,
            "its new place",
        )
        assert location["node"] == "n3"
        assert network.reach() == apart
        assert state_of([network.pids["n3"]]) == "stopped"
        model = [e for e in events if e["event"] == "model"]
        assert len(model) == 1, "it is no change of the model"
    finally:
        stop.ask("the test is over")
        run.join(60)
        subprocess.run(["ip", "netns", "del", old], check=False)
    assert network.reach() == network.everything()
