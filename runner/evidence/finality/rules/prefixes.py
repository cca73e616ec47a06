"""Whether each node still has the blocks that it had finalized before a fault.

In ``always``, the prefix grows at the start of every fault. In ``after``, it reaches to the last fault that
began before the window opened; for ``head``, to the window's own fault. A chain that stays at height 0 has no
prefix, so the result is unknown.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable
from functools import cached_property
from itertools import islice, takewhile
from math import inf
from typing import TYPE_CHECKING

from runner.evidence.decision import after_fault
from runner.evidence.decision.succession import Succession
from runner.evidence.decision.time_alignment import current_from
from runner.evidence.finality.blocks.block_ledger import Ledger
from runner.evidence.finality.blocks.confirmations import Denial, replayed_fact
from runner.evidence.finality.blocks.hashes import short
from runner.evidence.finality.blocks.points import EMPTY, NO_HASH
from runner.evidence.finality.rules.stored_finality import lost_only_unstored
from runner.evidence.findings.evidence import NodeEvidence, Observed

if TYPE_CHECKING:
    from runner.evidence.decision.view import View

VALID_SAMPLES = 10
"""Samples for which a confirmation counts. A node's anchors are read in turn, one per sample."""
FIRST_SAMPLES = 4
"""Samples within which the first confirmation is expected."""
RECENT_BLOCKS = 4
_PRUNES = " (if it has begun to prune old blocks, leave it out with 'but')"
INTACT = Observed.MATCH, "prefix intact"


