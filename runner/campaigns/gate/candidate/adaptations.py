"""The ways to fit a scenario to a network, which a gate file names in ``adapt``. Pure.

Each edits a draft before the candidate is installed in it, or raises Unsupported.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Literal

from faults.fields import Targets, as_list
from runner.campaigns.gate.candidate.draft import SINGLE_NODE, UPGRADE, Draft, NoDataFolder, Unsupported
from runner.campaigns.gate.candidate.resync import wipe_each_group
from runner.networks.drivers import driver_keys, is_created
from runner.scenario.checks.standard_checks import RECOVERY
from runner.scenario.checks.waivers import conditions
from runner.scenario.model import Group
from runner.scenario.observers.observe import facts_of, queries_of
from runner.scenario.standard.conditions import declared_blocks
from runner.scenario.standard.voting_power import POWER, power_facts

Adaptation = Literal[
    "leader",
    "main",
    "groups",
    "relay",
    "mixed",
    "local",
    "disk",
    "resync",
    "containers",
    "membership",
    "epoch",
    "pace",
]
MAX_EPOCH_S = 600
REGROWTH_S = 60
"""The time for a young chain to make its unsynced blocks again, for which a declared deadline has no room."""
MIN_PACE, MIN_RANDOM_PACE = "45%", "20%"
_ON_NODES = ("kill", "pause", "isolate", "restart", "request", "clock", "power_loss", "fsync")


def _leader_fact(draft: Draft) -> str | None:
    facts = facts_of(query for group in draft.groups for query in queries_of(draft.network, group))
    return next(filter(facts.__contains__, ("leader", "proposes")), None)


def _leader(draft: Draft) -> None:
    if not (fact := _leader_fact(draft)):
        raise Unsupported("there is no fact 'leader' or 'proposes'")
    draft.step(*_ON_NODES)[1].update(where=fact, pick="any 1")


def _main(draft: Draft) -> None:
    """Take the leader, or else the validator with the most stake."""
    if _leader_fact(draft) == "leader":
        _leader(draft)
    elif len({node.stake for node in draft.voters}) > 1:
        draft.main_step, fault = draft.step(*_ON_NODES)
        fault.update(of=max(draft.voters, key=lambda one: one.stake).name, pick="any 1")


def _groups(draft: Draft) -> None:
    """Take each group's first node, which is the likeliest to be the others' boot node."""
    step, fault = draft.step(*_ON_NODES)
    kind, position = next(filter(step.__contains__, _ON_NODES)), draft.steps.index(step)
    has_stable_names = draft.network.surveyed and is_created(draft.network)
    draft.steps[position : position + 1] = (
        {
            **step,
            kind: {**fault, "of": group.members[0] if has_stable_names else group.name, "pick": "any 1"},
            "name": f"{step.get('name', kind)}-{group.name}",
        }
        for group in draft.groups
    )


def _relay(draft: Draft) -> None:
    draft.steps += draft.others_fail(draft.steps[-1])


def _mixed(draft: Draft) -> None:
    draft.step(UPGRADE)
    if draft.candidate.at_halt:
        raise Unsupported("all nodes change their version at the halt")
    if draft.is_single_node:
        raise Unsupported(SINGLE_NODE)
    draft.is_mixed = True


def _local(draft: Draft) -> None:
    if not driver_keys(draft.network.driver).starts_nodes:
        raise Unsupported("this needs 'driver: local'")


def _disk(draft: Draft) -> None:
    if not is_created(draft.network):
        raise Unsupported("the gate does not erase data in an existing network")
    if any("power_loss" in step for step in draft.steps):
        _local(draft)
    is_known = draft.network.replaces_nodes or all(group.use or group.data for group in draft.groups)
    starts_nodes = driver_keys(draft.network.driver).starts_nodes
    lacking = [one.name for one in draft.groups if not (starts_nodes and _is_given_data(one, draft))]
    if lacking and not is_known:
        who = "no node is" if len(lacking) == len(draft.groups) else f"the group '{lacking[0]}' is not"
        raise NoDataFolder(f"{who} given a data folder, such as $data")
    if "fsync" in draft.steps[0] and all(group.use == "devnet" for group in draft.groups):
        raise Unsupported("the built-in network never calls fsync")
    if any("power_loss" in step for step in draft.steps):
        _prepare_power_loss(draft)


def _is_given_data(group: Group, draft: Draft) -> bool:
    """Return whether a group receives ``$data``, or set-up prepares that folder, which is its home."""
    return bool(group.use or re.search(r"\$\{?data\b", str((group, draft.raw_network.get("setup")))))


def _prepare_power_loss(draft: Draft) -> None:
    """Flush the files of a node's first start, such as its keys, as a kernel would have done long ago."""
    network = draft.network
    if network.recovery:
        draft.sets["recovery"] = f"{network.recovery.seconds(network.units) + REGROWTH_S:.0f}s"
    flush = {"of": [group.name for group in draft.groups], "run": ["sync", "-f", "$data"], "after": "start"}
    setup = draft.raw_network.get("setup", [])
    if setup and isinstance(setup, list):
        draft.sets[f"network.setup.{len(setup)}"] = flush
    else:
        draft.sets["network.setup"] = [*as_list(setup), flush]


def _containers(draft: Draft) -> None:
    if not draft.network.replaces_nodes:
        raise Unsupported("Seatrial deploys no container or pod")
    draft.step("restart")[1]["replace"] = True


def _membership(draft: Draft) -> None:
    step, _ = draft.step("kill")
    for name, operation in draft.network.operations.items():
        if operation.new_stake == 0 and operation.undo:
            voting = [group.name for group in draft.groups if not group.stakes or any(group.stakes)]
            voting = [name for name in voting if name in draft.candidate.versions] or voting
            del step["kill"]
            declared = draft.raw_network["operations"][name]
            targets = {key: declared[key] for key in Targets.model_fields if key in declared}
            for fact in set(map(power_facts(draft.base).get, voting)) & set(POWER):
                targets.setdefault("where", f"{fact} > 0")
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
    if not draft.base.workload and "on_demand" in declared_blocks(network):
        return
    owed = (part.predicate for one in draft.base.expect if one.name == RECOVERY for part in conditions(one))
    if progress := next((vars(check) for check in owed if check.name == "progress"), None):
        fields = {key: progress[key] for key in ("fact", "of", "but") if progress[key]}
        is_random = any(query.random for group in draft.groups for query in queries_of(network, group))
        that = {"progress": {**fields, "rate": MIN_RANDOM_PACE if is_random else MIN_PACE}}
        draft.expect.append({"after": "faults", "within": "1 deadline", "that": that, "name": "usual-pace"})


ADAPTATIONS: Mapping[Adaptation, Callable[[Draft], None]] = {
    "leader": _leader,
    "main": _main,
    "groups": _groups,
    "relay": _relay,
    "mixed": _mixed,
    "local": _local,
    "disk": _disk,
    "resync": wipe_each_group,
    "containers": _containers,
    "membership": _membership,
    "epoch": _epoch,
    "pace": _pace,
}
