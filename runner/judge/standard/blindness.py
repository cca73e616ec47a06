"""Whether a scenario would notice a network that has stopped working. Pure."""

from __future__ import annotations

from dataclasses import replace

from faults.name_lists import abbreviate
from runner.judge.signals.expressions import predicates
from runner.records.gate_gaps import Gap
from runner.scenario.checks.standard_checks import standard_checks
from runner.scenario.checks.waivers import is_lasting, waivers_of
from runner.scenario.model import Scenario
from runner.scenario.standard.conditions import declared_facts, is_offline_copy, queries_by_group

_ON_WORK = {"progress", "fresh_final", "nothing_lost", "no_stale_read", "linearizable", "included"}
"""The predicates that need the network to advance, or to return a write."""


def blind_gap(scenario: Scenario) -> Gap | None:
    """Return a gap if a scenario checks neither progress nor a write, and has not waived ``progress``.

    The standard checks are those that ``scenario.derived`` leaves, so the steady state can change the result.
    """
    is_waived = any(
        one.check == "progress" and is_lasting(one) and not (one.nodes or one.fact)
        for one in waivers_of(scenario)
    )
    if is_waived or _checks_work(scenario):
        return None
    if _checks_work(_without_waivers_of_progress(scenario)):  # narrower waivers that cover it all
        return None
    facts = {
        fact for queries in queries_by_group(scenario.network).values() for fact in declared_facts(queries)
    }
    if facts & {"height", "finalized"}:
        is_reported = not any(one.endswith(".height") for one in scenario.derived.unreported)
        if is_offline_copy(scenario.network) and is_reported and not scenario.workload:
            return None  # its work is to keep the chain, and to answer about it
        on_chain = "the chain does not grow, or its height is not reported"
    else:
        others = f" (only {abbreviate(sorted(facts), 6)})" if facts else ""
        on_chain = f"'observe' has no fact named 'height', 'head' or 'finalized'{others}"
    on_writes = "no workload has a 'find' or 'read' that is checked"
    return Gap(
        "blind",
        f"the gate would check neither progress nor a write, because {on_chain}, and {on_writes}; "
        "provide either, or waive 'progress' to accept a network that stops working",
        {"waive": [{"check": "progress", "reason": "WHY"}]},
    )


def _checks_work(scenario: Scenario) -> bool:
    expectations = (*scenario.explicit, *standard_checks(scenario).expectations)
    checks = predicates(*(one.that for one in expectations if one.phase != "before"))
    return any(check.name in _ON_WORK for check in checks)


def _without_waivers_of_progress(scenario: Scenario) -> Scenario:
    own, shared = (
        tuple(one for one in waivers if one.check != "progress")
        for waivers in (scenario.waive, scenario.network.waive)
    )
    return replace(scenario, waive=own, network=replace(scenario.network, waive=shared))
