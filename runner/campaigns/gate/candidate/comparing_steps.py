"""Recognises a scenario that compares both versions, and fits its steps to the network's upgrade. Pure.

Such a scenario has its own upgrade. Its other steps only give both versions the same history, so they must
not ask more of a network than the rest of the gate does.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from faults.conditions.rejections import Rejection
from faults.fields import as_list
from runner.networks.drivers import unsupported_conditions
from runner.records.comparison import Design
from runner.scenario.portable.raw_steps import (
    MEASURE,
    UPGRADE,
    RawStep,
    fault_of,
    is_last_version,
    kind_of,
    with_measure_of,
)
from runner.scenario.portable.traits import Traits

RESTART, PARTITION, OVERLOAD = "restart", "partition", "overload"
_HALVES = (["alternate"], ["other_half"])
_DISCONNECTIONS: Mapping[str, Collection[str]] = {
    PARTITION: ("isolate-each-group", "partition-f"),
    "reset": ("isolate-each-group", "partition-f", "partition-halves", "partition-thirds", "mixed-partition"),
}
"""A kind of fault → the standard scenarios that a network must be able to run in order to meet it."""


def design_of(written: Sequence[RawStep]) -> Design | None:
    """Return how a scenario compares the versions; None if it does not measure both."""
    upgrade = next((index for index, step in enumerate(written) if is_last_version(step)), None)
    if baselines := [fault_of(step) for step in written[: upgrade or 0] if _is_baseline(step)]:
        return "size" if baselines[0].get("raises") == "size" else "rate"
    measured = [index for index, step in enumerate(written) if MEASURE in step]
    if upgrade is None or not measured or measured[-1] < upgrade:
        return None
    if as_list(written[upgrade].get("role")) in _HALVES:
        return "halves"
    return "periods" if measured[0] < upgrade else None


def _is_baseline(step: RawStep) -> bool:
    return kind_of(step) == OVERLOAD and bool(fault_of(step).get("baseline"))


def without_unfit_baselines(written: list[RawStep], traits: Traits, notes: list[str]) -> list[RawStep]:
    """Drop the overloads of the previous version and their upgrade, unless the gate chooses its time."""
    if (design := design_of(written)) not in ("rate", "size") or (traits.versioned and not traits.halt):
        return written
    if traits.halt:
        subject = "peaks" if design == "rate" else "largest values"
        notes.append(f"the {subject} are not compared, because the halt may come at any time")
    return written[next(index for index, step in enumerate(written) if is_last_version(step)) + 1 :]


def like_upgrade(targets: Mapping[str, Any], traits: Traits) -> dict[str, Any]:
    """Return the fields of a ``restart`` that differs from an upgrade only in the version."""
    return {**targets, "signal": "term", "replace": traits.network.replaces_nodes}


def adapted(
    written: Sequence[RawStep], traits: Traits, skips: Collection[str], notes: list[str]
) -> list[RawStep]:
    """Return the steps with restarts like the upgrade, and without the faults that the network ``skips``."""
    upgraded = [node for group in traits.versioned for node in group.members] or [*traits.last_versions]
    steps: list[RawStep] = []
    for step in written:
        kind, fault = kind_of(step), fault_of(step)
        if steps and (obstacle := _obstacle(step, traits, skips)):
            notes.append(f"the step {step.get('name', kind)} is left out: {obstacle}")
            steps[-1] = with_measure_of(steps[-1], step)
        elif kind == RESTART and fault.get("signal") == "term":
            targets = {} if "role" in step or "of" in fault else {"of": upgraded}
            steps.append({**step, RESTART: like_upgrade(targets | fault, traits)})
        elif kind == PARTITION and isinstance(fault.get("sides"), dict):
            sides = {name: _at_candidate(side, traits) for name, side in fault["sides"].items()}
            steps.append({**step, PARTITION: fault | {"sides": sides}})
        else:
            steps.append(step)
    return steps


def _obstacle(step: RawStep, traits: Traits, skips: Collection[str]) -> str:
    if fault_of(step).get("reject") and any(unsupported_conditions(traits.network, Rejection())):
        return "the network's driver cannot reject packets"
    skipped = (name for name in _DISCONNECTIONS.get(kind_of(step), ()) if name in skips)
    return next((f"the network skips {name}" for name in skipped), "")


def _at_candidate(side: Any, traits: Traits) -> Any:
    """Draw a random side from the groups that the release changes."""
    is_random = isinstance(side, dict) and "pick" in side and "of" not in side
    groups = traits.changed_groups
    if not is_random or len(groups) == len(traits.groups):
        return side
    return {
        "of": [node for group in groups for node in group.members] or [one.name for one in groups],
        **side,
    }


def related_steps(steps: Sequence[RawStep]) -> dict[str, Collection[str]]:
    """Map each step to the steps and faults of the other scenarios whose waivers also cover it."""
    by_kind = {RESTART: (UPGRADE,), **dict.fromkeys(_DISCONNECTIONS, (PARTITION, "isolate", "isolation"))}
    return {
        step["name"]: by_kind[kind_of(step)] for step in steps if "name" in step and kind_of(step) in by_kind
    }
