"""The period that a window claims at one node, and the observations that belong to it.

An observation belongs to the window in which its interval ends, so adjacent windows leave no gap.

- ``during`` hands over to ``after`` at one instant, the first kernel change of the heal.
- A step without a ``during``, such as a request or a single restart, belongs to its ``after`` from its
  command on.
- In ``after``, each restarted node's forbidden events count from its own restart, and its required log lines
  from its new process, unless another of the window's faults came in between.
- A log line whose interval spans an edge of a step counts after that edge if the interval began at most
  ``REACTION_S`` before it. Otherwise the result is unknown.
- A report that spans a wipe is compared with neither side.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property
from math import inf
from typing import TYPE_CHECKING

from runner.evidence.observed.log_index import LINE_DATING_S
from runner.evidence.observed.node_states import State
from runner.evidence.observed.placement import Side, side_of
from runner.evidence.observed.planned_halts import DATING_S

if TYPE_CHECKING:
    from runner.evidence.decision.instant import Instant
    from runner.evidence.observed.log_index import Line, Loss
    from runner.evidence.observed.node_states import Start
    from runner.evidence.observed.placement import Process

COMMAND_S = 0.05
"""How much the time of a command may differ from the plan."""
REACTION_S = 0.1
"""A line that was read after a step's edge, and written at most this long before, is a reaction to it."""
_OVERWRITE_NOTICED_S = 1.0


