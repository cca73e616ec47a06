"""The roles by which a step chooses its targets.

Each function returns the target fields for its role among some groups, or raises Unsupported.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from faults.fields import has_selector
from faults.quorum import exact, threshold
from runner.networks.drivers import is_created
from runner.scenario.checks.waivers import is_named
from runner.scenario.model import Group
from runner.scenario.portable.fields import Role
from runner.scenario.portable.traits import Traits, Unsupported
from runner.scenario.standard.conditions import is_offline_copy

TargetFields = dict[str, Any]


def _with_fact(fact: str, traits: Traits, groups: Sequence[Group]) -> TargetFields:
    if is_offline_copy(traits.network):  # which may never lead
        raise Unsupported("there is only one node")
    if fact not in traits.facts(*groups):
        raise Unsupported(f"there is no fact '{fact}'")
    return {"where": fact}


def _heaviest(traits: Traits, groups: Sequence[Group]) -> TargetFields:
    names = {group.name for group in groups}
    voters = [node for node in traits.voters if node.group in names]
    if len({node.stake for node in voters}) < 2:
        raise Unsupported("no validator has more declared stake than the others")
    return {"of": max(voters, key=lambda node: node.stake).name}


def _first(traits: Traits, groups: Sequence[Group]) -> TargetFields:
    has_stable_names = traits.network.surveyed and is_created(traits.network)
    return {"of": groups[0].members[0] if has_stable_names else groups[0].name}


def _alternate(traits: Traits, groups: Sequence[Group], *, start: int = 0) -> TargetFields:
    if not traits.network.surveyed:
        return {"pick": "any 50%"}
    chosen = [node for group in traits.versioned or traits.groups for node in group.members][start::2]
    others = {node for group in traits.groups if group not in groups for node in group.members}
    if own := [node for node in chosen if node not in others]:
        return {"of": own}
    raise Unsupported("none of its nodes is among every other node")


def _other_half(traits: Traits, groups: Sequence[Group]) -> TargetFields:
    """Nodes are comparable only within a group, so the halves must share one."""
    split = (group for group in traits.versioned or traits.groups if not group.helper)
    if traits.network.surveyed and all(len(group.members) < 2 for group in split):
        raise Unsupported(f"no group {'with versions ' if traits.versioned else ''}has two nodes")
    return _alternate(traits, groups, start=1)


def _expendable(traits: Traits, groups: Sequence[Group]) -> TargetFields:
    if not traits.network.surveyed:
        return {}
    stakes = {node.name: node.stake for node in traits.voters}
    members = {node: group for group in groups for node in group.members}
    node = min(
        reversed(members), key=lambda one: (_is_set_up_later(traits, one, members[one]), stakes.get(one, 0))
    )
    if obstacle := _sync_obstacle(traits, node, members[node]):
        raise Unsupported(obstacle)
    return {"of": node}


def _sync_obstacle(traits: Traits, node: str, group: Group) -> str:
    """Return why a node cannot sync the chain from an empty disk, or ""."""
    own = sum(exact(one.stake) for one in traits.voters if one.name == node)
    if own > threshold(traits.network.quorum) * sum(map(exact, traits.stakes.values())):
        return f"{node} is a quorum by itself, and would start a new chain"
    if group.participants and not traits.facts(group) & {"height", "head"}:
        return "these clients report no chain"
    if traits.halt and _is_set_up_later(traits, node, group):
        return "a wiped node would repeat its 'setup' from before the halt"
    if traits.halt and not group.version:
        return "the previous version must replay its blocks, so name it with 'version'"
    return ""


def _is_set_up_later(traits: Traits, node: str, group: Group) -> bool:
    return any(
        is_named(node, group.name, step.of or ("nodes",)) and not is_named(node, group.name, step.but or ())
        for step in traits.network.setup
        if step.after and has_selector(step)
    )


_TARGETS: Mapping[Role, Callable[[Traits, Sequence[Group]], TargetFields]] = {
    "leader": partial(_with_fact, "leader"),
    "proposer": partial(_with_fact, "proposes"),
    "heaviest": _heaviest,
    "first": _first,
    "alternate": _alternate,
    "other_half": _other_half,
    "expendable": _expendable,
    "any": lambda traits, groups: {},
}


def first_role(roles: Sequence[Role], traits: Traits, groups: Sequence[Group]) -> tuple[Role, TargetFields]:
    """Return the first of ``roles`` that these groups have, with its target fields. Raises Unsupported."""
    reasons = []
    for role in roles:
        try:
            return role, _TARGETS[role](traits, groups)
        except Unsupported as reason:
            reasons.append(str(reason))
    raise Unsupported(", and ".join(reasons))
