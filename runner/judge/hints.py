"""Hints for failures that may be a side effect of fault injection rather than a network defect."""

from __future__ import annotations

from collections.abc import Mapping
from math import inf

from runner.judge.expressions import predicates
from runner.judge.state.index import JournalIndex
from runner.judge.window import Window
from runner.predicates.share import names
from runner.records.verdict import NodeVerdict


def wall_clock_hint(window: Window, index: JournalIndex, nodes: Mapping[str, NodeVerdict]) -> str:
    """Return a hint to append to a failure's reason if clock skew may explain it, or an empty string.

    For example, a node sets a wall-clock timer while its clock is 60 s ahead. Once the clock is restored,
    that timer fires 60 s late, and the node seems to stall. ``nodes`` has the nodes' verdicts in ``window``.
    """
    # A stall can only fail an expectation that requires a fact, such as the height, to rise.
    needs_rise = any(predicate.required_rise() for predicate in predicates(window.expectation.that))
    if window.phase not in ("during", "after") or not needs_rise:
        return ""
    # Map each node that did not pass to a clock fault that targeted it before the window closed.
    skewed = {
        node: occurrence.name
        for occurrence in index.occurrences.values()
        if "clock" in occurrence.claims and occurrence.start < window.frame.closes
        for node in occurrence.targets
        if node in nodes and nodes[node].verdict != "held"
    }
    if not skewed:
        return ""
    listing, fault = names(list(skewed)), next(iter(skewed.values()))
    return (
        f"; the clock of {listing} was skewed by '{fault}': a wall-clock timer set during the skew may "
        "fire late by as much as the clock was ahead"
    )


def slow_start_advice(window: Window, nodes: Mapping[str, NodeVerdict]) -> str:
    """Name the setting that covers a slow start, if a node that did not pass became ready after its grace."""
    needed_s = {
        node: start.ready - start.began
        for node, verdict in nodes.items()
        if verdict.verdict != "held" and window.phase in ("during", "always")
        for start in window.memory.states.starts(node)
        if start.grace_end < min(start.ready, window.end) and window.frame.opens < start.ready < inf
    }
    if not needed_s:
        return ""
    needed = f"{max(needed_s.values()):.0f} s"
    return f"set 'ready.within' above the {needed} that {names(list(needed_s))} needed to become ready"
