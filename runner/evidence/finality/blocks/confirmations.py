"""Blocks that were read again: up to when they prove a prefix intact, and which a node has lost. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from math import inf
from typing import NamedTuple, Protocol

from runner.evidence.finality.blocks.block_ledger import Ledger
from runner.evidence.finality.blocks.points import EMPTY, Point, point_of
from runner.records.events.observations import NodeAudit

TURN_SAMPLES = 10
"""Samples within which all of a node's anchors are read."""


class _History(Protocol):
    """The part of ``FactHistory`` that shows whether a node prunes."""

    first_fault: float
    sample_s: float
    restarts: dict[str, list[float]]

    @property
    def ledgers(self) -> Mapping[str, Ledger]: ...

    @property
    def confirmations(self) -> Mapping[tuple[str, str], Confirmations]: ...

    def number(self, fact: str, node: str, t: float) -> float | None: ...


class Denial(NamedTuple):
    """A node's response at ``t`` that it lacks a block which it had reported."""

    t: float
    block: Point
    restart: float | None
    """The restart since which the node has not served the block, if it restarted."""

    @property
    def is_final(self) -> bool:
        """Whether the same process had served the block, so that catching up cannot explain its absence."""
        return self.restart is None


class MissingBlock(NamedTuple):
    """A block that a node had reported, and lacks at the end of the run."""

    height: int
    is_hole: bool
    """Whether the node serves an older block, so that pruning cannot explain it."""
    next_served: float
    """The lowest greater height at which the node is known to serve a block; inf if there is none."""
    reported_at: float
    seen_at: float
    """When the node was last known to have it."""
    denied_at: float
    """Since when the node is known to lack it; inf if only the end of the run shows that."""
    missed_at: float
    """When a poll first found it missing for good. The node may only have been slow to serve it then."""


class Confirmations:
    """The blocks of one fact that were read again at one node."""

    def __init__(self) -> None:
        self._reread_times: dict[Point, float] = {}
        """Block → the last time at which it was read again and found unchanged, oldest first."""
        self._progress_by_fault: dict[float, tuple[float, float]] = {}
        """Start of a fault → where ``intact_until`` resumes: (time of the last examined read, its result)."""
        self._denials: dict[Point, Denial] = {}
        self._prunes_since = inf
        """When a running process first dropped a block; -inf if that was before any fault."""

    def add(self, t: float, point: Point) -> None:
        """Record that a block was read again and found unchanged."""
        self._reread_times.pop(point, None)
        self._reread_times[point] = t
        self._denials.pop(point, None)

    def confirm(self, t: float, point: Point, memory: _History, node: str) -> None:
        """Add a block, unless the node has denied it, and can only have named it since."""
        if not (point in self._denials and replayed_fact(memory, node, point, t)):
            self.add(t, point)

    def last_read(self, point: Point) -> float:
        """Return when a block was last found unchanged; -inf if never."""
        return self._reread_times.get(point, -inf)

    def missing(
        self, point: Point, reported_at: float, missed_at: float, served: Sequence[int]
    ) -> MissingBlock:
        """Date the loss of a block that the node lacks at the end of the run, when it has ``served``."""
        height = point[0]
        # A node that prunes may keep the genesis block, which some chains number 1.
        is_hole = any(1 < one < height for one in served)
        next_served = min((one for one in served if one > height), default=inf)
        denied_at = self._denials[point].t if point in self._denials else inf
        seen_at = max(reported_at, self.last_read(point))
        return MissingBlock(height, is_hole, next_served, reported_at, seen_at, denied_at, missed_at)

    def deny(self, t: float, block: Point, memory: _History, fact: str, node: str) -> None:
        """Record that the node lacks a block. Once it is known to prune, that is expected."""
        if block in self._denials:
            return
        restart = max(memory.restarts.get(node, ()), default=-inf)
        has_restarted = restart > self._reread_times.get(block, _first_report(memory, fact, node, block))
        has_restarted = has_restarted or bool(replayed_fact(memory, node, block, t))
        if t < memory.first_fault:
            self._prunes_since = -inf
        elif block in self._reread_times and not has_restarted:
            self._prunes_since = min(self._prunes_since, t)
        if t < self._prunes_since + TURN_SAMPLES * memory.sample_s:
            self._denials[block] = Denial(t, block, restart if has_restarted else None)

    def denials(self) -> list[Denial]:
        """Return the denials of blocks that have not been served since, unless pruning explains them."""
        return [one for one in self._denials.values() if one.restart is None or self._prunes_since == inf]

    def is_loss(self, denial: Denial, memory: _History, fact: str, node: str) -> bool:
        """Return whether the node has served a block that was both deeper and older than a denied one.

        A node that prunes keeps a number of blocks or a period of time, so it would not do that. But it may
        begin to prune with a restart: it then lacks the oldest blocks, and drops others while it runs.
        """

        def distance(block: Point, t: float) -> tuple[float, float]:
            return (memory.number(fact, node, t) or 0) - block[0], t - _first_report(
                memory, fact, node, block
            )

        depth, age_s = distance(denial.block, denial.t)
        dropped = {one.block for one in self._denials.values() if one.restart and denial.restart is None}
        served = (distance(block, t) for block, t in self._reread_times.items() if block not in dropped)
        # The tip may move between its query and that of the block.
        return any(deeper > depth + 1 and older_s > age_s for deeper, older_s in served)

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


def replayed_fact(memory: _History, node: str, block: Point, t: float) -> str | None:
    """Return the fact which shows that a restarted node's chain is not yet back at a block, if any does.

    Such a node may already name that block as its final one.
    """
    restarts = memory.restarts.get(node, ())
    for fact in ("head", "height") if restarts else ():
        # The tip may move between the query of the block and its own.
        if (tip := memory.number(fact, node, t - memory.sample_s / 2)) is not None:
            former = max(memory.number(fact, node, restart) or 0 for restart in restarts)
            return fact if tip < block[0] <= former else None
    return None


def missing_blocks(memory: _History, fact: str, node: str, audit: NodeAudit) -> list[MissingBlock]:
    """Return the absent blocks that the node has reported and not lost in a wipe, highest first."""
    reports = memory.ledgers[fact].reports if fact in memory.ledgers else {}
    served = [height for height, digest in map(point_of, audit["points"]) if digest != EMPTY]
    missed_at = {int(height): t for height, t in audit.get("missed", ())}
    return [
        memory.confirmations[fact, node].missing(
            (height, digest), reporters[node], missed_at.get(height, inf), served
        )
        for height in sorted(audit.get("absent", ()), reverse=True)
        for digest, reporters in reports.get(height, {}).items()
        if digest != EMPTY and node in reporters and memory.number(fact, node, reporters[node]) is not None
    ]


def _first_report(memory: _History, fact: str, node: str, block: Point) -> float:
    return memory.ledgers[fact].reports.get(block[0], {}).get(block[1], {}).get(node, inf)
