"""The journal's record of logs: matching lines, lost parts, and how far each log was read.

The agent polls each log's size every 50 ms, or up to every 200 ms on hosts with many nodes. A line is dated
to the interval between two polls, or by the container runtime's timestamp. Nodes can react faster than a
fault is verified, so an expected line counts up to ``LINE_DATING_S`` before its window opens, unless the node
was already repeating it.

- A last line without a newline is searched after 1 s, and at the end of the run.
- A backlog keeps the times at which its lines were written, and is read to its end after the run and after
  the final stop. The rest is a gap only after a signal, or after 20 s in which no byte could be read.
- Of a flood of matches, ten lines per node and pattern are journaled, and then about one summary per second.
- A lost or unread part, or a declared ``log`` that never appears, makes ``log`` and the standard ``no_crash``
  unknown. An empty log counts as read, with a caveat.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from runner.evidence.observed.arrivals import Arrivals
from runner.evidence.observed.node_clocks import NodeClocks
from runner.records.events.nodes import ClocksEvent
from runner.records.events.observations import LogEvent, LogGapEvent, LogReadEvent, UnreadEvent
from runner.records.events.run import EndEvent, ModelEvent, RunEvent
from runner.records.events.union import kinds

_Event = RunEvent | LogEvent | LogReadEvent | LogGapEvent | UnreadEvent | EndEvent | ModelEvent | ClocksEvent
LOG_EVENTS = frozenset(kinds(_Event))
THREAD = "no_crash:thread"
"""The pattern for dead threads."""
LINE_DATING_S = 0.25
"""The precision with which a line is dated."""


class Line(NamedTuple):
    """A matching line that was written between ``start`` and ``end`` on the run's clock."""

    end: float
    start: float
    text: str
    lines: int = 1
    """How many lines of a batch it stands for."""


class Loss(NamedTuple):
    """An interval whose lines may have been missed, for one pattern or (None) for all."""

    start: float
    end: float
    cause: str
    pattern: str | None


