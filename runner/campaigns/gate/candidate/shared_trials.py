"""Joins two series into one, which saves a start-up, an upgrade and a read-back. Pure."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Set
from dataclasses import replace
from typing import Any

from faults.fields import as_list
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

    So a waiver or an expectation of one scenario never reaches the faults of the other. Their networks must
    declare the same waivers. Those never keep two series apart, so a resume may change them. The first
    scenario's upgrade serves both, and may roll.
    """
    one, other = scenarios[first.name], scenarios[second.name]
    if _conditions(one) != _conditions(other) or first.times != second.times or one.explicit:
        return None
    if any(step.measure for step in (*one.timeline, *other.timeline)):
        return None  # a period must have the history that its own scenario gives it
    upgrades = len(_upgrades(other))
    if _rolls(other) > _rolls(one):
        return None  # that roll may be the scenario's subject
    faults = [dict(step) for step in other.resolved["timeline"][upgrades:]]
    if faults and str(faults[0].get("at"))[0].isdigit():
        del faults[0]["at"]  # the chain has grown during the earlier faults
    own = {step.get("name") for step in faults}
    if not faults or any("when" in step or UPGRADE in step or not _follows(step, own) for step in faults):
        return None
    sets = {"limits.lose_quorum": "true"} if other.limits.lose_quorum else {}
    if _waivers(one) != _waivers(other):  # each has extended them to its own steps
        waivers = [*map(_with_steps_of, _waivers(one), _waivers(other))]
        sets["network.waive"] = json.dumps(waivers, ensure_ascii=False)
    return replace(
        first,
        name=f"{first.name}{SEPARATOR}{second.name}",
        sets={**first.sets, **sets},
        caveats=(*first.caveats, *second.caveats),
        timelines={role: [*steps, *faults] for role, steps in first.timelines.items()},
    )


def _follows(step: Mapping[str, Any], names: Set[str | None]) -> bool:
    """Return whether a step waits for a recovery, or is timed by one of these steps."""
    return "at" not in step or not names.isdisjoint(str(step["at"]).split())


def _waivers(scenario: Scenario) -> list[dict[str, Any]]:
    return list(as_list(scenario.resolved["network"].get("waive") or []))


def _with_steps_of(waiver: dict[str, Any], other: Mapping[str, Any]) -> dict[str, Any]:
    steps = [step for one in (waiver, other) for step in as_list(one.get("steps", []))]
    return waiver | {"steps": list(dict.fromkeys(steps))} if steps else waiver


def _upgrades(scenario: Scenario) -> list[Any]:
    return [step[UPGRADE] for step in scenario.resolved["timeline"] if UPGRADE in step]


def _rolls(scenario: Scenario) -> bool:
    return any(step.roll and step.kind == UPGRADE for step in scenario.timeline)


def _conditions(scenario: Scenario) -> tuple[Any, ...]:
    own = ("name", "about", "timeline", "limits", RESOLVED)
    sections = {key: value for key, value in scenario.resolved.items() if key not in own}
    sections["network"] = {**sections["network"], "waive": None}
    return sections, scenario.limits.model_copy(update={"lose_quorum": True}), _upgrades(scenario)
