"""Amounts that were above their limit when a later fault stopped the node. That does not end the excess."""

from __future__ import annotations

from dataclasses import dataclass, field
from math import inf

from runner.judge.decision.view import View
from runner.judge.findings.evidence import Excess, Gap, joined
from runner.judge.findings.finding import Answer, Finding
from runner.judge.findings.share import names
from runner.judge.observed.visibility import resolution_s


@dataclass
class _Open:
    excess: Excess
    last_seen: float
    """The node's last sample before a stop."""
    has_failed: bool
    overdue: float | None = None
    """Once it was paused: when it has had the time to release the amount."""


@dataclass
class PausedLeaks:
    """Follows one condition of a recovery window."""

    deadlines: dict[str, float] = field(default_factory=dict)
    """The postponed deadline of each node that was paused above its limit."""
    _open: dict[str, _Open] = field(default_factory=dict)
    _unsettled: Excess | None = None
    """An excess that was a failure, or past its deadline, when its process was killed."""

    def carry(self, finding: Finding, view: View) -> Finding:
        """Add the excesses of stopped nodes. Once such a node resumes, its failure counts if it lasts."""
        if not (finding.is_leak or self._open or self._unsettled):
            return finding
        now, has_failed = view.now.t, finding.answer is Answer.VIOLATED
        failing = {n for n, (answer, _) in finding.nodes.items() if has_failed and answer is Answer.VIOLATED}
        above = failing.union(finding.excess.nodes if finding.excess else ()) if finding.is_leak else set()
        for node, own in list(self._open.items()):
            state, answer = view.node(node), finding.nodes.get(node, (Answer.HELD,))[0]
            if state.status == "down" or view.process(node).started > own.last_seen:
                if own.has_failed:
                    text = f"{node} was still above its limit when its process ended at {view.at(now)}"
                    self._unsettled = Excess(inf, Gap(text, "stop the node later, or shorten 'within'"))
                elif own.excess.unsettled and own.last_seen > view.deadline:
                    self._unsettled = own.excess._replace(since=inf)
                del self._open[node]
            elif not view.is_running(node):
                own.overdue = now + max(resolution_s(view.sample_s), view.deadline - own.last_seen)
                self.deadlines[node] = own.overdue
            elif state.answers and node not in above and answer is not Answer.UNKNOWN:
                del self._open[node]
        paused = {node: own for node, own in self._open.items() if own.overdue is not None}
        for node in above - paused.keys():
            excess = finding.excess or (self._open[node].excess if node in self._open else Excess(now))
            self._open[node] = _Open(excess, now, node in failing)
        if failing and all(n in paused and now <= (paused[n].overdue or now) for n in failing):
            gap = Gap(f"{finding.reason}, just after a pause of {names(sorted(failing))}", "lengthen the run")
            finding = finding._replace(
                answer=Answer.UNKNOWN, neutral=True, early=True, excess=Excess(now, gap)
            )
        elif has_failed:
            paused = {node: own for node, own in paused.items() if node in failing & above}
        excesses = finding.excess, self._unsettled, *(own.excess for own in paused.values())
        return finding._replace(excess=joined(excesses))
