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
        """Block → the last time at which it was read again and found unchanged, oldest first."""
        self._proofs: dict[float, tuple[float, float]] = {}
        """Start of a fault → where ``intact_until`` resumes: (time of the last examined read, its result)."""

    def add(self, t: float, point: Point) -> None:
        """Record that a block was read again and found unchanged."""
        self._times.pop(point, None)
        self._times[point] = t

    def intact_until(self, node: str, anchor: float, begun: float, ledger: Ledger) -> float:
        """Return the latest time at which the node's pre-fault chain was confirmed intact; -inf if never.

        ``begun`` is the start of the fault, and ``anchor`` the node's height then. Reading a block at or
        above the anchor again confirms the chain, if the node had first reported that block before the fault
        or while the chain was still confirmed.
        """
        # Resume from the previous call for this fault, and take the ((height, hash), time) items of
        # ``_times`` that are newer, newest first.
        last_examined, confirmed_until = self._proofs.get(begun, (begun, -inf))
        new_confirmations = list(
            takewhile(lambda item: item[1] > last_examined, reversed(self._times.items()))
        )
        for (height, digest), confirmed_at in sorted(new_confirmations):  # from the lowest block up
            reported_at = ledger.reports.get(height, {}).get(digest, {}).get(node, inf)
            if height >= anchor and reported_at <= max(begun, confirmed_until):
                confirmed_until = max(confirmed_until, confirmed_at)
        if new_confirmations:
            _, last_examined = new_confirmations[0]  # the newest
        self._proofs[begun] = last_examined, confirmed_until
        return confirmed_until
