"""The commanded network state over time. Times are on the run clock."""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from math import inf
from operator import attrgetter
from typing import Any

from runner.evidence.findings.spans import Span
from runner.evidence.observed.graph_algorithms import Reach, as_reach, block_of
from runner.records.events.run import ModelEvent
from runner.state.byzantine_nodes import ByzantineNodes
from runner.state.membership import Membership

_SCHEDULED_AT = attrgetter("scheduled_at")


@dataclass(frozen=True)
class AppliedState:
    """A network state sent to the agents, which applied it between ``at`` and ``done``."""

    at: float
    done: float
    scheduled_at: float
    state: Mapping[str, Any]
    key: str = ""
    events: tuple[Mapping[str, Any], ...] = ()
    problems: tuple[str, ...] = ()
    """The errors reported while the change was applied."""

    def status(self) -> Mapping[str, str]:
        """Return the nodes that should not run, mapped to ``paused`` or ``down``."""
        return {node: status["is"] for node, status in self.state.get("status", {}).items()}

    def wiped(self) -> set[str]:
        """Return the nodes whose disks this change wipes."""
        nodes = {node for node, status in self.state.get("status", {}).items() if status.get("wipe")}
        return nodes.union(*(order.get("nodes", ()) for order in self.events if order.get("wipe")))

    def restarted(self, before: Mapping[str, Any]) -> set[str]:
        """Return the nodes that this change restarts, by a ``restart`` event or by changing their version.

        ``before`` is the previous network state.
        """
        new, old = self.state.get("versions") or {}, before.get("versions") or {}
        changed_version: set[str] = set()
        if new != old:
            changed_version = {node for node in (*new, *old) if new.get(node) != old.get(node)}
        restart_targets = (event.get("nodes", ()) for event in self.events if event.get("do") == "restart")
        return changed_version.union(*restart_targets)


