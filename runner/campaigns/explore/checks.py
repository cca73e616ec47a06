"""Selects the standard checks and the waivers for a search's generated scenarios. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from faults.fields import as_list
from runner.campaigns.explore.search_space import kind_of
from runner.judge.signals.expressions import conjuncts
from runner.networks.protocol import Waiver
from runner.plan.edits import without_step_targets
from runner.predicates.chain.progress import Progress
from runner.predicates.service.available import Available
from runner.scenario.checks.waivers import WHOLE_RUN
from runner.scenario.checks.windows import DEADLINE_S, within_and_hold
from runner.scenario.model import Expectation, Named, Scenario
from runner.scenario.observers.observe import facts_of, protocols_of, queries_of
from runner.scenario.resolved_keys import RESOLVED, STANDARD
from runner.scenario.standard.deadline import OUTAGES_PER_DEADLINE

Timeline = Sequence[Mapping[str, Any]]


def with_checks(scenario: Scenario, timeline: Timeline) -> Mapping[str, Any]:
    """Return the scenario's document with the standard checks and waivers for a generated timeline."""
    document: Mapping[str, Any] = without_step_targets(
        scenario.resolved, {step.name for step in scenario.timeline}
    )
    if not scenario.has_standard_recovery:
        document = _with_availability(document, scenario)
    widened = [
        waiver.model_dump(mode="json", exclude={"steps"}, exclude_none=True)
        for waiver in whole_run_waivers(scenario, timeline)
    ]
    return {**document, "waive": [*as_list(document.get("waive") or []), *widened]} if widened else document


def declared_waivers(scenario: Scenario) -> list[Waiver]:
    """Return the waivers of the scenario, its network and its presets, whichever steps they name."""
    network = scenario.network
    protocols = protocols_of(network.observe, network.groups).values()
    return [*scenario.waive, *network.waive, *(waiver for one in protocols for waiver in one.waive)]


def whole_run_waivers(scenario: Scenario, timeline: Timeline) -> list[Waiver]:
    """Return the waivers that one of these steps extends to its whole trial, as no step can be blamed."""
    names = {name for step in timeline for name in (step.get("name"), kind_of(step))}
    checks = WHOLE_RUN & (scenario.standard | scenario.passive)
    return [
        waiver
        for waiver in declared_waivers(scenario)
        if waiver.check in checks and names.intersection(waiver.steps or ())
    ]


def availability_checks(expectation: Expectation) -> Iterator[Available]:
    """Yield the ``available`` predicates that an expectation requires."""
    for part in conjuncts(expectation.that):
        if isinstance(part, Named) and isinstance(part.predicate, Available):
            yield part.predicate


def _with_availability(document: Mapping[str, Any], scenario: Scenario) -> Mapping[str, Any]:
    """Add the standard check ``available``, unless the scenario sets a limit of its own."""
    if own := [(one, check) for one in scenario.explicit for check in availability_checks(one)]:
        if any(one.phase == "always" for one, _ in own):
            return document
        always = {"always": condition_of(own[0][1], scenario), "name": "availability"}
        return {**document, "expect": [*document["expect"], always]}
    recoveries = [one for one in scenario.explicit if one.phase == "after"]
    if scenario.standard or not (recoveries and scenario.network.has_quorum):
        return document
    rising = {
        part.predicate.fact
        for one in recoveries
        for part in conjuncts(one.that)
        if isinstance(part, Named) and isinstance(part.predicate, Progress)
    }
    deadline_s = max(within_and_hold(one, scenario.network.units)[0] for one in recoveries)
    # Such a run does not wait to see whether the chain is idle or slow. So only the facts that the scenario
    # names must rise, and they may need all of its deadline for that.
    if rising and deadline_s > DEADLINE_S / OUTAGES_PER_DEADLINE:
        deadline_s *= OUTAGES_PER_DEADLINE
    observed = {
        fact for one in scenario.network.groups for fact in facts_of(queries_of(scenario.network, one))
    }
    observed |= {"height"} if "head" in observed else set()
    unexpected = [
        {"check": "progress", "fact": fact, "reason": "no 'after' expectation requires it"}
        for fact in ("finalized", "height")
        if fact in observed - rising
    ]
    network = {"recovery": f"{deadline_s:g}s", **document["network"]}
    if unexpected:
        network["waive"] = [*as_list(network.get("waive") or []), *unexpected]
    return {**document, "network": network, RESOLVED: {**document[RESOLVED], STANDARD: [Available.name]}}


def condition_of(check: Available, scenario: Scenario) -> dict[str, Any]:
    """Return an ``available`` predicate in scenario syntax."""
    within = f"{check.within.seconds(scenario.network.units):g}s"
    return {Available.name: {"within": within, **({"fact": check.fact} if check.fact else {})}}
