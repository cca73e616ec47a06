"""Places observations before or after an edge: a stop, a start, a fault, a heal or a deadline.

The history files a report under its *date*, the start of its sample. The node stated it at some instant up
to its response. A report whose poll spans an edge is ambiguous, so it is never a baseline or a witness.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Mapping, Sequence
from enum import Enum
from math import inf, nextafter
from typing import NamedTuple, Protocol

from runner.evidence.observed.node_states import NodeStates, State
from runner.evidence.observed.process_index import ProcessIndex
from runner.evidence.observed.visibility import Visibility

START_NOTICED_S = 1.0
"""How late an agent may notice a process that a platform has started."""


Polls = Mapping[str, Mapping[str, Sequence[float]]]
"""Node → fact → when its query was sent and answered, in seconds from the date."""


class Side(Enum):
    """Where an observation lies, relative to an edge."""

    BEFORE = "before"
    AFTER = "after"
    AMBIGUOUS = "ambiguous"


def side_of(earliest: float, latest: float, edge: float, reaction_s: float = 0.0) -> Side:
    """Place an interval. One that spans the edge, from at most ``reaction_s`` before it, counts as after."""
    if latest < edge:
        return Side.BEFORE
    return Side.AFTER if earliest >= edge - reaction_s else Side.AMBIGUOUS


class Process(NamedTuple):
    """One of a node's successive processes. The first has no times."""

    started: float = -inf
    predecessor_stopped: float = -inf
    predecessor_exited: float = -inf
    predecessor_until: float = -inf
    """The last date of a report that is certainly from an earlier process."""

    @property
    def is_first(self) -> bool:
        """Whether it has no predecessor."""
        return self.started == -inf


class _Run(Protocol):
    sample_s: float
    states: NodeStates
    processes: ProcessIndex
    visibility: Visibility
    restarts: dict[str, list[float]]


class Placement:
    """The interval and the process of each report so far."""

    def __init__(self, run: _Run) -> None:
        self._run = run
        self._dates: list[float] = []
        self._durations_s: dict[float, tuple[float | None, Mapping[str, float]]] = {}
        self._polls: dict[float, Polls] = {}
        self._successors: dict[tuple[str, float], Process] = {}

    def record(
        self, date: float, took_s: float | None, answered_s: Mapping[str, float], polls_s: Polls
    ) -> None:
        """Record how long a sample's responses took: at most, and by node and fact where that is known."""
        self._dates.insert(bisect_right(self._dates, date), date)
        self._durations_s[date] = took_s, answered_s
        if polls_s:
            self._polls[date] = polls_s

    def _poll_s(self, node: str, date: float, fact: str) -> Sequence[float] | None:
        return self._polls[date].get(node, {}).get(fact) if date in self._polls else None

    def sent(self, node: str, date: float, fact: str) -> float:
        """Return the start of the interval of a node's report."""
        poll_s = self._poll_s(node, date, fact)
        return date + poll_s[0] if poll_s else date

    def answered(self, node: str, date: float, fact: str = "") -> float:
        """Return the end of the interval of a node's report of a fact; by default, of all its facts."""
        if poll_s := self._poll_s(node, date, fact):
            return date + max(0.0, poll_s[1])
        took_s, by_node = self._durations_s.get(date, (0.0, {}))
        if (own_s := by_node.get(node, took_s)) is not None:
            return date + own_s
        resumed = self.runs_from(node, date)  # a paused node answers the waiting poll as it resumes
        return resumed if resumed < date + self._run.sample_s else date

    def runs_from(self, node: str, t: float) -> float:
        """Return the earliest time, from ``t`` on, at which a node can have responded or logged."""
        stops = self._run.states.spans(node, State.STOPPED).overlapping(t, t)
        return max((end for start, end in stops if t > start + self._run.sample_s), default=t)

    def last_before(self, node: str, edge: float, fact: str = "") -> float:
        """Return the date up to which a node's reports certainly precede an edge."""
        latest = bisect_right(self._dates, edge) - 1
        if latest < 0:
            return edge
        date = self._dates[latest]
        answered = self.answered(node, date, fact)
        return nextafter(date, -inf) if answered >= edge and answered > date else edge

    def first_after(self, node: str, fact: str, edge: float) -> float:
        """Return the date from which a node's value of a fact certainly follows an edge; inf if not yet."""
        following = bisect_left(self._dates, edge)
        polled = self._run.visibility.first_current(node, fact, edge)
        return max(polled, edge + self._run.sample_s, *self._dates[following : following + 1])

    def successors(self, node: str) -> list[Process]:
        """Return a node's processes after its first, in order."""
        return [self._successor(node, started) for started in self._run.restarts.get(node, ())]

    def _successor(self, node: str, started: float) -> Process:
        if known := self._successors.get((node, started)):
            return known
        # A start may be noticed late, so its command and the exit bound the old process's reports.
        stopped, exited = self._run.processes.end_before(node, started)
        commands = (one.commanded for one in self._run.states.starts(node) if one.commanded <= started)
        process = Process(started, stopped, exited, self.last_before(node, max([exited, *commands])))
        if self._dates and self._dates[-1] > started:
            self._successors[node, started] = process
        return process

    def may_span_restart(self, node: str, fact: str, earlier: float, later: float) -> bool:
        """Return whether the reports of two dates may come from different processes."""
        for process in self.successors(node):
            is_exit_known = process.predecessor_exited < process.started
            old_until = process.predecessor_until if is_exit_known else process.started - START_NOTICED_S
            if self.sent(node, earlier, fact) < process.started and later > old_until:
                return True
        return False

    def side_of_wipe(self, node: str, date: float, commanded: float) -> Side:
        """Place a node's response relative to the loss of its disk."""
        run, answered = self._run, self.answered(node, date)

        def is_replaced(t: float) -> bool:
            if any(commanded <= started <= t for started in run.restarts.get(node, ())):
                return True
            states = State.STOPPING, State.STOPPED
            return t > commanded and not any(t in run.states.spans(node, state) for state in states)

        if is_replaced(date):
            return Side.AFTER
        has_exited = commanded <= run.processes.end_before(node, answered)[1] < answered
        is_due = any(commanded <= one.began <= answered + START_NOTICED_S for one in run.states.starts(node))
        return Side.AMBIGUOUS if (has_exited and is_due) or is_replaced(answered) else Side.BEFORE
