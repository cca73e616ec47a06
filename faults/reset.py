"""Connection resets: open TCP connections between two sets of nodes are destroyed once."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import combinations
from typing import Any

from pydantic import model_validator

from faults.fault import Chosen, Unit
from faults.link_selection import LinkSetFault, check_sets
from faults.participants import Participants

_RESET_BLOCK_PAIRS = ((0, 1), (0, 2), (1, 1), (1, 2))
"""The blocks whose connections are reset. 0 is only in the first set, 1 in both, 2 only in the second."""


class Reset(LinkSetFault, kind="reset", momentary=True):
    """Resets every TCP connection between two sets of nodes, at both ends. It takes no ``for``.

    New connections are not blocked. Direction is ignored: ``from`` and ``to`` select the same connections as
    ``between``. The step's sides are named ``from`` and ``to``, or ``a`` and ``b``. With ``roll``, the nodes
    of the smaller set lose their connections one after another.
    """

    optional: bool = False
    """Whether a trial with other faults can hold although this one is unverified, as when there is no TCP
    connection, or the host cannot reset any. If no occurrence is verified, the verdict lists the step as not
    checked."""

    @model_validator(mode="after")
    def _one_form(self) -> Reset:
        check_sets(self)
        return self

    def units(self, chosen: Chosen) -> Sequence[Unit]:
        """Return the nodes of the smaller set, whose connections a rolling reset drops node by node."""
        return self.harmed(chosen)

    def event(self, chosen: Chosen) -> dict[str, Any]:
        """Build the agent event that resets the connections between the two node sets.

        The event lists groups of nodes (``blocks``), and the index pairs of the groups to disconnect. The
        sets may overlap, so there are three groups: only in the smaller set, in both, and only in the larger
        set. For example, the sets [n1] and [n2, n3] give the blocks [[n1], [n2, n3]] and the pairs [[0, 1]].
        """
        # On a tie the first set counts as the smaller one, as it does in ``harmed``.
        smaller, larger = sorted(chosen.sides.values(), key=chosen.participants.count)
        # A rolling reset targets only some nodes of the smaller set at a time.
        active = [n for n in smaller if n in chosen.targets]
        in_both = [n for n in active if n in larger]
        only_smaller = [n for n in active if n not in in_both]
        only_larger = [n for n in larger if n not in in_both]
        blocks = [only_smaller, in_both, only_larger]
        nonempty = [i for i, block in enumerate(blocks) if block]
        pairs = _block_pairs(nonempty, has_shared_pair=len(in_both) > 1)
        # To keep the connections inside each participant, split the blocks by participant.
        if chosen.participants.spares_internal_links(smaller, larger):
            blocks, pairs = _between_participants(blocks, chosen.participants)
            nonempty = list(range(len(blocks)))
        # Empty blocks are left out, so the pairs are renumbered.
        return {
            "do": "reset",
            "pairs": {
                "blocks": [blocks[i] for i in nonempty],
                "pairs": [[nonempty.index(i), nonempty.index(j)] for i, j in pairs],
            },
        }

    def claims(self) -> frozenset[str]:
        """Require evidence that the connections were destroyed."""
        return frozenset({"reset"})

    def must_trigger(self) -> bool:
        """Return False if the fault is ``optional``."""
        return not self.optional


def _block_pairs(nonempty: Sequence[int], *, has_shared_pair: bool) -> list[tuple[int, int]]:
    """Return the index pairs of the node blocks whose connections a reset between two node sets destroys.

    Block 0 has the nodes that are only in the first set, block 1 those in both sets, and block 2 those only
    in the second. ``nonempty`` lists the blocks that have nodes. The pair (1, 1) stands for the connections
    within block 1, which needs at least two nodes (``has_shared_pair``).
    """
    pairs = [(i, j) for i, j in _RESET_BLOCK_PAIRS if i in nonempty and j in nonempty]
    return pairs if has_shared_pair else [pair for pair in pairs if pair != (1, 1)]


def _between_participants(
    blocks: Sequence[Sequence[str]], participants: Participants
) -> tuple[list[list[str]], list[tuple[int, int]]]:
    """Split a reset's groups of nodes by participant, so that connections inside a participant are spared.

    ``blocks`` has three groups: the nodes only in the first set, in both sets, and only in the second. Return
    the smaller groups (parts), and the index pairs of the parts to disconnect. Two parts are disconnected if
    their original groups would be, and if they belong to different participants.
    """
    # Each part is (index of the block that it came from, that block's nodes of one participant).
    parts = [
        (block_index, list(part))
        for block_index, block in enumerate(blocks)
        for part in participants.split(block)
    ]
    pairs: list[tuple[int, int]] = []
    for i, j in combinations(range(len(parts)), 2):
        block_i, nodes_i = parts[i]
        block_j, nodes_j = parts[j]
        blocks_are_reset = (block_i, block_j) in _RESET_BLOCK_PAIRS
        if blocks_are_reset and participants.key(nodes_i[0]) != participants.key(nodes_j[0]):
            pairs.append((i, j))
    return [part for _, part in parts], pairs
