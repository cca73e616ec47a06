"""The fault model as an availability oracle: when is a quorum running, connected and unimpaired?"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from math import inf, nextafter
from typing import Any, NamedTuple

from faults.conditions.condition import link_condition_kinds, node_condition_kinds
from faults.voting import running_stake
from runner.judge.state.desired_state import AppliedState, ModelTimeline
from runner.judge.state.membership import Members
from runner.judge.state.occurrences import Occurrence
from runner.judge.state.timeline import Timeline
from runner.predicates.quorum_period import QuorumPeriod
from runner.records.events.run import RunEvent
from runner.records.participants import participants_of

State = Mapping[str, Any]
_HARMLESS = ("power_loss", "backup")
"""The disk operations that leave all synced data intact."""
_CUTS = ("cuts", "port_cuts")
_SLOWDOWNS = ("links", "clocks", "limits")


class _Assumption(NamedTuple):
    """One way to resolve an uncertain membership, when testing whether some nodes are a quorum."""

    is_worst_case: bool
    departed: frozenset[str]
    """The nodes that are assumed to have left."""
    voter_stakes: Mapping[str, float]
    """The stakes that are assumed for the tested nodes."""
    other_stakes: Mapping[str, float]
    """The stakes that are assumed for all other nodes."""


class HealthyQuorums:
    """Finds the healthy quorum at any time of a run. ``timeline`` and ``line`` may still grow."""

    def __init__(self, header: RunEvent, timeline: Timeline, line: ModelTimeline) -> None:
        """Prepare to find the quorums of the run whose first event is ``header``.

        ``timeline`` has the run's fault occurrences. ``line`` is the model timeline: the states into which
        those faults should put the network.
        """
        self._timeline, self._model_timeline = timeline, line
        self._participants = participants_of(header)
        self._nodes = [node["name"] for node in header.get("nodes", ()) if not node.get("helper")]
        self._quorum = float(header.get("quorum") or 2 / 3)
        self._periods: dict[object, QuorumPeriod] = {}
        """The cache of ``at``."""
        self._longest_s_by_span: dict[tuple[float, float], float] = {}
        """The cache of ``by_fault``."""

    def at(self, t: float) -> QuorumPeriod:
        """Return the period around ``t`` in which nothing changes, with its healthy quorum if there is one.

        A new period begins when a fault or the membership changes, and when an activity starts or ends. There
        are two kinds of activity. A ``request`` step impairs its targets while it runs. A Chaos Toolkit
        activity has an unknown effect, so there is no healthy quorum while it runs.
        """
        # ``start`` becomes the latest membership change, or start or end of an activity.
        start = self._model_timeline.membership.since(t)
        busy_nodes = frozenset[str]()
        for activity, end in self._activities_started_by(t):
            if end <= t:
                start = max(start, end)
            elif activity.kind == "request":
                busy_nodes = busy_nodes.union(activity.targets)
                start = max(start, activity.start)
            else:
                return QuorumPeriod(activity.start, since=activity.start)
        change_index = self._model_timeline.index(t)  # of the fault model's last change; -1 without any
        period = self._cached_period(t, change_index, busy_nodes)
        # A change of the faults takes time to apply. The previous period ends when the change begins, and
        # this period starts when the change is done.
        previous_period_end = start
        if change_index >= 0:
            previous_period_end = max(start, self._model_timeline.changes[change_index].at)
        return period._replace(start=max(period.start, start), since=previous_period_end)

    def _activities_started_by(self, t: float) -> Iterator[tuple[Occurrence, float]]:
        """Yield each request or Chaos Toolkit activity that started by ``t``, and its end (inf if unknown).

        Requests that change the membership are left out, because the membership model covers them.
        """
        membership_requests = self._model_timeline.membership.occurrences
        for occurrence in self._timeline.occurrences.values():
            is_started_activity = "activity" in occurrence.claims and occurrence.start <= t
            if not is_started_activity or occurrence.name in membership_requests:
                continue
            result = self._timeline.activities.get(occurrence.name)
            if result is None or occurrence.end is None:
                yield occurrence, inf
            else:
                yield occurrence, max(float(result["t"]), occurrence.end)

    def _cached_period(self, t: float, change_index: int, busy_nodes: frozenset[str]) -> QuorumPeriod:
        """Return the quorum period at ``t``, which is computed once for each state of the network.

        ``change_index`` is the index of the fault model's last change by ``t``. ``busy_nodes`` are handling a
        request.

        If there is no healthy quorum, the search is repeated without the link, clock and resource faults,
        which only slow nodes down. A quorum that is found then is stored in the period's ``slowed``.
        """
        membership = self._model_timeline.membership
        # The key has everything that the quorum depends on. The lengths change while a live run goes on.
        key = (
            change_index,
            len(self._model_timeline.changes),
            membership.since(t),
            len(membership.times),
            busy_nodes,
        )
        if key not in self._periods:
            changes = self._model_timeline.changes[: change_index + 1]
            possible_members = membership.at(t)
            period = self._period(changes, possible_members, busy_nodes)
            if changes and not period.healthy:
                unslowed_changes = [*changes[:-1], self._without_slowdowns(changes)]
                unslowed_period = self._period(unslowed_changes, possible_members, busy_nodes)
                period = period._replace(slowed=unslowed_period.healthy)
            self._periods[key] = period
        return self._periods[key]

    def by_fault(self, start: float, end: float) -> dict[str, float]:
        """Return, for each fault that starts in a time range, its longest period with a healthy quorum.

        The periods are in seconds. A fault without an end is measured until ``end``. A fault that ends after
        ``end`` is omitted.
        """
        longest_s = {}
        for occurrence in self._timeline.occurrences.values():
            if occurrence.end is None and start <= occurrence.start < end:
                longest_s[occurrence.name] = self._longest_s(occurrence.start, end)
            elif occurrence.end is not None and start <= occurrence.start < occurrence.end <= end:
                span = occurrence.start, occurrence.end
                if span not in self._longest_s_by_span:
                    self._longest_s_by_span[span] = self._longest_s(*span)
                longest_s[occurrence.name] = self._longest_s_by_span[span]
        return longest_s

    def _longest_s(self, start: float, end: float) -> float:
        """Return the longest unchanged period with a healthy quorum in a time range, scanning backwards."""
        longest_s = 0.0
        while end > start:
            period = self.at(nextafter(end, -inf))  # the period just before ``end``
            if period.healthy:
                longest_s = max(longest_s, end - max(period.start, start))
            # Continue with the previous period, which ended at ``since``.
            end = period.since
        return longest_s

    def _period(
        self, changes: Sequence[AppliedState], possible: Members, busy: frozenset[str]
    ) -> QuorumPeriod:
        """Search for a healthy quorum in the state that follows the fault model's ``changes``.

        A healthy quorum is a set of nodes that run, are not impaired, have no faulty link between them, and
        hold enough stake. If there is none, the returned period has no ``healthy`` nodes. The ``busy`` nodes
        are handling a request and count as impaired.

        A node's stake is uncertain after an unconfirmed membership request, so ``possible`` has its lowest
        and highest value. The worst case is tried first. A quorum that exists only in the best case is marked
        as uncertain.
        """
        last_change = changes[-1] if changes else AppliedState(-inf, -inf, -inf, {})
        join_times = self._model_timeline.joins()
        state = last_change.state
        started = [node for node in self._nodes if join_times.get(node, -inf) <= last_change.at]
        # The total stake is that of the started nodes and of those that a membership request has touched.
        members = [*started, *(node for node in self._nodes if node in possible.highest)]
        down_or_paused = last_change.status()
        running = [node for node in started if node not in down_or_paused]
        links = _Links(state, self._baseline(changes))
        with_lost_data = {node for change in changes for node in _lost_data(change)}
        impaired = _impaired(state) | busy | with_lost_data
        departed = _certainly_departed(possible)

        for assumption in _assumptions(possible):
            candidates = [
                node for node in running if node not in impaired and node not in assumption.departed
            ]
            for clique in links.cliques(candidates):
                if not self._is_quorum(clique, members, assumption):
                    continue
                healthy = tuple(node for node in running if node in clique)
                # An impaired node is still connected if it has an uncut link to the quorum.
                linked = [node for node in running if node in clique or links.reaches(node, clique)]
                connected = tuple(node for node in linked if node not in departed)
                return QuorumPeriod(
                    last_change.done, healthy, connected=connected, is_certain=assumption.is_worst_case
                )
        return QuorumPeriod(last_change.done)

    def _is_quorum(self, clique: frozenset[str], members: Sequence[str], assumption: _Assumption) -> bool:
        """Return whether the nodes in ``clique`` hold enough of the stake of ``members`` to be a quorum.

        Some stakes may be uncertain because of a membership request. ``assumption`` has two values for each
        of them: one to use if the node votes with the clique, and one to use if it does not.
        """
        voters = {*self._participants.whole(clique)}  # all clients of the clique's participants
        stakes = {
            node: assumption.voter_stakes[node] if node in voters else assumption.other_stakes[node]
            for node in assumption.voter_stakes
        }
        participants = self._participants.with_stakes(stakes)
        # The stake must exceed the quorum by more than a rounding error.
        quorum_stake = self._quorum * participants.stake(members) * (1 + 1e-9)
        return running_stake(participants, clique) > quorum_stake

    def _without_slowdowns(self, changes: Sequence[AppliedState]) -> AppliedState:
        """Return the last change without the faults under which nodes still run and reach each other."""
        state = {kind: value for kind, value in changes[-1].state.items() if kind not in _SLOWDOWNS}
        return replace(changes[-1], state={**state, "links": self._baseline(changes).get("links")})

    def _baseline(self, changes: Sequence[AppliedState]) -> State:
        """Return the last state before the first fault, which has only the network's own link conditions."""
        first_fault = min(
            (occurrence.start for occurrence in self._timeline.occurrences.values()), default=inf
        )
        # The margin excludes the first fault's own change, even if its time is rounded differently.
        cutoff = first_fault - 1e-3
        return next((change.state for change in reversed(changes) if change.scheduled_at < cutoff), {})


