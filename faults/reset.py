"""Connection resets: open TCP connections between two sets of nodes are destroyed once."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import combinations
from typing import Any

from pydantic import model_validator

from faults.fault import Chosen, Unit
from faults.link_selection import LinkSetFault, check_sets
from faults.participants import Participants

_PAIRS = ((0, 1), (0, 2), (1, 1), (1, 2))


class Reset(LinkSetFault, kind="reset", momentary=True):
    """Resets every TCP connection between two sets of nodes, at both ends. It takes no ``for``.

    New connections are not blocked. Direction is ignored: ``from`` and ``to`` select the same connections as
    ``between``. The step's sides are named ``from`` and ``to``, or ``a`` and ``b``. With ``roll``, the nodes
    of the smaller set lose their connections one after another.
    """

    @model_validator(mode="after")
    def _one_form(self) -> Reset:
        check_sets(self)
        return self

    def units(self, chosen: Chosen) -> Sequence[Unit]:
        """Return the nodes of the smaller set, whose connections a rolling reset drops node by node."""
        return self.harmed(chosen)

    def event(self, chosen: Chosen) -> dict[str, Any]:
        """Build the reset event from three blocks: first set only, both sets, second set only."""
        one, two = sorted(chosen.sides.values(), key=chosen.participants.count)  # stable, as in ``harmed``
        first = [n for n in one if n in chosen.targets]
        both = [n for n in first if n in two]
        blocks = [[n for n in first if n not in both], both, [n for n in two if n not in both]]
        occupied = [i for i, block in enumerate(blocks) if block]
        pairs = [p for p in _PAIRS if set(p) <= set(occupied)]
        pairs = [p for p in pairs if p != (1, 1) or len(both) > 1]
        if chosen.participants.spares_internal_links(one, two):
            blocks, pairs = _between_participants(blocks, chosen.participants)
            occupied = list(range(len(blocks)))
        return {
            "do": "reset",
            "pairs": {
                "blocks": [blocks[i] for i in occupied],
                "pairs": [[occupied.index(i), occupied.index(j)] for i, j in pairs],
            },
        }

    def claims(self) -> frozenset[str]:
        """Require evidence that the connections were destroyed."""
        return frozenset({"reset"})


def _between_participants(
    blocks: Sequence[Sequence[str]], participants: Participants
) -> tuple[list[list[str]], list[tuple[int, int]]]:
    """Divide the three blocks by participant, and pair only the parts of different participants."""
    parts = [(kind, list(part)) for kind, block in enumerate(blocks) for part in participants.split(block)]
    pairs = [
        (i, j)
        for (i, (a, near)), (j, (b, far)) in combinations(enumerate(parts), 2)
        if (a, b) in _PAIRS and participants.key(near[0]) != participants.key(far[0])
    ]
    return [part for _, part in parts], pairs
