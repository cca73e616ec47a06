"""Turns a portable timeline into ordinary steps."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby
from typing import Any

from faults.fields import Targets, as_list
from runner.scenario.checks.waivers import is_named
from runner.scenario.model import Group
from runner.scenario.portable.dispensable_steps import why_dispensed
from runner.scenario.portable.fields import PortableStepFields, Role
from runner.scenario.portable.needs import WHY_UNMET, removal_of, why_left_out
from runner.scenario.portable.raw_steps import (
    MEASURE,
    PORTABLE_STEP_KEYS,
    REQUEST,
    UPGRADE,
    RawStep,
    fault_of,
    is_any_removal,
    is_last_version,
    kind_of,
    starts_with_step,
    with_measure_of,
)
from runner.scenario.portable.roles import first_role
from runner.scenario.portable.traits import Traits, Unsupported
from runner.scenario.standard.voting_power import POWER, power_facts

GROUP = "$group"
SKIP_WITH = "skip_with"


@dataclass(frozen=True)
class FittedStep:
    """An ordinary step, the position and name of the written step that it comes from, and its role."""

    step: RawStep
    source: int
    origin: str
    role: Role | None = None


@dataclass
class Timeline:
    """The ordinary steps, and a note for each step or group that is left out."""

    steps: list[FittedStep] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    def add(self, steps: Sequence[FittedStep], written: RawStep) -> None:
        """Append the steps that a ``written`` one has become. If there are none, keep its ``measure``."""
        if self.steps and not steps:
            self.steps[-1] = replace(self.steps[-1], step=with_measure_of(self.steps[-1].step, written))
        self.steps += steps


def written_name(step: Mapping[str, Any]) -> str:
    """Return the name by which a file refers to all repetitions of a step; empty if it has none."""
    return str(step.get("name", "")).replace(f"-{GROUP}", "").replace(f"{GROUP}-", "")


def fit_timeline(written: Sequence[RawStep], traits: Traits) -> Timeline:
    """Fit steps whose portable keys are valid. Raises Unsupported."""
    timeline = Timeline()
    repetitions: dict[str, list[str]] = {}
    dispensed: list[str] = []
    for each, adjacent in groupby(enumerate(written), key=lambda item: item[1].get("each")):
        block = {index: _with_references(step, repetitions) for index, step in adjacent}
        if each is None:
            for index, step in block.items():
                fitted = _fit_or_dispense(index, _without_spared(step, dispensed), traits, timeline)
                timeline.add(fitted, step)
                dispensed += [written_name(step)] * (not fitted and SKIP_WITH in step)
            continue
        repeated = _for_each(traits.groups if each == "group" else traits.changed_groups, block, traits)
        for one in (one for one in repeated.steps if one.origin):
            repetitions.setdefault(one.origin, []).append(one.step["name"])
        timeline.add(repeated.steps, block[max(block)])
        timeline.notes += repeated.notes
    return timeline


def _fit_or_dispense(index: int, step: RawStep, traits: Traits, timeline: Timeline) -> list[FittedStep]:
    """Return the ordinary steps for a written one. With ``skip_with``, the scenario can do without it."""
    try:
        fitted = [*_fit(index, step, traits, timeline.notes)]
    except Unsupported as obstacle:
        if SKIP_WITH not in step:
            raise
        reason = str(obstacle)
    else:
        if not (fitted and SKIP_WITH in step):
            return fitted
        earlier = [one.origin for one in timeline.steps]
        if not (reason := why_dispensed(step, as_list(step[SKIP_WITH]), earlier, traits)):
            return fitted
    timeline.notes.append(f"the step {step.get('name', index + 1)} is left out: {reason}")
    return []


def _without_spared(step: RawStep, names: Sequence[str]) -> RawStep:
    """Return a step whose ``but`` lacks these names."""
    fault = fault_of(step)
    spared = as_list(fault.pop("but", []))
    if (kept := [one for one in spared if one not in names]) == spared:
        return step
    return {**step, kind_of(step): fault | ({"but": kept} if kept else {})}


def _for_each(groups: Sequence[Group], block: Mapping[int, RawStep], traits: Traits) -> Timeline:
    """Repeat the steps of a ``block`` for each group. Raises Unsupported if no group has their roles."""
    timeline, obstacles = Timeline(), []
    for group in groups:
        steps = _repetition([*block.values()], group.name, is_first=not timeline.steps)
        try:
            timeline.steps += [
                replace(one, origin=written_name(block[index]))
                for index, step in zip(block, steps, strict=True)
                for one in _fit(index, step, traits, timeline.notes, group)
            ]
        except Unsupported as reason:
            obstacles.append(reason)
            name = written_name(next(iter(block.values()))) or "a step"
            timeline.notes.append(f"{name} leaves out the group {group.name}: {reason}")
    if obstacles and not timeline.steps:
        raise obstacles[0]
    return timeline


def _repetition(block: Sequence[RawStep], group: str, *, is_first: bool) -> list[RawStep]:
    """Return the steps of a block under their names for one group. They refer to each other as before."""
    head = written_name(block[0])

    def renamed(name: str) -> str:
        if GROUP in name or is_first:
            return name.replace(GROUP, group)
        if head and f"{name}-".startswith(f"{head}-"):
            return f"{head}-{group}{name.removeprefix(head)}"
        return f"{name}-{group}"

    names = {written_name(step): renamed(str(step["name"])) for step in block if "name" in step}
    steps = [_with_references(step, {old: [new] for old, new in names.items()}) for step in block]
    for step in steps:
        if "name" in step:
            step["name"] = names[written_name(step)]
        if isinstance(step.get("at"), str):
            step["at"] = " ".join(names.get(word, word) for word in step["at"].split())
    if not (is_first or starts_with_step(steps[0])):
        steps[0].pop("at", None)
    return steps


def _with_references(step: RawStep, names: Mapping[str, Sequence[str]]) -> RawStep:
    """Return a copy of a step, in whose targets each of these step ``names`` is replaced."""

    def replaced(value: Any) -> Any:
        words = as_list(value)
        if not any(isinstance(word, str) and word in names for word in words):
            return value
        new = [one for word in words for one in names.get(str(word), [word])]
        return new[0] if len(new) == 1 else new

    if not (kind := kind_of(step)):
        return dict(step)
    if not isinstance(fault := step[kind], dict):
        return {**step, kind: replaced(fault)}
    return {**step, kind: fault | {key: replaced(fault[key]) for key in ("of", "but") if key in fault}}


def _fit(
    index: int, written: RawStep, traits: Traits, notes: list[str], group: Group | None = None
) -> Iterator[FittedStep]:
    """Yield the ordinary steps for the step at ``index``, within one ``group`` if it has ``each``.

    If ``only_if`` leaves the step out, add the reason to ``notes``.
    """
    fields = PortableStepFields.model_validate({key: written[key] for key in PORTABLE_STEP_KEYS & {*written}})
    if reason := why_left_out(fields.only_if, traits, group):
        notes.append(f"the step {written.get('name', index + 1)} is left out: {reason}")
        return
    step = {key: value for key, value in written.items() if key not in PORTABLE_STEP_KEYS}
    kind, role = kind_of(step), None
    try:
        targets: dict[str, Any] = {"of": group.name} if group and "of" not in fault_of(step) else {}
        if fields.role:
            role, narrowed = first_role(fields.role, traits, [group] if group else traits.groups)
            targets |= narrowed
        if kind and targets:
            step[kind] = fault_of(step) | targets
        if is_any_removal(step):
            step[REQUEST] = _removal(step[REQUEST], traits)
        steps = list(_upgrades(step, traits)) if is_last_version(step) else [step]
    except Unsupported as reason:
        raise Unsupported(
            str(reason), ("timeline", index, "role" if fields.role and not role else kind)
        ) from None
    for one in steps:
        yield FittedStep(one, index, written_name(written), role)


def _removal(fields: Mapping[str, Any], traits: Traits) -> dict[str, Any]:
    """Return the request that removes a validator, of a group with ``versions`` if one of those votes."""
    if reason := WHY_UNMET["removal"](traits):
        raise Unsupported(reason)
    name = removal_of(traits)
    voting = [group.name for group in traits.groups if not group.stakes or any(group.stakes)]
    voting = [group for group in voting if group in traits.last_versions] or voting
    defaults: dict[str, Any] = {"of": voting, "pick": "any 1"}
    for fact in set(map(power_facts(traits.base).get, voting)) & set(POWER):
        defaults["where"] = f"{fact} > 0"
    declared = traits.raw_network["operations"][name]
    targets = {key: declared[key] for key in Targets.model_fields if key in declared}
    return {**defaults, **targets, **fields, "operation": name}


def _upgrades(step: RawStep, traits: Traits) -> Iterator[RawStep]:
    """Yield an upgrade for each of the groups' last versions. They start together, unless they roll."""
    fault = fault_of(step)
    targets = _targets_by_version([*map(str, as_list(fault.get("of", [])))], traits)
    if not targets:
        raise Unsupported(WHY_UNMET["versions"](traits) or "none of the targets has 'versions'")
    name, timing = step.get("name", UPGRADE), traits.halt
    if timing:
        fault["upon"] = timing.pop("upon", "halt")
        step = {key: value for key, value in step.items() if key not in ("at", "roll")} | timing
    for number, (version, nodes) in enumerate(targets.items()):
        upgrade = {**step, UPGRADE: fault | {"of": nodes, "to": version}}
        if len(targets) > 1:
            upgrade["name"] = f"{name}-{re.sub('[.+]', '-', version.lower())}" if number else name
        if number < len(targets) - 1:
            upgrade.pop(MEASURE, None)
        if number and not timing:
            upgrade = {key: value for key, value in upgrade.items() if key not in ("at", "when", "within")}
            upgrade |= {} if "roll" in step else {"at": name}
        yield upgrade


def _targets_by_version(of: Sequence[str], traits: Traits) -> dict[str, list[str]]:
    """Return the groups or nodes to upgrade to each version. ``of`` limits them, unless it is empty."""
    targets: dict[str, list[str]] = {}
    for group in traits.versioned:
        # As a target, the default name 'nodes' would select the other groups too.
        is_whole = not of and (group.name != "nodes" or len(traits.network.groups) == 1)
        nodes = [node for node in group.members if not of or is_named(node, group.name, of)]
        if own := [group.name] if is_whole or not traits.network.surveyed else nodes:
            targets.setdefault(traits.last_versions[group.name], []).extend(own)
    return targets
