"""Whether a selector that matches no series is a misspelling of one that the node exposes.

Client libraries omit a labelled metric until its first use, so a name cannot be validated in advance. A
misspelling gives a wrong result only while the intended series exists, and then that series is in the scrape.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import lru_cache
from itertools import zip_longest

FAMILY_SUFFIXES = ("_total", "_count", "_sum", "_bucket", "_info")
_MIN_EDITED_LENGTH = 5
"""Shorter words often differ in one letter by design: ``rx`` and ``tx``, ``GET`` and ``SET``."""


def family_of(name: str) -> str:
    """Return a metric name without the suffix that its type adds."""
    type_suffix = next((suffix for suffix in FAMILY_SUFFIXES if name.endswith(suffix)), "")
    return name.removesuffix(type_suffix)


@lru_cache(maxsize=1024)
def resembling_name(expected: str, exposed: frozenset[str]) -> str:
    """Return an exposed metric name of which ``expected`` may be a misspelling, or an empty string."""
    return next((name for name in sorted(exposed) if _names_resemble(expected, name)), "")


def labels_resemble(expected: Mapping[str, str], labels: Mapping[str, str]) -> bool:
    """Return whether a series' ``labels`` nearly match the ``expected`` labels of a selector.

    Each expected value may have a typing error. If the series lacks a label name, the value may appear under
    any other name.
    """
    return all(
        _is_typo(value, labels.get(key, ""))
        or (key not in labels and any(_is_typo(value, other) for other in labels.values()))
        for key, value in expected.items()
    )


def _names_resemble(expected: str, name: str) -> bool:
    """Return whether the metric name ``expected`` may be a misspelling of the exposed ``name``.

    A metric's family is its name without a suffix such as ``_total``.
    """
    expected_family, family = family_of(expected).lower(), family_of(name).lower()
    return (
        # One typing error: ``block_hieght`` for ``block_height``.
        _is_typo(expected_family, family)
        # A mistyped suffix: ``blocks_totl`` for ``blocks_total``.
        or any(_is_typo(expected, family + suffix) for suffix in FAMILY_SUFFIXES)
        # A missing prefix: ``block_height`` for ``chain_block_height``.
        or ("_" in expected and family.endswith(f"_{expected_family}"))
        # Another word order: ``height_block`` for ``block_height``.
        or sorted(expected_family.split("_")) == sorted(family.split("_"))
    )


def _is_typo(first: str, second: str) -> bool:
    """Return whether two strings are equal apart from case and one edit or transposition.

    Different numbers, such as status codes and versions, are no typing error.
    """
    first, second = first.lower(), second.lower()
    if first == second:
        return True
    if max(len(first), len(second)) < _MIN_EDITED_LENGTH or abs(len(first) - len(second)) > 1:
        return False
    # The strings differ only in their numbers.
    if re.sub(r"\d+", "0", first) == re.sub(r"\d+", "0", second):
        return False
    first_difference = next(
        position
        for position, (first_char, second_char) in enumerate(zip_longest(first, second))
        if first_char != second_char
    )
    first_rest, second_rest = first[first_difference:], second[first_difference:]
    is_inserted_or_replaced = first_rest[1:] in (second_rest, second_rest[1:])
    is_omitted = first_rest == second_rest[1:]
    swapped_pair = second_rest[:2][::-1]
    is_transposed = first_rest[:2] == swapped_pair and first_rest[2:] == second_rest[2:]
    return is_inserted_or_replaced or is_omitted or is_transposed
