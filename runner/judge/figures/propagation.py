"""Delivery rates and propagation times before, during and after the faults. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from math import ceil, inf
from statistics import median_high
from typing import NamedTuple

from runner.evidence.observed.arrivals import Message
from runner.judge.signals.expressions import expressions, predicates
from runner.predicates.logs.propagates import Propagates
from runner.records.propagation import PhasePropagation, Propagation
from runner.scenario.model import Scenario
from runner.state.history import History
from runner.state.index import JournalIndex

CURVE_POINTS = 50
MIN_RESOLUTION_S = 0.001
"""A verdict's times are rounded to this."""


class Spread(NamedTuple):
    """The messages of one pattern, each with its phase and the nodes that had to receive it."""

    messages: list[tuple[Message, str, list[str]]]
    end: float
    """The time up to which all logs were read."""
    incomplete_logs: list[str]


def propagation_stats(
    scenario: Scenario, index: JournalIndex, history: History, units: Mapping[str, float]
) -> dict[str, Propagation]:
    """Return the figures for the pattern of each ``propagates``."""
    return {match: _stats(spread) for match, spread in spreads(scenario, index, history, units).items()}


def spreads(
    scenario: Scenario, index: JournalIndex, history: History, units: Mapping[str, float]
) -> dict[str, Spread]:
    """Return the messages that count for the pattern of each ``propagates``."""
    all_predicates = predicates(*expressions(scenario))
    checks = sorted(
        (check for check in all_predicates if isinstance(check, Propagates)),
        key=lambda check: check.latency.seconds(units),
    )
    # For a pattern that is used several times, the longest latency wins.
    longest = {check.match: check for check in checks}
    return {
        match: _spread(check.pattern, check.latency.seconds(units), index, history)
        for match, check in longest.items()
    }


def _phase_at(t: float, faults: list[tuple[float, float]]) -> str:
    """Return whether ``t`` is before, during or after the faults, which are given as (start, end)."""
    ends = [end for start, end in faults if start <= t]
    if not ends:
        return "before"
    return "during" if max(ends) > t else "after"


def _spread(pattern: str, latency_s: float, index: JournalIndex, history: History) -> Spread:
    """Collect a pattern's messages, each with its phase and the nodes that were running to receive it.

    ``pattern`` matches the log lines that report a message's arrival. ``latency_s`` is the time that a
    message has to reach the nodes. The phase is before, during or after the faults.
    """
    logs, members = history.memory.logs, history.roster.members
    # A loss is a part of a node's log that was not examined, for this pattern or (None) for all.
    lossy = {
        node
        for node, losses in logs.losses.items()
        if any(loss.pattern in (None, pattern) for loss in losses)
    }
    # Use only the nodes whose logs were read without losses, up to the time that all these logs cover.
    nodes = [node for node in members if node in logs.read_until and node not in lossy]
    end = min([index.closed, *(logs.read_until[node] for node in nodes)])
    faults = [
        (interval.start, inf if interval.end is None else interval.end)
        for occurrence in index.occurrences.values()
        for interval in occurrence.intervals
    ]
    messages = []
    # Skip the last messages, which had less than ``latency_s`` to arrive.
    for message in logs.arrivals[pattern].between(index.start, end - latency_s):
        _, t = message.first_sighting()
        # A node must receive a message only if it was up for the whole latency after the first sighting.
        running = [node for node in nodes if not _was_down(history, node, t, t + latency_s)]
        if running:
            messages.append((message, _phase_at(t, faults), running))
    return Spread(messages, end, incomplete_logs=sorted(set(members) - set(nodes)))


def _was_down(history: History, node: str, start: float, end: float) -> bool:
    """Return whether a node was down, paused or still starting at any time from ``start`` to ``end``."""
    return any(
        down_from <= end and (down_until is None or down_until > start)
        for down_from, down_until in history.memory.down.get(node, ())
    )


def _stats(spread: Spread) -> Propagation:
    """Compute a pattern's figures for each phase, and their resolution."""
    phases: dict[str, list[list[float]]] = {"before": [], "during": [], "after": []}
    for message, phase, receivers in spread.messages:
        phases[phase].append(_delays(message, receivers))
    sightings = [sighting for message, _, _ in spread.messages for sighting in message.sightings.values()]
    stats: Propagation = {
        "phases": {phase: _phase(delays) for phase, delays in phases.items() if delays},
        "resolution_s": max(
            MIN_RESOLUTION_S, median_high([sighting.error_s for sighting in sightings] or [0.0])
        ),
        "incomplete_logs": spread.incomplete_logs,
    }
    if stamped := sum(sighting.stamp is not None for sighting in sightings):
        stats["timestamped"] = stamped / len(sightings)
    return stats


def _delays(message: Message, nodes: Sequence[str]) -> list[float]:
    """Return the sorted delays with which the nodes received a message; infinite for those that never did."""
    _, first_seen_at = message.first_sighting()
    return sorted(
        message.sightings[node].t - first_seen_at if node in message.sightings else inf for node in nodes
    )


def _phase(messages: Sequence[Sequence[float]]) -> PhasePropagation:
    """Summarize one phase, given the sorted delivery delays of each of its messages."""

    def reach_s(percent: int) -> float | None:
        """Return the median time for a message to reach ``percent`` of its receivers; None if infinite."""
        # Take each message's nearest-rank percentile of delays.
        reach_times_s = (delays[ceil(len(delays) * percent / 100) - 1] for delays in messages)
        median_s = median_high(reach_times_s)
        return None if median_s == inf else median_s

    expected_count = sum(map(len, messages))
    arrival_delays = sorted(delay for delays in messages for delay in delays if delay < inf)
    # The curve is a cumulative distribution: each point is (delay, fraction delivered within that delay).
    # Its points lie at evenly spaced numbers of deliveries.
    counts = sorted({ceil(len(arrival_delays) * i / CURVE_POINTS) for i in range(CURVE_POINTS + 1)} - {0})
    return {
        "messages": len(messages),
        "deliveries": len(arrival_delays),
        "expected_deliveries": expected_count,
        "reach_50_s": reach_s(50),
        "reach_90_s": reach_s(90),
        "reach_100_s": reach_s(100),
        "curve": [(arrival_delays[count - 1], count / expected_count) for count in counts],
    }
