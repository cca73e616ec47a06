"""JSON paths into a response: dotted (``result.peers.0.id``) or JMESPath expressions.

A path without JMESPath syntax characters is dotted: each part is a key or an index, and keys may contain
dots. ``.`` is the whole response, and ``$height`` is the queried height. ``arithmetic`` combines paths.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Any

from runner.observers import arithmetic

QUERIED_HEIGHT = "$height"
HTTP_STATUS = "$http_status"
_LITERAL = re.compile(r"'[^']*'|`[^`]*`")
_JMESPATH_SYNTAX = re.compile(r"[\[\]{}()|&@*!<>=`'\",]")


class KeyValueLines(dict[str, str]):
    """Key-value pairs parsed from lines of text. ``whole`` is the original text."""

    def __init__(self, named: Mapping[str, str], *, whole: str) -> None:
        super().__init__(named)
        self.whole = whole


class InvalidJsonPath(ValueError):
    """A string is neither a dotted path nor valid JMESPath. The message gives the parse error."""


def with_status(path: str, status: int) -> str:
    """Replace ``$http_status`` by a JMESPath literal, or by a sum, which makes the path arithmetic."""
    if HTTP_STATUS in path and re.search(r"&&|\|\||\w\(", path):
        quoted = re.sub(r"(\$http_status *[<>=!]+ *)(\d+)", r"\1`\2`", path)
        return quoted.replace(HTTP_STATUS, f"`{status}`")
    return path.replace(HTTP_STATUS, f"({status} + 0)")


def check(place: str) -> Any:
    """Return the syntax tree of the JSON path ``place``, or None if it is dotted. Raises InvalidJsonPath."""
    return _compiled(place).parsed if _JMESPATH_SYNTAX.search(place) else None


def find(document: Any, place: str, asked: int | None = None, *, partial: bool = False) -> Any:
    """Return the value at the JSON path ``place``, or None if it is missing or unknown.

    The path is tried as a dotted path, then as arithmetic over paths, and then as JMESPath. ``asked`` is the
    queried height. ``partial`` accepts a filtered list that lacks the items for which the filter is unknown.
    """
    if place == ".":
        # For the key-value lines of a command, the whole response is the original text.
        return document.whole if isinstance(document, KeyValueLines) else document
    if place == QUERIED_HEIGHT:
        return asked
    parts, may_be_jmespath = _split(place)
    result = _follow_dotted(document, parts)
    if result is None and (operation := arithmetic.parse(place)):
        return arithmetic.evaluate(operation, lambda path: find(document, path, asked))
    if result is not None or not may_be_jmespath:
        return result
    from jmespath.exceptions import JMESPathError

    from runner.observers.three_valued_jmespath import evaluate

    try:
        return evaluate(_compiled(place).parsed, document, partial=partial)
    except InvalidJsonPath, JMESPathError:
        return None


@lru_cache(maxsize=1024)
def mentions(place: str, field: str) -> bool:
    """Return whether the JSON path ``place`` names a field, ignoring string and JSON literals."""
    return re.search(rf"(?<!\w){re.escape(field)}(?!\w)", _LITERAL.sub("", place)) is not None


def reads_list(place: str) -> bool:
    """Return whether a JSON path refers to the items of a document that is a list."""
    return (
        re.search(r"""@|(?<![\w\])"])\[|(?<![\w.])\d+\.[A-Za-z_]|\A-?\d+\Z""", _LITERAL.sub("", place))
        is not None
    )


@lru_cache(maxsize=1024)
def _split(path: str) -> tuple[tuple[str, ...], bool]:
    """Return a path's dotted parts, and whether it may be a JMESPath expression."""
    return tuple(path.split(".")), _JMESPATH_SYNTAX.search(path) is not None


def _follow_dotted(value: Any, parts: Sequence[str]) -> Any:
    """Follow a dotted path, trying the shortest key first and then keys that contain dots."""
    if not parts:
        return value
    if isinstance(value, list):
        part = parts[0]
        is_valid_index = part.removeprefix("-").isdecimal() and -len(value) <= int(part) < len(value)
        return _follow_dotted(value[int(part)], parts[1:]) if is_valid_index else None
    if not isinstance(value, Mapping):
        return None
    for end in range(1, len(parts) + 1):
        key = ".".join(parts[:end])
        if key in value and (result := _follow_dotted(value[key], parts[end:])) is not None:
            return result
    return None


@lru_cache(maxsize=256)
def _compiled(path: str) -> Any:
    """Compile a JMESPath expression. Raises InvalidJsonPath."""
    import jmespath
    from jmespath.exceptions import JMESPathError

    try:
        return jmespath.compile(path)
    except JMESPathError as error:
        detail = next(iter(str(error).splitlines()), "")
        raise InvalidJsonPath(
            f"'{path}' is neither a dotted JSON path nor valid JMESPath: {detail}"
        ) from None
