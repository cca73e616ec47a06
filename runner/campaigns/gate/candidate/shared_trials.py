"""Joins two series into one, which saves a start-up, an upgrade and a read-back. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

from runner.campaigns.model import Series
from runner.scenario.model import Scenario
from runner.scenario.portable.raw_steps import UPGRADE
from runner.scenario.resolved_keys import RESOLVED

SEPARATOR = "+"


def scenario_names(series: Iterable[str]) -> list[str]:
    """Return the names of the scenarios in these series."""
    return [name for one in series for name in one.split(SEPARATOR)]


def joined(first: Series, second: Series, scenarios: Mapping[str, Scenario]) -> Series | None:
    """Return a series with the faults of both in turn; None if more than their faults differs.

    So a waiver or an expectation of one scenario never reaches the faults of the other.
    """
    one, other = scenarios[first.name], scenarios[second.name]
    if _conditions(one) != _conditions(other) or first.times != second.times or one.explicit:
        return None
    if any(step.measure for step in (*one.timeline, *other.timeline)):
        return None  # a period must have the history that its own scenario gives it
    upgrades = len(_upgrades(other))
    faults = [dict(step) for step in other.resolved["timeline"][upgrades:]]
    if faults and str(faults[0].get("at"))[0].isdigit():
        del faults[0]["at"]  # the chain has grown during the earlier faults
    if not faults or any("at" in step or "when" in step or UPGRADE in step for step in faults):
        return None
    limits = {"limits.lose_quorum": "true"} if other.limits.lose_quorum else {}
    return replace(
        first,
        name=f"{first.name}{SEPARATOR}{second.name}",
        sets={**first.sets, **limits},
        caveats=(*first.caveats, *second.caveats),
        timelines={role: [*steps, *faults] for role, steps in first.timelines.items()},
    )


def _upgrades(scenario: Scenario) -> list[Any]:
    return [(step[UPGRADE], step.get("roll")) for step in scenario.resolved["timeline"] if UPGRADE in step]


def _conditions(scenario: Scenario) -> tuple[Any, ...]:
    own = ("name", "about", "timeline", "limits", RESOLVED)
    sections = {key: value for key, value in scenario.resolved.items() if key not in own}
    return sections, scenario.limits.model_copy(update={"lose_quorum": True}), _upgrades(scenario)
