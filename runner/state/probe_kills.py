"""Restarts by a liveness probe or a watchdog. One that a fault caused is part of that fault.

The node is then stopping and starting, as in a ``restart``, and ``no_crash`` has a caveat that names the
probe. If the restart ends after the fault, liveness failures are doubted until 10 s after it. Without the
kubelet's ``Killing`` event, and for systemd's watchdog, only an exit during a pause is certainly the probe's.

No run ends, even with ``--fail-early``, while the kubelet is stopping a node for its probe or has yet to
record an exit. The planned end waits at most 60 s.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from math import inf
from typing import NamedTuple

from runner.evidence.findings.spans import Spans
from runner.evidence.observed.node_states import NodeStates, State
from runner.evidence.observed.process_index import DATING_S
from runner.evidence.observed.visibility import STARTUP_GRACE_S
from runner.plan.control_trial import CLAIM
from runner.records.events.nodes import LifeEvent, ProbeKillEvent
from runner.state.desired_state import ModelTimeline
from runner.state.failed_commands import FailedCommand
from runner.state.occurrences import Occurrence

_NETWORK = frozenset({"cut", "port_cut", "shaped"})


class Attribution(NamedTuple):
    """Whether a fault caused a probe's kill (None: it may have), and whether the node was paused then."""

    is_caused: bool | None
    was_paused: bool


def attribute(event: ProbeKillEvent, line: ModelTimeline, faults: Spans, harsh: Spans) -> Attribution:
    """Ascribe a kill to a fault that affected the node at both the first and the last failed check.

    Only the ``harsh`` ones among the ``faults`` certainly explain it.
    """
    node, t = event["node"], float(event["t"])
    first = t - event["failing_s"]
    was_paused = line.status(t, node) == "paused"
    if not event["certain"]:  # a paused process cannot exit by itself
        may_be_caused = event["failing_s"] and faults.overlapping(first, t)
        return Attribution(True if was_paused else None if may_be_caused else False, was_paused)
    checks = [(at - event["timeout_s"] - DATING_S, at + DATING_S) for at in (first, t)]
    if all(harsh.overlapping(*check) for check in checks):
        return Attribution(True, was_paused)
    return Attribution(None if all(faults.overlapping(*check) for check in checks) else False, was_paused)


def late_restart(kill: ProbeKillEvent, life: Iterable[LifeEvent], faults: Spans) -> Iterator[FailedCommand]:
    """Yield the time in which the platform was still restarting a node after the fault that caused it."""
    node, t = kill["node"], float(kill["t"])
    starts = (one["t"] for one in life if one["event"] == "started" and one.get("node") == node)
    started = min((at for at in starts if at > t - DATING_S), default=inf)
    healed = max([t, *(end for _, end in faults.overlapping(t, t))])
    if started > healed:
        text = f"the {kill['probe']} of {node} restarted it only after the fault had ended"
        yield FailedCommand(text, healed, started + STARTUP_GRACE_S, is_pending=True)


def faulted(node: str, occurrences: Iterable[Occurrence], states: NodeStates) -> Spans:
    """Return when a fault is active on a node or its links, or leaves the node without a quorum."""
    direct = Spans(
        (interval.start, inf if interval.end is None else interval.end)
        for occurrence in occurrences
        for interval in occurrence.disturbances
        if interval.end != interval.start
        and CLAIM not in occurrence.claims
        and node in (occurrence.involved_nodes if interval.units is None else interval.units)
    )
    return direct | states.spans(node, State.NO_QUORUM)


def harshly_faulted(node: str, occurrences: Iterable[Occurrence], states: NodeStates) -> Spans:
    """Like ``faulted``, but without the network faults that leave the node its quorum.

    No probe crosses the links between nodes, so a failure under those may be the node's own.
    """
    return faulted(node, (one for one in occurrences if _NETWORK.isdisjoint(one.claims)), states)
