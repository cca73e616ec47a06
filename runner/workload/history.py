"""Workload request outcomes, at one byte each so that hours of high-rate load fit in memory.

This module has the queries that predicates and the verdict need. ``runner.state.workload_writes`` fills
in the data from the journal. Times are seconds on the run clock.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, cached_property
from math import ceil, inf, log2
from types import MappingProxyType
from typing import Any, NamedTuple

from runner.records.events.workloads import OverloadEvent
from runner.workload.bitset import Bitset
from runner.workload.executions import Executions
from runner.workload.lookups import Controls, Reads
from runner.workload.read_back import Inclusion, InterimReadBack, MissingWrites, WritesByStream
from runner.workload.register_history import RegisterHistory

UNRECORDED, REFUSED, UNKNOWN, ERROR, CLIENT_FAILED, ACKNOWLEDGED = range(6)
"""A request's outcome; ``ERROR`` is an indefinite error response. Higher codes give the latency."""
BUCKETS_PER_DOUBLING = 10
"""The number of latency buckets per doubling, which gives a precision of 4%."""
MIN_LATENCY_MS = 0.05
MAX_CACHED_CODES = 1 << 16
SLOT_S = 0.1
RELAY_S = 1.0
"""The interval at which agents report acknowledgements, which the runner relays to other hosts."""
_FAILURE_WORDS = {"refused": "its port refuses the connection"}


class Codes(dict[float, int]):
    """A cache from latency in ms to its outcome byte. Most latencies recur."""

    def __missing__(self, ms: float) -> int:
        """Encode a latency in ms as its outcome byte, on a logarithmic scale, and cache it."""
        if len(self) > MAX_CACHED_CODES:
            self.clear()
        bucket = round(BUCKETS_PER_DOUBLING * log2(max(ms, MIN_LATENCY_MS) / MIN_LATENCY_MS))
        self[ms] = code = min(ACKNOWLEDGED + bucket, 255)
        return code


@cache
def latency_ms(code: int) -> float:
    """Decode an outcome byte into its latency."""
    return float(MIN_LATENCY_MS * 2 ** ((code - ACKNOWLEDGED) / BUCKETS_PER_DOUBLING))


@dataclass(frozen=True)
class Tally:
    """The requests that were due in an interval. ``missed`` counts those that were not sent, failed in the
    workload's own client, or have no recorded response.
    """

    codes: Counter[int] = field(default_factory=Counter)
    missed: int = 0

    @cached_property
    def due(self) -> int:
        """The number of scheduled requests."""
        return self.codes.total() + self.missed

    @property
    def refused(self) -> int:
        """The number of refused requests."""
        return self.codes[REFUSED]

    @property
    def unknown(self) -> int:
        """The number of requests with an indeterminate outcome."""
        return self.codes[UNKNOWN] + self.codes[ERROR]

    @property
    def rejected(self) -> int:
        """The number of refusals and error responses, as opposed to time-outs."""
        return self.codes[REFUSED] + self.codes[ERROR]

    @cached_property
    def acknowledged(self) -> int:
        """The number of acknowledged requests."""
        count = self.codes.get
        return self.due - self.missed - count(REFUSED, 0) - count(UNKNOWN, 0) - count(ERROR, 0)

    @property
    def success_rate(self) -> float:
        """The fraction of the sent requests that were acknowledged; 1 if none was sent."""
        sent = self.due - self.missed
        return self.acknowledged / sent if sent else 1.0

    @cached_property
    def median_ms(self) -> float | None:
        """The median latency of the acknowledged requests; None without any."""
        return self.quantile_ms(0.5)

    def scaled(self, weight: int) -> Tally:
        """Multiply the counts. A baseline is scaled by the same few weights at every sample."""
        if weight not in self._scaled:
            codes = Counter({code: weight * count for code, count in self.codes.items()})
            self._scaled[weight] = Tally(codes, weight * self.missed)
        return self._scaled[weight]

    @cached_property
    def _scaled(self) -> dict[int, Tally]:
        return {}

    def quantile_ms(self, share: float) -> float | None:
        """Return the ``share`` quantile (0..1) of acknowledged latencies; None without any."""
        # The tolerance keeps a rounding error in weighted counts from breaking an exact tie.
        rank = share * self.acknowledged * (1 - 1e-9)
        cumulative = 0
        # Outcome codes from ``ACKNOWLEDGED`` up encode latencies, in ascending order.
        for code in sorted(self.codes):
            if code >= ACKNOWLEDGED:
                cumulative += self.codes[code]
                if cumulative >= rank:
                    return latency_ms(code)
        return None


