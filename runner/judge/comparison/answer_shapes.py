"""Compares the fields and types of answers that need not be about the same data."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from runner.judge.comparison.replies import (
    CallReplies,
    Document,
    Path,
    Reply,
    json_types,
    nodes_of,
    quoted,
    type_text,
)
from runner.records.comparison import ANSWER, Change
from runner.records.events.calls import ANY_KEY, ITEM, path_text

_EMPTY = frozenset({"empty list", "empty string", "null"})


@dataclass
class _Seen:
    """One path in all answers of a version."""

    times: int = 0
    as_object: int = 0
    is_optional: bool = False
    types: set[str] = field(default_factory=set)
    digests: set[str] = field(default_factory=set)


class _Shape:
    """What all answers of a version have in common."""

    def __init__(self, replies: Sequence[Reply]) -> None:
        times = Counter[Document]()
        for reply in replies:
            if reply.document is not None:
                times[reply.document] += reply.times
        self.times = times.total()
        self.nodes = nodes_of(reply for reply in replies if reply.document)
        self.seen: dict[Path, _Seen] = {}
        for document, count in times.items():
            for path, own in document.fields.items():
                seen = self.seen.setdefault(path, _Seen())
                seen.times += count
                seen.as_object += count * ("object" in own.types)
                seen.is_optional |= own.is_optional
                seen.types |= own.types
                seen.digests.add(own.digest)
        self._members: dict[Path, list[Path]] = {}
        for path in filter(_is_member, self.seen):
            self._members.setdefault(path[:-1], []).append(path)
        self.maps = {parent for parent in self._members if parent and self._is_map(parent)}
        """The objects whose keys may be data although they look like names, such as counters by message."""

    def _is_map(self, parent: Path) -> bool:
        members = self._members[parent]
        types = {json_types(self.seen[path].types) for path in members}
        return len(types) == 1 and not all(map(self.is_required, members))

    def is_required(self, path: Path) -> bool:
        """Return whether every parent object had this member."""
        seen = self.seen[path]
        return not seen.is_optional and seen.times >= self.seen[path[:-1]].as_object

    def is_usual(self, times: int) -> bool:
        """Return whether something was seen often enough to say what it is always like."""
        return times >= max(2, self.times / 2)

    def lacks(self, other: _Shape) -> Iterator[Path]:
        """Yield the members that the other version always has, and that this one never has."""
        for path in other.seen:
            parent = path[:-1]
            if not _is_member(path) or path in self.seen or parent not in self.seen:
                continue
            is_usual = self.is_usual(self.seen[parent].as_object) and other.is_usual(other.seen[path].times)
            if is_usual and other.is_required(path) and parent not in self.maps and parent not in other.maps:
                yield path


def shape_changes(call: CallReplies, candidate: Sequence[Reply], *, side_by_side: bool) -> Iterator[Change]:
    """Yield what all of these replies of the candidate have in common, and none of the previous version."""
    old, new = _Shape(call.previous), _Shape(candidate)
    has_pairs = len(old.nodes) >= 2 and len(new.nodes) >= 2

    def change(what: str, path: Path, text: str, *, is_certain: bool = False) -> Change:
        # The items of a list may be of several kinds, of which a version happened to show only one.
        is_certain = is_certain and has_pairs and ITEM not in path and ANY_KEY not in path
        return Change(
            ANSWER, call.of, what, path_text(path), f"{quoted(path)} {text}", what != "added", is_certain
        )

    added = list(old.lacks(new))
    extended = {path[:-1] for path in added}
    for path in new.lacks(old):
        # Protobuf JSON omits a value that happens to be zero for a while, but does not rename it.
        yield change("removed", path, "is gone", is_certain=side_by_side or path[:-1] in extended)
    yield from (change("added", path, "is new") for path in added)
    for path, before in old.seen.items():
        after = new.seen.get(path)
        if after is None or not (old.is_usual(before.times) and new.is_usual(after.times)):
            continue
        if types := _changed_types(before.types, after.types):
            text = f"is {type_text(types[1])} instead of {type_text(types[0])}"
            yield change("type", path, text, is_certain="null" not in types[1])
        elif after.types <= _EMPTY and before.types.isdisjoint(_EMPTY):
            # A node's own lists, such as its mempool, are often empty by chance.
            is_steady = side_by_side and "list" in before.types and len(before.digests) == 1
            if call.about != "node" or is_steady:
                yield change("value", path, "is always empty")


def _changed_types(before: set[str], after: set[str]) -> tuple[frozenset[str], frozenset[str]] | None:
    """Return the old and the new types, unless a client of the previous version must expect a new one."""
    if before == {"hex string"} and after == {"string"}:
        return frozenset(before), frozenset(after)
    old, new = json_types(before) - {"null"}, json_types(after) - {"null"}
    if old and new:
        return (old, new) if old.isdisjoint(new) else None
    # Null is how many encoders write an empty list, which the previous version may never have had.
    is_nulled = old and "null" not in before and before != {"list"}
    return (old, frozenset(after)) if is_nulled else None


def _is_member(path: Path) -> bool:
    return bool(path) and path[-1] not in (ITEM, ANY_KEY)
