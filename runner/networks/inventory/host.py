"""Inventory hosts and the selectors that match them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated

from pydantic import Field

from faults.fields import Values
from runner.networks.description import PortField

HostName = Annotated[str, Field(pattern=r"^[A-Za-z0-9_.:%\[\]][A-Za-z0-9_.:%@\[\]-]*$", max_length=253)]
"""A host name that ssh cannot mistake for an option."""
UserField = Annotated[str, Field(pattern=r"^[A-Za-z0-9_][A-Za-z0-9_.@\\-]*$")]
ALL = "all"


class Host(Values):
    """An inventory host. Connection settings that are omitted come from ``~/.ssh/config``."""

    name: HostName
    """Name by which the scenario refers to the host."""
    address: HostName | None = None
    """IP address or DNS name to connect to. Default: ``name``."""
    port: PortField | None = None
    """Port of the host's SSH server."""
    user: UserField | None = None
    """User name for the SSH login."""
    groups: list[str] = Field(default_factory=list)
    """Inventory groups that the host belongs to."""
    zone: str | None = None
    """Zone of the host's nodes, unless their group sets 'zones'."""
    labels: dict[str, str] = Field(default_factory=dict)
    """Labels of the host, which its nodes inherit."""
    source: str | None = None
    """Terraform resource or Consul node that the host was read from; set by Seatrial."""


class InventoryError(ValueError):
    """An inventory cannot be used; the message says why, and where in it."""


def hosts_by_selector(hosts: Sequence[Host]) -> Mapping[str, tuple[str, ...]]:
    """Map each selector to its hosts: names, groups, labels (``role=validator``) and ``all``."""
    by_selector: dict[str, list[str]] = {ALL: [host.name for host in hosts]}
    for host in hosts:
        for group in (*host.groups, *(f"{key}={value}" for key, value in host.labels.items())):
            by_selector.setdefault(group, []).append(host.name)
    hosts_by_group = {selector: tuple(names) for selector, names in by_selector.items()}
    hosts_by_name = {host.name: (host.name,) for host in hosts}
    # A host's name takes precedence over a group or label of the same name.
    return hosts_by_group | hosts_by_name
