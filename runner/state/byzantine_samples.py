"""Keeps what Byzantine nodes report out of the samples that are judged."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any, cast

from faults.node_references import IDENTITY_FACTS
from runner.evidence.observed.snapshot import NodeView, Snapshot
from runner.records.events.observations import SampleEvent
from runner.state.desired_state import ModelTimeline
from runner.state.node_timeline import BEFORE_S
from runner.state.nodes import ParsedEntry


class ByzantineSamples:
    """Takes their entries out of each sample, and follows those separately, for display."""

    def __init__(self, line: ModelTimeline) -> None:
        self._line = line
        self._reported: dict[str, NodeView] = {}

    def honest_part(self, event: SampleEvent, previous: Snapshot | None) -> SampleEvent:
        """Return a sample without the nodes that may have been Byzantine when they responded."""
        nodes = self._line.byzantine.at(event["t"] + event.get("took_s", BEFORE_S))
        if not nodes:
            return event
        for name in nodes:
            last = self._reported.get(name) or (previous.nodes[name] if previous else NodeView(name))
            entry = ParsedEntry.of(
                last.facts, (event.get("nodes") or {}).get(name, {}), key=bool(event.get("key"))
            )
            answers = last.answers if entry.answers is ... else entry.answers
            self._reported[name] = NodeView(name, answers=answers, facts=entry.facts)
        fields: Mapping[str, Any] = event
        by_node = {
            key: {node: value for node, value in fields[key].items() if node not in nodes}
            for key in ("nodes", "logged", "skipped")
            if fields.get(key)
        }
        return cast(SampleEvent, {**event, **by_node})

    def masked(self, snapshot: Snapshot) -> Snapshot:
        """Return a snapshot in which the Byzantine nodes are down, and have only their identity as facts."""
        reported = {
            name: view._replace(status=self._line.status(snapshot.t, name))
            for name, view in self._reported.items()
            if name in self._line.byzantine.since
        }
        if not reported:
            return snapshot
        honest = (view for name, view in snapshot.nodes.items() if name not in reported)
        taken = {
            str(view.facts[fact]).lower() for view in honest for fact in view.facts.keys() & IDENTITY_FACTS
        }
        hidden = {
            name: NodeView(name, "down", answers=False, facts=_identity(view, taken), why="it is Byzantine")
            for name, view in reported.items()
        }
        return replace(snapshot, nodes={**snapshot.nodes, **hidden}, byzantine=reported)


def _identity(view: NodeView, taken: Collection[str]) -> dict[str, Any]:
    """Honest nodes may name a Byzantine one as their leader or peer, so keep its own, unique IDs."""
    own = {fact: view.facts.get(fact) for fact in IDENTITY_FACTS}
    return {
        fact: value for fact, value in own.items() if value is not None and str(value).lower() not in taken
    }
