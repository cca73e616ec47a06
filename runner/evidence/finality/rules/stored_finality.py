"""The finalized block that a node must still have after a restart.

A beacon node's fork choice finalizes at the start of an epoch, but stores that only with the next block,
whose state then has the same checkpoint. A node that is killed in between resumes from the previous one.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from runner.evidence.decision.succession import Succession

if TYPE_CHECKING:
    from runner.evidence.decision.view import View
    from runner.evidence.observed.fact_history import Decrease


def is_resumption(view: View, fact: str, decrease: Decrease) -> bool:
    """Return whether a decrease is harmless, because a restarted node resumed from its stored state.

    A beacon node reports a finalized block before it writes the block to disk. After a restart, it may
    therefore go back to the last block that it stored. This excuses a decrease only if the node restarted
    between its previous report and the decrease. It never excuses a replaced block.
    """
    series = view.memory.series(fact).get(decrease.node)
    if decrease.is_replacement or series is None:
        return False
    earlier_times = (
        t
        for t, value in zip(series.times, series.values, strict=True)
        if t < decrease.t and value is not None
    )
    previous_value_at = max(earlier_times, default=decrease.t)
    return lost_only_unstored(view, fact, decrease.node, since=previous_value_at, t=decrease.t)


def lost_only_unstored(view: View, fact: str, node: str, since: float, t: float) -> bool:
    """Return whether a restart excuses a drop in a node's finalized height ``fact``.

    A beacon node reports a finalized block before it stores it. For example, it reports slot 96 as
    ``finalized_slot`` while it has stored only slot 64. After a restart it may go back to 64, but no further.

    So the result is True if the node restarted between ``since`` and ``t``, and is at or above its stored
    block at ``t``. A block counts as stored if the node had also reported it as its checkpoint
    (``finalized``) before the restart.
    """
    memory, declared = view.memory, view.memory.layers.of(node)
    checkpoint = fact.rpartition("_")[0]  # "finalized" for "finalized_slot"
    until = Succession(view, node, fact).predecessor_until(since, t)
    # ``fact`` must be the checkpoint's equivalent in the unit of ``head``, such as slots instead of epochs.
    if until is None or not checkpoint or declared.in_head_units(checkpoint) != fact:
        return False
    stored_height = _stored_height(view, node, fact, checkpoint, until)
    if stored_height is None:
        return False
    height_after_restart = memory.number(fact, node, t) or 0.0
    return height_after_restart >= stored_height


def _stored_height(view: View, node: str, fact: str, checkpoint: str, until: float) -> int | None:
    """Return the height of the last finalized block that a node had stored by the date ``until``.

    A block counts as stored once the node has reported it in the fact ``checkpoint``, such as ``finalized``.
    That fact may count in epochs, while the result must be in the unit of ``fact``, such as
    ``finalized_slot``. So the stored blocks are looked up by hash among the blocks of ``fact``. Return None
    if none is found there.
    """
    blocks, checkpoints = view.memory.ledgers.get(fact), view.memory.ledgers.get(checkpoint)
    if blocks is None or checkpoints is None:
        return None
    # ``reports`` maps height → hash → reporting node → the time of its first report.
    stored_hashes = {
        digest
        for reports_by_hash in checkpoints.reports.values()
        for digest, report_times in reports_by_hash.items()
        if node in report_times and report_times[node] <= until
    }
    return max(
        (height for height, hashes in blocks.reports.items() if not stored_hashes.isdisjoint(hashes)),
        default=None,
    )
