"""Collects the responses to one read call, for one ``answers`` event per round. Pure."""

from __future__ import annotations

import json
from typing import Any

from runner.engine.calls.catalogue import GroupCall
from runner.engine.calls.responses import Response
from runner.engine.calls.shapes import Field, Path, Row, TooManyFields, fields_of, rows_of
from runner.records.events.calls import Reply, path_text
from runner.redaction import redact_log

MAX_EXAMPLES = 40
MAX_ROWS = 40_000
"""Per call and round. An answer that names its node or the time is a new document with each request."""
MESSAGE_CHARS, EXAMPLE_CHARS = 120, 70


class Recording:
    """The responses to a call in the current round, and the answers of the previous version as examples."""

    def __init__(self, call: GroupCall, salt: bytes) -> None:
        self._call, self._salt = call, salt
        self._previous: dict[str, tuple[Any, tuple[Row, ...]]] = {}
        self.has_answered = False
        """Whether a node has answered in any round."""
        self.begin(set())

    def begin(self, kept: set[str]) -> None:
        """Start a round. ``kept`` has the labels of the earlier arguments that it repeats."""
        self._previous = {arguments: one for arguments, one in self._previous.items() if arguments in kept}
        self._replies: dict[tuple[str, str, str, int | None], Reply] = {}
        self._documents: dict[tuple[Row, ...], int] = {}
        self._row_count = 0
        self._examples: dict[str, tuple[str, str, str]] = {}
        self._last: tuple[Any, tuple[Row, ...]] = None, ()
        self.contents: dict[str, list[str]] = {}
        self.problem = ""

    def add(
        self, node: str, arguments: str, response: Response, took_s: float, *, is_candidate: bool
    ) -> None:
        """Record one response of a node."""
        document = None
        if response.kind == "answer":
            self.has_answered = True
            try:
                document = self._add_document(arguments, response.document, is_candidate=is_candidate)
            except TooManyFields:
                response = Response("unusable", "too many fields")
        outcome = redact_log(response.outcome)[:MESSAGE_CHARS]
        first: Reply = {
            "arguments": arguments,
            "nodes": [],
            "kind": response.kind,
            "outcome": outcome,
            "slowest_s": 0,
        }
        reply = self._replies.setdefault((arguments, response.kind, outcome, document), first)
        reply["nodes"] = [*reply["nodes"], node]
        reply["slowest_s"] = max(reply["slowest_s"], round(took_s, 3))
        if document is not None:
            reply["document"] = document
        elif response.message and "message" not in reply:
            reply["message"] = " ".join(redact_log(response.message).split())[:MESSAGE_CHARS]

    def _add_document(self, arguments: str, document: Any, *, is_candidate: bool) -> int:
        if document is not self._last[0]:  # the nodes that sent the same body share one document
            self._last = (
                document,
                tuple(rows_of(document, self._call.about, self._call.call.ignore, self._salt)),
            )
        rows = self._last[1]
        if rows not in self._documents:
            if self._row_count + len(rows) > MAX_ROWS:
                raise TooManyFields
            self._row_count += len(rows)
        if self._call.about not in ("node", "metrics"):
            if not is_candidate:
                self._previous[arguments] = self._last
            elif arguments in self._previous and rows not in self._documents:
                self._add_examples(arguments)
        return self._documents.setdefault(rows, len(self._documents))

    def _add_examples(self, arguments: str) -> None:
        (before, before_rows), (after, after_rows) = self._previous[arguments], self._last
        digests = {row[0]: row[3] for row in before_rows}
        changed = [
            path
            for path, _, _, digest, _ in after_rows
            if digest and digests.get(path) not in (None, "", digest)
        ]
        changed = [path for path in changed if path_text(_masked(path)) not in self._examples]
        if changed := changed[: MAX_EXAMPLES - len(self._examples)]:
            old, new = (fields_of(one, self._call.call.ignore) for one in (before, after))
            for path in changed:
                self._examples[path_text(_masked(path))] = arguments, *_first_difference(old[path], new[path])

    def fields(self) -> dict[str, Any]:
        """Return the fields of the event that describe the call and its responses."""
        paths: dict[Path, int] = {}
        documents = [
            [(paths.setdefault(path, len(paths)), *rest) for path, *rest in rows] for rows in self._documents
        ]
        return {
            "call": self._call.call.name,
            "about": self._call.about,
            "from_preset": self._call.from_preset,
            "timeout_s": self._call.timeout_s,
            "replies": list(self._replies.values()),
            "paths": [_masked(path) for path in paths],
            "documents": documents,
            "contents": self.contents,
            "examples": self._examples,
            **({"problem": redact_log(self.problem)} if self.problem else {}),
        }


def _masked(path: Path) -> list[str]:
    return [redact_log(part)[:200] for part in path]


def _first_difference(old: Field, new: Field) -> tuple[str, str]:
    for before, after in zip(old.values, new.values, strict=False):
        if json.dumps(before) != json.dumps(after):
            return _shown(before, old), _shown(after, new)
    return f"{len(old.values)} values", f"{len(new.values)} values"


def _shown(value: Any, own: Field) -> str:
    if own.types <= {"list", "empty list", "null"} and value is not None:
        return f"{value} item" + ("" if value == 1 else "s")
    if isinstance(value, list):
        value = "keys " + ", ".join(value)
    # A secret must be masked before it is escaped or cut.
    text = json.dumps(redact_log(value)) if isinstance(value, str) else redact_log(json.dumps(value))
    return text if len(text) <= EXAMPLE_CHARS else f"{text[: EXAMPLE_CHARS - 20]}…{text[-19:]}"
