"""The ways to fit a scenario to a network, which a gate file names in ``adapt``. Pure.

Each edits a draft before the candidate is installed in it, or raises Unsupported.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from random import Random
from typing import Literal

from faults.fields import Targets, has_selector
from faults.node_pool import Pool
from faults.quorum import tolerated
from faults.select import select
from runner.campaigns.gate.candidate.draft import SINGLE_NODE, UPGRADE, Draft, Unsupported
from runner.networks.drivers import driver_keys, is_disposable, nodes_of
from runner.scenario.model import Group
from runner.scenario.observe import facts_of, protocols_of, queries_of
from runner.scenario.standard_checks import RECOVERY
from runner.scenario.waivers import conditions, is_named

Adaptation = Literal[
    "leader", "groups", "relay", "mixed", "disk", "resync", "containers", "membership", "epoch", "pace"
]
MAX_EPOCH_S = 600
MIN_PACE, MIN_RANDOM_PACE = "45%", "20%"
_ON_NODES = ("kill", "pause", "isolate", "restart", "request", "clock", "power_loss")


def _leader_fact(draft: Draft) -> str | None:
    facts = facts_of(query for group in draft.groups for query in queries_of(draft.network, group))
    return next(filter(facts.__contains__, ("leader", "proposes")), None)


def _leader(draft: Draft) -> None:
    if not (fact := _leader_fact(draft)):
        raise Unsupported("there is no fact 'leader' or 'proposes'")
    draft.step(*_ON_NODES)[1].update(where=fact, pick="any 1")


def _groups(draft: Draft) -> None:
    """Take each group's first node, which is the likeliest to be the others' boot node."""
    step, fault = draft.step(*_ON_NODES)
    kind, position = next(filter(step.__contains__, _ON_NODES)), draft.steps.index(step)
    has_stable_names = draft.network.surveyed and is_disposable(draft.network)
    draft.steps[position : position + 1] = (
        {
            **step,
            kind: {**fault, "of": group.members[0] if has_stable_names else group.name, "pick": "any 1"},
            "name": f"{step.get('name', kind)}-{group.name}",
        }
        for group in draft.groups
    )


def _relay(draft: Draft) -> None:
    """Take ``f`` other validators away. A node can follow the chain, and yet never vote again."""
    if not draft.network.surveyed:
        return
    nodes, groups = nodes_of(draft.network), {group.name for group in draft.groups}
    voters = [node for node in nodes if node.stake and node.group in groups]
    count = tolerated(len({node.participant or node.name for node in voters}), draft.network.quorum)
    if not count:
        return
    last = draft.steps[-1]
    name, partition = last.setdefault("name", "first"), last.get("partition")
    sides = partition.get("sides") if isinstance(partition, dict) else None
    spared = [f"{name}.{next(iter(sides))}" if isinstance(sides, dict) else name]
    voting = list(dict.fromkeys(node.group for node in voters))
    spared += [node.name for node in nodes if node.group in voting and not node.stake]
    targets = {"of": voting, "but": spared, "pick": f"any {count}"}
    kind = "kill" if "kill" in last else "pause" if "pause" in last else "isolate"
    draft.steps.append({"for": "1.5 failovers", kind: targets, "name": f"{name}-others"})


def _mixed(draft: Draft) -> None:
    draft.step(UPGRADE)
    if draft.candidate.at_halt:
        raise Unsupported("all nodes change their version at the halt")
    if draft.is_single_node:
        raise Unsupported(SINGLE_NODE)
    draft.is_mixed = True


def _disk(draft: Draft) -> None:
    if not is_disposable(draft.network):
        raise Unsupported("the gate does not erase data in an existing network")
    is_known = draft.network.replaces_nodes or all(group.use or group.data for group in draft.groups)
    names_data = re.search(r"\$\{?data\b", str(draft.raw_network))
    if not (is_known or (names_data and driver_keys(draft.network.driver).starts_nodes)):
        raise Unsupported("no node is given a data folder, such as $data")


def _resync(draft: Draft) -> None:
    """Prefer a node without a vote: a wiped validator forgets what it has signed."""
    step, fault = draft.step("kill")
    if not draft.network.surveyed:
        return
    if draft.is_single_node:
        raise Unsupported(SINGLE_NODE)
    stakes = {node.name: node.stake for node in nodes_of(draft.network)}
    nodes = [(node, group) for group in draft.candidates for node in group.members]
    node, group = min(reversed(nodes), key=lambda pair: (_is_set_up_later(draft, *pair), stakes[pair[0]]))
    fault.update(of=node, pick="any 1")
    _send_no_writes_to(node, draft)
    if not draft.candidate.at_halt:
        return
    if _is_set_up_later(draft, node, group):
        raise Unsupported(
            "any wiped node would repeat a 'setup' step with 'after: start' from before the halt"
        )
    if not group.version:
        raise Unsupported("the previous version must replay its blocks, so name it with 'version'")
    name, after = step.setdefault("name", "resync"), draft.steps.index(step) + 1
    draft.steps[after:after] = (
        {"at": f"end of {name} - 1s", UPGRADE: {"of": node, "to": group.version}, "name": "replay"},
        {
            **draft.upgrade([node], draft.candidate.versions[group.name]),
            "at": f"end of {name} + 1s",
            "name": "upgrade-again",
        },
    )


def _send_no_writes_to(node: str, draft: Draft) -> None:
    """A node may acknowledge a write that is only on its own disk so far, and the wipe would erase that."""
    pool = Pool(nodes=tuple(nodes_of(draft.network)), rng=Random(0), quorum=draft.network.quorum)
    for number, load in enumerate(draft.base.workload):
        if load.find and (others := [name for name in select(load.to, pool) if name != node]):
            path = f"workload.{number}" if isinstance(draft.base.resolved["workload"], list) else "workload"
            draft.sets[f"{path}.to"] = others


def _is_set_up_later(draft: Draft, node: str, group: Group) -> bool:
    return any(
        is_named(node, group.name, step.of or ("nodes",)) and not is_named(node, group.name, step.but or ())
        for step in draft.network.setup
        if step.after and has_selector(step)
    )


def _containers(draft: Draft) -> None:
    if not draft.network.replaces_nodes:
        raise Unsupported("Seatrial deploys no container or pod")
    draft.step("restart")[1]["replace"] = True


def _membership(draft: Draft) -> None:
    step, _ = draft.step("kill")
    for name, operation in draft.network.operations.items():
        if operation.new_stake == 0 and operation.undo:
            voting = [group.name for group in draft.groups if not group.stakes or any(group.stakes)]
            del step["kill"]
            declared = draft.raw_network["operations"][name]
            targets = {key: declared[key] for key in Targets.model_fields if key in declared}
            step["request"] = {"operation": name, "of": voting, "pick": "any 1", **targets}
            return
    raise Unsupported("no entry of 'operations' removes a validator and has an 'undo'")


def _epoch(draft: Draft) -> None:
    units = draft.network.units
    if "epoch" not in units:
        raise Unsupported("'units' has no epoch")
    if units["epoch"] > max(MAX_EPOCH_S, units["deadline"]):
        raise Unsupported(f"an epoch lasts over {MAX_EPOCH_S // 60} minutes")


def _pace(draft: Draft) -> None:
    network = draft.network
    protocols = protocols_of(network.observe, network.groups).values()
    if not draft.base.workload and any(one.blocks == "on_demand" for one in protocols):
        return
    owed = (part.predicate for one in draft.base.expect if one.name == RECOVERY for part in conditions(one))
    if progress := next((vars(check) for check in owed if check.name == "progress"), None):
        fields = {key: progress[key] for key in ("fact", "of", "but") if progress[key]}
        is_random = any(query.random for group in draft.groups for query in queries_of(network, group))
        that = {"progress": {**fields, "rate": MIN_RANDOM_PACE if is_random else MIN_PACE}}
        draft.expect.append({"after": "faults", "within": "1 deadline", "that": that, "name": "usual-pace"})


ADAPTATIONS: Mapping[Adaptation, Callable[[Draft], None]] = {
    "leader": _leader,
    "groups": _groups,
    "relay": _relay,
    "mixed": _mixed,
    "disk": _disk,
    "resync": _resync,
    "containers": _containers,
    "membership": _membership,
    "epoch": _epoch,
    "pace": _pace,
}
