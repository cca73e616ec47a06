"""The standard checks on what nodes do with transactions."""

from __future__ import annotations

from collections.abc import Iterator

from runner.predicates.standard.execution import SameExecution
from runner.predicates.standard.transaction_pool import NothingDropped
from runner.records.standard_checks import NotChecked
from runner.scenario.model import Scenario
from runner.scenario.standard.conditions import Condition, named


def nothing_dropped(scenario: Scenario) -> Iterator[Condition]:
    """Check the workloads that follow each transaction into a block.

    A node that returns a transaction's hash has accepted it. If the write is then neither in that node's pool
    nor in a block, the workload counts it as dropped, and sends it again. The check fails, unless one of
    these explains the loss:

    - The node restarted, was the target of a fault, or had no quorum. This excuse lasts until the node
      confirms a new write.
    - The write had become too cheap, was in a block that a reorganisation removed, or waited behind 16 others
      of its sender.

    The check needs a node that counts pooled transactions in ``eth_getTransactionCount``. A node that loses a
    transaction but still counts it fails ``serves`` instead.
    """
    return (named(NothingDropped(load=load.name)) for load in scenario.workload if load.send.signs)


def same_execution(scenario: Scenario) -> Iterator[Condition]:
    """Check the workloads with contracts, or say that an upgrade had nothing to execute.

    A violation names the transaction, the operation, and each side's version and value. For an operation *at
    the edges*, the value is a hash of its results for all operands. An operation's gas includes the
    instructions that prepare its arguments. If the new version returns no receipts or calls although the
    previous one did, the trial is inconclusive.

    New rules may begin at a fork or at a planned halt; the verdict then lists what changed. Seatrial
    recognises a fork when one version gives the old result before a block, and the new result after it.
    Schedule the fork for a time after all nodes have been upgraded.

    If an upgrade ran without a workload, or the chain rejected the contract, the verdict says that execution
    was not compared.
    """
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
