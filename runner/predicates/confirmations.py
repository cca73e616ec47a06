"""Blocks that were read again and found unchanged, and up to when they prove a prefix intact. Pure."""

from __future__ import annotations

from itertools import takewhile
from math import inf

from runner.predicates.block_ledger import Ledger
from runner.predicates.snapshot import Point


class Confirmations:
    """The confirmed blocks of one fact at one node."""

    def __init__(self) -> None:
        self._times: dict[Point, float] = {}
        """Block → its latest confirmation, in order of time."""
        self._proofs: dict[float, tuple[float, float]] = {}
        """Start of a fault → the last confirmation examined, and the result so far."""

    def add(self, t: float, point: Point) -> None:
        """Record that a block was read again and found unchanged."""
        self._times.pop(point, None)
        self._times[point] = t

    def intact_until(self, node: str, anchor: float, begun: float, ledger: Ledger) -> float:
        """Return when the chain that the node had at ``begun``, up to ``anchor``, was last confirmed.

        A later block stands in for the anchor if the node reported it while the anchor was still confirmed.
        """
        examined, until = self._proofs.get(begun, (begun, -inf))
        new = list(takewhile(lambda item: item[1] > examined, reversed(self._times.items())))
        for (height, digest), t in sorted(new):
            reported = ledger.reports.get(height, {}).get(digest, {}).get(node, inf)
            if height >= anchor and reported <= max(begun, until):
                until = max(until, t)
        self._proofs[begun] = new[0][1] if new else examined, until
        return until
