"""Whether the quorum of a network follows the voting power that its nodes report.

The power is read once, in the steady state, and the targets are then selected again. Equal powers count as 1.
If ``pick: f`` then selects no voter, as among three validators, the step counts all nodes equally.
"""

from __future__ import annotations

from faults.fields import as_list
from runner.scenario.model import Scenario
from runner.scenario.observers.observe import facts_of, queries_of

POWER = ("power", "voting_power")
LEARNER = ("learner", "is_learner")


def power_facts(scenario: Scenario) -> dict[str, str]:
    """Return the fact with each group's votes; none if the file weighs the votes, or a voter has none."""
    network, facts = scenario.network, {}
    if not scenario.standard:
        return {}
    staked = {
        one.get("group", "nodes") for one in as_list(scenario.resolved["network"]["nodes"]) if "stake" in one
    }
    for group in (group for group in network.groups if not group.helper):
        fact = next(filter(facts_of(queries_of(network, group)).__contains__, (*POWER, *LEARNER)), "")
        if fact and group.name not in staked:
            facts[group.name] = fact
        elif any(group.stakes) and (group.name in staked or not group.participants):
            return {}
    return facts
