"""Scenario value types: durations, times, amounts, bounds, ranges and target fields.

Each syntax has a parser and a regular expression for the JSON Schema. ``str`` formats a value as scenario
text. This module is independent of the network: callers supply protocol units and convert amounts to counts.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from difflib import get_close_matches
from typing import Annotated, Any, Literal

from pydantic import (
    BaseModel,
    BeforeValidator,
    ConfigDict,
    GetCoreSchemaHandler,
    GetJsonSchemaHandler,
    WithJsonSchema,
)
from pydantic.json_schema import JsonSchemaValue
from pydantic_core import CoreSchema, PydanticCustomError, core_schema

NAME = r"[a-z][a-z0-9_-]*"
NUMBER = r"\d+(?:\.\d+)?"
CLOCK_UNITS: Mapping[str, float] = {"ms": 1e-3, "s": 1.0, "m": 60.0, "h": 3600.0}
SPELLED_OUT_UNITS = r"secs?|seconds?|mins?|minutes?|hours?|hrs?|millis|milliseconds?|msecs?"
"""Spelled-out time units, which are rejected with a hint."""

DURATION = rf"{NUMBER}(?:ms|s|m|h| ?[a-z][a-z_]+)"
MOMENT = (
    rf"(?:{DURATION}|(?:next [a-z]+|[a-z]+ \d+|end of {NAME}(?:\.\d+)?|{NAME}(?:\.\d+)?)"
    rf"(?: [+-] {DURATION})?)"
)
_ANY_AMOUNT = r"any [1-9][0-9]{0,5}%?"
_ANY_F = "any f"
AMOUNT = rf"(?:\d+|{NUMBER}%|minority|majority|f|f\+1|rest)"
BOUND = r"[a-z][a-z0-9_]*(?: *(?:>=|<=|==|!=|>|<) *[^\s<>=!].*)?"


def problem(code: str, message: str, **context: Any) -> PydanticCustomError:
    """Create a validation error. The message should state the expected value."""
    return PydanticCustomError(code, message, context)


def unknown_key(key: str, known: list[str]) -> PydanticCustomError:
    """Create a validation error that is reported at ``key``, with the closest of the ``known`` keys."""
    return problem(key, "unknown key '{key}'", key=key, known_keys=known)


@dataclass(frozen=True)
class Duration:
    """A duration in ms, s, m, h, or a protocol unit such as ``layer``."""

    value: float
    unit: str = "s"

    @property
    def is_protocol(self) -> bool:
        """Whether the unit belongs to the network's protocol."""
        return self.unit not in CLOCK_UNITS

    def seconds(self, units: Mapping[str, float] | None = None) -> float:
        """Convert to seconds, using ``units`` for the length in seconds of each protocol unit.

        Raises KeyError with the name of an unknown unit.
        """
        if self.unit in CLOCK_UNITS:
            return self.value * CLOCK_UNITS[self.unit]
        unit_lengths_s = units or {}
        for name in (self.unit, self.unit.removesuffix("s")):
            if name in unit_lengths_s:
                return self.value * unit_lengths_s[name]
        raise KeyError(self.unit)

    def __str__(self) -> str:
        number = f"{self.value:.12g}"
        return f"{number} {self.unit}" if self.is_protocol else f"{number}{self.unit}"


@dataclass(frozen=True)
class Moment:
    """A time on the timeline: an anchor and a signed offset.

    ``anchor`` is ``steady`` (t = 0), ``start`` or ``end`` (of step ``name``), ``next`` (boundary of unit
    ``name``) or ``nth`` (boundary ``number`` of unit ``name``).
    """

    anchor: Literal["steady", "start", "end", "next", "nth"]
    name: str = ""
    number: int = 0
    plus: Duration = Duration(0)
    sign: Literal[1, -1] = 1

    def __str__(self) -> str:
        """Format the time in scenario syntax, such as ``10s`` or ``end of split + 5s``."""
        if self.anchor == "steady":
            return str(self.plus)
        anchor_texts = {"start": self.name, "end": f"end of {self.name}", "next": f"next {self.name}"}
        base = anchor_texts.get(self.anchor, f"{self.name} {self.number}")  # the default is for ``nth``
        if not self.plus.value:
            return base
        return f"{base} {'+' if self.sign > 0 else '-'} {self.plus}"


