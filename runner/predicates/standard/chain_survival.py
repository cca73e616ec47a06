"""Whether a chain without finality survives a restart of all its nodes."""

from __future__ import annotations

from collections.abc import Iterator

from faults.fields import DurationField
from runner.evidence.decision.view import View
from runner.evidence.finality.rules.blackouts import blackouts, is_steady
from runner.evidence.findings.evidence import Coverage, Evidence, Needs, NodeEvidence, Observed
from runner.predicates.predicate import Predicate
from runner.records.cause import Cause
from runner.records.standard_checks import NotChecked

UNTESTED = NotChecked("keeps_chain", "no step restarted all nodes of the chain", "unexamined")


class KeepsChain(Predicate):
    """A graceful restart may take only the tip of the chain, and a crash not the whole of it."""

    name = "keeps_chain"
    cumulative = True
    allows_no_grace = True
    deadline: DurationField

    def needs(self) -> Needs:
        """Return the observations needed; a lost host cannot replace blocks."""
        return Needs(when_idle="neither")

    def is_clean(self, view: View) -> bool:
        """Check that nothing was ever taken back."""
        return is_steady(view)

    def examine(self, view: View) -> Evidence:
        """Find the first restart after which the blocks were gone."""
        for blackout in blackouts(view):
            if text := blackout.loss(self.deadline.seconds(view.units)):
                event = "graceful restart" if blackout.is_graceful else "crash"
                return Evidence(
                    counterexample=f"the chain was lost in the {event} at {view.at(blackout.start)}: {text}",
                    causes=(Cause(nodes=tuple(blackout.heights)),),
                )
        return Evidence(summary="the chain survived", coverage=(Coverage("chains", 1),))

    def unchecked(self, view: View) -> dict[str, NodeEvidence]:
        """Wait for the blocks to come back. No recovery does so on an idle chain."""
        deadline_s = self.deadline.seconds(view.units)
        waiting = (
            one for one in blackouts(view) if not (one.is_interrupted or one.is_back or one.loss(deadline_s))
        )
        return {
            node: (Observed.PENDING, "is below its former height") for one in waiting for node in one.heights
        }

    def omissions(self, view: View) -> Iterator[NotChecked]:
        """Say so if no step put the disks to the test, or if a replay may have hidden a small loss."""
        if not (restarts := list(blackouts(view))):
            yield UNTESTED
        if any(one.is_graceful and one.has_fallen and not one.memory.ledgers.get("head") for one in restarts):
            yield NotChecked(
                "last blocks", "all nodes replayed the chain, and 'head' has no hash", "left_out"
            )
