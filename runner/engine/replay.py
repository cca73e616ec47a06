"""Recovers a stored run's nodes and fault targets, to replay it or judge it again."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from faults.fault import Chosen, NodeInfo
from runner.networks.drivers import nodes_of
from runner.scenario.document.references import names_in
from runner.scenario.loader import Discovery
from runner.scenario.model import Network, Scenario


def recorded_discovery(stored: Scenario) -> Discovery:
    """Return a node discovery function that reports the stored run's nodes."""

    def survey(network: Network, /, *, folder: str) -> Mapping[str, Sequence[NodeInfo]]:
        nodes = nodes_of(stored.network)
        return {group.name: [node for node in nodes if node.group == group.name] for group in network.groups}

    return survey


def recorded_choices(events: list[dict[str, Any]], scenario: Scenario) -> dict[str, Any]:
    """Read each fault's targets from the journal: occurrence name → ``faults.fault.Chosen``.

    The journal's key ``trial`` is the occurrence name, and ``draws`` has the random values per node.
    Steps that select by a fact are left out, with those that refer to them: other nodes may match now.
    """
    references = {step.name: names_in(step.fault) for step in scenario.timeline}
    aimed = {step.name for step in scenario.timeline if step.fault.aims()}
    while dependents := {name for name in references.keys() - aimed if references[name] & aimed}:
        aimed |= dependents
    return {
        str(event["trial"]): Chosen(
            tuple(event["targets"]),
            sides={side: tuple(members) for side, members in (event.get("sides") or {}).items()},
            draws=event.get("draws") or {},
        )
        for event in events
        if event["event"] == "step" and event["step"] not in aimed
    }
