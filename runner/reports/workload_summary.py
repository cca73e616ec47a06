"""Short text summaries of workload results."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from faults.agent.workload.outcomes import UNFUNDED
from runner.reports.formatting import clean, count, format_duration

PHASES = ("before", "during", "after")
_NEVER_INCLUDED = {
    "accepted": "accepted and never included",
    "timed_out": "timed out and never included",
    "in_flight": "still in flight",
    "unchecked": "not checked for inclusion",
}


def format_counts(name: str, load: Mapping[str, Any]) -> str:
    """Format a workload's request counts by outcome."""
    parts = [f"{count(load['sent'], 'request')}", f"{load['acknowledged']} acknowledged"]
    unfunded = load.get("failure_reasons", {}).get(UNFUNDED, 0)  # no node saw these
    failed = {"refused": load["refused"] - unfunded, "unknown": load["unknown"]}
    parts += [f"{number} {outcome}" for outcome, number in failed.items() if number]
    if load.get("lost"):
        parts.append(f"{format_lost(load)} lost")
    if load.get("duplicated"):
        parts.append(f"{load['duplicated']} duplicated")
    if load.get("dropped"):
        parts.append(f"{load['dropped']} dropped and sent again")
    if load.get("lost") is None and not load.get("is_register"):
        parts.append("lost writes unknown")
    parts += format_never_included(load)
    if unfunded:
        parts.append(f"{unfunded} skipped during funding")
    return f"{clean(name)}: {', '.join(parts)}"


def format_never_included(load: Mapping[str, Any]) -> list[str]:
    """Describe a workload's unacknowledged writes that no node has, or say that this was not checked."""
    if load.get("is_register") or "never_included" not in load:  # an earlier release did not count them
        return []
    if (counts := load["never_included"]) is None:
        return ["inclusion not checked"]
    return [f"{counts[key]} {text}" for key, text in _NEVER_INCLUDED.items() if counts[key]]


def format_lost(load: Mapping[str, Any]) -> str:
    """Format the number of a workload's lost writes."""
    if load.get("lost") is None:
        return "–" if load.get("is_register") else "unknown"
    return f"at least {load['lost']}" if load.get("lost_is_minimum") else str(load["lost"])


def format_availability(load: Mapping[str, Any]) -> str:
    """Format a workload's outages, and its median latency before, during and after faults."""
    parts = format_outages(load)
    latencies = [(phase, load["latency"][phase]) for phase in PHASES if phase in load.get("latency", {})]
    if latencies:
        medians = ", ".join(f"{format_latency(latency['p50_ms'])} {phase}" for phase, latency in latencies)
        parts.append(f"p50 latency: {medians} faults")
    return "; ".join(parts)


def format_latency(ms: float) -> str:
    """Format a latency: ``0.4 ms``, ``12 ms``, ``2.4 s``."""
    return f"{ms:.1f} ms" if ms < 9.95 else format_duration(ms / 1000)


def format_outages(load: Mapping[str, Any]) -> list[str]:
    """Describe the longest outage of the network and of one node."""
    # Each end is known to within a request, and to within 0.1 s.
    error = f" (±{format_duration(2 * max(0.1, load['interval_s']))})" if load.get("interval_s") else ""
    texts = []
    for outage in filter(None, (load.get("outage"), load.get("node_outage"))):
        node, duration = outage.get("node"), format_duration(outage["to_s"] - outage["from_s"])
        duration = f"over {duration}" if outage.get("ongoing") else duration + ("" if node else error)
        texts.append(f"outage of {clean(node or 'all nodes')} for {duration} from {outage['from_s']:+.1f} s")
    return texts
