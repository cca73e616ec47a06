"""Spelling and abbreviation of hashes and other compared values."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from itertools import groupby, zip_longest
from sys import intern
from typing import Any

from faults import fact_sets
from runner.evidence.findings.share import names
from runner.records.cause import Observation, observations

SHOWN_CHARS = 8
_NUMBER_OR_NAME = re.compile(r"[1-9]\d{,19}|(?=.*[-_.: ]).{,40}|(?!0[xX])(?=.*[g-zG-Z]).{,20}")
_HEXADECIMAL = re.compile(r"0[xX](?P<after_0x>[0-9a-fA-F]+)|(?P<bare>[0-9a-fA-F]{8,})")


@lru_cache(maxsize=4096)
def canonical(digest: str) -> str:
    """Return a hash in the form that is compared: if hexadecimal, in lower case and without ``0x``.

    The result is interned because most nodes report the same hashes.
    """
    match = _HEXADECIMAL.fullmatch(digest)
    if not match:
        return intern(digest)
    return intern((match["after_0x"] or match["bare"]).lower())


def short(value: Any, others: Iterable[Any] = ()) -> str:
    """Abbreviate a hash for a message, but keep enough of it to tell it apart from ``others``.

    The first ``SHOWN_CHARS`` characters are always shown. If another hash starts in the same way, the
    characters around the first difference are shown too. A value that is a set is described by its size.
    """
    if (items := fact_sets.members(value)) is not None:
        return f"a set of {len(items)}"
    text = str(value)
    if _NUMBER_OR_NAME.fullmatch(text):
        return text
    shown_indexes = set(range(SHOWN_CHARS))
    for other in map(str, others):
        if other != text and other[:SHOWN_CHARS] == text[:SHOWN_CHARS]:
            first_difference = next(i for i, (a, b) in enumerate(zip_longest(text, other)) if a != b)
            shown_indexes.update(
                range(first_difference - SHOWN_CHARS // 2, first_difference + SHOWN_CHARS // 2)
            )
    # Replace each run of hidden characters by one ellipsis.
    parts = []
    for is_shown, indexes in groupby(range(len(text)), key=lambda index: index in shown_indexes):
        parts.append("".join(text[i] for i in indexes) if is_shown else "…")
    return "".join(parts)


def contrast(value: str, common: str, *others: str) -> str:
    """Abbreviate a hash or a set, so that it can be told apart from ``common`` and ``others``.

    ``common`` is the most common value among the nodes. For a set, the text adds how the two differ.
    """
    difference, text = fact_sets.difference(value, common), short(value, (common, *others))
    return f"{text} {difference}" if difference else text


def describe_values(values: Mapping[str, str]) -> str:
    """Format values as ``n1, n2 have 3fa2…; n5 has 91bc…``, the most frequent first."""
    groups: dict[str, list[str]] = {}
    for node, value in values.items():
        groups.setdefault(value, []).append(node)
    ranked = sorted(groups, key=lambda value: -len(groups[value]))
    shown_values = ranked[:3]
    parts = []
    for value in shown_values:
        nodes = groups[value]
        verb = "has" if len(nodes) == 1 else "have"
        parts.append(f"{names(nodes, 5)} {verb} {contrast(value, *shown_values)}")
    if len(ranked) > 3:
        parts.append(f"{len(ranked) - 3} more values")
    return "; ".join(parts)


def sides_at(height: int, hashes: Mapping[str, tuple[str, ...]]) -> tuple[Observation, ...]:
    """Group the nodes by the hashes that each reported for a height, in the order of its reports."""
    sequences = dict.fromkeys(hashes.values())
    first = [digest for sequence in sequences for digest in sequence][:4]
    texts = {
        own: ", then ".join(short(digest, first).removesuffix("…") for digest in own) for own in sequences
    }
    return observations({node: texts[own] for node, own in hashes.items()}, height)
