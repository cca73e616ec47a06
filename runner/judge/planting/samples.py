"""Rewriting of samples, which record only changes between keyframes."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from runner.judge.planting.defects import Event, Events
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
        """Apply a sample.

        ``_slow`` tracks the facts that are polled less often than the samples, for which ``observed`` has a
        poll time.
        """
        self.answered_before = bool(self.answers)
        entry = self.entry = (sample.get("nodes") or {}).get(self.name) or {}
        if "facts" in entry:
            self.facts = facts_after(self.facts, entry, key=bool(sample.get("key")))
        if "answers" in entry:
            self.answers, self.why = entry["answers"], entry.get("why") or ""
        for fact, polled in (entry.get("observed") or {}).items():
            if polled is None:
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


def rewrite(events: Events, nodes: Collection[str], edit: Edit) -> list[Event]:
    """Return the events with ``edit`` applied to these nodes in every sample in which they respond.

    ``edit`` takes the sample's time and the node's recorded state. It returns the facts to replace, and the
    entry into which they are merged. The original events are not modified.
    """
    # Each node's recorded state, and its facts that were replaced in the previous sample. The loop updates
    # both in place.
    states = [(RecordedNode(name), dict[str, Any]()) for name in nodes]
    result = list(events)
    for index, event in enumerate(events):
        if event["event"] != "sample":
            continue
        changed_entries = {}
        for state, replaced in states:
            state.update(event)
            if state.answers:
                facts, entry = edit(event["t"], state)
            else:  # an unresponsive node keeps the replacements of the previous sample
                facts, entry = dict(replaced), state.entry
            if facts or replaced:  # write the new replacements, and revert those that have ended
                entry = _with_facts(entry, state, replaced, facts, is_keyframe=bool(event.get("key")))
                replaced.clear()
                replaced.update(facts)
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
    """Return the sample entry that changes the planted facts from ``old_facts`` to ``new_facts``.

    A planted fact is a made-up value that replaces the recorded one in ``state``. A fact that is no longer
    planted gets its recorded value back. A keyframe lists all facts.
    """
    if is_keyframe and "facts" in entry:
        return {**entry, "facts": {**state.facts, **new_facts}}
    # Other samples list only changes, so a planted value is written only when it differs from the last one.
    facts = dict(entry.get("facts") or {})
    facts.update({name: state.facts.get(name) for name in old_facts if name not in new_facts})
    for name, value in new_facts.items():
        if name in old_facts and old_facts[name] == value:
            facts.pop(name, None)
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
