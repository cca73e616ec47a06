"""Machines from a Terraform state or Consul catalog, filtered by an allowlist.

These sources may include production systems, so a machine becomes a ``Host`` only if it matches a pattern in
``allow``.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from pydantic import ValidationError

from faults.name_lists import abbreviate
from runner.networks.inventory.host import Host, InventoryError

MAX_HOSTS = 1000
"""A sanity limit on allowed hosts; a run stores each host with its labels."""
MAX_LISTED = 20


@dataclass(frozen=True)
class Machine:
    """A machine as listed by its source.

    If ``address`` is empty, ``no_address_reason`` explains what was missing. ``source`` identifies the entry
    in the source.
    """

    name: str
    source: str
    address: str = ""
    no_address_reason: str = ""
    user: str | None = None
    zone: str = ""
    groups: tuple[str, ...] = ()
    labels: Mapping[str, str] = field(default_factory=dict)
    default_name: str = ""
    """The name that the machine has unless the user selects another attribute. It need not be unique."""


def to_host_name(text: str) -> str:
    """Convert arbitrary text to a host name: ``My node 1`` becomes ``My-node-1``."""
    return re.sub(r"[^A-Za-z0-9_.:%@\[\]-]+", "-", text.replace('"', "")).strip("-@")[:253]  # DNS limit


def matcher(patterns: Iterable[str]) -> re.Pattern[str]:
    """Compile patterns into one regex for ``fullmatch``; ``*`` is the only wildcard."""
    regexes = (".*".join(map(re.escape, pattern.split("*"))) for pattern in patterns)
    return re.compile("|".join(regexes), re.DOTALL)


def allowed_hosts(machines: Sequence[Machine], patterns: Sequence[str]) -> list[Host]:
    """Return hosts for the machines that match a pattern, in their original order.

    Raises InventoryError if a pattern matches nothing, too many machines match, or a match has no address or
    a duplicate name.
    """
    allowed_indexes: set[int] = set()
    for pattern in patterns:
        allowed_indexes |= _matching_indexes(machines, pattern)
    chosen = [machines[index] for index in sorted(allowed_indexes)]
    if len(chosen) > MAX_HOSTS:
        raise InventoryError(
            f"'allow' matches {len(chosen)} machines, above the limit of {MAX_HOSTS}: narrow the patterns"
        )
    _require_usable(chosen)
    return [_host(machine) for machine in chosen]


def _matching_indexes(machines: Sequence[Machine], pattern: str) -> set[int]:
    """Return the indexes of the machines that match a pattern. Raises InventoryError if there are none."""
    matches = matcher([pattern]).fullmatch
    by_name = {index for index, machine in enumerate(machines) if matches(machine.name)}
    if by_name:
        return by_name
    # Default names count only as a fallback, so they never widen a pattern that matches already.
    by_default_name = {
        index for index, machine in enumerate(machines) if matches(machine.default_name or machine.name)
    }
    if by_default_name:
        return by_default_name
    raise InventoryError(
        f"'allow' pattern '{pattern}' matches no machine (available: {list_names(machines)})"
    )


def _require_usable(machines: Sequence[Machine]) -> None:
    """Raise InventoryError unless every machine has a unique name and an address."""
    by_name: dict[str, Machine] = {}
    for machine in machines:
        first_with_name = by_name.setdefault(machine.name, machine)
        if first_with_name is not machine:
            text = f"two machines are named '{machine.name}', {first_with_name.source} and {machine.source}"
            raise InventoryError(f"{text}: set 'name' to a unique attribute, such as name: id")
        if not machine.address:
            raise InventoryError(f"{machine.source} has no address ({machine.no_address_reason})")


def _host(machine: Machine) -> Host:
    """Convert a machine to a Host. Raises InventoryError if a field is invalid."""
    try:
        return Host(
            name=machine.name,
            address=machine.address,
            user=machine.user,
            zone=machine.zone or None,
            groups=list(machine.groups),
            labels=dict(machine.labels),
            source=machine.source,
        )
    except ValidationError as error:
        first_error = error.errors()[0]
        raise InventoryError(
            f"{machine.source}: '{first_error['input']}' is not a valid {first_error['loc'][0]}"
        ) from None


def list_names(machines: Sequence[Machine]) -> str:
    """Join the first ``MAX_LISTED`` machine names for a message."""
    return abbreviate([machine.name for machine in machines], MAX_LISTED, " …")


def report_lines(where: str, machines: Sequence[Machine], hosts: Sequence[Host]) -> Iterator[str]:
    """Yield report lines on the ``machines`` of the source ``where``: the allowed ``hosts``, and the rest."""
    yield f"{where}: {len(hosts)} of {len(machines)} machines are allowed as targets"
    for host in hosts[:MAX_LISTED]:
        yield f"  {host.name}  {host.address}  {host.source}"
    if len(hosts) > MAX_LISTED:
        yield f"  … and {len(hosts) - MAX_LISTED} more"
    allowed_names = {host.name for host in hosts}
    if excluded := [machine for machine in machines if machine.name not in allowed_names]:
        yield f"  excluded, because 'allow' does not match them: {list_names(excluded)}"
