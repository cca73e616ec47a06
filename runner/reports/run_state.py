"""Folds journal events into the current state of a run, for reports. Pure.

Events come from a running trial or a stored journal. ``progress`` describes changes in text; ``live_view``
and ``run_chart`` draw the state.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from faults.participants import Participants
from runner.records.participants import participants_of
from runner.records.sample_decoding import facts_after
from runner.reports.formatting import count, format_names

Event = Mapping[str, Any]


@dataclass(frozen=True)
class Cuts:
    """A commanded or observed partition: groups of nodes, and the blocked (from, to) group indexes."""

    blocks: tuple[tuple[str, ...], ...] = ()
    cut: frozenset[tuple[int, int]] = frozenset()

    @classmethod
    def read(cls, value: Mapping[str, Any] | None) -> Cuts:
        """Parse ``{"blocks": [[names]], "cut": [[i, j]]}``; None means no partition."""
        if not value:
            return cls()
        return cls(
            tuple(tuple(block) for block in value.get("blocks", ())),
            frozenset((int(i), int(j)) for i, j in value.get("cut", ())),
        )

    def group_indexes(self) -> dict[str, int]:
        """Return the index of each node's group."""
        return {node: i for i, block in enumerate(self.blocks) for node in block}

    def severs(self, a: str, b: str) -> bool:
        """Return whether packets from ``a`` to ``b`` are dropped."""
        group_of = self.group_indexes()
        return a != b and (group_of.get(a, -1), group_of.get(b, -1)) in self.cut

    def agreement(self, seen: Cuts, among: Iterable[str]) -> tuple[int, int]:
        """Compare this commanded partition with the observed one, ``seen``, to show how much is confirmed.

        Return (confirmed, total). ``total`` counts the ordered pairs of nodes in ``among`` that should be
        cut, and ``confirmed`` those of them that ``seen`` cuts too.

        There can be very many pairs. So nodes that share a group in both partitions are counted together.
        """
        own_group, seen_group = self.group_indexes(), seen.group_indexes()
        # (Group in this partition, group in the observed one) → number of nodes. -1 means no group.
        node_counts: dict[tuple[int, int], int] = {}
        for name in among:
            key = (own_group.get(name, -1), seen_group.get(name, -1))
            node_counts[key] = node_counts.get(key, 0) + 1
        confirmed = total = 0
        for (own_from, seen_from), senders in node_counts.items():
            for (own_to, seen_to), receivers in node_counts.items():
                if (own_from, own_to) not in self.cut:
                    continue
                pairs = senders * receivers
                if (own_from, seen_from) == (own_to, seen_to):
                    pairs -= senders  # these are the same nodes, and a node forms no pair with itself
                total += pairs
                if (seen_from, seen_to) in seen.cut:
                    confirmed += pairs
        return confirmed, total


