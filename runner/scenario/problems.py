"""Types and helpers for reporting scenario errors: positions, messages and spelling suggestions.

The checks themselves are in other modules.
"""

from __future__ import annotations

import difflib
import re
import unicodedata
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

from runner.scenario.document.synonyms import synonym_among

MAX_CANDIDATES = 200
"""The maximum number of candidates compared for a spelling suggestion."""

Loc = tuple[str | int, ...]
"""A document path: the keys and list indexes that lead to a value."""


@dataclass(frozen=True, order=True)
class Position:
    """A source position. ``line`` is 0 for an option (``--set PATH``) or an unreadable file."""

    file: str
    line: int = 0
    column: int = 0


@dataclass(frozen=True)
class Problem:
    """An error, shown as ``file:line:column: message``. Positions count from 1; 0 means none."""

    file: str
    line: int
    column: int
    message: str

    def __str__(self) -> str:
        position = f"{self.file}:{self.line}:{self.column}" if self.line else self.file
        return f"{position}: {self.message}"


@dataclass(frozen=True)
class UnknownName:
    """A ``word`` that is none of the ``known`` names. ``otherwise`` ends the message if none of them fits."""

    message: str
    word: str
    known: Sequence[str]
    otherwise: str = ""
    depends_on: tuple[str, ...] = ()
    """Where such names are declared; see ``Cause.depends_on``."""

    def __str__(self) -> str:
        return self.message + (spelling_hint(self.word, self.known) or self.otherwise)


@dataclass(frozen=True)
class Cause:
    """The key or value that a problem is about."""

    loc: Loc
    is_key: bool
    unknown: UnknownName | None
    depends_on: tuple[str, ...] = ()
    """Glob patterns of dotted paths, without list indexes. An error at such a path explains this problem."""
    needs: tuple[str, ...] = ()
    """The keys that the problem asks its mapping for. An invalid value of one explains this problem."""


@dataclass
class Report:
    """Collects problems. ``where`` maps a document path to the position of its value or key."""

    where: Callable[[Loc, bool], Position]
    note: Callable[[Loc], str] = lambda loc: ""
    found: list[Problem] = field(default_factory=list)
    positions: set[Position] = field(default_factory=set)
    """The source positions that have problems."""
    document_paths: set[Loc] = field(default_factory=set)
    """The document paths that have problems."""
    settled: set[Position] = field(default_factory=set)
    """Positions at which follow-on errors are suppressed."""
    notes: list[str] = field(default_factory=list)
    """Results of external inventory lookups, shown to the user before any host is touched."""
    misplaced: Callable[[Loc], str] = field(default=lambda loc: "", kw_only=True)
    """Returns a hint if an unknown key is valid at an adjacent level."""
    causes: dict[Problem, Cause] = field(default_factory=dict, init=False)
    unused: set[Problem] = field(default_factory=set, init=False)
    """The problems about declarations that nothing uses."""
    incomplete: set[Loc] = field(default_factory=set, init=False)
    """The containers in which a value is missing, so that they cannot be judged as a whole."""
    dropped: set[Loc] = field(default_factory=set, init=False)
    """The invalid fields, which later checks see as absent."""

    def add(
        self,
        loc: Loc,
        message: str | UnknownName,
        *,
        key: bool = False,
        settle: bool = False,
        depends_on: tuple[str, ...] = (),
        needs: tuple[str, ...] = (),
    ) -> None:
        """Record a problem with the value or key at ``loc``. ``settle`` suppresses follow-on errors."""
        position = self.where(loc, key)
        unknown = message if isinstance(message, UnknownName) else None
        if position in self.settled or (loc in self.incomplete and not unknown):
            return
        if settle:
            self.settled.add(position)
        self.positions.add(position)
        self.document_paths.add(loc)
        # ``note`` returns a hint for the value, such as the parameter that supplied it.
        self.found.append(
            Problem(position.file, position.line, position.column, f"{message}{self.note(loc)}")
        )
        self.causes[self.found[-1]] = Cause(
            loc, key, unknown, depends_on + (unknown.depends_on if unknown else ()), needs
        )

    def add_unused(self, loc: Loc, message: str) -> None:
        """Record that nothing uses the declaration at ``loc``."""
        count = len(self.found)
        self.add(loc, message, key=True)
        self.unused.update(self.found[count:])

    def unknown_key(self, loc: Loc, known: Sequence[str], subject: str = "") -> UnknownName:
        """Describe the key at ``loc``, which the mapping called ``subject`` does not have."""
        message = f"unknown key '{loc[-1]}'" + (f" in {subject}" if subject else "")
        return UnknownName(message, str(loc[-1]), known, self.misplaced(loc) or available(known, limit=40))

    def value_position(self, loc: Loc) -> Position:
        """Return the source position of the value at ``loc``."""
        return self.where(loc, False)

    def key_position(self, loc: Loc) -> Position:
        """Return the source position of the key at ``loc``."""
        return self.where(loc, True)

    def found_within(self, loc: Loc) -> bool:
        """Return whether a problem was reported at or below ``loc``."""
        return any(reported[: len(loc)] == loc for reported in self.document_paths)

    def found_at(self, loc: Loc) -> bool:
        """Return whether a problem was reported for the key or the value at ``loc``."""
        return not self.positions.isdisjoint((self.key_position(loc), self.value_position(loc)))


def spelling_hint(word: str, known: Iterable[str]) -> str:
    """Return ``; did you mean 'x'?`` if a known name is similar, otherwise an empty string."""
    closest = closest_name(word, known)
    return f"; did you mean '{closest}'?" if closest else ""


