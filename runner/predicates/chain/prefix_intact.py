"""The ``prefix_intact`` predicate: blocks finalized before a fault stay unchanged."""

from __future__ import annotations

from typing import TYPE_CHECKING, ClassVar

from runner.evidence.decision import after_fault
from runner.evidence.decision.baselines import fault_starts
from runner.evidence.finality.rules.prefixes import INTACT, Prefixes
from runner.evidence.findings.advice import WAIT_FOR_RISE
from runner.evidence.findings.evidence import Coverage, Evidence, Gap, Needs, NodeEvidence
from runner.evidence.findings.share import parse_share
from runner.predicates.chain.chain_safety import no_points
from runner.predicates.node_predicate import FactField, NodePredicate

if TYPE_CHECKING:
    from runner.evidence.decision.view import View


class PrefixIntact(NodePredicate, name="prefix_intact"):
    """Checks safety: each target still has the blocks finalized before the fault, with the same hashes.

    The target's last finalized block from before the fault is read again inside the window. This needs a
    query by ``$height``, or lists of recent blocks that overlap. In ``always``, the check covers the blocks
    finalized before each fault, from the start of that fault on.

    A lower height, a replaced block or a block that the node now denies is a violation even if it is restored
    later, unless ``fact`` is ``head``. But a restarted or wiped node may catch up until ``within`` ends.
    Without that, or if a later fault restarted the node, it may take 10 s, or longer while ``fact`` or its
    head keeps rising towards the block, and the run waits for it. A wiped node that stays behind makes
    ``always`` unknown.

    A node that prunes old blocks, or was wiped, passes if it shares a later block with a node that returns
    the old one. Pruning removes the oldest blocks first. So a node that returned block 10 when that was far
    below its tip, but lacks block 90 closer to its tip, has lost data. A release that begins to prune is the
    exception: it has lacked block 10 since its restart, and keeps dropping newer blocks.
    """

    allows_no_grace = True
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
        """Check that each target still has the blocks that it finalized before the fault."""
        if (prefixes := self._prefixes(view)) is None:
            return no_points(self.fact)
        summary = "the blocks finalized before the fault are unchanged"
        refutations = {node: prefixes.refutation(node) for node in self.judged(view)}
        if view.phase in ("always", "during"):
            refutations = {n: one for n, one in refutations.items() if not (one and prefixes.may_recover(n))}
        # A node that a fault is stopping still responds, and must stay safe.
        refutations |= prefixes.rewrites(n for n in view.targets(self) if n not in refutations)

        # No anchors are read again in an old journal without audits, or in a window without a fault.
        if not view.memory.has_final_audit or view.phase in ("before", "trigger"):
            caveat = f"{self.fact} blocks from before the window were not read again"
            nodes = {node: refutation or INTACT for node, refutation in refutations.items()}
            return Evidence(summary=summary, nodes=nodes, share=self.share, caveats=(caveat,))

        if refutations and not any(refutations.values()) and not any(map(prefixes.anchor, view.running())):
            gap = Gap(
                f"no {self.fact} block above height 0 preceded the fault", WAIT_FOR_RISE.format(self.fact)
            )
            return Evidence(nodes=dict.fromkeys(refutations, INTACT), pending=gap)

        confirmed = {n for n in view.running() if not refutations.get(n) and prefixes.is_confirmed(n)}
        # If intact prefixes fail the expectation, the wait at the window's start could hide that failure.
        is_strict = view.phase != "after" and (view.negated or parse_share(self.share).is_capped)
        outcomes = {
            node: refutation or (INTACT if node in confirmed else prefixes.unread(node, confirmed, is_strict))
            for node, refutation in refutations.items()
        }
        return Evidence(
            summary=summary,
            nodes={node: outcome for node, outcome in outcomes.items() if outcome},
            share=self.share,
            coverage=(Coverage("nodes with a pre-fault block read again", len(confirmed), minimum=0),),
            remedy=f"query {self.fact} by $height in 'observe', so that old blocks can be read again",
        )

    def has_counterexample(self, view: View, node: str) -> bool:
        """Return whether a node has replaced a finalized block, or lost one other than by restarting."""
        # Head blocks are not final, so a node may leave their branch and return to it.
        if self.fact == "head" or (prefixes := self._prefixes(view)) is None:
            return False
        return bool(prefixes.refutation(node)) and prefixes.is_permanent(node)

    def unchecked(self, view: View) -> dict[str, NodeEvidence]:
        """Return the nodes whose prefix has not been seen intact since the last fault."""
        due = after_fault.owing_in_window(view, view.targets(self))
        if not due or (prefixes := self._prefixes(view)) is None:
            return {}
        outcomes = {node: prefixes.debt(node, since) for node, since in due.items()}
        return {node: outcome for node, outcome in outcomes.items() if outcome}

    def _prefixes(self, view: View) -> Prefixes | None:
        if (ledger := view.memory.ledgers.get(self.fact)) is None:
            return None
        ledger.flush()
        fault_times = [view.begun]
        if view.phase == "always":
            fault_times = fault_starts(view, view.now.t)
        elif view.phase == "after" and self.fact != "head":  # another fault's head block may be replaced
            fault_times = fault_starts(view, view.since)
        return Prefixes(view, self.fact, ledger, fault_times)
