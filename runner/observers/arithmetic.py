"""Arithmetic on JSON paths, such as ``(layer - height) * 12``, which JMESPath lacks.

Operators need a space on each side, because keys may contain ``-``, ``/`` and ``*``.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

from faults.bounds import VERSION, compare
from faults.field_names import names_version
from faults.fields import Bound

_OPERATORS: dict[str, Callable[[Any, Any], Any]] = {
    "+": operator.add,
    "-": operator.sub,
    "*": operator.mul,
    "/": lambda a, b: a / b if a % b else a // b,  # an exact quotient of large integers stays exact
    "%": operator.mod,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
    "==": operator.eq,
    "!=": operator.ne,
}
_COMPARISON = re.compile(r"[<>]=?|[=!]=")
_BY_PRECEDENCE = (_COMPARISON, re.compile(r"(?<= )[-+](?= )"), re.compile(r"(?<= )[*/%](?= )"))
_QUOTED = re.compile(r"""(['"`])(?:\\.|(?!\1)[^\\])*\1""")
_NUMBER = re.compile(r"-?[0-9]{1,80}(\.[0-9]+)?([eE][-+]?[0-9]+)?")
_HEX = re.compile(r"0[xX][0-9a-fA-F]{1,64}")
MAX_LENGTH = 500
"""The longest expression in characters, which bounds the parser's recursion."""


@dataclass(frozen=True)
class Operation:
    """A binary operation. An operand is an operation, a constant or a JSON path."""

    symbol: str
    left: Term
    right: Term
    texts: tuple[str, str] = field(default=("", ""), compare=False)
    """The operands as written, because the version 1.10 is not the number 1.1."""


Term = Operation | int | float | str


@lru_cache(maxsize=1024)
def parse(text: str) -> Operation | None:
    """Parse an expression; return None if it contains no arithmetic or is too long.

    Comparisons without a bare number are no arithmetic, because JMESPath evaluates them.
    """
    term = _parse_term(text) if len(text) <= MAX_LENGTH else text
    has_arithmetic = any(
        not _COMPARISON.match(part.symbol) if isinstance(part, Operation) else not isinstance(part, str)
        for part in terms(term)
    )
    return term if has_arithmetic and isinstance(term, Operation) else None


def terms(term: Term) -> Iterator[Term]:
    """Yield a term and all terms inside it."""
    yield term
    if isinstance(term, Operation):
        yield from terms(term.left)
        yield from terms(term.right)


def evaluate(term: Term, find: Callable[[str], Any]) -> Any:
    """Compute a term; return None if an operand is not a number or a divisor is zero.

    ``find`` returns the value at a JSON path, for the operands that are paths.
    """
    if not isinstance(term, Operation):
        return to_number(find(term)) if isinstance(term, str) else term
    if _COMPARISON.match(term.symbol) and any(map(names_version, term.texts)):
        sides = zip((term.left, term.right), term.texts, strict=True)
        operands = [find(text) if isinstance(side, str) else text for side, text in sides]
        if are_versions(operands):
            return compare_versions(term.symbol, *operands)
    left, right = evaluate(term.left, find), evaluate(term.right, find)
    if left is None or right is None:
        return None
    try:
        result = _OPERATORS[term.symbol](left, right)
    except ArithmeticError:
        return None
    return int(result) if isinstance(result, float) and result.is_integer() else result


def are_versions(operands: Sequence[Any]) -> bool:
    """Return whether all operands are texts in the form of a version."""
    return all(isinstance(one, str) and VERSION.fullmatch(one) for one in operands)


def compare_versions(symbol: Any, left: str, right: str) -> bool:
    """Apply a comparison operator to two versions."""
    return compare(Bound("version", symbol, right), left, {}).holds


def to_number(value: Any) -> int | float | None:
    """Convert an operand to a number, or return None if it has no numeric value.

    A block ``[height, hash]`` gives its height, and any other list its length. Decimal and hexadecimal text
    is parsed. A boolean is not a number.
    """
    if isinstance(value, list):
        is_block = [type(item) for item in value] == [int, str]
        return value[0] if is_block else len(value)
    if not isinstance(value, str):
        return value if type(value) in (int, float) else None
    if match := _NUMBER.fullmatch(value):
        has_fraction_or_exponent = any(match.groups())
        return float(value) if has_fraction_or_exponent else int(value)
    return int(value, 16) if _HEX.fullmatch(value) else None


def _parse_term(text: str) -> Term:
    """Parse a term by splitting it at the last top-level operator of the lowest precedence."""
    text = text.strip()
    top_level = _mask_nested(text)
    if "|" in top_level or "&" in top_level:  # these bind more loosely, so the whole text is JMESPath
        return text
    for pattern in _BY_PRECEDENCE:
        if matches := list(pattern.finditer(top_level)):
            last = matches[-1]
            left, right = text[: last.start()].strip(), text[last.end() :].strip()
            return Operation(last[0], _parse_term(left), _parse_term(right), (left, right))
    # The whole term is in parentheses, whose contents were masked with underscores.
    if re.fullmatch(r"\(_+\)", top_level):
        return _parse_term(text[1:-1])
    number = to_number(text)
    return text if number is None else number


def _mask_nested(text: str) -> str:
    """Replace each character inside quotes and brackets with ``_``."""
    masked, depth = [], 0
    for character in _QUOTED.sub(lambda quoted: "_" * len(quoted[0]), text):
        if character in ")]}":
            depth -= 1
        masked.append("_" if depth else character)
        if character in "([{":
            depth += 1
    return "".join(masked)