class Prefixes:
    """The nodes' blocks from before the faults that began at ``fault_times``, as of one sample.

    A node's *anchor* is its last block from before those faults. A hash covers all earlier blocks, so an
    anchor that is read again and found unchanged confirms the whole prefix.
    """

    def __init__(self, view: View, fact: str, ledger: Ledger, fault_times: list[float]) -> None:
        self._view, self._memory, self._fact, self._ledger = view, view.memory, fact, ledger
        self._fault_times = fault_times

    def anchor(self, node: str) -> float | None:
        """Return the height of a node's anchor, even if it was wiped since; None if it reported none."""
        heights = [self._reported(node, t) for t in self._anchor_times(node)]
        return max((height for height in heights if height is not None), default=None)

    def _succession(self, node: str) -> Succession:
        return Succession(self._view, node, self._fact)

    def _anchor_times(self, node: str) -> list[float]:
        return self._succession(node).baselines(self._fault_times)

    def _reported(self, node: str, t: float) -> float | None:
        if (height := self._memory.number(self._fact, node, t)) is not None:
            return height
        reports = self._memory.values(self._fact, node, t)[:1]  # unlike ``number``, this spans wipes
        return next((float(value) for at, value in reports if at <= t and not isinstance(value, str)), None)

    def refutation(self, node: str) -> NodeEvidence | None:
        """Return a mismatch if a node has lost or replaced a block, or a gap if it reports none."""
        if (height := self._height(node)) is None:
            return self._view.lacks(node, self._fact)
        if replaced := self._replaced_block(node):
            return replaced
        if (former := self._former_height(node)) is not None:
            return Observed.MISMATCH, f"{self._fact} is at {height:.15g}, at {former:.15g} before"
        if node not in self._ledger.latest:
            return Observed.GAP, NO_HASH.format(self._fact)
        if lost := self._lost_block(node):
            text = f"no longer has its {self._fact} block at height {lost.block[0]}"
            return Observed.MISMATCH, text + ("" if lost.is_final else _PRUNES)
        return None

    def rewrites(self, nodes: Iterable[str]) -> dict[str, NodeEvidence]:
        """Return a mismatch for each of the nodes that replaced a finalized block in the window."""
        if self._fact == "head" or not self._ledger.forked:
            return {}
        changed = (
            node
            for node in nodes
            if self._decreased_after(node, self._view.last_before(node, self._view.since))
        )
        return {node: mismatch for node in changed if (mismatch := self._replaced_block(node))}

    def is_permanent(self, node: str) -> bool:
        """Return whether a node's mismatch is one that catching up after a restart cannot explain."""
        if self._replaced_block(node):
            return True
        if (former := self._former_height(node)) is None:
            lost = self._lost_block(node)
            return lost is not None and lost.is_final
        return self._succession(node).has_reached(former)

    def may_recover(self, node: str) -> bool:
        """Return whether a refuted node has restarted, and still has time to catch up."""
        if self._height(node) is None or self.is_permanent(node):
            return False
        is_behind = self._former_height(node) is not None
        lost = None if is_behind else self._lost_block(node)
        if lost and (fact := replayed_fact(self._memory, node, lost.block, lost.t)):
            return Succession(self._view, node, fact).may_catch_up(is_behind=True, goal=lost.block[0])
        return self._succession(node).may_catch_up(is_behind=is_behind)

    def _height(self, node: str) -> float | None:
        return self._memory.number(self._fact, node, self._view.now.t)

    def _former_height(self, node: str) -> float | None:
        """Return the height from before a fault below which a node has fallen, unless it was wiped since."""
        now, height = self._view.now.t, self._height(node)
        for t in reversed(self._anchor_times(node)):
            former = self._memory.number(self._fact, node, t)
            has_fallen = former is not None and height is not None and height < former
            if has_fallen and not lost_only_unstored(self._view, self._fact, node, t, now):
                return former
        return None

    def _denied_anchors(self, node: str) -> list[Denial]:
        """Return the node's denials of its last block before a fault, unless it was wiped since."""
        return [
            denial
            for denial in self._memory.confirmations[self._fact, node].denials()
            for t in self._fault_times
            if t < denial.t and self._memory.number(self._fact, node, t) == denial.block[0]
        ]

    def _lost_block(self, node: str) -> Denial | None:
        rereads = self._memory.confirmations[self._fact, node]
        denials = self._denied_anchors(node)
        return next((one for one in denials if rereads.is_loss(one, self._memory, self._fact, node)), None)

    def _replaced_block(self, node: str) -> NodeEvidence | None:
        """Return a mismatch if the node has replaced a block that was finalized before a fault.

        A finalized block that it has since restored counts too if it had restarted, because its first
        responses may precede the window's first sample.
        """
        view, ledger = self._view, self._ledger
        is_lasting = self._fact != "head" and self._succession(node).is_new
        for height in ledger.forked:
            reports = ledger.reports[height]
            first_reported = {digest: view.first_answer(reporters) for digest, reporters in reports.items()}
            # Take the first fault after this height was first reported, or else the last fault.
            next_fault = bisect_left(self._fault_times, min(first_reported.values()))
            fault_start = self._fault_times[min(next_fault, len(self._fault_times) - 1)]
            old = {digest for digest, t in first_reported.items() if t <= fault_start}
            own = {ledger.latest.get(node, {}).get(height)}
            if is_lasting:
                before_fault = view.last_before(node, view.begun)
                own |= {digest for digest in reports if reports[digest].get(node, -inf) > before_fault}
            new = sorted(digest for digest in own - old if digest is not None)
            # No sample from before the fault has this height, but the node's prefix had only one block there.
            if not old and len(new) > 1 and height <= (self.anchor(node) or -1):
                old = {new.pop(0)}
            if old and new:
                text = f"has {short(new[0], old)} at height {height} instead of {short(min(old), new[:1])}"
                return Observed.MISMATCH, text
        return None

    def _counts_from(self, node: str) -> float:
        """Return the earliest time at which reading a pre-fault block again proves it intact."""
        return self._succession(node).witnesses_from(max(self._view.span_start, self._fault_times[-1]))

    def _decreased_after(self, node: str, t: float) -> bool:
        newest_first = reversed(self._memory.decreases.get(self._fact, []))
        return any(one.node == node for one in takewhile(lambda one: one.t > t, newest_first))

    def _intact_until(self, node: str, anchor: float) -> float:
        rereads = self._memory.confirmations[self._fact, node]
        return rereads.intact_until(node, anchor, self._fault_times[-1], self._ledger)

    def is_confirmed(self, node: str) -> bool:
        """Return whether a node's anchor is still its tip, or was recently read again and found unchanged."""
        view, anchor, tip = self._view, self.anchor(node), self._ledger.tip.get(node)
        if anchor is None or tip is None:
            return False
        if tip[0] >= anchor and self._succession(node).is_baseline(
            self._ledger.reports[tip[0]][tip[1]][node], self._fault_times[-1]
        ):
            return True
        confirmed_until = self._intact_until(node, anchor)
        oldest_valid = max(self._counts_from(node), view.now.t - VALID_SAMPLES * view.sample_s)
        return confirmed_until >= oldest_valid and not self._decreased_after(node, confirmed_until)

    def unread(self, node: str, confirmed: set[str], is_strict: bool = False) -> NodeEvidence | None:
        """Return the outcome of a node whose anchor has not been read again; None if the node is exempt.

        It gets a few samples for that read. Afterwards it passes only if it shares a recent block with one of
        the ``confirmed`` nodes. With ``is_strict``, a wait that begins with the window is a gap.
        """
        view, anchor = self._view, self.anchor(node)
        height, _ = self._ledger.tip.get(node, (-1, ""))
        if anchor is not None and height < anchor:  # it is catching up after a wipe
            text = f"{self._fact} is at {height}, at {anchor:.15g} before"
            return (Observed.MISMATCH, text) if view.phase == "after" else None
        text = f"did not return its {self._fact} block from before the fault again"
        since = self._counts_from(node)
        if anchor is not None and view.now.t - since < FIRST_SAMPLES * view.sample_s:
            has_just_opened = since == max(view.span_start, self._fault_times[-1])
            return Observed.GAP if is_strict and has_just_opened else Observed.PENDING, text
        if self._decreased_after(node, self._fault_times[-1]):
            return Observed.GAP, text  # after a rewrite, other nodes' confirmations may be outdated too
        if self._shares_block(node, confirmed, min_height=anchor or 0, since=since):
            return Observed.MATCH, "shares a later block with a node whose prefix is intact"
        return Observed.GAP, text

    def _shares_block(self, node: str, others: set[str], *, min_height: float, since: float) -> bool:
        """Return whether one of the ``others`` has reported the node's tip, or a block that it has just had.

        Only blocks from ``min_height`` up count, and below the tip only those reported from ``since`` on.
        """
        ledger = self._ledger
        tip = ledger.tip.get(node, (-1, ""))
        for height, digest in (tip, *islice(reversed(ledger.latest[node].items()), RECENT_BLOCKS)):
            reporters = ledger.reports.get(height, {}).get(digest, {})
            is_current = height == tip[0] or reporters[node] >= since
            if is_current and digest != EMPTY and height >= min_height and not others.isdisjoint(reporters):
                return True
        return False

    @cached_property
    def _confirmed(self) -> set[str]:
        return set(filter(self.is_confirmed, self._view.running()))

    def debt(self, node: str, since: float) -> NodeEvidence | None:
        """Return a node's outcome at the end of the run, unless its prefix was intact after ``since``."""
        view, anchor = self._view, self.anchor(node)
        is_always = view.phase == "always"
        series = self._memory.series(self._fact).get(node)
        if anchor is not None and series and series.times[0] > self._anchor_times(node)[0]:
            is_resyncing = is_always and self._former_height(node) is None
            debt = self._debt_after_wipe(node, anchor) if is_resyncing else None
            if debt or series.times[0] > self._anchor_times(node)[-1]:
                return debt
        denials = list(filter(self._succession(node).claims_restart_before, self._denied_anchors(node)))
        is_confirmed = anchor is not None and self._intact_until(node, anchor) >= since
        # An ``after`` window has judged the restarts that opened it, unless a denial was still undecided.
        is_judged = view.phase == "after" and since <= view.since + view.sample_s
        if not (is_always or denials) and (is_confirmed or is_judged):
            return None
        if unreported := after_fault.unreported(view, {node: since}, self._fact):
            return unreported[node]
        if refutation := self.refutation(node):
            outcome, text = refutation
            if self.may_recover(node):
                return Observed.PENDING, text
            is_in_window = self._fact != "head" and self._succession(node).is_claimed
            return outcome if is_in_window else Observed.GAP, text
        if denials:  # newer blocks will show whether the node prunes
            return Observed.PENDING, f"has lost or pruned its block at height {denials[0].block[0]}"
        if is_confirmed or not self._memory.has_final_audit:
            return None
        # Until the node has had its anchor's height for a few samples, it may not have been asked for it.
        asked_from = view.now.t - FIRST_SAMPLES * view.sample_s
        was_asked = current_from(self._memory, node, self._fact, since) <= asked_from and (
            self._memory.number(self._fact, node, asked_from) or 0
        ) >= (anchor or 0)
        outcome_now = INTACT if node in self._confirmed else self.unread(node, self._confirmed)
        is_tip = self._ledger.tip.get(node, (-1, ""))[0] == anchor
        if outcome_now is None or (outcome_now[0] is Observed.MATCH and (was_asked or is_tip)):
            return None
        return after_fault.awaited(view, node, since, f"has not returned its earlier {self._fact} block")

    def _debt_after_wipe(self, node: str, anchor: float) -> NodeEvidence | None:
        """A wiped node has no prefix to keep, but its new one is unchecked until it is as long."""
        height = max(one or 0.0 for one in self._memory.series(self._fact)[node].values)
        if height >= anchor:
            return None
        is_awaited = self._succession(node).may_catch_up(is_behind=True)
        text = f"has regained {self._fact} only up to {height:.15g} of {anchor:.15g} since its wipe"
        return Observed.PENDING if is_awaited else Observed.GAP, text
