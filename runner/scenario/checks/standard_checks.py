"""Expands the standard checks into expectations, from what the network file makes observable. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from importlib import import_module
from typing import Any

from faults.fields import Duration
from runner.predicates.chain.progress import Progress
from runner.predicates.standard.recovery import RECOVERY_HOLD_S
from runner.records.checks import STANDARD
from runner.records.standard_checks import AppliedWaiver, Derived, NotChecked
from runner.scenario.checks.waivers import WHOLE_RUN, covers, is_lasting, remaining, waivers_of
from runner.scenario.checks.windows import BEFORE_WITHIN_S, within_and_hold
from runner.scenario.model import All, Expectation, Named, Scenario
from runner.scenario.standard.conditions import (
    Condition,
    declared_blocks,
    has_peers,
    is_offline_copy,
    on_fact,
)
from runner.scenario.standard.deadline import Deadline, deadline_of
from runner.scenario.standard.watch import WATCH, pace_conditions

STEADY, RECOVERY = "steady state", "full recovery"
OFFLINE_IDLE_S = 20.0
"""How long a single node on existing data is watched for a new block."""
MISSING = 0.5
"""The ``missing`` of the checks that allow gaps."""


@dataclass(frozen=True)
class StandardChecks:
    """The standard checks of one scenario."""

    expectations: tuple[Expectation, ...]
    not_checked: tuple[NotChecked, ...]
    waivers: tuple[AppliedWaiver, ...]
    deadline: Deadline
    if_observed: Mapping[str, NotChecked]
    """The expectations on a fact that the steady state lacked, and what to report if it never appears."""


def bind(scenario: Scenario, derived: Derived) -> Scenario:
    """Return the scenario with its standard checks, adapted to what the steady state showed."""
    if not (scenario.standard or scenario.network.standard_units):
        return scenario
    scenario = replace(scenario, derived=derived)
    checks, network = standard_checks(scenario), scenario.network
    lengths = {"deadline": checks.deadline.seconds, "failover": checks.deadline.outage_s}
    units = {**network.units, **{unit: lengths[unit] for unit in network.standard_units}}
    network = replace(network, units=units)
    return replace(scenario, network=network, expect=(*scenario.explicit, *checks.expectations))


def standard_checks(scenario: Scenario) -> StandardChecks:
    """Expand the checks that ``scenario.standard`` names, less the waived ones."""
    deadline, waivers = deadline_of(scenario), waivers_of(scenario)
    found = list(_conditions(scenario))
    found += _unobserved({_check_of(one) for one in found}, scenario)
    found = [one for one in found if _check_of(one) in scenario.standard]
    checks = [one for one in found if isinstance(one, Named)]
    waivers = tuple(waiver for waiver in waivers if waiver.check in scenario.standard)
    lasting = [waiver for waiver in waivers if is_lasting(waiver, scenario.timeline)]
    windowed = [waiver for waiver in waivers if waiver.steps and waiver.check not in WHOLE_RUN]
    left = remaining(checks, lasting, scenario.network)

    def expectation(name: str, parts: list[Named], **fields: Any) -> Iterator[Expectation]:
        own = (one for one in windowed if any(covers(one, part) for part in parts))
        if parts:
            yield Expectation(name, that=All(tuple(parts)), standard=True, waivers=tuple(own), **fields)

    healthy = [check for check in left if STANDARD[check.predicate.name].when == "recovery"]
    steady = [check for check in healthy if not STANDARD[check.predicate.name].is_learned]
    steady_s, within = Duration(_steady_within_s(scenario)), Duration(deadline.seconds)
    expectations = [
        *expectation(STEADY, steady, phase="before", of="faults", within=steady_s),
        *expectation(
            RECOVERY,
            healthy,
            phase="after",
            of="faults",
            within=within,
            hold=Duration(RECOVERY_HOLD_S),
            waivers_last=bool(scenario.watch),
        ),
    ]
    if scenario.watch:
        lasts = [*healthy, *pace_conditions(scenario)]
        expectations += expectation(
            WATCH, lasts, phase="always", tolerate=Duration(deadline.outage_s), waivers_last=True
        )
    if_observed = {}
    for row in (row for row in STANDARD.values() if row.when == "always"):
        parts = [one for one in left if one.predicate.name == row.name]
        expectations += expectation(row.result, parts, phase="always", missing=MISSING * row.allows_gaps)
        if (
            parts
            and row.on_blocks
            and (gap := _lacking(scenario, row.name, vars(parts[0].predicate)["fact"]))
        ):
            if_observed[row.result] = gap
    whole = {(waiver.check, waiver.fact) for waiver in lasting if not waiver.nodes}
    not_checked = dict.fromkeys(
        one
        for one in found
        if isinstance(one, NotChecked) and whole.isdisjoint({(one.check, ""), (one.check, one.fact)})
    )
    return StandardChecks(tuple(expectations), tuple(not_checked), waivers, deadline, if_observed)


def _lacking(scenario: Scenario, check: str, fact: str) -> NotChecked | None:
    if not any(isinstance(one, Named) for one in on_fact(scenario, Progress, fact)):
        return NotChecked(check, f"no node reports '{fact}'", fact=fact)
    return NotChecked(check, f"'{fact}' did not rise", fact=fact) if scenario.derived.idle else None


def _check_of(condition: Condition) -> str:
    return condition.check if isinstance(condition, NotChecked) else condition.predicate.name


def idle_after_s(scenario: Scenario) -> float | None:
    """Return for how long the chain must stand still to count as idle; None if it has to grow."""
    blocks = declared_blocks(scenario.network)
    if any(load.find or load.register for load in scenario.workload):
        return None
    if is_offline_copy(scenario.network) and blocks != {"on_demand"}:
        return OFFLINE_IDLE_S
    if "always" in blocks:
        return None
    declared = scenario.recovery or scenario.network.recovery
    return (
        RECOVERY_HOLD_S
        if blocks
        else declared.seconds(scenario.network.units)
        if declared
        else BEFORE_WITHIN_S
    )


def _steady_within_s(scenario: Scenario) -> float:
    units = scenario.network.units
    explicit = (within_and_hold(one, units)[0] for one in scenario.explicit if one.phase == "before")
    unmeasured = deadline_of(replace(scenario, derived=Derived()))
    return max(BEFORE_WITHIN_S, unmeasured.seconds, 1.5 * (idle_after_s(scenario) or 0.0), *explicit)


def _conditions(scenario: Scenario) -> Iterator[Condition]:
    for row in STANDARD.values():
        if row.module:
            yield from getattr(import_module(f"runner.scenario.standard.{row.module}"), row.name)(scenario)


def _unobserved(found: set[str], scenario: Scenario) -> Iterator[NotChecked]:
    """Yield the checks for which the network file provides nothing."""
    if not has_peers(scenario.network):
        found = found | {"agree"}
    for row in sorted(STANDARD.values(), key=lambda row: row.uses_workload):
        if row.lacks and found.isdisjoint({row.name, row.implied_by}):
            has_no_load = row.uses_workload and not scenario.workload
            yield NotChecked(row.name, (STANDARD["serves"] if has_no_load else row).lacks)
