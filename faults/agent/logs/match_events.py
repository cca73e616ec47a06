"""Turning matching lines into a bounded number of ``line`` and ``log_gap`` events."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from faults.agent.logs.line_matching import Interval, Pattern
from faults.agent.logs.line_timestamps import nearest, timestamp_of

BURST = 10
"""Lines of one node and pattern that are reported one by one, before batching starts."""
_BATCH_S = 1.0
MAX_IDS = 1000
"""Message IDs of one node and pattern between two flushes, which are a second apart."""
MAX_ID_LENGTH = 256
MIN_DECIMALS = 2
"""Coarser timestamps are less precise than the time at which a line is found."""
MAX_FACT_LINES = 500
"""Lines with facts of one node and pattern between two flushes. Beyond that, only the latest are sent."""


@dataclass
class _Batch:
    text: str
    first: Interval
    last: Interval
    count: int = 0


class Matches:
    """Rate-limits each node and pattern separately, so that one flood hides no other match."""

    def __init__(
        self, emit: Callable[[dict[str, Any]], None], clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._emit, self._clock = emit, clock
        # Unless stated otherwise, the keys are (node, pattern name).
        self._decimals: Counter[tuple[str, str]] = Counter()
        """The most decimals in any timestamp so far: some loggers trim zeros, and others pad with them."""
        self._unbatched_counts: Counter[tuple[str, str]] = Counter()
        self._id_counts: Counter[tuple[str, str]] = Counter()
        self._batches: dict[tuple[str, str], _Batch] = {}
        self._fact_line_counts: Counter[tuple[str, str]] = Counter()
        self._delayed_facts: dict[tuple[str, str, tuple[bool, ...]], tuple[str, Interval, bool]] = {}
        """Lines that the rate limit held back. The key's third part says which facts the line sets.

        The value is (latest such line, when it was written, whether it replaced an earlier line).
        """
        self._gaps: dict[tuple[str, str, str | None], Interval] = {}
        """The period of lost lines, by (node, cause, pattern name or None for all patterns)."""

    def add(self, node: str, name: str, pattern: Pattern, lines: Sequence[str], written: Interval) -> None:
        """Report or batch a node's lines that match the pattern ``name``.

        ``written`` is the interval in which the lines were written. A pattern that captures message IDs or
        fact values has its own rate limit instead of batches.
        """
        if pattern.ids:
            self._add_ids(node, name, pattern, lines, written)
            return
        if pattern.facts:
            self._add_facts(node, name, pattern, lines, written)
            return
        key = node, name
        # The first ``BURST`` lines are reported one by one. The rest are only counted, in timed batches.
        unbatched = lines[: BURST - self._unbatched_counts[key]]
        self._unbatched_counts[key] += len(unbatched)
        for line in unbatched:
            self._emit_line(node, name, pattern.excerpt(line), written)
        if len(lines) > len(unbatched):
            first_batched_line, batched_count = lines[len(unbatched)], len(lines) - len(unbatched)
            self._add_to_batch(key, pattern, first_batched_line, batched_count, written)

    def _add_to_batch(
        self, key: tuple[str, str], pattern: Pattern, first_line: str, count: int, written: Interval
    ) -> None:
        """Count ``count`` matching lines in a batch, which is later sent as a single event.

        ``key`` is (node, pattern name). A batch quotes only one line, so ``first_line`` is used only if it
        starts a new batch.

        The exact time of a line is unknown; these lines were written during the interval ``written``. A batch
        keeps that interval for its ``first`` and its ``last`` line.
        """
        # Start a new batch if these lines were written more than ``_BATCH_S`` after the batch's first.
        if key in self._batches and written.start - self._batches[key].first.end > _BATCH_S:
            self._send_batch(key)
        if key not in self._batches:
            self._batches[key] = _Batch(pattern.excerpt(first_line), first=written, last=written)
        batch = self._batches[key]
        batch.first, batch.last = min(batch.first, written), max(batch.last, written)
        batch.count += count

    def _add_facts(
        self, node: str, name: str, pattern: Pattern, lines: Sequence[str], written: Interval
    ) -> None:
        """Report the log lines from which a pattern captures fact values, skipping unchanged values.

        ``name`` is the pattern's name, and ``written`` the interval in which the node wrote the lines.

        After ``MAX_FACT_LINES`` lines, the rest wait for the next flush, and a newer line replaces an older
        one that has the same facts. For example, a line with a height replaces the last line with a height,
        but not a line with a peer count.
        """
        last_values = None
        for match in filter(None, map(pattern.regex.search, lines)):
            if match.groups() == last_values:
                continue
            last_values = match.groups()
            if self._fact_line_counts[node, name] < MAX_FACT_LINES:
                self._fact_line_counts[node, name] += 1
                self._emit_line(node, name, pattern.excerpt(match.string), written)
                continue
            # Lines have the same facts if the same regex groups are absent from them.
            unmatched_groups = tuple(group is None for group in last_values)
            key = node, name, unmatched_groups
            # Removing a superseded line, instead of overwriting it, keeps the lines in the order written.
            skipped = self._delayed_facts.pop(key, None) is not None
            self._delayed_facts[key] = pattern.excerpt(match.string), written, skipped

    def _add_ids(
        self, node: str, name: str, pattern: Pattern, lines: Sequence[str], written: Interval
    ) -> None:
        """Report the message IDs that a pattern captures, or a gap if they are too many or too long.

        ``name`` is the pattern's name, and ``written`` the interval in which the node wrote the lines.
        """
        ids: dict[str, tuple[str, int]] = {}  # ID → its first line, and its position there
        for line in lines:
            for match in pattern.regex.finditer(line):
                if captured_id := match[1]:
                    ids.setdefault(captured_id, (line, match.start(1)))
        self._id_counts[node, name] += len(ids)
        has_too_many = self._id_counts[node, name] > MAX_IDS
        if has_too_many or any(len(message_id) > MAX_ID_LENGTH for message_id in ids):
            self.gap(node, written, cause="flood", pattern=name)
        elif ids:
            stamps = self._timestamp_fields((node, name), ids.values(), written.end)
            self._emit_line(node, name, "", written, ids=list(ids), **stamps)

    def _timestamp_fields(
        self, key: tuple[str, str], lines: Iterable[tuple[str, int]], at: float
    ) -> dict[str, Any]:
        """Return the event fields that date log lines by the timestamps printed in them.

        ``stamps_s`` has each line's time relative to the monotonic time ``at``: -0.2 means 0.2 s earlier. A
        line without a timestamp gets None. ``resolution_s`` is the precision of the timestamps.

        ``key`` is (node, pattern name), and each of ``lines`` is (text, position of its message ID). Return
        no fields if no line has a timestamp, or if this log's timestamps have too few decimals.
        """
        stamps = [timestamp_of(line, position) for line, position in lines]
        # Some loggers trim trailing zeros, so the precision is the most decimals seen so far.
        self._decimals[key] = max([self._decimals[key], *(stamp.decimals for stamp in stamps if stamp)])
        if self._decimals[key] < MIN_DECIMALS or not any(stamps):
            return {}
        wall = self._wall_offset() + at
        # ``nearest`` removes the log's unknown time zone offset from each difference.
        return {
            "stamps_s": [round(nearest(stamp.seconds - wall), 6) if stamp else None for stamp in stamps],
            "resolution_s": 10.0 ** -self._decimals[key],
        }

    def _wall_offset(self) -> float:
        """Return the wall clock minus the monotonic clock, in seconds.

        Preemption between the two readings only lowers the difference, so take the larger of two attempts.
        """
        return max(time.clock_gettime(time.CLOCK_REALTIME) - self._clock() for _ in range(2))

    def gap(self, node: str, written: Interval, cause: str, pattern: str | None = None) -> None:
        """Record that a node's log lines may have been missed in the interval ``written``.

        The gap concerns one ``pattern``, or all if that is None. Gaps with the same node, cause and pattern
        are merged until the next flush.
        """
        previous = self._gaps.get((node, cause, pattern), written)
        self._gaps[node, cause, pattern] = Interval(
            min(previous.start, written.start), max(previous.end, written.end)
        )

    def flush_facts(self) -> None:
        """Send the fact lines that rate limiting has delayed: the latest for each set of captured groups.

        ``skipped`` reports that a line has replaced earlier ones, which were never sent.
        """
        for (node, name, _), (text, written, skipped) in self._delayed_facts.items():
            self._emit_line(node, name, text, written, skipped=skipped)
        self._delayed_facts.clear()

    def flush(self) -> None:
        """Send all delayed log events and recorded gaps, and renew the rate limits."""
        self.flush_facts()
        self._id_counts.clear()
        self._fact_line_counts.clear()
        # Each (node, pattern) may send ``BURST`` lines one by one before its lines are batched. If it has no
        # pending batch, its log is quiet, so it earns back one such line with each flush.
        quiet_keys = self._unbatched_counts.keys() - self._batches.keys()
        self._unbatched_counts -= Counter(quiet_keys)  # subtracts 1 from each, but not below 0
        for key in list(self._batches):
            self._send_batch(key)
        for (node, cause, pattern), (start, end) in self._gaps.items():
            gap = {"event": "log_gap", "from": start, "at": end, "node": node, "cause": cause}
            self._emit(gap if pattern is None else {**gap, "pattern": pattern})
        self._gaps.clear()

    def _send_batch(self, key: tuple[str, str]) -> None:
        """Emit one event for the batched lines of a (node, pattern), with their count and time range.

        The time of a line is known only as an interval. The event's ``first_s`` and ``last_s`` are the
        lengths of that interval for the first and the last line.
        """
        batch = self._batches.pop(key)
        first, last = batch.first, batch.last
        widths = {"first_s": round(first.end - first.start, 6), "last_s": round(last.end - last.start, 6)}
        node, pattern_name = key
        written = Interval(first.start, last.end)
        self._emit_line(node, pattern_name, batch.text, written, count=batch.count, **widths)

    def _emit_line(self, node: str, name: str, text: str, written: Interval, **extra_fields: object) -> None:
        times = {"from": written.start, "at": written.end}
        self._emit({"event": "line", **times, "node": node, "pattern": name, "text": text, **extra_fields})
