"""The times at which a running node may be unable to reach a quorum."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from itertools import pairwise, product
from math import inf
from typing import Any

from faults.conditions.links import LinkCondition
from faults.participants import Participants
from faults.quorum import is_quorum
from faults.voting import Reach, Voting, running_stake
from runner.evidence.findings.spans import NEVER, Span, Spans
from runner.records.events.run import RunEvent
from runner.records.participants import participants_of, quorum_of
from runner.state.desired_state import AppliedState, ModelTimeline
from runner.state.membership import Members

TOTAL_LOSS = 0.99
"""The packet loss from which a link is as good as cut. Scenarios cannot ask for 100%."""


def without_quorum(line: ModelTimeline, header: RunEvent) -> dict[str, Spans]:
    """Return when each node that has joined is stopped or may lack a quorum, by the commanded states."""
    participants = participants_of(header)
    quorum = quorum_of(header)
    joins = line.joins()
    spans: dict[str, list[Span]] = defaultdict(list)
    changes = [AppliedState(-inf, -inf, -inf, {}), *line.changes]
    # A change is applied between ``at`` and ``done``, so its state may last until the next one is done.
    for change, end in zip(changes, [*(later.done for later in line.changes), inf], strict=True):
        joined = [node for node in participants.nodes if joins.get(node, -inf) <= change.at]
        links, stopped = severed(change.state), _possibly_stopped(change)
        times = sorted([*line.membership.times, *set(line.byzantine.since.values())])
        stake_changes = (t for t in times if change.at < t < end)
        for start, stop in pairwise([change.at, *stake_changes, end]):
            members, silent = line.membership.at(start), stopped | line.byzantine.at(start)
            if silent or links[1] or members.lowest:
                for node in _outvoted(participants, joined, silent, links, members, quorum):
                    spans[node].append((start, stop))
    return {node: Spans(node_spans) for node, node_spans in spans.items()}


def without_enough_stake(away: Mapping[str, Spans], header: RunEvent) -> Spans:
    """Return when the nodes that are not ``away`` hold no quorum."""
    if not away:
        return NEVER
    participants = participants_of(header)
    total = participants.stake(participants.nodes)
    spans = []
    for start, end in pairwise(sorted({t for times in away.values() for span in times for t in span})):
        present = (node for node in participants.nodes if (start + end) / 2 not in away.get(node, NEVER))
        if not is_quorum(running_stake(participants, present), total, quorum_of(header)):
            spans.append((start, end))
    return Spans(spans)


def severed(state: Mapping[str, Any]) -> Reach:
    """Return the links on which nodes may not talk: cuts, cuts of ports, and total packet loss.

    A cut of a port that the nodes do not use leaves its fault unverified, so every port counts here.
    """
    sections = [
        (section["blocks"], pairs)
        for key, rows in (("cuts", "cut"), ("port_cuts", "cut"), ("links", "shaped"))
        if (section := state.get(key))
        and (
            pairs := {
                (i, j)
                for i, j, *how in section[rows]
                if key != "links" or LinkCondition.read(how[0]).at_worst().loss >= TOTAL_LOSS
            }
        )
    ]
    positions: dict[str, list[int]] = defaultdict(lambda: [-1] * len(sections))
    for number, (blocks, _) in enumerate(sections):
        for index, block in enumerate(blocks):
            for node in block:
                positions[node][number] = index
    groups: dict[tuple[int, ...], list[str]] = defaultdict(list)
    for node, position in positions.items():
        groups[tuple(position)].append(node)
    cut = {
        (i, j)
        for (i, source), (j, target) in product(enumerate(groups), repeat=2)
        if any((a, b) in pairs for a, b, (_, pairs) in zip(source, target, sections, strict=True))
    }
    return list(groups.values()), cut


def _possibly_stopped(change: AppliedState) -> set[str]:
    """Return the nodes that are down or paused, or that another fault may stop at any time."""
    rules = change.state.get("syscalls") or {}
    at_risk = (node for node in rules if any(rule["do"] != "delay" for rule in rules[node]))
    return {*change.status(), *change.state.get("interrupted_starts", ()), *at_risk}


def _outvoted(
    participants: Participants,
    joined: Sequence[str],
    stopped: set[str],
    links: Reach,
    members: Members,
    quorum: float,
) -> set[str]:
    """Return the nodes without two-way links to a quorum, with the worst of the uncertain stakes."""
    running = (node for node in joined if node not in stopped and node not in members.away)
    voting = Voting(participants.with_stakes(members.lowest), running, links, lenient=True)
    reachable = voting.reachable_stake()
    total = participants.with_stakes(members.highest).stake([*joined, *members.highest])
    return {node for node in joined if not is_quorum(reachable.get(node, 0.0), total, quorum)}
