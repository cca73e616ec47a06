"""Learns the nodes' roles in the steady state: their votes, their health and their turns to propose."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import dropwhile, pairwise
from math import inf
from operator import not_
from statistics import fmean

from runner.evidence.decision.view import View
from runner.evidence.observed.proposals import Proposal, turns, unbroken_turns
from runner.predicates.standard.health import recent_health
from runner.predicates.standard.proposers import blocks_since
from runner.records.checks import STANDARD
from runner.records.standard_checks import Derived
from runner.scenario.model import Scenario
from runner.scenario.standard.roles import health_facts, proposer_facts
from runner.scenario.standard.voting_power import LEARNER, power_facts

MAX_PROPOSERS = 16
"""With more, a run would wait too long for everyone's turn."""
LEARNING_S = 20.0
"""The longest time from the first block until the faults begin, if only the turns are still being learned."""
ROUNDS = 2
RANDOM_ROUNDS = 6
LONGEST_TURN = 16
"""A proposer that makes more blocks in a row is a leader."""


class Roles:
    """Follows the samples before the steady state."""

    def __init__(self, scenario: Scenario) -> None:
        self._groups = {group.name: group for group in scenario.network.groups}
        self._health, self._power = health_facts(scenario.network), power_facts(scenario)
        is_checked = any(one.name == STANDARD["proposes"].result for one in scenario.expect)
        self._proposer = proposer_facts(scenario.network) if is_checked else None
        self._reported: dict[str, float] = {}
        self.awaits_turns = False

    def added_to(self, derived: Derived, view: View) -> Derived:
        """Return the conclusions with the roles as of the view's sample."""
        blocks = blocks_since(view, *self._proposer, -inf) if self._proposer else []
        counts, is_round_robin = Counter(turns(blocks)), _is_round_robin(blocks)
        limit = min(MAX_PROPOSERS, view.roster.participants.count(view.roster.members))
        has_all = len(counts) >= sum(map(bool, self._reported.values()))
        is_known = has_all and (is_round_robin or counts.total() >= RANDOM_ROUNDS * limit)
        is_known |= len(counts) > limit or (len(counts) == 1 and len(blocks) > LONGEST_TURN)
        self.awaits_turns = bool(blocks) and not is_known and view.now.t < blocks[0].t + LEARNING_S
        takes_turns = 1 < len(counts) <= limit and counts.total() > 1.5 * len(counts)
        return replace(
            derived,
            stakes=self._stakes(view),
            healthy=dict(self._healthy(view)),
            turns=dict(counts) if takes_turns else {},
            round_robin=is_round_robin,
        )

    def _healthy(self, view: View) -> Iterator[tuple[str, list[str]]]:
        """A fact that few nodes of a group have in order is a role that may move, such as ``active``."""
        for fact, names in self._health.items():
            owing: set[str] = set()
            for group in map(self._groups.__getitem__, names):
                values = {node: view.fact(node, fact) for node in group.members}
                well = {node for node in values if _is_well(view, node, fact)}
                is_count = any(
                    isinstance(value, int | float) and value not in (0, 1) for value in values.values()
                )
                voters = {node for node in values if self._reported.get(node)}
                if not is_count and (2 * len(well) > len(values) or well == voters):
                    owing |= well
            if owing:
                yield (
                    fact,
                    [node for name in names for node in self._groups[name].members if node not in owing],
                )

    def _stakes(self, view: View) -> dict[str, float]:
        """Equal powers become stakes of 1, which is the unit of the network's ``operations``.

        A Byzantine node could excuse any halt by claiming more power, so it counts as an average voter.
        """
        stakes, participants = {}, view.roster.participants
        for group, fact in self._power.items():
            for node in self._groups[group].members:
                if isinstance(value := view.fact(node, fact), int | float) and 0 <= value < inf:
                    self._reported[node] = float(not value if fact in LEARNER else value)
                stakes[node] = self._reported.get(node, float(fact in LEARNER))
        voters = [stake for node, stake in stakes.items() if stake and node not in view.now.byzantine]
        if not (powers := set(voters)):
            return {}
        stakes |= dict.fromkeys(stakes.keys() & view.now.byzantine.keys(), fmean(voters))
        unit = min(powers) if len(powers) == 1 else 1.0
        stakes = {
            node: max(stakes.get(client, 0.0) for client in participants.clients(node)) / unit
            for node in participants.whole(stakes)
        }
        return {} if set(stakes.values()) == {1.0} else stakes


def _is_well(view: View, node: str, fact: str) -> bool:
    since_start_up = list(dropwhile(not_, recent_health(view, node, fact)))
    return sum(since_start_up) > 2 / 3 * len(since_start_up)


def _is_round_robin(blocks: Sequence[Proposal]) -> bool:
    """Return whether the latest turns went round twice in one order. Earlier ones may lack a late starter."""
    proposers = {block.proposer for block in blocks}
    successions = [pair for stretch in unbroken_turns(blocks) for pair in pairwise(stretch)]
    latest = successions[-ROUNDS * len(proposers) :]
    is_fixed = len(set(latest)) == len(dict(latest)) == len({after for _, after in latest}) == len(proposers)
    return len(proposers) > 2 and len(latest) == ROUNDS * len(proposers) and is_fixed
