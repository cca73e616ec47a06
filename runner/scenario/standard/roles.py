"""The standard checks that a node takes part as it did before the faults."""

from __future__ import annotations

from collections.abc import Iterator

from faults.fields import Duration
from runner.predicates.standard.health import Healthy, wanted
from runner.predicates.standard.proposers import ProposesAgain
from runner.records.standard_checks import NotChecked
from runner.scenario.model import Network, Scenario
from runner.scenario.observers.observe import facts_of, points_in
from runner.scenario.standard.conditions import Condition, has_peers, named, queries_by_group
from runner.scenario.standard.deadline import deadline_of
from runner.scenario.standard.voting_power import power_facts


def health_facts(network: Network) -> dict[str, list[str]]:
    """Return each health fact with the groups that declare it."""
    groups: dict[str, list[str]] = {}
    for group, queries in queries_by_group(network).items():
        for fact in sorted(facts_of(queries) - points_in(queries)):
            if wanted(fact) is not None:
                groups.setdefault(fact, []).append(group)
    return groups


def healthy(scenario: Scenario) -> Iterator[Condition]:
    """Require each health fact of the nodes that had it in order.

    A health fact applies in a group if it was in order at most of its nodes, or at exactly those with voting
    power. Otherwise it may be a role that moves, and the verdict lists it as not checked. A flicker does not
    count if the fact was in order for most of the last 4 s. A node that a step has removed from the validator
    set owes neither health nor proposals.
    """
    exceptions, group_count = scenario.derived.healthy, len(queries_by_group(scenario.network))
    for fact, groups in health_facts(scenario.network).items():
        if exceptions is None or fact in exceptions:
            but = tuple(exceptions[fact]) if exceptions else ()
            yield named(
                Healthy(fact=fact, of=tuple(groups) if len(groups) < group_count else None, but=but or None)
            )
        else:
            yield NotChecked("healthy", f"the steady state recorded no good '{fact}'", fact=fact)


def proposer_facts(network: Network) -> tuple[str, str] | None:
    """Return the fact that names a block's proposer, and the fact of the same query that has its height."""
    queries = [query for own in queries_by_group(network).values() for query in own]
    for fact in ("block_proposer", "proposer"):
        for query in (query for query in queries if fact in facts_of([query])):
            heights = (one for one in ("head", "height", "finalized") if one in facts_of([query]))
            if per := fact if fact in points_in([query]) else next(heights, ""):
                return fact, per
    return None


def proposes(scenario: Scenario) -> Iterator[Condition]:
    """Require further blocks of the proposers that took turns in the steady state.

    The fact ``block_proposer`` or ``proposer`` must be in the same query as the block's ``head``, ``height``
    or ``finalized``. It must name who made that block, not whose turn it is. The verdict names the node if
    the value is its name or address, or its fact ``id`` or ``address``.

    The steady state watches the turns for up to 20 s. After each fault, the run waits until all those
    proposers have had a block, which does not count as recovery time. Once the deadline has passed, a missing
    validator violates the check if chance explains its absence less than once in 1000 times. If the proposers
    kept a fixed order and have equal stakes, four missed rounds do.

    Proposals are listed as not checked in these cases:

    - One leader makes all blocks, the chain is too slow to show its turns, or there are more proposers than
      nodes, or more than 16. For Ethereum, expect [proposed](predicates.md#proposed).
    - A node with voting power was never seen to propose.
    - New proposers have replaced the missing ones.
    - Chance can still explain the absence 60 s after the deadline.
    - A proposer was not seen, and the polls skip blocks. Poll more often than blocks arrive.
    """
    derived, facts = scenario.derived, proposer_facts(scenario.network)
    if not (facts and has_peers(scenario.network)):
        return
    if derived.turns == {} or derived.idle:
        yield NotChecked("proposes", "the steady state recorded no regular turns", fact=facts[0])
        return
    deadline = Duration(deadline_of(scenario).seconds)
    declared = {stake for group in scenario.network.groups if not group.helper for stake in group.stakes}
    has_stakes = bool(power_facts(scenario) or declared - {1.0})
    turns, (fact, per) = derived.turns or {}, facts
    yield named(
        ProposesAgain(
            proposer=fact,
            per=per,
            turns=turns,
            round_robin=derived.round_robin,
            has_stakes=has_stakes,
            deadline=deadline,
        )
    )
