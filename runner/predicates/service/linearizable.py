"""The predicate that checks a register workload's history for linearizability.

An operation takes effect before its response if it is acknowledged, or is a read that finds no value. It
never does after a failed comparison, or without a connection. After any other failure, including a timeout or
another 4xx status, it may take effect at any later time, or never.

On one host, the order of operations is exact. With several, each interval is widened by its host's measured
clock error, which therefore cannot cause a violation. The verdict states the error.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator, Mapping
from itertools import pairwise
from math import inf
from typing import ClassVar

from faults.agent.workload.register_operations import OK, READ, origin
from runner.evidence.decision import after_fault, read_duty
from runner.evidence.decision.view import View
from runner.evidence.findings.evidence import Coverage, Evidence, Gap, NodeEvidence
from runner.evidence.findings.share import names
from runner.evidence.findings.spans import Span
from runner.evidence.observed.visibility import RESOLUTION_S
from runner.predicates.service import workload_coverage as rules
from runner.predicates.service.workload import WorkloadPredicate
from runner.records.cause import Cause
from runner.workload.history import WorkloadHistory
from runner.workload.linearizability import Anomaly, needless_rejection
from runner.workload.operations import Operation
from runner.workload.register_history import RegisterHistory

LISTED = 8
"""The most operations of an anomaly that a reason lists."""
READ_TURNS = 2
"""The number of its reads that a node may fail, in addition to the resolution."""
ENOUGH_READS = 30
"""Among this many reads at a node, some must return a value that was written at another node."""
PROBLEMS = {
    "order": "no order of these operations is valid",
    "lost_update": "two compare-and-sets replaced the same value",
    "unwritten": "a value was returned that nothing wrote to this key",
    "rejected": "the value of a failed operation was returned",
}
_CHECK_CAS = "check the request and 'ok' of 'register.cas'; if responses are slow, raise 'register.keys'"


class Linearizable(WorkloadPredicate, name="linearizable", short="load"):
    """Checks linearizability: each read, write and compare-and-set of a register workload appears to take
    effect at one instant between its request and its response. This finds stale reads and lost updates.

    An operation without a definite response may take effect at any later time, or never. The whole run is
    checked at its end, including nodes without a quorum. If no anomaly is found, the result can still be
    unknown, for the following reasons.

    The result is unknown unless the workload's requests pass a self-test: a read returned a written value, a
    compare-and-set succeeded, and a compare-and-set that expected a value that was never written was
    rejected. A request that fails this self-test cannot prove an anomaly either.

    The result is unknown if a node served 30 reads or more, but never returned a value that was written at
    another node. When responses are slow, all operations overlap, and even nodes that share no data would
    appear linearizable.

    The result is unknown if an operation was not recorded, or if no request was sent during a fault of 1 s or
    longer.

    The result is unknown if writes succeeded while a running node with a quorum served no read for more than
    2 s plus two of its read intervals. All nodes are excused for 10 s after a fault begins or ends. A node
    that was stopped or had no quorum is excused until the longest ``after`` deadline.

    The result is unknown unless each running node with a quorum has served a read since the last fault. The
    run waits for that. The reads at a member that has left the network are not checked.

    The result is unknown unless the hosts' clocks agree within 2 s. It is also unknown if a compare-and-set
    was rejected although its key certainly had the expected value.
    """

    cumulative: ClassVar[bool] = True
    afterwards: ClassVar[bool] = True
    whole_run: ClassVar[bool] = True
    registers: ClassVar[bool | None] = True

    def examine_load(self, load: WorkloadHistory, view: View) -> Evidence:
        """Report the first anomaly, or the operations that were checked.

        The check needs the finished run. Its result is cached on the workload.
        """
        if load.register is None or not load.run_has_finished:
            return Evidence(gaps=(Gap("the history is checked at the end", "let the run finish"),))
        cache = load.register_evidence
        if type(self) not in cache:
            cache[type(self)] = _evidence(load, load.register, self.anomalies(load.register, view), view)
        evidence: Evidence = cache[type(self)]
        return evidence

    def anomalies(self, history: RegisterHistory, view: View) -> list[Anomaly]:
        """Return the anomalies that count, in order of time."""
        return history.anomalies

    def unchecked(self, view: View) -> dict[str, NodeEvidence]:
        """Return the nodes that have served no read since the last fault."""
        return {
            node: after_fault.awaited(view, node, since, "has served no read", interval_s=2 * load.every)
            for load in view.memory.loads.values()
            if load.register and self.selects(load.name, is_register=True)
            for node, since in after_fault.owing(view, load.streams, after_fault.NOT_SERVING).items()
            if load.register.last_reads.get(node, -inf) < since
        }


def _evidence(
    load: WorkloadHistory, history: RegisterHistory, anomalies: list[Anomaly], view: View
) -> Evidence:
    """Turn the checked history of a register workload into evidence for or against linearizability.

    An anomaly is a set of operations without a valid order, and the first one is the counterexample. Without
    any, the evidence says how much was checked. Its gaps are the reasons why an anomaly could have been
    missed, such as a node that served no reads for a long time.
    """
    if anomalies:
        first_anomaly = anomalies[0]
        return Evidence(
            counterexample=_describe(first_anomaly, view),
            causes=(Cause(workload=load.name, key=first_anomaly.key),),
            distance=float(len(anomalies)),
            unit="keys",
        )
    succeeded = [operation for operation in history.operations if operation.outcome == OK]
    recorded = sum(min(history.recorded(stream.number), stream.sent) for stream in load.streams.values())
    sent = sum(stream.sent for stream in load.streams.values())
    unrecorded = Gap(f"{sent - recorded} operations were not recorded", rules.CHECK_AGENT)
    read_times: dict[str, list[float]] = {node: [] for node in load.streams}
    for operation in succeeded:
        if operation.kind == READ:
            read_times[operation.node].append(operation.start)
    without_reads = [node for node, times in read_times.items() if not times]
    caveats = [f"{names(without_reads)} served no read"] if without_reads else []
    # After a fault, a node may be slow to serve reads again. Such periods are caveats rather than gaps.
    recovering = {
        node: read_duty.recoveries(view.memory.loads, node, times) for node, times in read_times.items()
    }
    caveats += read_duty.recovery_caveats(recovering)
    caveats += _history_caveats(history)
    return Evidence(
        summary=f"the history of {len(succeeded)} successful operations is linearizable",
        coverage=(
            Coverage("operations", recorded, sent, gap=unrecorded),
            Coverage("nodes", len(load.streams) - len(without_reads), len(load.streams), minimum=0),
            *rules.per_fault("successful operations", _count_by_fault(succeeded, view)),
        ),
        gaps=(
            *_failed_controls(load, history, view),
            *_unshared_store_gaps(load, succeeded),
            *_silences(load, succeeded, view, read_times, recovering),
        ),
        caveats=tuple(caveats),
        distance=0.0,
        unit="keys",
    )


def _count_by_fault(operations: list[Operation], view: View) -> dict[str, int]:
    """Count the operations that began during each fault of the run. They must be sorted by their start."""
    starts = [operation.start for operation in operations]
    whole_run = (-inf, inf)
    return {
        fault: bisect_right(starts, end) - bisect_left(starts, start)
        for fault, (start, end) in rules.faults_within(view, whole_run).items()
    }


def _history_caveats(history: RegisterHistory) -> Iterator[str]:
    """Yield the limits of the check that come from a missing compare-and-set and from clock errors."""
    if not history.has_cas:
        yield "the workload has no 'register.cas', so lost updates were not checked"
    if history.clock_error_s:
        # Two hosts can be off in opposite directions, so double the error, and convert it to ms.
        yield (
            f"the hosts' clocks agree within {2000 * history.clock_error_s:.1f} ms, "
            "so operations that were closer count as concurrent"
        )


def _describe(anomaly: Anomaly, view: View) -> str:
    """Describe an anomaly with its operations and their times, abbreviating a long list in the middle."""

    def interval(operation: Operation) -> str:
        if operation.start == -inf:  # the write was not recorded, so its time is unknown
            return ""
        start_s = operation.start - view.zero  # since the start of the timeline
        if operation.outcome == OK:
            return f" from {start_s:.3f} to {operation.end - view.zero:.3f} s"
        return f" from {start_s:.3f} s on"  # without a success, no end is known

    texts = [operation.describe() + interval(operation) for operation in anomaly.operations]
    if len(texts) > LISTED:  # keep ``LISTED`` operations, half from each end
        texts[LISTED // 2 : -LISTED // 2] = [f"{len(texts) - LISTED} more"]
    return f"key {anomaly.key} is not linearizable, {PROBLEMS[anomaly.kind]}: {'; '.join(texts)}"


def _failed_controls(load: WorkloadHistory, history: RegisterHistory, view: View) -> Iterator[Gap]:
    """Yield a gap for each sign that the test itself did not work, so that a clean history proves nothing.

    For example, a history in which no write succeeded is trivially linearizable.
    """
    if not any(operation.kind != READ and operation.outcome == OK for operation in history.operations):
        yield Gap("no write was acknowledged", rules.unacknowledged_remedy(load, view))
    has_read_a_written_value = history.reads_written
    if not has_read_a_written_value:
        remedy = "check that the request, 'value' and 'coded' of 'register.read' match what 'send' writes"
        yield Gap("no read returned a written value", remedy)
    if history.has_repeats:
        yield Gap("two hosts sent the same request after a node had moved", "repeat the run")
    if history.cas_problem:
        yield Gap(history.cas_problem, _CHECK_CAS)
    elif operation := needless_rejection(history.binding_operations):
        text = f"key {operation.key} had the expected value, but {operation.describe()}"
        yield Gap(text, "check whether the store rejects on contention; if it does not, this is a defect")
    # Two hosts' clocks can be off in opposite directions, which doubles the error.
    if 2 * history.clock_error_s > RESOLUTION_S:
        text = f"the hosts' clocks are only known to agree within {2 * history.clock_error_s:.1f} s"
        yield Gap(text, "run Seatrial closer to the hosts, or limit 'to' to the nodes of one host")


def _unshared_store_gaps(load: WorkloadHistory, succeeded: list[Operation]) -> Iterator[Gap]:
    """Yield a gap for each node whose reads never returned another node's write.

    If responses are slow enough, all operations overlap, and even separate stores are linearizable.
    """
    writers = {operation.node for operation in succeeded if operation.kind != READ}
    sources: dict[str, list[str | None]] = defaultdict(list)
    for operation in succeeded:
        # A written value encodes its origin as (stream number, request number). Each stream goes to one node.
        if operation.kind == READ and (source := origin(operation.value or "")):
            stream_number, _ = source
            sources[operation.node].append(load.nodes.get(stream_number))
    for node, node_sources in sources.items():
        if writers - {node} and len(node_sources) >= ENOUGH_READS and set(node_sources) == {node}:
            remedy = "check that the nodes share one store; if responses are slow, lower the 'rate'"
            yield Gap(f"{node} never returned a value that was written at another node", remedy)


def _silences(
    load: WorkloadHistory,
    succeeded: list[Operation],
    view: View,
    read_times: Mapping[str, list[float]],
    recovering: Mapping[str, list[Span]],
) -> Iterator[Gap]:
    """Yield a gap for each long period in which a node served no read, although writes succeeded.

    A stale value at that node would have gone unnoticed then. A node is excused shortly after any fault
    starts or ends, because that may cause an election. It is also excused during its own faults, and while it
    recovers from them (``recovering``).

    ``succeeded`` has all successful operations, and ``read_times`` the start times of each node's successful
    reads.
    """
    elections = read_duty.elections(view.memory.loads)
    write_times = [operation.start for operation in succeeded if operation.kind != READ]
    # From the timeline's zero, or the end of the workload's warm-up if that is earlier, to the last request.
    checked_span = min(view.zero, load.ready or view.zero), load.stopped
    # A node may fail ``READ_TURNS`` reads in a row. Every second request to it is a read.
    request_interval_s = load.every
    allowed_s = RESOLUTION_S + 2 * READ_TURNS * request_interval_s
    for node, times in read_times.items():
        for start, end in read_duty.owed(view, node, checked_span, [*elections, *recovering[node]]):
            for since, until in _read_pauses(times, start, end):
                if _writes_outlast(write_times, since, until, allowed_s):
                    yield Gap(
                        f"{node} served no read from {view.at(since)} to {view.at(until)}, "
                        "while writes succeeded",
                        f"find out why 'register.read' fails at {node}; if by design, omit it from 'to'",
                        (since, until),
                    )


def _read_pauses(read_times: list[float], start: float, end: float) -> Iterator[Span]:
    """Split the time from ``start`` to ``end`` at each of the sorted ``read_times``."""
    reads = read_times[bisect_left(read_times, start) : bisect_right(read_times, end)]
    return pairwise([start, *reads, end])


def _writes_outlast(write_times: list[float], start: float, end: float, limit_s: float) -> bool:
    """Return whether the first and last write from ``start`` to ``end`` are more than ``limit_s`` apart."""
    first_index = bisect_left(write_times, start)
    last_index = bisect_right(write_times, end) - 1
    return first_index < last_index and write_times[last_index] - write_times[first_index] > limit_s
