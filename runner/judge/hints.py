"""Hints for failures that may be a side effect of fault injection rather than a network defect."""

from __future__ import annotations

from collections.abc import Mapping

from runner.judge.expressions import predicates
from runner.judge.state.index import JournalIndex
from runner.judge.window import Window
from runner.predicates.share import names
from runner.records.verdict import NodeVerdict


def wall_clock_hint(window: Window, index: JournalIndex, nodes: Mapping[str, NodeVerdict]) -> str:
    """Return a hint that nodes stalled after clock skew may be waiting on a wall-clock timer.

    Return an empty string if there are no such nodes.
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
