"""Parsing of what a command-line client prints: JSON, possibly among log lines, or key-value lines."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from runner.observers.json_path import KeyValueLines, mentions, reads_list
from runner.observers.observer import InvalidResponse

_PAIR = re.compile(r"\s*([^:=\t]+?)\s*(?:[:=]|\t(?!\s*[:=]))\s*(.*?)\s*\Z")
_QUOTED = re.compile(r"""\A(?:"([^"]*)"|'([^']*)')[,;]?(?:\s*#.*)?\Z""")
_LOGFMT = re.compile(r"""(?<!\S)([\w.-]+)=("(?:\\.|[^"\\])*"|'[^']*'|.*?)[,;]?(?=\s{1,80}[\w.-]+=|\Z)""")
# In a sentence such as "leader not found", the first word must not become a key.
_SPACED = re.compile(r'([\w.-]+(?: [\w.-]+){0,5}?)(?: {2,}(.+)| ([\d.]+ (?:[kKMGT]i?B|m?s)|"[^"]*"|\S+))')
_JSON_START = re.compile(r'\{\s*["}]|\[\s*(?:[\[{"\]]|-?[\d.]+\s*[,\]])')
_LINE_END = re.compile(r"(?:[ \t\r]|\x1b\[[\d;]*m)*(?:\n|\Z)")
_MAX_JSON_ERRORS = 100
"""Each error costs a pass over the output."""


class _Document(NamedTuple):
    value: Any
    is_inline: bool
    """Whether it is only the end of one line, and so may be a key's value or a part of a log message."""


def parse_output(text: str, paths: Sequence[str] = ()) -> Any:
    """Parse a program's output. Raises InvalidResponse if it is empty.

    If it has both JSON and key-value lines, the JSON ``paths`` that will be read decide between them.
    """
    text = text.removeprefix("\ufeff").strip()
    if not text:
        raise InvalidResponse("the observer command printed nothing")
    try:
        return json.loads(text)
    except ValueError, RecursionError:
        pass
    lines = [line.strip() for line in text.splitlines()]
    pairs = {pair[1]: pair[2] for line in lines if not _is_logfmt(line) and (pair := _PAIR.match(line))}
    documents = _documents(text)
    response = next((one.value for one in reversed(documents) if not one.is_inline), None)
    if _is_read(response, paths):
        return response
    # A nested path, such as info.height, does not read the log line "info: starting".
    unnested = [re.sub(r"\w+(?:\.\w+)+", "", path) for path in paths]
    if {".", *pairs}.isdisjoint(paths) and not _is_any_mentioned(pairs, unnested):
        if response is not None:
            return response
        if documents and (not paths or _is_read(documents[-1].value, paths)):
            return documents[-1].value
    pairs = _unambiguous(pair for line in lines for pair in _spaced_pairs(line)) | pairs
    return KeyValueLines({key: _QUOTED.sub(r"\1\2", value) for key, value in pairs.items()}, whole=text)


def _is_any_mentioned(keys: Iterable[str], paths: Sequence[str]) -> bool:
    return any(key in path and mentions(path, key) for key in keys for path in paths)


def _is_read(document: Any, paths: Sequence[str]) -> bool:
    if isinstance(document, list):
        return any(map(reads_list, paths))
    return _is_any_mentioned(document or (), paths)


def _is_logfmt(line: str) -> bool:
    return _LOGFMT.match(line) is not None and len(_LOGFMT.findall(line)) > 1


def _unambiguous(pairs: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Leave out the keys with several values, as in a listing with one line per peer."""
    distinct = dict.fromkeys(pairs)
    counts = Counter(key for key, _ in distinct)
    return {key: value for key, value in distinct if counts[key] == 1}


def _spaced_pairs(line: str) -> Iterator[tuple[str, str]]:
    """Yield the pairs of ``height 5``, or of ``INFO status height=5``."""
    yield from _LOGFMT.findall(line)
    if pair := _SPACED.fullmatch(line):
        yield pair[1], pair[2] or pair[3]


def _documents(text: str) -> list[_Document]:
    """Find the JSON objects and lists that end a line, except log records and parts of broken JSON."""
    documents: list[_Document] = []
    position = errors = 0
    while opening := _JSON_START.search(text, position):
        start = opening.start()
        try:
            value, position = json.JSONDecoder().raw_decode(text, start)
        except json.JSONDecodeError as error:
            documents, errors, position = [], errors + 1, text.find("\n", start)
            if position < error.pos or errors > _MAX_JSON_ERRORS:
                return []
        except ValueError, RecursionError:
            return []
        else:
            if _LINE_END.match(text, position) and not _is_log_record(value):
                prefix = text[text.rfind("\n", 0, start) + 1 : start].strip()
                documents.append(_Document(value, bool(prefix) and "\n" not in text[start:position]))
    return documents


def _is_log_record(value: Any) -> bool:
    keys = {key.lstrip("@_") for key in value} if isinstance(value, dict) else set()
    return bool(keys & {"level", "lvl", "severity"} and keys & {"msg", "message", "fields"})
