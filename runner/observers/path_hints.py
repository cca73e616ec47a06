"""Explains why a response yields no value for a fact, and suggests the nearest path that it has. Pure."""

from __future__ import annotations

import json
import re
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from difflib import SequenceMatcher
from itertools import islice
from typing import Any

from runner.observers import facts
from runner.observers.json_path import find
from runner.observers.peer_lists import PREFIX

_MAX_PATHS = 2000
_MIN_SIMILARITY = 0.55


def explain_missing(document: Any, name: str, definition: Any, height: int | None = None) -> tuple[str, str]:
    """Explain to the user why a fact could not be read from a node's JSON response, ``document``.

    Return (reason, suggested path). The suggestion is a similar path that the response does have, or empty.
    An example is ("the response has no 'result.heigth'", "result.height").

    ``name`` and ``definition`` are the fact's entry in the observer's ``facts``. ``height`` is the queried
    block height, if any.
    """
    paths = list(facts.json_paths({name: definition}))
    wants_list = _needs_collection(name, definition)
    if isinstance(definition, Mapping) and "each" in definition:
        # The fact is a list of blocks: ``each`` is the list's path, and ``point`` is read from each item.
        # If the list has items, examine the first one. Otherwise the list's own path is the problem.
        items = find(document, definition["each"], height)
        if items and isinstance(items, list):
            return explain_missing(items[0], name, definition["point"], height)
        paths = [definition["each"]]
    present = dict(islice(_walk(document), _MAX_PATHS))  # the document's paths, with their values
    # Suggest only paths whose value has a suitable type.
    value_types = (list, dict) if wants_list else (str, int, float)
    candidates = [path for path, value in present.items() if isinstance(value, value_types)]
    for path in paths:
        value = find(document, path, height)
        if value is None and path in present:
            return f"'{path}' is null", ""
        if value is None:
            return f"the response has no '{path}'", nearest(path, candidates) or nearest(name, candidates)
        if isinstance(value, dict) and not wants_list:
            nested_paths = [candidate for candidate in candidates if candidate.startswith(f"{path}.")]
            return f"'{path}' is a mapping, not a single value", nearest(name, nested_paths)
    # Every path has a value, so return the reason why the value could not be converted.
    return facts.read(document, {name: definition}, height).problem, ""


def _needs_collection(name: str, definition: Any) -> bool:
    """Return whether a fact is read from a list or mapping, rather than from a single value."""
    if name.startswith(PREFIX):  # a peer list
        return True
    # A mapping defines a set or a list of blocks, unless it is the negation (``not``) of a single value.
    return isinstance(definition, Mapping) and "not" not in definition


def nearest_series(selector: str, metrics: str) -> str:
    """Suggest a replacement for a metric ``selector`` that matched nothing; return "" if none is similar.

    ``metrics`` is the response in Prometheus text format. The result is the first series of the metric with
    the most similar name, such as ``chain_head{network="main"}``.
    """
    # Each series is (metric name, labels in braces or an empty string).
    series = re.findall(r"^([a-zA-Z_:][\w:]*)(\{.*\}|)\s", metrics, re.MULTILINE)
    labels_by_name = dict(reversed(series))  # reversed, so that each metric's first series wins
    wanted_name = re.split(r"[{.]", selector)[0]  # the metric name ends at the first brace or dot
    name = nearest(wanted_name, islice(labels_by_name, _MAX_PATHS))
    return name + labels_by_name[name] if name else ""


def nearest(wanted: str, paths: Iterable[str]) -> str:
    """Return the path most similar to ``wanted``, or an empty string. The last segment counts most."""
    score, best = max(((_similarity(wanted, path), path) for path in paths), default=(0.0, ""))
    return best if score >= _MIN_SIMILARITY else ""


def _similarity(expected: str, path: str) -> float:
    """Score the similarity of two paths from 0 to 1: 75% by their last segments, 25% by their whole text."""
    # Ignore case and all punctuation except dots, and limit the length.
    expected_text, path_text = (re.sub(r"[^a-z0-9.]", "", text[-200:].lower()) for text in (expected, path))
    last_segments = [text.rpartition(".")[2] for text in (expected_text, path_text)]
    shorter, longer = sorted(last_segments, key=len)
    last_segment_score = SequenceMatcher(None, shorter, longer).ratio()
    if len(shorter) > 3 and shorter in longer:  # as with "height" and "blockheight"
        last_segment_score = max(last_segment_score, 0.8)
    whole_path_score = SequenceMatcher(None, expected_text, path_text).ratio()
    return 0.75 * last_segment_score + 0.25 * whole_path_score


def _walk(document: Any) -> Iterator[tuple[str, Any]]:
    """Yield each JSON path in a document with its value, breadth first. Only item 0 of a list is visited."""
    queue = deque([("", document)])
    while queue:
        path, value = queue.popleft()
        yield path or ".", value
        if isinstance(value, dict):
            for key, inner in value.items():
                step = key if re.fullmatch(r"[A-Za-z_]\w*", key, re.ASCII) else json.dumps(key)
                queue.append((f"{path}.{step}" if path else step, inner))
        elif isinstance(value, list) and value:
            queue.append((f"{path}[0]", value[0]))
