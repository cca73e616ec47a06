"""The standard checks on what nodes do with transactions."""

from __future__ import annotations

from collections.abc import Iterator

from runner.predicates.standard.execution import SameExecution
from runner.predicates.standard.transaction_pool import NothingDropped
from runner.records.standard_checks import NotChecked
from runner.scenario.model import Scenario
from runner.scenario.standard.conditions import Condition, named


def nothing_dropped(scenario: Scenario) -> Iterator[Condition]:
    """Check the workloads that follow each transaction into a block."""
    return (named(NothingDropped(load=load.name)) for load in scenario.workload if load.send.signs)


def same_execution(scenario: Scenario) -> Iterator[Condition]:
    """Check the workloads with contracts, or say that an upgrade had nothing to execute."""
    loads, groups = scenario.workload, scenario.network.groups
    versions = {
        node: group.version or "initial" * bool(group.versions) for group in groups for node in group.members
    }
    yield from (named(SameExecution(load=load.name, versions=versions)) for load in loads if load.contracts)
    if any(load.contracts for load in loads) or all(step.kind != "upgrade" for step in scenario.timeline):
        return
    if not loads:
        reason = "the upgrade ran without a workload, so execution was not compared"
        yield NotChecked("same_execution", reason, "unexamined")
    elif all((load.send.ask.rpc or "").startswith("eth_send") for load in loads):
        reason = (
            "no contract ran, so execution was not compared; use the workload 'evm' with 'contracts: true'"
        )
        yield NotChecked("same_execution", reason, "unexamined")
