"""Leaves the network undisturbed after each step with ``measure``, and then has the read calls sent."""

from __future__ import annotations

from collections.abc import Mapping
from itertools import dropwhile, islice
from math import inf
from typing import Any, Protocol

from runner.engine.clock import RunClock
from runner.engine.recovery_wait import RecoveryWait, earlier_faults, last_action_s
from runner.engine.wait_notices import REPEAT_S, WaitNotices
from runner.judge.live.live_judge import LiveJudge
from runner.plan.model import Plan
from runner.plan.periods import period_s
from runner.records.events.base import since
from runner.records.events.comparisons import PeriodEvent
from runner.records.events.run import ProgressEvent
from runner.records.events.writing import Write, emit
from runner.scenario.model import Step

BLOCKS_BEFORE_HALT = 2
MAX_WAIT_BEFORE_HALT_S = 10.0
"""The read calls before a planned halt wait for these blocks, so that some of the writes are final."""


class Rounds(Protocol):
    """Sends the read calls to the nodes, one round at a time."""

    def start(self, step: str | None) -> None:
        """Begin the round that belongs to a step's period, or with None the one before the timeline."""

    def poll(self) -> bool:
        """Return whether no round is in progress."""


class Periods:
    """Takes the periods in the order of their steps. Times are on the run clock."""

    def __init__(self, clock: RunClock, watch: LiveJudge, write: Write, rounds: Rounds) -> None:
        self._clock, self._watch, self._write, self._rounds = clock, watch, write, rounds
        self._steps = watch.scenario.timeline
        self._waiting = [step for step in self._steps if step.measure]
        """The steps whose period or read calls have not ended."""
        self._precedes_halt = bool(self._waiting) and self._steps[0].fault.awaits_halts()
        """Whether the period before a planned halt has not ended."""
        self._halted_at = inf
        self._has_opened = not self._waiting
        self._block_s: float | None = None
        """The block interval of the steady state. It is not updated, so that equal periods stay equal."""
        self._recovery: RecoveryWait | None = None
        self._began: float | None = None
        self._has_started_calls = False
        self._notices, self._countdown = WaitNotices(), WaitNotices(after_s=REPEAT_S)

    @property
    def are_pending(self) -> bool:
        """Whether the run must go on for a period or its read calls."""
        return bool(self._waiting)

    def postpones(self, step: str) -> bool:
        """Return whether a step above this one has yet to finish its period."""
        below = dropwhile(lambda one: one is not self._waiting[0], self._steps) if self._waiting else ()
        return any(one.name == step for one in islice(below, 1, None))

    def follow(self, record: Mapping[str, Any]) -> None:
        """Process one journaled event."""
        if record["event"] == "steady":
            self._block_s = record["learnt"].get("interval_s")
        elif record["event"] == "halted":
            self._halted_at = min(self._halted_at, record["t"])

    def may_begin_timeline(self) -> bool:
        """Have the read calls sent once before the first step, and return whether that is done.

        Their answers show which fields change when the previous version merely restarts.
        """
        if not self._has_opened:
            self._has_opened = True
            self._rounds.start(None)
        return self._rounds.poll()

    def advance(self, plan: Plan) -> None:
        """Begin or end the current period if that is due."""
        if not (self._waiting and self._rounds.poll()):
            return
        step = self._waiting[0]
        if self._precedes_halt:
            self._advance_before_halt(step)
        elif self._has_started_calls:
            self._next()
        elif self._began is None:
            self._await_recovery(plan, step)
        elif self._has_passed(step, f"after '{step.name}'"):
            emit(self._write, PeriodEvent, step=step.name, **since(self._began))
            self._start_calls(step.name)

    def _advance_before_halt(self, step: Step) -> None:
        """The halt may come at any time, so here the read calls precede their period."""
        now = self._clock.now()
        if self._halted_at < inf or (self._began is not None and self._has_passed(step, "before the halt")):
            if self._began is not None and self._began < (ended := min(now, self._halted_at)):
                emit(self._write, PeriodEvent, t=ended, step="", **since(self._began))
            self._precedes_halt, self._began, self._has_started_calls = False, None, False
        elif self._has_started_calls:
            self._began = self._began or now
        elif self._clock.timeline() >= min(
            BLOCKS_BEFORE_HALT * (self._block_s or 1.0), MAX_WAIT_BEFORE_HALT_S
        ):
            self._start_calls("")

    def _await_recovery(self, plan: Plan, step: Step) -> None:
        now_s, names = self._clock.timeline(), [*plan.steps, ""]
        below = names[names.index(step.name) + 1] if step.name in names else ""
        if self._recovery is None:
            faults = earlier_faults(plan, below)
            if not faults or now_s < (acted_s := last_action_s(plan, below, self._watch)):
                return
            self._recovery = RecoveryWait(plan, self._watch, *faults, acted_s)
        has_recovered, missed = self._recovery.check(now_s)
        if has_recovered:
            self._began = self._clock.now()
            self._announce(f"measuring for {self._length_s(step):.0f} s after '{step.name}'")
        elif missed:  # the verdict has that failure, and the next step's own wait ends the run
            self._announce(f"nothing is measured after '{step.name}': {missed}")
            self._next()
        elif self._notices.is_due(step.name, self._recovery.unmet, now_s):
            self._announce(f"waiting to measure after '{step.name}': {self._recovery.unmet}")

    def _has_passed(self, step: Step, where: str) -> bool:
        """Return whether the current period has its length, and announce the time that is left."""
        assert self._began is not None
        now = self._clock.now()
        left_s = self._began + self._length_s(step) - now
        if left_s >= 1 and self._countdown.is_due(where, "measuring", now):
            self._announce(f"measuring {where}, {left_s:.0f} s left")
        return left_s <= 0

    def _length_s(self, step: Step) -> float:
        return period_s(step, self._watch.scenario.network.units, self._block_s)

    def _start_calls(self, step: str) -> None:
        self._has_started_calls = True
        self._rounds.start(step)

    def _next(self) -> None:
        del self._waiting[0]
        self._recovery, self._began, self._has_started_calls = None, None, False

    def _announce(self, text: str) -> None:
        emit(self._write, ProgressEvent, text=text)
