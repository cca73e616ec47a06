"""Whether final blocks stay final, at clients that may have to regain them after a kill."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from faults.fields import DurationField, Targets
from runner.evidence.decision.view import View
from runner.evidence.finality.rules.final_audit import missing_at, unchecked_blocks
from runner.evidence.finality.rules.holes import holes
from runner.evidence.finality.rules.volatile_finality import may_replay, replay
from runner.evidence.findings.evidence import Evidence, NodeEvidence, Observed
from runner.evidence.findings.share import names
from runner.evidence.observed.fact_history import Decrease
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
        """Add the older blocks that were not checked."""
        yield from super().omissions(view)
        yield from unchecked_blocks(view, self.fact, view.ran(self, self.fact))

    def _holes(self, view: View) -> dict[str, NodeEvidence]:
        if not view.memory.missing_blocks:
            return {}
        missing = missing_at(view, self.fact, view.ran(self, self.fact))
        resuming = view.targets(Targets(of=self.resuming)) if self.resuming else ()
        return holes(view, self.fact, missing, view.judged(self), resuming)

    def _rollback(self, view: View, decrease: Decrease) -> str:
        if (replay := self._replay(view, decrease)) is None:
            return super()._rollback(view, decrease)
        outcome, text = replay
        return text if outcome is Observed.MISMATCH else ""

    def _replays(self, view: View) -> list[tuple[str, NodeEvidence]]:
        return [(one.node, replay) for one in self._decreases(view) if (replay := self._replay(view, one))]

    def _replay(self, view: View, decrease: Decrease) -> NodeEvidence | None:
        if not (may_replay(view, decrease) and (fall := super()._rollback(view, decrease))):
            return None
        return replay(view, self.fact, decrease, fall, self.deadline.seconds(view.units))
