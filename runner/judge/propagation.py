"""Delivery rates and propagation times before, during and after the faults. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from math import ceil, inf
from statistics import median_high

from runner.judge.expressions import expressions, leaves
from runner.judge.state.history import History
from runner.judge.state.index import JournalIndex
from runner.predicates.arrivals import Message
from runner.predicates.propagates import Propagates
from runner.records.propagation import PhasePropagation, Propagation
from runner.scenario.model import Named, Scenario

CURVE_POINTS = 50


def propagation_stats(
    scenario: Scenario, index: JournalIndex, history: History, units: Mapping[str, float]
) -> dict[str, Propagation]:
    """Return the figures for the pattern of each ``propagates``."""
    used = [
        leaf.predicate for that in expressions(scenario) for leaf in leaves(that) if isinstance(leaf, Named)
    ]
    checks = sorted((p for p in used if isinstance(p, Propagates)), key=lambda p: p.latency.seconds(units))
    longest = {check.match: check for check in checks}
    return {
        match: _stats(p.pattern, p.latency.seconds(units), index, history) for match, p in longest.items()
    }


def _stats(pattern: str, latency_s: float, index: JournalIndex, history: History) -> Propagation:
    logs, members = history.memory.logs, history.roster.members
    lossy = {
        n for n, losses in logs.losses.items() if any(loss.pattern in (None, pattern) for loss in losses)
    }
    nodes = [node for node in members if node in logs.read_until and node not in lossy]
    end = min([index.closed, *(logs.read_until[node] for node in nodes)])
    messages = logs.arrivals[pattern].between(index.start, end - latency_s)
    faults = [
        (i.start, inf if i.end is None else i.end) for one in index.trials.values() for i in one.intervals
    ]
    phases: dict[str, list[list[float]]] = {"before": [], "during": [], "after": []}
    for message in messages:
        t = message.latest
        running = [
            node
            for node in nodes
            if not any(
                a <= t + latency_s and (b is None or b > t) for a, b in history.memory.down.get(node, ())
            )
        ]
        ends = [b for a, b in faults if a <= t]
        if running:
            phases["before" if not ends else "during" if max(ends) > t else "after"].append(
                _delays(message, running)
            )
    widths = [b - a for message in messages for a, b in message.arrivals.values()]
    return {
        "phases": {phase: _phase(delays) for phase, delays in phases.items() if delays},
        "resolution_s": median_high(widths or [0.0]),
        "incomplete_logs": sorted(set(members) - set(nodes)),
    }


def _delays(message: Message, nodes: Sequence[str]) -> list[float]:
    return sorted(message.arrivals[n][1] - message.latest if n in message.arrivals else inf for n in nodes)


def _phase(messages: Sequence[Sequence[float]]) -> PhasePropagation:
    def reach_s(percent: int) -> float | None:
        middle = median_high(delays[ceil(len(delays) * percent / 100) - 1] for delays in messages)
        return None if middle == inf else middle

    expected = sum(map(len, messages))
    arrived = sorted(delay for delays in messages for delay in delays if delay < inf)
    counts = sorted({ceil(len(arrived) * i / CURVE_POINTS) for i in range(CURVE_POINTS + 1)} - {0})
    return {
        "messages": len(messages),
        "deliveries": len(arrived),
        "expected_deliveries": expected,
        "reach_50_s": reach_s(50),
        "reach_90_s": reach_s(90),
        "reach_100_s": reach_s(100),
        "curve": [(arrived[count - 1], count / expected) for count in counts],
    }
