"""Host stalls are reported, but not the delays that the nodes or the scenario cause."""

import os
import signal
import time

import pytest

from faults.agent.monitor import kernel_delays
from faults.agent.monitor.host_stalls import Reading, lost_by_starts, lost_time
from faults.agent.monitor.kernel_delays import HostDelays, KernelDelays, NodeDelays, ThreadTimes
from tests.builders.monitor_lab import Lab, possible

IDLE = HostDelays(0.0, 0.0, 0.0, 0.0)


def node(cpu_s=0.0, wait_s=0.0, housekeeping_wait_s=None, limited_s=0.0):
    housekeeping = ThreadTimes(0.1 * cpu_s, wait_s if housekeeping_wait_s is None else housekeeping_wait_s)
    return NodeDelays({7: cpu_s}, {"7": ThreadTimes(0.9 * cpu_s, wait_s), "8": housekeeping}, limited_s)


def lost_in_one_second(nodes, late_s=0.0, **host):
    before = Reading(0.0, IDLE, {f"n{i}": node() for i in range(len(nodes))})
    after = Reading(1.0, IDLE._replace(**host), {f"n{i}": one for i, one in enumerate(nodes)})
    return lost_time(before, after, late_s=late_s, node_count=len(nodes), capacity=2.0)


@pytest.mark.parametrize(
    ("nodes", "host", "cause"),
    [
        ([node(0.01, 0.9)] * 3, {}, "cpu"),
        ([node(0.01, 0.9)] * 3, {"throttled": 0.8}, "throttled"),
        ([node(0.01, 0.4, housekeeping_wait_s=0.9)] * 3, {}, "cpu"),
        ([node()] * 3, {"steal": 0.9}, "steal"),
        ([node()] * 3, {"io": 0.9}, "io"),
        ([node()] * 3, {"memory": 0.9}, "memory"),
        ([node()] * 3, {"late_s": 0.9}, "suspended"),
    ],
)
def test_a_stall_is_reported_with_its_cause(nodes, host, cause):
    assert lost_in_one_second(nodes, **host) == (pytest.approx(0.9), cause)


@pytest.mark.parametrize(
    ("nodes", "host"),
    [
        pytest.param([node(0.05, 0.2, housekeeping_wait_s=1.0)] * 3, {}, id="contention"),
        pytest.param([node(0.05, 0.9, limited_s=0.9)] * 3, {}, id="injected limit"),
        pytest.param([node(1.9, 0.9), *[node(0.02, 0.8)] * 2], {"late_s": 0.6}, id="own load"),
        pytest.param([node(0.2, 0.8), *[node(0.02, 0.05)] * 2], {}, id="one node"),
        pytest.param([node()] * 3, {"io": 0.7}, id="own writes"),
    ],
)
def test_delays_caused_by_nodes_or_injected_limits_are_not_host_stalls(nodes, host):
    assert lost_in_one_second(nodes, **host) is None


@pytest.mark.parametrize(
    ("starting", "busy_share", "lost_s"), [(["n0"], 0.05, 0.9), (["n1"], 0.05, 0.0), (["n0"], 0.9, 0.0)]
)
def test_a_starting_node_loses_its_whole_wait_unless_the_nodes_cause_it(starting, busy_share, lost_s):
    before = Reading(0.0, IDLE, {"n0": node(), "n1": node()})
    after = Reading(1.0, IDLE, {"n0": node(0.1, 0.9), "n1": node(0.02, 0.05)}, 0.0, starting)
    assert lost_by_starts(before, after, busy_share) == lost_s


@pytest.mark.parametrize(
    "files",
    [
        {"cpu.stat": "throttled_usec 2500000", "cpu.max": "50000 100000"},
        {"cpu.stat": "throttled_time 2500000000", "cpu.cfs_quota_us": "50000", "cpu.cfs_period_us": "100000"},
    ],
    ids=["v2", "v1"],
)
def test_cpu_throttling_and_quota_are_read_from_cgroup_v1_and_v2(tmp_path, files):
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    assert (KernelDelays()._throttled_s(str(tmp_path)), kernel_delays.cpu_quota(str(tmp_path))) == (2.5, 0.5)


def test_cpu_counters_are_read_for_live_processes_and_omitted_for_exited_ones():
    found = KernelDelays().node([os.getpid(), 2**22 + 1])
    assert list(found.cpu_s) == [os.getpid()]
    assert str(os.getpid()) in found.threads


@pytest.fixture
def lab():
    instance = Lab(2)
    yield instance
    instance.close()


@pytest.mark.lab
@pytest.mark.skipif(not possible(), reason="network namespaces cannot be created here")
def test_the_monitor_reports_its_own_suspension_as_a_host_stall(monitor):
    monitor.ask("observe", every=0.5, processes=True)
    stopped = time.monotonic()
    os.kill(monitor.pid, signal.SIGSTOP)
    time.sleep(1.0)
    os.kill(monitor.pid, signal.SIGCONT)
    stalls = [event for event in monitor.listen(1.0) if event["event"] == "host_stall"]
    assert any(stall["from"] < stopped + 0.5 < stall["to"] for stall in stalls)
