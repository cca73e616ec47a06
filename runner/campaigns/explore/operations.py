"""The default steps that run a network's maintenance and membership operations. Pure."""

from __future__ import annotations

from typing import Any

from faults.fields import Targets
from faults.request import Request
from runner.campaigns.explore.search_space import ANY
from runner.scenario.model import Scenario

DURATIONS = ("5s", "1s", "15s")
"""The times from an operation to its undo, simplest first."""


def operation_steps(scenario: Scenario, *, allow_exec: bool) -> list[dict[str, Any]]:
    """Return a step template for each operation, which requests it from one randomly picked node.

    Operations that run a command need ``allow_exec``. An ``undo`` runs only as part of its operation, after a
    duration that the search chooses (``ANY``) from ``DURATIONS``.
    """
    operations = scenario.network.operations
    steps = []
    forbidden = () if allow_exec else needing_exec(scenario)
    for name in _standalone_operations(scenario):
        if name in forbidden:
            continue
        definition = scenario.resolved["network"]["operations"][name]
        # The operation's own selectors limit the nodes from which one is picked.
        selectors = {key: value for key, value in definition.items() if key in Targets.model_fields}
        duration = {"for": {ANY: list(DURATIONS)}} if operations[name].undo else {}
        steps.append({**duration, "request": {"operation": name, "pick": 1, **selectors}})
    return steps


def needing_exec(scenario: Scenario) -> list[str]:
    """Return the operations that run a command, or whose ``undo`` does."""
    operations = scenario.network.operations
    command_operations = {name for name, operation in operations.items() if operation.command}
    return [
        name
        for name in _standalone_operations(scenario)
        if command_operations & {name, operations[name].undo}
    ]


def membership_changes(scenario: Scenario) -> list[Request]:
    """Return the requests of a timeline that change a stake."""
    requests = (step.fault.admin_request() for step in scenario.timeline)
    return [request for request in requests if request and request.new_stake is not None]


def _standalone_operations(scenario: Scenario) -> list[str]:
    """Return the names of the operations, except those that only undo another operation."""
    operations = scenario.network.operations
    undos = {operation.undo for operation in operations.values()}
    # An operation that has an ``undo`` of its own also runs by itself, even if it undoes another.
    return [name for name, operation in operations.items() if operation.undo or name not in undos]
