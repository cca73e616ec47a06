"""The ``prefix_intact`` predicate: blocks finalized before a fault stay unchanged."""

from __future__ import annotations

from bisect import bisect_left
from dataclasses import replace
from itertools import islice, takewhile
from typing import TYPE_CHECKING, ClassVar

from runner.predicates.baselines import fault_starts
from runner.predicates.block_ledger import Ledger
from runner.predicates.chain_safety import NO_HASH, no_points
from runner.predicates.evidence import Coverage, Evidence, Gap, Needs, NodeEvidence, Observed
from runner.predicates.hashes import short
from runner.predicates.node_predicate import FactField, NodePredicate
from runner.predicates.share import parse_share
from runner.predicates.snapshot import EMPTY
from runner.predicates.stored_finality import lost_only_unstored

if TYPE_CHECKING:
    from runner.predicates.view import View

VALID_SAMPLES = 10
"""Samples for which a confirmation counts. A node's anchors are read in turn, one per sample."""
FIRST_SAMPLES = 4
"""Samples within which the first confirmation is expected."""
RECENT_BLOCKS = 4
_NO_TIP = -1, ""
"""The (height, hash) of a node that has reported no block."""
WAIT = "wait for {} to rise in 'before: faults'"
INTACT = Observed.MATCH, "prefix intact"


