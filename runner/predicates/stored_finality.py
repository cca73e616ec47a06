"""The finalized block that a node must still have after a restart.

A beacon node's fork choice finalizes at the start of an epoch, but stores that only with the next block,
whose state then has the same checkpoint. A node that is killed in between resumes from the previous one.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from runner.predicates.view import View


def lost_only_unstored(view: View, fact: str, node: str, since: float, t: float) -> bool:
    """Return whether a node restarted after ``since``, and lost no stored finalized block by ``t``.

    A beacon node stores its finality later than it reports it, so a restart may lose the latest step. This
    applies only to a fact such as ``finalized_slot``. A block of it counts as stored if the node had also
    reported its hash as the checkpoint (``finalized``) before the restart.
    """
    memory, declared = view.memory, view.memory.layers.of(node)
    checkpoint = fact.rpartition("_")[0]  # "finalized" for "finalized_slot"
    restarts = [restart for restart in memory.restarts.get(node, ()) if since <= restart <= t]
    # ``fact`` must be the checkpoint's equivalent in the unit of ``head``, such as slots instead of epochs.
    if not restarts or not checkpoint or declared.in_head_units(checkpoint) != fact:
        return False
    stored_height = _stored_height(view, node, fact, checkpoint, restarted_at=restarts[-1])
    if stored_height is None:
        return False
    height_after_restart = memory.number(fact, node, t) or 0.0
    return height_after_restart >= stored_height


def _stored_height(view: View, node: str, fact: str, checkpoint: str, restarted_at: float) -> int | None:
    """Return the height of the highest block that the node reported as ``checkpoint`` before its restart.

    The height is in the unit of ``fact``, whose reports are matched by block hash. Return None if no reported
    block matches.
    """
    blocks, checkpoints = view.memory.ledgers.get(fact), view.memory.ledgers.get(checkpoint)
    if blocks is None or checkpoints is None:
        return None
    # ``reports`` maps height → hash → reporting node → the time of its first report.
    stored_hashes = {
        digest
        for reports_by_hash in checkpoints.reports.values()
        for digest, report_times in reports_by_hash.items()
        if node in report_times and report_times[node] < restarted_at
    }
    return max(
        (height for height, hashes in blocks.reports.items() if not stored_hashes.isdisjoint(hashes)),
        default=None,
    )