@dataclass(frozen=True)
class Amount:
    """A number of nodes: a count, a percentage, or a keyword that depends on the set size or quorum."""

    kind: Literal["count", "percent", "minority", "majority", "f", "f+1", "rest"]
    value: float = 0

    def __str__(self) -> str:
        if self.kind == "count":
            return f"{self.value:g}"
        return f"{self.value:g}%" if self.kind == "percent" else self.kind


class AnyAmount(Amount):
    """An amount that rounds up, may cover all nodes, and ignores overlapping steps."""

    def __str__(self) -> str:
        return f"any {super().__str__()}"


Operator = Literal[">", ">=", "<", "<=", "==", "!="]


@dataclass(frozen=True)
class Relative:
    """A limit that depends on the value before the first fault, such as ``150% of before + 10``."""

    text: str
    percent: float = 100.0
    offset: int | float | str | Duration | None = None
    sign: int = 1

    def __str__(self) -> str:
        return self.text


@dataclass(frozen=True)
class Bound:
    """A comparison ``fact op value``. With ``op`` None, it tests whether the fact is true."""

    fact: str
    op: Operator | None = None
    value: int | float | str | Duration | Relative | None = None
    negated: bool = False

    def __str__(self) -> str:
        text = self.fact if self.op is None else f"{self.fact} {self.op} {self.value}"
        return f"not {text}" if self.negated else text


@dataclass(frozen=True)
class Range:
    """A uniform distribution from ``low`` to ``high``, in the quantity's base unit."""

    low: float
    high: float

    @property
    def is_fixed(self) -> bool:
        """Whether the range is a single value."""
        return self.low == self.high


def parse_duration(value: Any) -> Duration:
    """Parse ``500ms``, ``10s``, ``2m``, ``1h`` or ``2 layers``, or raise a validation error."""
    if isinstance(value, Duration):
        return value
    if isinstance(value, str):
        if match := re.fullmatch(rf"({NUMBER})(ms|s|m|h)", value):
            return Duration(float(match[1]), match[2])
        # After a space comes a protocol unit. Clock units there ("10 seconds", "10 s") are errors.
        match = re.fullmatch(rf"({NUMBER}) ([a-z][a-z_]*)", value)
        if match is not None and not re.fullmatch(SPELLED_OUT_UNITS, match[2]):
            number, unit = match[1], match[2]
            if unit in {"block", "blocks", "height", "heights"}:
                raise problem(
                    "counted",
                    "{v} counts blocks, which would never elapse on a halted chain: write a duration, or "
                    "'until: height >= N' together with 'for'",
                    v=repr(value),
                )
            if unit not in {"ms", "s", "m", "h"}:
                return Duration(float(number), unit)
    raise problem(
        "duration",
        "{v} is not a duration: write 500ms, 10s, 2m, 1h or protocol time such as '2 layers'{hint}",
        v=format_value(value),
        hint=_duration_hint(value),
    )


def _duration_hint(value: Any) -> str:
    """Suggest a duration for a bare number or a spelled-out unit; return "" for any other value."""
    if isinstance(value, int | float) and not isinstance(value, bool) and re.fullmatch(NUMBER, f"{value:g}"):
        return f" (did you mean {value:g}s?)"
    if isinstance(value, str) and (match := re.fullmatch(rf"({NUMBER}) ?({SPELLED_OUT_UNITS})", value)):
        number, unit = match[1], match[2]
        short_unit = "ms" if unit.startswith(("milli", "ms")) else unit[0]
        return f" (did you mean {number}{short_unit}?)"
    return ""