def tally(parts: Iterable[tuple[Stream, float, float]]) -> Tally:
    """Count the outcomes of the requests that were scheduled in some periods.

    Each of ``parts`` is a stream of requests, with the start and the (exclusive) end of a period.
    """
    outcome_counts = Counter[int]()
    scheduled_count = 0
    for stream, start, end in parts:
        first_request, stop_request = stream.from_(start), stream.from_(end)
        outcome_counts.update(stream.outcomes[first_request:stop_request])
        scheduled_count += max(stop_request - first_request, 0)
    # These requests have no outcome from a node, so they count as missed.
    del outcome_counts[UNRECORDED], outcome_counts[CLIENT_FAILED]
    return Tally(outcome_counts, missed=scheduled_count - outcome_counts.total())


@dataclass(frozen=True)
class Baseline:
    """The baseline of request outcomes before the first fault.

    ``busy`` means that the load generator was late or short of CPU for too much of that time, so the network
    may be faster than measured.
    """

    requests: Tally = field(default_factory=Tally)
    busy: bool = False
    late_s: float = 0.0
    """The load generator's greatest lateness in that time."""
    by_node: Mapping[str, Tally] = field(default_factory=dict)
    """The same requests, by destination."""
    peak_ms: float = 0.0
    """The highest median latency of a period as long as those that are compared with the baseline."""
    peak_s: float = 0.0
    """The longest time in which all requests took over twice the median."""
    batch_wait_ms: float = 0.0
    """The median wait for other requests, if they are acknowledged in batches."""
    cpu_wait_ms: float = 0.0
    """How much of ``peak_ms`` a busy host may explain."""


class Dropped(NamedTuple):
    """A write that a node's transaction pool lost between two times."""

    number: int
    accepted: float
    missed: float


