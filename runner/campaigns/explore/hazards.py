"""Labels faults that a correct system need not survive. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from runner.campaigns.explore.search_space import kind_of


def hazards(timeline: Iterable[Mapping[str, Any]]) -> tuple[str, ...]:
    """Return the labels of the steps that exceed the usual fault model of crashes and network faults."""
    return tuple(dict.fromkeys(filter(None, map(_hazard, timeline))))


def _hazard(step: Mapping[str, Any]) -> str:
    kind = kind_of(step)
    fields = step[kind] if isinstance(step.get(kind), Mapping) else {}
    if fields.get("wipe", kind == "churn"):
        return "disk wipe"
    if kind == "starve" and fields.get("disk") == "full":
        return "full disk"
    return ""
