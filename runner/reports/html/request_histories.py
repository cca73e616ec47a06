"""The history of each lost, duplicated or stale request, and per-node series for workload charts."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from heapq import merge
from itertools import islice
from math import inf
from typing import Any

from runner.reports.formatting import format_names
from runner.reports.html.tracks import Track
from runner.reports.run_chart import interval_ends
from runner.reports.workload_summary import format_latency
from runner.workload.history import ACKNOWLEDGED, Stream, WorkloadHistory, latency_ms, tally
from runner.workload.losses import duplicates, missing, union
from runner.workload.read_back import WritesByStream

MAX_HISTORIES = 250
"""Per workload and kind of anomaly."""
MAX_FAULT_STEPS = 4
MAX_RATE_POINTS = 50_000
"""For all nodes together; larger runs are plotted at a lower resolution."""
LABELS = {"lost": "Lost writes", "duplicated": "Duplicated writes", "stale": "Stale reads"}


@dataclass(frozen=True)
class Anomalies:
    """A workload's requests with one kind of anomaly, which is a key of ``LABELS``."""

    load: WorkloadHistory
    kind: str

    def by_node(self) -> dict[str, list[float]]:
        """Return, for each node that showed the anomaly, the times of the affected requests.

        A stale read counts for the node that answered it. A lost or duplicated write counts for each node
        whose final read-back revealed it, at the write's scheduled time. Times are sorted, and on the run's
        clock.
        """
        times: dict[str, list[float]] = defaultdict(list)
        if self.kind == "stale":
            for read in self.load.reads.stale:
                times[read.reader] += [read.t] * read.count
        for reader, writes in self._writes().items():
            times[reader] = [t for t, _, _ in self._in_order(writes)]
        return {node: node_times for node, node_times in times.items() if node_times}

    def histories(self, faults: Sequence[Mapping[str, Any]], zero: float) -> list[dict[str, Any]]:
        """Return the history of each of the earliest affected requests, from sending to the anomaly.

        A step is (seconds since ``zero``, text). ``zero`` is the steady state on the run's clock.
        """
        histories = []
        for stream, number, anomaly_at, anomaly_text in islice(self._outcomes(), MAX_HISTORIES):
            sent_at = stream.due(number) - zero
            steps = [(sent_at, f"sent to {stream.node}"), *_fault_steps(faults, sent_at, anomaly_at - zero)]
            # Outcome codes from ``ACKNOWLEDGED`` upwards encode the latency of an acknowledged request.
            if number < len(stream.outcomes) and stream.outcomes[number] >= ACKNOWLEDGED:
                latency = format_latency(latency_ms(stream.outcomes[number]))
                steps.append((stream.acknowledged_at(number) - zero, f"acknowledged after {latency}"))
            steps = [*sorted(steps, key=lambda step: step[0]), (anomaly_at - zero, anomaly_text)]
            histories.append({"key": self.load.key(stream.number, number), "kind": self.kind, "steps": steps})
        return histories

    def _writes(self) -> Mapping[str, WritesByStream]:
        """Return, by reader, the writes that it found lost or duplicated; none for stale reads."""
        if self.kind == "stale" or self.load.read_back is None:
            return {}
        return missing(self.load).lost if self.kind == "lost" else duplicates(self.load)

    def _stream(self, number: int) -> Stream:
        return self.load.streams[self.load.nodes[number]]

    def _in_order(self, writes: WritesByStream) -> Iterable[tuple[float, int, int]]:
        """Iterate over the writes of all streams in scheduled order, as (time, stream, request number)."""

        def scheduled(stream: Stream) -> Iterator[tuple[float, int, int]]:
            """Iterate over writes in scheduled order, as (time, stream number, request number)."""
            return ((stream.due(request), stream.number, request) for request in writes[stream.number])

        return merge(*(scheduled(self._stream(number)) for number in writes))

    def _outcomes(self) -> Iterator[tuple[Stream, int, float, str]]:
        """Yield (stream, request number, time, text) for each request that has this kind of anomaly.

        The time and the text say when and how the anomaly was seen. A stale read is seen when it is made. A
        lost or duplicated write is seen in the final read-back, with a text such as ``missing at n1; present
        at n2``.
        """
        if self.kind == "stale":
            for read in self.load.reads.stale:
                result = "another value" if read.wrong_value else "not found"
                more = f" (first of {read.count} stale reads)" if read.count > 1 else ""
                text = f"read at {read.reader}: {result}{more}"
                yield self._stream(read.stream), read.number, read.t, text
        # Reader → stream → the numbers of the affected writes. Empty for stale reads.
        affected_by_reader = self._writes()
        affected_at_any_reader = union(affected_by_reader)
        for _, stream, number in self._in_order(affected_at_any_reader):
            readers_by_result = self._readers_by_result(stream, number, affected_by_reader)
            text = "; ".join(
                f"{outcome} at {format_names(nodes)}" for outcome, nodes in sorted(readers_by_result.items())
            )
            yield self._stream(stream), number, self.load.until, f"final read-back: {text}"

    def _readers_by_result(
        self, stream: int, number: int, affected_by_reader: Mapping[str, WritesByStream]
    ) -> dict[str, list[str]]:
        """Group the nodes by what their final read-back showed for the write ``number`` of a stream.

        The results are "present", "another value", "missing" and "duplicated". ``affected_by_reader`` has,
        by node and stream, the numbers of the writes that the node found lost or duplicated.
        """
        readers_by_result: dict[str, list[str]] = defaultdict(list)
        for reader, read_back in sorted(self.load.node_read_backs.items()):
            is_found = number in read_back.found.get(stream, ())
            affected_numbers = affected_by_reader.get(reader, {}).get(stream, ())
            if is_found and number not in affected_numbers:
                readers_by_result["present"].append(reader)
        for reader, by_stream in affected_by_reader.items():
            if number not in by_stream.get(stream, ()):
                continue
            numbers_with_wrong_value = missing(self.load).wrong.get(reader, {}).get(stream, ())
            if number in numbers_with_wrong_value:
                readers_by_result["another value"].append(reader)
            else:
                readers_by_result["missing" if self.kind == "lost" else "duplicated"].append(reader)
        return readers_by_result


