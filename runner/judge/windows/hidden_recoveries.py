"""The nodes that another fault stopped before they were seen to recover."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from math import inf

from runner.evidence.decision.view import View
from runner.evidence.findings.finding import Answer, Finding


@dataclass
class HiddenRecoveries:
    """Follows one condition, so that another member of its list cannot vouch for a node."""

    _stopped_at: dict[str, float] = field(default_factory=dict)
    _failing_since: dict[str, float] = field(default_factory=dict)
    _first_complied: dict[str, float] = field(default_factory=dict)
    _absences: list[tuple[str, float, float]] = field(default_factory=list)
    """From each stop of a failing node until it was seen to comply."""
    _absent_since: dict[str, float] = field(default_factory=dict)

    def feed(self, view: View, finding: Finding, excused_from: float) -> None:
        """Take the condition's next result. From ``excused_from`` on, a fault may explain a failure."""
        for node, (answer, _) in finding.nodes.items():
            if answer is Answer.HELD:
                self._first_complied.setdefault(node, view.now.t)
                self._failing_since.pop(node, None)
                self._stopped_at.pop(node, None)
                if node in self._absent_since:
                    self._absences.append((node, self._absent_since.pop(node), view.now.t))
            elif answer is Answer.VIOLATED:
                self._failing_since[node] = min(view.now.t, self._failing_since.get(node, inf))
        for node, since in self._failing_since.items():
            if not view.is_running(node):
                # A failure that no fault excuses is in question even if the network had recovered before it.
                self._stopped_at.setdefault(node, -inf if since < excused_from else view.now.t)
                if since < inf:
                    self._absent_since.setdefault(node, view.now.t)
            elif finding.answer is Answer.HELD:  # ``share`` or ``where`` does without this node
                self._failing_since[node] = inf

    def require(self, stopped: Iterable[str]) -> None:
        """Count these stopped nodes as failing until they first complied."""
        for node in stopped:
            if node in self._first_complied:
                self._absences.append((node, -inf, self._first_complied[node]))
            else:
                self._stopped_at.setdefault(node, -inf)

    def shown_at(self, t: float) -> float:
        """Return when a pass from ``t`` on first included the failing nodes that were stopped then."""
        return max((end for _, start, end in self._absences if start <= t < end), default=t)

    def stopped_by(self, t: float, deadline: float) -> list[str]:
        """Return the nodes that had been stopped by ``t``, and were not seen to comply in time."""
        late = {node for node, start, end in self._absences if start <= t and end > deadline}
        return sorted(late.union(node for node, stopped_at in self._stopped_at.items() if stopped_at <= t))
