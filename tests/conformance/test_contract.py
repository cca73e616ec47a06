"""The contract of every driver, checked by external observation rather than agent reports alone."""

from __future__ import annotations

import time

import pytest

from faults.agent.monitor.usage.meter import Usage
from faults.conditions.ports import PortCut
from faults.model import ClockCondition, NodeStatus, Status
from runner.networks.base import Held
from tests.conformance.conftest import on
from tests.conformance.docker_bench import DockerBench

SLACK_S = 1.0
"""How late a busy machine may be; being early is never forgiven."""


def cut(session, sources, targets):
    return session.healthy.with_cut(sources, targets)


def ordered_pairs(bench):
    return {(a, b) for a in bench.names for b in bench.names if a != b}


# --- node discovery


def test_nodes_are_listed_before_the_driver_is_opened(bench):
    driver = bench.driver()
    assert tuple(n.name for n in driver.nodes) == tuple(bench.names)
    assert [n.index for n in driver.nodes] == list(range(1, len(bench.names) + 1))
    assert driver.close() == [], "closing what was never opened"


def test_node_names_and_addresses_are_stable_during_a_run(bench, sessions):
    session = sessions(start=False)
    addresses = {n.name: n.address for n in session.driver.nodes}
    assert tuple(addresses) == tuple(bench.names)
    assert len({*addresses.values()} - {""}) == len(addresses)
    session.start()
    session.change(cut(session, bench.names[:1], bench.names[1:]))
    session.change(session.healthy)
    assert {n.name: n.address for n in session.driver.nodes} == addresses


def test_opening_a_driver_does_not_change_the_network(bench, sessions):
    before = bench.footprint()
    session = sessions(start=False)
    assert bench.footprint() == before
    assert session.close() == []
    assert bench.footprint() == before


def test_driver_lists_at_least_one_process_for_every_node(session, bench):
    members = session.driver.link.request("members", nodes=list(bench.names))
    assert set(members) == set(bench.names)
    assert all(members.values())


# --- cuts


def test_cut_blocks_exactly_the_specified_links(session, bench):
    assert bench.reach() == ordered_pairs(bench)
    a, b, *others = bench.names
    session.change(cut(session, [a], [b, others[-1]]))
    assert bench.reach() == ordered_pairs(bench) - {(a, b), (a, others[-1])}


def test_partition_blocks_both_directions_until_healed(session, bench):
    left, right = bench.names[:2], bench.names[2:]
    session.change(cut(session, left, right).with_cut(right, left))
    between = {(a, b) for a in left for b in right} | {(b, a) for a in left for b in right}
    assert bench.reach() == ordered_pairs(bench) - between
    session.change(session.healthy)
    assert bench.reach() == ordered_pairs(bench)


def test_new_fault_state_replaces_the_previous_one(session, bench):
    a, b, c, *_ = bench.names
    session.change(cut(session, [a], [b]))
    session.change(cut(session, [b], [c]))
    assert bench.reach() == ordered_pairs(bench) - {(b, c)}


def test_new_fault_change_replaces_a_scheduled_change_that_has_not_been_applied_yet(session, bench):
    a, b, *_ = bench.names
    session.send(cut(session, [a], [b]), time.monotonic() + 30)
    session.change(session.healthy)
    assert bench.reach() == ordered_pairs(bench)


@pytest.mark.can("ports")
def test_port_cut_blocks_only_the_selected_ports(bench, sessions):
    """Established connections stall in the cut direction; new connections need both directions."""
    session = sessions(lease_s=30)
    a, b, *_ = bench.names
    left, right = bench.names[:2], bench.names[2:]
    all_pairs, gossip = ordered_pairs(bench), PortCut.of(["p2p"])
    with bench.streams("p2p") as p2p, bench.streams("api") as api:
        assert p2p.heard() == api.heard() == all_pairs
        session.change(session.healthy.with_links([a], [b], gossip))
        assert p2p.heard() == all_pairs - {(a, b)}
        assert p2p.made() == all_pairs - {(a, b), (b, a)}
        session.change(session.healthy.with_links(left, right, gossip).with_links(right, left, gossip))
        inside = {(x, y) for x, y in all_pairs if (x in left) == (y in left)}
        session.until(lambda: p2p.heard() == inside, "what stood still goes on, and the halves are apart")
        assert p2p.made() == inside
        assert api.heard() == api.made() == bench.reach() == all_pairs
        session.change(session.healthy)
        session.until(lambda: p2p.heard() == all_pairs, "what stood still goes on")
        assert p2p.made() == all_pairs


