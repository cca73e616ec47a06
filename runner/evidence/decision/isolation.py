"""Silences of a node that was cut off, which its later final blocks bridge.

Many nodes decline queries while they have no peer. They then name no final block to anyone, so a standard
check asks only that the chain which they serve afterwards continues the former one, and is the others' chain.
"""

from __future__ import annotations

from collections.abc import Collection
from math import inf
from typing import TYPE_CHECKING

from runner.evidence.finality.blocks.points import EMPTY
from runner.evidence.findings.spans import Span, Spans
from runner.evidence.observed.node_states import State
from runner.evidence.observed.visibility import exceeds_resolution, resolution_s

if TYPE_CHECKING:
    from runner.evidence.decision.instant import Instant


def bridged_silences(view: Instant, node: str, fact: str) -> Spans:
    """Return the bridged silences that began without a quorum, each up to the deadline after the heal."""
    memory, bridged = view.memory, list[Span]()
    cuts = memory.states.spans(node, State.NO_QUORUM)
    for start, end in (
        memory.visibility.interruptions(node, fact) if view.is_standard and view.missing else ()
    ):
        # A silence is dated from the last response, which may precede the fault.
        causes = cuts.overlapping(start, start + resolution_s(view.sample_s))
        if causes and end < inf and _is_bridged(view, node, fact, (start, end), cut_at=causes[0][0]):
            bridged += cuts.grow(0, view.units.get("deadline", 0)).clip(start, end)
    return Spans(bridged)


def _is_bridged(view: Instant, node: str, fact: str, silence: Span, *, cut_at: float) -> bool:
    """Return whether the node's chain after a silence is another node's too, and extends its former one.

    If every node that shares it was silent too, they may all have replaced their chain meanwhile. A restart
    may have lost it.
    """
    start, end = silence
    series = view.memory.series(fact).get(node)
    resumed = series.first(end) if series else None
    has_restarted = any(start <= one.began <= end for one in view.memory.states.starts(node))
    if series is None or resumed is None or has_restarted:
        return False
    _, height = resumed
    sharers = _sharers(view, node, fact, height)
    return bool(sharers) and (
        height == series.before(start)
        or any(_was_observed(view, other, fact, silence) for other in sharers)
        or _was_read_again(view, node, fact, series.before(min(start, cut_at)) or 0, silence)
    )


def _sharers(view: Instant, node: str, fact: str, lowest: float) -> Collection[str]:
    """Return the other nodes that reported one of a node's blocks from the height ``lowest`` on.

    A hash covers its ancestors. Of a fact without hashes, any node's value will do.
    """
    ledger = view.memory.ledgers.get(fact)
    if ledger is None:
        return view.memory.series(fact).keys() - {node}
    shared = (
        reporters
        for height, by_hash in ledger.reports.items()
        if height >= lowest
        for digest, reporters in by_hash.items()
        if digest != EMPTY and node in reporters
    )
    return set().union(*shared) - {node}


def _was_observed(view: Instant, node: str, fact: str, period: Span) -> bool:
    start, end = period
    unobserved = Spans(view.memory.visibility.interruptions(node, fact)).clip(start, end)
    return view.memory.number(fact, node, start) is not None and not any(
        exceeds_resolution(until - since, view.sample_s) for since, until in unobserved
    )


def _was_read_again(view: Instant, node: str, fact: str, lowest: float, silence: Span) -> bool:
    """Return whether a block from before the silence, at ``lowest`` or above, was served after it."""
    ledger, (start, end) = view.memory.ledgers.get(fact), silence
    return ledger is not None and any(
        view.memory.confirmations[fact, node].last_read((height, digest)) >= end
        for height, by_hash in ledger.reports.items()
        if height >= lowest
        for digest, reporters in by_hash.items()
        if digest != EMPTY and reporters.get(node, inf) <= start
    )
