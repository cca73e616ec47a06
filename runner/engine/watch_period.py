"""Keeps a run going for its scenario's ``duration`` or ``watch``, and for as long as its gate does."""

from __future__ import annotations

from math import inf

from runner.engine.clock import RunClock
from runner.engine.end_time import closes_at
from runner.engine.watch_flags import Flag, WatchFlags
from runner.judge.excuses.host_stalls import NEIGHBOUR
from runner.judge.live.live_judge import LiveJudge
from runner.plan.model import Plan
from runner.records.events.base import since
from runner.records.events.evidence import HostStallEvent
from runner.records.events.run import ProgressEvent
from runner.records.events.writing import Write, emit

NOTICE_S = 60.0
OVERLOAD_REPORT_S = 1.0
"""How often a neighbour's overload is journaled, so that the journal of a run in progress shows it."""


class WatchPeriod:
    """``length_s`` and ``flags`` are those of ``RunOptions``."""

    def __init__(
        self, clock: RunClock, judge: LiveJudge, write: Write, length_s: float | None, flags: int | None
    ) -> None:
        self._clock, self._judge, self._write, self._length_s = clock, judge, write, length_s
        self._flags = None if flags is None else WatchFlags(flags)
        self._overloaded_since = inf
        """The start of the part of a neighbour's overload that is not yet in the journal."""
        self._noticed_at = -inf

    def goes_on(self, plan: Plan) -> bool:
        """Return whether the run must continue. Call this at every tick of the timeline."""
        scenario, check, now = self._judge.scenario, self._judge.stays_healthy, self._clock.now()
        if scenario.watch is None:
            return self._clock.timeline() < scenario.duration_s
        if check.opens == inf and self._clock.timeline() >= (closes_at(plan, ()) or inf):
            check.begin(self._judge.recoveries.groups(now))
        self._follow_overload(now)
        if now < check.opens:
            return True
        length_s = (
            scenario.watch.seconds(scenario.network.units) if self._length_s is None else self._length_s
        )
        left_s, is_held = length_s - self._clock.timeline(), False
        if self._flags:
            self._flags[Flag.IS_WATCHING], is_held = True, self._flags[Flag.GATE_GOES_ON]
        if (is_held or left_s >= 1) and now >= self._noticed_at + NOTICE_S:
            self._noticed_at = now
            text = f"watching until {length_s:.0f} s have passed" + ", and the gate has ended" * is_held
            emit(self._write, ProgressEvent, text=text, awaited=text)
        return is_held or left_s > 0 or self._overloaded_since < inf or not check.is_decided

    def _follow_overload(self, now: float) -> None:
        is_overloaded = self._flags is not None and self._flags[Flag.HOST_IS_OVERLOADED]
        began = self._overloaded_since
        if began < now and (not is_overloaded or now >= began + OVERLOAD_REPORT_S):
            emit(self._write, HostStallEvent, **since(began), to=now, lost_s=now - began, cause=NEIGHBOUR)
            began = now
        self._overloaded_since = min(began, now) if is_overloaded else inf
