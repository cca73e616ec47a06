"""Reads Ansible inventories in INI or YAML format.

Hosts, groups, child groups, ranges and the variables ``ansible_host``, ``ansible_port`` and ``ansible_user``
are supported. As in Ansible, host variables override group variables, and a child group overrides its parent.
Templates, vaults, plugins and ``group_vars`` directories are not supported.
https://docs.ansible.com/ansible/latest/inventory_guide/intro_inventory.html
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import islice, product
from typing import Any

import yaml
from pydantic import ValidationError

from runner import yaml_size
from runner.networks.inventory.host import ALL, Host, InventoryError

VARIABLES = {
    "address": ("ansible_host", "ansible_ssh_host"),
    "port": ("ansible_port", "ansible_ssh_port"),
    "user": ("ansible_user", "ansible_ssh_user"),
}
"""``Host`` field → the Ansible variables that set it, with the newer name first."""
UNGROUPED = "ungrouped"
MAX_HOSTS = 10_000
MAX_ENTRIES = 100_000
"""Hosts, counted once for each group that lists them."""
_MAX_PATTERN = 1000
_RANGE = re.compile(r"\[(\w+):(\w+)(?::(\d+))?\]")
_SECTION = re.compile(r"\[([^\]:]+)(?::(\w+))?\]\s*(?:[#;].*)?")


@dataclass
class _Group:
    hosts: dict[str, dict[str, Any]] = field(default_factory=dict)
    children: list[str] = field(default_factory=list)
    variables: dict[str, Any] = field(default_factory=dict)


def read(text: str) -> list[Host]:
    """Parse an inventory and return its hosts in file order. Raises InventoryError."""
    groups: dict[str, _Group] = {}
    patterns = _Patterns()
    if _is_ini(text):
        _read_ini(text, groups, patterns)
    else:
        try:
            yaml_size.check(text)
            data = yaml.load(
                text, Loader=yaml.CSafeLoader
            )  # its errors quote no lines, which may hold passwords
        except yaml_size.TooLarge as error:
            raise InventoryError(str(error)) from None
        except (yaml.YAMLError, ValueError) as error:
            raise InventoryError(
                f"the file is neither valid INI nor valid YAML: {' '.join(str(error).split())}"
            ) from None
        if not isinstance(data, dict):
            raise InventoryError("the file defines no groups: write all: {hosts: {chain-1: {}}}")
        for name, group in data.items():
            _read_yaml(str(name), group, groups, patterns)
    return list(_hosts(groups))


def _is_ini(text: str) -> bool:
    """Detect the format from the first significant line: YAML starts with ``group:``."""
    lines = (line.strip() for line in text.splitlines())
    first = next((line for line in lines if line and line[0] not in "#;"), "")
    return not (first.startswith(("---", "{", "%")) or re.fullmatch(r"[^\s\[=]+:(?:\s.*)?", first))


def _read_ini(text: str, groups: dict[str, _Group], patterns: _Patterns) -> None:
    name, kind = UNGROUPED, None
    for number, line in enumerate(text.splitlines(), 1):
        line = line.strip()
        if not line or line[0] in "#;":
            continue
        if line.startswith("["):
            section = _SECTION.fullmatch(line)
            if section is None or section[2] not in (None, "children", "vars"):
                if _RANGE.fullmatch(line) or not _RANGE.match(line):
                    raise InventoryError(
                        f"line {number}: '{line}' is not a valid section header: expected [NAME], "
                        "[NAME:children] or [NAME:vars]"
                    )
            else:
                name, kind = section[1].strip(), section[2]
                groups.setdefault(name, _Group())
                continue
        group = groups.setdefault(name, _Group())
        if kind == "vars":
            key, _, value = line.partition("=")
            group.variables[key.strip()] = value.strip().strip("'\"")
            continue
        try:
            first, *words = shlex.split(line, comments=True)
        except ValueError as error:
            raise InventoryError(f"line {number}: {error}") from None
        if kind == "children":
            group.children.append(first)
            continue
        given = dict(word.partition("=")[::2] for word in words)
        for host in patterns.expand(first):
            group.hosts.setdefault(host, {}).update(given)


def _read_yaml(name: str, raw: Any, groups: dict[str, _Group], patterns: _Patterns) -> None:
    group = groups.setdefault(name, _Group())
    if raw is None:
        return
    if not isinstance(raw, dict):
        raise InventoryError(f"group '{name}' must be a mapping with the keys hosts, children or vars")
    for key in ("hosts", "children", "vars"):
        if not isinstance(raw.get(key), dict | None):
            raise InventoryError(f"'{key}' of group '{name}' must be a mapping: end each name with a colon")
    for pattern, variables in (raw.get("hosts") or {}).items():
        if not isinstance(variables or {}, dict):
            raise InventoryError(f"host '{pattern}' needs a mapping of variables: {{ansible_host: ADDRESS}}")
        for host in patterns.expand(str(pattern)):
            group.hosts.setdefault(host, {}).update(variables or {})
    group.variables.update(raw.get("vars") or {})
    for child, inside in (raw.get("children") or {}).items():
        group.children.append(str(child))
        _read_yaml(str(child), inside, groups, patterns)


class _Patterns:
    """Expands host patterns, and counts the entries of the whole inventory before it does."""

    def __init__(self) -> None:
        self._entries = 0

    def expand(self, pattern: str) -> Iterator[str]:
        """Expand ``chain-[01:20]`` to twenty names, ``db-[a:c]`` to three. Raises InventoryError."""
        if len(pattern) > _MAX_PATTERN:
            raise InventoryError(f"'{pattern[:40]}…' is too long for a host name")
        parts: list[list[str]] = []
        count, done = 1, 0
        for found in _RANGE.finditer(pattern):
            parts += [[pattern[done : found.start()]], list(islice(_range(found), MAX_HOSTS + 1))]
            count, done = count * len(parts[-1]), found.end()
            if count > MAX_HOSTS:
                raise InventoryError(
                    f"'{pattern}' exceeds the limit of {MAX_HOSTS:,} hosts: narrow the range"
                )
        self._entries += max(count, *map(len, parts), 1)
        if self._entries > MAX_ENTRIES:
            raise InventoryError(f"its groups exceed the limit of {MAX_ENTRIES:,} entries at '{pattern}'")
        return map("".join, product(*parts, [pattern[done:]]))


def _range(found: re.Match[str]) -> Iterable[str]:
    first, last, step = found[1], found[2], int(found[3] or 1)
    if step and first.isdecimal() and last.isdecimal():
        width = len(first) if first.startswith("0") else 0
        return (str(i).zfill(width) for i in range(int(first), int(last) + 1, step))
    if step and len(first) == len(last) == 1:
        return map(chr, range(ord(first), ord(last) + 1, step))
    raise InventoryError(f"'{found.string}' is not a valid host range: write [1:20] or [a:f]")


def _hosts(groups: Mapping[str, _Group]) -> Iterator[Host]:
    parents: dict[str, list[str]] = {}
    for name, group in groups.items():
        for child in group.children:
            if child not in groups:
                raise InventoryError(f"group '{name}' has an undefined child group '{child}'")
            parents.setdefault(child, []).append(name)
    memberships: dict[str, list[str]] = {}
    for name, group in groups.items():
        for host in group.hosts:
            memberships.setdefault(host, []).append(name)
    if len(memberships) > MAX_HOSTS:
        raise InventoryError(f"its {len(memberships):,} hosts exceed the limit of {MAX_HOSTS:,}")
    for name, inside in memberships.items():
        above = _with_ancestors(inside, parents)
        known: dict[str, Any] = {}
        everywhere = [groups[ALL].variables] if ALL in groups else []
        of_groups = [groups[g].variables for g in reversed(above) if g != ALL]
        own = [groups[g].hosts[name] for g in inside]
        for variables in (*everywhere, *of_groups, *own):
            known.update(variables)
        yield _host(name, known, [g for g in above if g not in (ALL, UNGROUPED)])


def _with_ancestors(inside: list[str], parents: Mapping[str, list[str]]) -> list[str]:
    """Return these groups and all their ancestors, nearest first."""
    found = list(inside)
    for group in found:
        found += [parent for parent in parents.get(group, ()) if parent not in found]
    return found


def _host(name: str, known: Mapping[str, Any], groups: list[str]) -> Host:
    fields: dict[str, Any] = {"name": name, "groups": groups}
    if name.count(":") == 1:  # host:port; an IPv6 address has more colons
        fields["name"], _, fields["port"] = name.partition(":")
    for key, variables in VARIABLES.items():
        value = next((known[v] for v in variables if known.get(v) not in (None, "")), None)
        if value is not None:
            if "{{" in str(value):
                raise InventoryError(
                    f"host '{name}': '{value}' is a template, which is not supported: use a literal value"
                )
            fields[key] = str(value)
    if "port" in fields:
        if not str(fields["port"]).isdecimal():
            raise InventoryError(f"host '{name}': '{fields['port']}' is not a valid port")
        fields["port"] = int(fields["port"])
    try:
        return Host(**fields)
    except ValidationError as error:
        wrong = error.errors()[0]
        raise InventoryError(f"host '{name}': '{wrong['input']}' is not a valid {wrong['loc'][0]}") from None
