"""Fits a remedy to its scenario, so that it proposes nothing that is already there or cannot be written."""

from __future__ import annotations

from collections.abc import Iterator

from runner.evidence.findings import advice
from runner.judge.signals.expressions import conjuncts, predicates
from runner.judge.standard.obstacles import comparison_advice
from runner.scenario.model import Expectation, Scenario
from runner.scenario.observers.observe import facts_of, points_by_height, points_in, queries_of


def fitted(remedy: str, expectation: Expectation, scenario: Scenario) -> str:
    """Return the remedy for an expectation's unknown result, with unsuitable advice replaced."""
    for general, specific in _replacements(expectation, scenario) if remedy else ():
        remedy = remedy.replace(general, specific)
    return remedy


def _replacements(expectation: Expectation, scenario: Scenario) -> Iterator[tuple[str, str]]:
    if expectation.standard:
        yield advice.OR_ALLOW_GAPS, ""
        yield f"{advice.LONGER_DEADLINE} or 'hold'", "raise 'recovery'"
        yield advice.LONGER_DEADLINE, "raise 'recovery'"
        yield advice.RELAX_STEADY_STATE, "add the check to 'waive'"
    elif expectation.missing:
        yield advice.OR_ALLOW_GAPS, ""
    if scenario.standard and not any(one.phase == "before" for one in scenario.explicit):
        yield advice.LONGER_START, "raise 'recovery'"
    if any(one.phase == "after" for one in scenario.explicit):
        yield advice.LONGER_RUN, "lengthen the 'hold' of the last 'after'"
    invariants = [part for one in scenario.expect if one.phase == "always" for part in conjuncts(one.that)]
    if all(part in invariants for part in conjuncts(expectation.that)):
        yield advice.OR_ALWAYS, ""
    recoveries = {one.of for one in scenario.expect if one.phase == "after"}
    for step in (step.name for step in scenario.timeline if recoveries & {step.name, "faults"}):
        yield advice.EXPECT_RECOVERY.format(step), f"start '{step}' later, or shorten 'within'"
    steady = list(predicates(*(one.that for one in scenario.expect if one.phase == "before")))
    for fact in (vars(one)["fact"] for one in steady if one.name == "progress"):
        yield advice.WAIT_FOR_RISE.format(fact), "start the first fault later"
    if any(predicate.name == "connected" for predicate in steady):
        yield advice.EXPECT_CONNECTED, "start the fault once the nodes have reconnected"
    network = scenario.network
    queries = [query for group in network.groups for query in queries_of(network, group)]
    facts = {
        vars(one)["fact"] for one in predicates(expectation.that) if isinstance(vars(one).get("fact"), str)
    }
    points = facts & points_in(queries)
    if points and points <= points_by_height(network):
        yield advice.BY_HEIGHT, advice.MORE_HEIGHTS
    elif points and expectation.standard:
        fact = min(points - points_by_height(network))
        is_default_pace = not any(query.every for query in queries if fact in query.facts)
        yield advice.BY_HEIGHT, comparison_advice(fact, can_keep_up=is_default_pace)
    for fact in points:
        yield advice.MAP_POINT.format(fact), advice.PROBE.format(fact)
    if facts_of(queries) & {"height", "head"}:
        yield advice.MAP_HEIGHT, advice.PROBE.format("height")
