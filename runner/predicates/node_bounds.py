"""Comparison of one node's reported or computed facts with a bound."""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, Any

from faults.bounds import Incomparable, compare, format_fact
from faults.fields import Bound
from runner.predicates.evidence import NodeEvidence, Observed
from runner.predicates.reorgs import Depth, deepest
from runner.predicates.snapshot import NodeView

if TYPE_CHECKING:
    from runner.predicates.view import View

DEPTHS = ("fork_depth", "reorg_depth")
COMPUTED_FACTS = ("degree", "lag", "finality_age", *DEPTHS, "restarts")
"""The facts that Seatrial computes. A reported value takes precedence, except for ``degree``."""


def examine_fact(view: View, node: str, bound: Bound) -> tuple[NodeEvidence, float]:
    """Compare a node's latest value with a bound. Return ((outcome, description), distance from the bound).

    A computed ``lag`` or ``fork_depth`` depends on the other nodes. While one of them is unobserved, the true
    value may be greater than the computed one. If that could change the outcome, the outcome is a gap.

    For example, with a computed lag of 1, ``lag <= 2`` is a gap, because the unobserved node may be far
    ahead. With a computed lag of 5, it fails in any case.
    """
    view = view.of_layer(node)  # only the nodes whose heights are comparable with this node's
    result, value = _examine_observed(view, node, bound)
    depends_on_other_nodes = bound.fact in ("lag", "fork_depth") and view.fact(node, bound.fact) is None
    (outcome, _description), _distance = result
    if not depends_on_other_nodes or outcome not in (Observed.MATCH, Observed.MISMATCH):
        return result
    _, some_height_is_unobserved = view.top_height
    if not some_height_is_unobserved:
        return result
    # To see whether a greater value changes the outcome, it is enough to try the bound's own value and
    # infinity.
    possible_values = (
        possible for possible in (bound.value, inf) if isinstance(possible, int | float) and possible > value
    )
    if all(_outcome_of(view, bound, possible) is outcome for possible in possible_values):
        return result
    text = f"has an unknown {bound.fact}, because another node's height was not observed"
    return (Observed.GAP, text), 0.0


def _outcome_of(view: View, bound: Bound, value: float) -> Observed:
    (outcome, _), _ = examine_value(view, bound, value)
    return outcome


def _examine_observed(view: View, node: str, bound: Bound) -> tuple[tuple[NodeEvidence, float], Any]:
    """Compare a node's fact with a bound, using only what was observed.

    Return (result, the value that was compared). The result is ((outcome, description), distance from the
    bound). An unobserved node could change a computed value such as ``lag``; the caller must allow for that.
    """
    # A reorg or fork depth that the node does not report itself is computed, as a range of possible values.
    is_computed_depth = bound.fact in DEPTHS and view.fact(node, bound.fact) is None
    if is_computed_depth and (depth := _depth(view, node, bound.fact)):
        return _examine_depth(view, bound, depth), depth.least
    value = compared_value(view, node, bound)
    if value is None:
        return (view.lacks(node, bound.fact), 0.0), None
    return examine_value(view, bound, value), value


def _depth(view: View, node: str, fact: str) -> Depth | None:
    """Return the least and greatest possible value of a node's ``reorg_depth`` or ``fork_depth``.

    ``fact`` says which of the two. Return None if the node reports no head.
    """
    ledger = view.memory.ledgers.get("head")
    if ledger is None or view.fact(node, "head") is None:
        return None
    depth = view.memory.reorgs.depth(node, view.since, view.now.t, view.sample_s)
    if fact == "fork_depth":
        # Besides the node's own reorgs, this covers its forks from the other nodes.
        possible_fork = view.possible_fork_depths.get(node, Depth())  # one that cannot be ruled out
        known_fork = ledger.fork_depth(node, view.running())
        depth = deepest(depth, known_fork, possible_fork)
    # The greatest possible depth is known only from blocks that were read again and had not changed. Journals
    # of versions without a final audit do not record those, so only their least depth is usable.
    records_unchanged_blocks = view.memory.has_final_audit
    return depth if records_unchanged_blocks else Depth(depth.least, depth.least)


