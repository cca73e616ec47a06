"""Detects host stalls: times in which the host did not let the nodes run.

A freeze shows as lateness of this process's own timer. Starvation shows in the kernel's counters, which are
read once a second for a few nodes, so that the cost does not depend on the size of the network.

The ``cause`` of a ``host_stall`` event is ``suspended``, ``cpu``, ``throttled``, ``steal``, ``io``,
``memory``, or ``start`` for a restarted node's own wait for a CPU. The events' intervals may overlap.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from math import ceil, inf
from time import CLOCK_BOOTTIME, clock_gettime, monotonic, process_time
from typing import Any, NamedTuple

from faults.agent.kernel.cgroup_hierarchies import read
from faults.agent.monitor.kernel_delays import HostDelays, KernelDelays, NodeDelays, ThreadTimes
from faults.agent.monitor.process_state import known_processes
from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.worker.node_registry import WatchedNodes

TICK_S = 0.1
PERIOD_S = 1.0
FREEZE_S = 0.25
"""The least lateness that is reported."""
STARVED = 0.5
"""The least fraction of a period that must be lost to be reported."""
WORKERS_WAIT = 0.3
"""The least fraction of a period that a starved node's threads wait, as a mean weighted by their work."""
BLOCKED = 0.9
"""The least fraction that I/O or memory pressure must take, of which a node's writes can cause much."""
STARTING_S = 30.0
"""How long after its restart a node's own wait counts: start-up alone may need much CPU time."""
SAMPLED_STARTS = 3
SAMPLED_NODES = 7
MAX_PROCESSES = 8
"""The most processes of one node that are read."""
RESAMPLE_S = 5.0
"""How often the sampled nodes of a large network are chosen again."""


class Reading(NamedTuple):
    """The counters at one monotonic time."""

    at: float
    host: HostDelays
    nodes: Mapping[str, NodeDelays]
    own_wait_s: float = 0.0
    """The monitor process's run-queue delay."""
    starting: Collection[str] = ()


def lost_time(
    before: Reading, after: Reading, *, late_s: float, node_count: int, capacity: float
) -> tuple[float, str] | None:
    """Return for how many seconds the host kept the nodes from running between two readings, and why.

    Return None if the time is too short to count as a stall.

    There are two signs of a stall: delays in the kernel's counters, and the lateness of this process's own
    timer (``late_s``). The larger one is the lost time. But it is limited to the time in which the nodes did
    not keep all CPUs busy themselves, because their own load is not the host's fault.

    ``capacity`` is the number of usable cores. The readings cover a sample of the ``node_count`` running
    nodes.
    """
    elapsed_s = after.at - before.at
    host_delays = HostDelays(*(later - earlier for earlier, later in zip(before.host, after.host)))
    node_readings = [
        (before.nodes[name], latest) for name, latest in after.nodes.items() if name in before.nodes
    ]
    waited_s = _median_wait_s(node_readings, elapsed_s)
    not_busy_s = elapsed_s - _busy_s(node_readings, node_count, capacity)
    delays = _delays_by_cause(host_delays, waited_s, elapsed_s)
    cause = max(delays, key=delays.__getitem__)
    lost_s = min(max(delays[cause], late_s), not_busy_s)
    # A stall must reach both a minimum duration and a minimum fraction of the period.
    if lost_s < max(FREEZE_S, STARVED * elapsed_s):
        return None
    # If no counter explains the lateness, this process either waited for a CPU or was suspended.
    if delays[cause] < late_s / 4:
        own_cpu_wait_s = after.own_wait_s - before.own_wait_s
        cause = "cpu" if own_cpu_wait_s >= late_s / 2 else "suspended"
    return lost_s, cause


def lost_by_starts(before: Reading, after: Reading, busy_share: float) -> float:
    """Return the longest CPU wait of a starting node that the nodes' own load does not explain, or 0."""
    elapsed_s = after.at - before.at
    starting = before.nodes.keys() & after.nodes.keys() & set(after.starting)
    waits = (_median_wait_s([(before.nodes[name], after.nodes[name])], elapsed_s) for name in starting)
    lost_s = min(max(waits, default=0.0), (1 - busy_share) * elapsed_s)
    return lost_s if lost_s >= WORKERS_WAIT * max(elapsed_s, PERIOD_S / 2) else 0.0


def _age_s(pid: int) -> float:
    fields = read(f"/proc/{pid}/stat").rpartition(")")[2].split()
    return clock_gettime(CLOCK_BOOTTIME) - int(fields[19]) / os.sysconf("SC_CLK_TCK") if fields else 0.0


def _used_s(before: NodeDelays, after: NodeDelays) -> float:
    """Return the CPU time that a node's processes used between two readings."""
    return sum(max(0.0, cpu_s - before.cpu_s.get(pid, cpu_s)) for pid, cpu_s in after.cpu_s.items())


