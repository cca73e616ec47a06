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
    """Return, for each node, the sorted intervals in which it need not serve a workload.

    A node is excused until it first starts, while it restarts, and while it is stopped or may lack a quorum.
    Each interval is extended by the start-up grace, to let the node recover. ``line`` is the history of the
    network states that the runner commanded.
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
        # The stakes may change while this state lasts, so check the quorum again after each such change.
        boundaries = [change.at, *(t for t in membership_changes if change.at < t < end), end]
        for start, stop in pairwise(boundaries):
            possible_stakes = line.membership.at(start)
            if not _may_cost_quorum(change, possible_stakes):
                continue
            started = [node for node in participants.nodes if join_times.get(node, -inf) <= change.at]
            for node in _without_quorum(change, participants, started, possible_stakes, quorum):
                intervals.setdefault(node, []).append((start, stop + STARTUP_GRACE_S))
    return {node: sorted(spans) for node, spans in intervals.items()}


def slow_starts(
    header: RunEvent, life: Iterable[LifeEvent], ready_times: Mapping[str, Sequence[float]]
) -> Iterator[tuple[str, Span]]:
    """Yield (node, (started at, ready at)) for each slow start that the scenario allows.

    Every start is excused for ``STARTUP_GRACE_S``. A node with a readiness check may take longer, up to a
    limit of its own. It is then excused until it is ready. This does not apply to a start after a crash.

    ``life`` holds the nodes' lifecycle events, and ``ready_times`` the times at which each became ready.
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
    """Return the nodes that may not be running in a network state.

    These are the nodes that are down or paused, and those with a crash point or a failing fsync. Such a
    system call rule can stop its node at any time, unless it only delays the call.
    """
    rules_by_node = change.state.get("syscalls") or {}
    stopped = set(change.status())  # the nodes that are down or paused
    for node, rules in rules_by_node.items():
        if any(rule["do"] != "delay" for rule in rules):
            stopped.add(node)
    return stopped


def _may_cost_quorum(change: AppliedState, possible: Members) -> bool:
    """Return whether a network state may stop nodes or has cuts, or the membership may have changed."""
    # ``possible.lowest`` has the stakes of only those nodes that a membership request has touched.
    return bool(_possibly_stopped(change) or change.state.get("cuts") or possible.lowest)


def _without_quorum(
    change: AppliedState, participants: Participants, started: Sequence[str], possible: Members, quorum: float
) -> set[str]:
    """Return those of the ``started`` nodes that are stopped, or that may be unable to reach a quorum.

    A node has a quorum if it has two-way links to more than the fraction ``quorum`` of the total stake. While
    a membership request is pending, a stake is known only as a range (``possible``). Assume the worst case:
    the lowest stakes are reachable, and the highest make up the total.
    """
    cuts = as_reach(change.state.get("cuts") or {"blocks": [], "cut": []})
    may_have_left = possible.away
    stopped = _possibly_stopped(change) | may_have_left
    running = (node for node in started if node not in stopped)
    # With ``lenient``, two participants are linked if any layer that they share is uncut.
    voting = Voting(participants.with_stakes(possible.lowest), running, cuts, lenient=True)
    reachable_stakes = voting.reachable_stake()
    with_highest_stakes = participants.with_stakes(possible.highest)
    total_stake = with_highest_stakes.stake([*started, *possible.highest])
    stake_to_exceed = quorum * total_stake * (1 + 1e-9)  # a rounding error must not turn a tie into a quorum
    return {node for node in started if reachable_stakes.get(node, 0.0) <= stake_to_exceed}
