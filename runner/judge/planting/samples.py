"""Rewriting of samples, which record only changes between keyframes."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field
from math import inf
from typing import Any

from runner.judge.planting.defects import NO_EFFECT, Event, Events, NotPlanted, Planted
from runner.records.sample_decoding import facts_after

Entry = Mapping[str, Any]


@dataclass
class RecordedNode:
    """A node's state according to the original journal, up to the latest sample."""

    name: str
    facts: dict[str, Any] = field(default_factory=dict)
    answers: bool | None = None
    answered_before: bool = False
    """Whether the node also responded in the previous sample."""
    why: str = ""
    entry: Entry = field(default_factory=dict)
    """The node's entry in the latest sample."""
    _slow: set[str] = field(default_factory=set)

    def update(self, sample: Event) -> None:
        """Advance the node's state to the next sample. Whatever the sample omits keeps its previous value."""
        self.answered_before = bool(self.answers)
        entry = self.entry = (sample.get("nodes") or {}).get(self.name) or {}
        if "facts" in entry:
            self.facts = facts_after(self.facts, entry, key=bool(sample.get("key")))
        if "answers" in entry:
            self.answers, self.why = entry["answers"], entry.get("why") or ""
        # A fact has a poll time of its own only while it is polled less often than samples are taken.
        poll_times = entry.get("observed") or {}
        for fact, polled_at in poll_times.items():
            if polled_at is None:
                self._slow.discard(fact)
            else:
                self._slow.add(fact)

    def was_polled(self, fact: str) -> bool:
        """Check whether the latest sample has a new response for a fact."""
        return bool(self.answers) and (fact not in self._slow or fact in (self.entry.get("observed") or ()))


Edit = Callable[[float, RecordedNode], tuple[Mapping[str, Any], Entry]]
"""Takes a sample's time and a node. Returns the facts to replace, and the node's entry otherwise."""


def replay(events: Events, nodes: Collection[str]) -> Iterator[tuple[float, RecordedNode]]:
    """Yield the time of each sample with each node's state. The state objects are reused."""
    states = [RecordedNode(name) for name in nodes]
    for event in events:
        if event["event"] == "sample":
            for state in states:
                state.update(event)
                yield event["t"], state


def rewrite(events: Events, nodes: Collection[str], edit: Edit, until: float = inf) -> list[Event]:
    """Return a copy of the journal in which ``edit`` has changed what these nodes reported.

    ``edit`` is called for each sample before ``until`` in which a node responds. A made-up fact gets its
    recorded value back as soon as ``edit`` no longer returns it.
    """
    # Each node's recorded state, and its made-up facts of the previous sample. Both change in place.
    states = [(RecordedNode(name), dict[str, Any]()) for name in nodes]
    result = list(events)
    for index, event in enumerate(events):
        if event["event"] != "sample":
            continue
        if event["t"] >= until and not any(previous_facts for _, previous_facts in states):
            break
        changed_entries = {}
        for state, previous_facts in states:
            state.update(event)
            if state.answers:
                facts, entry = edit(event["t"], state) if event["t"] < until else ({}, state.entry)
            else:  # an unresponsive node keeps its made-up facts
                facts, entry = dict(previous_facts), state.entry
            if facts or previous_facts:
                entry = _with_facts(entry, state, previous_facts, facts, is_keyframe=bool(event.get("key")))
                previous_facts.clear()
                previous_facts.update(facts)
            if entry is not state.entry and entry != state.entry:  # the identity test is a fast path
                changed_entries[state.name] = entry
        if changed_entries:
            result[index] = {**event, "nodes": {**(event.get("nodes") or {}), **changed_entries}}
    return result


def _with_facts(
    entry: Entry,
    state: RecordedNode,
    old_facts: Mapping[str, Any],
    new_facts: Mapping[str, Any],
    *,
    is_keyframe: bool,
) -> Entry:
    """Return a node's sample entry with made-up values in place of some recorded facts.

    ``new_facts`` are the made-up values for this sample, and ``old_facts`` those of the previous sample.
    ``state`` has the recorded values. A keyframe lists all facts, but any other sample lists only the facts
    that have changed since the previous sample.
    """
    if is_keyframe and "facts" in entry:
        return {**entry, "facts": {**state.facts, **new_facts}}
    facts = dict(entry.get("facts") or {})
    # A fact that is no longer made up changes back to its recorded value.
    facts.update({name: state.facts.get(name) for name in old_facts if name not in new_facts})
    for name, value in new_facts.items():
        if name in old_facts and old_facts[name] == value:
            facts.pop(name, None)  # the made-up value stays, so hide any recorded change
        else:
            facts[name] = value
    if is_keyframe and facts:  # once a keyframe has any facts for a node, it must list them all
        facts = {**state.facts, **new_facts}
    without_facts = {name: value for name, value in entry.items() if name != "facts"}
    return {**without_facts, "facts": facts} if facts else without_facts


def node_names(events: Events) -> list[str]:
    """Return the names of the run's nodes, without helpers."""
    header = [event for event in events if event["event"] == "run"][-1]
    return [node["name"] for node in header.get("nodes", ()) if not node.get("helper")]


def first_change(original: Events, changed: Events) -> float | None:
    """Return the time of the first event that was replaced in an equally long journal."""
    return next((float(new["t"]) for old, new in zip(original, changed, strict=True) if old is not new), None)


def planted(original: Events, changed: Events) -> Planted | NotPlanted:
    """Return an equally long, edited journal as the result of planting a defect."""
    began = first_change(original, changed)
    return NO_EFFECT if began is None else Planted(changed, began)