class ModelTimeline:
    """The sequence of commanded states, indexed by time."""

    def __init__(self, changes: Iterable[AppliedState] = ()) -> None:
        self.changes: list[AppliedState] = []
        self.waiting: frozenset[str] = frozenset()
        """The nodes that do not run until a step starts them."""
        self.membership = Membership()
        self.byzantine = ByzantineNodes()
        self._change_times: list[float] = []
        self._by_schedule: list[AppliedState] = []
        self._cuts_by_change: dict[int, tuple[Mapping[str, int], Reach]] = {}
        """Index of a change → its parsed cuts, as cached by ``is_cut``."""
        self._crash_points: dict[str, list[float]] = {}
        """Node → the times at which it reached the trigger of a crash-point fault."""
        for change in sorted(changes, key=lambda change: change.at):
            self.add(change)

    def add(self, change: AppliedState) -> None:
        """Insert a state by its start. Changes are journalled when done, so a slow one comes out of order."""
        index = bisect_right(self._change_times, change.at)
        if index < len(self.changes):
            self._cuts_by_change.clear()
        self.changes.insert(index, change)
        self._change_times.insert(index, change.at)
        insort(self._by_schedule, change, key=_SCHEDULED_AT)

    def add_crash_point(self, t: float, node: str) -> None:
        """Record that a node reached its crash point at ``t``."""
        self._crash_points.setdefault(node, []).append(t)

    def joins(self) -> dict[str, float]:
        """Return when each node that waits for a ``start`` step was first started; infinite if never."""
        join_times = dict.fromkeys(self.waiting, inf)
        if not join_times:
            return {}
        for change in self.changes:
            for event in change.events:
                if event.get("do") == "start":
                    for node in self.waiting.intersection(event["nodes"]):
                        join_times[node] = min(join_times[node], change.at)
        return join_times

    @property
    def version(self) -> tuple[int, ...]:
        """A value that changes whenever the timeline grows."""
        crash_points = sum(map(len, self._crash_points.values()))
        return len(self.changes), len(self.membership.times), crash_points, self.byzantine.revision

    def suspensions(self) -> Iterator[tuple[str, Span]]:
        """Yield each pause at a crash point. It lasts for as long as its rule stays unchanged."""
        for node, times in self._crash_points.items():
            for t in times:
                if rule := _pause_rule(self.state(t), node):
                    later = self.changes[self.index(t) + 1 :]
                    yield (
                        node,
                        (t, next((one.at for one in later if _pause_rule(one.state, node) != rule), inf)),
                    )

    def suspended(self, start: float, end: float) -> set[str]:
        """Return the nodes that a crash point keeps paused at some time in ``[start, end]``."""
        return {node for node, (since, until) in self.suspensions() if since <= end and start < until}

    def index(self, t: float) -> int:
        """Return the index of the change active at ``t``, or -1 before the first change."""
        return bisect_right(self._change_times, t) - 1

    def state(self, t: float) -> Mapping[str, Any]:
        """Return the state active at ``t``; it is fault-free before the first change."""
        i = self.index(t)
        return self.changes[i].state if i >= 0 else {}

    def between(self, start: float, end: float) -> list[AppliedState]:
        """Return the changes active in ``[start, end]``, including the one active at ``start``."""
        return self.changes[max(0, self.index(start)) : self.index(end) + 1]

    def states(self, start: float, end: float) -> list[Mapping[str, Any]]:
        """Return the states active in ``[start, end]``; fault-free before the first change."""
        healthy: list[Mapping[str, Any]] = [{}] if self.index(start) < 0 else []
        return healthy + [change.state for change in self.between(start, end)]

    def restarted(self, start: float, end: float) -> set[str]:
        """Return the nodes restarted by changes in ``(start, end]``."""
        nodes = set[str]()
        for i in range(self.index(start) + 1, self.index(end) + 1):
            nodes |= self.changes[i].restarted(self.changes[i - 1].state if i else {})
        return nodes

    def near(self, asked: float, slack: float = 0.05) -> AppliedState | None:
        """Return the network change scheduled closest to the time ``asked``, within ``slack`` seconds."""
        first = bisect_left(self._by_schedule, asked - slack, key=_SCHEDULED_AT)
        last = bisect_right(self._by_schedule, asked + slack, key=_SCHEDULED_AT)
        changes = self._by_schedule[first:last]
        return min(changes, key=lambda change: (abs(change.scheduled_at - asked), change.at), default=None)

    def is_cut(self, t: float, a: str, b: str) -> bool:
        """Check whether the model drops packets from ``a`` to ``b`` at ``t``."""
        i = self.index(t)
        if i < 0 or not self.changes[i].state.get("cuts"):
            return False
        # Cuts are between blocks (groups of nodes). Cache each node's block number, and the parsed cuts.
        if i not in self._cuts_by_change:
            reach = as_reach(self.changes[i].state["cuts"])
            self._cuts_by_change[i] = block_of(reach), reach
        block_by_node, (_blocks, cut_block_pairs) = self._cuts_by_change[i]
        if a == b or a not in block_by_node or b not in block_by_node:
            return False
        return (block_by_node[a], block_by_node[b]) in cut_block_pairs

    def status(self, t: float, node: str) -> str:
        """Return a node's commanded status at ``t``: running, paused or down."""
        status = self.state(t).get("status", {}).get(node)
        if status:
            return str(status["is"])
        # A crash point can pause a node although the commanded state gives it no status.
        return "paused" if node in self._crash_points and node in self.suspended(t, t) else "running"


def _pause_rule(state: Mapping[str, Any], node: str) -> Mapping[str, Any] | None:
    """Return the node's system call rule that pauses it at a crash point, if any."""
    return next((rule for rule in (state.get("syscalls") or {}).get(node, ()) if rule["do"] == "pause"), None)


def model_of(event: ModelEvent) -> AppliedState:
    """Parse the network state that the agents applied from a ``model`` journal event."""
    at = float(event.get("at", event["t"]))
    return AppliedState(
        at=at,
        done=float(event.get("done", at)),
        scheduled_at=float(event.get("asked", at)),
        state=event.get("state") or {},
        key=str(event.get("key", "")),
        events=tuple(event.get("events") or ()),
        problems=tuple(map(str, event.get("problems") or ())),
    )


def wiped(line: ModelTimeline, start: float, end: float) -> dict[str, float]:
    """Return the time of each node's last commanded disk wipe in the time range."""
    return {
        node: change.at for change in line.changes if start <= change.at <= end for node in change.wiped()
    }