def _examine_depth(view: View, bound: Bound, depth: Depth) -> tuple[NodeEvidence, float]:
    """Compare a reorg or fork depth that is only known as a range with a bound.

    Return ((outcome, description), distance from the bound). For example, a depth between 1 and 4 meets ``<=
    5`` and fails ``<= 0``, but leaves ``<= 2`` undecided. An undecided outcome is pending while queries can
    still narrow the range, and otherwise a gap.
    """
    result = examine_value(view, bound, depth.least)
    (outcome, _description), _distance = result
    # To see whether a greater depth changes that outcome, it is enough to try the bound's own value and the
    # end of the range.
    possible_depths = (
        possible
        for possible in (bound.value, depth.most)
        if isinstance(possible, int | float) and depth.least < possible <= depth.most
    )
    if all(_outcome_of(view, bound, possible) is outcome for possible in possible_depths):
        return result
    text = f"has a {bound.fact} between {depth.least} and {depth.most}"
    can_still_narrow = depth.searching and not view.window_has_closed
    return (Observed.PENDING if can_still_narrow else Observed.GAP, text), 0.0


def compared_value(view: View, node: str, bound: Bound) -> Any:
    """Return the value of a node's fact in the form that ``bound`` tests, or None if it is unknown.

    Usually this is just the fact's value. But a bound without an operator, such as ``leader``, needs True or
    False, while the fact may hold the name of a node. For example, if the nodes report ``leader: n2``, the
    result is True for n2 and False for the others.
    """
    value = value_of(view, node, bound.fact)
    if bound.op is not None or isinstance(value, bool):
        return value
    # If the node reports nothing at all, the value is unknown. If it lacks only this fact, the other nodes
    # may still name it.
    if value is None and not _reports_anything(view.node(node)):
        return None
    if value == "":  # the fact names no node, as when there is no leader
        return False
    # Node → whether the fact names it. This is empty if the fact's values are not names of nodes.
    is_named = view.names(bound.fact)
    return is_named.get(node, value)


def _reports_anything(node: NodeView) -> bool:
    """Return whether a node's queries succeeded, so that a missing name means "none" and not "unknown"."""
    return not node.why and any(value is not None for value in node.facts.values())


def value_of(view: View, node: str, fact: str) -> Any:
    """Return the current value of a node's fact, or None if it is unknown.

    A value that the node reports always wins. If there is none, these facts are computed:

    - ``restarts``: how often the node has restarted since the timeline began.
    - ``reorg_depth`` and ``fork_depth``: the least depth that the observed blocks prove.
    - ``finality_age``: the seconds since the node's finalized block last changed.
    - ``lag``: how far the node's height is behind that of the highest node.
    """
    reported = view.fact(node, fact)
    if reported is not None or fact not in COMPUTED_FACTS:
        return reported
    view = view.of_layer(node)
    t, memory = view.now.t, view.memory
    if fact == "restarts":
        timeline_start = view.zero
        return sum(restarted_at >= timeline_start for restarted_at in memory.restarts.get(node, ()))
    if fact in DEPTHS:
        return depth.least if (depth := _depth(view, node, fact)) else None
    if fact == "finality_age":
        # Prefer a fact in the units of ``head``, such as ``finalized_slot``.
        for finalized_fact in (memory.layers.of(node).in_head_units("finalized"), "finalized"):
            if memory.number(finalized_fact, node, t) is not None:
                return t - memory.series(finalized_fact)[node].unchanged_since()
    if fact == "lag":
        height = view.fact(node, "height")
        current_top_height, _ = view.top_height
        # An older response is measured against the greatest height at the time of that response.
        top_height = view.earlier_top_heights.get(node, current_top_height)
        if isinstance(height, int | float) and top_height is not None:
            return max(0, top_height - height)
    return None


def comparable(view: View, node: str) -> dict[str, Any]:
    """Return all of a node's known facts. A reported value takes precedence over a computed one.

    ``degree`` is not computed here, because it needs a graph.
    """
    reported = {fact: view.fact(node, fact) for fact in (*view.node(node).facts, "height")}
    computed = {fact: value_of(view, node, fact) for fact in COMPUTED_FACTS if fact != "degree"}
    return {fact: value for fact, value in (*computed.items(), *reported.items()) if value is not None}


def examine_value(view: View, bound: Bound, value: Any) -> tuple[NodeEvidence, float]:
    """Compare a fact's value with a bound, such as ``lag <= 2``. Return ((outcome, description), distance).

    The outcome is a gap if the value is missing or cannot be compared. The distance is how far the value
    misses the bound: 0 if the bound is met or has no distance.
    """
    if value is None:
        return (Observed.GAP, f"does not report {bound.fact}"), 0.0
    try:
        result = compare(bound, value, view.units)
    except Incomparable as error:
        return (Observed.GAP, str(error)), 0.0
    text = f"{bound.fact} is {format_fact(result.value)}"
    text += "" if bound.op is None else f", {bound.op} {bound.value} wanted"
    return (Observed.MATCH if result.holds else Observed.MISMATCH, text), result.missing
