"""The one timeline of node states. Times are seconds on the run's clock.

It is derived from commands and events, because a sample can miss a fast restart. Samples add only what no
event shows: a new process's first response, and how long it stays below its former height.

The start-up grace is 10 s from the start of the process, or an explicit ``ready.within``. A pause neither
uses it up nor renews it. While the platform delays the start, as the kubelet's back-off does, the node is
stopped. If no process appears within six minutes or by the end of the run, the grace counts from when it was
due. A starting node that:

- has not responded yet is exempt. Beyond 10 s, a caveat names the node and the time.
- responds, but is not ready, is excused only for its readiness and the facts that it lacks.
- is ready, but silent or without a fact, loses its grace one resolution after the check passed, or at 10 s if
  that is later.
- crashes, or never becomes ready, is excused for only 10 s. Checks of an unready node's facts are then
  unknown, and ``connected`` is violated. So is ``up``, once ``ready.within`` has passed.

Connections are read before the queries are sent, so a starting node owes them from the sample after its first
response. A node that a later step adds owes nothing in ``after`` until it responds or its grace ends.

A node is stopping from its planned halt (``halted``). Until its new version starts, its exits and forbidden
log lines do not count.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property, reduce
from itertools import pairwise
from math import inf
from operator import sub
from typing import Any, NamedTuple, cast

from faults.conditions.condition import node_condition_kinds
from runner.evidence.findings.spans import ALWAYS, NEVER, Span, Spans
from runner.evidence.observed.node_states import Duty, NodeStates, Start, State
from runner.evidence.observed.snapshot import Grace
from runner.evidence.observed.visibility import RESOLUTION_S, STARTUP_GRACE_S
from runner.records.events.run import RunEvent
from runner.records.participants import participants_of
from runner.state.desired_state import ModelTimeline
from runner.state.membership import Membership
from runner.state.node_life import Kind, Life, Mark, Readiness, life_of, outside_stops, stops_of
from runner.state.quorum_loss import without_enough_stake, without_quorum

BEFORE_S = 0.5
"""A sample in flight when a node is taken down may already show it unresponsive."""
AFTERWARDS_S = 0.25
"""A sample taken this soon after a node's start or resumption may still show the time before."""
SAMPLED_SPELL_S = 1.25
"""The shortest time between two pauses that a sample is sure to show."""
NODE_EVENTS = frozenset(["started", "exited", "down", "replace", "ready", "halted", "stopping", "stopped"])


class Status(NamedTuple):
    """A node's state as a sample may show it: the ``status`` and ``grace`` of its ``NodeView``."""

    status: str = "running"
    grace: Grace = "none"


RUNNING = Status()


@dataclass
class _Commands:
    """What the model asked of the nodes."""

    header: RunEvent
    line: ModelTimeline
    marks: dict[str, list[Mark]] = field(default_factory=lambda: defaultdict(list))
    spans: dict[tuple[str, str], list[Span]] = field(default_factory=lambda: defaultdict(list))
    """By node and one of ``down``, ``paused``, ``away``, ``impaired`` and ``stalled``."""

    def __post_init__(self) -> None:
        impairments = [kind for kind in node_condition_kinds() if kind not in ("versions", "status")]
        changes, before = self.line.changes, cast(Mapping[str, Any], {})
        for change, end in zip(changes, [*(later.at for later in changes[1:]), inf], strict=False):
            for node, status in change.status().items():
                self.spans[node, status].append((change.at, end))
            for node in {node for kind in impairments for node in change.state.get(kind, ())}:
                self.spans[node, "impaired"].append((change.at, end))
            for node, rules in change.state.get("syscalls", {}).items():
                if any(rule["do"] == "stall" for rule in rules):
                    self.spans[node, "stalled"].append((change.at, end))
            for node in change.restarted(before):
                self.marks[node].append(Mark(change.at, "restart"))
            for order in change.events:
                for node in order["nodes"] if order.get("do") == "start" else ():
                    self.marks[node].append(Mark(change.at, "revive"))
            before = change.state
        for node, span in self.line.suspensions():
            self.spans[node, "paused"].append(span)
        for start, end in pairwise([*self.line.membership.times, inf]):
            for node in self.line.membership.at(start).away:
                self.spans[node, "away"].append((start, end))
        for node, since in self.line.byzantine.since.items():
            self.spans[node, "away"].append((since, inf))

    def of(self, node: str, what: str) -> Spans:
        return Spans(self.spans.get((node, what), ()))

    @cached_property
    def without_quorum(self) -> Mapping[str, Spans]:
        return without_quorum(self.line, self.header)


@dataclass(frozen=True)
class _Node:
    absent: Spans
    down: Spans
    paused: Spans
    life: Life
    silent: Spans
    """From each start's command, and from each resumption, until the node responds or should have."""
    unanswered: Spans
    """From each resumption until the next response."""

    @cached_property
    def downtime(self) -> Spans:
        """The times at which a sample need not show a response."""
        return (self.absent | self.down | self.paused).grow(BEFORE_S, AFTERWARDS_S) | self.silent

    @cached_property
    def unsettled(self) -> Spans:
        return (
            self.downtime
            | self.unanswered
            | Spans((start.began, start.unready_until) for start in self.life.starts)
        )