def parse_moment(value: Any) -> Moment:
    """Parse a duration since the steady state, or an anchor with an optional ± duration.

    The anchors are ``STEP``, ``end of STEP``, ``next epoch`` and ``epoch 3``.
    """
    if isinstance(value, Moment):
        return value
    if isinstance(value, str):
        offset_match = re.fullmatch(rf"(.+?) ([+-]) ({NUMBER}(?:ms|s|m|h| [a-z][a-z_]*))", value)
        if offset_match:
            anchor, sign, offset_text = offset_match.groups()
            offset = parse_duration(offset_text)
        else:
            anchor, sign, offset = value, "+", Duration(0)
        direction: Literal[1, -1] = 1 if sign == "+" else -1
        if anchor_match := re.fullmatch(rf"end of ({NAME}(?:\.\d+)?)", anchor):
            return Moment("end", anchor_match[1], plus=offset, sign=direction)
        if anchor_match := re.fullmatch(r"next ([a-z]+)", anchor):
            return Moment("next", anchor_match[1], plus=offset, sign=direction)
        if anchor_match := re.fullmatch(r"([a-z]+) (\d+)", anchor):
            return Moment("nth", anchor_match[1], int(anchor_match[2]), plus=offset, sign=direction)
        if re.fullmatch(rf"{NAME}(?:\.\d+)?", anchor):
            return Moment("start", anchor, plus=offset, sign=direction)
        if offset_match is None and re.match(r"\d", anchor):
            return Moment("steady", plus=parse_duration(anchor))
    elif isinstance(value, int | float) and not isinstance(value, bool):
        return Moment("steady", plus=parse_duration(value))
    raise problem(
        "moment",
        "{v} is not a valid start time: write 10s (since the steady state), split + 5s, end of split + "
        "10s, next epoch or epoch 3",
        v=format_value(value),
    )


def _parse_pick(value: Any) -> Amount:
    if value == _ANY_F:
        return AnyAmount("f")
    if not (isinstance(value, str) and re.fullmatch(_ANY_AMOUNT, value)):
        return parse_amount(value)
    text = value.removeprefix("any ")
    amount = parse_amount(text if text.endswith("%") else int(text))
    return AnyAmount(amount.kind, amount.value)


def parse_amount(value: Any) -> Amount:
    """Parse ``3``, ``30%``, ``minority``, ``majority``, ``f``, ``f+1`` or (for sides) ``rest``."""
    if isinstance(value, Amount):
        return value
    if isinstance(value, int) and not isinstance(value, bool) and value >= 0:
        return Amount("count", value)
    if isinstance(value, str):
        if match := re.fullmatch(rf"({NUMBER})%", value):
            if float(match[1]) > 100:
                raise problem("amount", "the amount {v} exceeds 100% of the nodes", v=repr(value))
            return Amount("percent", float(match[1]))
        if value in ("minority", "majority", "f", "f+1", "rest"):
            return Amount(value)  # type: ignore[arg-type]
    raise problem(
        "amount", "{v} is not an amount: write 3, 30%, minority, majority, f or f+1", v=format_value(value)
    )


def parse_bound(value: Any) -> Bound:
    """Read ``height >= 100``, ``finality_age > 10m``, ``synced``, ``{not: synced}``."""
    if isinstance(value, Bound):
        return value
    if isinstance(value, dict) and list(value) == ["not"]:
        inner = parse_bound(value["not"])
        return Bound(inner.fact, inner.op, inner.value, not inner.negated)
    if isinstance(value, dict) and get_close_matches("not", list(map(str, value)), cutoff=0.65):
        raise unknown_key(next(str(key) for key in value if key != "not"), ["not"])
    if isinstance(value, str):
        if match := re.fullmatch(r"([a-z][a-z0-9_]*) *(>=|<=|==|!=|>|<) *([^\s<>=!].*)", value):
            text = match[3].strip()
            is_text = text == "before" and match[2] in ("==", "!=")
            limit = (None if is_text else _parse_relative(text)) or _parse_bound_value(text)
            return Bound(match[1], match[2], limit)  # type: ignore[arg-type]
        if re.fullmatch(r"[a-z][a-z0-9_]*", value):
            return Bound(value)
        if match := re.fullmatch(r"([a-z][a-z0-9_]*) *= *([^\s<>=!].*)", value):
            raise problem(
                "bound",
                "{v} is not a valid comparison: test equality with '==', as in {fixed}",
                v=format_value(value),
                fixed=format_value(f"{match[1]} == {match[2]}"),
            )
    raise problem(
        "bound",
        "{v} is not a valid comparison: write 'height >= 100', 'finality_age > 10m' or the name of a "
        "boolean fact{hint}",
        v=format_value(value),
        hint="; to join several, derive one fact in 'observe'" if re.search(" and | or ", str(value)) else "",
    )


def _parse_relative(text: str) -> Relative | None:
    """Parse ``before``, ``150% of before``, ``2x before`` or ``before * 2``, with an optional ± offset."""
    match = re.fullmatch(
        rf"(?:(?P<percent>{NUMBER}) ?% +of +before|(?P<times>{NUMBER}) *[x*] *before"
        rf"|before(?: *\* *(?P<by>{NUMBER}))?)(?: *(?P<sign>[-+]) *(?P<offset>\d.*))?",
        text,
    )
    if match is None:
        return None
    percent = float(match["percent"] or f"{match['times'] or match['by'] or 1}e2")
    offset = _parse_bound_value(match["offset"]) if match["offset"] else None
    return Relative(text, percent, offset, -1 if match["sign"] == "-" else 1)