class ClaimedPeriod:
    """A window as it applies to one node."""

    def __init__(self, view: Instant, node: str) -> None:
        self._view, self._memory, self._node = view, view.memory, node

    @cached_property
    def _own_start(self) -> Start | None:
        """The start with which the node's recovery began, unless another fault came before the window."""
        view = self._view
        if view.phase != "after" or self._node not in self._memory.restarts:
            return None
        starts = reversed(self._memory.states.starts(self._node))
        own = next(
            (one for one in starts if view.begun - COMMAND_S <= one.began and one.commanded <= view.since),
            None,
        )
        return own if own and self.undisturbed_until(own.began) >= view.since else None

    def undisturbed_until(self, started: float) -> float:
        """Return when another of the window's faults first acted after the start of a process; else inf."""
        view = self._view
        others = (
            max(start, started)
            for start, end in self._memory.faults
            if start >= view.begun - COMMAND_S and started < end <= view.since + COMMAND_S
            if start > started or (start, end) not in self._memory.faults_with_starts
        )
        return min(others, default=inf)

    @property
    def start(self) -> float:
        """From when forbidden events count."""
        return self._own_start.commanded if self._own_start else self._view.since

    @property
    def new_processes(self) -> list[Process]:
        """In a recovery, the processes that have started since its fault began."""
        view = self._view
        successors = self._memory.placement.successors(self._node) if view.phase == "after" else ()
        return [one for one in successors if one.started >= view.begun]

    def has_event(self, t: float, *, ends_stop: bool = False) -> bool:
        """Return whether an exit counts. All stops of a fault belong to its recovery too."""
        view = self._view
        start = min(view.begun, self.start) if ends_stop and view.phase == "after" else self.start
        is_inside = start <= t <= view.until or (ends_stop and self._has_final_stop(t))
        return is_inside and t < view.honest_until(self._node)

    def _has_final_stop(self, t: float) -> bool:
        """``always`` claims the final stop, which follows it. Waivers split the standard checks' periods."""
        view = self._view
        if view.phase != "always" or view.is_standard or not view.window_has_closed:
            return False
        stops = self._memory.processes.stops
        return any(one.is_final and one.node == self._node and one.began <= t for one in stops)

    def has_report(self, date: float, fact: str) -> bool:
        """Return whether a report can refute the window's claim about what survives its fault."""
        is_inside = self._memory.placement.answered(self._node, date, fact) >= self.start
        is_new = any(date > one.predecessor_until for one in self.new_processes)
        return (is_inside or is_new) and not self.is_later(date, fact)

    def is_later(self, date: float, fact: str) -> bool:
        """Return whether a report belongs to the recovery that follows the window."""
        return (
            self._view.seam < inf
            and self._memory.placement.answered(self._node, date, fact) >= self._view.seam
        )

    def has_read(self, sent: float) -> bool:
        """Return whether a member answered a read in the period. A paused one answers as it resumes."""
        view, states = self._view, self._memory.states
        if sent > view.now.t or sent in states.spans(self._node, State.ABSENT):
            return False
        stops = (
            states.spans(self._node, State.STOPPED).overlapping(sent, sent) if view.phase == "after" else ()
        )
        return max([sent, *(end + view.sample_s / 2 for _, end in stops)]) >= view.since

    def lines(self, pattern: str, *, is_forbidden: bool) -> Iterator[tuple[Line, bool]]:
        """Yield the matching log lines that may belong to the period, each with whether that is certain."""
        view, memory = self._view, self._memory
        start, reaction_s = self._forbidden_from() if view.negated else self._required_from(pattern)
        until = self.log_end if is_forbidden else view.until
        for line in memory.logs.lines(self._node, pattern, start, until):
            if line.end >= view.honest_until(self._node):
                continue
            if is_forbidden and memory.processes.halts.includes(self._node, line.end, DATING_S):
                continue  # an old version reports its planned halt as a failure
            resumed = memory.placement.runs_from(self._node, line.start)
            written = resumed if resumed <= line.end else line.start, line.end
            if side_of(*written, view.seam, REACTION_S) is not Side.AFTER:
                yield (
                    line,
                    side_of(*written, start, reaction_s) is Side.AFTER
                    and (
                        line.end <= until or until > view.until  # nothing is logged after the final stop
                    ),
                )

    @property
    def log_end(self) -> float:
        """Until when a forbidden line counts: the window's end, or that of the node's final stop."""
        if not (self._memory.logs.is_exhaustive and self._has_final_stop(inf)):
            return self._view.until
        stops = (one for one in self._memory.processes.stops if one.is_final and one.node == self._node)
        return max(self._view.until, *(one.end if one.end < inf else one.began for one in stops))

    @property
    def log_start(self) -> float:
        """From when the log is needed. A required line counts from the onset of a ``during`` fault."""
        return self.start if self._view.first_onset is None else self._view.first_onset

    def _forbidden_from(self) -> tuple[float, float]:
        view = self._view
        is_step_edge = view.phase == "after" or (view.onset is not None and view.since <= view.onset)
        return self.start, REACTION_S if is_step_edge else 0.0

    def _required_from(self, pattern: str) -> tuple[float, float]:
        """A required line may precede its window slightly: nodes react before a fault is verified."""
        if self._own_start:
            for process in self.new_processes:
                if process.started >= self._own_start.commanded:
                    return process.predecessor_exited, LINE_DATING_S
        since = self._view.since if self._own_start else self.log_start
        early = max(since - LINE_DATING_S, min(since, self._view.begun))
        previous = self._memory.logs.lines(self._node, pattern, early - 1, early)
        is_routine = any(line.end < early for line in previous)
        return (since, 0.0) if is_routine else (early, early - since + LINE_DATING_S)

    def log_losses(self, since: float) -> Iterator[Loss]:
        """Yield the intervals in which lines may have been lost. A stopped node's log loses none."""
        memory, node = self._memory, self._node
        for loss in memory.logs.losses.get(node, ()):
            starts = (t for t in memory.restarts.get(node, ()) if t >= loss.start - LINE_DATING_S)
            is_overwritten_at_start = (
                loss.cause == "truncated"
                and loss.end - next(starts, loss.end) <= _OVERWRITE_NOTICED_S
                and memory.processes.was_stopped(node, loss.start, LINE_DATING_S)
            )
            until = min(self._view.until, self._view.honest_until(node))
            if since <= loss.end and loss.start <= until and not is_overwritten_at_start:
                yield loss
