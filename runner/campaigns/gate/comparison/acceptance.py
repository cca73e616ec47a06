"""Matches the waivers of ``accept`` with the differences that the trials found. Pure."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from decimal import ROUND_CEILING, Context, Decimal
from math import inf
from typing import Literal

from runner.records.comparison import MEASURES, ROLLBACK, Comparison
from runner.records.difference_waivers import RATIO, DifferenceWaiver, parse_limit, unit_of

HEADROOM = 1.25
"""The factor on a proposed size, so that the next gate on the same two versions passes despite its noise."""
UnusedCause = Literal["other_previous", "too_small", "other_fields", "no_difference", "not_compared"]
_TWO_DIGITS = Context(prec=2, rounding=ROUND_CEILING)
_WHOLE = ("",)
"""The fields of a change that concerns a whole answer or line."""


@dataclass(frozen=True)
class UnusedWaiver:
    """A waiver that accepted nothing. ``text`` says why."""

    waiver: DifferenceWaiver
    cause: UnusedCause
    text: str


def accepting(
    comparison: Comparison, waivers: Sequence[DifferenceWaiver], previous: Collection[str]
) -> list[DifferenceWaiver]:
    """Return the waivers that together accept a difference or suspicion; none if they cover only a part."""
    if comparison.status not in ("different", "suspected"):
        return []
    own = [one for one in waivers if _is_about(one, comparison) and one.previous in previous]
    if measure := MEASURES.get(comparison.measure):
        size = inf if comparison.size is None else comparison.size
        return [one for one in own if size <= (parse_limit(one.up_to, measure) or -inf)]
    changed = set(comparison.fields or _WHOLE)
    own = [one for one in own if changed.intersection(one.fields or _WHOLE)]
    return own if changed <= {name for one in own for name in one.fields or _WHOLE} else []


def merged(waivers: Sequence[DifferenceWaiver]) -> DifferenceWaiver:
    """Join the waivers of one difference, which may each name some of its fields."""
    fields = dict.fromkeys(name for one in waivers for name in one.fields)
    reasons = dict.fromkeys(one.reason for one in waivers)
    return replace(waivers[0], fields=tuple(fields), reason="; ".join(reasons))


def proposal(comparison: Comparison, previous: str) -> DifferenceWaiver:
    """Return the narrowest waiver that accepts a difference, with headroom on its size."""
    up_to = ""
    if measure := MEASURES.get(comparison.measure):
        size = Decimal(f"{max((comparison.size or 0.0) * HEADROOM, 0.001):.6g}")
        unit = unit_of(measure)
        up_to = f"{size.normalize(_TWO_DIGITS):f}{'' if unit in (RATIO, '%') else ' '}{unit}"
    fields = () if comparison.fields == _WHOLE else comparison.fields
    return DifferenceWaiver(comparison.measure, previous, "WHY", comparison.of, up_to, fields)


def why_unused(
    waiver: DifferenceWaiver, comparisons: Sequence[Comparison], previous: Sequence[str], *, is_complete: bool
) -> UnusedWaiver:
    """Explain a waiver that accepted nothing. ``is_complete``: no trial that compares is missing."""
    if previous and waiver.previous not in previous:
        return UnusedWaiver(waiver, "other_previous", f"the previous version is now {previous[0]}")
    own = [one for one in comparisons if _is_about(waiver, one)]
    found = next((one for one in own if one.status in ("different", "suspected")), None)
    if found and found.measure in MEASURES:
        needed = proposal(found, waiver.previous).up_to
        return UnusedWaiver(waiver, "too_small", f"{waiver.up_to} is too small; raise it to {needed}")
    if found:
        return UnusedWaiver(waiver, "other_fields", "it does not name all the fields that changed")
    is_untried = waiver.difference == ROLLBACK and not own
    if is_untried or not (previous and is_complete) or {one.status for one in own} == {"not compared"}:
        return UnusedWaiver(waiver, "not_compared", "this was not compared")
    return UnusedWaiver(waiver, "no_difference", "there is no such difference")


def _is_about(waiver: DifferenceWaiver, comparison: Comparison) -> bool:
    return (waiver.difference, waiver.of) == (comparison.measure, comparison.of)