@dataclass
class RunState:
    """The state after the events so far. Times are on the run clock.

    ``zero`` is the start of the timeline, or None before the steady state.
    """

    run: Event = field(default_factory=dict)
    names: tuple[str, ...] = ()
    now: float = 0.0
    zero: float | None = None
    steps: dict[str, Event] = field(default_factory=dict)
    state: Mapping[str, Any] = field(default_factory=dict)
    cuts: Cuts = Cuts()
    started: set[str] = field(default_factory=set)
    answers: dict[str, bool | None] = field(default_factory=dict)
    failure_reasons: dict[str, str] = field(default_factory=dict)
    facts: dict[str, dict[str, Any]] = field(default_factory=dict)
    overlay: tuple[tuple[str, str], ...] | None = None
    expectation_statuses: Sequence[Mapping[str, Any]] = ()
    """The current status of each expectation (see ``expectation_status``)."""
    until: float | None = None
    """The time at which the last known window closes."""
    healing: bool = False
    ended: Event | None = None
    participants: Participants = field(default_factory=Participants, kw_only=True)
    helpers: frozenset[str] = field(default=frozenset(), kw_only=True)
    _state_since: float = float("-inf")
    _components: list[list[str]] | None = None

    def feed(self, event: Event) -> None:
        """Apply one event; kinds that carry no state are ignored."""
        self.now = float(event.get("t", self.now))
        handler = getattr(self, f"_on_{event['event']}", None)
        if handler is not None:
            handler(event)

    def timeline(self, at: float | None) -> float | None:
        """Convert a run-clock time to seconds since the steady state, or None before it is reached."""
        return None if at is None or self.zero is None else at - self.zero

    def status(self, name: str) -> str:
        """Return the node's commanded status: running, paused or down."""
        return str(self.state.get("status", {}).get(name, {}).get("is", "running"))

    def skewed(self, name: str) -> bool:
        """Return whether clock skew is commanded for the node."""
        return name in self.state.get("clocks", {})

    def active(self, at: float | None = None) -> list[Event]:
        """Return the steps that are planned to be active at a time (default: now)."""
        t = self.now if at is None else at
        return [step for step in self.steps.values() if _covers(step, t)]

    def phase(self) -> str:
        """Describe the current phase, such as ``starting nodes``, ``split + crash`` or ``healing``."""
        if self.ended is not None:
            return "ended"
        if self.healing:
            return "healing"
        if self.zero is None:
            return "starting nodes" if len(self.started) < len(self.names) else "waiting for the steady state"
        active = [str(step["trial"]) for step in self.active()]
        return " + ".join(active) if active else "no fault"

    def running(self) -> list[str]:
        """Return the nodes that should be running, except helpers."""
        return [node for node in self.names if self.status(node) == "running" and node not in self.helpers]

    def census(self) -> str:
        """Count the network: ``9 nodes``, or ``4 participants (8 nodes) and 1 helper``."""
        members = [node for node in self.names if node not in self.helpers]
        text = count(len(members), "node")
        if self.participants.declared:
            text = f"{count(self.participants.count(members), 'participant')} ({text})"
        return f"{text} and {count(len(self.helpers), 'helper')}" if self.helpers else text

    def format_nodes(self, names: Iterable[str], limit: int = 6) -> str:
        """Format node names for display, naming a participant instead of its nodes if all are included.

        For example, all nodes of the participants 1 and 2, and the node el3, give ``participants 1 2 and
        el3``.
        """
        selected = dict.fromkeys(names)
        complete = [
            participant
            for participant, clients in self.participants.members.items()
            if all(client in selected for client in clients)
        ]
        if not complete:
            return format_names(selected, limit)
        rest = [
            node
            for node in selected
            if node not in self.participants.nodes
            or self.participants.nodes[node].participant not in complete
        ]
        noun = "participants" if len(complete) > 1 else "participant"
        text = f"{noun} {format_names(complete, limit)}"
        return f"{text} and {format_names(rest, limit)}" if rest else text

    def components(self) -> list[list[str]] | None:
        """Return the overlay's connected components, largest first, or None if it was not observed.

        Only nodes that should be running are included. The clients of a participant count as connected, and
        only the consensus layer, if the network names it, connects participants.
        """
        if self.overlay is None:
            return None
        if self._components is None:
            running, edges = self.running(), self.overlay
            if self.participants.declared:
                running, edges = _voting_graph(self.participants, running, edges)
            self._components = connected(running, edges)
        return self._components

    def _on_run(self, event: Event) -> None:
        """Read the nodes, helpers and participants from the journal's header."""
        self.run = event
        self.names = tuple(
            node["name"] if isinstance(node, Mapping) else str(node) for node in event.get("nodes", ())
        )
        nodes = (node for node in event.get("nodes", ()) if isinstance(node, Mapping))
        self.helpers = frozenset(node["name"] for node in nodes if node.get("helper"))
        self.participants = participants_of(event)

    def _on_steady(self, event: Event) -> None:
        self.zero = float(event.get("zero", self.now))

    def _on_step(self, event: Event) -> None:
        self.steps[str(event["trial"])] = event

    def _on_model(self, event: Event) -> None:
        """Adopt a commanded state, unless a later one has already replaced it."""
        at = float(event.get("at", event["t"]))
        if at < self._state_since:  # a slow change, which a later one has replaced
            return
        self.state = event.get("state") or {}
        self._state_since = at
        self.cuts = Cuts.read(self.state.get("cuts"))
        self._components = None

    def _on_started(self, event: Event) -> None:
        self.started.add(str(event["node"]))

    def _on_sample(self, event: Event) -> None:
        """Update each node's responsiveness and facts, and the overlay graph."""
        for name, view in event.get("nodes", {}).items():
            if "answers" in view:
                self.answers[name] = view["answers"]
                self.failure_reasons[name] = str(view.get("why") or "")
            # ``key`` marks a keyframe, whose facts replace all earlier ones.
            self.facts[name] = facts_after(self.facts.get(name, {}), view, key=bool(event.get("key")))
        graph = event.get("graph") or {}
        if graph.get("overlay") is not None:
            self.overlay = tuple((str(node), str(peer)) for node, peer in graph["overlay"])
            self._components = None

    def _on_standing(self, event: Event) -> None:
        self.expectation_statuses = event.get("expectations", ())
        self.until = event.get("until")

    def _on_heal(self, event: Event) -> None:
        self.healing = True

    def _on_healed(self, event: Event) -> None:
        self.healing = False

    def _on_end(self, event: Event) -> None:
        self.ended = event


def _covers(step: Event, at: float) -> bool:
    """Return whether a step is planned to be active at a time."""
    start, end = step.get("start"), step.get("end")
    return start is not None and start <= at and (end is None or at < end)


def _voting_graph(
    participants: Participants, running: Sequence[str], edges: Iterable[tuple[str, str]]
) -> tuple[list[str], tuple[tuple[str, str], ...]]:
    """Reduce the peer graph to the part over which votes can travel; return its nodes and edges.

    A participant may run several clients, such as a consensus and an execution client, and only some of them
    (the voters) carry votes. So keep only the ``edges`` between voters, and leave out participants without a
    running voter. The running clients of one participant count as connected to each other.
    """
    voters = filter(participants.carries_votes, running)
    clients_of_voting_participants = set(participants.whole(voters))
    nodes = [node for node in running if node in clients_of_voting_participants]
    # Connect each participant's clients to its first one.
    internal = ((clients[0], node) for clients in participants.split(nodes) for node in clients)
    between_voters = (edge for edge in edges if all(map(participants.carries_votes, edge)))
    return nodes, (*internal, *between_voters)


def connected(names: Sequence[str], edges: Iterable[tuple[str, str]]) -> list[list[str]]:
    """Return the connected components of an undirected graph, largest first.

    Members keep the order of ``names``. Edges to other nodes are ignored.
    """
    parent = {node: node for node in names}

    def root(node: str) -> str:
        while parent[node] != node:
            parent[node] = parent[parent[node]]
            node = parent[node]
        return node

    for first, second in edges:
        if first in parent and second in parent:
            parent[root(first)] = root(second)
    components: dict[str, list[str]] = {}
    for node in names:
        components.setdefault(root(node), []).append(node)
    return sorted(components.values(), key=len, reverse=True)
