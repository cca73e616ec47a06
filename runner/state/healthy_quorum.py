"""The fault model as an availability oracle: when is a quorum running, connected and unimpaired?"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from math import inf, nextafter
from typing import Any, NamedTuple

from faults.conditions.condition import link_condition_kinds, node_condition_kinds
from faults.conditions.links import LinkCondition
from faults.quorum import is_quorum
from faults.voting import running_stake
from runner.evidence.findings.spans import Span, Spans
from runner.evidence.observed.node_states import Duty, NodeStates
from runner.evidence.observed.node_states import State as NodeState
from runner.evidence.observed.quorum_period import FaultQuorum, QuorumPeriod
from runner.records.events.run import RunEvent
from runner.records.participants import participants_of, quorum_of
from runner.state.desired_state import AppliedState, ModelTimeline
from runner.state.membership import Members
from runner.state.occurrences import Occurrence
from runner.state.timeline import Timeline

State = Mapping[str, Any]
_HARMLESS = ("power_loss", "backup")
"""The disk operations that leave all synced data intact."""
_GONE = (NodeState.ABSENT, NodeState.STOPPED)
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

    def __init__(
        self,
        header: RunEvent,
        timeline: Timeline,
        line: ModelTimeline,
        states: NodeStates,
        whole_run: Timeline | None = None,
    ) -> None:
        self._whole_run = whole_run or timeline
        self._timeline, self._model_timeline, self._states = timeline, line, states
        self._participants = participants_of(header)
        self._nodes = [node["name"] for node in header.get("nodes", ()) if not node.get("helper")]
        self._helpers = [node["name"] for node in header.get("nodes", ()) if node.get("helper")]
        self._quorum = quorum_of(header)
        self._allows_ordinary_links = bool(header.get("narrow_excuses"))
        self._periods: dict[object, QuorumPeriod] = {}
        self._longest: dict[str, tuple[float, FaultQuorum]] = {}

    def at(self, t: float, without: frozenset[str] = frozenset()) -> QuorumPeriod:
        """Return the period around ``t`` in which nothing changes, with its healthy quorum if there is one.

        The nodes in ``without`` count as impaired, like the targets of a running ``request`` step. A Chaos
        Toolkit activity has an unknown effect, so there is no healthy quorum while it runs.
        """
        turned = (since for since in self._model_timeline.byzantine.since.values() if since <= t)
        start = max([self._model_timeline.membership.since(t), *turned])
        for activity, end in self._activities_started_by(t):
            if end <= t:
                start = max(start, end)
            elif activity.kind == "request":
                without = without.union(activity.targets)
                start = max(start, activity.start)
            else:
                return QuorumPeriod(activity.start, since=activity.start)
        changes, index = self._model_timeline.changes, self._model_timeline.index(t)
        while index > 0 and not changes[index].events and changes[index].state == changes[index - 1].state:
            index -= 1  # such as a final heal that finds nothing to heal
        states = self._states
        idle = frozenset(n for n in states.unsettled(t, t) if t in states.exempt(n, Duty.RESPOND))
        stopped = frozenset(n for n in idle if any(t in states.spans(n, state) for state in _GONE))
        period = self._cached_period(t, index, without | idle, stopped)
        # The previous period ends when a change begins, and this one starts when the change is done.
        since = max(start, changes[index].at) if index >= 0 else start
        return period._replace(
            start=max(period.start, start),
            since=since,
            rolling_since=max(period.rolling_since, start),
            crash_looping=tuple(changes[index].state.get("interrupted_starts", ())) if index >= 0 else (),
        )

    def modelled(self, t: float) -> QuorumPeriod:
        """Return the quorum that the faults leave at ``t``, once the nodes that are starting have started."""
        index = self._model_timeline.index(t)
        stopped = frozenset(self._model_timeline.changes[index].status() if index >= 0 else ())
        stopped |= self._model_timeline.byzantine.at(t)
        return self._cached_period(t, index, stopped, stopped)

    def are_outvoted(self, t: float) -> bool:
        """Return whether the Byzantine nodes leave the others no quorum at ``t``, even without faults."""
        line = self._model_timeline
        if not (byzantine := line.byzantine.at(t)):
            return False
        joins, stakes = line.joins(), line.membership.at(t).highest
        members = [node for node in self._nodes if joins.get(node, -inf) <= t or node in stakes]
        participants = self._participants.with_stakes(stakes)
        honest = participants.stake(node for node in members if node not in byzantine)
        return not is_quorum(honest, participants.stake(members), self._quorum)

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

    def _cached_period(
        self, t: float, index: int, without: frozenset[str], stopped: frozenset[str]
    ) -> QuorumPeriod:
        changes, membership = self._model_timeline.changes, self._model_timeline.membership
        # The lengths change while a live run goes on.
        key = index, len(changes), membership.since(t), len(membership.times), without, stopped
        if key not in self._periods:
            changes = changes[: index + 1]
            damaged = frozenset[str]().union(*map(_lost_data, changes))
            period = self._period(changes, membership.at(t), without | damaged, stopped)
            if period.healthy and changes and changes[-1].state.get("links"):
                prompt = self._period(changes, membership.at(t), without | damaged, stopped, is_strict=True)
                period = period._replace(delayed=tuple(n for n in period.healthy if n not in prompt.healthy))
            if changes and not period.healthy:
                unslowed = [*changes[:-1], self._without_slowdowns(changes)]
                period = self._period(unslowed, membership.at(t), without | damaged, stopped)._replace(
                    is_slowed=True
                )
            if damaged and not period.healthy:
                period = self._period(changes, membership.at(t), without, stopped)
                period = period._replace(damaged=tuple(node for node in period.healthy if node in damaged))
            faults = self._whole_run.occurrences.values()
            rolls = {one.name: (one.start, one.end or inf) for one in faults if one.rolls}
            since = self._rolling_since(changes, rolls) if rolls else inf
            self._periods[key] = period._replace(rolling_since=since, rolls=tuple(rolls.values()))
        return self._periods[key]

    def _rolling_since(self, changes: Sequence[AppliedState], rolls: Mapping[str, Span]) -> float:
        """Return when the last of these changes was done that did not just continue a roll."""
        faults = self._timeline.occurrences.values()
        others = (one for fault in faults if fault.name not in rolls for one in fault.intervals)
        edges = [
            *(t for one in others for t in (one.start, one.end) if t),
            *(fault.start for fault in faults),
        ]
        rolling = Spans(rolls.values()).grow(0.0, 1e-3) - Spans((t - 1e-3, t + 2e-3) for t in edges)
        return next((change.done for change in reversed(changes) if change.scheduled_at not in rolling), inf)

    def by_fault(self, start: float, end: float) -> dict[str, FaultQuorum]:
        """Return the quorum of each fault in a time range. A fault without an end lasts until ``end``."""
        quorums = {}
        for name, fault in self._timeline.occurrences.items():
            until = end if fault.end is None else fault.end
            if start <= fault.start < until <= end:
                if name not in self._longest or self._longest[name][0] != until:
                    self._longest[name] = until, self._longest_period(fault, until)
                quorums[name] = self._longest[name][1]
        return quorums

    def _longest_period(self, fault: Occurrence, end: float) -> FaultQuorum:
        found = [FaultQuorum(fault.kind, QuorumPeriod(end), end)]
        while end > fault.start:
            period = self.at(nextafter(end, -inf))
            if period.healthy:
                found.append(
                    FaultQuorum(fault.kind, period._replace(start=max(period.start, fault.start)), end)
                )
            end = period.since
        return max(found, key=lambda quorum: quorum.length_s)._replace(only_restarts=fault.only_restarts)

    def _period(
        self,
        changes: Sequence[AppliedState],
        possible: Members,
        without: frozenset[str],
        stopped: frozenset[str],
        *,
        is_strict: bool = False,
    ) -> QuorumPeriod:
        """Search for a healthy quorum in the state that follows the fault model's ``changes``.

        With ``is_strict``, even a fault that leaves a link ordinary impairs it.
        """
        last_change = changes[-1] if changes else AppliedState(-inf, -inf, -inf, {})
        join_times = self._model_timeline.joins()
        # A node that may have left counts as absent, but the assumptions decide whether it did.
        unsure = possible.away - _certainly_departed(possible) - last_change.status().keys()
        without, stopped = without - unsure, stopped - unsure
        started = [node for node in self._nodes if join_times.get(node, -inf) <= last_change.at]
        # The total stake is that of the started nodes and of those that a membership request has touched.
        members = [*started, *(node for node in self._nodes if node in possible.highest)]
        running = [node for node in started if node not in stopped]
        allows_ordinary = self._allows_ordinary_links and not is_strict
        links = _Links(last_change.state, self._baseline(changes), allows_ordinary=allows_ordinary)
        impaired = _impaired(last_change.state) | without
        departed = _certainly_departed(possible)
        for assumption in _assumptions(possible):
            candidates = [n for n in running if n not in impaired and n not in assumption.departed]
            for clique in links.cliques(candidates):
                if not self._is_quorum(clique, members, assumption):
                    continue
                linked = (n for n in running if n in clique or links.reaches(n, clique))
                helpers = tuple(n for n in self._helpers if n not in stopped and links.reaches(n, clique))
                return QuorumPeriod(
                    last_change.done,
                    healthy=tuple(n for n in running if n in clique),
                    connected=tuple(n for n in linked if n not in departed),
                    is_certain=assumption.is_worst_case,
                    gateways=tuple(n for n in helpers if n not in impaired and links.is_intact(n, clique)),
                    helpers=helpers,
                )
        return QuorumPeriod(last_change.done)

    def _is_quorum(self, clique: frozenset[str], members: Sequence[str], assumption: _Assumption) -> bool:
        voters = {*self._participants.whole(clique)}  # all clients of the clique's participants
        stakes = {
            node: assumption.voter_stakes[node] if node in voters else assumption.other_stakes[node]
            for node in assumption.voter_stakes
        }
        participants = self._participants.with_stakes(stakes)
        return is_quorum(running_stake(participants, clique), participants.stake(members), self._quorum)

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
    """Yield the worst case for the tested nodes' stakes and, if some stake is uncertain, the best case."""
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


