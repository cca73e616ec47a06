"""The host inventory of a multi-host network, and the assignment of nodes to hosts."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from faults.name_lists import abbreviate
from runner import input_files
from runner.networks.inventory.host import ALL, Host, InventoryError, hosts_by_selector
from runner.redaction import register
from runner.scenario.document.parameters import ensure_list
from runner.scenario.document.parse_context import Context
from runner.scenario.problems import Loc, unknown_name

if TYPE_CHECKING:
    from runner.networks.inventory.allowlist import Machine
    from runner.networks.inventory.config import ConsulService

SOURCES = ("inventory", "terraform", "consul")
"""The mutually exclusive ``network`` keys that specify the hosts."""


def resolve_path(path: str, loc: Loc, context: Context) -> Path:
    """Make the path at ``loc`` absolute.

    A path from a command-line option such as ``--set`` is relative to the working directory. Any other path
    is relative to the folder of the network's file.
    """
    position = context.report.value_position(loc)
    is_from_option = position.file.startswith("--")
    base = Path(os.getcwd()) if is_from_option else context.folder
    return (base / path).resolve()


def read_hosts(network: dict[str, Any], loc: Loc, place: dict[str, Any], context: Context) -> None:
    """Look up the hosts of an ``ssh`` network, and record them in the context.

    The source (inventory, Terraform or Consul) is replaced by the resulting list of hosts, both in the raw
    ``network`` and in its driver settings ``place``. A stored run thus keeps its hosts even if the source
    changes.
    """
    if network.get("driver") != "ssh":
        return
    # If the lookup below fails, this empty inventory prevents follow-up errors about each group's 'host'.
    context.hosts = hosts_by_selector(())
    if "ssh_config" in place:
        place["ssh_config"] = network["ssh_config"] = _resolve_ssh_config(place["ssh_config"], loc, context)
    sources = [key for key in SOURCES if key in place]
    if not sources:
        return
    source, *others = sources
    if others:
        text = f"'{source}' and '{others[0]}' cannot be combined: use one source of hosts"
        context.report.add((*loc, others[0]), text, key=True)
        return
    hosts = (
        _inventory_hosts(place, loc, context)
        if source == "inventory"
        else _discover_hosts(source, place, loc, context)
    )
    for key in (*SOURCES, "allow"):
        place.pop(key, None)
        network.pop(key, None)
    place["inventory"] = [
        host.model_dump(exclude_defaults=True) for host in hosts if host.name not in context.unusable_hosts
    ]
    if hosts:
        network["inventory"] = place["inventory"]
    context.hosts = hosts_by_selector(hosts)
    context.about_hosts = {host.name: host for host in hosts}


def _resolve_ssh_config(path: str, network_loc: Loc, context: Context) -> str:
    """Return the absolute path of the network's ``ssh_config``, and report a problem if it is not a file."""
    loc = (*network_loc, "ssh_config")
    config = resolve_path(path, loc, context)
    # A stored run has the resolved path. It may be judged on another machine, which lacks the file.
    is_resolved = path == str(config)
    if not is_resolved and not config.is_file():
        context.report.add(loc, f"'{path}' is not a file")
    return str(config)


def _inventory_hosts(settings: Mapping[str, Any], loc: Loc, context: Context) -> Sequence[Host]:
    """Return the hosts of an inline list or an Ansible inventory file."""
    inventory, inventory_loc = settings["inventory"], (*loc, "inventory")
    hosts = (
        _read_ansible_inventory(inventory, inventory_loc, context)
        if isinstance(inventory, str)
        else [Host(**host_fields) for host_fields in inventory]
    )
    names = [host.name for host in hosts]
    for name in sorted({other for other in names if names.count(other) > 1}):
        context.report.add(inventory_loc, f"the inventory has two hosts named '{name}'")
    if "allow" in settings:
        text = (
            "'allow' applies only to 'terraform' and 'consul': with 'inventory', list only the hosts to use"
        )
        context.report.add((*loc, "allow"), text, key=True)
    return hosts


def _discover_hosts(source: str, settings: Mapping[str, Any], loc: Loc, context: Context) -> Sequence[Host]:
    """Return the allowed hosts of a Terraform state or Consul catalog, and report the lookup."""
    from runner.networks.inventory.allowlist import allowed_hosts, list_names, report_lines

    source_settings, source_loc = settings[source], (*loc, source)
    try:
        origin, machines = context.lookups.once(
            repr(source_settings), lambda: _read_machines(source, source_settings, source_loc, context)
        )
    except OSError as error:
        context.report.add(source_loc, f"'{source_settings['path']}' cannot be read: {error.strerror}")
        return ()
    except InventoryError as error:
        context.report.add(
            source_loc,
            f"'{source_settings.get('path') or source_settings['address']}' cannot be used: {error}",
        )
        return ()
    hosts: Sequence[Host] = ()
    if "allow" in settings:
        try:
            hosts = allowed_hosts(machines, settings["allow"])
        except InventoryError as error:
            context.report.add((*loc, "allow"), str(error))
            return ()
    elif not context.report.found_at((*loc, "allow")):
        text = (
            "'allow' is missing in the network: list the machines on which Seatrial may inject faults, "
            "such as allow: [testnet-*]"
        )
        context.report.add(source_loc, f"{text} (available: {list_names(machines)})", key=True)
    context.report.notes += report_lines(origin, machines, hosts)
    return hosts


def _normalize_address(address: str) -> str:
    """Normalize an address: lower case, without scheme and trailing slash."""
    without_scheme = address.strip().split("://", maxsplit=1)[-1]
    return without_scheme.rstrip("/").lower()