class PrefixIntact(NodePredicate, name="prefix_intact"):
    """Checks safety: each target still has the blocks finalized before the fault, with the same hashes.

    The target's last finalized block from before the fault is read again inside the window. This needs a
    query by ``$height``, or lists of recent blocks that overlap. In ``always``, the check covers the blocks
    finalized before each fault, from the start of that fault on.

    A lower height or a replaced block is a violation even if it is restored later, unless ``fact`` is
    ``head``. But a restarted or wiped node may catch up: until the deadline, or indefinitely if a later fault
    restarted it. A node that no longer returns an old block passes if it shares a later block with a node
    that does.
    """

    per_layer: ClassVar[bool] = True
    on_blocks: ClassVar[bool] = True
    fact: FactField = "finalized"
    """Fact that gives the last finalized block as ``[height, hash]``."""

    def needs(self) -> Needs:
        """Return the observations needed; a lost host cannot rewrite history."""
        return Needs((self.fact,), when_idle="neither")

    def anchored_facts(self) -> tuple[str, ...]:
        """Return ``fact``, whose pre-fault blocks the engine must fetch again."""
        return (self.fact,)

    def examine(self, view: View) -> Evidence:
        """Check that each target still has the blocks that it finalized before the fault.

        A node fails if it has lost or replaced such a block. But a pass needs positive proof, which the
        node's anchor gives: its last finalized block from before the fault. A hash covers all earlier blocks,
        so an anchor that is read again and found unchanged confirms the whole prefix. A node also passes if
        it shares a later block with a confirmed node.
        """
        ledger = view.memory.ledgers.get(self.fact)
        if ledger is None:
            return no_points(self.fact)
        ledger.flush()
        fault_times = self._fault_starts(view)
        # The anchors are those of the latest fault, so make it the window's fault (``begun``).
        view = replace(view, begun=fault_times[-1])
        summary = "the blocks finalized before the fault are unchanged"
        # A node's refutation is a mismatch (it lost or replaced a block), a gap (it reports none), or None.
        refutations = {node: self._refute(view, ledger, node, fault_times) for node in self.judged(view)}

        # No anchors are read again in an old journal without audits, or in a window without a fault.
        if not view.memory.has_final_audit or view.phase in ("before", "trigger"):
            caveat = f"{self.fact} blocks from before the window were not read again"
            nodes = {node: refutation or INTACT for node, refutation in refutations.items()}
            return Evidence(summary=summary, nodes=nodes, share=self.share, caveats=(caveat,))

        # If nothing was finalized before the fault, there is no prefix that could have been lost.
        nothing_is_refuted = refutations and not any(refutations.values())
        if nothing_is_refuted and not any(self._anchor(view, n) for n in view.running()):
            gap = Gap(f"no {self.fact} block above height 0 preceded the fault", WAIT.format(self.fact))
            return Evidence(nodes=dict.fromkeys(refutations, INTACT), pending=gap)

        confirmed = {
            n for n in view.running() if not refutations.get(n) and self._is_confirmed(view, ledger, n)
        }
        outcomes: dict[str, NodeEvidence] = {}
        for node, refutation in refutations.items():
            if refutation:
                outcomes[node] = refutation
            elif node in confirmed:
                outcomes[node] = INTACT
            elif outcome := self._unconfirmed(view, ledger, node, confirmed):  # None: the node is exempt
                outcomes[node] = outcome
        return Evidence(
            summary=summary,
            nodes=outcomes,
            share=self.share,
            coverage=(Coverage("nodes with a pre-fault block read again", len(confirmed), minimum=0),),
            remedy=f"query {self.fact} by $height in 'observe', so that old blocks can be read again",
        )

    def has_counterexample(self, view: View, node: str) -> bool:
        """Return whether a node has replaced a finalized block, or lost one other than by restarting."""
        ledger = view.memory.ledgers.get(self.fact)
        # Head blocks are not final, so a node may leave their branch and return to it.
        if self.fact == "head" or ledger is None or node not in ledger.latest:
            return False
        fault_times = self._fault_starts(view)
        if self._replaced_block(ledger, node, fault_times):
            return True
        height = view.memory.number(self.fact, node, view.now.t)
        height_before = self._anchor(replace(view, begun=fault_times[-1]), node)
        if height is None or height_before is None or height >= height_before:
            return False
        return not self._is_catching_up(view, node, height_before)

    def _is_catching_up(self, view: View, node: str, height: float) -> bool:
        """Return whether a node has restarted, and has not been seen to reach ``height`` since."""
        restarts = view.memory.restarts.get(node)
        if not restarts:
            return False
        reports = view.memory.values(self.fact, node, restarts[-1])
        return all(value < height for t, value in reports if t > restarts[-1] and not isinstance(value, str))

    def _fault_starts(self, view: View) -> list[float]:
        """Return the start times of the faults before which the finalized blocks must be kept, in order.

        In ``always``, these are all faults so far. In ``after``, they are the window's own fault and those
        that began before the window opened. Otherwise it is only the window's own fault (``view.begun``).
        """
        if view.phase == "always":
            return fault_starts(view, view.now.t)
        # Other faults do not count for ``head``: a head block that one produced may be replaced when it ends.
        if view.phase == "after" and self.fact != "head":
            window_opened_at = view.since
            return fault_starts(view, window_opened_at)
        return [view.begun]

    def _anchor(self, view: View, node: str) -> float | None:
        """Return the last height that the node reported before the fault, even if it was wiped since.

        ``view.begun`` is the start of the fault. Return None if the node reported no height by then.
        """
        height = view.memory.number(self.fact, node, view.begun)
        if height is not None:
            return height
        # A wipe resets the series that ``number`` reads. ``values`` spans wipes, and begins with the last
        # value up to the given time, if there is one.
        reports = view.memory.values(self.fact, node, view.begun)
        if not reports:
            return None
        reported_at, value = reports[0]
        if reported_at <= view.begun and not isinstance(value, str):
            return float(value)
        return None

    def _refute(self, view: View, ledger: Ledger, node: str, fault_times: list[float]) -> NodeEvidence | None:
        """Return a mismatch if a node lost or replaced a finalized block, or a gap if it reports none.

        Otherwise return None. ``fault_times`` has the starts of the faults in order, and ``view.begun`` is
        the last of them.
        """
        node_height = view.memory.number(self.fact, node, view.now.t)
        height_before = view.memory.number(self.fact, node, view.begun)
        if node_height is None:
            return view.lacks(node, self.fact)
        if (
            height_before is not None
            and node_height < height_before
            and not lost_only_unstored(view, self.fact, node, view.begun, view.now.t)
        ):
            return Observed.MISMATCH, f"{self.fact} is at {node_height:g}, at {height_before:g} before"
        if node not in ledger.latest:
            return Observed.GAP, NO_HASH.format(self.fact)
        return self._replaced_block(ledger, node, fault_times)

    @staticmethod
    def _replaced_block(ledger: Ledger, node: str, fault_times: list[float]) -> NodeEvidence | None:
        """Return a mismatch if the node has replaced a block that was finalized before a fault, or else None.

        ``fault_times`` has the starts of the faults in order. For example, some node reports hash X for
        height 7 at 5 s, and a fault starts at 10 s. If ``node`` now has a hash for height 7 that no node had
        reported by 10 s, it has replaced X.
        """
        for height in ledger.forked:  # only these heights have more than one hash
            # Hash → when any node first reported it at this height.
            first_reported = {
                digest: min(reporters.values()) for digest, reporters in ledger.reports[height].items()
            }
            # Take the first fault after this height was first reported, or else the last fault.
            next_fault = bisect_left(fault_times, min(first_reported.values()))
            fault_start = fault_times[min(next_fault, len(fault_times) - 1)]
            pre_fault_hashes = {digest for digest, t in first_reported.items() if t <= fault_start}
            current_hash = ledger.latest[node].get(height)
            if pre_fault_hashes and current_hash is not None and current_hash not in pre_fault_hashes:
                return (
                    Observed.MISMATCH,
                    f"has {short(current_hash, pre_fault_hashes)} at height {height} "
                    f"instead of {short(min(pre_fault_hashes), [current_hash])}",
                )
        return None

    @staticmethod
    def _earliest(view: View, node: str) -> float:
        """Return the earliest time at which re-reading a pre-fault block proves it intact.

        That is the latest of the window's opening, the fault's start and the node's last restart.
        """
        restarts = view.memory.restarts.get(node)
        return max(view.span_start, view.begun, restarts[-1] if restarts else view.begun)

    def _decreased_after(self, view: View, node: str, t: float) -> bool:
        """Return whether the fact fell, or a block was replaced, at the node after the time ``t``."""
        newest_first = reversed(view.memory.decreases.get(self.fact, []))
        later = takewhile(lambda decrease: decrease.t > t, newest_first)
        return any(decrease.node == node for decrease in later)

    def _is_confirmed(self, view: View, ledger: Ledger, node: str) -> bool:
        """Return whether there is current proof that a node still has its blocks from before the fault.

        The proof concerns the node's anchor, its last block from before the fault. Either the anchor is still
        the node's tip, or it was recently read again and found unchanged.
        """
        anchor, tip = self._anchor(view, node), ledger.tip.get(node)
        if anchor is None or tip is None:
            return False
        tip_height, tip_hash = tip
        fault_start = view.begun
        if tip_height >= anchor:
            tip_first_reported_at = ledger.reports[tip_height][tip_hash][node]
            if tip_first_reported_at <= fault_start:
                return True  # the tip is still the anchor
        rereads = view.memory.confirmations[self.fact, node]
        confirmed_until = rereads.intact_until(node, anchor, fault_start, ledger)
        if self._decreased_after(view, node, confirmed_until):
            return False  # the node has replaced blocks since, to an unknown depth
        # The confirmation must be from inside the window, after any restart, and within the last few samples.
        oldest_valid = max(self._earliest(view, node), view.now.t - VALID_SAMPLES * view.sample_s)
        return confirmed_until >= oldest_valid

    def _unconfirmed(self, view: View, ledger: Ledger, node: str, confirmed: set[str]) -> NodeEvidence | None:
        """Decide the outcome of a node whose anchor, its last pre-fault block, has not been read again.

        A node that is below its anchor's height is still catching up after a wipe. That is a mismatch in an
        ``after`` window. In other windows, return None, which leaves the node out of the check.

        Any other node gets a few samples for its anchor to be read again. After that, it passes only if it
        shares a recent block with one of the ``confirmed`` nodes, whose anchors were found unchanged.
        """
        anchor = self._anchor(view, node)
        height, _ = ledger.tip.get(node, _NO_TIP)
        if anchor is not None and height < anchor:
            behind_text = f"{self.fact} is at {height}, at {anchor:g} before"
            return (Observed.MISMATCH, behind_text) if view.phase == "after" else None
        text = f"did not return its {self.fact} block from before the fault again"
        # Reports count from the window's opening, the fault's start or the node's restart, whichever is last.
        counts_from = self._earliest(view, node)
        if anchor is not None and view.now.t - counts_from < FIRST_SAMPLES * view.sample_s:
            return self._outcome_before_reread(view, counts_from), text
        if self._decreased_after(view, node, view.begun):
            return Observed.GAP, text  # after a rewrite, other nodes' confirmations may be outdated too
        if self._shares_block(ledger, node, confirmed, min_height=anchor or 0, since=counts_from):
            return Observed.MATCH, "shares a later block with a node whose prefix is intact"
        return Observed.GAP, text

    def _outcome_before_reread(self, view: View, waiting_since: float) -> Observed:
        """Return the outcome of a node that is still waiting for its pre-fault block to be read again.

        The outcome is normally pending, which is harmless. But under ``not``, or with a share such as "at
        most 1", the expectation fails if prefixes are intact. They might be intact only while the window's
        first samples are still pending. So a wait that began (``waiting_since``) with the window is then a
        gap, except in an ``after`` window.
        """
        intact_is_failure = view.negated or parse_share(self.share).is_capped
        window_start = max(view.span_start, view.begun)
        window_just_opened = view.phase != "after" and waiting_since == window_start
        return Observed.GAP if intact_is_failure and window_just_opened else Observed.PENDING

    @staticmethod
    def _shares_block(
        ledger: Ledger, node: str, others: set[str], *, min_height: float, since: float
    ) -> bool:
        """Return whether one of the ``others`` has reported a block that the node currently has.

        A hash covers all earlier blocks, so both nodes then have the same chain up to that block. The block
        must be at ``min_height`` or above. The candidates are the node's tip and its last few blocks. A block
        other than the tip counts only if the node first reported it at the time ``since`` or later, because
        an older report may be outdated.
        """
        tip_height, tip_hash = ledger.tip.get(node, _NO_TIP)
        last_blocks = islice(reversed(ledger.latest[node].items()), RECENT_BLOCKS)
        for height, digest in ((tip_height, tip_hash), *last_blocks):
            # Node → when it first reported this block.
            reporters = ledger.reports.get(height, {}).get(digest, {})
            is_current = height == tip_height or reporters[node] >= since
            if is_current and digest != EMPTY and height >= min_height and not others.isdisjoint(reporters):
                return True
        return False