@dataclass
class Stream:
    """The open-loop requests to one node, sent at intervals of ``every`` seconds from ``first``."""

    node: str
    number: int
    first: float
    every: float
    sent: int = 0
    """The number of requests started; they are numbered from 0."""
    outcomes: bytearray = field(default_factory=bytearray)
    acknowledged: Bitset = field(default_factory=Bitset)
    pooled: Bitset = field(default_factory=Bitset, kw_only=True)
    """The transactions that the node accepted, but did not confirm before their timeout."""
    accepted: Bitset = field(default_factory=Bitset, kw_only=True)
    """The other writes that the node accepted and never acknowledged. Nothing sends them again."""
    dropped: list[Dropped] | None = field(default=None, kw_only=True)
    """None if the node's transaction pool was not observed."""
    late: list[tuple[float, float, float]] = field(default_factory=list)
    """The periods in which the load generator was late, as (start, end, maximum delay)."""
    busy: list[tuple[float, float]] = field(default_factory=list)
    """The periods of high CPU pressure on the load generator's host."""
    last_report_at: float = 0.0
    """The time of the latest report on this stream."""
    served: bytearray = field(default_factory=bytearray)
    """For each 0.1 s slot since the workload started, whether an acknowledgement arrived."""
    failure_reasons: Counter[str] = field(default_factory=Counter)
    """The counts of refused and indeterminate requests, by reason."""
    stop: int | None = field(default=None, kw_only=True)
    """The number of the first request that no longer counts, because the node is Byzantine."""
    _settled: int = 0

    def due(self, number: int) -> float:
        """Return a request's scheduled time: requests are ``every`` seconds apart, from ``first`` on."""
        return self.first + number * self.every

    def from_(self, t: float) -> int:
        """Return the number of the first request scheduled at ``t`` or later."""
        # The 1e-6 keeps a rounding error from skipping a request that is scheduled exactly at ``t``.
        number = max(0, ceil((t - self.first) / self.every - 1e-6))
        return number if self.stop is None else min(number, self.stop)

    def end_at(self, t: float) -> int:
        """Leave out the requests that are scheduled from ``t`` on, and count the others."""
        self.stop = max(self.sent, self.from_(max(t, self.first)))
        return self.stop

    def acknowledged_at(self, number: int) -> float:
        """Return the time at which a request was acknowledged."""
        return self.due(number) + latency_ms(self.outcomes[number]) / 1000

    def acknowledged_between(self, start: float, end: float) -> int:
        """Count the writes that were both due and acknowledged in an interval."""
        return len(self.acknowledgement_times(start, end))

    def acknowledgement_times(self, start: float, end: float) -> list[float]:
        """Return when the writes that were due in an interval were acknowledged, up to its end."""
        numbers = range(self.from_(start), min(self.from_(end), len(self.outcomes)))
        # Outcome codes from ``ACKNOWLEDGED`` up mean success, and encode the latency.
        times = (self.acknowledged_at(n) for n in numbers if self.outcomes[n] >= ACKNOWLEDGED)
        return [t for t in times if t <= end]

    def late_s(self, start: float, end: float) -> float:
        """Return the load generator's maximum delay in an interval."""
        # ``late`` holds (start, end, maximum delay) in order of time. Select those that overlap the interval.
        first = bisect_left(self.late, start, key=lambda span: span[1])
        last = bisect_right(self.late, end, key=lambda span: span[0])
        return max((delay_s for _, _, delay_s in self.late[first:last]), default=0.0)

    def on_time(self, start: float, end: float, most_s: float) -> Iterator[tuple[Stream, float, float]]:
        """Yield (stream, start, end) for the parts of an interval in which the load generator kept up.

        It did not keep up while it was more than ``most_s`` late, or while its host was short of CPU. For
        example, if it was too late from 4 s to 6 s, the interval from 0 s to 10 s gives 0–4 s and 6–10 s.
        """
        late_spans = [
            (span_start, span_end) for span_start, span_end, delay_s in self.late if delay_s > most_s
        ]
        cpu_shortage_spans = self.busy
        # ``start`` advances past each span that is cut out.
        for span_start, span_end in sorted(late_spans + cpu_shortage_spans):
            if span_start < end and span_end > start:
                if span_start > start:
                    yield self, start, span_start
                start = span_end
        if end > start:
            yield self, start, end

    def settled(self) -> float:
        """Return the time before which every scheduled request has a recorded outcome."""
        # ``_settled`` is the request number at which the previous search stopped.
        first_unrecorded = self.outcomes.find(UNRECORDED, self._settled, self.sent)
        self._settled = self.sent if first_unrecorded < 0 else first_unrecorded
        return inf if self._settled == self.stop else self.due(self._settled)

    def serve(self, since: float, first: int, ms: Sequence[float]) -> None:
        """Mark the 0.1 s slots in which acknowledgements arrived. Slots are counted from the time ``since``.

        ``ms`` holds the latencies of consecutive requests, beginning with request number ``first``.
        """
        first_slot = (self.due(first) - since) / SLOT_S
        slots_per_request = self.every / SLOT_S
        # Fast path: with a request in every slot and latencies below one slot, mark the whole range.
        if slots_per_request <= 1 and max(ms) < 1000 * SLOT_S:
            last_slot = first_slot + slots_per_request * (len(ms) - 1)
            slots: Iterable[int] = range(int(first_slot), int(last_slot) + 1)
        else:  # an acknowledgement arrives at its request's scheduled time plus its latency
            slots = {
                int(first_slot + n * slots_per_request + latency / 1000 / SLOT_S)
                for n, latency in enumerate(ms)
            }
        # ``served`` has one byte per slot. Grow it with zeros up to the last slot.
        missing_count = max(slots) + 1 - len(self.served)
        self.served.extend(bytes(max(missing_count, 0)))
        for slot in slots:
            self.served[slot] = 1


