"""Nodes that temporarily escaped a fault through a new process, namespace or address.

The agent reapplies the fault and reports the duration of the escape. Detection takes time, so only an escape
longer than ``REAPPLY_S`` disproves the fault.
"""

from __future__ import annotations

from collections.abc import Iterable

from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.claim import claims
from runner.verification.result import format_span

REAPPLY_S = 1.0
"""The time allowed for the agent to reapply a fault to an escaped node."""
SCAN_S = 0.25
"""The time allowed for a reachability scan."""


def escaped(
    index: JournalIndex, occurrence: Occurrence, interval: Interval
) -> list[tuple[str, float, float]]:
    """Return the periods in which a node evaded an active fault, as (node, start, end) in seconds.

    A ``place`` event reports that a node was found again, after evading the faults for ``leaked_s`` seconds.
    A fault can be evaded only if it claims an effect that may stop prematurely (``lapses``), such as a cut.
    """
    spans = []
    can_be_evaded = any(claim in claims() and claims()[claim].lapses for claim in occurrence.claims)
    end = float("inf") if interval.end is None else interval.end
    for event in index.location_events:
        found_at = float(event["t"])
        escaped_since = found_at - float(event.get("leaked_s") or 0.0)
        # Clip the escape to the fault's interval.
        since, until = max(escaped_since, interval.start), min(found_at, end)
        if event.get("node") in occurrence.involved_nodes and can_be_evaded and until > since:
            spans.append((str(event["node"]), since, until))
    return spans


def escaped_at(index: JournalIndex, t: float) -> frozenset[str]:
    """Return the nodes to which active faults did not apply during a reachability scan around ``t``.

    A location event reports that a node was found again, after evading the faults for ``leaked_s`` seconds.
    A scan takes up to ``SCAN_S``, so each escape is widened by that time at both ends.
    """
    nodes: set[str] = set()
    for event in index.location_events:
        leaked_s = float(event.get("leaked_s") or 0.0)
        if not leaked_s:
            continue
        found_at = event["t"]
        escaped_since = found_at - leaked_s
        if escaped_since - SCAN_S <= t <= found_at + SCAN_S:
            nodes.add(str(event["node"]))
    return frozenset(nodes)


def escape_evidence(
    index: JournalIndex, occurrence: Occurrence, intervals: Iterable[Interval]
) -> tuple[Evidence, ...]:
    """Return one piece of evidence for each period in which a node evaded the active fault."""
    evidence: dict[tuple[str, float], Evidence] = {}
    for interval in intervals:
        for node, since, until in escaped(index, occurrence, interval):
            text = f"escaped '{occurrence.name}' {format_span(since, until, index.start)}"
            evidence[node, since] = Evidence(
                what=f"fault reapplied to {node}",
                expected=f"within {REAPPLY_S:g} s",
                seen=text,
                at_s=since,
                agrees=until - since <= REAPPLY_S,
            )
    return tuple(evidence.values())
