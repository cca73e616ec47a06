"""Parses Ansible inventories: INI, YAML, or the JSON of ``ansible-inventory --list``.

Nothing is executed, so inventory scripts, plugins and templates are not supported.
https://docs.ansible.com/ansible/latest/inventory_guide/intro_inventory.html
"""

from __future__ import annotations

import re
import shlex
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice, product
from typing import Any

from runner.networks.inventory.ansible_files import UnsafeInventory, VariableFiles, load_yaml
from runner.networks.inventory.ansible_variables import UNGROUPED, Group, resolve_hosts
from runner.networks.inventory.host import ALL, Host, InventoryError

MAX_HOSTS = 10_000
MAX_ENTRIES = 100_000
"""Hosts, counted once for each group that lists them."""
_MAX_PATTERN = 1000
_RANGE = re.compile(r"\[(\w*):(\w+)(?::(\d+))?\]")
_SECTION = re.compile(r"\[(?P<name>[^\]:]+)(?::(?P<kind>\w+))?\]\s*(?:[#;].*)?")
_WITH_PORT = re.compile(
    r"\[(?P<ipv6>[\w:.%]*:[\w.%]*)\]:(?P<ipv6_port>\d+)|(?P<name>(?:[^:\[\]]|\[[^\]]*\])+):(?P<port>\d+)"
)
_LITERAL = re.compile(r"""("[^"]*"|'[^']*'|-?\d+)\s*(?:#.*)?""")
"""A value in a ``:vars`` section after which Ansible ignores a comment."""
_DYNAMIC = (
    "it is a dynamic inventory: save 'ansible-inventory -i SOURCE --list' to a file, and name that file"
)


def read(text: str) -> list[Host]:
    """Parse an inventory and return its hosts in file order. Raises InventoryError."""
    hosts, unusable = parse(text, VariableFiles(None))
    if unusable:
        raise InventoryError(next(iter(unusable.values())))
    return hosts


def parse(text: str, files: VariableFiles) -> tuple[list[Host], dict[str, str]]:
    """Parse an inventory in any of the three formats.

    Return all hosts, and a mapping from each host whose settings are unusable to the reason. ``files``
    provides ``group_vars`` and ``host_vars``.

    Raises InventoryError. A dynamic inventory, which is a script or a plugin configuration, raises
    UnsafeInventory.
    """
    inventory = _Inventory()
    if text.startswith("#!"):
        raise UnsafeInventory(_DYNAMIC)
    if _is_ini(text):
        _read_ini(text, inventory)
        return resolve_hosts(inventory.groups, inventory.host_variables, files)
    data = load_yaml(text, "the file is neither valid INI nor valid YAML")
    if not isinstance(data, dict):
        raise InventoryError("the file defines no groups: write all: {hosts: {chain-1: {}}}")
    if isinstance(data.get("plugin"), str):
        raise UnsafeInventory(_DYNAMIC)
    if "_meta" in data:  # the output of ``ansible-inventory --list``
        data = _from_listing(data)
        files = VariableFiles(None)  # read no variable files: Ansible has already applied them
    for name, group in data.items():
        _read_yaml(str(name), group, inventory)
    return resolve_hosts(inventory.groups, inventory.host_variables, files)


def _from_listing(data: dict[str, Any]) -> dict[str, Any]:
    """Convert the output of ``ansible-inventory --list`` to the structure of a YAML inventory.

    The listing has lists of names, and keeps all host variables under ``_meta``. In a YAML inventory, a
    group's ``hosts`` maps each name to its variables, and ``children`` is a mapping too.
    """

    def unwrap(value: Any) -> Any:
        """Remove the wrapper with which Ansible marks a string that must not be treated as a template."""
        return value.get("__ansible_unsafe", value) if isinstance(value, dict) else value

    try:
        hostvars = {
            host_name: {key: unwrap(raw_value) for key, raw_value in variables.items()}
            for host_name, variables in data["_meta"]["hostvars"].items()
        }
        groups: dict[str, Any] = {}
        for name in sorted(data, key=lambda group_name: group_name != ALL):  # the group ``all`` first
            if name == "_meta":
                continue
            group = data[name]
            hosts = [unwrap(host) for host in group.get("hosts", ())]
            children = [unwrap(child) for child in group.get("children", ())]
            groups[name] = {
                "hosts": {host: hostvars.get(host) for host in hosts},
                "children": dict.fromkeys(children),
                "vars": group.get("vars"),
            }
        return groups
    except (AttributeError, KeyError, TypeError):
        raise InventoryError("it has '_meta', but is not the output of 'ansible-inventory --list'") from None


