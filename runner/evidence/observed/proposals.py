"""Who proposed the blocks that the samples showed."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from itertools import groupby
from math import inf
from typing import Any, NamedTuple

from faults.bounds import is_point
from faults.node_references import referenced_node
from runner.evidence.observed.snapshot import Snapshot


class Proposal(NamedTuple):
    """A block when it was first seen. ``proposer`` is a node's name, or else as the block has it."""

    t: float
    height: float
    proposer: str


class Proposals:
    """The blocks that were the highest so far in some sample."""

    def __init__(self) -> None:
        self._blocks: list[Proposal] = []
        self._names: dict[str, str] = {}
        self._sampled_at = -inf

    def record(self, sample: Snapshot, fact: str, per: str, addresses: Mapping[str, str]) -> None:
        """Read the proposer ``fact`` of the block whose height the same response gave as ``per``."""
        if sample.t <= self._sampled_at:
            return
        self._sampled_at = sample.t
        facts = {name: node.facts for name, node in sample.nodes.items() if node.answers}
        blocks = {_part(own.get(per), 0): _part(own.get(fact), 1) for own in facts.values()}
        top = self._blocks[-1].height if self._blocks else 0
        for height in sorted(one for one in blocks if isinstance(one, int | float) and one > top):
            if blocks[height] not in (None, ""):
                value = str(blocks[height])
                if value not in self._names and (node := referenced_node(fact, value, facts, addresses)):
                    self._names[value] = node
                self._blocks.append(Proposal(sample.t, height, value))

    def since(self, t: float) -> list[Proposal]:
        """Return the blocks that were first seen after a time."""
        blocks = self._blocks[bisect_right(self._blocks, t, key=lambda block: block.t) :]
        return [one._replace(proposer=self._names.get(one.proposer, one.proposer)) for one in blocks]


def _part(value: Any, index: int) -> Any:
    return value[index] if is_point(value) else None if isinstance(value, list | dict) else value


def turns(blocks: Sequence[Proposal]) -> list[str]:
    """Return the proposers in order. Several blocks in a row are one turn."""
    return [proposer for proposer, _ in groupby(block.proposer for block in blocks)]


def unbroken_turns(blocks: Sequence[Proposal]) -> list[list[str]]:
    """Return the turns of each stretch in which no block went unseen."""
    stretches = groupby(enumerate(blocks), lambda pair: pair[1].height - pair[0])
    return [turns([block for _, block in stretch]) for _, stretch in stretches]
