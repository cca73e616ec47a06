"""The natural pauses of a chain that is scheduled in slots and epochs."""

from __future__ import annotations

from collections.abc import Sequence
from math import ceil, log
from typing import TYPE_CHECKING

from runner.predicates import graph_algorithms
from runner.predicates.layers import EPOCH

if TYPE_CHECKING:
    from runner.predicates.view import View

STALL_EPOCHS = 2
"""A count of epochs rises at each epoch's boundary, however many slots are missed, so this proves a stall."""
RARE = 1e-4
"""The probability of a run of missed slots from which it counts as a halt."""


def counts_epochs(view: View, fact: str) -> bool:
    """Return whether a fact is declared to count epochs."""
    return view.memory.layers.unit(fact, view.roster.names) == EPOCH


def longest_gap(view: View, targets: Sequence[str]) -> int:
    """Return the most slots between two blocks that the active faults explain; 0 outside ``during``.

    Each slot's proposer is chosen at random, weighted by stake. A target sees a block only if the proposer is
    running on its side of a partition, so the side with the least stake has the longest gaps.
    """
    layers = view.memory.layers
    if view.phase != "during" or not layers.proposers:
        return 0
    filled_fraction = _least_filled_fraction(view, targets)
    # A run of n missed slots has the probability (1 - filled_fraction) ** n. Take the shortest run for which
    # that is at most ``RARE``, plus the slot of the next block.
    misses_slots = filled_fraction < 1 - 1e-9  # allows for floating-point error
    return 1 + ceil(log(RARE) / log(1 - filled_fraction)) if misses_slots else 0


def _least_filled_fraction(view: View, targets: Sequence[str]) -> float:
    """Return the fraction of slots that get a block on the targets' weakest side of a partition.

    That is the side's fraction of all stake, counting only the proposers that are running. Sides without such
    a proposer are ignored. If no side has a target, all sides are considered.
    """
    layers = view.memory.layers
    stakes = layers.proposers  # proposer → its stake
    reachability = graph_algorithms.as_reach(view.now.model.get("cuts"), tuple(view.now.nodes))
    running_proposers = tuple(filter(view.is_running, stakes))
    sides = graph_algorithms.reach_components(reachability, running_proposers)
    # The targets and their partners, which are the other clients of the same participants.
    clients = {client for node in targets for client in (node, *layers.partners(node))}
    sides_with_targets = [side for side in sides if side & clients]
    # The stake that can propose on each side. A proposer needs all clients of its participant.
    active_stakes = (
        sum(stakes[node] for node in side if all(map(view.is_running, layers.partners(node))))
        for side in sides_with_targets or sides
    )
    return min((stake / sum(stakes.values()) for stake in active_stakes if stake), default=1.0)