def _certainly_departed(possible: Members) -> frozenset[str]:
    """Return those of the nodes that may have left (``away``) whose highest possible stake is 0."""
    return frozenset(node for node in possible.away if not possible.highest[node])


def _assumptions(possible: Members) -> Iterator[_Assumption]:
    """Yield the ways to resolve uncertain stakes when testing whether some nodes (the voters) are a quorum.

    The worst case comes first: the voters have their lowest possible stakes, all other nodes have their
    highest, and every node that may have left has left. The best case is the opposite. It is yielded only if
    some stake is uncertain.
    """
    yield _Assumption(
        is_worst_case=True,
        departed=possible.away,
        voter_stakes=possible.lowest,
        other_stakes=possible.highest,
    )
    if possible.lowest != possible.highest:
        yield _Assumption(
            is_worst_case=False,
            departed=_certainly_departed(possible),
            voter_stakes=possible.highest,
            other_stakes=possible.lowest,
        )


def _impaired(state: State) -> set[str]:
    """Return the nodes with any condition. Another version is no impairment."""
    return {node for kind in node_condition_kinds() if kind != "versions" for node in state.get(kind, ())}


def _lost_data(change: AppliedState) -> set[str]:
    """Return the nodes whose disk a change wipes or damages. A correct node need not recover from that."""
    statuses = change.state.get("status", {}).items()
    damaged = {
        node
        for node, status in statuses
        if any(operation["do"] not in _HARMLESS for operation in status.get("disk", ()))
    }
    return change.wiped() | damaged


