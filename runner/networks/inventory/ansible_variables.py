"""Resolves each host's connection settings with Ansible's variable precedence.

From lowest to highest: group variables in the inventory, ``group_vars``, host variables in the inventory,
``host_vars``. Groups are ordered by depth, ``ansible_group_priority`` and name.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from graphlib import CycleError, TopologicalSorter
from typing import Any

from pydantic import ValidationError

from runner.networks.inventory.ansible_files import VAULT, VariableFiles
from runner.networks.inventory.host import ALL, Host, InventoryError

VARIABLES = {
    "address": ("ansible_ssh_host", "ansible_host"),
    "port": ("ansible_ssh_port", "ansible_port"),
    "user": ("ansible_ssh_user", "ansible_user"),
}
"""``Host`` field → the variables that set it. Ansible's SSH plugin prefers the first."""
UNGROUPED = "ungrouped"


@dataclass
class Group:
    """A group as the inventory file defines it."""

    hosts: list[str] = field(default_factory=list)
    children: list[str] = field(default_factory=list)
    variables: dict[str, Any] = field(default_factory=dict)


def resolve_hosts(
    groups: Mapping[str, Group], host_variables: Mapping[str, Mapping[str, Any]], files: VariableFiles
) -> tuple[list[Host], dict[str, str]]:
    """Resolve each host's connection settings with Ansible's variable precedence. Raises InventoryError.

    Return all hosts, and the reason for each host whose settings are unusable. Such a host gets no settings.
    """
    parents, memberships = _index_groups(groups)
    rank = _ranks(groups, parents)
    hosts, unusable = [], {}
    for name, direct_groups in memberships.items():
        host_groups = [
            group_name
            for group_name in _with_ancestors(direct_groups, parents)
            if group_name not in (ALL, UNGROUPED)
        ]
        # The host's groups, from the lowest precedence to the highest.
        precedence = [ALL, *(sorted(host_groups, key=rank.__getitem__) or [UNGROUPED])]
        # Later layers of variables override earlier ones.
        layers = [
            *(groups[group_name].variables for group_name in precedence if group_name in groups),
            *(files.variables("group_vars", group_name) for group_name in precedence),
            host_variables[name],
            files.variables("host_vars", name),
        ]
        try:
            hosts.append(_resolve_host(name, layers, host_groups))
        except InventoryError as error:
            hosts.append(_resolve_host(name, layers=[], groups=host_groups))
            unusable[name] = str(error)
    return hosts, unusable


def _index_groups(groups: Mapping[str, Group]) -> tuple[dict[str, list[str]], dict[str, list[str]]]:
    """Return the parents of each group, and the groups that list each host. Raises InventoryError."""
    parents: dict[str, list[str]] = {name: [] for name in groups}
    memberships: dict[str, list[str]] = defaultdict(list)
    for name, group in groups.items():
        for child in group.children:
            if child not in groups:
                raise InventoryError(f"group '{name}' has an undefined child group '{child}'")
            parents[child].append(name)
        for host in dict.fromkeys(group.hosts):
            memberships[host].append(name)
    return parents, memberships


def _ranks(groups: Mapping[str, Group], parents: Mapping[str, list[str]]) -> dict[str, tuple[int, int, str]]:
    """Return each group's precedence as (depth, priority, name). Raises InventoryError for a cycle."""
    try:
        order = list(TopologicalSorter(parents).static_order())
    except CycleError as error:
        raise InventoryError(f"groups contain each other: {' → '.join(error.args[1])}") from None
    ranks: dict[str, tuple[int, int, str]] = {}
    for name in order:
        priority = str(groups[name].variables.get("ansible_group_priority", 1))
        if not priority.removeprefix("-").isdecimal():
            raise InventoryError(f"group '{name}': 'ansible_group_priority' must be an integer")
        parent_ranks = (ranks[parent] for parent in parents[name] if parent != ALL)
        depth = 1 + max((parent_depth for parent_depth, _, _ in parent_ranks), default=0)
        ranks[name] = depth, int(priority), name
    return ranks


def _with_ancestors(direct: list[str], parents: Mapping[str, list[str]]) -> list[str]:
    """Return these groups and all their ancestors, nearest first."""
    groups, seen = list(direct), set(direct)
    for group in groups:  # breadth-first: the list grows during the loop
        groups += [parent for parent in dict.fromkeys(parents[group]) if parent not in seen]
        seen.update(parents[group])
    return groups


def _first_value(variables: tuple[str, ...], layers: list[Mapping[str, Any]]) -> str | None:
    """Return the first non-empty value among alternative variables, as text; None if there is none.

    A variable gets its value from the last of the ``layers`` that sets it.
    """
    for variable in variables:
        value = next((layer[variable] for layer in reversed(layers) if variable in layer), None)
        if value not in (None, ""):
            return str(value)
    return None


def _resolve_host(name: str, layers: list[Mapping[str, Any]], groups: list[str]) -> Host:
    """Build a host from layers of variables, of which later ones take precedence. Raises InventoryError."""
    fields: dict[str, Any] = {"name": name, "groups": groups}
    for key, variables in VARIABLES.items():
        value = _first_value(variables, layers)
        if value is None:
            continue
        if VAULT in value:
            raise InventoryError(
                f"host '{name}': its {key} is encrypted with Ansible Vault: use a literal value"
            )
        if "{{" in value:
            raise InventoryError(
                f"host '{name}': '{value}' is a template, which is not supported: use a literal value"
            )
        if key == "port" and not value.isdecimal():
            raise InventoryError(f"host '{name}': '{value}' is not a valid port")
        fields[key] = int(value) if key == "port" else value
    try:
        return Host(**fields)
    except ValidationError as error:
        first_error = error.errors()[0]
        raise InventoryError(
            f"host '{name}': '{first_error['input']}' is not a valid {first_error['loc'][0]}"
        ) from None
