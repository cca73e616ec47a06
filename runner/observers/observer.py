"""The observer type: a request to each node, and a parser for the response.

Most observers are declarative: a mapping in the scenario, or a file in ``presets``. An observer that needs
code is a module of this package that declares an ``Observer``. Parsers are pure functions from text to facts.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cache
from hashlib import blake2b
from types import MappingProxyType
from typing import Any

from faults import fact_sets
from faults.registry import import_all
from runner.observers.peer_lists import is_peer_fact
from runner.observers.values import MAX_NUMBER

Facts = Mapping[str, Any]

MAX_TEXT_LENGTH = 500
"""The maximum length of a string fact. A longer one is truncated and ends in a hash of it all."""
MAX_POINTS = 2000
"""The maximum number of recent points kept per fact and response."""
_NUMBERS = (int, float)


class InvalidResponse(ValueError):
    """A response cannot be parsed: it is malformed, incomplete, or has a value out of range."""


@dataclass(frozen=True)
class Reading:
    """The data extracted from one response.

    ``facts`` maps each fact to a number, boolean, string or point ``[height, hash]``. ``points`` maps facts
    to recent points, oldest first. ``wall_s`` is the node's own clock at the time of the response, if
    reported. ``since`` maps age facts to the Unix time, in seconds, from which they count. ``why`` explains
    missing facts.
    """

    facts: Facts
    points: Mapping[str, list[list[Any]]] = field(default_factory=dict)
    wall_s: float | None = None
    since: Mapping[str, float] = field(default_factory=dict)
    why: str = ""
    error: str = ""
    """The message of an error that the response carried."""


@dataclass(frozen=True)
class Observer:
    """A query to ``port`` and ``path`` on each node, with the parser for its response.

    ``read`` parses the body and may raise on malformed input, so callers use ``reading`` instead. ``points``
    lists the ``facts`` that are points. ``request`` holds further request fields (``post``, ``headers``).
    ``tells_errors`` means that the body describes errors, regardless of the HTTP status.
    """

    name: str
    port: int
    path: str
    read: Callable[[str], Reading]
    facts: tuple[str, ...] = ()
    about: str = ""
    points: frozenset[str] = frozenset()
    request: Mapping[str, Any] = field(default_factory=dict)
    tells_errors: bool = False
    read_at: Callable[[str, int], Reading] | None = None
    """The parser for a ``$height`` query. Its second argument is the queried height."""
    by_height: tuple[Observer, ...] = ()
    """``$height`` queries on the same port, one per fact, used only to read known blocks again."""

    def reading(self, body: str, asked: int | None = None, before: Reading | None = None) -> Reading:
        """Parse a response into a reading of bounded size, omitting facts with invalid values.

        ``asked`` is the queried height. If the facts and points equal those of ``before``, its objects are
        reused. Raises only InvalidResponse, whatever the node sends.
        """
        try:
            at = None if asked is None else self.read_at
            read = self.read(body) if at is None else at(body, asked or 0)
            if before is None or (read.facts, read.points, read.why) != (
                before.facts,
                before.points,
                before.why,
            ):
                return _bounded_reading(read)
            return Reading(before.facts, before.points, _wall(read), read.since, before.why, read.error)
        except InvalidResponse:
            raise
        except (ValueError, LookupError, TypeError, AttributeError, ArithmeticError, RecursionError) as why:
            raise InvalidResponse(f"its response cannot be parsed: {str(why)[:MAX_TEXT_LENGTH]}") from None


def _bounded_reading(read: Reading) -> Reading:
    facts, points, why = {}, {}, read.why
    for name, value in read.facts.items():
        try:
            facts[name] = value if type(value) is str and is_peer_fact(name) else _bounded(value)
            if name in read.points:
                points[name] = _points(read.points[name])
        except InvalidResponse as impossible:
            facts.pop(name, None)
            why = why or f"{name} is {impossible}"
    for name in read.points.keys() - read.facts.keys():
        points[name] = _points(read.points[name])
    return Reading(facts, points, _wall(read), read.since, why[:MAX_TEXT_LENGTH], read.error)


def _wall(read: Reading) -> float | None:
    return None if read.wall_s is None else float(_bounded(read.wall_s))


_presets: dict[str, Observer] = {}


def _bounded(value: Any) -> Any:
    """Limit a fact's size for the journal. Raises InvalidResponse for an invalid type or number."""
    if isinstance(value, str):
        return value if len(value) > MAX_TEXT_LENGTH and fact_sets.members(value) else _truncate(value)
    if isinstance(value, _NUMBERS):  # includes bool
        if not (math.isfinite(value) and abs(value) < MAX_NUMBER):
            raise InvalidResponse("a number outside the supported range")
        return value
    if isinstance(value, list):
        return [_bounded(int(value[0])), _truncate(str(value[1]))]
    if value is None:
        return value
    raise InvalidResponse(f"of the unsupported type {type(value).__name__}")


def _points(points: list[list[Any]]) -> list[Any]:
    """Return the latest (height, hash) pairs, each limited in size for the journal.

    Every node reports dozens of points per sample, and nearly all are valid. Checking them inline instead of
    with a function call each halves the cost of a sample.
    """
    return [
        [p[0], p[1]]
        if type(p[0]) is int
        and -MAX_NUMBER < p[0] < MAX_NUMBER
        and type(p[1]) is str
        and len(p[1]) <= MAX_TEXT_LENGTH
        else _bounded(list(p))
        for p in points[-MAX_POINTS:]
    ]


def _truncate(text: str) -> str:
    """Truncate a long string, appending a hash so that different strings stay different."""
    if len(text) <= MAX_TEXT_LENGTH:
        return text
    digest = blake2b(text.encode("utf-8", "replace"), digest_size=8).hexdigest()
    return f"{text[: MAX_TEXT_LENGTH - len(digest) - 1]}…{digest}"


def declare(observer: Observer) -> Observer:
    """Add a preset to the catalogue."""
    _presets[observer.name] = observer
    return observer


def catalogue() -> Mapping[str, Observer]:
    """Return the presets that are implemented in Python, by name."""
    _import_observers()
    return MappingProxyType(dict(sorted(_presets.items())))


@cache
def _import_observers() -> None:
    """Import all modules of this package, so that they register their observers."""
    import_all("runner.observers")
