"""Multi-host behaviour: cross-host observation, and nodes that move between hosts."""

from __future__ import annotations

import os
import signal
import subprocess
import time
from contextlib import suppress
from pathlib import Path

import pytest

from faults.model import LinkCondition, NodeStatus, Status
from runner.networks.agents.link import LinkError
from tests.two_hosts import EAST

pytestmark = [
    pytest.mark.root,
    pytest.mark.parametrize("bench", ["tests.conformance.two_hosts_bench:TwoHostsBench"], indirect=True),
]
SLACK_S = 2.0
"""How late a busy machine may be. Clocks that are taken for each other are a quarter of an hour apart."""


def halves(session, bench):
    """A partition that runs between the hosts."""
    left, right = bench.names[:2], bench.names[2:]
    return session.healthy.with_cut(left, right).with_cut(right, left)


def test_cross_host_heartbeats_timestamp_a_partition_on_the_runners_clock(session, bench):
    pairs = [["n1", "n3"], ["n4", "n2"], ["n1", "n2"]]
    session.driver.link.request("watch", monitor=True, pairs=pairs)
    for pair in pairs:
        session.event("beat", pair=pair, through=True)
    began = session.change(halves(session, bench))
    for pair in pairs[:2]:
        since = session.event("beat", pair=pair, through=False)["since"]
        assert -0.2 < since - began["at"] < SLACK_S
    healed = session.change(session.healthy)
    for pair in pairs[:2]:
        since = session.event("beat", pair=pair, through=True)["since"]
        assert -0.2 < since - healed["at"] < SLACK_S
    assert not [e for e in session.events if e["event"] == "beat"]


def monitor_pid(daemon):
    """The process with which an agent observes."""
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with suppress(OSError):
            stat = Path(f"/proc/{pid}/stat").read_text()
            if "(seatrial-mon)" in stat and int(stat.rpartition(")")[2].split()[1]) == daemon:
                return int(pid)
    raise AssertionError(f"process {daemon} has no monitor process")


def test_stalled_monitor_on_one_host_is_not_mistaken_for_a_cut(session):
    pairs = [["n1", "n3"], ["n3", "n1"]]
    session.driver.link.request("watch", monitor=True, pairs=pairs)
    for pair in pairs:
        session.event("beat", pair=pair, through=True)
    monitor = monitor_pid(session.driver.agent_pid)
    os.kill(monitor, signal.SIGSTOP)
    try:
        time.sleep(2.0)
    finally:
        os.kill(monitor, signal.SIGCONT)
    session.event("blind", host=EAST)
    until = time.monotonic() + 2.0
    while time.monotonic() < until:
        session.pump()
    assert not [e for e in session.events if e["event"] == "beat"]


def swept(session):
    """Return the reachable pairs from a simultaneous scan on both hosts."""
    found = []

    def together():
        with suppress(LinkError):
            found.append(session.driver.link.request("sweep", monitor=True)["reach"])
        return found

    session.until(together, "the hosts sweep at one moment", 60)
    blocks, cut = found[0]["blocks"], found[0]["cut"]
    lost = {(a, b) for i, j in cut for a in blocks[i] for b in blocks[j]}
    return {(a, b) for a in session.bench.names for b in session.bench.names if a != b} - lost


def test_reachability_scan_merges_the_results_of_both_hosts(session, bench):
    assert swept(session) == bench.reach()
    model = session.healthy.with_cut(["n1"], ["n3", "n2"]).with_cut(["n4"], ["n2"])
    session.change(model)
    assert swept(session) == bench.reach() != set()


def test_node_that_moves_to_another_host_stays_partitioned(sessions, bench):
    session = sessions(lease_s=100)  # nothing renews the lease while the node is being replaced
    network, link = bench.made_by_hand, session.driver.link
    session.change(halves(session, bench))
    apart = bench.reach()
    before = network.netns["n3"]
    network.netns["n3"] = f"{before}-again"
    network.addresses["n3"] = [network.addresses["n3"][0] + "0"]
    try:
        network.replace_namespace("n3")
        assert bench.reach() != apart, "the new namespace has not been discovered yet"
        described = {"name": "n3", "find": {"netns": network.netns["n3"]}, "ports": {}}
        location = link.move("n3", EAST, described)
        assert (link.host_of("n3"), location["addresses"]) == (EAST, network.addresses["n3"])
        session.until(lambda: bench.reach() == apart, "it is cut from the others again")
        assert session.event("moved", node="n3")["host"] == EAST
        session.change(halves(session, bench).with_status(["n3"], NodeStatus(Status.PAUSED)))
        session.until(lambda: bench.state("n3") == "stopped", "it is paused by its new host")
        all_pairs = {(a, b) for a in bench.names for b in bench.names if a != b}
        session.change(session.healthy.with_cut(["n3"], ["n4"]))
        session.until(lambda: bench.reach() == all_pairs - {("n3", "n4")}, "its new address is known there")
        session.change(session.healthy)
        assert bench.reach() == all_pairs
        assert session.close() == []
    finally:
        subprocess.run(["ip", "netns", "del", before], check=False)


def test_a_link_between_hosts_is_measured_by_round_trip(session):
    """The hosts' clocks are a quarter of an hour apart."""
    slow = session.healthy.with_link(["n1"], ["n3"], LinkCondition(delay_s=0.1))
    session.change(slow.with_link(["n2"], ["n3"], LinkCondition(loss=1.0)))
    fields = {"pairs": [["n1", "n3"], ["n2", "n3"]], "count": 40, "over": 0.4, "wait": 1.0}
    pairs = session.driver.link.request("measure", monitor=True, meanwhile=session.renew_in_time, **fields)[
        "pairs"
    ]
    assert (pairs["n2 n3"]["sent"], pairs["n2 n3"]["received"]) == (40, 0)
    assert pairs["n1 n3"]["round_trip"]
    assert pairs["n1 n3"]["received"] > 0
    least_s = pairs["n1 n3"]["delay_s"]["min"]
    assert least_s is None or 0.099 <= least_s < 0.1 + SLACK_S  # None: the machine was too busy