def _is_ini(text: str) -> bool:
    """Return whether an inventory is INI, judging by its first line that is neither empty nor a comment."""
    lines = (line.strip() for line in text.splitlines())
    first = next((line for line in lines if line and line[0] not in "#;"), "")
    if first.startswith(("---", "{", "%")):  # a YAML document marker, a JSON object or a YAML directive
        return False
    yaml_key = re.fullmatch(r"[^\s\[=]+:(?:\s.*)?", first)  # such as "all:", but not "host:22"
    return yaml_key is None


def _read_ini(text: str, inventory: _Inventory) -> None:
    """Add the groups, hosts and variables of an INI inventory to ``inventory``. Raises InventoryError."""
    group_name, section_kind = UNGROUPED, None
    for number, line in enumerate(text.splitlines(), 1):
        line = line.strip()
        if not line or line[0] in "#;":
            continue
        if line.startswith("["):
            section = _SECTION.fullmatch(line)
            if section and section["kind"] in (None, "hosts", "children", "vars"):
                group_name, section_kind = section["name"].strip(), section["kind"]
                inventory.groups.setdefault(group_name, Group())
                continue
            if not _is_bracketed_host(line):
                raise InventoryError(
                    f"line {number}: '{line}' is not a valid section header: expected [NAME], "
                    "[NAME:children] or [NAME:vars]"
                )
        group = inventory.groups[group_name]
        if section_kind == "vars":
            key, value = _read_ini_variable(line)
            group.variables[key] = value
            continue
        try:
            member, *assignments = shlex.split(line, comments=True)
        except ValueError as error:
            raise InventoryError(f"line {number}: {error}") from None
        if section_kind == "children":
            group.children.append(member)
        else:
            split_assignments = (assignment.partition("=") for assignment in assignments)
            host_variables = {variable: setting for variable, _, setting in split_assignments}
            inventory.add_hosts(group, member, host_variables)


def _is_bracketed_host(line: str) -> bool:
    """Return whether an INI line that begins with a bracket is a host pattern.

    That is a range followed by more text, as in ``[1:3].example.com``, or an IPv6 address with a port, as in
    ``[::1]:22``.
    """
    return not _RANGE.fullmatch(line) and bool(_RANGE.match(line) or _WITH_PORT.match(line))


def _read_ini_variable(line: str) -> tuple[str, str]:
    """Split a ``KEY=VALUE`` line of a ``:vars`` section into the key and the unquoted value."""
    key, _, value = line.partition("=")
    # A comment is dropped only after a quoted string or an integer, as Ansible does.
    literal = _LITERAL.fullmatch(value.strip())
    without_comment = literal[1] if literal else value.strip()
    return key.strip(), without_comment.strip("'\"")


def _read_yaml(name: str, raw: Any, inventory: _Inventory) -> None:
    """Add a YAML inventory's group, with its hosts and child groups, to ``inventory``."""
    group = inventory.groups[name]
    if raw is None:
        return
    if not isinstance(raw, dict):
        raise InventoryError(f"group '{name}' must be a mapping with the keys hosts, children or vars")
    for key in ("hosts", "children", "vars"):
        if not isinstance(raw.get(key), dict | None):
            raise InventoryError(f"'{key}' of group '{name}' must be a mapping: end each name with a colon")
    group.variables.update(raw.get("vars") or {})
    for key in raw:  # in file order, because a host's later variables override its earlier ones
        if key == "children":
            for child, definition in (raw[key] or {}).items():
                group.children.append(str(child))
                _read_yaml(str(child), definition, inventory)
        elif key == "hosts":
            for host, definition in (raw[key] or {}).items():
                variables = definition or {}
                if not isinstance(variables, dict):
                    raise InventoryError(
                        f"host '{host}' needs a mapping of variables: {{ansible_host: ADDRESS}}"
                    )
                inventory.add_hosts(group, str(host), variables)


