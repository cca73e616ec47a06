"""Chooses the nodes that sync from an empty disk, and the steps that each needs for that. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from random import Random

from faults.fields import has_selector
from faults.node_pool import Pool
from faults.quorum import exact, threshold
from faults.select import select
from runner.campaigns.gate.candidate.draft import SINGLE_NODE, UPGRADE, Draft, RawStep, Unsupported
from runner.networks.drivers import nodes_of
from runner.scenario.checks.waivers import is_named
from runner.scenario.model import Group
from runner.scenario.observers.observe import facts_of, queries_of


def wipe_each_group(draft: Draft) -> None:
    """Repeat the first ``kill`` for one node of each of the candidate's groups. Raises Unsupported."""
    step, fault = draft.step("kill")
    if not draft.network.surveyed:
        return
    if draft.is_single_node:
        raise Unsupported(SINGLE_NODE)
    wiped, name, steps = _choose(draft), step.get("name", "resync"), []
    for number, (node, group) in enumerate(wiped.items()):
        wipe = {key: value for key, value in step.items() if not (number and key == "at")}
        wipe["kill"] = {**fault, "of": node, "pick": "any 1"}
        wipe["name"] = f"{name}-{group.name}" if number else name
        steps += [wipe, *_replay(draft, wipe["name"], node, group)]
        steps += draft.others_fail(wipe) if any(one.name == node for one in draft.voters) else ()
    position = draft.steps.index(step)
    for later in (one for one in draft.steps[position + 1 :] if one.get("kill") == name):
        later["kill"] = [*wiped]
    draft.steps[position : position + 1] = steps
    _send_no_writes_to(wiped, draft)


def _choose(draft: Draft) -> dict[str, Group]:
    stakes = {node.name: node.stake for node in draft.voters}
    chosen, obstacles = {}, {}
    for group in draft.candidates:
        node = min(
            reversed(group.members), key=lambda one: (_is_set_up_later(draft, one, group), stakes.get(one, 0))
        )
        if obstacle := _obstacle(draft, node, group):
            obstacles[group.name] = obstacle
        else:
            chosen[node] = group
    if not chosen:
        raise Unsupported(next(iter(obstacles.values())))
    draft.caveats += (f"no node of {name} syncs from an empty disk: {why}" for name, why in obstacles.items())
    return chosen


def _obstacle(draft: Draft, node: str, group: Group) -> str:
    stakes = {one.participant or one.name: exact(one.stake) for one in draft.voters}
    own = sum(exact(one.stake) for one in draft.voters if one.name == node)
    if own > threshold(draft.network.quorum) * sum(stakes.values()):
        return f"{node} is a quorum by itself, and would start a new chain"
    if group.participants and not facts_of(queries_of(draft.network, group)) & {"height", "head"}:
        return "these clients report no chain"
    if draft.candidate.at_halt and _is_set_up_later(draft, node, group):
        return "a wiped node would repeat its 'setup' from before the halt"
    if draft.candidate.at_halt and not group.version:
        return "the previous version must replay its blocks, so name it with 'version'"
    return ""


def _replay(draft: Draft, wipe: str, node: str, group: Group) -> Iterator[RawStep]:
    """Let the previous version execute the blocks from before a planned halt, as an operator would."""
    if draft.candidate.at_halt and group.name in draft.candidate.versions:
        yield {
            "at": f"end of {wipe} - 1s",
            UPGRADE: {"of": node, "to": group.version},
            "name": f"{wipe}-replay",
        }
        upgrade = draft.upgrade([node], draft.candidate.versions[group.name])
        yield {**upgrade, "at": f"end of {wipe} + 1s", "name": f"{wipe}-upgrade"}


def _send_no_writes_to(wiped: Collection[str], draft: Draft) -> None:
    """A node may acknowledge a write that is only on its own disk so far, and the wipe would erase that."""
    pool = Pool(nodes=tuple(nodes_of(draft.network)), rng=Random(0), quorum=draft.network.quorum)
    for number, load in enumerate(draft.base.workload):
        if load.find and (others := [name for name in select(load.to, pool) if name not in wiped]):
            draft.set_workload(number, "to", others)


def _is_set_up_later(draft: Draft, node: str, group: Group) -> bool:
    return any(
        is_named(node, group.name, step.of or ("nodes",)) and not is_named(node, group.name, step.but or ())
        for step in draft.network.setup
        if step.after and has_selector(step)
    )
