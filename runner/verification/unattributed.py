"""Traffic between nodes that a network fault may have missed, because an end of it was not recognized."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise
from math import inf

from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.packet_stats import condition
from runner.verification.result import TOLERANCE_S

REMEDY = "let the nodes dial each other's own address, or list their public addresses under 'addresses'"
_LASTING_S = 1.0
"""A shorter connection with an unknown address is taken for a client's, or is about to get its alias."""


def missed_traffic(
    index: JournalIndex, occurrence: Occurrence, intervals: Sequence[Interval]
) -> Iterator[str]:
    """Describe the node pairs whose own traffic may have bypassed a cut or a link fault."""
    # NFQUEUE shapes what a node receives, and netem what it sends.
    is_at_receiver = all(check.get("by") == "nfqueue" for check in index.links)

    def is_faulted(t: float, sender: str, receiver: str, ports: Sequence[int | str] = ()) -> bool:
        if occurrence.involved_nodes and occurrence.involved_nodes.isdisjoint((sender, receiver)):
            return False
        state = index.model_timeline.state(t)
        link = condition(state, sender, receiver)
        if "shaped" in occurrence.claims and (link.at_port(ports) if ports else link):
            return True
        for claim, key in (("cut", "cuts"), ("port_cut", "port_cuts")):
            if claim in occurrence.claims and (section := state.get(key)):
                block = {node: i for i, nodes in enumerate(section["blocks"]) for node in nodes}
                ends = {block.get(sender), block.get(receiver)}  # a connection needs both directions
                for i, j, *blocked in section["cut"]:
                    if {i, j} == ends and (not (blocked and ports) or any(p in ports for p in blocked[0])):
                        return True
        return False

    for interval in intervals:
        start, end = interval.start + TOLERANCE_S, inf if interval.end is None else interval.end
        for event in index.short_flows:
            if start <= event["since"] and event["t"] <= end:
                for node, viewer, *ports in event["flows"]:
                    pair = (node, viewer) if is_at_receiver else (viewer, node)
                    if is_faulted(event["since"], *pair, ports):
                        yield f"{node} and {viewer} had new flows through NAT that escaped the fault"
        first_seen: dict[tuple[str, ...], float] = {}
        for (since, pairs), (until, _) in pairwise([*index.unattributed, (index.last_t, ())]):
            since, until = max(since, start), min(until, end)
            first_seen = {key: first_seen.get(key, since) for key in map(tuple, pairs) if since < until}
            for (a, b), first in first_seen.items():
                if until - first >= min(_LASTING_S, (end - start) / 2) and (
                    is_faulted(since, a, b) or is_faulted(since, b, a)
                ):
                    yield f"{a} and {b} may be connected through a proxy or NAT, bypassing the fault"
