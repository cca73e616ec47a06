"""The intervals in which a node need not serve a workload: it is not running, or has no quorum."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from math import inf

from faults.participants import Participants
from faults.voting import Voting
from runner.judge.state.desired_state import AppliedState, ModelTimeline
from runner.judge.state.membership import Members
from runner.judge.state.startup_grace import grace_limits
from runner.predicates.graph_algorithms import as_reach
from runner.predicates.visibility import STARTUP_GRACE_S, Span
from runner.records.events.nodes import LifeEvent
from runner.records.events.run import RunEvent
from runner.records.participants import participants_of


def excused_intervals(line: ModelTimeline, header: RunEvent) -> dict[str, list[Span]]:
    """Return the sorted intervals in which each node need not serve, including the grace period.

    A node is excused until it first starts, while it restarts, and while it is stopped or may lack a quorum.
    ``line`` is the history of commanded network states.
    """
    participants = participants_of(header)
    quorum = float(header.get("quorum") or 2 / 3)
    join_times = line.joins()
    membership_changes = line.membership.times
    intervals: dict[str, list[Span]] = {node: [(-inf, t + STARTUP_GRACE_S)] for node, t in join_times.items()}
    for index, change in enumerate(line.changes):
        # A change is applied between ``at`` and ``done``. Its state may last until the next one is done.
        end = line.changes[index + 1].done if index + 1 < len(line.changes) else inf
        previous_state = line.changes[index - 1].state if index else {}
        for node in change.restarted(previous_state):
            intervals.setdefault(node, []).append((change.at, change.done + STARTUP_GRACE_S))
        # Split the state's duration into periods of constant membership, and check the quorum in each.
        boundaries = [change.at, *(t for t in membership_changes if change.at < t < end), end]
        for start, stop in pairwise(boundaries):
            possible = line.membership.at(start)
            if not _may_cost_quorum(change, possible):
                continue
            started = [node for node in participants.nodes if join_times.get(node, -inf) <= change.at]
            for node in _without_quorum(change, participants, started, possible, quorum):
                intervals.setdefault(node, []).append((start, stop + STARTUP_GRACE_S))
    return {node: sorted(spans) for node, spans in intervals.items()}


def slow_starts(
    header: RunEvent, life: Iterable[LifeEvent], ready_times: Mapping[str, Sequence[float]]
) -> Iterator[tuple[str, Span]]:
    """Yield each node's times from a start to its readiness, where that was within its start-up grace.

    Only starts that took longer than the default grace are yielded. A start after a crash is not excused.

    ``life`` holds the nodes' lifecycle events.
    """
    limits = grace_limits(header)  # the longest start-up grace of each node with a readiness check
    crashed: set[str] = set()
    for event in life:
        node, t = event["node"], float(event["t"])
        if event["event"] == "started" and node in limits and node not in crashed:
            ready_at = min((at for at in ready_times.get(node, ()) if at >= t), default=inf)
            if STARTUP_GRACE_S < ready_at - t <= limits[node]:
                yield node, (t, ready_at)
        elif event["event"] == "exited" and not event.get("expected"):
            crashed.add(node)
        elif event["event"] == "down":  # the node was killed, so its next start does not follow a crash
            crashed.discard(node)


def _possibly_stopped(change: AppliedState) -> set[str]:
    """Return the nodes that are down or paused, or that a crash point or fsync fault may stop at any time."""
    armed = change.state.get("syscalls") or {}
    down_or_paused = change.status()
    may_stop = (node for node, rules in armed.items() if any(rule["do"] != "delay" for rule in rules))
    return {*down_or_paused, *may_stop}


def _may_cost_quorum(change: AppliedState, possible: Members) -> bool:
    """Return whether a network state may stop nodes or has cuts, or the membership may have changed."""
    # ``possible.lowest`` has the stakes of only those nodes that a membership request has touched.
    return bool(_possibly_stopped(change) or change.state.get("cuts") or possible.lowest)


def _without_quorum(
    change: AppliedState, participants: Participants, started: Sequence[str], possible: Members, quorum: float
) -> set[str]:
    """Return the nodes that are stopped, or may lack two-way links to a quorum of the voting stake.

    Pending membership changes make several stakes ``possible``. Assume the worst: the lowest for the
    reachable nodes, and the highest for the total.
    """
    reach = as_reach(change.state.get("cuts") or {"blocks": [], "cut": []})
    stopped = _possibly_stopped(change) | possible.away  # ``away``: the nodes that may have left
    running = (node for node in started if node not in stopped)
    # With ``lenient``, two participants are linked if any layer that they share is uncut.
    reachable_stakes = Voting(
        participants.with_stakes(possible.lowest), running, reach, lenient=True
    ).reachable_stake()
    total_stake = participants.with_stakes(possible.highest).stake([*started, *possible.highest])
    stake_to_exceed = quorum * total_stake * (1 + 1e-9)  # a rounding error must not turn a tie into a quorum
    return {node for node in started if reachable_stakes.get(node, 0.0) <= stake_to_exceed}