@dataclass
class NodeReadBack:
    """The writes read back from one node. ``times`` and ``heights`` record a block scan's progress."""

    found: dict[int, Bitset] = field(default_factory=dict)
    """Stream number → request numbers."""
    twice: dict[int, Bitset] = field(default_factory=dict)
    wrong: dict[int, Bitset] = field(default_factory=dict)
    """Keys that were returned with another value."""
    absent: dict[int, Bitset] = field(default_factory=dict)
    """Keys that the node reported missing after ``find.within`` or, if unacknowledged, at their lookup."""
    unconfirmed: dict[int, Bitset] = field(default_factory=dict)
    """Keys without a definite result: in blocks that had fewer than ``behind`` others above them at the final
    audit, or of unacknowledged writes whose lookup by key failed.
    """
    before_audit: dict[int, Bitset] = field(default_factory=dict)
    """Keys that were in the node's blocks during the run; the final audit replaces ``found``."""
    audited_height: int | None = None
    on_demand: bool = field(default=False, kw_only=True)
    """Whether the chain came to rest with the workload. ``found`` then includes ``unconfirmed``."""
    times: list[float] = field(default_factory=list)
    heights: list[int] = field(default_factory=list)

    def height(self, t: float) -> int:
        """Return the greatest block height read by the time ``t``; before any, one below the first height."""
        index = bisect_right(self.times, t)
        return self.heights[index - 1] if index else self.heights[0] - 1

    def passed(self, more: int) -> float:
        """Return the time at which the block scan read the first of the chain's last ``more`` blocks.

        For example, if the chain ends at height 100 and ``more`` is 3, that is the time at which height 98
        was read. A write that was acknowledged earlier has had three blocks in which to be included. Return
        -inf if the scan covers fewer than ``more`` blocks.
        """
        if not self.heights:
            return -inf
        # ``heights[i]`` was reached at ``times[i]``. The height of the final re-read takes precedence.
        top_height = self.heights[-1] if self.audited_height is None else self.audited_height
        last_older_height = top_height - more
        if self.heights[0] - 1 > last_older_height:  # the scan began within the last ``more`` heights
            return -inf
        return self.times[bisect_right(self.heights, last_older_height)]


