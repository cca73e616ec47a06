"""The observer type: a request to each node, and a parser for the response.

Most observers are declarative: a mapping in the scenario, or a file in ``presets``. An observer that needs
code is a module of this package that declares an ``Observer``. Parsers are pure functions from text to facts.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from functools import cache
from hashlib import blake2b
from types import MappingProxyType
from typing import Any

from faults import fact_sets
from faults.registry import import_all
from runner.observers.peer_lists import is_peer_fact
from runner.observers.values import MAX_NUMBER, parse_timestamp, to_scalar, ungrouped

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
    reported. ``since`` maps age facts to the Unix time, in seconds, from which they count. ``problem``
    explains missing facts.
    """

    facts: Facts
    points: Mapping[str, list[list[Any]]] = field(default_factory=dict)
    wall_s: float | None = None
    since: Mapping[str, float] = field(default_factory=dict)
    problem: str = ""
    error: str = ""
    """The message of an error that the response carried."""
    blockless: tuple[str, ...] = ()
    """The points for which the node reported height 0 and no hash."""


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
    read_status: Callable[[str, int], Reading] | None = None
    """The parser for a query that accepts error responses. Its second argument is the HTTP status."""
    thousands: tuple[str, ...] = ()
    """The facts that are numbers with thousands separators."""
    timestamps: tuple[str, ...] = ()
    """The ages that the node reports as Unix times."""

    def reading(
        self, body: str, asked: int | None = None, before: Reading | None = None, status: int = 200
    ) -> Reading:
        """Parse a response into a reading of bounded size, omitting facts with invalid values.

        ``asked`` is the height of a ``$height`` query, which ``read_at`` parses; ``read`` parses any other
        response. If the facts and points equal those of the previous reading (``before``), its objects are
        reused. Raises only InvalidResponse, whatever the node sends.
        """
        try:
            if asked is not None and self.read_at is not None:
                parsed = self.read_at(body, asked)
            else:
                parsed = self.read_status(body, status) if self.read_status else self.read(body)
            if self.thousands:
                parsed = _with_numbers(parsed, self.thousands)
            if self.timestamps:
                parsed = _with_timestamps(parsed, self.timestamps)
            if before is None or (
                parsed.facts != before.facts
                or parsed.points != before.points
                or parsed.problem != before.problem
            ):
                return _bounded_reading(parsed)
            # The facts are unchanged and already bounded. Take only the node's clock (``wall_s``), the times
            # from which age facts count (``since``) and the error from the new response.
            return Reading(
                before.facts,
                before.points,
                _bounded_wall_s(parsed),
                parsed.since,
                before.problem,
                parsed.error,
                parsed.blockless,
            )
        except InvalidResponse:
            raise
        except (ValueError, LookupError, TypeError, AttributeError, ArithmeticError, RecursionError) as error:
            raise InvalidResponse(f"its response cannot be parsed: {str(error)[:MAX_TEXT_LENGTH]}") from None


def _with_numbers(reading: Reading, names: tuple[str, ...]) -> Reading:
    """Convert the facts ``names`` from text with thousands separators. Drop those that are other text."""
    facts, problem = dict(reading.facts), reading.problem
    for name in names:
        if isinstance(text := facts.get(name), str):
            facts[name] = to_scalar(ungrouped(text))
            if isinstance(facts[name], str):
                del facts[name]
                problem = problem or f"{name} is not a number with thousands separators: {text[:40]!r}"
    return replace(reading, facts=facts, problem=problem)


def _with_timestamps(reading: Reading, names: tuple[str, ...]) -> Reading:
    facts, since, problem = dict(reading.facts), dict(reading.since), reading.problem
    for name in filter(facts.__contains__, names):
        value = facts.pop(name)
        if type(value) in _NUMBERS and (timestamp := parse_timestamp(value)):
            since[name] = timestamp
        else:
            problem = problem or f"{name} is not a Unix time: {str(value)[:40]!r}"
    return replace(reading, facts=facts, since=since, problem=problem)


def _bounded_reading(reading: Reading) -> Reading:
    """Limit the size of a reading's facts and of its points, the recent (height, hash) pairs of a fact.

    An invalid fact is dropped. The reading's ``problem`` then gives the reason, unless it already has one.
    """
    facts, points, problem = {}, {}, reading.problem
    for name, value in reading.facts.items():
        try:
            # Peer lists and IDs have their own length limit, so they are not truncated.
            facts[name] = value if type(value) is str and is_peer_fact(name) else _bounded(value)
            if name in reading.points:
                points[name] = _bounded_points(reading.points[name])
        except InvalidResponse as error:
            facts.pop(name, None)
            problem = problem or f"{name} is {error}"
    # Recent points can be reported without a current value of their fact.
    for name in reading.points.keys() - reading.facts.keys():
        points[name] = _bounded_points(reading.points[name])
    return Reading(
        facts,
        points,
        wall_s=_bounded_wall_s(reading),
        since=reading.since,
        problem=problem[:MAX_TEXT_LENGTH],
        error=reading.error,
        blockless=reading.blockless,
    )


def _bounded_wall_s(reading: Reading) -> float | None:
    """Return the node's own clock time, if reported. Raises InvalidResponse if it is out of range."""
    return None if reading.wall_s is None else float(_bounded(reading.wall_s))


_presets: dict[str, Observer] = {}


def _bounded(value: Any) -> Any:
    """Limit a fact's size for the journal. Raises InvalidResponse for an invalid type or number."""
    if isinstance(value, str):
        # A long string is truncated, unless it encodes a set.
        return value if len(value) > MAX_TEXT_LENGTH and fact_sets.members(value) else _truncate(value)
    if isinstance(value, _NUMBERS):  # includes bool
        if not (math.isfinite(value) and abs(value) < MAX_NUMBER):
            raise InvalidResponse("a number outside the supported range")
        return value
    if isinstance(value, list):
        # A list is a block: [height, hash].
        return [_bounded(int(value[0])), _truncate(str(value[1]))]
    if value is None:
        return value
    raise InvalidResponse(f"of the unsupported type {type(value).__name__}")


def _bounded_points(points: list[list[Any]]) -> list[Any]:
    """Return the latest (height, hash) pairs, each limited in size for the journal.

    Every node reports dozens of points per sample, and nearly all are valid. Checking them inline instead of
    with a function call each halves the cost of a sample.
    """
    return [
        [point[0], point[1]]
        if type(point[0]) is int
        and -MAX_NUMBER < point[0] < MAX_NUMBER
        and type(point[1]) is str
        and len(point[1]) <= MAX_TEXT_LENGTH
        else _bounded(list(point))
        for point in points[-MAX_POINTS:]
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
