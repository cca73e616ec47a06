"""What a scenario shows about the types of its facts, so that ``check`` can refuse a mistyped bound."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any, Literal, NamedTuple

from faults.bounds import Incomparable, compare, threshold
from faults.field_names import names_version
from faults.fields import NUMBER, Bound, Relative, parse_bound
from runner.evidence.observed import builtin_facts
from runner.observers.facts import AGE, is_declared_timestamp, points_of
from runner.scenario.model import Observe


class FactType(NamedTuple):
    """``kind`` is empty if only the node's response shows it. ``unit`` is empty if it is unknown."""

    kind: Literal["", "number", "count", "boolean", "point"] = ""
    unit: str = ""


TIME_FACTS = frozenset({"clock_error", "finality_age"})
COUNT_FACTS = frozenset(
    {"height", "lag", "peers", "restarts", "fork_depth", "reorg_depth"}
    | {"degree", "components", "diameter", "edge_connectivity"}
)
_EXAMPLES: Mapping[str, tuple[Any, str]] = {
    "number": (1, "a number"),
    "count": (2, "a number"),
    "boolean": (True, "true or false"),
    "point": ([2, "a"], "a height, or with '==' a hash"),
}
"""A value of each kind, and what to compare that kind with."""
_BASE_UNITS = {"s": "s", "second": "s", "seconds": "s", "byte": "bytes", "bytes": "bytes"}
_SUFFIX = re.compile(r"_(bytes|seconds|(?:milli|micro|nano)seconds|[mun]s|[kmgt]i?b)(?:_total|_sum)?(?:\{|$)")
_LIKE_A_NUMBER = re.compile(rf"[-+]?(?:(?:{NUMBER} ?(?:[^\W\d]|[%/])+)+|\d{{1,3}}(?:,\d{{3}})+)")


def types_of(queries: Iterable[Observe]) -> dict[str, FactType]:
    """Return the type of each fact on which all its queries agree."""
    found: dict[str, set[FactType]] = {}
    for query in queries:
        for fact in query.facts:
            found.setdefault(fact, set()).add(_type_in(query, fact))
    return {fact: types.pop() for fact, types in found.items() if len(types) == 1}


def _type_in(query: Observe, fact: str) -> FactType:
    definition = query.facts[fact]
    if fact in points_of(query.facts):
        return FactType("point")
    if isinstance(definition, Mapping):
        return FactType("count" if definition.get("set") else "boolean")
    if fact.endswith(AGE) and (fact not in query.units or is_declared_timestamp(fact, query.units[fact])):
        return FactType("number", "s")
    if query.prometheus and re.match(r"\s*absent\s*\(", definition):
        return FactType("boolean")
    if query.prometheus:
        definition = re.sub(r"\s*(\|\||\bor\s)[^}]*$", "", definition)  # without its default
    is_sample = bool(query.prometheus) and not re.search(r"\.\w+\s*$", definition)
    suffix = _SUFFIX.search(fact) or (_SUFFIX.search(definition) if is_sample else None)
    unit = query.units.get(fact) or (suffix[1] if suffix else "")
    return FactType("number" if is_sample else "", _BASE_UNITS.get(unit, unit))


def type_error(bound: Bound, types: Mapping[str, FactType], units: Mapping[str, float]) -> str:
    """Return why a bound can never be compared with its fact, with a remedy; otherwise an empty string."""
    fact, op, value = bound.fact, bound.op, bound.value
    if op is None:
        return ""
    if isinstance(value, Relative):
        return _relative_error(bound, value, types, units)
    if not {fact, *types}.isdisjoint(re.findall(r"(?: and | or |&&|\|\|) *(\w+) *[<>=!]", str(value))):
        return f"'{bound}' joins comparisons: derive one fact from them in 'observe', and use that"
    is_numeric = op not in ("==", "!=") or fact in COUNT_FACTS or types.get(fact, FactType()).kind == "number"
    if is_numeric and isinstance(value, str) and re.search(r"\b(before|baseline)\b|% +of\b", value):
        return f"'{value}' is not a valid relative limit: write '100% of before' or 'before + 10'"
    try:
        number = threshold(bound, units)
    except KeyError:  # an unknown protocol unit has its own error
        return ""
    if fact in TIME_FACTS and (number is None or number.unit != "s"):
        return f"'{fact}' is a duration: compare it with a duration, such as '{fact} {op} 50ms'"
    if fact in COUNT_FACTS and (number is None or number.unit):
        return (
            f"'{fact}' is a number and cannot be compared with '{value}': write, for example, '{fact} {op} 3'"
        )
    kind, unit = types.get(fact, FactType())
    if number is None and _LIKE_A_NUMBER.fullmatch(str(value)) and not names_version(fact):
        is_text = op in ("==", "!=") and kind in ("", "point")
        if not is_text:
            return (
                f"'{value}' is not a number: write a size (512MiB, 1.5GB), a duration (200ms, 2m), "
                f"or a plain number in the unit in which the nodes report '{fact}'"
                + (f"; for a relative limit, write '{value} of before'" if str(value).endswith("%") else "")
            )
    if number and number.unit and unit not in ("", number.unit):
        return f"'{fact}' is in the unit '{unit}', and '{value}' is not: write a plain number in that unit"
    if kind:
        example, counterpart = _EXAMPLES[kind]
        try:
            compare(bound, example, units)
        except Incomparable:
            return f"'{fact}' is a {kind}, and '{value}' is not: compare it with {counterpart}"
    return ""


def _relative_error(
    bound: Bound, relative: Relative, types: Mapping[str, FactType], units: Mapping[str, float]
) -> str:
    fact = bound.fact
    if fact == "version" or types.get(fact, FactType()).kind == "boolean":
        return (
            f"'{fact}' is not a number, so it has no baseline: to keep its value, use {{unchanged: {fact}}}"
        )
    if relative.offset is None:
        return ""
    offset = Bound(fact, "<=", relative.offset)
    if isinstance(relative.offset, str) and threshold(offset, units) is None:
        offsets = ("10", "64MiB", "50ms")
        valid = [one for one in offsets if not type_error(parse_bound(f"{fact} <= {one}"), types, units)]
        examples = "".join(f"'before + {one}' or " for one in valid[:2])
        return f"'{relative.offset}' is not a number: write {examples}'110% of before'"
    return type_error(offset, types, units)


def builtin_types(facts: frozenset[str] | None) -> dict[str, FactType]:
    """Return the types of the unreserved built-in facts, except those that the observed ``facts`` replace."""
    if facts is None:
        return {fact: FactType() for fact in builtin_facts.UNITS}
    return {
        fact: FactType("number", unit)
        for fact, unit in builtin_facts.UNITS.items()
        if fact not in facts and (fact != builtin_facts.FINALITY_LAG or "lag" in facts)
    }
