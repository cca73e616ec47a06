"""Whether final blocks stay final, at clients that may have to regain them after a kill."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from math import inf, nextafter

from faults.fields import DurationField, Targets
from runner.judge.decision import after_fault
from runner.judge.decision.blackouts import blackouts
from runner.judge.decision.lost_finality import may_hide_loss
from runner.judge.decision.succession import Succession
from runner.judge.decision.view import View
from runner.judge.findings.evidence import Evidence, NodeEvidence, Observed
from runner.judge.findings.share import names
from runner.judge.observed.confirmations import MissingBlock
from runner.judge.observed.fact_history import Decrease
from runner.predicates.chain.chain_safety import NeverBack
from runner.records.standard_checks import NotChecked


class RegainsFinality(NeverBack):
    """``never_back`` that lets a killed node with ``volatile_finality`` start low, if its blocks return.

    A final block that is missing at the end of the run counts as taken back, unless the node may prune.
    """

    deadline: DurationField
    resuming: tuple[str, ...] = ()
    """The names of the nodes that a waiver lets resume from an earlier block after some steps."""

    def examine(self, view: View) -> Evidence:
        """Add a caveat on the nodes which needed the allowance."""
        evidence = super().examine(view)
        resumed = sorted({node for node, (outcome, _) in self._replays(view) if outcome is Observed.MATCH})
        text = f"{names(resumed)} resumed from an older final block after a kill, and caught up"
        return replace(evidence, caveats=(*evidence.caveats, text)) if resumed else evidence

    def unchecked(self, view: View) -> dict[str, NodeEvidence]:
        """Return the nodes that have yet to regain their blocks, or that lack one."""
        replaying = {node: one for node, one in self._replays(view) if one[0] is not Observed.MATCH}
        return replaying | self._holes(view)

    def omissions(self, view: View) -> Iterator[NotChecked]:
        """Nodes that are silent until a new chain has outgrown the old one show no rollback."""
        yield from super().omissions(view)
        if may_hide_loss(view, self.fact):
            reason = "all nodes restarted, and no query by $height gives 'finalized'"
            yield NotChecked("older final blocks", reason, "left_out")
        if pruning := [node for node, blocks in self._missing(view).items() if not blocks[0].is_hole]:
            reason = f"{names(pruning)} no longer served them, which pruning may explain"
            yield NotChecked("older final blocks", reason, "left_out")

    def _missing(self, view: View) -> dict[str, list[MissingBlock]]:
        blocks = view.memory.missing_blocks
        nodes = view.ran(self, self.fact) if blocks else ()
        return {node: blocks[self.fact, node] for node in nodes if (self.fact, node) in blocks}

    def _holes(self, view: View) -> dict[str, NodeEvidence]:
        """A node that may resume from an earlier block may skip it by a snapshot, if another has kept it."""
        missing = self._missing(view)
        is_kept = not missing.keys() >= set(view.judged(self))
        resuming = view.targets(Targets(of=self.resuming)) if missing and self.resuming and is_kept else ()
        holes: dict[str, NodeEvidence] = {}
        for node, blocks in missing.items():
            is_volatile = is_kept and view.memory.layers.of(node).has_volatile_finality
            kills = Succession(view, node, self.fact).starts_after_kills() if is_volatile else []
            found = (self._hole(view, node, one, kills, node in resuming) for one in blocks if one.is_hole)
            if worst := min(filter(None, found), key=lambda one: one[0] is Observed.GAP, default=None):
                holes[node] = worst
        return holes

    def _hole(
        self, view: View, node: str, block: MissingBlock, kills: list[float], may_resume: bool
    ) -> NodeEvidence | None:
        text = f"no longer has its final block at height {block.height}"
        succession = Succession(view, node, self.fact)
        was_killed = any(succession.served_at(block) < t <= block.denied_at for t in kills)
        if not was_killed and (not may_resume or self._is_lost_in_window(view, node, block)):
            return Observed.MISMATCH, text
        if any(view.since <= t < view.split_at for t in succession.suspects(block) if t not in kills):
            return Observed.GAP, f"{text}, and may have lost it at a time when nothing excuses that"
        if block.missed_at < block.denied_at and self._hole(
            view, node, block._replace(denied_at=block.missed_at), kills, may_resume
        ):
            return Observed.GAP, f"{text}, and already lacked it before anything excused that"
        return None

    def _is_lost_in_window(self, view: View, node: str, block: MissingBlock) -> bool:
        """Return whether neither a waived step before the window nor one after it can have taken a block."""
        was_there = (
            view.since < view.memory.first_fault
            or block.seen_at >= view.since
            or block.height >= (view.memory.number(self.fact, node, view.since) or inf)
        )
        return was_there and view.since <= block.denied_at <= view.split_at

    def _rollback(self, view: View, decrease: Decrease) -> str:
        if (replay := self._replay(view, decrease)) is None:
            return super()._rollback(view, decrease)
        outcome, text = replay
        return text if outcome is Observed.MISMATCH else ""

    def _replays(self, view: View) -> list[tuple[str, NodeEvidence]]:
        return [(one.node, replay) for one in self._decreases(view) if (replay := self._replay(view, one))]

    def _replay(self, view: View, decrease: Decrease) -> NodeEvidence | None:
        """Return what became of the blocks that a kill took; None if no kill explains the decrease."""
        node, t = decrease.node, decrease.t
        if decrease.is_replacement or not view.memory.layers.of(node).has_volatile_finality:
            return None
        fall = super()._rollback(view, decrease)
        (since, former), *later = view.memory.values(self.fact, node, nextafter(t, -inf))
        was_killed = Succession(view, node, self.fact).is_first_after_kill(since, t)
        if not (fall and (was_killed or self._follows_replay(view, node, t))):
            return None
        deadline_s = self.deadline.seconds(view.units)
        if (height := self._replaced_height(view, node, former)) is not None:
            return Observed.MISMATCH, f"{fall}, and block {height} was replaced"
        if any(one.start <= t <= one.end and one.loss(deadline_s) for one in blackouts(view)):
            return Observed.MISMATCH, f"{fall}, and no node had kept the chain"
        if any(value >= former for _, value in later):
            return Observed.MATCH, fall
        text = f"{fall}, and has not returned to {former:.15g}"
        owed_from = after_fault.owing(view, [node], after_fault.NOT_SERVING).get(node)
        if owed_from is None or any(start <= view.now.t < end for start, end in view.memory.faults):
            return Observed.GAP, text
        return Observed.PENDING if view.now.t < owed_from + deadline_s else Observed.MISMATCH, text

    def _follows_replay(self, view: View, node: str, t: float) -> bool:
        """An execution client repeats the final block of its consensus client, also while that replays."""
        layers = view.memory.layers
        return layers.of(node).layer == "execution" and any(
            Succession(view, partner, self.fact).was_replaying(t)
            for partner in layers.partners(node)
            if layers.of(partner).layer == "consensus" and layers.of(partner).has_volatile_finality
        )

    def _replaced_height(self, view: View, node: str, former: float) -> int | None:
        """The ledger forgets a node's blocks above a fallen tip, so their replacement is no ``Decrease``."""
        if ledger := view.memory.ledgers.get(self.fact):
            for height in ledger.forked:
                if height <= former and sum(node in by for by in ledger.rivals(height).values()) > 1:
                    return int(height)
        return None
