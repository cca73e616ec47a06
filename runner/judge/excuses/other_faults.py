"""How other faults bear on a recovery window. Times are seconds on the run's clock.

These rules apply to every ``after`` expectation, and to the standard recovery.

A fault that begins inside the window, or that ``despite`` names, excuses a relapse that begins while the
fault is active or in its aftermath. The aftermath is 10 s, the hold or two stall times, whichever is longest.
The excuse lapses if the relapse outlasts the aftermath and is not seen to end. Until ``within`` after that
fault's end, any other relapse makes the result unknown. So does a relapse within 10 s after an earlier fault
flaps or restarts a node. Crashes, conflicts, forbidden log lines and rollbacks are never excused.

If a later fault kills, pauses or removes a target that has not recovered, or is failing again, the recovery
counts only from when that node is seen to comply. If that is after the deadline, the result is unknown. A
node that is stopped for good need not recover, unless no target is left to do so.

If the node is above a limit on its resources, a kill always makes the result unknown, because the new process
hides the leak. So does a pause, unless the node is back below the limit by the deadline. Start the later
fault after the deadline.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, replace
from math import inf

from runner.evidence.findings.spans import Spans
from runner.evidence.observed.node_states import NodeStates, State
from runner.evidence.observed.visibility import STARTUP_GRACE_S
from runner.judge.excuses.table import Excuse
from runner.state.occurrences import Occurrence

EDGE_S = 0.3
"""Margin at window edges. A sample's data can be this old, and sampling takes time."""
STOPPING_CLAIMS = frozenset({"down", "paused"})


@dataclass(frozen=True)
class OtherFaults:
    """The faults, apart from its own, that act in or after a recovery window."""

    overlap: bool = False
    """Whether there are any."""
    excusing: tuple[tuple[str, float, float], ...] = ()
    """The name, start and end of each fault that begins inside the window, or is named in ``despite``."""
    disturbing: tuple[tuple[str, float, float], ...] = ()
    """Likewise, the periods in which an earlier fault acts again: it flaps, or restarts a node."""
    stopped: frozenset[str] = frozenset()
    """The nodes whose recovery must be seen, and that were stopped after the window's own fault began."""
    later_requests: tuple[Occurrence, ...] = ()
    """The other steps since the window's own fault began that may have removed members, or corrupted them."""
    own_targets: frozenset[str] = frozenset()

    def with_removals(self, states: NodeStates, opens: float) -> OtherFaults:
        """Count the members that a later request removes as stopped."""
        removed: set[str] = set()
        for request in self.later_requests:
            for node in request.targets:
                for start, end in states.spans(node, State.ABSENT).overlapping(opens):
                    takes_all = bool(self.own_targets) and self.own_targets <= set(request.targets)
                    if start >= request.start - EDGE_S and (end < inf or takes_all):
                        removed.add(node)
        return replace(self, overlap=True, stopped=self.stopped | removed) if removed else self

    @property
    def active(self) -> Spans:
        """The times at which these faults act."""
        periods = (*self.excusing, *self.disturbing)
        return Spans((start, end) for _, start, end in periods).grow(EDGE_S, EDGE_S)

    def excuses(self, aftermath_s: float, within_s: float) -> tuple[Excuse, ...]:
        """Return the excuses for a relapse.

        A fault explains one that begins while it is active or in its aftermath. It may explain one until the
        network has had ``within_s`` to recover from it.
        """
        rows = []
        for name, start, end in self.excusing:
            explains_until = end + max(aftermath_s, STARTUP_GRACE_S)
            rows.append(Excuse("exempt", "relapse", start - EDGE_S, explains_until, name))
            remedy = f"start '{name}' later, or shorten 'within'"
            cause = f"'{name}' may have caused that"
            rows.append(
                Excuse("doubt", "relapse", start - EDGE_S, max(explains_until, end + within_s), cause, remedy)
            )
        for name, start, end in self.disturbing:
            cause, remedy = f"'{name}' may have caused that", f"add '{name}' to 'despite'"
            rows.append(Excuse("doubt", "relapse", start - EDGE_S, end + STARTUP_GRACE_S, cause, remedy))
        return tuple(rows)


def other_faults(
    occurrences: Iterable[Occurrence],
    own_faults: Collection[str],
    opens: float,
    despite: Collection[str] = (),
) -> OtherFaults:
    """Describe the faults that may disturb the recovery from ``own_faults``, which begins at ``opens``."""
    everything = list(occurrences)
    own = [fault for fault in everything if fault.name in own_faults]
    planned_end = max((fault.end for fault in own if fault.end is not None), default=opens)
    own_end = min(opens, planned_end - EDGE_S)  # a fault that begins just as these end is a later one
    others, excusing, disturbing = [], [], []
    for fault in everything:
        periods = [(part.start, inf if part.end is None else part.end) for part in fault.disturbances]
        periods = [(start, end) for start, end in periods if end >= own_end]
        if fault.name in own_faults or not periods:
            continue
        others.append(fault)
        if fault.start >= own_end or not {fault.step, fault.name}.isdisjoint(despite):
            excusing.append((fault.name, min(start for start, _ in periods), max(end for _, end in periods)))
            continue
        for start, end in periods:
            if start >= own_end:
                disturbing.append((fault.name, start, start if end == inf else end))
            elif end < inf and fault.claims & STOPPING_CLAIMS:
                disturbing.append((fault.name, end, end))
    own_start = min((fault.start for fault in own), default=inf)
    later = (fault for fault in everything if fault.start >= own_start and fault.name not in own_faults)
    return OtherFaults(
        bool(others),
        tuple(excusing),
        tuple(disturbing),
        frozenset(_stopped(own, others, opens)),
        later_requests=tuple(fault for fault in later if fault.kind in ("request", "byzantine")),
        own_targets=frozenset(node for fault in own for node in fault.targets),
    )


def _stopped(own: list[Occurrence], others: list[Occurrence], opens: float) -> Iterator[str]:
    """Yield the nodes that later faults kill or pause in the window, which may hide whether they recovered.

    A node that is stopped for good need not recover, unless no target of the ``own`` faults is left to do so.
    """
    own_start = min((fault.start for fault in own), default=inf)
    own_targets = {node for fault in own for node in fault.targets}
    for fault in others:
        for part in fault.intervals if fault.claims & STOPPING_CLAIMS else ():
            nodes = set(fault.targets if part.units is None else part.units)
            matters = bool(own_targets) and own_targets <= nodes if part.end is None else part.end >= opens
            if matters and part.start >= own_start:
                yield from nodes