def _parse_bound_value(text: str) -> int | float | str | Duration:
    """Parse the right side of a comparison as an integer, float or duration, or else keep it as text."""
    if quoted := re.fullmatch(r"""(['"])(.+)\1""", text):
        text = quoted[2]
    if re.fullmatch(r"[-+]?\d+", text):
        return int(text)
    may_be_version = quoted or re.fullmatch(r"\d+\.[1-9]\d*0", text)  # 1.10 must not become 1.1
    if re.fullmatch(r"[-+]?\d+\.\d+", text) and not may_be_version:
        return float(text)
    if re.fullmatch(rf"{NUMBER}(?:ms|s|m|h)", text) or re.fullmatch(rf"{NUMBER} [a-z][a-z_]*", text):
        return parse_duration(text)
    return text


def _range_parser(
    value_pattern: str, to_number: Callable[[str], float], code: str, usage: str
) -> Callable[[Any], Range]:
    """Build a parser for a single value or a range ``LOW..HIGH``.

    Each value must match ``value_pattern``, and ``to_number`` converts it. ``code`` and ``usage`` go into the
    validation error.
    """

    def parse(value: Any) -> Range:
        if isinstance(value, Range):
            return value
        if isinstance(value, str):
            if re.fullmatch(value_pattern, value):
                return Range(to_number(value), to_number(value))
            ends = value.split("..")
            if len(ends) == 2 and all(re.fullmatch(value_pattern, end) for end in ends):
                low, high = (to_number(end) for end in ends)
                if low > high:
                    raise problem(code, "the range {v} is empty: write the lower end first", v=repr(value))
                return Range(low, high)
        raise problem(code, "{v} is not " + usage, v=format_value(value))

    return parse


OFFSET = rf"[-+]{NUMBER}(?:ms|s|m|h)"
DRIFT = rf"[-+]{NUMBER}ppm"


def _signed_seconds(text: str) -> float:
    """Convert a signed duration such as ``-200ms`` to seconds."""
    match = re.fullmatch(rf"([-+])({NUMBER})(ms|s|m|h)", text)
    assert match
    sign, number, unit = match.groups()
    return (1 if sign == "+" else -1) * float(number) * CLOCK_UNITS[unit]


parse_offset = _range_parser(
    OFFSET,
    _signed_seconds,
    "offset",
    "a clock offset: write it with sign and unit, +30s, -200ms or a range -2s..+2s",
)
parse_drift = _range_parser(
    DRIFT,
    lambda t: float(t.removesuffix("ppm")),
    "drift",
    "a drift: write it with sign and unit, +500ppm or a range",
)


def format_value(value: Any) -> str:
    """Format a scenario value for a message, truncating long values."""
    if value is None:
        return "nothing"
    if isinstance(value, bool):
        text = "true" if value else "false"
    elif isinstance(value, str):
        text = f"'{value}'"
    elif isinstance(value, int | float):
        text = f"{value}"
    elif isinstance(value, dict):
        text = "a mapping"
    elif isinstance(value, list):
        text = "a list"
    else:
        text = str(value)
    # Keep the message on one line. Only the start of a long value is shown, so only that is scanned.
    head = text[:400]
    if "\n" in head or "\r" in head:
        text = " ".join(head.splitlines())
    if len(text) <= 60:
        return text
    closing_quote = "'" if text.startswith("'") else ""
    return f"{text[:57]}...{closing_quote}"