def _fault_steps(faults: Sequence[Mapping[str, Any]], start: float, end: float) -> list[tuple[float, str]]:
    """Return the fault entries for the history of a request that spans ``start`` to ``end``.

    Each entry is (time, text). A fault that was active in that period gives one entry for its start, and
    another if it ended in the period. Only the earliest ``MAX_FAULT_STEPS`` entries are returned.
    """
    steps = []
    for fault in faults:
        for span in fault["intervals"]:
            began, (ended, _) = span.get("started_s"), interval_ends(fault, span, inf)
            if began is not None and began <= end and ended >= start:
                steps.append((began, f"fault {fault['name']} began on {format_names(fault['targets'])}"))
                if began < ended <= end:
                    # An action, such as an upgrade that stays, is not undone where its bar ends.
                    verb = "ended" if ended == span.get("ended_s") else "completed"
                    steps.append((ended, f"fault {fault['name']} {verb}"))
    return sorted(steps)[:MAX_FAULT_STEPS]


def count_track(key: str, label: str, events: Mapping[str, Sequence[float]], times: Sequence[float]) -> Track:
    """Build a track that counts each node's sorted ``events`` up to each time."""
    track = Track(key, label, "number")
    for node, node_times in events.items():
        # A node without events needs only one point, because its count stays 0.
        for index, t in enumerate(times if node_times else times[:1]):
            is_last = index == len(times) - 1  # the last point also counts all later events
            track.record(index, node, len(node_times) if is_last else bisect_right(node_times, t))
    return track


def success_track(key: str, load: WorkloadHistory, times: Sequence[float]) -> Track:
    """Build a chart's time series: for each node, the percentage of recent requests that it acknowledged.

    ``key`` identifies the series, and ``times`` are the times of its points. A point has no value if no
    request was scheduled shortly before it.
    """
    track = Track(key, f"Acknowledged requests ({load.name})", "number", unit="%")
    # Each point covers the last second, or the interval between requests (``every``) if that is longer.
    window_s = max(1.0, load.every)
    # Skip times in a large run, to stay near ``MAX_RATE_POINTS`` for all nodes together.
    stride = 1 + len(load.streams) * len(times) // MAX_RATE_POINTS
    for node, stream in load.streams.items():
        for index in range(0, len(times), stride):
            t = times[index]
            sending_end = stream.due(stream.sent)  # the scheduled time of the first unsent request
            window_start, window_end = t - window_s, min(t, sending_end)
            counts = tally([(stream, window_start, window_end)])
            scheduled_count = counts.due
            percentage = round(100 * counts.acknowledged / scheduled_count) if scheduled_count else None
            track.record(index, node, percentage)
    return track
