"""Command observers, which parse JSON output or lines such as ``role:master`` and ``up = 5``."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any

from runner.observers import facts as mapped
from runner.observers.http_json import read_document
from runner.observers.json_path import KeyValueLines
from runner.observers.observer import InvalidResponse, Observer, Reading

_PAIR = re.compile(r"\s*([^:=\t]+?)\s*(?:[:=]|\t(?!\s*[:=]))\s*(.*?)\s*\Z")
_QUOTED = re.compile(r"""\A(?:"([^"]*)"|'([^']*)')[,;]?(?:\s*#.*)?\Z""")


def command(name: str, facts: Mapping[str, Any], request: Mapping[str, Any]) -> Observer:
    """Create an observer for ``request["command"]``, run in the node's network namespace.

    ``facts`` defines how each fact is extracted from the command's output. The same parser serves regular
    queries (``read``) and queries for the block at a height (``read_at``).
    """

    def read(body: str, height: int | None = None) -> Reading:
        return read_document(parse_output(body), name, facts, height)

    points = mapped.points_of(facts)  # the names of the facts that are blocks
    # A command is not sent to a port or a path.
    return Observer(
        name, port=0, path="", read=read, facts=tuple(facts), points=points, request=request, read_at=read
    )


def parse_output(text: str) -> Any:
    """Parse a program's output as JSON or key-value lines. Raises InvalidResponse if it is empty."""
    text = text.removeprefix("\ufeff").strip()
    if not text:
        raise InvalidResponse("the observer command printed nothing")
    try:
        return json.loads(text)
    except (ValueError, RecursionError):
        pairs = (_PAIR.match(line) for line in text.splitlines())
        return KeyValueLines({pair[1]: _QUOTED.sub(r"\1\2", pair[2]) for pair in pairs if pair}, whole=text)
