"""Hints that explain a failure, and caveats about what a run was too short to show."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from math import inf

from runner.evidence.findings.share import names
from runner.evidence.observed.block_interval import INTERVALS
from runner.judge.signals.expressions import predicates
from runner.judge.windows.window import Window
from runner.predicates.chain.progress import MIN_STALL_S
from runner.records.verdict import ExpectationVerdict, NodeVerdict
from runner.state.index import JournalIndex
from runner.state.occurrences import Occurrence


def wall_clock_hint(window: Window, index: JournalIndex, nodes: Mapping[str, NodeVerdict]) -> str:
    """Return a hint to append to a failure's reason if clock skew may explain it, or an empty string.

    For example, a node sets a wall-clock timer while its clock is 60 s ahead. Once the clock is restored,
    that timer fires 60 s late, and the node seems to stall. ``nodes`` has the nodes' verdicts in ``window``.
    """
    if window.phase not in ("during", "after") or not _needs_rise(window):
        return ""
    skewed = {
        node: occurrence.name
        for occurrence in index.occurrences.values()
        if "clock" in occurrence.claims and occurrence.start < window.frame.closes
        for node in occurrence.targets
        if node in nodes and nodes[node].verdict != "held"
        if all(crash.node != node for crash in index.processes.crashes)
        if _may_follow_step_back(window, index, occurrence, node)
    }
    if not skewed:
        return ""
    listing, fault = names(list(skewed)), next(iter(skewed.values()))
    return (
        f"the clock of {listing} was skewed by '{fault}': a wall-clock timer fires late if the clock is "
        "set back, as at the end of a positive offset"
    )


def _may_follow_step_back(window: Window, index: JournalIndex, fault: Occurrence, node: str) -> bool:
    change = index.model_timeline.near(fault.start)
    clock = (change.state.get("clocks") or {}).get(node) if change else None
    if clock is None or clock.get("drifts") or clock.get("strobes") or fault.flaps:
        return True
    if clock["offset_s"] < 0:
        return window.phase != "after"
    if fault.end is None or window.frame.closes <= fault.end:
        return False
    heights, interval = window.memory.series("height").get(node), window.memory.interval("height")
    stall_s = max(MIN_STALL_S, INTERVALS * interval.rise_s if interval else inf)
    return heights is None or heights.unchanged_since(fault.end) >= fault.end - stall_s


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


def fatal_line_hint(
    window: Window, index: JournalIndex, nodes: Mapping[str, NodeVerdict], reason: str
) -> str:
    """Return the fatal log line of a running node, to append to a failure's ``reason``; else ""."""
    if not index.fatal_lines or any(line["text"] in reason for line in index.fatal_lines):
        return ""
    starts = (event for event in index.lifecycle_events if event["event"] == "started")
    later_processes = {event["node"] for event in starts if window.frame.closes < event["t"] <= index.closed}
    crashes = {(crash.node, crash.text) for crash in index.processes.crashes}
    lines = {
        line["node"]: line["text"]
        for line in index.fatal_lines
        if line["node"] not in later_processes and (line["node"], line["text"]) not in crashes
    }
    failing = [node for node in lines if node in nodes and nodes[node].verdict != "held"]
    # Halted nodes can stall the others.
    quoted = failing or (list(lines) if _needs_rise(window) else [])
    return f"{quoted[0]} still runs, but logged: {lines[quoted[0]]}" if quoted else ""


def _needs_rise(window: Window) -> bool:
    return any(predicate.required_rise() for predicate in predicates(window.expectation.that))


def with_epoch_caveat(
    results: Sequence[ExpectationVerdict], index: JournalIndex, epoch_s: float | None
) -> tuple[ExpectationVerdict, ...]:
    """Note on one held expectation, preferably an ``always``, that no epoch began after a node's restart."""
    held = [result for result in results if result.verdict == "held" and result.phase != "before"]
    genesis = next((heal["genesis"] for heal in index.heals if "genesis" in heal), inf)
    if not held or not epoch_s or genesis == inf:
        return tuple(results)
    end = index.healing
    last_boundary = end - (epoch_s if genesis is None else (end - genesis) % epoch_s)
    restarted = [
        node.name
        for node in index.nodes
        if any(
            last_boundary < start.began < end <= start.interrupted for start in index.states.starts(node.name)
        )
    ]
    if not restarted:
        return tuple(results)
    caveat = (
        f"no epoch {'is known to have begun' if genesis is None else 'began'} after the restart of "
        f"{names(restarted)}, so a failure at an epoch boundary would not show; "
        "give that restart an 'after' with 'hold: 1 epoch'"
    )
    chosen = next((result for result in held if result.phase == "always"), held[-1])
    return tuple(replace(one, caveats=(*one.caveats, caveat)) if one is chosen else one for one in results)
