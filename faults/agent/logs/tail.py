"""Following the nodes' logs for declared patterns, and reporting how far each log has been read."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any

from faults.agent.logs import container_logs
from faults.agent.logs.kind_counts import KindCounts
from faults.agent.logs.line_matching import Block, Interval, Pattern, compile_patterns, search
from faults.agent.logs.log_excerpt import LogExcerpt
from faults.agent.logs.match_events import Matches
from faults.agent.logs.rotation import NodeLog
from faults.agent.logs.word_search import Words
from faults.agent.worker.event_loop import MonitorLoop, Task

POLL_S, SLOWEST_POLL_S = 0.05, 0.2
REPORT_S = 1.0
UNENDED_S = 1.0
"""How long to wait for the end of a line before searching it."""
_POLL_PER_LOG_S = 0.002
_SLICE_S = 0.003
"""Shorter than other slices: under a flood, every step of every request waits for one."""
_STAMP_AGE_S = 30.0
"""A container's new log file may be linked this long after its first lines were written."""


class Tail:
    """Follows files and emits ``line``, ``log_gap``, ``log_kinds`` and ``log_read`` events."""

    def __init__(
        self,
        loop: MonitorLoop,
        emit: Callable[[dict[str, Any]], None],
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._loop, self._emit, self._clock = loop, emit, clock
        self._logs: dict[str, NodeLog] = {}
        self._paths: set[str] = set()
        self._patterns: dict[str, Pattern] = {}
        """The patterns that are searched for in every line."""
        self._word_patterns: dict[str, Pattern] = {}
        """The patterns that are searched for only in lines with one of ``_words``."""
        self._words = Words(())
        self._matches = Matches(emit, clock)
        self._kinds: KindCounts | None = None
        self._running = False
        self._slice_ends = 0.0
        """The time at which searching must next yield to the event loop."""
        self._excerpts: dict[str, LogExcerpt] = {}
        self.skipped: dict[str, int] = {}
        """Path → the size of a log that was followed from its end."""

    def follow(
        self,
        files: Mapping[str, str],
        patterns: Mapping[str, Any],
        *,
        existing: str = "",
        keep: int = 0,
        kinds: bool = False,
    ) -> list[str]:
        """Follow exactly ``{node: path}``, and return the nodes without a readable file. Raises Refused.

        A ``*`` in a path also matches files that appear later. ``patterns`` are searched for in each line.
        ``existing`` applies to a file's present content: "end" skips it, "undated" reads it without a write
        time, and any other value reads it as written now. ``keep`` is the size in bytes of each log's
        excerpt. With ``kinds``, the error and warning lines are counted by kind.
        """
        compiled = compile_patterns(patterns)
        self._patterns = {name: pattern for name, pattern in compiled.items() if not pattern.words}
        self._word_patterns = {name: pattern for name, pattern in compiled.items() if pattern.words}
        self._words = Words(word for pattern in compiled.values() for word in pattern.words)
        paths = {str(node): str(path) for node, path in files.items()}
        if kinds:
            self._kinds = self._kinds or KindCounts()
            self._kinds.node_count = max(1, len(paths))
        # Update the set in place, because every ``NodeLog`` refers to it.
        self._paths.clear()
        self._paths.update(paths.values())
        if existing == "end":
            self.skipped = {path: container_logs.size(path) for path in paths.values()}
        for node in paths:
            if keep > 0:
                self._excerpts.setdefault(node, LogExcerpt(keep))
            if node not in self._logs:
                self._logs[node] = NodeLog(self._clock, partial(self._matches.gap, node), self._paths)
        # A node that is no longer listed gets an empty path, which ends its following.
        for node, log in self._logs.items():
            if log.path != paths.get(node, ""):
                log.move(paths.get(node, ""), existing)
                log.poll()
        if self._logs and not self._running:
            self._running = True
            self._loop.task(self._follow_logs(), lambda _: None, self._on_failure)
        return [node for node in paths if not self._logs[node].found]

    def excerpts(self, now: float) -> dict[str, list[dict[str, Any]]]:
        """Return the kept lines of each node, with their ages at the time ``now``."""
        return {node: excerpt.entries(now, self._write_time) for node, excerpt in self._excerpts.items()}

    def logged(self, node: str) -> int | None:
        """Return how many bytes a node has logged; None if its log is not followed, or not found."""
        log = self._logs.get(node)
        return log.bytes_logged if log and log.found else None

    def close(self) -> None:
        """Stop following the nodes' log files."""
        while self._logs:
            self._logs.popitem()[1].close()

    def _on_failure(self, error: Exception) -> None:
        self._running = False
        self.close()  # a chunk may be lost, so no more coverage must be reported
        self._emit({"event": "problem", "at": self._clock(), "text": f"logs are no longer followed: {error}"})

    def poll(self) -> None:
        """Record each log's current size, to timestamp its content without reading it."""
        for log in self._logs.values():
            log.poll()

    def read(self, limit_s: float = float("inf")) -> Task[float]:
        """Search everything that the logs contain now, for at most ``limit_s`` seconds.

        Return the time up to which they were searched: the start of this call, unless a backlog remains.
        """
        at = self._clock()
        self.poll()
        yield from self._read(at, at + limit_s)
        for node, log in self._logs.items():
            self._search(node, log.flush(self._clock()))
        self._report(at)
        return min([at, *(log.read_until() for log in self._logs.values() if log.has_backlog)])

    def _follow_logs(self) -> Task[None]:
        """Poll and search all logs periodically, and report the progress every ``REPORT_S``."""
        reported_at = float("-inf")
        while self._logs:
            round_start = self._clock()
            # The more logs there are, the less often they are polled.
            interval_s = min(max(POLL_S, _POLL_PER_LOG_S * len(self._logs)), SLOWEST_POLL_S)
            next_round_at = round_start + interval_s
            for node in list(self._logs):
                if node in self._logs:  # it may have been dropped while this task yielded
                    self._logs[node].poll()
                yield from self._yield_if_due()
            yield from self._read(round_start, next_round_at)
            self._matches.flush_facts()
            if round_start - reported_at >= REPORT_S:
                reported_at = round_start
                self._report(round_start)
            yield next_round_at
        self._running = False

    def _read(self, written_until: float, deadline: float) -> Task[None]:
        """Search what the logs received up to the time ``written_until``, stopping early at ``deadline``.

        Read one chunk of each log in turn, so that a busy log does not hold up the others.
        """
        unread_logs = list(self._logs.items())
        while unread_logs:
            for node, log in unread_logs:
                self._search(node, log.read())
                self._search(node, log.flush(self._clock() - UNENDED_S))
                yield from self._yield_if_due()
            if self._clock() >= deadline:
                return
            unread_logs = [
                (node, log)
                for node, log in unread_logs
                if log.has_backlog and log.read_until() <= written_until
            ]

    def _yield_if_due(self) -> Task[None]:
        """Yield to the event loop if the current time slice is used up."""
        if self._clock() >= self._slice_ends:
            yield None
            self._slice_ends = self._clock() + _SLICE_S

    def _search(self, node: str, blocks: Iterable[Block]) -> None:
        """Match the patterns against a node's lines, and add the lines to its excerpt."""
        for block in blocks:
            if node in self._excerpts:
                self._excerpts[node].add(block)
            if self._kinds:
                self._kinds.add(node, block)
            if self._patterns:
                self._match(node, block, self._patterns)
            if self._word_patterns and (lines := self._words.lines(block.text)):
                self._match(node, block._replace(text=b"\n".join(lines)), self._word_patterns)

    def _match(self, node: str, block: Block, patterns: Mapping[str, Pattern]) -> None:
        for part in block.unframed():
            for name, lines in search(part, patterns):
                if lines is None:  # the block could not be searched, so a match may have been missed
                    self._matches.gap(node, part.written, cause="unsearchable", pattern=name)
                else:
                    self._matches.add(node, name, patterns[name], lines, self._write_time(part))

    def _write_time(self, block: Block) -> Interval:
        """Return the interval in which a block was written, in monotonic seconds.

        Use the container runtime's timestamp if it is plausible, otherwise the interval that polling found.
        """
        wall_time = container_logs.parse_timestamp(block.stamp)
        if wall_time is not None:
            monotonic_time = wall_time - time.clock_gettime(time.CLOCK_REALTIME) + self._clock()
            if block.written.start - _STAMP_AGE_S <= monotonic_time <= block.written.end:
                return Interval(monotonic_time, monotonic_time)  # an exact time, so start equals end
        return block.written

    def _report(self, at: float) -> None:
        """Drop the logs that are no longer followed, send delayed matches, and emit ``log_read``.

        The event describes the time ``at``: the bytes read from each log, the seconds by which reading lags
        (``behind``), and the nodes whose file was not found (``absent``).
        """
        for node, log in list(self._logs.items()):
            if not log.path and not log.has_backlog:  # no longer followed, and read to its end
                self._logs.pop(node).close()
                self._search(node, log.flush(at))
        self._matches.flush()
        if self._kinds and (slices := self._kinds.report(at)):
            self._emit({"event": "log_kinds", "at": at, "nodes": slices})
        opened_logs = {node: log for node, log in self._logs.items() if log.found}
        lags = {node: round(at - log.read_until(), 6) for node, log in opened_logs.items()}
        self._emit(
            {
                "event": "log_read",
                "at": at,
                "nodes": {node: log.bytes_read for node, log in opened_logs.items()},
                "behind": {node: lag for node, lag in lags.items() if lag > 0},
                "absent": [node for node, log in self._logs.items() if log.path and not log.found],
            }
        )