@pytest.mark.can("ports")
def test_udp_traffic_is_reported_only_for_links_that_are_not_cut(bench, sessions):
    session = sessions(lease_s=30)
    a, b, *_ = bench.names
    session.change(cut(session, [a], [b]))
    session.driver.link.request("observe", monitor=True, every=0.5, sockets=True, udp={})
    while session.event("sample").get("udp") != {name: [] for name in bench.names}:
        pass
    assert bench.reach() == ordered_pairs(bench) - {(a, b)}

    def observed():
        reports = (event.get("udp", {}) for event in session.events)
        return {
            (x, y)
            for report in reports
            for y, senders in report.items()
            if isinstance(senders, list)
            for x in senders
        }

    session.until(
        lambda: observed() == ordered_pairs(bench) - {(a, b)}, "exactly the open pairs are reported"
    )


# --- processes and clocks


@on("local", "attach", "docker", "kubernetes", "two-hosts", "ssh", "containers-over-ssh")
def test_the_resources_and_usage_of_every_node_are_sampled(bench, sessions):
    session = sessions(lease_s=30)
    logs = {name: str(log) for name in bench.names if (log := session.driver.log_of(name))}
    session.driver.link.request("tail", monitor=True, files=logs, patterns={})
    session.driver.link.request("observe", monitor=True, every=0.5, processes=True, sockets=True)
    driver = session.driver.network.driver
    has_folder = session.driver.data_of(bench.names[0]) or isinstance(bench, DockerBench)

    def latest(key):
        rows = {name: row for event in session.events for name, row in event.get(key, {}).items()}
        return [rows.get(name) or () for name in bench.names]

    def is_measured(used):
        is_known = used.cpu_time and used.bytes_sent and used.log_size is not None
        if driver == "kubernetes":  # the test cluster's disks are in memory, so no writes are counted
            return is_known and used.disk_usage == 0 and (used.disk_written is None or not bench.pods.own)
        return is_known and used.disk_written is not None and used.disk_usage == (0 if has_folder else None)

    session.until(lambda: all(row and all(row) for row in latest("resources")), "every node has resources")
    with bench.streams("p2p") as p2p:
        p2p.heard()
        session.until(lambda: all(is_measured(Usage(*row)) for row in latest("usage")), "all have usage")


@pytest.mark.can("pause")
def test_paused_node_stops_and_resumes_on_heal(session, bench):
    one, other, *_ = bench.names
    session.change(session.healthy.with_status([one], NodeStatus(Status.PAUSED)))
    session.until(lambda: bench.state(one) == "stopped", f"{one} stands still")
    assert bench.state(other) == "running"
    assert session.event("paused", node=one)["pids"]
    session.change(session.healthy)
    session.until(lambda: bench.state(one) == "running", f"{one} goes on")


@pytest.mark.can("kill")
def test_killed_node_stays_down_and_restarts_on_heal(session, bench):
    one, other, *_ = bench.names
    session.change(session.healthy.with_status([one], NodeStatus(Status.DOWN)))
    session.until(lambda: bench.state(one) == "gone", f"{one} is down")
    assert session.event("down", node=one)["gone"]
    assert bench.state(other) == "running"
    session.change(session.healthy)
    session.until(lambda: bench.state(one) == "running", f"{one} was started again")
    session.event("started", node=one)


@pytest.mark.can("clock")
def test_clock_is_skewed_by_the_requested_offset_and_restored(session, bench):
    one, other, *_ = bench.names
    session.change(session.healthy.with_clock(one, ClockCondition(offset_s=40.0)))
    session.until(lambda: abs(bench.clock_error(one) - 40.0) < 0.5, "the clock is wrong")
    assert abs(bench.clock_error(other)) < 0.5
    session.change(session.healthy)
    session.until(lambda: abs(bench.clock_error(one)) < 0.5, "the clock is right again")


# --- moments


def test_timestamps_use_the_runners_clock_within_the_stated_error(session, bench):
    a, b, *_ = bench.names
    before = time.monotonic()
    began = session.change(cut(session, [a], [b]), ahead_s=0.5)
    after = time.monotonic()
    error = max(c["error_s"] for c in session.driver.link.clocks().values())
    assert error < 0.1
    assert abs(began["asked"] - began["wanted"]) <= 2 * error + 1e-4
    assert began["wanted"] - 2 * error - 1e-4 <= began["at"] <= began["done"]
    assert before <= began["at"] <= after + error
    assert began["at"] - began["wanted"] < SLACK_S


