"""Which nodes owe an observation from after the last fault, and for how long it is awaited.

A claim about what survives a fault is checked once more at the end of the run. For a node that has not been
observed since the fault, the outcome is pending while the run should wait, and a gap afterwards.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from runner.evidence.findings.evidence import NodeEvidence, Observed
from runner.evidence.observed.node_states import State
from runner.evidence.observed.visibility import LATE, STARTUP_GRACE_S, resolution_s

if TYPE_CHECKING:
    from runner.evidence.decision.view import View

STOPPED = (State.ABSENT, State.STOPPED, State.STOPPING)
NOT_SERVING = (*STOPPED, State.NO_QUORUM, State.NO_PARTNER)
STARTING = (State.STARTING, State.CATCHING_UP)


def is_in(view: View, node: str, states: Iterable[State]) -> bool:
    """Return whether a node is now in one of these states."""
    return any(view.now.t in view.memory.states.spans(node, state) for state in states)


def owing(view: View, nodes: Iterable[str], exempt: Iterable[State] = STOPPED) -> dict[str, float]:
    """Return the nodes that owe an observation, each with the time from which one counts.

    That is the end of the last fault, or its start if it has not ended, or a later restart of the node.
    """
    now = view.now.t
    times = [end if end <= now else start for start, end in view.memory.faults if start <= now]
    if not times:
        return {}
    last = max(times)
    return {node: max(last, view.process(node).started) for node in nodes if not is_in(view, node, exempt)}


def owing_in_window(view: View, nodes: Iterable[str]) -> dict[str, float]:
    """Return the same for ``always``; for another window, only the nodes that restarted before it closed."""
    due = owing(view, nodes)
    if view.phase == "always":
        return due
    return {node: t for node in due if (t := view.process(node, view.until).started) >= view.begun}


def awaited(view: View, node: str, since: float, text: str, interval_s: float = 0.0) -> NodeEvidence:
    """Return the outcome of a node that has owed an observation from ``since`` on.

    It is awaited for one grace after the node has started and caught up, plus the usual ``interval_s``
    between two such observations.
    """
    ends = [end for state in STARTING for _, end in view.memory.states.spans(node, state).clip(since)]
    limit = max([since, *ends]) + STARTUP_GRACE_S + resolution_s(view.sample_s) + LATE * interval_s
    return Observed.PENDING if view.now.t < limit else Observed.GAP, f"{text} since {view.at(since)}"


def unreported(view: View, due: dict[str, float], fact: str) -> dict[str, NodeEvidence]:
    """Return the outcome of each node that has not reported a fact since its time in ``due``."""
    visibility = view.memory.visibility
    return {
        node: awaited(view, node, since, f"has not reported {fact}", visibility.poll_interval_s(fact))
        for node, since in due.items()
        if visibility.first_current(node, fact, since) > view.now.t
    }
