"""Reads the hosts of an Ansible inventory from the output of ``ansible-inventory --list``.

Nothing in the inventory is executed, so scripts, plugins and templates are not supported.
https://docs.ansible.com/ansible/latest/inventory_guide/intro_inventory.html
"""

from __future__ import annotations

import codecs
import json
import os
import shutil
import subprocess
import tempfile
from collections import defaultdict
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any, NamedTuple

from pydantic import BaseModel, BeforeValidator, ValidationError

from runner import input_files
from runner.limits import MAX_INVENTORY_BYTES
from runner.networks.inventory.host import ALL, Host, InventoryError

PROGRAM = "ansible-inventory"
TIMEOUT_S = 60
MAX_HOSTS = 10_000
_WITH_MEMORY_LIMIT = ("/bin/sh", "-c", 'ulimit -v 1048576; exec "$@"', "sh")
"""Ansible expands every range, so a typo such as ``h[1:9999999999]`` would exhaust the machine's memory."""
_ENVIRONMENT = {
    "ANSIBLE_INVENTORY_ENABLED": "ansible.builtin.yaml,ansible.builtin.ini,ansible.builtin.toml",
    "ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED": "true",
    "ANSIBLE_INVENTORY_UNPARSED_FAILED": "true",
    "ANSIBLE_INVENTORY_EXPORT": "false",
    "ANSIBLE_ASK_VAULT_PASS": "false",
    "LC_ALL": "C.UTF-8",
}
"""Enables only the static formats, so that no script or cloud plugin runs, and forbids partial results."""
_VARIABLES = {
    "address": ("ansible_ssh_host", "ansible_host"),
    "port": ("ansible_ssh_port", "ansible_port"),
    "user": ("ansible_ssh_user", "ansible_user"),
}
"""``Host`` field → the variables that set it. Ansible's SSH plugin prefers the first."""


class Inventory(NamedTuple):
    """All hosts, and the reason for each host whose connection settings are unusable."""

    hosts: list[Host]
    unusable: dict[str, str]


def load(path: Path) -> Inventory:
    """Load an inventory file or directory, or a saved listing, by its absolute path.

    Raises InventoryError and OSError.
    """
    if path.is_dir():
        return read_listing(_run_ansible(path, path))
    data = input_files.read_bytes(path, MAX_INVENTORY_BYTES).removeprefix(codecs.BOM_UTF8)
    if b"\0" in data:
        raise InventoryError(input_files.NOT_UTF8)
    if data.lstrip().startswith(b"{") and b'"_meta"' in data:  # Ansible cannot read its own output
        return read_listing(data)
    # Ansible rejects a byte order mark, so it reads a copy, beside links to the folders of variables.
    with tempfile.TemporaryDirectory() as folder:
        copy = Path(folder, path.name)
        copy.write_bytes(data)
        for name in ("group_vars", "host_vars"):
            copy.with_name(name).symlink_to(path.with_name(name))
        return read_listing(_run_ansible(copy, path))


def _run_ansible(source: Path, original: Path) -> bytes:
    """Return Ansible's listing of ``source``, which messages call ``original``. Raises InventoryError."""
    if (program := shutil.which(PROGRAM)) is None:
        raise InventoryError(
            f"'{PROGRAM}' is not on the PATH: install it with 'pipx install ansible-core', or list the "
            "hosts, such as inventory: [chain-1, chain-2]"
        )
    environment = os.environ | _ENVIRONMENT
    # Make these paths absolute, because the program runs in another working directory.
    for name in ("ANSIBLE_CONFIG", "ANSIBLE_VAULT_PASSWORD_FILE"):
        if environment.get(name):
            environment[name] = os.path.abspath(os.path.expanduser(environment[name]))
    # Without --output, Ansible 2.22 masks each value from an encrypted file, such as a port.
    arguments = ["-i", str(source), "--list", "--output", "/dev/stdout"]
    try:
        # An ansible.cfg in the working directory could load plugins from the scenario's repository.
        with tempfile.TemporaryDirectory() as empty_folder:
            return subprocess.check_output(
                [*_WITH_MEMORY_LIMIT, os.path.abspath(program), *arguments],
                cwd=empty_folder,
                env=environment,
                stdin=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,  # its errors quote lines that may have passwords
                timeout=TIMEOUT_S,
            )
    except subprocess.TimeoutExpired:
        raise InventoryError(f"'{PROGRAM}' took over {TIMEOUT_S} s: use a smaller inventory") from None
    except subprocess.CalledProcessError:
        raise InventoryError(
            f"'{PROGRAM} -i {original} --list' failed: run it to see why. If it succeeds, as for a dynamic "
            "inventory, save its output to a file and name that file"
        ) from None


