"""Extends a run after host stalls, so that the judge can distinguish a lasting failure from their effects."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from runner.evidence.findings.finding import Answer
from runner.evidence.observed.visibility import RESOLUTION_S
from runner.judge.excuses.host_stalls import aftermath_s
from runner.judge.live.live_judge import LiveJudge

MAX_EXTENSION_S = 30.0


class StallExtension:
    """Sums the time that the nodes lost since the steady state."""

    def __init__(self, watch: LiveJudge) -> None:
        self._watch = watch
        self._lost_s = 0.0
        self._seconds: float | None = None

    def feed(self, event: Mapping[str, Any]) -> None:
        """Process one journaled event."""
        if event["event"] == "host_stall" and self._watch.history.zero is not None:
            self._lost_s += event["lost_s"]

    def seconds(self, now: float) -> float:
        """Return for how many seconds to continue the run beyond its planned end.

        If the host stalled and an expectation is failing, the stall may be the cause. Extra time shows
        whether the failure lasts. In any other case the result is 0. The first call after a stall decides,
        and later calls return the same value.
        """
        if self._seconds is None and self._lost_s:
            # An ``after`` expectation is failing if it has not held yet, and an ``always`` expectation if it
            # is violated.
            is_failing = any(
                status.state != "held" if status.phase == "after" else status.answer is Answer.VIOLATED
                for status in self._watch.pending(now)
                if status.phase in ("after", "always")
            )
            # Allow for the lost time, the recovery from the stall, and the time that a check needs to see it.
            needed_s = self._lost_s + aftermath_s(self._lost_s) + RESOLUTION_S
            self._seconds = min(MAX_EXTENSION_S, needed_s) if is_failing else 0.0
        return self._seconds or 0.0
