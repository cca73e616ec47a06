"""The standard checks that the steady state removed, although no waiver or preset allows that.

A release that is broken from its start looks like a network to which these checks do not apply.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from runner.evidence.findings.share import names
from runner.predicates.predicate import Predicate
from runner.records.standard_checks import Derived, NotChecked
from runner.scenario.checks.standard_checks import STEADY, standard_checks
from runner.scenario.checks.waivers import conditions, is_named
from runner.scenario.model import Group, Scenario
from runner.scenario.observers.observe import queries_of
from runner.scenario.standard.conditions import declared_blocks, is_offline_copy
from runner.state.index import JournalIndex
from runner.workload.history import tally


def switched_off(scenario: Scenario, index: JournalIndex) -> Iterator[NotChecked]:
    """Compare the checks that the network file calls for with what the steady state left of them."""
    if not scenario.standard:
        return
    declared = standard_checks(replace(scenario, derived=Derived())).expectations
    for check in (part.predicate for one in declared if one.name == STEADY for part in conditions(one)):
        fact = vars(check).get("fact", "")
        if reason := _unreported(check, fact, scenario) or _unmet(check, fact, scenario, index):
            yield NotChecked(check.name, reason, fact=fact)


def _owing(check: Predicate, group: Group) -> list[str]:
    if group.helper or group.waits or group.name not in (vars(check).get("of") or (group.name,)):
        return []
    return [node for node in group.members if not is_named(node, group.name, vars(check).get("but") or ())]


def _unreported(check: Predicate, fact: str, scenario: Scenario) -> str:
    silent = [
        node
        for group in scenario.network.groups
        if f"{group.name}.{fact}" in scenario.derived.unreported
        if not any(
            one.protocol and fact in one.protocol.optional for one in queries_of(scenario.network, group)
        )
        for node in _owing(check, group)
    ]
    return f"{names(silent)} did not report '{fact}'" if silent else ""


def _unmet(check: Predicate, fact: str, scenario: Scenario, index: JournalIndex) -> str:
    derived, network = scenario.derived, scenario.network
    if check.name == "connected" and derived.unconnected:
        return "no lasting connection between the nodes was observed"
    if check.name == "agree" and fact in derived.unshared:
        return f"'{fact}' differed between the nodes"
    if check.name == "progress" and derived.idle:
        may_rest = not scenario.workload and (
            "on_demand" in declared_blocks(network) or is_offline_copy(network)
        )
        return "" if may_rest else "the chain did not grow"
    if check.name == "serves" and (load := index.loads.get(vars(check)["load"])):
        owing = (node for group in network.groups for node in _owing(check, group) if node in load.streams)
        requests = {
            node: tally([(load.streams[node], load.started_at, index.zero or index.last_t)]) for node in owing
        }
        if read_only := [node for node, own in requests.items() if own.rejected and not own.acknowledged]:
            return f"{names(read_only)} rejected every request{load.commonest_failure(read_only)}"
    return ""