class LogIndex:
    """Indexes log events by node. For a journal on disk it is complete before the first sample is judged."""

    def __init__(self) -> None:
        """Create an empty index, which ``record`` fills from the journal's events."""
        self.patterns: frozenset[str] | None = None
        """The patterns that were searched for; None for an old journal, which records no coverage."""
        self.unread: frozenset[str] = frozenset()
        """The nodes that have no log file to follow."""
        self.read_until: dict[str, float] = {}
        """Node → the time up to which its log has been read."""
        self.bytes_read: dict[str, int] = {}
        self.losses: dict[str, list[Loss]] = {}
        """Node → the intervals in which lines of its log may have been missed."""
        self.complete = False
        """Whether the run has ended, so that no more reports will come."""
        self.arrivals: dict[str, Arrivals] = defaultdict(Arrivals)
        """Pattern that captures message IDs → when each message was logged at each node."""
        self._clocks = NodeClocks()
        self._lines: dict[tuple[str, str], list[Line]] = {}
        """(Node, pattern) → the matching lines. Each was written in an interval, and is sorted by its end."""
        self._widest_s = 0.0
        """The length of the longest such interval."""

    def record(self, event: _Event) -> None:
        """Index one journal event about a node's log (see ``LOG_EVENTS``)."""
        t = float(event["t"])
        if event["event"] == "log":
            self._add(event, t)
        elif event["event"] == "log_read":
            self._record_progress(event, t)
        elif event["event"] == "log_gap":
            loss = Loss(float(event["from"]), t, str(event.get("cause", "")), event.get("pattern"))
            self.losses.setdefault(event["node"], []).append(loss)
        elif event["event"] == "unread":
            self.unread = frozenset(event["nodes"])
        elif event["event"] == "model":
            self._record_skews(event, t)
        elif event["event"] == "clocks":
            self._clocks.record_host_error(event.get("host", ""), float(event["error_s"]))
        elif event["event"] == "end":
            self.complete = True
        elif event["event"] == "run" and "log_patterns" in event:
            self.patterns = frozenset(event["log_patterns"])

    def _record_progress(self, event: LogReadEvent, t: float) -> None:
        """Record how far each node's log had been read at time ``t``, as a time and in bytes."""
        for node, byte_count in event["nodes"].items():
            until = t - float(event["behind"].get(node, 0.0))  # ``behind`` is the reader's lag in seconds
            self.read_until[node] = max(until, self.read_until.get(node, until))
            if not self.complete:  # a kept network goes on logging, which must not change the verdict
                self.bytes_read[node] = int(byte_count)

    def _record_skews(self, event: ModelEvent, t: float) -> None:
        """Record the nodes' clock skews after a change of the faults, because they shift log timestamps."""
        began = float(event.get("at", t))
        skews = (event.get("state") or {}).get("clocks") or {}
        done = float(event.get("done", began))
        if changed_nodes := self._clocks.record_skews(began, done, skews):
            # The change is journalled only when it is done, so timestamps since its start may have been
            # converted with the old skew.
            for arrivals in self.arrivals.values():
                arrivals.discard_stamps(changed_nodes, since=began)

    def _add(self, event: LogEvent, end: float) -> None:
        """Index a ``log`` event, which reports lines that matched a pattern in a period up to ``end``.

        If the pattern captures message IDs, record when each message arrived at the node. Otherwise record
        when the lines may have been written.
        """
        start, count = float(event.get("from", end)), int(event.get("count", 1))
        if "ids" in event:
            # Where a line has a timestamp of its own, convert it from the node's clock to the run's clock.
            stamps = {
                message_id: self._clocks.time_of(event["node"], stamp_s, event["resolution_s"], start, end)
                for message_id, stamp_s in zip(event["ids"], event.get("stamps_s", ()), strict=False)
                if stamp_s is not None
            }
            self.arrivals[event["pattern"]].record(event["node"], event["ids"], start, end, stamps)
            return
        spans = _line_intervals(event, start, end, count)
        lines = self._lines.setdefault((event["node"], str(event["pattern"])), [])
        text = str(event.get("text", ""))
        for number, (line_start, line_end) in enumerate(spans):
            insort(lines, Line(line_end, line_start, text, 1 if number else count - len(spans) + 1))
        self._widest_s = max(self._widest_s, end - start)

    @property
    def is_exhaustive(self) -> bool:
        """Whether the run searched each log for crashes to its end, which older journals do not show."""
        return THREAD in (self.patterns or ())

    def nodes_with(self, *patterns: str) -> set[str]:
        """Return the nodes that have logged any of these patterns."""
        return {node for node, pattern in self._lines if pattern in patterns}

    def lines(self, node: str, pattern: str, since: float, until: float) -> Iterator[Line]:
        """Yield the lines that may have been written between two times, earliest first."""
        lines = self._lines.get((node, pattern), [])
        for i in range(bisect_left(lines, since, key=lambda line: line.end), len(lines)):
            if lines[i].start <= until:
                yield lines[i]
            # Lines are sorted by their end, and none starts more than ``_widest_s`` before it. So all
            # remaining lines start too late.
            elif lines[i].end - self._widest_s > until:
                return


def _line_intervals(event: LogEvent, start: float, end: float, count: int) -> list[tuple[float, float]]:
    """Return the intervals in which the ``count`` matching lines of one ``log`` event were written.

    The event covers ``start`` to ``end``. Its first line was written in the first ``first_s`` seconds of that
    period, and its last line in the last ``last_s`` seconds. The lines in between may lie anywhere, so the
    whole period stands for all of them.
    """
    whole = (start, end)
    if count <= 1:
        return [whole]
    first_line = (start, start + float(event["first_s"]))
    last_line = (end - float(event["last_s"]), end)
    if count == 2:
        return [first_line, last_line]
    return [whole, first_line, last_line]
