"""Fits a scenario document to a network: checks its needs, and gives the values that replace its own."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from random import Random
from typing import Any

from faults.fields import as_list, parse_duration
from faults.node_pool import Pool
from faults.select import select
from runner.networks.drivers import is_created, nodes_of
from runner.scenario.checks.standard_checks import RECOVERY
from runner.scenario.checks.waivers import conditions
from runner.scenario.document.pydantic_errors import validate_model
from runner.scenario.observers.observe import queries_of
from runner.scenario.portable.fields import PortableFields, PortableStepFields
from runner.scenario.portable.needs import WHY_UNMET
from runner.scenario.portable.raw_steps import PORTABLE_STEP_KEYS, fault_of
from runner.scenario.portable.timeline import FittedStep, fit_timeline
from runner.scenario.portable.traits import NoDataFolder, Traits, Unsupported
from runner.scenario.problems import Loc, Report
from runner.scenario.standard.conditions import declared_blocks, is_offline_copy

BASE_KEYS = ("seatrial", "parameters", "sweep", "network", "workload", "recovery")
"""The sections of a scenario from which its ``Traits`` are loaded."""


@dataclass(frozen=True)
class Fitted:
    """A scenario's ordinary steps, the overrides that they need by document path, and notes on them."""

    steps: Sequence[FittedStep]
    overrides: Mapping[Loc, Any]
    notes: Sequence[str]


def check_keys(data: Mapping[str, Any], report: Report) -> None:
    """Report the problems of a document's portable keys."""
    # Set-up steps may have parameters, and are checked as a part of the network.
    own = {key: data[key] for key in PortableFields.model_fields if key in data and key != "setup"}
    fields = validate_model(PortableFields, own, (), report)
    if fields and fields.extra_recovery and fields.extra_recovery.is_protocol:
        report.add(("extra_recovery",), "'extra_recovery' cannot use protocol units: use seconds or minutes")
    for index, step in enumerate(data["timeline"] if isinstance(data.get("timeline"), list) else ()):
        if isinstance(step, dict):
            own, loc = {key: step[key] for key in step if key in PORTABLE_STEP_KEYS}, ("timeline", index)
            validate_model(PortableStepFields, own, loc, report)
            for key in ("of", "where") if "role" in own else ():
                if key in fault_of(step):
                    text = f"'role' takes the place of '{key}': remove one of them"
                    report.add((*loc, "role"), text, key=True)


def fit(data: Mapping[str, Any], traits: Traits) -> Fitted:
    """Check the needs of a document that has passed ``check_keys``, and fit its steps. Raises Unsupported."""
    no_folder = None
    for index, need in enumerate(as_list(data.get("needs", []))):
        if reason := WHY_UNMET[need](traits):
            if need != "data" or not is_created(traits.network):
                raise Unsupported(reason, ("needs", index))
            no_folder = NoDataFolder(reason, ("needs", index))
    timeline = fit_timeline(data.get("timeline", []), traits)
    if no_folder:  # any other reason comes first, because a data folder would not help then
        raise no_folder
    overrides = dict(_spared_workloads(timeline.steps, traits))
    kept = (data["timeline"][index] for index in dict.fromkeys(one.source for one in timeline.steps))
    if added := [one for step in kept for one in step.get("setup") or ()]:
        overrides["setup",] = [*as_list(data.get("setup", [])), *added]
    origins = {str(one.step["name"]): one.origin for one in timeline.steps if "name" in one.step}
    waivers = {("waive",): data.get("waive", []), ("network", "waive"): traits.raw_network.get("waive", [])}
    for loc, declared in waivers.items():
        if (widened := with_derived_steps(declared, origins)) != as_list(declared):
            overrides[loc] = widened
    return Fitted(timeline.steps, overrides, timeline.notes)


def with_derived_steps(declared: Any, origins: Mapping[str, str]) -> list[Any]:
    """Return a copy of some waivers, in which each also covers the steps whose origin it covers."""
    waivers: list[Any] = deepcopy(as_list(declared))
    for waiver in (one for one in waivers if isinstance(one, dict) and "steps" in one):
        own = as_list(waiver["steps"])
        if added := [name for name, origin in origins.items() if origin in own and name not in own]:
            replaced = {origins[name] for name in added} - origins.keys()
            waiver["steps"] = [*(name for name in own if str(name) not in replaced), *added]
    return waivers


def workload_override(number: int, key: str, value: Any, traits: Traits) -> tuple[Loc, Any]:
    """Return the path and the value that set a field of a workload, which may be only a preset's name."""
    written = traits.base.resolved["workload"]
    loc, load = (
        (("workload", number), written[number]) if isinstance(written, list) else (("workload",), written)
    )
    return ((*loc, key), value) if isinstance(load, dict) else (loc, {"send": load, key: value})


def _spared_workloads(steps: Sequence[FittedStep], traits: Traits) -> Iterator[tuple[Loc, Any]]:
    """A node may acknowledge a write that is only on its own disk so far, and a wipe would erase that."""
    wiped = [fault_of(one.step).get("of") for one in steps if one.role == "expendable"]
    if not (wiped and traits.network.surveyed):
        return
    pool = Pool(nodes=tuple(nodes_of(traits.network)), rng=Random(0), quorum=traits.network.quorum)
    for number, load in enumerate(traits.base.workload):
        if load.find and (others := [name for name in select(load.to, pool) if name not in wiped]):
            yield workload_override(number, "to", others, traits)


def longer_recovery(extra: str, traits: Traits) -> str | None:
    """Return the declared deadline with ``extra`` added; None if there is none."""
    declared = traits.base.recovery or traits.network.recovery
    if declared is None:
        return None
    return f"{declared.seconds(traits.network.units) + parse_duration(extra).seconds():g}s"


def pace_expectation(pace: Mapping[str, Any], traits: Traits) -> dict[str, Any] | None:
    """Return the expectation for the written ``pace``; None if the chain owes no progress."""
    network = traits.network
    if not traits.base.workload and ("on_demand" in declared_blocks(network) or is_offline_copy(network)):
        return None
    owed = (part.predicate for one in traits.base.expect if one.name == RECOVERY for part in conditions(one))
    if not (progress := next((vars(check) for check in owed if check.name == "progress"), None)):
        return None
    fields = {"fact": progress["fact"], **{key: [*progress[key]] for key in ("of", "but") if progress[key]}}
    is_random = any(query.random for group in traits.groups for query in queries_of(network, group))
    that = {"progress": {**fields, "rate": (is_random and pace.get("random")) or pace["rate"]}}
    return {"after": "faults", "within": "1 deadline", "that": that, "name": "usual-pace"}
