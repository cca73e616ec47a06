"""Gives a scenario what every trial of a candidate gets, above all the upgrade before its faults. Pure.

Every trial starts on the previous version and upgrades, so the candidate always has that version's data, and
never has to start a chain from its genesis.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from faults.fields import as_list
from faults.upgrade import LAST_VERSION
from runner.campaigns.gate.candidate import comparing_steps, rolling
from runner.campaigns.gate.candidate.scope import skipped_if_unsupported
from runner.campaigns.gate.candidate.step_waivers import widened_waivers
from runner.campaigns.model import Candidate, Series, TrialRole
from runner.scenario.observers.observe import protocols_of
from runner.scenario.portable.fitting import fit, workload_override
from runner.scenario.portable.raw_steps import MEASURE, REQUEST, UPGRADE, RawStep, fault_of, kind_of
from runner.scenario.portable.timeline import FittedStep, fit_timeline
from runner.scenario.portable.traits import Traits, Unsupported
from runner.scenario.problems import Loc
from runner.scenario.standard.conditions import has_peers

_MIRRORED = {"compare-swapped": "compare-halves"}
"""A standard scenario → the one with the same faults, whose ``skip`` also applies to it."""
KILL, INTERRUPT_START = "kill", "interrupt_start"
_KILLING = ("crash-f", "crash-f-plus-one", "crash-all", "mixed-crash", "resync")
"""The standard scenarios whose subject includes SIGKILL."""


def candidate_of(traits: Traits) -> Candidate:
    """Return the release that consists of each running group's last version."""
    return Candidate(
        versions=traits.last_versions,
        previous=" and ".join(dict.fromkeys(group.version for group in traits.versioned if group.version)),
        upgraded=[node for group in traits.versioned for node in group.members],
        at_halt=bool(traits.halt),
        upgrades_at_once=bool(traits.versioned) and not (traits.halt or rolling.must_roll(traits)),
    )


def on_candidate(series: Series, content: Mapping[str, Any], traits: Traits) -> Series:
    """Return the series with its role and timelines, for a scenario's ``content``. Raises Unsupported."""
    _refuse_if_skipped(series.name, traits)
    _refuse_if_skipped(_MIRRORED.get(series.name, ""), traits)
    notes: list[str] = []
    written = comparing_steps.without_unfit_baselines(content["timeline"], traits, notes)
    has_upgrade, design = UPGRADE in written[0], comparing_steps.design_of(written)
    is_mixed = design == "halves" or (has_upgrade and as_list(written[0].get("role")) == ["alternate"])
    if not any(kind_of(step) == KILL for step in written):
        _refuse_if_kills_are_skipped(written, traits)
    if design:
        steps = comparing_steps.adapted(written, traits, _skips(traits), notes)
    else:
        steps = _upgrade_first(written, is_mixed=is_mixed) if traits.versioned or has_upgrade else written
    if not (is_mixed or design):
        steps = _with_repeats(steps, traits, keeps_order="watch" in content)
    fitted = fit({**content, "timeline": steps}, traits)
    timeline = [one.step for one in fitted.steps]
    role: TrialRole = "mixed" if is_mixed else "candidate"
    if traits.versioned and not design:
        timeline = [*_after_upgrade(fitted.steps, traits)]
    if rolling.must_roll(traits):
        timeline = rolling.rolled(timeline, traits)
    timelines: dict[TrialRole, Sequence[RawStep]] = {role: timeline}
    if traits.versioned and not traits.halt:
        timelines["previous"] = [_on_previous(step, traits) for step in timeline]
    overrides = {**fitted.overrides, **dict(_defaults(traits))}
    related = comparing_steps.related_steps(timeline) if design else _related_steps(timeline)
    if waivers := widened_waivers(traits.raw_network.get("waive", []), timeline, written, related):
        overrides["network", "waive"] = waivers
    sets = {".".join(map(str, loc)): json.dumps(one, ensure_ascii=False) for loc, one in overrides.items()}
    kept = {path: one for path, one in series.sets.items() if path.split(".")[0] not in (*sets, "timeline")}
    caveats = (*notes, *fitted.notes)
    return replace(series, sets=kept | sets, role=role, timelines=timelines, caveats=caveats, compares=design)


def _skips(traits: Traits) -> set[str]:
    """Return the scenarios that the network or its presets do without, at least on some hosts."""
    protocols = protocols_of(traits.network.observe, traits.network.groups).values()
    skipped = {name for protocol in protocols for name in protocol.skip}
    return {*skipped, *traits.raw_network.get("skip", {}), *skipped_if_unsupported(traits.base)}


def _refuse_if_skipped(name: str, traits: Traits) -> None:
    if reason := traits.raw_network.get("skip", {}).get(name):
        raise Unsupported(f"skipped by the network file: {reason}")
    for protocol in protocols_of(traits.network.observe, traits.network.groups).values():
        if name in protocol.skip:
            raise Unsupported(protocol.skip[name])


def _refuse_if_kills_are_skipped(written: Sequence[RawStep], traits: Traits) -> None:
    """Interrupt no start in a network that skips every other kill that it could meet."""
    possible = _KILLING if has_peers(traits.network) else ("crash-all",)
    if any(INTERRUPT_START in step for step in written) and _skips(traits).issuperset(possible):
        raise Unsupported("the network skips every scenario that kills a node")


