"""Reduces an answer to the types and hashed values of its fields. Pure."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import lru_cache
from hashlib import blake2b
from typing import Any

from runner.engine.calls.responses import Text
from runner.records.events.calls import ANY_KEY, ITEM, Subject

MAX_FIELDS, MAX_METRICS, MAX_DEPTH = 1000, 5000, 40
_NAME = re.compile(r"[A-Za-z_@$][\w.@$/ -]{0,63}")
_DATA = re.compile(r"(?i)(?=[0-9a-f]*\d)[0-9a-f]{8}|(?:\d\D*){5}|(?=[a-z]*\d)[a-z0-9]{32}")
"""Hashes, addresses and numbered keys."""
_RELEASE = re.compile(r"(?<![\d.])\d+\.\d+\.\d+(?![\d.])")
_NAMES_RELEASE = re.compile(r"(?i)version|agent|client|build|release")

Path = tuple[str, ...]
Row = tuple[Path, str, bool, str, str]


class TooManyFields(Exception):
    """An answer exceeds Seatrial's limits, so it is not compared."""


@dataclass
class Field:
    """All values at one path. For a list, the value is its length; for an object, its keys that are data."""

    types: set[str] = field(default_factory=set)
    values: list[Any] = field(default_factory=list)
    objects: int = 0


def fields_of(document: Any, ignore: tuple[str, ...] = ()) -> dict[Path, Field]:
    """Return the fields of an answer, apart from those at the paths ``ignore``. Raises TooManyFields."""
    fields: dict[Path, Field] = {}
    ignored = _pattern(ignore)

    def visit(value: Any, path: Path) -> None:
        if path not in fields:
            if ignored and ignored.fullmatch(".".join(path)):
                return
            if len(fields) >= MAX_FIELDS or len(path) > MAX_DEPTH:
                raise TooManyFields
            fields[path] = Field()
        own = fields[path]
        own.types.add(_type(value))
        if isinstance(value, dict):
            data_keys = sorted(filter(_is_data, value))
            own.values.append(data_keys)
            own.objects += 1
            for key in data_keys:
                visit(value[key], (*path, ANY_KEY))
            for key, item in value.items():
                if not _is_data(key):
                    visit(item, (*path, key))
        elif isinstance(value, list):
            own.values.append(len(value))
            for item in value:
                visit(item, (*path, ITEM))
        else:
            own.values.append(int(value) if isinstance(value, float) and value.is_integer() else value)

    visit(document, ())
    return fields


def rows_of(document: Any, about: Subject, ignore: tuple[str, ...], salt: bytes) -> list[Row]:
    """Return an answer as the rows of an ``answers`` event, by path. Raises TooManyFields.

    ``salt`` is never stored, so that no hash reveals a secret that a node returned.
    """
    if about == "metrics":
        if len(document) > MAX_METRICS:
            raise TooManyFields
        return [((name,), kind, False, "", "") for name, kind in sorted(document.items())]
    fields, rows = fields_of(document, ignore), []
    for path, own in sorted(fields.items()):
        is_member = bool(path) and path[-1] not in (ITEM, ANY_KEY)
        is_optional = is_member and len(own.values) < fields[path[:-1]].objects
        ordered = unordered = ""
        if _is_compared(path, own, about):
            texts = [json.dumps(value) for value in own.values]
            ordered, unordered = _digest(texts, salt), _digest(sorted(texts), salt)
        rows.append((path, "|".join(sorted(own.types)), is_optional, ordered, unordered))
    return rows


def _is_compared(path: Path, own: Field, about: Subject) -> bool:
    if about == "node":
        return "list" in own.types
    texts = [value for value in own.values if isinstance(value, str)]
    if about == "missing":  # its strings are the text of an error
        return not texts
    # A response may name the release that gave it.
    names_release = bool(path) and _NAMES_RELEASE.search(path[-1])
    return not (texts and all((names_release and "." in text) or _is_release(text) for text in texts))


def _is_release(text: str) -> bool:
    return len(text) < 100 and _RELEASE.search(text) is not None


def _digest(texts: Iterable[str], salt: bytes) -> str:
    return blake2b("\n".join(texts).encode(), digest_size=4, key=salt).hexdigest()


def _type(value: Any) -> str:
    if isinstance(value, Text):
        return "text"
    if isinstance(value, str):
        return "hex string" if value.startswith("0x") else "string" if value else "empty string"
    if isinstance(value, list):
        return "list" if value else "empty list"
    if isinstance(value, bool):
        return "boolean"
    return "null" if value is None else "object" if isinstance(value, dict) else "number"


@lru_cache(maxsize=4096)
def _is_data(key: str) -> bool:
    return not _NAME.fullmatch(key) or _DATA.search(key) is not None


@lru_cache(maxsize=256)
def _pattern(paths: tuple[str, ...]) -> re.Pattern[str] | None:
    """Compile ``ignore`` paths. ``txs.*.id``, ``txs[].id`` and ``txs.0.id`` all name the items of a list."""

    def part_pattern(part: str) -> str:
        return "[^.]+" if part == "*" else r"(?:\[\]|\*)" if part.isdecimal() else re.escape(part)

    def path_pattern(path: str) -> str:
        parts = path.replace(ITEM, f".{ITEM}").removeprefix(".").split(".")
        return r"\.".join(map(part_pattern, parts)) + r"(?:\..*)?"  # a key may contain dots

    return re.compile("|".join(map(path_pattern, paths))) if paths else None