def _is_ordinary(now: Sequence[State] | None, before: Sequence[State] | None) -> bool:
    """Return whether one direction of a link is ordinary, given its shaping as ``_Section`` has it."""
    shaping, baseline = (LinkCondition.read(one[0] if one else {}) for one in (now, before))
    return shaping.is_ordinary(baseline)


class _Section:
    """One kind of link condition, as blocks of nodes and the conditions between them."""

    def __init__(self, state: State, kind: str) -> None:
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

    def __init__(self, state: State, baseline: State, *, allows_ordinary: bool) -> None:
        self._allows_ordinary = allows_ordinary
        self._sections = {
            kind: (_Section(state, kind), _Section(baseline, kind)) for kind in link_condition_kinds()
        }

    def _is_unimpaired(self, a: str, b: str, kinds: Iterable[str]) -> bool:
        """Return whether these kinds of condition leave a link as before the faults, or ordinary."""
        for kind in kinds:
            now, before = (section.between(a, b) for section in self._sections[kind])
            may_differ = self._allows_ordinary and kind == "links"
            if now != before and not (may_differ and all(map(_is_ordinary, now, before))):
                return False
        return True

    def is_intact(self, node: str, others: Collection[str]) -> bool:
        """Return whether none of a node's links to the others has a fault."""
        return all(self._is_unimpaired(node, other, self._sections) for other in others)

    def reaches(self, node: str, others: Collection[str]) -> bool:
        """Return whether a node has an uncut link to one of the others, however slow or lossy."""
        return any(self._is_unimpaired(node, other, _CUTS) for other in others)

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
                if group is not seed and self.is_intact(group[0], [other[0] for other in chosen]):
                    chosen.append(group)
            cliques.append(frozenset(node for group in chosen for node in group))
        return sorted(cliques, key=len, reverse=True)

    def _groups_with_same_links(self, nodes: Sequence[str]) -> list[list[str]]:
        """Group the nodes whose links have the same conditions, both now and before the faults.

        If the links within a group have a fault, only its first node is kept: a clique cannot contain two.
        """
        nodes_by_blocks: dict[tuple[int | None, ...], list[str]] = {}
        for node in nodes:
            blocks = tuple(section.block.get(node) for pair in self._sections.values() for section in pair)
            nodes_by_blocks.setdefault(blocks, []).append(node)
        return [
            group if self._is_unimpaired(group[0], group[-1], self._sections) else group[:1]
            for group in nodes_by_blocks.values()
        ]
