"""The requirements of ``needs`` and ``only_if``.

Each function returns why the network does not meet its requirement, or "" if it does. Until the nodes are
discovered, a requirement on their number counts as met.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence

from faults.quorum import tolerated
from runner.networks.drivers import driver_keys, is_created
from runner.scenario.model import Group
from runner.scenario.portable.fields import Need
from runner.scenario.portable.traits import Traits
from runner.scenario.standard.conditions import is_offline_copy
from runner.scenario.standard.deadline import deadline_of
from runner.scenario.standard.voting_power import power_facts

F_IS_ZERO = "the quorum needs every validator, so f is 0"
F_IS_ZERO_IF_EQUAL = "f is 0 if the validators have equal power; if they do not, declare 'stake'"
MAX_EPOCH_S = 600


def _peers(traits: Traits) -> str:
    is_single = traits.network.surveyed and sum(len(group.members) for group in traits.groups) == 1
    return "there is only one node" if is_single else ""


def _three_validators(traits: Traits) -> str:
    return "there are fewer than three validators" if 0 < len(traits.stakes) < 3 else ""


def _spare_stake(traits: Traits) -> str:
    return _spare_validator(traits) if len(set(traits.stakes.values())) == 1 else ""


def _spare_validator(traits: Traits) -> str:
    if not traits.network.surveyed or tolerated(len(traits.stakes), traits.network.quorum):
        return ""
    return F_IS_ZERO_IF_EQUAL if power_facts(traits.base) else F_IS_ZERO


def _leader(traits: Traits) -> str:
    if is_offline_copy(traits.network):  # which may never lead
        return _peers(traits)
    is_named = traits.facts(*traits.groups) & {"leader", "proposes"}
    return "" if is_named else "there is no fact 'leader' or 'proposes'"


def _versions(traits: Traits) -> str:
    return "" if traits.versioned else "no running group declares 'versions'"


def _no_halt(traits: Traits) -> str:
    return "all nodes change their version at the halt" if traits.halt else ""


def _mixed_versions(traits: Traits) -> str:
    return _no_halt(traits) or _versions(traits)


def _local(traits: Traits) -> str:
    return "" if driver_keys(traits.network.driver).starts_nodes else "this needs 'driver: local'"


def _data(traits: Traits) -> str:
    if not is_created(traits.network):
        return "Seatrial erases data only in a network that it has created"
    if traits.network.replaces_nodes or all(group.use or group.data for group in traits.groups):
        return ""
    is_local = not _local(traits)
    lacking = [group.name for group in traits.groups if not (is_local and _is_given_data(group, traits))]
    if not lacking:
        return ""
    who = "no node is" if len(lacking) == len(traits.groups) else f"the group '{lacking[0]}' is not"
    return f"{who} given a data folder, such as $data"


def _is_given_data(group: Group, traits: Traits) -> bool:
    """Return whether a group receives ``$data``, or set-up prepares that folder, which is its home."""
    return bool(group.use or re.search(r"\$\{?data\b", str((group, traits.raw_network.get("setup")))))


def _fsync(traits: Traits) -> str:
    is_built_in = all(group.use == "devnet" for group in traits.groups)
    return "the built-in network never calls fsync" if is_built_in else ""


def _containers(traits: Traits) -> str:
    return "" if traits.network.replaces_nodes else "Seatrial deploys no container or pod"


def removal_of(traits: Traits) -> str:
    """Return the name of the first operation that removes a validator and has an ``undo``, or ""."""
    operations = traits.network.operations
    return next((name for name, one in operations.items() if one.new_stake == 0 and one.undo), "")


def _removal(traits: Traits) -> str:
    return "" if removal_of(traits) else "no entry of 'operations' removes a validator and has an 'undo'"


def _epoch(traits: Traits) -> str:
    if "epoch" not in traits.network.units:
        return "'units' has no epoch"
    is_long = traits.network.units["epoch"] > max(MAX_EPOCH_S, deadline_of(traits.base).seconds)
    return f"an epoch lasts over {MAX_EPOCH_S // 60} minutes" if is_long else ""


WHY_UNMET: Mapping[Need, Callable[[Traits], str]] = {
    "peers": _peers,
    "three_validators": _three_validators,
    "spare_stake": _spare_stake,
    "spare_validator": _spare_validator,
    "leader": _leader,
    "versions": _versions,
    "mixed_versions": _mixed_versions,
    "no_halt": _no_halt,
    "local": _local,
    "data": _data,
    "fsync": _fsync,
    "containers": _containers,
    "removal": _removal,
    "epoch": _epoch,
}


def why_left_out(needs: Sequence[Need], traits: Traits, group: Group | None) -> str:
    """Return why a step's ``only_if`` is not met, or "". ``group`` is that of its ``each``, if it has one."""
    if group and group.stakes and not any(group.stakes) and "spare_validator" in needs:
        return f"the group {group.name} has no validator"
    return next(filter(None, (WHY_UNMET[need](traits) for need in needs)), "")