def _busy_s(
    node_readings: Sequence[tuple[NodeDelays, NodeDelays]], node_count: int, capacity: float
) -> float:
    """Estimate for how many seconds ``node_count`` nodes kept all ``capacity`` cores busy.

    ``node_readings`` has the (earlier, later) counters of a sample of those nodes.
    """
    sampled_used_s = sum(_used_s(earlier, later) for earlier, later in node_readings)
    used_s = sampled_used_s * node_count / max(1, len(node_readings))
    return used_s / capacity


def _median_wait_s(node_readings: Sequence[tuple[NodeDelays, NodeDelays]], elapsed_s: float) -> float:
    """Return the median time that the nodes waited for a CPU, from each node's (earlier, later) counters."""
    # Leave out the nodes that their own cgroups throttled (``limited_s`` has grown).
    waits = [
        _waited_s(earlier, later, elapsed_s)
        for earlier, later in node_readings
        if later.limited_s <= earlier.limited_s
    ]
    waits = [wait_s for wait_s in waits if wait_s]  # a paused node does not wait
    return sorted(waits)[len(waits) // 2] if waits else 0.0


def _delays_by_cause(host_delays: HostDelays, waited_s: float, elapsed_s: float) -> dict[str, float]:
    """Return the seconds of delay that each possible cause of a stall explains in a period of ``elapsed_s``.

    ``host_delays`` has the increase of the host's counters, and ``waited_s`` the nodes' median CPU wait.
    """
    delays = {"cpu": waited_s, "throttled": host_delays.throttled, "steal": host_delays.steal}
    # Throttled tasks wait on the run queue, so considerable throttling is taken as the cause of that wait.
    if host_delays.throttled >= waited_s / 4:
        delays |= {"cpu": 0.0, "throttled": max(host_delays.throttled, waited_s)}
    # I/O and memory pressure count only if they took nearly the whole period.
    for cause, pressure_s in (("io", host_delays.io), ("memory", host_delays.memory)):
        if pressure_s >= BLOCKED * elapsed_s:
            delays[cause] = pressure_s
    return delays


def _waited_s(before: NodeDelays, after: NodeDelays, elapsed_s: float) -> float:
    """Return how long a node waited for a CPU between two readings that are ``elapsed_s`` apart.

    Each thread has its own waiting time. The longest one alone can mislead: a runtime's housekeeping thread
    wakes so often that it always waits on a busy host.

    So first take the mean waiting time, weighted by CPU time, which reflects the threads that did the work.
    If that mean is at least the fraction ``WORKERS_WAIT`` of the period, the node was really starved, and the
    longest waiting time is returned. Otherwise the mean is returned.
    """
    thread_readings = [
        (before.threads[name], latest) for name, latest in after.threads.items() if name in before.threads
    ]
    # (CPU time, waiting time) of each thread that ran in the period.
    times = [
        (later.ran_s - earlier.ran_s, later.waited_s - earlier.waited_s)
        for earlier, later in thread_readings
        if later.ran_s > earlier.ran_s
    ]
    if not times:
        return 0.0
    weighted_mean_s = sum(ran * waited for ran, waited in times) / sum(ran for ran, _ in times)
    workers_waited = weighted_mean_s >= WORKERS_WAIT * elapsed_s
    return max(waited for _, waited in times) if workers_waited else weighted_mean_s


def _with_descendants(pids: Sequence[int]) -> list[int]:
    """Return the PIDs and their descendants, breadth first, up to ``MAX_PROCESSES`` in total.

    Descendants matter because a node's oldest process may only be a wrapper.
    """
    with_descendants = list(pids[:MAX_PROCESSES])
    for pid in with_descendants:  # also visits the children that the loop appends
        children = [int(child) for child in read(f"/proc/{pid}/task/{pid}/children").split()]
        new_children = [child for child in children if child not in with_descendants]
        with_descendants += new_children[: MAX_PROCESSES - len(with_descendants)]
    return with_descendants


class HostStallDetector:
    """Emits a ``host_stall`` event for each freeze, and for each period that was mostly lost."""

    def __init__(
        self, loop: MonitorLoop, nodes: WatchedNodes, emit: Callable[[dict[str, Any]], None]
    ) -> None:
        self._loop, self._nodes, self._emit = loop, nodes, emit
        self._kernel_delays = KernelDelays()
        self._capacity = self._kernel_delays.capacity()
        """The number of usable cores."""
        self._sampled: Mapping[str, Sequence[int]] = {}
        """The PIDs of each node whose kernel counters are read."""
        self._started: dict[str, tuple[int, float]] = {}
        """Node → its first PID, and when that replaced another."""
        self._node_count = 0
        self._busy_share = 0.0
        """The fraction of the last period in which the nodes kept all cores busy."""
        self._resample_at = 0.0
        self._reading: Reading | None = None
        self._last_tick_at = self._cpu_time_at_tick = 0.0

    def start(self) -> None:
        """Begin to watch the host, unless that is already being done."""
        if self._reading is None:
            self._reading = self._read()
            self._schedule()

    def _schedule(self) -> None:
        self._last_tick_at, self._cpu_time_at_tick = monotonic(), process_time()
        self._loop.at(self._last_tick_at + TICK_S, self._tick)

    def _tick(self) -> None:
        """Measure how late this timer is. After a freeze or a full period, read the counters and report."""
        assert self._reading is not None
        now = monotonic()
        # Lateness that this process's own work explains is not a stall of the host.
        own_cpu_s = process_time() - self._cpu_time_at_tick
        late_s = now - self._last_tick_at - TICK_S - own_cpu_s
        frozen_since = self._last_tick_at if late_s >= FREEZE_S else None
        self._schedule()
        if frozen_since is not None or now - self._reading.at >= PERIOD_S:
            before, self._reading = self._reading, self._read()
            self._report_stall(before, self._reading, frozen_since, late_s)
            if now >= self._resample_at:
                self._resample(now)

    def _report_stall(
        self, before: Reading, after: Reading, frozen_since: float | None, late_s: float
    ) -> None:
        """Emit a ``host_stall`` event if the nodes lost time between two readings of the kernel's counters.

        ``late_s`` is how late this process's timer fired. If it was late enough to indicate that the host
        froze, ``frozen_since`` is the time of the previous tick; otherwise it is None.

        The event normally covers the whole period between the readings. But the counters may miss a freeze,
        for example of a suspended virtual machine. The event then covers only the freeze.
        """
        measure = partial(lost_time, after=after, node_count=self._node_count, capacity=self._capacity)
        # First use only the counters. ``stall`` is (seconds lost, cause), or None.
        start = before.at
        stall = measure(before, late_s=0.0)
        counters_miss_lateness = stall is None or stall[0] < late_s
        if frozen_since is not None and counters_miss_lateness:
            # Measure again with the timer's lateness, as if the period had begun with the freeze.
            start = frozen_since
            stall = measure(before._replace(at=frozen_since), late_s=late_s)
        if stall is not None:
            self._report(start, after.at, *stall)
        pairs = [(before.nodes[name], now) for name, now in after.nodes.items() if name in before.nodes]
        self._busy_share = _busy_s(pairs, self._node_count, self._capacity) / (after.at - before.at)
        if (lost_s := lost_by_starts(before, after, self._busy_share)) > (stall[0] if stall else 0.0):
            self._report(before.at, after.at, lost_s, "start")

    def _report_new_processes(self, new: Mapping[str, Sequence[int]], now: Reading) -> None:
        """Report the waits of starting processes before their first reading. Their counters began at 0."""
        ages = {name: max(map(_age_s, pids)) for name, pids in new.items() if pids and name in now.starting}
        young = {n: self._kernel_delays.node(new[n]) for n, age_s in ages.items() if 0 < age_s < STARTING_S}
        cores = sum(sum(delays.cpu_s.values()) / ages[name] for name, delays in young.items())
        busy_share = self._busy_share + cores * self._node_count / max(1, len(now.nodes)) / self._capacity
        for name, delays in young.items():
            unborn = NodeDelays({}, dict.fromkeys(delays.threads, ThreadTimes(0.0, 0.0)), 0.0)
            birth = Reading(now.at - ages[name], now.host, {name: unborn})
            if lost_s := lost_by_starts(birth, now._replace(nodes={name: delays}), busy_share):
                self._report(birth.at, now.at, lost_s, "start")

    def _report(self, start: float, end: float, lost_s: float, cause: str) -> None:
        period = {"at": end, "from": start, "to": end}
        self._emit({"event": "host_stall", **period, "lost_s": round(lost_s, 3), "cause": cause})

    def _resample(self, now: float) -> None:
        """Choose at most ``SAMPLED_NODES`` evenly spaced running nodes, and the latest to restart."""
        running = known_processes(self._nodes)
        step = max(1, ceil(len(running) / SAMPLED_NODES))
        for name, pids in running.items():
            if pids and self._started.setdefault(name, (pids[0], -inf))[0] != pids[0]:
                self._started[name] = pids[0], now
        starts = sorted(
            (t, n) for n, (_, t) in self._started.items() if n in running and now - t < STARTING_S
        )
        names = [*list(running)[::step], *(name for _, name in starts[-SAMPLED_STARTS:])]
        sampled = {name: _with_descendants(running[name]) for name in names}
        self._node_count = len(running)
        # A large network keeps its selection for a while. A small one is resampled every period.
        self._resample_at = now + (RESAMPLE_S if len(self._nodes) > 10 * SAMPLED_NODES else 0.0)
        if sampled != self._sampled:
            new = {
                n: [pid for pid in pids if pid not in self._sampled.get(n, ())] for n, pids in sampled.items()
            }
            self._sampled = sampled
            self._reading = self._read()  # the next period needs a starting value for the new selection
            self._report_new_processes(new, self._reading)

    def _read(self) -> Reading:
        """Read the counters of the host, the sampled nodes and this process."""
        nodes = {name: self._kernel_delays.node(pids) for name, pids in self._sampled.items()}
        host, own_thread = self._kernel_delays.host(), self._kernel_delays.thread(str(os.getpid()))
        self._kernel_delays.close_unused()
        now = monotonic()
        starting = [name for name in nodes if now - self._started.get(name, (0, -inf))[1] < STARTING_S]
        return Reading(now, host, nodes, own_thread.waited_s, starting)
