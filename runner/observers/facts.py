"""Extraction of facts from a response, using a mapping such as ``{height: result.height}``.

A fact is defined as one of:

- a JSON path (see ``json_path``), whose value is converted by ``values``: ``height: result.height``;
- a point, from the paths of its height and hash: ``head: [result.height, result.hash]``;
- a negated boolean: ``synced: {not: result.syncing}``;
- a set: ``members: {set: "validators[].id"}``;
- recent points, one per list item, of which the highest is the fact's value:
  ``finalized: {each: result.blocks, point: [header.height, hash]}``.

``clock_error`` may be given as a timestamp from the node's clock, and a fact ending in ``_age`` as the
timestamp from which the age counts. A large number could be either, so the node's own name for it decides.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from faults import fact_sets
from faults.field_names import names_difference, names_instant, names_version
from runner.observers import peer_lists
from runner.observers.json_path import find, mentions
from runner.observers.observer import Observer, Reading
from runner.observers.values import InvalidValue, parse_height, parse_timestamp, to_scalar, ungrouped

CLOCK = "clock_error"
AGE = "_age"
_DATE = re.compile(r"\d{4}-?\d\d-?\d\d(?!\d)")


def is_declared_timestamp(fact: str, unit: str | None) -> bool:
    """Return whether a query's ``units`` say that the node reports an age as the time of the event."""
    return unit == "timestamp" and fact.endswith(AGE)


def points_of(facts: Mapping[str, Any]) -> frozenset[str]:
    """Return the names of the facts that are defined as points (a block's height and hash).

    A point is defined as a pair of paths, or as a list of points with ``each``.
    """
    return frozenset(
        name
        for name, definition in facts.items()
        if isinstance(definition, list | tuple) or (isinstance(definition, Mapping) and "each" in definition)
    )


def is_optional(written: Any) -> bool:
    """Return whether the fact definition ``written`` allows an absent field, as in ``field || null``."""
    return isinstance(written, str) and written.replace(" ", "").endswith("||null")


def json_paths(facts: Mapping[str, Any]) -> Iterator[str]:
    """Yield every JSON path in these fact definitions (fact name → definition)."""
    for definition in facts.values():
        # A definition, or each value of a mapping such as ``{each, point}``, is a path or a list of paths.
        parts = definition.values() if isinstance(definition, Mapping) else (definition,)
        for part in parts:
            yield from part if isinstance(part, list | tuple) else (part,)


def inputs_of(written: Any, fields: Iterable[str]) -> list[str]:
    """Return the ``fields`` that the fact definition ``written`` refers to."""
    paths = list(json_paths({"": written}))
    return [field for field in fields if any(mentions(path, field) for path in paths)]


def read(
    document: Any,
    facts: Mapping[str, Any],
    asked: int | None = None,
    *,
    sources: Mapping[str, str] | None = None,
) -> Reading:
    """Extract facts from a document, omitting those that are missing, null or unreadable.

    ``facts`` maps names to definitions, and ``asked`` is the queried height. The reading's ``problem`` is the
    first one found. ``sources`` has the node's names for the values, where the definitions do not show them.
    """
    extracted = _ExtractedFacts()
    for name, definition in facts.items():
        try:
            if isinstance(definition, str):
                _store_value(extracted, name, find(document, definition, asked), (sources or facts)[name])
            else:
                _extract(extracted, name, definition, document, asked)
        except InvalidValue as error:
            extracted.problem = extracted.problem or f"{name} {error}"
    # Explain a response that gave nothing at all: no fact, error, clock time or start of an age.
    gave_something = extracted.facts or extracted.problem or extracted.wall_s is not None or extracted.since
    if facts and not gave_something:
        extracted.problem = _no_facts_message(document, facts)
    return Reading(
        extracted.facts,
        extracted.points,
        extracted.wall_s,
        extracted.since,
        extracted.problem,
        blockless=extracted.blockless,
    )


def derived_observer(facts: Mapping[str, Any]) -> Observer:
    """Create an observer for derived facts, whose input document is the node's other facts."""
    # No request is sent, so there is no port or path.
    return Observer(
        name="its facts", port=0, path="", read=lambda body: read(_decoded(body), facts), facts=tuple(facts)
    )


def _decoded(text: str) -> dict[str, Any]:
    """Parse a node's facts, with sets as sorted lists."""
    facts = {}
    for name, value in json.loads(text).items():
        set_members = fact_sets.members(value)  # None unless the value encodes a set
        facts[name] = value if set_members is None else set_members
    return facts


class _ExtractedFacts:
    """The fields of a ``Reading`` under construction."""

    def __init__(self) -> None:
        self.facts: dict[str, Any] = {}
        self.points: dict[str, list[list[Any]]] = {}
        """Fact defined by a list of blocks → the ``[height, hash]`` of each block."""
        self.wall_s: float | None = None
        """The node's clock, if the response has it."""
        self.since: dict[str, float] = {}
        """``…_age`` fact → the time from which the age counts."""
        self.problem = ""
        """The first problem with the response."""
        self.blockless: tuple[str, ...] = ()


