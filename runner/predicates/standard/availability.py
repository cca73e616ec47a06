"""Whether a healthy quorum keeps working during a fault."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import inf

from faults.fields import DurationField
from runner.evidence.decision import duties
from runner.evidence.decision.view import View
from runner.evidence.findings.evidence import Coverage, Evidence, Gap
from runner.evidence.findings.spans import NEVER, Span
from runner.evidence.observed.quorum_period import QuorumPeriod
from runner.evidence.observed.visibility import RESOLUTION_S
from runner.predicates.service.available import Available, present_quorum
from runner.predicates.service.outage_timer import able_since, able_times, last_work
from runner.predicates.service.quorum_work import IN_FLIGHT_S, Work, required_work

SETTLED_S = 4.0
"""A fault that begins this soon after a heal meets a network that may not have recovered."""


class AvailableInFaults(Available):
    """``available`` while a fault is active, with one timer for the whole fault.

    Only an observed outage can make it unknown, because the recovery from the same fault is checked too.
    """

    reviews_window = False
    deadline: DurationField
    """The limit that replaces ``within`` while the network is recovering, as from a lost quorum."""

    def examine(self, view: View) -> Evidence | Sequence[Evidence]:
        """Report an outage of a healthy quorum.

        A pass has a ``failing_period`` during an outage that is still within the limit. It is ``confirmed``
        if the quorum has done all its work under the present fault.
        """
        period, works = present_quorum(view), required_work(view, self.fact)
        faults = duties.fault_times(view, period.rolls).overlapping(view.now.t, view.now.t)
        summary = f"while a fault lasted, no healthy quorum was out of service for more than {self.within}"
        outages, open_outages, worked = NEVER, [], []
        for work in works if faults and period.healthy else ():
            evidence = self._examine_work(work, period, faults[0][0], view)
            is_owed = period.is_healthy and period.is_certain
            if evidence and (evidence.counterexample or (evidence.outages and is_owed)):
                return evidence
            if evidence and evidence.outages:
                outages, ((start, end),) = evidence.outages, evidence.outages
                summary = f"{work.symptom} for {end - start:.0f} s from {view.at(start)} on, "
                summary += "while every quorum was impaired"
            last, outage = _recent_work(work, period, faults[0][0], view)
            worked.append(last)
            if outage and not period.damaged:
                open_outages.append(outage)
        return Evidence(
            summary=summary,
            outages=outages,
            coverage=(Coverage("healthy quorum per sample", 1),),
            failing_period=min(open_outages, default=None),
            confirmed=min(filter(None, worked), default=None) if all(worked) else None,
            distance=0.0,
            unit="s",
        )

    def due_after_restarts(self, view: View, allowance_s: float) -> Iterator[tuple[str, float]]:
        """Yield nothing, because the run continues until the network has recovered anyway."""
        return iter(())

    def _examine_work(self, work: Work, period: QuorumPeriod, began: float, view: View) -> Evidence | None:
        now, within_s = work.known_until(period), self.within.seconds(view.units)
        if isinstance(now, Gap) or work.last(period, max(began, now - within_s - work.delay_s), now):
            return None
        start = max(view.memory.quorum_at(began).start, began, view.since, work.begins)
        # A node may have joined before it was killed again, so each kill can cost another failover.
        start = max(start, duties.last_restart(view, period.crash_looping, now))
        last = last_work(work, period, start, now, view)
        was_lost = able_since(able_times(work, period, last or start, view), view) > (last or start)
        healed = max((end for at, end in view.memory.faults if at < began and end <= began), default=-inf)
        is_recovering = was_lost or (last is None and began - healed < SETTLED_S)
        limit = self.model_copy(update={"within": self.deadline}) if is_recovering else self
        return limit._examine(work, period, start, replace(view, window_has_closed=False))


def _recent_work(
    work: Work, period: QuorumPeriod, began: float, view: View
) -> tuple[float | None, Span | None]:
    """Return when the quorum last worked under the fault, if that was recent, or else its outage so far."""
    now, usual_s = work.known_until(period), max(RESOLUTION_S, work.usual_s)
    if isinstance(now, Gap):
        return None, None
    if last := work.last(period, max(began, now - usual_s - max(work.delay_s, IN_FLIGHT_S)), now):
        return last, None
    start = max(began, work.begins)
    since = able_since(
        able_times(work, period, last_work(work, period, start, now, view) or start, view), view
    )
    return None, (since, now) if now - since > usual_s else None