def test_change_start_event_reports_the_earliest_start_and_latest_finish_of_all_hosts(session, bench):
    left, right = bench.names[:2], bench.names[2:]
    began = session.change(cut(session, left, right).with_cut(right, left))
    assert set(began["hosts"]) == set(session.driver.link.clocks())
    assert began["at"] == min(h["at"] for h in began["hosts"].values())
    assert began["done"] == max(h["done"] for h in began["hosts"].values())


def test_events_include_their_host_and_raw_timestamp(session, bench):
    began = session.change(cut(session, bench.names[:1], bench.names[1:2]))
    for name, clock in session.driver.link.clocks().items():
        host_report = began["hosts"][name]
        assert abs(host_report["raw"] - clock["offset_s"] - host_report["at"]) <= 2 * clock["error_s"] + 1e-4


# --- the end


def test_closing_a_driver_restores_the_original_state(bench, sessions):
    before = bench.footprint()
    session = sessions()
    model = cut(session, bench.names[:2], bench.names[2:])
    if "pause" in bench.can:
        model = model.with_status(bench.names[:1], NodeStatus(Status.PAUSED))
    if "clock" in bench.can:
        model = model.with_clock(bench.names[1], ClockCondition(offset_s=-20.0))
    session.change(model)
    assert session.close() == []
    assert bench.footprint() == before
    assert session.close() == [], "closing twice"


@pytest.mark.can("daemon")
def test_faults_heal_automatically_when_the_lease_expires(bench, sessions):
    before = bench.footprint()
    session = sessions(lease_s=1.5)
    session.change(cut(session, bench.names[:2], bench.names[2:]))
    session.silent = True
    renewed = time.monotonic()
    session.event("lease", within_s=10)
    assert time.monotonic() - renewed > 0.5, "the lease was over before its time"
    session.until(lambda: bench.reach() == ordered_pairs(bench), "all is healed")
    session.until(lambda: bench.footprint() == before, "nothing is left")


def test_renewing_the_lease_keeps_faults_active(bench, sessions):
    session = sessions(lease_s=1.5)
    a, b, *_ = bench.names
    session.change(cut(session, [a], [b]))
    until = time.monotonic() + 3.5
    while time.monotonic() < until:
        session.pump()
    assert bench.reach() == ordered_pairs(bench) - {(a, b)}
    assert not [e for e in session.events if e["event"] == "lease"]


@pytest.mark.can("daemon")
def test_agent_disconnect_shorter_than_the_lease_does_not_disturb_faults(bench, sessions):
    session = sessions(lease_s=15.0)
    a, b, c, *_ = bench.names
    session.change(cut(session, [a], [b]))
    session.send(cut(session, [b], [c]), time.monotonic() + 1.0)
    session.silent = True  # what the engine does while a pipe is cut
    bench.hinder(True)
    bench.cut()
    session.event("link", back=None)
    time.sleep(1.5)
    assert bench.reach() == ordered_pairs(bench) - {(b, c)}, "the agent keeps the moment by itself"
    bench.hinder(False)
    hosts = len(session.driver.link.clocks())
    for _ in range(hosts):
        session.until(lambda: any(e["event"] == "link" for e in session.events), "the pipe is back")
        assert session.event("link")["back"] is not None or hosts > 1
    session.event("began", key="c2")  # the event is still delivered
    session.silent = False
    session.until(lambda: not session.driver.link.awaited, "all can be asked again")
    session.change(session.healthy)
    assert bench.reach() == ordered_pairs(bench)


@pytest.mark.can("daemon")
def test_agent_disconnect_longer_than_the_lease_is_reported_and_heals_faults(bench, sessions):
    before = bench.footprint()
    session = sessions(lease_s=1.5)
    session.change(cut(session, bench.names[:2], bench.names[2:]))
    session.silent = True
    bench.hinder(True)
    bench.cut()
    assert "lease" in session.event("gone", within_s=15)["why"]
    session.until(lambda: bench.footprint() == before, "all is healed without us")
    bench.hinder(False)
    assert session.close() == []


@pytest.mark.can("held")
def test_second_run_is_refused_with_the_name_of_the_lock_holder(bench, sessions):
    session = sessions(run="first-run", lease_s=15.0)  # a busy machine takes its time for the second
    a, b, *_ = bench.names
    session.change(cut(session, [a], [b]))
    with pytest.raises(Held, match="first-run"):
        sessions(run="second-run")
    assert bench.reach() == ordered_pairs(bench) - {(a, b)}, "the refused run changed something"
    session.close()
    again = sessions(run="third-run")
    again.change(cut(again, [b], [a]))
    assert bench.reach() == ordered_pairs(bench) - {(b, a)}