@dataclass(frozen=True, eq=False)
class FieldParser:
    """A field annotation that supplies a parser and a JSON Schema.

    It stops pydantic from inspecting the value's class, which would dominate the time to build the model.
    """

    parse: Callable[[Any], Any]
    schema: dict[str, Any]

    def __get_pydantic_core_schema__(self, source: Any, handler: GetCoreSchemaHandler) -> CoreSchema:
        return core_schema.no_info_plain_validator_function(self.parse)

    def __get_pydantic_json_schema__(
        self, core: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchemaValue:
        return dict(self.schema)


def _string_schema(expression: str, example: str) -> dict[str, Any]:
    return {"type": "string", "pattern": f"^{expression}$", "examples": [example]}


DurationField = Annotated[Duration, FieldParser(parse_duration, _string_schema(DURATION, "10s"))]
MomentField = Annotated[Moment, FieldParser(parse_moment, _string_schema(MOMENT, "end of split + 10s"))]
_AMOUNT_SCHEMAS = [{"type": "integer", "minimum": 0}, _string_schema(AMOUNT, "30%")]
AmountField = Annotated[Amount, FieldParser(parse_amount, {"anyOf": _AMOUNT_SCHEMAS})]
PickField = Annotated[
    Amount,
    FieldParser(
        _parse_pick, {"anyOf": [*_AMOUNT_SCHEMAS, _string_schema(_ANY_AMOUNT, "any 30%"), {"const": _ANY_F}]}
    ),
]
BoundField = Annotated[
    Bound,
    FieldParser(
        parse_bound,
        {
            "anyOf": [
                _string_schema(BOUND, "height >= 100"),
                {
                    "type": "object",
                    "required": ["not"],
                    "additionalProperties": False,
                    "properties": {"not": _string_schema(BOUND, "leader")},
                },
            ]
        },
    ),
]
OffsetField = Annotated[
    Range, FieldParser(parse_offset, _string_schema(rf"{OFFSET}(?:\.\.{OFFSET})?", "+30s"))
]
DriftField = Annotated[
    Range, FieldParser(parse_drift, _string_schema(rf"{DRIFT}(?:\.\.{DRIFT})?", "+500ppm"))
]


parse_strobe = _range_parser(
    NUMBER + "(?:ms|s|m|h)",
    lambda t: _signed_seconds("+" + t),
    "strobe",
    "a strobe: write how far the clock jumps, 200ms or a range 100ms..300ms",
)
StrobeField = Annotated[
    Range,
    FieldParser(parse_strobe, _string_schema(rf"{NUMBER}(?:ms|s|m|h)(?:\.\.{NUMBER}(?:ms|s|m|h))?", "200ms")),
]


def as_list(value: Any) -> Any:
    """Convert a value to a list, wrapping a single item."""
    return list(value) if isinstance(value, list | tuple) else [value]


NamesField = Annotated[
    tuple[str, ...],
    BeforeValidator(lambda v: tuple(as_list(v))),
    WithJsonSchema({"anyOf": [{"type": "string"}, {"type": "array", "items": {"type": "string"}}]}),
]


def _label_values(value: Any) -> str | tuple[str, ...]:
    values = tuple(as_list(value))
    if not values or not all(isinstance(one, str) for one in values):
        raise problem(
            "label",
            "{v} is not a label's value: write text in quotes, or a list of it",
            v=format_value(value),
        )
    return value if isinstance(value, str) else values


def participant_name(value: Any) -> Any:
    """Return the canonical name of a participant: ``2`` and ``"02"`` are both ``"2"``."""
    text = str(value) if type(value) is int else value
    if isinstance(text, str) and text.isdecimal():
        return text.lstrip("0") or "0"
    return text


_PARTICIPANT = {"type": ["integer", "string"]}
ParticipantsField = Annotated[
    tuple[str, ...],
    BeforeValidator(lambda v: tuple(map(participant_name, as_list(v)))),
    WithJsonSchema({"anyOf": [_PARTICIPANT, {"type": "array", "items": _PARTICIPANT}]}),
]


class Values(BaseModel):
    """Base of all scenario models. Instances are frozen, and unknown keys are rejected."""

    model_config = ConfigDict(
        extra="forbid",
        frozen=True,
        populate_by_name=True,
        arbitrary_types_allowed=True,
        defer_build=True,
    )


GRAPH_MEASURES = ("degree", "betweenness", "cut_vertex")
DEFAULT_GRAPH = "overlay"
_GRAPH_CRITERION = rf"({'|'.join(GRAPH_MEASURES)})(?: in (\S+))?"


def graph_criterion(by: str | None) -> tuple[str, str] | None:
    """Return the measure and the graph that a value of ``by`` names, or None if it needs no graph."""
    match = re.fullmatch(_GRAPH_CRITERION, by) if by else None
    return (match[1], match[2] or DEFAULT_GRAPH) if match else None


def _parse_criterion(value: Any) -> str:
    """Validate ``by``, which selects targets by ``stake`` or by a graph measure such as ``degree``."""
    if isinstance(value, str) and (value == "stake" or graph_criterion(value)):
        return value
    raise problem(
        "criterion",
        "{v} is not one of stake, degree, betweenness, cut_vertex; to name a graph, write 'degree in mesh'",
        v=format_value(value),
    )


CriterionField = Annotated[
    str,
    BeforeValidator(_parse_criterion),
    WithJsonSchema(
        {
            "anyOf": [
                {"type": "string", "enum": ["stake", *GRAPH_MEASURES]},
                {"type": "string", "pattern": f"^{_GRAPH_CRITERION}$"},
            ]
        }
    ),
]


class Targets(Values):
    """Selects the nodes that a fault or predicate applies to.

    The filters apply in this order: ``of``, ``zone``, ``host``, ``label``, ``participant``, ``where``,
    ``but``, ``pick``. A field that takes a node selector accepts a mapping of these fields, or just the value
    of ``of``.
    """

    of: NamesField | None = None
    """Names of nodes or groups, a prefix (``v*``), ``nodes`` (all), a step (its targets), or a side of a step
    (``split.a``). Default: all nodes.
    """
    zone: NamesField | None = None
    """Keeps only nodes in these zones."""
    host: NamesField | None = None
    """Keeps only nodes on these hosts."""
    label: dict[str, Annotated[str | tuple[str, ...], BeforeValidator(_label_values)]] | None = None
    """Keeps only nodes that have all these labels. A list allows any of its values: ``{release: [a, b]}``."""
    participant: ParticipantsField | None = None
    """Keeps only the clients of these participants: ``2`` or ``[1, 2]``."""
    where: BoundField | None = None
    """Keeps only nodes whose fact satisfies this comparison. A step polls the fact as its fault strikes, and
    a miss makes the run inconclusive. If too few nodes match, the step waits for at most its ``within``.
    """
    but: NamesField | None = None
    """Excludes these nodes. It accepts the same names as ``of``."""
    pick: PickField | None = None
    """Number of matching nodes to choose at random, determined by the seed. If the network declares
    ``participants``, it counts participants and takes all their matching clients. With ``any``, as in
    ``any 2`` or ``any 30%``, it rounds up, takes all nodes if there are no more, and does not avoid the
    targets of overlapping steps. ``any f`` takes as much stake as the whole network can lose, and at least
    one node. ``0`` or ``0%`` makes the step a control, which injects nothing. Default: all.
    """
    by: CriterionField | None = None
    """With ``stake``, measures percentages and keywords such as ``minority`` by stake, not by node count.
    With ``degree`` or ``betweenness``, ``pick`` takes the most central nodes of the live peer graph.
    ``cut_vertex`` keeps only nodes whose loss splits that graph. ``degree in mesh`` names another graph. The
    graph is undirected and has no helpers. The other filters only narrow the candidates, and the seed breaks
    ties. With ``repeat: {redraw: true}``, each occurrence reads the graph again. The step waits up to 10 s
    for the graph, and the trial cannot pass if too few nodes match. ``replay`` reuses the recorded targets.
    """


def has_selector(targets: Targets) -> bool:
    """Return whether any target field is set. The default is all nodes that should be running."""
    return any(getattr(targets, name) is not None for name in Targets.model_fields)


def as_targets(value: Any) -> Any:
    """Parse a nested node selector. A name or a list of names is shorthand for ``of``."""
    if isinstance(value, str) or (
        isinstance(value, list | tuple) and value and all(isinstance(v, str) for v in value)
    ):
        return Targets(of=tuple(as_list(value)))
    if isinstance(value, dict | Targets):
        return value
    raise problem(
        "set",
        "{v} is not a set of nodes: write a name, a list of names, or {of: …, zone: …}",
        v=format_value(value),
    )


class _SetSchema:
    """The JSON Schema of a set of nodes: a name, a list, or the mapping."""

    def __get_pydantic_json_schema__(
        self, core: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchemaValue:
        name = {"type": "string"}
        return {"anyOf": [name, {"type": "array", "items": name}, handler(core)]}


SetField = Annotated[Targets, BeforeValidator(as_targets), _SetSchema()]
"""``peers``, ``from``, ``to``, ``between`` and a side: a name, a list of names, or a mapping of target
fields.
"""