def closest_name(word: str, known: Iterable[str]) -> str:
    """Return the known name that is closest to ``word`` in meaning or else in spelling, or ""."""
    names = list(known)
    if synonym := synonym_among(str(word), names):
        return synonym
    # Comparing is slow, so a long list is reduced to names with the same first letter.
    if len(names) > MAX_CANDIDATES:
        names = [name for name in names if name[:1] == word[:1].lower()][:MAX_CANDIDATES]
    for spelling in dict.fromkeys((str(word), str(word).lower())):
        if matches := difflib.get_close_matches(spelling, names, n=1, cutoff=0.6):
            return matches[0]
    return ""


def is_obvious(word: str, name: str) -> bool:
    """Return whether ``word`` is a synonym of ``name`` or a slip in typing it, and not merely similar."""
    return is_typo(word, name) or bool(synonym_among(word, [name]))


def is_typo(word: str, name: str) -> bool:
    """Return whether ``word`` differs from ``name`` only in a few letters, or in their order."""
    return difflib.SequenceMatcher(None, word.lower(), name).ratio() >= 0.75 or sorted(word) == sorted(name)


def misspelt(key: str, written: Iterable[str], known: Iterable[str]) -> bool:
    """Return whether an unknown key looks like ``key``, to avoid also reporting ``key`` as missing.

    ``written`` has the keys in the document, and ``known`` the valid keys.
    """
    names = list(known)
    return any(one not in names and closest_name(one, names) == key for one in written)


def nearest_or_all(word: str, known: Iterable[str], *, limit: int = 12) -> str:
    """Suggest the closest valid name. If none is close, list the names when there are at most ``limit``."""
    names = list(known)
    return spelling_hint(word, names) or available(names, limit=limit)


def unknown_name(message: str, word: str, known: Iterable[str], *, if_none: str = "") -> UnknownName:
    """Describe an unknown name. Without a suggestion, the message lists the known names, or ``if_none``."""
    names = list(known)
    return UnknownName(message, word, names, available(names) or if_none)


def available(names: Sequence[str], *, limit: int = 12) -> str:
    """List the valid names, if there are at most ``limit``."""
    return f" (available: {', '.join(names)})" if 0 < len(names) <= limit else ""


def typo_hint(text: str) -> str:
    """Return a hint about a Unicode look-alike or a slip of syntax in an invalid value, or else ""."""
    if spaced := re.fullmatch(r"([-+]?\d+(?:\.\d+)?) +(ms|s|m|h|%|ppm)", text):
        return f" (without the space: {spaced[1]}{spaced[2]})"
    for character in text:
        if not character.isascii() and (replacement := _replacement(character, text)):
            name = unicodedata.name(character, "character").lower()
            return f" (it has a {name}, U+{ord(character):04X}: type {replacement})"
    if template := re.search(r"\{\{ *\.?(\w+) *\}\}", text):
        return f" (for a parameter, write ${template[1]})"
    if re.fullmatch(r"\d+(?:,\d+)+[a-z%]*", text):
        return " (write a number without commas, as 1000 or 1.5, and a list in [ ])"
    if re.fullmatch(r"[\w.*%-]+(?:(?:, *| and )[\w.*%-]+)+", text):
        return f" (for a list, write [{re.sub(', *| and ', ', ', text)}])"
    return ""


def _replacement(character: str, text: str) -> str:
    """Return what to type instead of a character that resembles ASCII, or "" if it does not."""
    plain = _SIGNS.get(character) or unicodedata.normalize("NFKC", character)
    if plain.isascii() and plain.strip():
        return f"'{plain}'"
    if unicodedata.name(character, "").startswith(("CYRILLIC", "GREEK")) and re.search("[a-z]", text[:80]):
        return "a Latin letter"
    return _PLAIN.get(unicodedata.category(character), "")


def value_at(data: Any, loc: Loc) -> Any:
    """Return the value at a document path, or None if there is none."""
    for part in loc:
        is_key = isinstance(data, dict) and part in data
        is_index = isinstance(data, list) and isinstance(part, int) and part < len(data)
        data = data[part] if is_key or is_index else None
    return data


def typo_hint_at(data: Any, loc: Loc) -> str:
    """Return a hint about a stray space or Unicode look-alike in the value or key at ``loc``, if any."""
    value = value_at(data, loc)
    key = loc[-1] if loc else None
    if loc[:1] in (("timeline",), ("expect",), ("abort",), ("define",)):
        # A list item that lacks a space is read as text, or as the key of a mapping.
        first = next(iter(value), "") if isinstance(value, dict) else value
        if isinstance(first, str) and (match := re.fullmatch(r"-([a-z_]+)|([a-z_]+):([\w.]+)", first)):
            return f" (add a space: {f'- {match[1]}' if match[1] else f'{match[2]}: {match[3]}'})"
    for text in (value, key):
        if isinstance(text, str) and (hint := typo_hint(text)):
            return hint
    return ""


_SIGNS = {"\u2265": ">=", "\u2264": "<=", "\u2260": "!="}
_PLAIN = {
    "Pd": "a plain '-'",
    "Sm": "a plain sign",
    "Zs": "a plain space",
    "Cf": "the text again without it",
} | dict.fromkeys(("Pi", "Pf"), "a plain quote")
"""Unicode category → the replacement to suggest."""


def sort_problems(problems: Iterable[Problem], main: str) -> list[Problem]:
    """Deduplicate problems and sort them by file and position, with the main file first."""
    return sorted(
        dict.fromkeys(problems), key=lambda p: (p.file != main, p.file, p.line, p.column, p.message)
    )