def _read_machines(
    source: str, settings: Mapping[str, Any], loc: Loc, context: Context
) -> tuple[str, list[Machine]]:
    """Return a description of the ``terraform`` or ``consul`` source at ``loc``, and all its machines.

    Raises OSError or InventoryError.
    """
    from runner.networks.inventory import consul, terraform  # lazy: imports an HTTP client
    from runner.networks.inventory.config import ConsulService, TerraformState

    if source == "terraform":
        state = TerraformState(**settings)
        return state.path, terraform.read(resolve_path(state.path, loc, context), state)
    service = ConsulService(**settings)
    return consul.read(service, _consul_token(service, loc, context))


def _consul_token(service: ConsulService, loc: Loc, context: Context) -> str:
    """Return the Consul ACL token, or an empty string if none is set. Raises InventoryError."""
    if service.token is None:
        return ""
    if _normalize_address(os.environ.get("CONSUL_HTTP_ADDR", "")) != _normalize_address(service.address):
        text = "the token is sent only to the Consul address in the environment: set CONSUL_HTTP_ADDR="
        raise InventoryError(f"{text}{service.address}")
    if service.token.env is not None:
        origin = f"environment variable {service.token.env}"
        value = os.environ.get(service.token.env, "").strip()
    else:
        path = resolve_path(str(service.token.file), (*loc, "token", "file"), context)
        origin = str(path)
        try:
            value = input_files.read_credential(path)
        except OSError as error:
            raise InventoryError(f"the Consul token in {origin} cannot be read: {error.strerror}") from None
    if not value:
        raise InventoryError(f"the Consul token is missing: {origin} is empty or unset")
    if not (value.isascii() and value.isprintable()):
        raise InventoryError(f"the Consul token in {origin} is invalid: expected one line of printable ASCII")
    return register(value)  # so that the token is redacted from the output


def _read_ansible_inventory(path: str, loc: Loc, context: Context) -> Sequence[Host]:
    """Return the hosts of an Ansible inventory; report a problem and return none if it is unusable."""
    from runner.networks.inventory import ansible

    # Variable folders lie beside the inventory's own name, even if that is a symbolic link.
    source = resolve_path(os.path.dirname(path), loc, context) / os.path.basename(path)
    try:
        hosts, context.unusable_hosts = context.lookups.once(str(source), lambda: ansible.load(source))
    except OSError as error:
        text = (
            f"the inventory '{path}' cannot be read ({error.strerror}); to name a host directly, write a "
            f"list: [{path}]"
        )
    except InventoryError as error:
        text = f"the inventory '{path}' cannot be used: {error}"
    else:
        if hosts:
            return hosts
        text = f"the inventory '{path}' has no hosts"
    context.report.add(loc, text)
    return ()


def assign_hosts(words: str | list[str] | None, count: int, loc: Loc, context: Context) -> tuple[str, ...]:
    """Assign hosts to ``count`` nodes round-robin. The result is empty if no host is known.

    ``words`` is the group's ``host`` field: the inventory hosts or groups to use. Default: all hosts.

    Also report unknown or unusable hosts, and warn if a selected host gets no node.
    """
    if context.hosts is None:
        if words is not None:
            context.report.add(loc, "'host' is for networks on several hosts (driver: ssh)", key=True)
        return ()
    selected = _select_hosts(ensure_list(words) or [ALL], context.hosts, loc, context)
    # A host whose connection settings are unusable is an error only if the group needs it. It needs the hosts
    # that get a node, and the first match of each selector, which covers any host given by name.
    needed_hosts = selected[:count]
    for selector in ensure_list(words):
        needed_hosts += context.hosts.get(selector, ())[:1]
    if unusable := next((host for host in needed_hosts if host in context.unusable_hosts), None):
        reason = context.unusable_hosts[unusable]
        context.report.add(loc, f"the inventory cannot be used: {reason}")
    _warn_of_unused_hosts(selected, count, group_loc=loc[:-1], context=context)
    return tuple(selected[i % len(selected)] for i in range(count)) if selected else ()


def _select_hosts(
    selectors: Sequence[str], inventory: Mapping[str, Sequence[str]], loc: Loc, context: Context
) -> list[str]:
    """Return the distinct hosts that the selectors match, in order, and report unknown selectors.

    ``inventory`` maps each valid selector (a host, an inventory group or ``ALL``) to its hosts.
    """
    selected: list[str] = []
    for selector in selectors:
        # An inventory without hosts has been reported already.
        if selector not in inventory and inventory.get(ALL):
            text = f"'{selector}' is not a host or group in the inventory"
            context.report.add(loc, unknown_name(text, selector, inventory))
        selected += [host for host in inventory.get(selector, ()) if host not in selected]
    return selected


def _warn_of_unused_hosts(selected: list[str], count: int, group_loc: Loc, context: Context) -> None:
    """Warn if a group of ``count`` nodes selects more hosts than it has nodes."""
    position = context.report.value_position(group_loc)
    if count < len(selected):
        context.report.notes.append(
            f"{position.file}:{position.line}: warning: 'count' is {count}, "
            f"but the group selects {len(selected)} "
            f"hosts, so it has no node on {abbreviate(selected[count:], 5, ' …')}; "
            f"set count: {len(selected)}, or narrow 'host'"
        )


def describe_shortage(assigned: Sequence[str]) -> str:
    """Describe a group that has more nodes than hosts, or return an empty string."""
    hosts = list(dict.fromkeys(assigned))
    if len(hosts) == len(assigned):
        return ""
    count_text = "1 host was" if len(hosts) == 1 else f"{len(hosts)} hosts were"
    return f"only {count_text} found for {len(assigned)} nodes ({abbreviate(hosts, 5, ' …')})"
