"""When a node owes what a predicate checks. Predicates ask here, and read no states or graces."""

from __future__ import annotations

from dataclasses import replace
from math import inf
from typing import TYPE_CHECKING

from runner.evidence.findings.spans import Span, Spans
from runner.evidence.observed.node_states import Duty, State

if TYPE_CHECKING:
    from collections.abc import Iterable

    from runner.evidence.decision.instant import Instant
    from runner.evidence.observed.snapshot import Snapshot


def owes_no_response(view: Instant, node: str) -> Spans:
    """Return the times at which a node need not respond."""
    return view.memory.states.exempt(node, Duty.RESPOND)


def running_s(view: Instant, node: str, since: float) -> float:
    """Return for how long a node's process has run from ``since`` until now."""
    return view.now.t - since - view.memory.states.spans(node, State.STOPPED).clip(since, view.now.t).total


def owes_no_progress(view: Instant, node: str) -> Spans:
    """Return the times at which a node need not keep up."""
    return view.memory.states.exempt(node, Duty.KEEP_UP)


def may_lag(view: Instant, node: str) -> Spans:
    """Return the times at which a node must advance, but may be below its former height."""
    return view.memory.states.spans(node, State.CATCHING_UP)


def progress_exemptions(view: Instant, since: float) -> dict[str, Spans]:
    """Return the times from ``since`` until now at which nodes owed no progress, for those that have some."""
    nodes = view.memory.states.unsettled(since, view.now.t)
    return {node: spans for node in nodes if (spans := owes_no_progress(view, node).clip(since, view.now.t))}


def why_exempt(view: Instant, node: str) -> str:
    """Name the state of a node that does not count as running."""
    is_stopping = view.now.t in view.memory.states.spans(node, State.STOPPING)
    return State.STOPPING.value if is_stopping else view.now.nodes[node].status


def owes_readiness(view: Instant, node: str) -> bool:
    """Return whether a running node's readiness check must have passed by now."""
    return view.has_deadline or view.is_failover or view.now.nodes[node].grace == "none"


def when_connections_were_read(view: Instant) -> Snapshot:
    """Return the sample as of its start. A node whose first response came later owed no connection yet."""
    now, states = view.now, view.memory.states
    starting = {
        node: now.nodes[node]._replace(status="starting")
        for node in (() if view.has_deadline else states.unsettled(now.t, now.t))
        for start in states.starts(node)
        if start.responded == now.t < start.grace_end
        # After a restart between two samples, an unchanged response has no recorded time.
        if now.took_s or start.began > now.t - view.sample_s
    }
    return replace(now, nodes={**now.nodes, **starting}) if starting else now


def owes_message(view: Instant, node: str, sent: float) -> bool:
    """Return whether a node must receive a message: it has run ever since, or a deadline allows for that."""
    return view.has_deadline or not view.memory.was_down(node, sent)


def owes_service_from(view: Instant, node: str) -> float:
    """Return since when the requests to a running node count; -inf if it was never down."""
    downtimes = view.memory.down.get(node)
    return (downtimes[-1][1] if downtimes else None) or -inf


def owed_service(view: Instant, node: str, start: float, end: float) -> bool:
    """Return whether the requests to a node counted at some time in a period."""
    downtimes = view.memory.down.get(node, ())
    return not any(since <= start and (until is None or until >= end) for since, until in downtimes)


def last_restart(view: Instant, nodes: Iterable[str], until: float) -> float:
    """Return when one of the nodes was last restarted by ``until``; -inf if none was."""
    return max((t for node in nodes for t in view.memory.restarts.get(node, ()) if t <= until), default=-inf)


def departed(view: Instant) -> set[str]:
    """Return the nodes that have left the membership."""
    states, around_now = view.memory.states, (view.now.t - view.sample_s, view.now.t + view.sample_s)
    return {
        node
        for node in states.unsettled(*around_now)
        if not view.is_running(node)
        and any(start > -inf for start, _ in states.spans(node, State.ABSENT).overlapping(*around_now))
    }


def owes_proposals_from(view: Instant, node: str, start: float) -> float:
    """Return since when a missed turn counts against a participant; inf if it is exempt."""
    exempt, now = view.memory.states.exempt(node, Duty.PROPOSE), view.now.t
    present = exempt.overlapping(now, now)
    if not view.has_deadline:
        return inf if present else max((end for _, end in exempt.clip(start, now)), default=start)
    if not present or all(map(view.is_running, view.roster.participants.clients(node))):
        return start
    return inf if present[0][0] < view.begun else now  # a later fault must not hide a failed recovery


def fault_times(view: Instant, rolls: Iterable[Span]) -> Spans:
    """Return when faults are active. A step that restarts nodes lasts until they have started."""
    states, now = view.memory.states, view.now.t
    restarts = (
        owes_no_response(view, node) - states.spans(node, State.ABSENT) for node in states.unsettled(now, now)
    )
    faults = Spans([*view.memory.faults, *rolls])
    return faults | Spans(
        (end, until)
        for spans in restarts
        for since, until in spans.overlapping(now, now)
        for _, end in faults.overlapping(since - view.sample_s, since)
        if end <= since
    )


def without_vote(view: Instant) -> frozenset[str]:
    """Return the nodes whose vote a membership change may have taken away."""
    return frozenset(node for node, stake in view.memory.changed_stakes(view.now.t).items() if not stake)


def undisturbed_since(view: Instant) -> float:
    """Return when the last fault ended and its nodes had started; inf before any fault, and during one.

    A permanent fault counts only until it has begun.
    """
    now = view.now.t
    ended = max(
        (end if end < inf else start for start, end in view.memory.faults if start <= now), default=inf
    )
    if ended > now:
        return inf
    away = (
        owes_no_response(view, node) for node in view.memory.states.unsettled(ended, ended + view.sample_s)
    )
    return max(
        [
            ended,
            *(
                end
                for spans in away
                for _, end in spans.overlapping(ended, ended + view.sample_s)
                if end <= now
            ),
        ]
    )


def suffered(view: Instant, node: str) -> list[Span]:
    """Return the periods in which a fault acted on a node, or it could not serve, and its restarts."""
    memory, clients = view.memory, {node, *view.roster.participants.clients(node)}
    return [
        *((start, end) for nodes, start, end in memory.disturbances if not nodes or nodes & clients),
        *memory.states.exempt(node, Duty.SERVE, view.zero),
        *((one.started, one.started) for one in memory.placement.successors(node)),
    ]
