"""Loads an Ansible inventory from disk: with ``ansible-inventory`` if installed, else the built-in parser."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import tempfile
from dataclasses import dataclass, field
from pathlib import Path

from runner.networks.inventory import ansible
from runner.networks.inventory.ansible_files import UnsafeInventory, VariableFiles, read_text
from runner.networks.inventory.ansible_variables import VARIABLES
from runner.networks.inventory.host import Host, InventoryError

PROGRAM = "ansible-inventory"
TIMEOUT_S = 60
_ENVIRONMENT = {
    "ANSIBLE_INVENTORY_ENABLED": "ansible.builtin.yaml,ansible.builtin.ini,ansible.builtin.toml",
    "ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED": "true",
    "ANSIBLE_INVENTORY_UNPARSED_FAILED": "true",
    "ANSIBLE_INVENTORY_EXPORT": "false",
    "ANSIBLE_ASK_VAULT_PASS": "false",
    "LC_ALL": "C.UTF-8",
}
"""Enables only the static formats, so that no script or cloud plugin runs, and forbids partial results."""
_USE_LISTING = f"use the output of '{PROGRAM} --list' as the inventory"


@dataclass
class LoadedInventory:
    """The hosts, the reason for each host whose settings are unusable, and notices for the user."""

    hosts: list[Host]
    unusable: dict[str, str]
    notices: list[str] = field(default_factory=list)


def load(path: Path) -> LoadedInventory:
    """Load an inventory file or directory by its absolute path. Raises InventoryError and OSError.

    Ansible's own result is preferred. The built-in parser runs first, to reject unsafe files, and its result
    is used if Ansible is missing or fails.
    """
    if path.is_dir():
        if resolved := _resolve_with_ansible(path):
            return resolved
        raise InventoryError(f"a directory needs Ansible, and only static files in it: {_USE_LISTING}")
    return _load_file(path)


def _load_file(path: Path) -> LoadedInventory:
    """Load one inventory file with Ansible, or with the built-in parser if Ansible is missing or fails.

    The built-in parser always runs first, to reject unsafe files.
    """
    text, files = read_text(path), VariableFiles(path.parent)
    try:
        parsed = LoadedInventory(*ansible.parse(text, files))
    except InventoryError as error:
        # Ansible may understand what the built-in parser does not. Try it, unless the file was found unsafe.
        if not isinstance(error, UnsafeInventory) and (resolved := _resolve_with_ansible(path)):
            return resolved
        raise
    # The output of ``ansible-inventory --list``, as JSON or YAML, has the key ``_meta``.
    is_already_resolved = '"_meta"' in text or "\n_meta:" in f"\n{text}"
    if is_already_resolved:
        return parsed
    if resolved := _resolve_with_ansible(path):
        # Nodes are assigned to hosts in order, which must not depend on whether Ansible is installed.
        position = {host.name: index for index, host in enumerate(parsed.hosts)}
        resolved.hosts.sort(key=lambda host: position.get(host.name, len(position)))
        return resolved
    if shutil.which(PROGRAM):
        parsed.notices.append(f"'{PROGRAM} -i {path} --list' failed, so the built-in parser was used")
    parsed.notices += [
        f"{file} is encrypted and was skipped; if it sets an address, port or user, {_USE_LISTING}"
        for file in files.encrypted
    ]
    return parsed


def _resolve_with_ansible(path: Path) -> LoadedInventory | None:
    """Load an inventory with ``ansible-inventory``; return None if that program is missing or fails.

    Its error messages are dropped, because they quote lines that may have passwords.
    """
    if (program := shutil.which(PROGRAM)) is None:
        return None
    environment = os.environ | _ENVIRONMENT
    # Make these paths absolute, because the program runs in another working directory.
    for name in ("ANSIBLE_CONFIG", "ANSIBLE_VAULT_PASSWORD_FILE"):
        if environment.get(name):
            environment[name] = os.path.abspath(os.path.expanduser(environment[name]))
    try:
        # An ansible.cfg in the working directory could load plugins from the scenario's repository.
        with tempfile.TemporaryDirectory() as empty_folder:
            output = subprocess.check_output(
                [os.path.abspath(program), "-i", str(path), "--list"],
                cwd=empty_folder,
                env=environment,
                stdin=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                timeout=TIMEOUT_S,
            )
        listing = json.loads(output)
    except (OSError, subprocess.SubprocessError, ValueError):
        return None
    # The listing repeats all group variables for each host, which could exceed the limits on input.
    needed = {name for names in VARIABLES.values() for name in names}
    for variables in listing["_meta"]["hostvars"].values():
        for name in variables.keys() - needed:
            del variables[name]
    return LoadedInventory(*ansible.parse(json.dumps(listing), VariableFiles(None)))
