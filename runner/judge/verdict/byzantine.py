"""What a verdict says about the Byzantine nodes of its run."""

from __future__ import annotations

from collections.abc import Iterator
from math import inf

from runner.evidence.findings.share import names
from runner.records.standard_checks import NotChecked
from runner.scenario.model import Scenario
from runner.state.healthy_quorum import HealthyQuorums
from runner.state.index import JournalIndex


def byzantine_since(index: JournalIndex) -> dict[str, float | None]:
    """Return when each node ceased to be honest, on the timeline; None if it never was."""
    return {node: t - index.start if t > -inf else None for node, t in index.byzantine.since.items()}


def unchecked(scenario: Scenario, index: JournalIndex) -> Iterator[NotChecked]:
    """Name the Byzantine nodes, and the checks that the others did not owe for want of a quorum."""
    by_step: dict[str, list[str]] = {}
    for node in index.byzantine.since:
        by_step.setdefault(index.byzantine.steps.get(node, ""), []).append(node)
    for step, nodes in by_step.items():
        since = f"from '{step}' on" if step else "from the start"
        yield NotChecked("Byzantine nodes", f"{names(nodes)} {since}", "byzantine")
    if by_step and scenario.standard and scenario.network.has_quorum:
        quorums = HealthyQuorums(index.header, index, index.model_timeline, index.states)
        if quorums.are_outvoted(index.closed):
            yield NotChecked("progress and service", "the honest nodes held no quorum", "byzantine")