@dataclass
class WorkloadHistory:
    """All requests of one workload, and their read-back."""

    name: str
    prefix: str
    started_at: float
    every: float
    timeout: float
    streams: Mapping[str, Stream]
    """The streams by destination node."""
    readers: tuple[str, ...] = ()
    """The nodes from which writes are read back."""
    scans_blocks: bool = False
    """Whether the read-back scans blocks instead of querying each key."""
    detects_duplicates: bool = False
    """Whether the read-back can detect duplicates."""
    about: str = ""
    node_read_backs: dict[str, NodeReadBack] = field(default_factory=dict)
    busy: list[tuple[float, float]] = field(default_factory=list)
    """The host's CPU pressure as (end of the period, fraction), if the journal predates host stalls."""
    confirms: bool = field(default=False, kw_only=True)
    """Whether a write is acknowledged only once its node has it in a block."""
    has_final_audit: bool = False
    """Whether the run had controls and a final audit; false for old journals."""
    ready: float | None = None
    """The end of the warm-up. Earlier latencies include the start of the client."""
    controls: Mapping[str, Controls] = field(default_factory=dict)
    """By lookup: ``find`` and ``read``."""
    reads: Reads = field(default_factory=Reads)
    client_failure: str = ""
    """The latest failure of the workload's own client."""
    during: Mapping[str, Tally] = field(default_factory=dict)
    """Fault → the requests that were due while it was active."""
    block_seen_ms: dict[int, array[int]] = field(default_factory=dict)
    """Stream → when each write's block was first seen, in ms after ``started_at``; 0 if never."""
    block_absent_ms: dict[int, array[int]] = field(default_factory=dict)
    """Stream → the last time at which that block was known not to exist."""
    first_seen: dict[int, array[int]] = field(default_factory=dict, kw_only=True)
    """When any node first had the write in a block, whether or not that block is in the final chain."""
    within: float = 0.0
    """The time that the final read-back allowed for missing writes to appear."""
    inclusion_delays: Counter[int] = field(default_factory=Counter)
    """A histogram of the number of blocks read until a write was found."""
    read_back: Mapping[str, bool | str] | None = None
    """Reader → True if its read-back completed, else False or the reason. None if it never ran."""
    until: float = 0.0
    """The end of the final read-back."""
    stopped_readers: frozenset[str] = frozenset()
    """Readers that were commanded down or paused at the end of the read-back."""
    wiped: Mapping[str, float] = field(default_factory=dict)
    """Readers whose disk a fault wiped after blocks had been read there, and when."""
    run_has_finished: bool = False
    """Whether the whole journal has been processed."""
    flawless_from: float | None = field(default=None, kw_only=True)
    """If set, only the requests from this time on count, and they suffice however few they are."""
    counted_until: float = field(default=inf, kw_only=True)
    """Requests from this time on do not count yet, because a later fault decided their outcome."""
    missing: MissingWrites | None = None
    """The cached result of ``losses.missing``."""
    included: dict[float, Inclusion] = field(default_factory=dict)
    """The cached inclusion counts, by latency limit in seconds."""
    baselines: dict[tuple[object, ...], Baseline] = field(default_factory=dict)
    """The cached baselines, keyed by the destination nodes and the baseline's end time."""
    pauses_s: dict[float, float] = field(default_factory=dict, kw_only=True)
    """The cached typical pause between acknowledgements, keyed by the end of the period before the faults."""
    register: RegisterHistory | None = None
    """The operations, if this is a register workload."""
    executions: Executions = field(default_factory=Executions, kw_only=True)
    register_evidence: dict[type, Any] = field(default_factory=dict)
    """The cached evidence of ``linearizable``, by the predicate's class."""
    interim_read_backs: list[InterimReadBack] = field(default_factory=list, kw_only=True)
    overloads: list[OverloadEvent] = field(default_factory=list, kw_only=True)
    unwaived: dict[str, Mapping[str, WritesByStream]] = field(default_factory=dict, kw_only=True)
    """The cached writes of each kind of damage that no waiver of a step covers, by reader."""

    @cached_property
    def nodes(self) -> dict[int, str]:
        """The destination node of each stream number."""
        return {stream.number: node for node, stream in self.streams.items()}

    @property
    def acknowledged(self) -> int:
        """The number of acknowledged writes."""
        return sum(len(stream.acknowledged) for stream in self.streams.values())

    @property
    def running_readers(self) -> list[str]:
        """The nodes that writes are read back from (``find.at``) and that should be running at the end."""
        return [reader for reader in self.readers if reader not in self.stopped_readers]

    def key(self, stream: int, number: int) -> str:
        """Return the key that a request writes."""
        return f"{self.prefix}s{stream:04}n{number:09}"

    def commonest_failure(self, nodes: Iterable[str]) -> str:
        """Return the most frequent reason for these nodes' failed requests, in parentheses after a space."""
        failures = sum((self.streams[node].failure_reasons for node in nodes), Counter[str]())
        return "".join(f" ({_FAILURE_WORDS.get(text, text)})" for text, _ in failures.most_common(1))

    def late_s(self, nodes: Iterable[str], start: float, end: float) -> float:
        """Return the load generator's maximum delay for these nodes in an interval."""
        return max((self.streams[n].late_s(start, end) for n in nodes), default=0.0)

    def busy_share(self, start: float, end: float) -> float:
        """Return the mean CPU pressure in an interval, or 0 if none was reported."""
        # ``busy`` holds (end of a period, pressure from 0 to 1) in order of time. Select the periods that end
        # within the interval, and the next one, which covers the interval's end.
        first = bisect_left(self.busy, (start, 0.0))
        last = bisect_right(self.busy, (end, 1.0))
        pressures = [pressure for _, pressure in self.busy[first : last + 1]]
        return sum(pressures) / len(pressures) if pressures else 0.0

    def known_until(self, nodes: Iterable[str]) -> float:
        """Return the time up to which all requests to these nodes have a recorded outcome.

        Return inf once the whole journal has been processed, because no more outcomes will come.
        """
        if self.run_has_finished:
            return inf
        return min((self.streams[n].settled() for n in nodes), default=-inf)

    @property
    def stopped(self) -> float:
        """The scheduled time of the last request sent, or the workload's start if none was."""
        return max(
            (stream.due(stream.sent - 1) for stream in self.streams.values() if stream.sent),
            default=self.started_at,
        )


class WorkloadHistories(dict[str, WorkloadHistory]):
    """All workloads of a run, by name."""

    fault_free: tuple[float, float] = (-inf, inf)
    """The start and end of the period before the first fault."""
    last_fault_end: float = -inf
    """The end of the last fault, until which the workloads must keep sending."""
    faults: Mapping[str, tuple[float, float]] = MappingProxyType({})
    """The start and end of each fault, once the journal is complete."""
    excused: Mapping[str, Sequence[tuple[float, float]]] = MappingProxyType({})
    """Node → the intervals in which it is stopped, starting or without a quorum."""
    recovery_s: float = 0.0
    """The scenario's longest recovery deadline, counted from the end of a fault."""
