"""Extends a network's waivers to the steps that belong to a waived one. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import deepcopy
from typing import Any

from faults.fields import as_list
from runner.scenario.checks.waivers import WHOLE_RUN
from runner.scenario.portable.raw_steps import RawStep, fault_of, kind_of
from runner.scenario.portable.timeline import written_name


def widened_waivers(
    declared: Any,
    steps: Sequence[RawStep],
    written: Sequence[RawStep],
    related: Mapping[str, Collection[str]],
) -> list[Any]:
    """Return the waivers for a trial's ``steps``; empty if the ``declared`` ones need no change.

    A waiver for a ``written`` step also covers its repetitions and its sequel, whose names extend its own.
    Damage that shows only later cannot be dated between a fault and the step that prepares it, so a waiver
    of such a check covers both. ``related`` maps a step to further steps and faults whose waivers cover it.
    """
    waivers = deepcopy(as_list(declared))
    names = [step["name"] for step in steps if "name" in step]
    roots = {written_name(step) for step in written if not _is_sequel(step)}
    for waiver in (waiver for waiver in waivers if "steps" in waiver):
        own = as_list(waiver["steps"])
        added = [name for name in names if name not in own and _origin(name, roots) in own]
        added += (
            name
            for name, sources in related.items()
            if name not in {*own, *added} and any(_origin(str(one), sources) in sources for one in own)
        )
        if waiver["check"] in WHOLE_RUN:
            added += (name for name in _preparations(steps, {*own, *added}) if name not in own)
        if added:
            waiver["steps"] = [*own, *added]
    return waivers if waivers != as_list(declared) else []


def _is_sequel(step: RawStep) -> bool:
    """Return whether a step is ``STEP-again``, or is ``STEP-others`` and spares the targets of ``STEP``."""
    spared = (str(name).partition(".")[0] for name in as_list(fault_of(step).get("but", [])))
    own = written_name(step)
    return "again" in own.split("-")[1:] or any(own == f"{name}-others" for name in spared)


def _origin(name: str, roots: Collection[str]) -> str:
    while "-" in name and name not in roots:
        name = name.rpartition("-")[0]
    return name


def _preparations(steps: Sequence[RawStep], waived: set[str]) -> Iterator[str]:
    """Yield the steps whose fault need not trigger, and from which a waived step takes its time."""
    covered = (step for step in steps if waived & {step.get("name"), kind_of(step)})
    anchors = {word for step in covered for word in str(step.get("at", "")).split()}
    yield from (
        step["name"] for step in steps if fault_of(step).get("optional") and step.get("name") in anchors
    )
