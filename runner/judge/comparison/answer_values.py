"""Compares the answers of both versions about the same final data, apart from the measured noise."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from runner.judge.comparison.replies import (
    CallReplies,
    Document,
    Path,
    Reply,
    documents_of,
    grouped,
    nodes_of,
    quoted,
    times_of,
    type_text,
)
from runner.records.comparison import ANSWER, Change
from runner.records.events.calls import ANY_KEY, ITEM, path_text


class Noise:
    """The fields in which the previous version differs from itself, for any of the arguments."""

    def __init__(self, previous: Sequence[Reply]) -> None:
        self.shapes: set[Path] = set()
        self.values: set[Path] = set()
        self.orders: set[Path] = set()
        """The outermost lists in which the order of any items varies."""
        self.shared: set[Path] = set()
        """The fields that two nodes have answered, so that a node's own values would have shown."""
        for replies in grouped(previous, lambda reply: reply.arguments).values():
            first, *others = documents_of(replies) or [Document({})]
            if len(nodes_of(reply for reply in replies if reply.document)) >= 2:
                self.shared.update(first.fields)
            for other in others:
                self._add(first, other)

    def _add(self, first: Document, other: Document) -> None:
        self.shapes |= first.fields.keys() ^ other.fields.keys()
        for path in first.fields.keys() & other.fields.keys():
            one, two = first.fields[path], other.fields[path]
            if one.json_types != two.json_types:
                self.shapes.add(path)
            elif one.unordered != two.unordered:
                self.values.add(path)
            elif one.digest != two.digest:
                self.orders.add(_outermost_list(path))

    def differences(self, old: Document, new: Document) -> dict[Path, str]:
        """Return how each field differs beyond the noise. A difference hides those inside its field."""
        found: dict[Path, str] = {}
        hidden: set[Path] = set()
        for path in sorted(old.fields.keys() | new.fields.keys()):
            if (path and path[:-1] in hidden) or path in self.shapes:
                hidden.add(path)
                continue
            what = self._difference(path, old, new)
            if what == "order":
                found.setdefault(_outermost_list(path), what)
            elif what:
                found[path] = what
            if path in self.values or what not in ("", "order"):
                hidden.add(path)
        return found

    def _difference(self, path: Path, old: Document, new: Document) -> str:
        before, after = old.fields.get(path), new.fields.get(path)
        if before is None or after is None:
            return "added" if before is None else "removed"
        if before.json_types != after.json_types:
            return "type"
        if path in self.values or not (before.digest and after.digest):
            return ""
        if before.unordered != after.unordered:
            return "value"
        return "order" if before.digest != after.digest and _outermost_list(path) not in self.orders else ""


def _outermost_list(path: Path) -> Path:
    return path[: next((index for index, part in enumerate(path) if part in (ITEM, ANY_KEY)), len(path))]


def value_changes(
    call: CallReplies, noise: Noise, previous: Sequence[Reply], candidate: Sequence[Reply]
) -> Iterator[Change]:
    """Yield the fields in which a node of the candidate differed each time. All replies are answers."""
    old = documents_of(previous)[0]
    differences = {document: noise.differences(old, document) for document in documents_of(candidate)}
    by_node = {
        node: own for node, own in grouped(candidate, lambda one: one.node).items() if times_of(own) >= 2
    }
    differing: dict[tuple[Path, str], list[Reply]] = {}
    for replies in by_node.values():
        first, *others = (differences[document].items() for document in documents_of(replies))
        for difference in sorted(set(first).intersection(*others)):
            differing.setdefault(difference, []).extend(replies)
    previous_nodes = nodes_of(previous)
    for (path, what), replies in differing.items():
        nodes, documents = nodes_of(replies), documents_of(replies)
        is_unanimous = len(nodes) == len(by_node) and len({one.fields.get(path) for one in documents}) == 1
        # Unless two previous nodes agree on the field, each node may have its own value.
        is_shared = path in noise.shared or (what == "added" and path[:-1] in noise.shared)
        if not (is_shared and what != "order") and not (
            is_unanimous and (len(nodes) >= 2 or nodes == previous_nodes)
        ):
            continue
        # Between two periods, a value may also have changed by chance, such as that of the current leader.
        is_decisive = what in ("removed", "type") or (
            what == "value" and previous[0].round == candidate[0].round
        )
        is_certain = is_decisive and is_unanimous and is_shared and len(nodes) >= 2
        text = f"{quoted(path)} {_text(call, path, what, old, documents[0])}"
        if len(nodes) < len(by_node):
            text += f" at {', '.join(sorted(nodes))}"
        kind = "value" if what == "order" else what
        yield Change(ANSWER, call.of, kind, path_text(path), text, what != "added", is_certain)


def _text(call: CallReplies, path: Path, what: str, old: Document, new: Document) -> str:
    if what == "type":
        return (
            f"is {type_text(new.fields[path].json_types)} instead of {type_text(old.fields[path].json_types)}"
        )
    if what == "value" and (example := call.examples.get(path_text(path))):
        arguments, before, after = example
        return f"has {after} instead of {before}" + (f" ({arguments})" if arguments else "")
    return {"removed": "is gone", "added": "is new", "order": "is in another order"}.get(
        what, "has another value"
    )
