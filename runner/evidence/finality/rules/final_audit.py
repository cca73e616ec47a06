"""What the final audit found missing, and what a verdict says about the blocks that it could not read."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from math import inf

from runner.evidence.decision.view import View
from runner.evidence.finality.blocks.confirmations import MissingBlock
from runner.evidence.findings.share import names
from runner.records.standard_checks import NotChecked

OLDER_BLOCKS = "older final blocks"


def audit_caveats(view: View, fact: str) -> tuple[str, ...]:
    """Return a caveat if an ``always`` check rests on blocks that the final audit did not read again."""
    if view.phase != "always" or fact in view.memory.audited or fact not in view.memory.ledgers:
        return ()
    if view.split_at < inf and any(
        view.memory.layers.of(node).rereads_finality for node in view.roster.members
    ):
        return ()  # the audit is still to come
    reason = (
        "it needs a query by $height at the end of the run"
        if view.memory.has_final_audit
        else "the journal is from an earlier version"
    )
    return (f"no final audit of {fact}: {reason}",)


def missing_at(view: View, fact: str, nodes: Collection[str]) -> dict[str, list[MissingBlock]]:
    """Return the blocks that each of these nodes had reported, and denied in the audit, highest first."""
    blocks = view.memory.missing_blocks
    return {node: blocks[fact, node] for node in nodes if (fact, node) in blocks}


def unchecked_blocks(view: View, fact: str, nodes: Collection[str]) -> Iterator[NotChecked]:
    """Yield the reasons why these nodes may have lost older final blocks unnoticed.

    Polls show only a node's newest blocks. Without a query by ``$height``, a hole below them is invisible,
    and so is a new chain whose nodes were silent until it had outgrown the old one.
    """
    reporting = [node for node in nodes if node in view.memory.series(fact)]
    if unread := [node for node in reporting if not view.memory.layers.of(node).rereads_finality]:
        where = "" if unread == reporting else f" at {names(unread)}"
        yield NotChecked(OLDER_BLOCKS, f"no query by $height gives 'finalized'{where}", "left_out")
    if pruning := [node for node, blocks in missing_at(view, fact, nodes).items() if not blocks[0].is_hole]:
        reason = f"{names(pruning)} no longer served them, which pruning may explain"
        yield NotChecked(OLDER_BLOCKS, reason, "left_out")
