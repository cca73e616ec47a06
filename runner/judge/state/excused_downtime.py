"""The intervals in which a node need not serve a workload: it is not running, or has no quorum."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from math import inf

from runner.judge.state.desired_state import AppliedState, ModelTimeline
from runner.judge.state.startup_grace import grace_limits
from runner.predicates.graph_algorithms import as_reach, block_of
from runner.predicates.visibility import STARTUP_GRACE_S, Span
from runner.records.events.nodes import LifeEvent
from runner.records.events.run import RunEvent


def excused_intervals(line: ModelTimeline, header: RunEvent) -> dict[str, list[Span]]:
    """Return the sorted intervals in which each node need not serve, including the grace period."""
    stakes = {node["name"]: float(node.get("stake", 1.0)) for node in header.get("nodes", ())}
    quorum, joins = float(header.get("quorum") or 2 / 3), line.joins()
    found: dict[str, list[Span]] = {node: [(-inf, t + STARTUP_GRACE_S)] for node, t in joins.items()}
    for index, change in enumerate(line.changes):
        end = line.changes[index + 1].done if index + 1 < len(line.changes) else inf
        for node in change.restarted(line.changes[index - 1].state if index else {}):
            found.setdefault(node, []).append((change.at, change.done + STARTUP_GRACE_S))
        if _stopped(change) or change.state.get("cuts"):
            members = {node: stake for node, stake in stakes.items() if joins.get(node, -inf) <= change.at}
            needed = quorum * sum(members.values()) * (1 + 1e-9)
            for node in members.keys() - _with_quorum(change, members, needed):
                found.setdefault(node, []).append((change.at, end + STARTUP_GRACE_S))
    return found


def slow_starts(
    header: RunEvent, life: Iterable[LifeEvent], ready_times: Mapping[str, Sequence[float]]
) -> Iterator[tuple[str, Span]]:
    """Yield each node's times from a start to its readiness, where that was within its start-up grace."""
    limits = grace_limits(header)
    crashed: set[str] = set()
    for event in life:
        node, t = event["node"], float(event["t"])
        if event["event"] == "started" and node in limits and node not in crashed:
            ready = min((at for at in ready_times.get(node, ()) if at >= t), default=inf)
            if STARTUP_GRACE_S < ready - t <= limits[node]:
                yield node, (t, ready)
        elif event["event"] == "exited" and not event.get("expected"):
            crashed.add(node)
        elif event["event"] == "down":
            crashed.discard(node)


def _stopped(change: AppliedState) -> set[str]:
    """Return the nodes that are down or paused, or that a crash point or fsync fault may stop at any time."""
    armed = change.state.get("syscalls") or {}
    return {*change.status(), *(n for n, rules in armed.items() if any(r["do"] != "delay" for r in rules))}


def _with_quorum(change: AppliedState, stakes: Mapping[str, float], needed: float) -> set[str]:
    """Return the running nodes that have two-way links to more than the ``needed`` stake."""
    reach = as_reach(change.state.get("cuts") or {"blocks": [], "cut": []})
    block, cut = block_of(reach), reach[1]
    running = stakes.keys() - _stopped(change)
    stake: dict[int, float] = {}
    for node in running:
        stake[block.get(node, -1)] = stake.get(block.get(node, -1), 0.0) + stakes[node]
    linked = {a: sum(s for b, s in stake.items() if (a, b) not in cut and (b, a) not in cut) for a in stake}
    return {node for node in running if linked[block.get(node, -1)] > needed}
