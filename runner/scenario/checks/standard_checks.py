"""Expands the standard checks into expectations, from what the network file makes observable. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from math import ceil
from typing import Any

from faults.fields import Duration
from runner.predicates.chain.chain_safety import NeverBack, NoConflict
from runner.predicates.chain.progress import Progress
from runner.predicates.connections.graph import Connected
from runner.predicates.predicate import Predicate
from runner.predicates.processes.crash import NoCrash
from runner.predicates.service.linearizable import Linearizable
from runner.predicates.service.workload import NoStaleRead, NothingLost, NothingTwice, WorkloadPredicate
from runner.predicates.standard import AvailableInFaults, EachServes, KeepsUp, RunningUp
from runner.records.standard_checks import AppliedWaiver, Derived, NotChecked
from runner.scenario.checks.waivers import covers, is_lasting, remaining, waivers_of
from runner.scenario.checks.windows import BEFORE_WITHIN_S, DEADLINE_S, within_and_hold
from runner.scenario.model import All, Expectation, Group, Named, Network, Observe, Scenario
from runner.scenario.observers.observe import facts_of, points_in, protocols_of, queries_of
from runner.workload.config import Workload

STEADY, RECOVERY = "steady state", "full recovery"
HOLD_S = 5.0
PAUSES_PER_DEADLINE = 6
OUTAGES_PER_DEADLINE = 3
SERVED_SHARE = 0.75
MISSING = 0.5
"""A node that does not report its blocks for a while is judged by the recovery, not by the safety checks."""
_INVARIANTS = {
    "no_crash": "no crash",
    "no_conflict": "no conflict",
    "never_back": "no rollback",
    "nothing_lost": "no lost write",
    "nothing_twice": "no duplicate write",
    "no_stale_read": "no stale read",
    "linearizable": "linearizable history",
    "available": "quorum available",
}
ON_BLOCKS = ("no_conflict", "never_back")
_NEEDS = {
    "agree": "no node reports 'head', 'height' or another point",
    "progress": "no node reports 'height' or 'finalized'",
    "no_conflict": "no node reports 'finalized' with a hash",
    "never_back": "no node reports 'finalized'",
    "serves": "there is no workload",
    "nothing_lost": "no workload has a 'find'",
    "nothing_twice": "no workload's 'find' reads blocks or counts",
    "no_stale_read": "no workload has a 'read'",
}
Condition = Named | NotChecked


@dataclass(frozen=True)
class Deadline:
    """The recovery deadline, where it comes from, and the longest outage of a healthy quorum."""

    seconds: float
    origin: str
    outage_s: float

    def __str__(self) -> str:
        return f"{self.seconds:g} s, from {self.origin}"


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
    found = [*_recovery_conditions(scenario), *_invariants(scenario, deadline)]
    found += _unobserved({_check_of(one) for one in found}, scenario)
    found = [one for one in found if _check_of(one) in scenario.standard]
    checks = [one for one in found if isinstance(one, Named)]
    waivers = tuple(waiver for waiver in waivers if waiver.check in scenario.standard)
    lasting = [waiver for waiver in waivers if is_lasting(waiver)]
    left = remaining(checks, lasting, scenario.network)

    def expectation(name: str, parts: list[Named], **fields: Any) -> Iterator[Expectation]:
        own = (one for one in waivers if one not in lasting and any(covers(one, part) for part in parts))
        if parts:
            yield Expectation(name, that=All(tuple(parts)), standard=True, waivers=tuple(own), **fields)

    healthy = [check for check in left if check.predicate.name not in _INVARIANTS]
    steady_s, within = Duration(_steady_within_s(scenario)), Duration(deadline.seconds)
    expectations = [
        *expectation(STEADY, healthy, phase="before", of="faults", within=steady_s),
        *expectation(RECOVERY, healthy, phase="after", of="faults", within=within, hold=Duration(HOLD_S)),
    ]
    if_observed = {}
    for check, name in _INVARIANTS.items():
        parts = [one for one in left if one.predicate.name == check]
        missing = MISSING if check in (*ON_BLOCKS, "no_stale_read", "linearizable") else 0.0
        expectations += expectation(name, parts, phase="always", missing=missing)
        if (
            parts
            and check in ON_BLOCKS
            and (gap := _lacking(scenario, check, vars(parts[0].predicate)["fact"]))
        ):
            if_observed[name] = gap
    whole = {(waiver.check, waiver.fact) for waiver in lasting if not waiver.nodes}
    not_checked = dict.fromkeys(
        one
        for one in found
        if isinstance(one, NotChecked) and whole.isdisjoint({(one.check, ""), (one.check, one.fact)})
    )
    return StandardChecks(tuple(expectations), tuple(not_checked), waivers, deadline, if_observed)


def _lacking(scenario: Scenario, check: str, fact: str) -> NotChecked | None:
    if not any(isinstance(one, Named) for one in _on_fact(scenario, Progress, fact)):
        return NotChecked(check, f"no node reports '{fact}'", fact=fact)
    return NotChecked(check, f"'{fact}' did not rise", fact=fact) if scenario.derived.idle else None


def _check_of(condition: Condition) -> str:
    return condition.check if isinstance(condition, NotChecked) else condition.predicate.name


def deadline_of(scenario: Scenario) -> Deadline:
    """Return the declared recovery deadline, or else the longest that the network is known to need."""
    network = scenario.network
    defaults: dict[str, float] = {}
    for preset, protocol in protocols_of(network.observe, network.groups).items():
        with suppress(KeyError):  # the network does not declare the unit
            if protocol.recovery:
                defaults[f"the preset {preset}"] = protocol.recovery.seconds(network.units)
    defaults = defaults or {"the default": DEADLINE_S}
    defaults["the measured block interval"] = ceil(PAUSES_PER_DEADLINE * scenario.derived.pause_s)
    defaults["'ready.within'"] = max(
        (
            group.ready.within.seconds()
            for group in network.groups
            if group.ready and "within" in group.ready.model_fields_set
        ),
        default=0.0,
    )
    origin = max(defaults, key=defaults.__getitem__)
    seconds = default_s = defaults[origin]
    if declared := scenario.recovery or network.recovery:
        seconds, origin = declared.seconds(network.units), "'recovery'"
    return Deadline(seconds, origin, min(seconds, ceil(max(seconds, default_s) / OUTAGES_PER_DEADLINE)))


def idle_after_s(scenario: Scenario) -> float | None:
    """Return for how long the chain must stand still to count as idle; None if it has to grow."""
    blocks = _declared_blocks(scenario.network)
    if "always" in blocks or any(load.find or load.register for load in scenario.workload):
        return None
    declared = scenario.recovery or scenario.network.recovery
    return HOLD_S if blocks else declared.seconds(scenario.network.units) if declared else BEFORE_WITHIN_S


def _declared_blocks(network: Network) -> set[str]:
    return {one.blocks for one in protocols_of(network.observe, network.groups).values() if one.blocks}


def _steady_within_s(scenario: Scenario) -> float:
    units = scenario.network.units
    explicit = (within_and_hold(one, units)[0] for one in scenario.explicit if one.phase == "before")
    unmeasured = deadline_of(replace(scenario, derived=Derived()))
    return max(BEFORE_WITHIN_S, unmeasured.seconds, 1.5 * (idle_after_s(scenario) or 0.0), *explicit)


def _named(predicate: Predicate) -> Named:
    fact = vars(predicate).get("fact")
    return Named(predicate, f"{predicate.name}: {fact}" if fact else predicate.name)


def _queries(network: Network) -> Mapping[str, tuple[Observe, ...]]:
    return {group.name: queries_of(network, group) for group in network.groups if not group.helper}


def _facts(queries: tuple[Observe, ...]) -> frozenset[str]:
    return facts_of(queries) | ({"height"} if "head" in points_in(queries) else set())


def _on_fact(
    scenario: Scenario,
    check: type[KeepsUp | Progress | NoConflict | NeverBack],
    fact: str,
    provides: Callable[[tuple[Observe, ...]], frozenset[str]] = _facts,
    **fields: Any,
) -> Iterator[Condition]:
    """Yield a check for the groups whose queries provide its fact, and whose nodes do report it."""
    by_group = _queries(scenario.network)
    declaring = [group for group, queries in by_group.items() if fact in provides(queries)]
    reporting = tuple(group for group in declaring if f"{group}.{fact}" not in scenario.derived.unreported)
    if not reporting and check.name in ON_BLOCKS:  # a fact that appears late is still held to them
        reporting = tuple(declaring)
    if reporting:
        yield _named(check(fact=fact, of=None if len(reporting) == len(by_group) else reporting, **fields))
    if silent := [group for group in declaring if group not in reporting]:
        subject = f"the group '{silent[0]}' does not report" if reporting else "no node reports"
        is_stuck = check.name == "progress" and fact == "height"
        yield NotChecked(check.name, f"{subject} '{fact}'", "idle" if is_stuck else "unobserved", fact)


def _recovery_conditions(scenario: Scenario) -> Iterator[Condition]:
    network, derived = scenario.network, scenario.derived
    yield _named(RunningUp())
    if not network.surveyed or sum(len(one.members) for one in network.groups if not one.helper) > 1:
        no_graph = NotChecked("connected", "no connection between the nodes was observed before the faults")
        yield no_graph if derived.unconnected else _named(Connected())
        yield from _agreements(scenario)
    for fact in ("height", "finalized"):
        for check in _on_fact(
            scenario, Progress, fact, interval=_epoch(network, fact) or _paced(derived, fact)
        ):
            yield _idle(network, "progress") if derived.idle and isinstance(check, Named) else check
    for load in scenario.workload:
        yield _named(EachServes(load=load.name, each=True, share=f"{SERVED_SHARE:.0%}", latency=load.timeout))


def _agreements(scenario: Scenario) -> Iterator[Condition]:
    groups = _queries(scenario.network).values()
    points = {fact for queries in groups for fact in points_in(queries)}
    agree = partial(_on_fact, scenario, KeepsUp, lag=0 if scenario.derived.idle else None)
    for fact in sorted(points, key=lambda fact: (fact != "head", fact)):
        yield from agree(fact, points_in)
    if any(fact.endswith(".head") for fact in scenario.derived.unreported):
        yield from agree("height", facts_of)
    else:
        yield from agree("height", _facts_without_head)
    for fact in plain_facts(scenario.network):
        queries = [query for own in groups for query in own if fact in query.facts]
        per = "height" if all("height" in _facts((query,)) for query in queries) else None
        if fact in scenario.derived.unshared:
            yield NotChecked("agree", f"'{fact}' is no point, and differs between healthy nodes", fact=fact)
        else:
            yield from agree(fact, per=per)


def _facts_without_head(queries: tuple[Observe, ...]) -> frozenset[str]:
    return frozenset() if "head" in points_in(queries) else facts_of(queries)


def plain_facts(network: Network) -> list[str]:
    """Return ``head`` and ``state`` if they are reported without a height, and so may mean anything."""
    queries = [query for own in _queries(network).values() for query in own]
    return [fact for fact in ("head", "state") if fact in facts_of(queries) - points_in(queries)]


def _epoch(network: Network, fact: str) -> Duration | None:
    """Return the interval of a fact that counts epochs, which would take too long to measure."""
    counts_epochs = any(one.units.get(fact) == "epoch" for own in _queries(network).values() for one in own)
    return Duration(1, "epoch") if counts_epochs and "epoch" in network.units else None


def _paced(derived: Derived, fact: str) -> Duration | None:
    """Return an interval whose stall time covers the rest that the healthy chain took."""
    pause_s = derived.rest_s if fact == "height" else max(derived.rest_s, derived.pause_s)
    return Duration(pause_s / 2) if derived.rest_s else None


def _idle(network: Network, check: str) -> NotChecked:
    if _declared_blocks(network):
        return NotChecked(check, "the chain grows only with writes, and no workload sends any")
    reason = "the chain did not grow before the faults; add a workload, or waive 'progress' if it is idle"
    return NotChecked(check, reason, "idle")


def _invariants(scenario: Scenario, deadline: Deadline) -> Iterator[Condition]:
    groups: tuple[Group, ...] = scenario.network.groups
    has_helpers = any(group.helper for group in groups)
    yield _named(NoCrash(of=tuple(group.name for group in groups) if has_helpers else None))
    yield from _on_fact(scenario, NoConflict, "finalized", points_in)
    yield from _on_fact(scenario, NeverBack, "finalized")
    yield from _on_fact(scenario, NeverBack, "height", _durable_facts)
    for load in scenario.workload:
        yield from (_named(check(load=load.name)) for check in _workload_checks(load))
    yield _availability(scenario, deadline)


def _durable_facts(queries: tuple[Observe, ...]) -> frozenset[str]:
    is_durable = any(query.protocol and query.protocol.durable_height for query in queries)
    return (
        _facts(queries) - {"finalized"} if is_durable and "finalized" not in _facts(queries) else frozenset()
    )


def _workload_checks(load: Workload) -> Iterator[type[WorkloadPredicate]]:
    if load.register:
        yield Linearizable
        return
    if load.find:
        yield NothingLost
    if load.find and (load.find.by_height or load.find.counts):
        yield NothingTwice
    if load.read:
        yield NoStaleRead


def _availability(scenario: Scenario, deadline: Deadline) -> Condition:
    if not scenario.network.has_quorum:
        return NotChecked("available", "the network declares no 'quorum'")
    rising = (check for fact in ("finalized", "height") for check in _on_fact(scenario, Progress, fact))
    lasting = [waiver for waiver in waivers_of(scenario) if is_lasting(waiver)]
    owed = remaining((check for check in rising if isinstance(check, Named)), lasting, scenario.network)
    fact = vars(owed[0].predicate)["fact"] if owed and not scenario.derived.idle else None
    if not (fact or scenario.workload):
        no_work = NotChecked("available", "there is no workload, and no fact that has to rise")
        return _idle(scenario.network, "available") if owed else no_work
    limit, within = Duration(deadline.outage_s), Duration(deadline.seconds)
    return _named(AvailableInFaults(fact=fact, within=limit, deadline=within))


def _unobserved(found: set[str], scenario: Scenario) -> Iterator[NotChecked]:
    """Yield the checks for which the network file provides nothing."""
    if "connected" not in found:  # a single node
        found = found | {"agree"}
    if "linearizable" in found:
        found = found | {"nothing_lost", "no_stale_read"}
    for check, reason in _NEEDS.items():
        if check not in found:
            is_about_writes = "workload" in reason and not scenario.workload
            yield NotChecked(check, _NEEDS["serves"] if is_about_writes else reason)
