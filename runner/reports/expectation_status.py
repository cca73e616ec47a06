"""The status of each expectation during a run, as rows for the live view and progress lines.

A row is ``{"name", "answer": held|violated|unknown, "reason", "settled": bool, "told": bool, "closes":
run-clock time or None, "recovery_s"}``. ``runner.judge.live`` evaluates the expectations; this module only
prepares the results for display.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from runner.judge.live import ExpectationStatus as Pending
    from runner.judge.live import LiveJudge
    from runner.scenario.model import Scenario

EVERY_S = 1.0
"""Evaluation interval. Evaluating all expectations costs more than consuming events."""


class ExpectationStatus:
    """Consumes a run's events and periodically reports the status of its expectations."""

    def __init__(self, scenario: Scenario) -> None:
        from runner.judge.expressions import leaves
        from runner.judge.live import LiveJudge
        from runner.scenario.model import Named
        from runner.scenario.windows import within_and_hold

        self._watch: LiveJudge = LiveJudge(scenario)
        units = scenario.network.units
        self._longest = {
            e.name: sum(within_and_hold(e, units)) for e in scenario.expect if e.phase != "before"
        }
        self._afterwards = {
            e.name
            for e in scenario.expect
            for leaf in leaves(e.that)
            if isinstance(leaf, Named) and leaf.predicate.afterwards
        }
        """Expectations that can be evaluated only after the run."""
        self._asked = float("-inf")

    def feed(self, event: Mapping[str, Any]) -> dict[str, Any] | None:
        """Process one journal event; return a status update (``standing`` event) if one is due, else None."""
        self._watch.feed(event)
        if event["event"] != "sample" or event["t"] - self._asked < EVERY_S:
            return None
        self._asked = event["t"]
        pending = [p for p in self._watch.pending(event["t"]) if p.state != "waits"]
        # A closed 'during' window was shown while open; its final result is left to the verdict.
        rows = [self._row(p, event["t"]) for p in pending if (p.phase, p.state) != ("during", "closed")]
        return {"t": event["t"], "event": "standing", "expectations": rows, "until": self._until()}

    def _until(self) -> float | None:
        """Return when the last known window closes, which is the end of the displayed timeline."""
        ends = [t.end for t in self._watch.history.trials.values() if t.end is not None]
        return max(ends) + max(self._longest.values(), default=0.0) if ends else None

    def _row(self, pending: Pending, now: float) -> dict[str, Any]:
        settled = pending.phase == "after" and pending.state in ("held", "closed")
        about = pending.trial not in ("", "faults") and pending.trial not in pending.name
        left = pending.left_s
        return {
            "name": f"{pending.name} ({pending.trial})" if about else pending.name,
            "answer": "held" if pending.state == "held" else pending.answer.value,
            "reason": pending.reason,
            "settled": settled or (pending.phase in ("before", "during") and pending.state != "open"),
            "told": settled and (pending.state == "held" or pending.name not in self._afterwards),
            "closes": None if left is None or settled else now + left,
            "recovery_s": self._recovery(pending) if pending.state == "held" else None,
        }

    def _recovery(self, pending: Pending) -> float | None:
        """Return the seconds from the opening of an ``after`` window until it began to hold, if known."""
        if pending.phase != "after" or not pending.left_s:
            return None
        opened_for = self._longest[pending.name] - pending.left_s
        return max(opened_for - pending.held_for_s, 0.0)
