"""Rewrites a series so that its faults meet the candidate. Pure.

Every trial starts on the previous version and upgrades, so the candidate always has that version's data, and
never has to start a chain from its genesis.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import replace
from typing import Any

from faults.fields import as_list
from faults.quorum import tolerated
from runner.campaigns.gate.candidate.adaptations import ADAPTATIONS, Adaptation
from runner.campaigns.gate.candidate.draft import (
    SINGLE_NODE,
    UPGRADE,
    Draft,
    RawStep,
    Unadaptable,
    Unsupported,
    as_text,
    candidate_of,
)
from runner.campaigns.model import Series
from runner.scenario.checks.waivers import WHOLE_RUN
from runner.scenario.model import Scenario
from runner.scenario.observers.observe import protocols_of
from runner.scenario.standard.voting_power import power_facts
from runner.scenario.timeline.steps import STEP_KEYS

F_IS_ZERO = "the quorum needs every validator, so f is 0"
F_IS_ZERO_IF_EQUAL = "f is 0 if the validators have equal power; if they do not, declare 'stake'"
_ON_LINKS = {"partition", "isolate", "link"}


def on_candidate(
    series: Series, raw: Mapping[str, Any], base: Scenario, adapt: Sequence[Adaptation]
) -> Series:
    """Return the series with the overrides that fit its scenario ``raw`` to the network of ``base``.

    Raises Unsupported or Unadaptable.
    """
    steps, expect = raw.get("timeline"), raw.get("expect", [])
    if not (steps and isinstance(steps, list) and isinstance(expect, list) and all(map(_is_step, steps))):
        raise Unadaptable("needs a valid timeline with at least one step: run 'seatrial check' on it")
    draft = Draft(base, candidate_of(base), deepcopy(steps), [*expect])
    _require_support(draft, series.name)
    if draft.is_single_node:
        draft.steps = [step for step in draft.steps if _ON_LINKS.isdisjoint(step)]
        if _ON_LINKS.intersection(steps[0]):
            raise Unsupported(SINGLE_NODE)
    for step in draft.steps:
        _require_enough_nodes(draft, step)
    has_upgrade = UPGRADE in draft.steps[0]
    for name in adapt:
        ADAPTATIONS[name](draft)
    if draft.candidate.versions:
        _install(draft, has_upgrade=has_upgrade)
    if not draft.network.has_quorum and draft.implied_quorum:
        draft.sets["network.quorum"] = draft.implied_quorum
    for number, load in enumerate(base.workload):
        if load.send.signs and load.contracts is None:
            draft.set_workload(number, "contracts", True)
    _widen_waivers(draft, {step.get("name") for step in steps})
    sets = {**draft.sets, "timeline": draft.steps, **({"expect": draft.expect} if draft.expect else {})}
    has_previous = draft.candidate.versions and not draft.candidate.at_halt
    on_previous = [_on_previous(step, replaces=draft.network.replaces_nodes) for step in draft.steps]
    return replace(
        series,
        sets={
            **{path: value for path, value in series.sets.items() if path.split(".")[0] not in sets},
            **{path: as_text(value) for path, value in sets.items()},
        },
        is_mixed=draft.is_mixed,
        caveats=tuple(draft.caveats),
        previous_sets={"timeline": as_text(on_previous)} if has_previous else {},
    )


def _is_step(step: Any) -> bool:
    return (
        isinstance(step, dict)
        and isinstance(step.get("name", ""), str)
        and isinstance(step.get(UPGRADE, {}), dict)
    )


def _require_support(draft: Draft, name: str) -> None:
    network = draft.network
    if reason := draft.raw_network.get("skip", {}).get(name):
        raise Unsupported(f"skipped by the network file: {reason}")
    for protocol in protocols_of(network.observe, network.groups).values():
        if name in protocol.skip:
            raise Unsupported(protocol.skip[name])
    if UPGRADE in draft.steps[0] and not draft.candidate.versions:
        raise Unsupported("no running group declares 'versions'")


def _require_enough_nodes(draft: Draft, step: RawStep) -> None:
    voters = {node.participant or node.name: node.stake for node in draft.voters}
    needs_all = len(set(voters.values())) == 1 and not tolerated(len(voters), draft.network.quorum)
    for fault in (one for one in step.values() if isinstance(one, dict)):
        sizes = fault["sides"].values() if isinstance(fault.get("sides"), dict) else [fault.get("pick")]
        if needs_all and "f" in sizes:
            raise Unsupported(F_IS_ZERO_IF_EQUAL if power_facts(draft.base) else F_IS_ZERO)
        if fault.get("shape") == "thirds" and 0 < len(voters) < 3:
            raise Unsupported("there are fewer than three validators")


def _install(draft: Draft, *, has_upgrade: bool) -> None:
    """Begin with the upgrade. It replaces the scenario's own, or else takes the first step's start time."""
    first = draft.steps.pop(0) if has_upgrade else draft.steps[0]
    start = {"at": first.pop("at")} if "at" in first else {}
    roll = {"roll": first["roll"]} if has_upgrade and "roll" in first else {}
    if draft.candidate.at_halt:
        start = roll = {}
    name = first.get("name", UPGRADE) if has_upgrade else UPGRADE
    later_start = {} if roll or draft.candidate.at_halt else {"at": name}
    upgrades = [
        {**draft.upgrade(targets, version), **roll, "name": f"{name}-{version}" if number else name}
        | (later_start if number else start)
        for number, (version, targets) in enumerate(_targets(draft).items())
    ]
    for step in draft.steps:
        # A time counts from the steady state, and a condition may be met at once.
        if str(step.get("at", ""))[:1].isdigit():
            step["at"] = f"end of {upgrades[-1]['name']} + {step['at']}"
        elif "when" in step and "at" not in step:
            step["after_recovery"] = True
    draft.steps = [*upgrades, *draft.steps, *(() if draft.is_mixed else _repeats_at_candidate(draft))]


def _targets(draft: Draft) -> dict[str, list[str]]:
    """Return the nodes or groups to upgrade to each version: all, or every other node for a mixed network."""
    chosen = set(draft.candidate.upgraded[::2])
    targets: dict[str, list[str]] = {}
    for group in (group for group in draft.network.groups if group.name in draft.candidate.versions):
        is_whole = not draft.is_mixed and (group.name != "nodes" or len(draft.network.groups) == 1)
        nodes = [node for node in group.members if node in chosen or not draft.is_mixed]
        if own := [group.name] if is_whole or not draft.network.surveyed else nodes:
            targets.setdefault(draft.candidate.versions[group.name], []).extend(own)
    return targets


def _repeats_at_candidate(draft: Draft) -> Iterator[RawStep]:
    """Repeat each fault whose random targets may all be in groups that the release does not change."""
    if len(draft.candidates) == len(draft.groups):
        return
    targets = {"of": draft.candidate.upgraded or [*draft.candidate.versions], "pick": "any 1"}
    for number, step in enumerate(draft.steps, 1):
        for kind in step.keys() - STEP_KEYS - {"request"}:
            is_picked = isinstance(fault := step[kind], dict) and "pick" in fault
            if is_picked and ("of" not in fault or step is draft.main_step):
                fields = {key: value for key, value in fault.items() if key not in ("by", "where", "but")}
                name = f"{step.get('name', f'{kind}-{number}')}-candidate"
                yield {kind: fields | targets, "name": name} | ({"for": step["for"]} if "for" in step else {})
                yield from _follow_ups(draft.steps[number:], step.get("name", name), name)


def _follow_ups(steps: Sequence[RawStep], original: str, repeat: str) -> Iterator[RawStep]:
    """Repeat the steps that take their targets from the ``original`` step."""
    for step in steps:
        for kind in step.keys() - STEP_KEYS:
            fault = step[kind] if isinstance(step[kind], dict) else {"of": step[kind]}
            if fault.get("of") == original:
                copy = {**step, kind: {**fault, "of": repeat}, "name": f"{step.get('name', kind)}-candidate"}
                if original in (words := str(copy.pop("at", "")).split()):
                    copy["at"] = " ".join(repeat if word == original else word for word in words)
                yield copy


def _widen_waivers(draft: Draft, written: Collection[str]) -> None:
    """Extend the network's waivers for a step to the steps that the gate has derived from it.

    Damage that shows only later cannot be dated between a fault and the step that prepares it, so a waiver
    of such a check covers both.
    """
    declared = as_list(draft.raw_network.get("waive", []))
    waivers = deepcopy(declared)
    names = [step["name"] for step in draft.steps if "name" in step]
    for waiver in (waiver for waiver in waivers if "steps" in waiver):
        own = as_list(waiver["steps"])
        added = [name for name in names if name not in own and _origin(name, written) in own]
        if waiver["check"] in WHOLE_RUN:
            added += (name for name in _preparations(draft.steps, {*own, *added}) if name not in own)
        if added:
            waiver["steps"] = [*own, *added]
    if waivers != declared:
        draft.sets["network.waive"] = waivers


def _preparations(steps: Sequence[RawStep], waived: set[str]) -> Iterator[str]:
    """Yield the steps whose fault need not trigger, and from which a waived step takes its time."""
    covered = (step for step in steps if waived & {step.get("name"), *step.keys() - STEP_KEYS})
    anchors = {word for step in covered for word in str(step.get("at", "")).split()}
    for step in steps:
        is_optional = any(isinstance(fault, dict) and fault.get("optional") for fault in step.values())
        if is_optional and step.get("name") in anchors:
            yield step["name"]


def _origin(name: str, written: Collection[str]) -> str:
    """Return the scenario's step to whose name the gate has added suffixes."""
    while "-" in name and name not in written:
        name = name.rpartition("-")[0]
    return name


def _on_previous(step: RawStep, *, replaces: bool) -> RawStep:
    """Replace an upgrade with a graceful restart, so that only the version differs from the failed trial."""
    if UPGRADE not in step:
        return step
    timing = {key: value for key, value in step.items() if key not in (UPGRADE, "for")}
    targets = {key: value for key, value in step[UPGRADE].items() if key not in ("to", "upon")}
    return {**timing, "restart": {**targets, "signal": "term", "replace": replaces}}