def _unwrap(value: Any) -> Any:
    """Remove the wrapper with which Ansible marks a string that must not be treated as a template."""
    return value.get("__ansible_unsafe", value) if isinstance(value, dict) else value


_Name = Annotated[str, BeforeValidator(_unwrap)]


class _Entry(BaseModel):
    """A top-level value of a listing: a group, or ``_meta`` with each host's variables."""

    hosts: list[_Name] = []
    children: list[_Name] = []
    vars: dict[str, Any] = {}
    hostvars: dict[str, dict[str, Any]] = {}


def read_listing(listing: bytes) -> Inventory:
    """Read the output of ``ansible-inventory --list``. Raises InventoryError.

    The hosts come group by group, each group before its children. Nodes are assigned in that order.
    """
    try:
        groups = {name: _Entry.model_validate(entry) for name, entry in json.loads(listing).items()}
        variables = groups.pop("_meta").hostvars
    except ValueError, AttributeError, KeyError, RecursionError:
        raise InventoryError(f"it is not the output of '{PROGRAM} --list': save that output again") from None
    parents: dict[str, list[str]] = defaultdict(list)
    memberships: dict[str, list[str]] = defaultdict(list)
    unvisited, pending = dict(groups), [*reversed(groups), ALL]
    while pending:
        name = pending.pop()
        if (group := unvisited.pop(name, None)) is None:
            continue
        if any(variable in group.vars for names in _VARIABLES.values() for variable in names):
            raise InventoryError(f"group '{name}' has variables: save '{PROGRAM} --list' without '--export'")
        for host in group.hosts:
            memberships[host].append(name)
        for child in group.children:
            parents[child].append(name)
        pending += reversed(group.children)
    if len(memberships) > MAX_HOSTS:
        raise InventoryError(f"its {len(memberships):,} hosts exceed the limit of {MAX_HOSTS:,}")
    inventory = Inventory([], {})
    for name, direct_groups in memberships.items():
        ancestry = _with_ancestors(direct_groups, parents)
        host_groups = [one for one in ancestry if one not in (ALL, "ungrouped")]
        try:
            inventory.hosts.append(_host(name, variables.get(name, {}), host_groups))
        except InventoryError as error:
            inventory.hosts.append(_host(name, {}, host_groups))
            inventory.unusable[name] = str(error)
    return inventory


def _with_ancestors(direct: list[str], parents: Mapping[str, list[str]]) -> list[str]:
    """Return these groups and all their ancestors, nearest first."""
    groups = list(dict.fromkeys(direct))
    seen = set(groups)
    for group in groups:  # breadth-first: the list grows during the loop
        groups += [parent for parent in dict.fromkeys(parents[group]) if parent not in seen]
        seen.update(parents[group])
    return groups


def _host(name: str, variables: Mapping[str, Any], groups: list[str]) -> Host:
    """Build a host from its variables. Raises InventoryError."""
    fields: dict[str, Any] = {"name": name, "groups": groups}
    for key, names in _VARIABLES.items():
        values = (_unwrap(variables.get(variable)) for variable in names)
        value = next((str(one) for one in values if one not in (None, "")), None)
        if value is None:
            continue
        if "$ANSIBLE_VAULT" in value:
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
