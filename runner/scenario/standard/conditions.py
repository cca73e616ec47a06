"""What a network file makes observable, and the conditions that follow from it."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from runner.predicates.chain.chain_safety import NeverBack, NoConflict
from runner.predicates.chain.progress import Progress
from runner.predicates.predicate import Predicate
from runner.predicates.standard.recovery import KeepsUp
from runner.records.checks import STANDARD
from runner.records.standard_checks import NotChecked
from runner.scenario.model import Named, Network, Observe, Scenario
from runner.scenario.observers.observe import facts_of, points_in, protocols_of, queries_of

Condition = Named | NotChecked


def named(predicate: Predicate) -> Named:
    """Label a predicate as a scenario would write it."""
    fact = vars(predicate).get("fact")
    return Named(predicate, f"{predicate.name}: {fact}" if fact else predicate.name)


def queries_by_group(network: Network) -> Mapping[str, tuple[Observe, ...]]:
    """Return the queries of each group that is neither a helper nor Byzantine."""
    checked = (group for group in network.groups if not (group.helper or group.byzantine))
    return {group.name: queries_of(network, group) for group in checked}


def declared_facts(queries: tuple[Observe, ...]) -> frozenset[str]:
    """Return the facts that some queries provide. A ``head`` implies a ``height``."""
    return facts_of(queries) | ({"height"} if "head" in points_in(queries) else set())


def on_fact(
    scenario: Scenario,
    check: type[KeepsUp | Progress | NoConflict | NeverBack],
    fact: str,
    provides: Callable[[tuple[Observe, ...]], frozenset[str]] = declared_facts,
    **fields: Any,
) -> Iterator[Condition]:
    """Yield a check for the groups whose queries provide its fact, and whose nodes do report it."""
    by_group = queries_by_group(scenario.network)
    declaring = [group for group, queries in by_group.items() if fact in provides(queries)]
    reporting = tuple(group for group in declaring if f"{group}.{fact}" not in scenario.derived.unreported)
    if not reporting and STANDARD[check.name].on_blocks:
        reporting = tuple(declaring)
    if reporting:
        yield named(check(fact=fact, of=None if len(reporting) == len(by_group) else reporting, **fields))
    if silent := [group for group in declaring if group not in reporting]:
        subject = f"the group '{silent[0]}' does not report" if reporting else "no node reports"
        is_stuck = check.name == "progress" and fact == "height"
        yield NotChecked(check.name, f"{subject} '{fact}'", "idle" if is_stuck else "unobserved", fact)


def declared_blocks(network: Network) -> set[str]:
    """Return when the presets say that the chain grows."""
    return {one.blocks for one in protocols_of(network.observe, network.groups).values() if one.blocks}


def stood_still(network: Network, check: str) -> NotChecked:
    """Explain why a check does not apply to an idle chain."""
    if is_offline_copy(network):
        return NotChecked(check, "the node has no peers, and its snapshot's chain does not grow")
    if declared_blocks(network):
        return NotChecked(check, "the chain grows only with writes, and no workload sends any")
    reason = "the chain did not grow before the faults; add a workload, or waive 'progress' if it is idle"
    return NotChecked(check, reason, "idle")


def has_peers(network: Network) -> bool:
    """Return whether the network may have several honest nodes, apart from helpers."""
    checked = (group for group in network.groups if not (group.helper or group.byzantine))
    return not network.surveyed or sum(len(group.members) for group in checked) > 1


def is_offline_copy(network: Network) -> bool:
    """Return whether the network is a single node on existing data, whose chain need not grow."""
    return not has_peers(network) and any(group.snapshot for group in network.groups if not group.helper)
