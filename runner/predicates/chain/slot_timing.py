"""The natural pauses of a chain that is scheduled in slots and epochs."""

from __future__ import annotations

from collections.abc import Sequence
from math import ceil, log
from typing import TYPE_CHECKING

from runner.evidence.observed import graph_algorithms
from runner.evidence.observed.layers import EPOCH

if TYPE_CHECKING:
    from runner.evidence.decision.view import View

STALL_EPOCHS = 2
"""A count of epochs rises at each epoch's boundary, however many slots are missed, so this proves a stall."""
RARE = 1e-4
"""The probability of a run of missed slots from which it counts as a halt."""


def counts_epochs(view: View, fact: str) -> bool:
    """Return whether a fact is declared to count epochs."""
    return view.memory.layers.unit(fact, view.roster.names) == EPOCH


def longest_gap(view: View, targets: Sequence[str]) -> int:
    """Return how many slots may pass between two blocks by chance, given the active faults.

    Each slot's proposer is chosen at random, weighted by stake. The targets miss the slot if its proposer is
    down, or is on the other side of a partition. For example, if they miss half of all slots, then 14 misses
    in a row are less likely than ``RARE``, and the result is 15.

    Return 0 if no slots are missed, or outside a ``during`` window.
    """
    layers = view.memory.layers
    is_under_fault = view.phase == "during" or (view.onset is not None and view.now.t > view.deadline)
    if not is_under_fault or not layers.proposers:
        return 0
    filled_fraction = _least_filled_fraction(view, targets)
    misses_slots = filled_fraction < 1 - 1e-9  # allows for floating-point error
    if not misses_slots:
        return 0
    # Find the smallest n for which n misses in a row are rare: (1 - filled_fraction) ** n <= RARE.
    rare_miss_count = ceil(log(RARE) / log(1 - filled_fraction))
    return rare_miss_count + 1  # the slot of the next block counts too


def _least_filled_fraction(view: View, targets: Sequence[str]) -> float:
    """Return the fraction of slots in which the worst-placed target can still get a block.

    A side of a partition gets blocks in proportion to the stake of its running proposers. For example, if the
    targets are on two sides with 70% and 30% of the stake, the result is 0.3. If no target is on a side with
    proposers, all sides are considered. Return 1 if no side can propose.
    """
    layers = view.memory.layers
    stakes = layers.proposers  # proposer → its stake
    reachability = graph_algorithms.as_reach(view.now.model.get("cuts"), tuple(view.now.nodes))
    running_proposers = tuple(filter(view.is_running, stakes))
    sides = graph_algorithms.reach_components(reachability, running_proposers)
    # The targets and their partners, which are the other clients of the same participants.
    clients = {client for node in targets for client in (node, *layers.partners(node))}
    sides_with_targets = [side for side in sides if side & clients]
    fractions: list[float] = []
    for side in sides_with_targets or sides:
        # A node can propose only while its partners are running too.
        side_stake = sum(stakes[node] for node in side if all(map(view.is_running, layers.partners(node))))
        if side_stake:
            fractions.append(side_stake / sum(stakes.values()))
    return min(fractions, default=1.0)
