"""One node's process states, derived from the commands that it was given and the events that it caused."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import pairwise
from math import inf
from typing import Literal, NamedTuple

from runner.evidence.findings.spans import NEVER, Spans
from runner.evidence.observed.node_states import Start
from runner.evidence.observed.visibility import STARTUP_GRACE_S

Kind = Literal[
    "revive",
    "restart",
    "replace",
    "replaced",
    "exit",
    "crash",
    "started",
    "ready",
    "response",
    "stop",
    "stopping",
    "stopped",
]
"""``revive`` starts a node that is down or absent, and ``stop`` takes it down. ``exit`` is a planned exit.
``stopping`` and ``stopped`` enclose a stop by a signal that the node can handle.
"""
BACK_OFF_S = 360.0
"""The longest delay of a start by the platform. That of Kubernetes grows to five minutes."""
_OPENS_A_START = ("revive", "restart", "replace", "exit")


class Mark(NamedTuple):
    """A command or an event in a node's life."""

    t: float
    kind: Kind


class Readiness(NamedTuple):
    """How a node shows that it has started."""

    has_check: bool
    limit_s: float | None
    """Its longest grace. Earlier journals record none, and count no response until the check passes."""
    response_s: float
    """How long after passing its check the node's first response may be seen."""
    is_live: bool
    """Whether the run is in progress, so that a node may always still become ready."""


@dataclass
class _Attempt:
    """The times of one start, as its marks arrive."""

    commanded: float
    due: float
    exited: float | None
    """When the old process ended; None while that is awaited."""
    is_replacing: bool = False
    started: float | None = None
    ready: float = inf
    responded: float = inf
    crashed: bool = False
    interrupted: float = inf
    failed_to_start: bool = False
    appeared: float = inf
    """When a later attempt got the process that this one awaited."""

    def record(self, mark: Mark) -> None:
        t, kind = mark
        if kind in ("replace", "replaced", "exit", "revive", "restart"):
            self.due, self.responded, self.ready = t, inf, inf
            self.is_replacing = kind == "replace" or (self.is_replacing and kind != "replaced")
            self.exited = t if kind in ("exit", "replaced") else self.exited
        elif kind == "started" and self.started is None:
            self.started, self.responded = t, inf
            self.exited = t if self.exited is None else self.exited
        elif kind == "crash":
            self.failed_to_start |= self.started is None and self.exited is not None
            self.crashed |= self.ready == inf and self.exited is not None  # not the old process
            self.exited = t if self.exited is None else self.exited
        elif kind == "ready" and self.exited is not None:
            self.ready = min(self.ready, t)
        elif kind == "response" and self.exited is not None:
            self.responded = min(self.responded, t)

    def is_over(self, mark: Mark) -> bool:
        """Return whether a command or exit begins another start: the process has appeared, or is overdue."""
        is_overdue = mark.kind in ("revive", "restart") and mark.t > self.due + STARTUP_GRACE_S
        return not self.is_replacing and (self.started is not None or self.responded < inf or is_overdue)

    @property
    def began(self) -> float:
        """A node is stopped while its platform delays the start. Without a process, it was due at once."""
        if self.is_replacing:
            return inf
        appeared = self.appeared if self.started is None else self.started
        limit_s = BACK_OFF_S if self.exited is not None and not self.failed_to_start else STARTUP_GRACE_S
        return min(appeared, self.interrupted) if self.due <= appeared <= self.due + limit_s else self.due


@dataclass(frozen=True)
class Life:
    """A node's starts, and the times before each in which it awaits an exit or the new process."""

    starts: tuple[Start, ...] = ()
    stopping: Spans = field(default=NEVER)
    between_processes: Spans = field(default=NEVER)


def stops_of(marks: Iterable[Mark]) -> Spans:
    """Return the times from each ``stopping`` to its ``stopped``, or to a start if that report was lost."""
    spans: list[tuple[float, float]] = []
    for t, kind in sorted(mark for mark in marks if mark.kind in ("stopping", "stopped", "started")):
        is_open = bool(spans) and spans[-1][1] == inf
        if is_open and kind != "stopping":
            spans[-1] = spans[-1][0], t
        elif kind == "stopping" and not is_open:
            spans.append((t, inf))
    return Spans(spans)


def outside_stops(marks: Iterable[Mark], stops: Spans) -> Iterator[Mark]:
    """Replace what a node does while it stops, such as the exit of its wrapper, by one exit at the end."""
    for mark in marks:
        if mark.kind not in ("stopping", "stopped") and (mark.kind == "started" or mark.t not in stops):
            yield mark
    yield from (Mark(end, "exit") for _, end in stops)


def life_of(marks: Iterable[Mark], down: Spans, paused: Spans, readiness: Readiness) -> Life:
    """Derive a node's life. ``down`` and ``paused`` are the times at which faults keep it so."""
    ordered = sorted(marks)
    attempts = _attempts(ordered, down)
    last_ready = max((t for t, kind in ordered if kind == "ready"), default=-inf)
    starts = tuple(_start(attempt, paused, readiness, last_ready) for attempt in attempts)
    stopping = Spans((one.commanded, min(one.exited or one.commanded, one.interrupted)) for one in attempts)
    waiting = Spans((start.commanded, min(start.began, start.interrupted)) for start in starts)
    return Life(starts, Spans(span for span in stopping if span[0] < span[1]), waiting - stopping)


def _attempts(marks: Iterable[Mark], down: Spans) -> list[_Attempt]:
    attempts: list[_Attempt] = []
    current: _Attempt | None = None
    for mark in marks:
        t, kind = mark
        is_another = current is None or current.is_over(mark)
        if kind == "stop" or (kind in _OPENS_A_START and is_another):
            if current:
                current.interrupted = t
            current = None
            if kind == "revive" or (kind != "stop" and t not in down):
                current = _Attempt(t, t, exited=None if kind == "restart" else t)
                attempts.append(current)
        if current:
            current.record(mark)
    for later, earlier in pairwise(reversed(attempts)):
        if earlier.responded == inf:
            earlier.appeared = later.appeared if later.started is None else later.started
    return attempts


def _start(attempt: _Attempt, paused: Spans, readiness: Readiness, last_ready: float) -> Start:
    began, responded = attempt.began, attempt.responded
    ready = attempt.ready if readiness.has_check else began
    if readiness.limit_s is None:
        responded = max(responded, ready)
    standard = _after_running_for(STARTUP_GRACE_S, began, paused)
    limit = standard if attempt.crashed else _after_running_for(readiness.limit_s or 0.0, began, paused)
    becomes_ready = readiness.is_live or last_ready > attempt.commanded
    grace_end = max(standard, min(limit, ready + readiness.response_s) if becomes_ready else standard)
    limit = max(standard, limit)
    delay_s = began - attempt.due
    return Start(attempt.commanded, began, responded, ready, grace_end, limit, attempt.interrupted, delay_s)


def _after_running_for(duration_s: float, start: float, paused: Spans) -> float:
    """Return when a process has run for so long. A pause neither uses up its grace nor renews it."""
    end = start + duration_s
    for pause_start, pause_end in paused.clip(start):
        if pause_start < end:
            end += pause_end - pause_start
    return end
