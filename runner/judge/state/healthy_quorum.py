"""The fault model as an availability oracle: when is a quorum running, connected and unimpaired?"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from math import inf
from typing import Any

from faults.conditions.condition import link_condition_kinds, node_condition_kinds
from faults.voting import running_stake
from runner.judge.state.desired_state import AppliedState, ModelTimeline
from runner.judge.state.timeline import Timeline
from runner.predicates.quorum_period import QuorumPeriod
from runner.records.events.run import RunEvent
from runner.records.participants import participants_of

State = Mapping[str, Any]
_HARMLESS = ("power_loss", "backup")
"""The disk operations that leave all synced data intact."""
_CUTS = ("cuts", "port_cuts")


class HealthyQuorums:
    """Finds the healthy quorum at any time of a run. ``timeline`` and ``line`` may still grow."""

    def __init__(self, header: RunEvent, timeline: Timeline, line: ModelTimeline) -> None:
        self._timeline, self._line = timeline, line
        self._participants = participants_of(header)
        self._nodes = [node["name"] for node in header.get("nodes", ()) if not node.get("helper")]
        self._quorum = float(header.get("quorum") or 2 / 3)
        self._known: dict[tuple[int, int], QuorumPeriod] = {}

    def at(self, t: float) -> QuorumPeriod:
        """Return the period that contains ``t``.

        The model does not describe what a Chaos Toolkit activity does, so no quorum is claimed during one.
        """
        key = self._line.index(t), len(self._line.changes)
        if key not in self._known:
            self._known[key] = self._period(self._line.changes[: key[0] + 1])
        period = self._known[key]
        for trial in self._timeline.trials.values():
            if "activity" in trial.claims and trial.start <= t:
                finished = self._timeline.activities.get(trial.name)
                end = inf if finished is None or trial.end is None else max(float(finished["t"]), trial.end)
                if end > t:
                    return QuorumPeriod(trial.start)
                period = period._replace(start=max(period.start, end))
        return period

    def _period(self, changes: Sequence[AppliedState]) -> QuorumPeriod:
        last = changes[-1] if changes else AppliedState(-inf, -inf, -inf, {})
        joins, state = self._line.joins(), last.state
        members = [node for node in self._nodes if joins.get(node, -inf) <= last.at]
        running = [node for node in members if node not in last.status()]
        links = _Links(state, self._baseline(changes))
        impaired = _impaired(state) | {node for change in changes for node in _lost_data(change)}
        needed = self._quorum * self._participants.stake(members) * (1 + 1e-9)
        for clique in links.cliques([node for node in running if node not in impaired]):
            if running_stake(self._participants, clique) > needed:
                connected = (n for n in running if n in clique or links.reaches(n, clique))
                return QuorumPeriod(last.done, tuple(n for n in running if n in clique), tuple(connected))
        return QuorumPeriod(last.done)

    def _baseline(self, changes: Sequence[AppliedState]) -> State:
        """Return the state before the timeline, which has the network's own ``links``."""
        first_fault = min((trial.start for trial in self._timeline.trials.values()), default=inf)
        return next((change.state for change in reversed(changes) if change.asked < first_fault - 1e-3), {})


def _impaired(state: State) -> set[str]:
    """Return the nodes with any condition. Another version is no impairment."""
    return {node for kind in node_condition_kinds() if kind != "versions" for node in state.get(kind, ())}


def _lost_data(change: AppliedState) -> set[str]:
    """Return the nodes whose disk a change wipes or damages. A correct node need not recover from that."""
    statuses = change.state.get("status", {}).items()
    damaged = {
        node for node, own in statuses if any(one["do"] not in _HARMLESS for one in own.get("disk", ()))
    }
    return change.wiped() | damaged


class _Section:
    """One kind of link condition, as blocks of nodes and the conditions between them."""

    def __init__(self, state: State, kind: str) -> None:
        described = state.get(kind) or {}
        self.block = {
            node: index for index, block in enumerate(described.get("blocks", ())) for node in block
        }
        self._pairs = {(i, j): rest for i, j, *rest in described.get(link_condition_kinds()[kind].pairs, ())}

    def between(self, a: str, b: str) -> Any:
        """Return the conditions from ``a`` to ``b`` and back; None for a direction without any."""
        i, j = self.block.get(a), self.block.get(b)
        return self._pairs.get((i, j)), self._pairs.get((j, i))


class _Links:
    """The links of a state, compared with those before the faults."""

    def __init__(self, state: State, baseline: State) -> None:
        self._sections = {k: (_Section(state, k), _Section(baseline, k)) for k in link_condition_kinds()}

    def _is_unchanged(self, a: str, b: str, kinds: Iterable[str]) -> bool:
        return all(
            now.between(a, b) == before.between(a, b)
            for now, before in map(self._sections.__getitem__, kinds)
        )

    def reaches(self, node: str, others: Collection[str]) -> bool:
        """Return whether a node has an uncut link to one of the others, however slow or lossy."""
        return any(self._is_unchanged(node, other, _CUTS) for other in others)

    def cliques(self, nodes: Sequence[str]) -> list[frozenset[str]]:
        """Return sets of nodes between which no link has a fault, largest first.

        The search is greedy, from each class of equivalent nodes. It may miss a set, and then claims less.
        """
        classes: dict[tuple[int | None, ...], list[str]] = {}
        for node in nodes:
            key = tuple(section.block.get(node) for pair in self._sections.values() for section in pair)
            classes.setdefault(key, []).append(node)
        groups = [
            own if self._is_unchanged(own[0], own[-1], self._sections) else own[:1]
            for own in classes.values()
        ]
        groups.sort(key=len, reverse=True)
        found: list[frozenset[str]] = []
        for seed in groups:
            if any(seed[0] in clique for clique in found):
                continue
            chosen = [seed]
            for group in (group for group in groups if group is not seed):
                if all(self._is_unchanged(group[0], other[0], self._sections) for other in chosen):
                    chosen.append(group)
            found.append(frozenset(node for group in chosen for node in group))
        return sorted(found, key=len, reverse=True)
