"""Blocks that were read again and found unchanged, and up to when they prove a prefix intact. Pure."""

from __future__ import annotations

from math import inf

from runner.predicates.block_ledger import Ledger
from runner.predicates.snapshot import Point


class Confirmations:
    """The confirmed blocks of one fact at one node."""

    def __init__(self) -> None:
        self._reread_times: dict[Point, float] = {}
        """Block → the last time at which it was read again and found unchanged, oldest first."""
        self._progress_by_fault: dict[float, tuple[float, float]] = {}
        """Start of a fault → where ``intact_until`` resumes: (time of the last examined read, its result)."""

    def add(self, t: float, point: Point) -> None:
        """Record that a block was read again and found unchanged."""
        self._reread_times.pop(point, None)
        self._reread_times[point] = t

    def intact_until(self, node: str, anchor: float, begun: float, ledger: Ledger) -> float:
        """Return until when a node is known to have kept its pre-fault chain; -inf if that was never shown.

        The fault started at the time ``begun``, when the node was at the height ``anchor``. A block's hash
        covers its ancestors. So if a block at or above ``anchor`` is read again unchanged, the chain below it
        is unchanged too.

        That block must itself be known to extend the pre-fault chain. It is if the node first reported it
        before the fault, or at a time up to which the chain is already confirmed.
        """
        # Continue from the previous call for this fault: examine only the blocks that were reread since.
        last_examined, confirmed_until = self._progress_by_fault.get(begun, (begun, -inf))
        new_rereads = []  # newest first
        for block, reread_at in reversed(self._reread_times.items()):
            if reread_at <= last_examined:
                break
            new_rereads.append((block, reread_at))
        for (height, digest), reread_at in sorted(new_rereads):  # from the lowest block up
            first_reported_at = ledger.reports.get(height, {}).get(digest, {}).get(node, inf)
            if height >= anchor and first_reported_at <= max(begun, confirmed_until):
                confirmed_until = max(confirmed_until, reread_at)
        if new_rereads:
            _, last_examined = new_rereads[0]
        self._progress_by_fault[begun] = last_examined, confirmed_until
        return confirmed_until