def _extract(extracted: _ExtractedFacts, name: str, spec: Any, document: Any, height: int | None) -> None:
    """Extract the fact ``name`` from a document into ``extracted``. Raises InvalidValue.

    Its definition ``spec`` is one of: ``[height path, hash path]``, a point (a block); ``{each, point}``, a
    list of points, of which the highest is the value; ``{set: path}``; or ``{not: path}``, a negated boolean.
    ``height`` is the queried height.
    """
    if isinstance(spec, list | tuple):
        point = _extract_point(document, spec, height)
        if point is not None:
            extracted.facts[name] = point
        elif str(find(document, spec[0], height)) in ("0", "0x0"):
            extracted.blockless += (name,)
    elif isinstance(spec, Mapping) and "each" in spec:
        points = _extract_points(document, spec, height)
        if points:
            extracted.facts[name], extracted.points[name] = points[-1], points
    elif isinstance(spec, Mapping) and spec.get("set"):
        if (items := find(document, spec["set"], height)) is not None:
            extracted.facts[name] = _encode_set(items)
    else:
        value = find(document, spec["not"], height)
        if value is not None:
            extracted.facts[name] = not to_scalar(value)


def _encode_set(items: Any) -> str:
    """Encode a list's items or a mapping's keys as a set. Raises InvalidValue."""
    if not isinstance(items, list | dict):
        raise InvalidValue(f"is not a list or a mapping: {str(items)[:40]!r}")
    if None in items:
        raise InvalidValue("has a member that is null")
    encoded = fact_sets.encode(items)
    if len(encoded) > fact_sets.MAX_LENGTH:
        raise InvalidValue(f"is longer than {fact_sets.MAX_LENGTH:,} characters")
    return encoded


def _extract_point(document: Any, paths: Any, height: int | None) -> list[Any] | None:
    """Return the ``[height, hash]`` at the two JSON ``paths``, or None if either is missing.

    ``height`` is the queried height. Raises InvalidValue.
    """
    raw_height, digest = (find(document, path, height) for path in paths)
    if raw_height is None or digest is None or digest == "":
        return None
    if isinstance(digest, list | dict):
        raise InvalidValue("has an invalid hash: expected a string, got a list or a mapping")
    return [parse_height(raw_height), str(digest)]


def _extract_points(document: Any, spec: Mapping[str, Any], height: int | None) -> list[list[Any]]:
    """Return the ``[height, hash]`` of each item in a document's list of blocks, lowest first.

    ``spec["each"]`` is the list's path, and ``spec["point"]`` has the paths of an item's height and hash.
    Items that lack either are skipped. ``height`` is the queried height.
    """
    items = find(document, spec["each"], height, partial=True)
    if not isinstance(items, list):
        return []
    points = [_extract_point(item, spec["point"], height) for item in items]
    return sorted((point for point in points if point is not None), key=lambda point: int(point[0]))


def _store_value(extracted: _ExtractedFacts, name: str, value: Any, source: str) -> None:
    """Store the value of a fact that is defined by a plain JSON path.

    Most values are stored as they are, and peer lists are encoded as text. A timestamp is not itself the
    value of ``clock_error`` or of an ``…_age`` fact. It is stored separately, so that the clock offset or the
    age can be computed from it later.
    """
    if value is None:
        return
    if peer_lists.is_peer_fact(name):
        extracted.facts[name] = peer_lists.encode(name, value)
    elif _may_be_timestamp(name, value, source):
        timestamp = parse_timestamp(value)
        if timestamp is None:
            # The value is not a timestamp, so store it as the offset or the age itself. Omit a time of zero,
            # which means that the event has not happened yet.
            if name == CLOCK or to_scalar(value):
                extracted.facts[name] = to_scalar(value)
        elif name == CLOCK:
            extracted.wall_s = timestamp  # the node's clock
        else:
            extracted.since[name] = timestamp  # the time from which the age counts
    elif name == "height":  # a whole number, so a comma in it can only be a thousands separator
        extracted.facts[name] = to_scalar(ungrouped(value))
    else:
        # A version such as "1.10" must stay text.
        extracted.facts[name] = to_scalar(value, fractions=not (names_version(name) or names_version(source)))


def _may_be_timestamp(name: str, value: Any, source: str) -> bool:
    if name != CLOCK and not name.endswith(AGE):
        return False
    if not isinstance(scalar := to_scalar(value), int | float) or isinstance(scalar, bool):
        return name == CLOCK or names_instant(source) or _DATE.match(str(scalar)) is not None
    return not names_difference(source) if name == CLOCK else names_instant(source)


def _no_facts_message(document: Any, facts: Mapping[str, Any]) -> str:
    """Explain why no fact was found. List the response's keys, since the paths are likely wrong."""
    present_keys = ", ".join(list(document)[:6]) if isinstance(document, dict) else ""
    if present_keys:
        contents_hint = f"; its keys are {present_keys}"
    elif document in ({}, [], None, ""):
        contents_hint = "; it is empty"
    else:
        contents_hint = ""
    return f"its response has no value for {', '.join(list(facts)[:6])}{contents_hint}"[:200]