class NodeTimeline(NodeStates):
    """The states of all nodes. ``line`` may still grow; so may the rest while ``is_live``."""

    def __init__(self, line: ModelTimeline) -> None:
        self._line = line
        self.is_live = True
        self.resolution_s = RESOLUTION_S
        self._header = cast(RunEvent, {})
        self._entries: dict[str, Mapping[str, Any]] = {}
        self._marks: dict[str, set[Mark]] = defaultdict(set)
        self._first_seen: dict[str, float] = {}
        self._halts: set[tuple[str, float]] = set()
        self._starts_its_nodes = False
        self._behind: dict[str, dict[float, float]] = defaultdict(dict)
        self._version: tuple[int, ...] | None = None
        self._commands = _Commands(self._header, line)
        self._nodes: dict[str, _Node] = {}
        self._unsettled: Spans | None = None
        self._halted: Spans | None = None
        self._exempt: dict[tuple[str, Duty, float], Spans] = {}

    # -- input, which may be repeated

    def record_header(self, event: RunEvent) -> None:
        """Record the nodes of a ``run`` event."""
        if event != self._header:
            self._header, self._version = event, None
            self._entries = {entry["name"]: entry for entry in event.get("nodes", ())}
            self._line.waiting = frozenset(
                name for name, entry in self._entries.items() if entry.get("waits")
            )
            self._line.membership = Membership(participants_of(event))
            self._line.byzantine.record_header(event)

    def record(self, event: Mapping[str, Any]) -> None:
        """Record one of the ``NODE_EVENTS``."""
        node, t, name = event["node"], float(event["t"]), event["event"]
        if name == "started" and event.get("why") == "first" and t < self._first_seen.get(node, inf):
            self._first_seen[node] = t
            if not self._starts_its_nodes and node not in self._line.waiting:
                self._starts_its_nodes, self._version = True, None
        if name == "exited" or name == "down":
            name = "exit" if name == "down" or event.get("expected") else "crash"
        elif name == "replace" and event["done"]:
            name = "replaced"
        elif name == "halted":  # the node is stopping from then on, as if its restart had been commanded
            name = "restart"
            self._halts.add((node, t))
        if name != "ready" or event.get("up"):
            self._mark(node, t, name)

    def record_catching_up(self, node: str, since: float, until: float) -> None:
        """Record that a restarted node is below its former height; again once ``until`` is known."""
        if until < self._behind[node].get(since, inf):
            self._behind[node][since] = until
            self._exempt.clear()

    def settle(self, resolution_s: float) -> None:
        """Note that all events of the run are recorded."""
        self.is_live, self.resolution_s, self._version = False, resolution_s, None

    def _mark(self, node: str, t: float, kind: Kind) -> None:
        if Mark(t, kind) not in self._marks[node]:
            self._marks[node].add(Mark(t, kind))
            self._nodes.pop(node, None)
            self._unsettled = self._halted = None
            self._exempt.clear()

    # -- derivation

    def _current_commands(self) -> _Commands:
        if self._version != self._line.version:
            self._version, self._commands = self._line.version, _Commands(self._header, self._line)
            self._nodes, self._unsettled, self._halted, self._exempt = {}, None, None, {}
        return self._commands

    def _node(self, name: str) -> _Node:
        commands = self._current_commands()
        if name not in self._nodes:
            self._nodes[name] = self._derive(name, commands)
        return self._nodes[name]

    def _derive(self, name: str, commands: _Commands) -> _Node:
        entry = self._entries.get(name, {})
        down, paused = commands.of(name, "down"), commands.of(name, "paused")
        orders = commands.marks.get(name, ())
        joins = [t for t, kind in orders if kind == "revive"]
        absent = commands.of(name, "away")
        if entry.get("waits") or self._starts_its_nodes:
            absent |= Spans([(-inf, min([*joins, self._first_seen.get(name, inf)]))])
        events = self._marks.get(name, set())
        stops = stops_of(events)
        down |= Spans(stop for stop in stops if down.overlapping(*stop))  # a heal waits for the exit
        marks = [*orders, *outside_stops(events, stops), *(Mark(start, "stop") for start, _ in down)]
        marks += [Mark(end, "revive") for _, end in down if end < inf]
        readiness = Readiness(bool(entry.get("ready")), entry.get("grace_s"), self.resolution_s, self.is_live)
        life = life_of(marks, down, paused, readiness)
        responses = [t for t, kind in marks if kind == "response"]
        silent = [(one.commanded, min(one.responded, one.grace_end, one.interrupted)) for one in life.starts]
        unanswered = Spans(
            (end, min([inf, *(t for t in responses if t > end)])) for _, end in paused if end < inf
        )
        for resumed, answered in unanswered:
            silent.append((resumed, min(answered, self._silence_expires(resumed, paused))))
        return _Node(absent, down, paused, life, Spans(span for span in silent if span[0] < inf), unanswered)

    def _silence_expires(self, resumed: float, paused: Spans) -> float:
        """Return when a node has run for the resolution since it resumed, which is no start and has no grace.

        Further pauses do not renew that time. A spell that is too short for a sample uses none of it.
        """
        remaining_s = self.resolution_s
        for start, end in Spans([(resumed, inf)]) - paused:
            if end - start > SAMPLED_SPELL_S:
                if end - start >= remaining_s:
                    return start + remaining_s
                remaining_s -= end - start
        return inf

    def unsettled(self, start: float, end: float) -> list[str]:
        """Return the nodes that are not simply running at some time in a period."""
        self._current_commands()
        if self._unsettled is None:
            self._unsettled = Spans(span for name in self._entries for span in self._node(name).unsettled)
        if self._halts and self._chain_halts().overlapping(start, end):
            return list(self._entries)
        if not self._unsettled.overlapping(start, end):
            return []
        return [name for name in self._entries if self._node(name).unsettled.overlapping(start, end)]

    def _chain_halts(self) -> Spans:
        """Return when the nodes that halted by plan, and have not finished starting, leave no quorum."""
        if self._halted is None:
            away: dict[str, Spans] = defaultdict(Spans)
            for name, t in self._halts:
                life = self._node(name).life
                restarts = life.stopping | Spans((start.commanded, start.end) for start in life.starts)
                away[name] |= Spans(restarts.overlapping(t, t))
            self._halted = without_enough_stake(away, self._header)
        return self._halted

    # -- queries

    def spans(self, node: str, state: State) -> Spans:
        """Return the times at which a node is in a state."""
        self._current_commands()
        if state is State.NO_QUORUM:
            return self._commands.without_quorum.get(node, NEVER)
        if state is State.IMPAIRED:
            return self._commands.of(node, "impaired")
        if state is State.STALLED:
            return self._commands.of(node, "stalled")
        if state is State.NO_PARTNER:
            return self._without_partner(node)
        if state is State.CHAIN_HALTED:
            return self._chain_halts()
        taken: list[Spans] = []
        for candidate, spans in self._in_order_of_precedence(node):
            if candidate is state:
                return reduce(sub, taken, spans)
            taken.append(spans)
        return reduce(sub, taken, ALWAYS)

    def _in_order_of_precedence(self, node: str) -> Iterator[tuple[State, Spans]]:
        known = self._node(node)
        yield State.ABSENT, known.absent
        yield State.STOPPING, known.life.stopping
        yield State.STOPPED, known.down | known.paused | known.life.between_processes
        yield State.STARTING, Spans((start.began, start.end) for start in known.life.starts)
        yield State.CATCHING_UP, Spans(self._behind.get(node, {}).items())

    def exempt(self, node: str, duty: Duty, since: float = -inf) -> Spans:
        """Return the times at which a node does not owe a duty, because of its states from ``since`` on."""
        self._current_commands()
        if (node, duty, since) not in self._exempt:
            self._exempt[node, duty, since] = super().exempt(node, duty, since)
        return self._exempt[node, duty, since]

    def _without_partner(self, node: str) -> Spans:
        """Return when all clients of another layer of the node's participant are not running."""
        participants = participants_of(self._header)
        running: dict[str, Spans] = defaultdict(Spans)
        for client in participants.clients(node) if participants.declared else ():
            if participants.layer(client) != participants.layer(node):
                up = self.spans(client, State.RUNNING) | self.spans(client, State.CATCHING_UP)
                running[participants.layer(client)] |= up
        return Spans(span for up in running.values() for span in ALWAYS - up)

    def starts(self, node: str) -> Sequence[Start]:
        """Return the starts that faults caused at a node, in order."""
        return self._node(node).life.starts

    def downtime(self, node: str) -> Spans:
        """Return the times at which a sample need not show a response of a node."""
        return self._node(node).downtime

    def slow_starts(self, now: float) -> Mapping[str, Span]:
        """Return the nodes that are in an extended start-up grace at ``now``, with the part used so far."""
        return {
            name: (start.began, now)
            for name in self.unsettled(now, now)
            for start in self.starts(name)
            if start.is_slow and start.began + STARTUP_GRACE_S < now < start.end
        }

    def observe(self, name: str, t: float, horizon: float, *, responds: bool) -> Status:
        """Return a node's status in the sample at ``t``, which may show commands up to ``horizon``."""
        if (
            responds
            and self._starts_its_nodes
            and name not in self._first_seen
            and name not in self._line.waiting
        ):
            self._first_seen[name] = t - 2 * AFTERWARDS_S  # it ran before Seatrial started the others
            self._mark(name, t, "response")
        node, since = self._node(name), t - AFTERWARDS_S
        if node.down.overlapping(since, horizon) or node.absent.overlapping(since, horizon):
            return Status("down")
        if node.paused.overlapping(since, horizon):
            return Status("paused")
        if responds and (t in node.silent or t in node.unanswered):
            self._mark(name, t, "response")
            node = self._node(name)
        if any(
            end > t and (start <= t or not responds) for start, end in node.silent.overlapping(t, horizon)
        ):
            return Status("starting")
        for start in node.life.starts:
            if start.began <= t < start.unready_until:
                return Status("running", "granted" if t <= start.grace_end else "unconfirmed")
        return RUNNING
