"""Final blocks that a node lacks at the end of the run, although it serves an older one.

Such a *hole* is a rollback. The exception is a node that may resume from an earlier block, because of
``volatile_finality`` or a waiver: it may skip blocks by a snapshot, if another node has kept them.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from math import inf

from runner.evidence.decision.succession import Succession
from runner.evidence.decision.view import View
from runner.evidence.finality.blocks.confirmations import MissingBlock
from runner.evidence.findings.evidence import NodeEvidence, Observed
from runner.evidence.observed.placement import Process


def holes(
    view: View,
    fact: str,
    missing: Mapping[str, list[MissingBlock]],
    judged: Collection[str],
    resuming: Collection[str],
) -> dict[str, NodeEvidence]:
    """Return the worst unexcused hole of each node. A waiver lets the ``resuming`` nodes start low."""
    is_kept = not missing.keys() >= set(judged)
    worst_by_node: dict[str, NodeEvidence] = {}
    for node, blocks in missing.items():
        is_volatile = is_kept and view.memory.layers.of(node).has_volatile_finality
        kills = Succession(view, node, fact).starts_after_kills() if is_volatile else []
        may_resume = is_kept and node in resuming
        found = (_hole(view, fact, node, one, kills, may_resume) for one in blocks if one.is_hole)
        if worst := min(filter(None, found), key=lambda one: one[0] is Observed.GAP, default=None):
            worst_by_node[node] = worst
    return worst_by_node


def _hole(
    view: View, fact: str, node: str, block: MissingBlock, kills: list[float], may_resume: bool
) -> NodeEvidence | None:
    text = f"no longer has its final block at height {block.height}"
    was_killed = any(_served_at(view, fact, node, block) < t <= block.denied_at for t in kills)
    if not was_killed and (not may_resume or _is_lost_in_window(view, fact, node, block)):
        return Observed.MISMATCH, text
    if any(view.since <= t < view.split_at for t in _suspects(view, fact, node, block) if t not in kills):
        return Observed.GAP, f"{text}, and may have lost it at a time when nothing excuses that"
    if block.missed_at < block.denied_at and _hole(
        view, fact, node, block._replace(denied_at=block.missed_at), kills, may_resume
    ):
        return Observed.GAP, f"{text}, and already lacked it before anything excused that"
    return None


def _is_lost_in_window(view: View, fact: str, node: str, block: MissingBlock) -> bool:
    """Return whether neither a waived step before the window nor one after it can have taken a block."""
    was_there = (
        view.since < view.memory.first_fault
        or block.seen_at >= view.since
        or block.height >= (view.memory.number(fact, node, view.since) or inf)
    )
    return was_there and view.since <= block.denied_at <= view.split_at


def _served_at(view: View, fact: str, node: str, block: MissingBlock) -> float:
    """Return when the node certainly still had a block. A new process may name one that it lacks."""
    memory = view.memory
    is_named = memory.number(fact, node, block.seen_at) == block.height
    return block.reported_at if is_named else max(block.reported_at, block.seen_at - memory.sample_s)


def _suspects(view: View, fact: str, node: str, block: MissingBlock) -> list[float]:
    """Return the times of what may have taken a block: the node's restarts, or else the faults.

    If the hole does not look like the work of a restart, the node may also have lost it while it ran.
    """
    memory = view.memory
    successors = view.successors(node)
    restarted = [one for one in successors if block.seen_at < one.started <= block.denied_at]
    starts = [one.started for one in restarted]
    if any(_may_skip(view, fact, node, one, block) for one in restarted):
        return starts
    faults = [t for t, end in memory.faults if block.seen_at < end and t <= block.denied_at]
    running = [max(block.seen_at, memory.first_fault - memory.sample_s)] if restarted else []
    return [*running, *starts, *faults]


def _may_skip(view: View, fact: str, node: str, process: Process, block: MissingBlock) -> bool:
    """Return whether a process resumed below a block, or the hole reaches its predecessor's last one."""
    memory, until = view.memory.whole(), process.predecessor_until
    last = memory.number(fact, node, until - view.sample_s) or 0
    later = (value for t, value in memory.values(fact, node, until) if t > until)
    return block.next_served > last or any(value < block.height for value in later)
