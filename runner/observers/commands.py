"""Observers that read the output of a client."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from runner.observers import facts as mapped
from runner.observers.client_output import parse_output
from runner.observers.http_json import read_document
from runner.observers.observer import Observer, Reading


def command(name: str, facts: Mapping[str, Any], request: Mapping[str, Any]) -> Observer:
    """Create an observer for ``request["command"]``, run in the node's network namespace.

    ``facts`` defines how each fact is extracted from the command's output. The same parser serves regular
    queries (``read``) and queries for the block at a height (``read_at``).
    """
    paths = list(mapped.json_paths(facts))

    def read(body: str, height: int | None = None) -> Reading:
        return read_document(parse_output(body, paths), name, facts, height)

    points = mapped.points_of(facts)  # the names of the facts that are blocks
    # A command is not sent to a port or a path.
    return Observer(
        name, port=0, path="", read=read, facts=tuple(facts), points=points, request=request, read_at=read
    )
