"""Reads the level and the message of a log line, in the formats of common loggers. No I/O.

Only the logger's own level counts: an ``INFO`` line that quotes an error is no error line.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any, Literal, NamedTuple

Level = Literal["error", "warning", "other"]
WORDS = (
    *("err", "eror", "crit", "crt", "fata", "ftl", "severe", "pani", "emerg", "alert", "warn", "wrn"),
    *("e[00", "w[00", "e0000 ", "w0000 ", "f0000 ", "0 e ", "0 w ", "0 c ", "0\te ", "0\tw ", "0 # "),
    *('level":00', 'level": 00', '"s":"e"', '"s":"w"', '"s":"f"', "[e:00", "[w:00"),
)
"""Every error or warning line contains one of these, in the sense of ``word_search.Words``."""
_NAMES: Mapping[Level, str] = {
    "error": "error erro eror err critical crit crt fatal fata ftl severe panic pani dpanic emerg alert",
    "warning": "warning warn wrn",
    "other": "information info inf notice note ntc debug debg debu dbug dbg trace trce trac trc verbo fine",
}
_LEVELS: Mapping[str, Level] = {name: level for level, names in _NAMES.items() for name in names.split()}
_INITIALS: Mapping[str, Level] = {"E": "error", "F": "error", "C": "error", "W": "warning", "#": "warning"}
_PINO_WARNING, _PINO_ERROR = 40, 50
_LEVEL_KEYS = ("level", "lvl", "severity", "levelname", "log.level", "@level", "loglevel", "log_level", "l")
_MESSAGE_KEYS = ("msg", "message", "_msg", "@message", "event", "m", "err", "error")
_HEADER_CHARS = 200

_PAIR = re.compile(r'([\w@.-]+)=("(?:[^"\\]|\\.)*"?|\S*)\s*')
_JSON_PAIR = re.compile(r'"([\w@.]+)": ?("(?:[^"\\]|\\.)*"?|\d+)')
_INITIAL = re.compile(
    r"([DIWE])\[\d[^\]]*\] "  # CometBFT
    r"|([IWEF])\d{4,8} [\d:.]+ +\w+ \S+\] "  # glog
    r"|[\d/-]{8,10} [\d:.]{8,}\s([TDINWEC]) (?:\| )?"  # capnslog, Monero
    r"|\d+:[A-Z] \d\d \w{3} \d{4} [\d:.]+ ([#*.-]) "  # Redis
    r"|\[([EWIDS]):\d[^\]]*\] (?:\(\S*\) )?"  # the log files of bcoin and hsd
)
_LEVEL_NAME = re.compile(rf"(?<![\w./=-])(?:{'|'.join(_LEVELS)})(?![\w./=])", re.IGNORECASE)
_TIME = re.compile(r"\d:\d\d|\d{10}")
_HEADER_PART = re.compile(
    r"\[[^\]]*\]?|\([^)]*\)|<[^>]*>"  # a thread or a component
    r"|[^\s|]+(?= *(?:\||\t|- ))"  # a column
    r"|(?<!\S)\S*(?:[\d_]|\w[.:/-]\w)\S*"  # a time, or a logger's name
    r"|\b(?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec|Mon|Tue|Wed|Thu|Fri|Sat|Sun|[A-Z]{2,4})\b"
)
_PYTHON_LOGGER = re.compile(r":[\w.]+:(?!:)")
_CONTEXT = re.compile(
    r"(?:[\s\]:|>-]+"
    r"|\[[^\]]*\]|<[^>]*>|\(\S*\)(?=:?\s)"  # a time, a thread or a component
    r"|(?:[\w:]+\{[^}]*\}:)+"  # the spans of Rust's tracing
    r"|\d[\d:.,/TZ+-]*(?=\s)"
    r"|[\w/@$-]+(?:(?:\.|::)[\w/@$-]+)+(?::\d+)*(?::|\s+[:-])?\s"  # a source position, or a logger's name
    r"|[\w$-]+ +[|-] )*"
)


class Entry(NamedTuple):
    """A log line's level, and the text that follows the logger's own header."""

    level: Level
    message: str


def entry_of(line: str) -> Entry | None:
    """Parse a line without colour codes; return None if it has no level."""
    if line.startswith("{"):
        return _structured(_json_fields(line))
    if initial := _INITIAL.match(line):
        return Entry(_INITIALS.get(initial[initial.lastindex or 0], "other"), line[initial.end() :])
    if _PAIR.match(line) and (entry := _structured(_logfmt_fields(line))):
        return entry
    return _plain(line)


def _json_fields(line: str) -> Mapping[str, Any]:
    try:
        fields = json.loads(line)
    except (ValueError, RecursionError):  # a long line has been cut
        return _first_values(_JSON_PAIR.findall(line))
    nested = fields.get("fields")  # Rust's tracing keeps the message there
    return {
        key.lower(): value for key, value in {**(nested if type(nested) is dict else {}), **fields}.items()
    }


def _logfmt_fields(line: str) -> Mapping[str, Any]:
    return _first_values(_PAIR.findall(line))


def _first_values(pairs: list[tuple[str, str]]) -> Mapping[str, Any]:
    return {key.lower(): _unquoted(value) for key, value in reversed(pairs)}


def _unquoted(value: str) -> Any:
    try:
        return json.loads(value)
    except (ValueError, RecursionError):
        return value.strip('"')


def _structured(fields: Mapping[str, Any]) -> Entry | None:
    names = (str(fields[key]).strip().lower() for key in _LEVEL_KEYS if key in fields)
    level = next((_LEVELS[name] for name in names if name in _LEVELS), None)
    if level is None and isinstance(number := fields.get("level"), int):
        level = "error" if number >= _PINO_ERROR else "warning" if number >= _PINO_WARNING else "other"
    if level is None and "ctx" in fields and "s" in fields:  # MongoDB
        level = _INITIALS.get(str(fields["s"]), "other")
    if level is None:
        return None
    texts = (fields.get(key) for key in _MESSAGE_KEYS)
    return Entry(level, next((text for text in texts if text and isinstance(text, str)), ""))


def _plain(line: str) -> Entry | None:
    """Parse a line in which the level follows nothing but a header: times, threads and logger names."""
    for name in _LEVEL_NAME.finditer(line, 0, _HEADER_CHARS):
        header, rest = line[: name.start()], line[name.end() :]
        is_capitals = name[0].isupper()
        is_delimited = rest.startswith((":", "\t")) or rest.lstrip(" ").startswith(("]", "|"))
        words = len(re.findall(r"[^\W\d]+", _HEADER_PART.sub(" ", header)))
        # A logger's name may be a plain word. An indented line continues the line above it.
        allowed_words = is_capitals and _TIME.search(header) is not None
        if words > allowed_words or line.startswith(("\t", "  ")):
            return None
        if is_capitals or is_delimited:
            return Entry(_LEVELS[name[0].lower()], _message(header, rest))
    return None


def _message(header: str, rest: str) -> str:
    """Remove the logger's context from the text after the level."""
    if rest.startswith("\t"):  # zap's console: the message is the last column before the fields
        return next((column for column in reversed(rest.split("\t")) if not column.startswith("{")), "")
    if not header and (logger := _PYTHON_LOGGER.match(rest)):
        return rest[logger.end() :]
    context = _CONTEXT.match(rest)
    return rest[context.end() if context else 0 :] or rest