def _related_steps(steps: Sequence[RawStep]) -> dict[str, Collection[str]]:
    """Let a waiver for kills cover the interrupted starts, which are kills too."""
    return {step["name"]: (KILL, "crash") for step in steps if "name" in step and INTERRUPT_START in step}


def _defaults(traits: Traits) -> Iterator[tuple[Loc, Any]]:
    if not (traits.network.has_quorum or has_peers(traits.network)):
        yield ("network", "quorum"), "1/2"  # a single node need not declare one
    for number, load in enumerate(traits.base.workload):
        if load.send.signs and load.contracts is None:
            yield workload_override(number, "contracts", True, traits)


def _upgrade_first(written: Sequence[RawStep], *, is_mixed: bool) -> list[RawStep]:
    """Begin with the upgrade. It replaces the scenario's own, or else takes the first step's start time."""
    first, *others = written
    upgrade: RawStep = {
        UPGRADE: {"to": LAST_VERSION},
        "name": UPGRADE,
        **({"role": "alternate"} if is_mixed else {}),
    }
    if UPGRADE in first:
        kept = {key: first[key] for key in ("name", "at", "roll", MEASURE) if key in first}
        return [upgrade | kept, *others]
    start = {"at": first["at"]} if "at" in first else {}
    return [upgrade | start, {key: value for key, value in first.items() if key != "at"}, *others]


def _after_upgrade(fitted: Sequence[FittedStep], traits: Traits) -> Iterator[RawStep]:
    """Yield the steps, none of which may begin before the upgrade has ended."""
    upgrades = [one.step for one in fitted if one.source == 0]
    yield from upgrades
    for one in fitted[len(upgrades) :]:
        step = one.step
        # A time counts from the steady state, and a condition may be met at once.
        if str(step.get("at", ""))[:1].isdigit():
            step = {**step, "at": f"end of {upgrades[-1]['name']} + {step['at']}"}
        elif "when" in step and "at" not in step:
            step = {**step, "after_recovery": True}
        yield step
        if traits.halt and one.role == "expendable" and fault_of(step).get("wipe") and "name" in step:
            yield from _replay(step["name"], fault_of(step).get("of"), traits)


def _replay(wipe: str, node: Any, traits: Traits) -> Iterator[RawStep]:
    """Let the previous version execute the blocks from before a planned halt, as an operator would."""
    for group in (group for group in traits.versioned if node in group.members):
        back = {"of": node, "to": group.version}
        yield {"at": f"end of {wipe} - 1s", UPGRADE: back, "name": f"{wipe}-replay"}
        (again,) = fit_timeline([{UPGRADE: {"of": node, "to": LAST_VERSION}}], traits).steps
        yield {**again.step, "at": f"end of {wipe} + 1s", "name": f"{wipe}-upgrade"}


def _with_repeats(steps: Sequence[RawStep], traits: Traits, *, keeps_order: bool) -> list[RawStep]:
    """Add the repeats at the end. In a long trial, a restart there would cure the earlier faults."""
    repeats = {step["name"]: step for step in _repeats_at_candidate(steps[1:], traits)}
    ordered = []
    for step in steps:
        ordered.append(step)
        if keeps_order and (repeat := repeats.pop(f"{step.get('name')}-candidate", None)):
            ordered.append(repeat)
    return [*ordered, *repeats.values()]


def _repeats_at_candidate(steps: Sequence[RawStep], traits: Traits) -> Iterator[RawStep]:
    """Repeat each fault whose random targets may all be in groups that the release does not change."""
    if len(traits.changed_groups) == len(traits.groups):
        return
    targets: dict[str, Any] = {
        "of": candidate_of(traits).upgraded or [*traits.last_versions],
        "pick": "any 1",
    }
    for number, step in enumerate(steps, 1):
        kind, fault = kind_of(step), fault_of(step)
        is_random = "pick" in fault and "of" not in fault and "each" not in step
        if is_random and kind != REQUEST and as_list(step.get("role")) != ["expendable"]:
            fields = {key: value for key, value in fault.items() if key not in ("by", "where", "but")}
            name = f"{step.get('name', f'{kind}-{number}')}-candidate"
            kept: RawStep = {
                key: step[key] for key in ("for", "only_if", "skip_with", "setup") if key in step
            }
            yield {kind: fields | targets, "name": name, **kept}
            yield from _follow_ups(steps[number:], step.get("name", name), name)


def _follow_ups(steps: Sequence[RawStep], original: str, repeat: str) -> Iterator[RawStep]:
    """Repeat the steps that take their targets from the ``original`` step."""
    for step in steps:
        kind, fault = kind_of(step), fault_of(step)
        if fault.get("of") == original:
            copy = {**step, kind: {**fault, "of": repeat}, "name": f"{step.get('name', kind)}-candidate"}
            if original in (words := str(copy.pop("at", "")).split()):
                copy["at"] = " ".join(repeat if word == original else word for word in words)
            yield copy


def _on_previous(step: RawStep, traits: Traits) -> RawStep:
    """Replace an upgrade with a graceful restart, so that only the version differs from the candidate's."""
    if UPGRADE not in step:
        return step
    timing = {key: value for key, value in step.items() if key not in (UPGRADE, "for")}
    targets = {key: value for key, value in fault_of(step).items() if key not in ("to", "upon")}
    return {**timing, "restart": comparing_steps.like_upgrade(targets, traits)}