class _Inventory:
    """The groups and hosts parsed so far. Host patterns are counted before they are expanded."""

    def __init__(self) -> None:
        self.groups: dict[str, Group] = defaultdict(Group)
        self.host_variables: dict[str, dict[str, Any]] = {}
        self._entries = 0

    def add_hosts(self, group: Group, pattern: str, variables: Mapping[str, Any]) -> None:
        """Add the hosts of a pattern. A port in the pattern counts only where a host first appears."""
        port_variable = {}
        # An overlong pattern is not searched for a port; ``_expand`` rejects it.
        if len(pattern) <= _MAX_PATTERN and (match := _WITH_PORT.fullmatch(pattern)):
            pattern = match["ipv6"] or match["name"]
            port_variable = {"ansible_port": match["ipv6_port"] or match["port"]}
        for host in self._expand(pattern):
            if host.count(":") == 1:  # a valid port was removed above, and an IPv6 address has more colons
                raise InventoryError(f"host '{host}': '{host.partition(':')[2]}' is not a valid port")
            group.hosts.append(host)
            self.host_variables.setdefault(host, dict(port_variable)).update(variables)
        if len(self.host_variables) > MAX_HOSTS:
            raise UnsafeInventory(f"its {len(self.host_variables):,} hosts exceed the limit of {MAX_HOSTS:,}")

    def _expand(self, pattern: str) -> Iterator[str]:
        """Expand a host pattern: ``chain-[01:20]`` gives twenty names, and ``db-[a:c]`` gives three.

        The names are counted before they are built, so that a huge pattern cannot exhaust the memory. Raises
        InventoryError.
        """
        if len(pattern) > _MAX_PATTERN:
            raise UnsafeInventory(f"'{pattern[:40]}…' is too long for a host name")
        # The alternatives for each part of a name, such as [["db-"], ["a", "b", "c"]].
        parts: list[list[str]] = []
        name_count = 1
        consumed = 0  # the length of the pattern that is already in ``parts``
        for match in _RANGE.finditer(pattern):
            literal = pattern[consumed : match.start()]
            values = list(islice(_expand_range(match), MAX_HOSTS + 1))
            parts += [[literal], values]
            name_count *= len(values)
            consumed = match.end()
            if name_count > MAX_HOSTS:
                raise UnsafeInventory(
                    f"'{pattern}' exceeds the limit of {MAX_HOSTS:,} hosts: narrow the range"
                )
        # Add this pattern to the inventory's total. With an empty range it has no names, but expanding its
        # other ranges still took work, so count at least the longest range.
        self._entries += max(name_count, *map(len, parts), 1)
        if self._entries > MAX_ENTRIES:
            raise UnsafeInventory(f"its groups exceed the limit of {MAX_ENTRIES:,} entries at '{pattern}'")
        suffix = pattern[consumed:]
        return map("".join, product(*parts, [suffix]))


def _expand_range(match: re.Match[str]) -> Iterable[str]:
    """Expand a matched range ``[FIRST:LAST:STEP]``, such as ``[01:20]``, ``[1:9:2]`` or ``[a:f]``.

    FIRST defaults to 0, and STEP to 1. Raises InventoryError.
    """
    first, last, step = match[1] or "0", match[2], int(match[3] or 1)
    # A step of 0 falls through to the error.
    if step and first.isdecimal() and last.isdecimal():
        width = len(first) if first.startswith("0") else 0  # a leading zero asks for padding
        return (str(i).zfill(width) for i in range(int(first), int(last) + 1, step))
    if step and len(first) == len(last) == 1:  # a range of letters
        return map(chr, range(ord(first), ord(last) + 1, step))
    raise InventoryError(f"'{match.string}' is not a valid host range: write [1:20] or [a:f]")