class _Section:
    """One kind of link condition, as blocks of nodes and the conditions between them."""

    def __init__(self, state: State, kind: str) -> None:
        """Index the link conditions of one ``kind``, such as ``cuts``, for lookup by pair of nodes.

        ``state`` stores them compactly. It groups the nodes whose links are alike into numbered blocks. A row
        ``[0, 1, …]`` then gives the condition of every link from a node in block 0 to a node in block 1.
        """
        described = state.get(kind) or {}
        self.block = {
            node: index for index, block in enumerate(described.get("blocks", ())) for node in block
        }
        """Node → the index of its block."""
        pair_rows = described.get(link_condition_kinds()[kind].pairs, ())
        self._pairs = {(block_a, block_b): condition for block_a, block_b, *condition in pair_rows}

    def between(self, a: str, b: str) -> Any:
        """Return the conditions from ``a`` to ``b`` and back; None for a direction without any."""
        i, j = self.block.get(a), self.block.get(b)
        return self._pairs.get((i, j)), self._pairs.get((j, i))


class _Links:
    """The links of a state, compared with those before the faults."""

    def __init__(self, state: State, baseline: State) -> None:
        self._sections = {
            kind: (_Section(state, kind), _Section(baseline, kind)) for kind in link_condition_kinds()
        }

    def _is_unchanged(self, a: str, b: str, kinds: Iterable[str]) -> bool:
        """Return whether the link between two nodes is as before the faults, for these kinds of condition."""
        for kind in kinds:
            now, before_faults = self._sections[kind]
            if now.between(a, b) != before_faults.between(a, b):
                return False
        return True

    def reaches(self, node: str, others: Collection[str]) -> bool:
        """Return whether a node has an uncut link to one of the others, however slow or lossy."""
        return any(self._is_unchanged(node, other, _CUTS) for other in others)

    def cliques(self, nodes: Sequence[str]) -> list[frozenset[str]]:
        """Return sets of nodes between which no link has a fault, largest first.

        The search is greedy: it starts from each group of nodes with the same links, and adds every group
        that fits. It may miss a set, which can only hide a quorum.
        """
        # The nodes of a group have the same links, so its first node stands for all of them.
        groups = self._groups_with_same_links(nodes)
        groups.sort(key=len, reverse=True)
        cliques: list[frozenset[str]] = []
        for seed in groups:
            if any(seed[0] in clique for clique in cliques):
                continue
            chosen = [seed]
            for group in groups:
                if group is seed:
                    continue
                if all(self._is_unchanged(group[0], other[0], self._sections) for other in chosen):
                    chosen.append(group)
            cliques.append(frozenset(node for group in chosen for node in group))
        return sorted(cliques, key=len, reverse=True)

    def _groups_with_same_links(self, nodes: Sequence[str]) -> list[list[str]]:
        """Group the nodes whose links have the same conditions, both now and before the faults.

        If the links within a group have a fault, only its first node is kept: a clique cannot contain two.
        """
        # Each section (a kind of link condition, now or before the faults) divides the nodes into blocks.
        # Nodes that share their block in every section have the same links.
        nodes_by_blocks: dict[tuple[int | None, ...], list[str]] = {}
        for node in nodes:
            blocks = tuple(section.block.get(node) for pair in self._sections.values() for section in pair)
            nodes_by_blocks.setdefault(blocks, []).append(node)
        return [
            group if self._is_unchanged(group[0], group[-1], self._sections) else group[:1]
            for group in nodes_by_blocks.values()
        ]
