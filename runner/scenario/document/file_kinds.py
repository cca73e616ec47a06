"""Tells scenarios, gates and network files apart without validating them."""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path

from runner.scenario.document import overrides, yaml_parser


def top_level_keys(file: Path) -> frozenset[str]:
    """Return a YAML file's top-level keys; none if it is unreadable, a pipe, or not a mapping."""
    # A pipe can be read only once, so it is left to the scenario loader.
    raw = overrides.read_file(file, shown=str(file), problems=[]) if file.is_file() else None
    data = None if raw is None else yaml_parser.read(raw, str(file)).data
    return frozenset(data if isinstance(data, dict) else ())


def is_bare_network(keys: Collection[str]) -> bool:
    """Return whether a document with these top-level keys describes only a network."""
    return bool(keys) and {"seatrial", "network", "timeline", "expect", "gate"}.isdisjoint(keys)


def is_gate(keys: Collection[str]) -> bool:
    """Return whether a document with these top-level keys is a gate."""
    return "gate" in keys and "timeline" not in keys
