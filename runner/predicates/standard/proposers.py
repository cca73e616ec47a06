"""Whether the validators that took turns before the faults do so again."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from math import inf, prod

from faults.fields import DurationField
from runner.evidence.decision import duties
from runner.evidence.decision.view import View
from runner.evidence.findings.evidence import Coverage, Evidence, Needs
from runner.evidence.findings.share import names
from runner.evidence.observed.proposals import Proposal, unbroken_turns
from runner.predicates.node_predicate import FactField, NodePredicate
from runner.records.cause import Cause
from runner.records.standard_checks import NotChecked

MISSED_ROUNDS = 4
BY_CHANCE = 1e-4
PATIENCE_S = 60.0
"""How long a run waits beyond the deadline for enough turns to tell bad luck from a silent validator."""


def blocks_since(view: View, fact: str, per: str, since: float) -> list[Proposal]:
    """Record the view's sample, and return the blocks from a time on."""
    view.memory.proposals.record(view.now, fact, per, {node.name: node.address for node in view.roster.nodes})
    return view.memory.proposals.since(since)


class ProposesAgain(NodePredicate):
    """Fails once the deadline has passed, and a former proposer has missed more turns than chance explains.

    The wait for a turn is no recovery time, so this is not a condition of the recovery. A pass is
    ``confirmed`` once all have proposed since the last fault, and has a ``failing_period`` while the run
    should wait for that.
    """

    name = "proposes"
    proposer: FactField
    per: FactField
    turns: Mapping[str, int]
    round_robin: bool
    has_stakes: bool
    """Whether the stakes are reported or declared, and so show who votes."""
    deadline: DurationField

    def needs(self) -> Needs:
        """Need no particular node, because any reports the blocks of all."""
        return Needs()

    def examine(self, view: View) -> Evidence:
        """Look for each former proposer in the blocks since the last fault."""
        now, since = view.now.t, duties.undisturbed_since(view)
        blocks = blocks_since(view, self.proposer, self.per, since)
        passed = Evidence(
            summary="every former proposer proposed again", coverage=(Coverage("proposers", 1),)
        )
        seen, owing = {block.proposer for block in blocks}, self._owing(view) if since < inf else set()
        if not (missing := sorted(owing - seen)):
            return replace(passed, confirmed=since if owing else None)
        due = since + self.deadline.seconds(view.units)
        is_another_set = not (seen & owing) or len(
            seen - self.turns.keys() - self._voters(view).keys()
        ) >= len(missing)
        # Polls that skip blocks can skip the same proposer in every round.
        missed = sum(len(one) for one in unbroken_turns(blocks) if len(one) >= len(self.turns))
        silent = [one for one in missing if self._is_overdue(view, one, missed)]
        if silent and now > due and not is_another_set:
            text = f"{names(silent)} proposed before the faults, "
            text += f"but none of {len(blocks)} blocks since {view.at(since)}"
            nodes = tuple(node for node in silent if node in view.roster.names)
            return Evidence(counterexample=text, causes=(Cause(nodes=nodes),))
        waits = now < due + (PATIENCE_S if missed and not is_another_set else 0.0)
        summary = f"no block of {names(missing)} was seen after {view.at(since)}, which may be chance"
        return replace(
            passed,
            summary=summary,
            distance=float(len(missing)),
            failing_period=(since, now) if waits else None,
        )

    def omissions(self, view: View) -> Iterator[NotChecked]:
        """Name the voters that were never seen to propose, and so owed nothing."""
        seen = {block.proposer for block in view.memory.proposals.since(view.zero)} | self.turns.keys()
        unseen = [node for node in self.judged(view) if node in self._voters(view) and node not in seen]
        if unseen and seen <= set(view.roster.names):
            yield NotChecked(self.name, f"no block of {names(unseen)} was seen, before the faults or after")

    def _voters(self, view: View) -> dict[str, float]:
        return {node.name: node.stake for node in view.roster.nodes if node.stake and self.has_stakes}

    def _owing(self, view: View) -> set[str]:
        present = set(self.judged(view)) - duties.without_vote(view)
        if view.now.byzantine or any(start <= view.now.t < end for start, end in view.memory.faults):
            quorum = view.memory.quorum_at(view.now.t)
            present &= set(quorum.healthy if quorum.is_healthy else ())
            present -= set(quorum.delayed)  # a distant validator may miss its turn
        unnamed = self.turns.keys() - view.roster.names  # any excused node may be one of these
        return present & self.turns.keys() | (unnamed if present.issuperset(view.roster.members) else set())

    def _is_overdue(self, view: View, proposer: str, missed: int) -> bool:
        stakes = {node.name: node.stake for node in view.roster.nodes}
        if any(
            stake != stakes[node] for node, stake in view.memory.changed_stakes(view.now.t).items() if stake
        ):
            return False
        voters = self._voters(view)
        if self.round_robin and len(set(voters.values())) <= 1:
            return missed >= MISSED_ROUNDS * len(self.turns)
        if proposer in voters:  # turns may follow the stakes, or be equal
            return (1 - min(1 / len(voters), voters[proposer] / sum(voters.values()))) ** missed < BY_CHANCE
        own, total = self.turns[proposer], sum(self.turns.values())
        # The probability, whatever its share, that all its turns came before the faults (Fisher's test).
        return prod((total - n) / (total + missed - n) for n in range(own)) < 10 * BY_CHANCE
