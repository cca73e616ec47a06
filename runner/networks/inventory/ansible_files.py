"""Reads Ansible's YAML, and the ``group_vars`` and ``host_vars`` folders beside an inventory."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from runner import input_files, yaml_size
from runner.limits import MAX_INVENTORY_BYTES
from runner.networks.inventory.host import InventoryError

VAULT = "$ANSIBLE_VAULT"
"""The beginning of an encrypted file or value."""
_SUFFIXES = ("", ".yml", ".yaml", ".json")


class UnsafeInventory(InventoryError):
    """The inventory is executable or exceeds a limit, so it is not passed to Ansible either."""


class _Loader(yaml.CSafeLoader):
    """Accepts Ansible's tags. Its errors quote no lines, which may hold passwords."""


def _untagged(loader: _Loader, node: yaml.Node) -> object:
    """Construct a value that has one of Ansible's tags: a scalar as its text, anything else as ``{}``."""
    return node.value if isinstance(node, yaml.ScalarNode) else {}


for _tag in ("!vault", "!vault-encrypted", "!unsafe"):
    _Loader.add_constructor(_tag, _untagged)


def load_yaml(text: str, problem: str) -> Any:
    """Parse YAML or JSON. Raises InventoryError, beginning with ``problem`` for a syntax error."""
    try:
        yaml_size.check(text)
        return yaml.load(text, Loader=_Loader)
    except yaml_size.TooLarge as error:
        raise UnsafeInventory(str(error)) from None
    except (yaml.YAMLError, ValueError) as error:
        raise InventoryError(f"{problem}: {' '.join(str(error).split())}") from None


def read_text(path: Path) -> str:
    """Read a file whose comments may be in a legacy encoding, as Ansible allows. Raises OSError."""
    data = input_files.read_bytes(path, MAX_INVENTORY_BYTES)
    try:
        return input_files.decode(data)
    except UnicodeDecodeError:
        lines = (b"" if line.lstrip().startswith((b"#", b";")) else line for line in data.splitlines())
        return input_files.to_text(b"\n".join(lines))


class VariableFiles:
    """The variable files in an inventory's folder; None stands for no folder."""

    def __init__(self, folder: Path | None) -> None:
        self._folder = folder
        self._cache: dict[tuple[str, str], dict[str, Any]] = {}
        self.encrypted: list[Path] = []
        """The files that were skipped because they are encrypted."""

    def variables(self, kind: str, name: str) -> dict[str, Any]:
        """Return the variables of a group or host. ``kind`` is ``group_vars`` or ``host_vars``.

        They come from the first file or folder with that name and a known suffix. Raises InventoryError.
        """
        # A name must not lead out of the folder.
        if self._folder is None or "/" in name or name in (".", ".."):
            return {}
        if (kind, name) not in self._cache:
            candidates = (self._folder / kind / f"{name}{suffix}" for suffix in _SUFFIXES)
            try:
                first = next((path for path in candidates if path.exists()), None)
                files = _files(first, visited=set()) if first else ()
                self._cache[kind, name] = {
                    key: value for file in files for key, value in self._read(file).items()
                }
            except OSError as error:
                raise InventoryError(f"{kind}/{name} cannot be read: {error.strerror}") from None
        return self._cache[kind, name]

    def _read(self, file: Path) -> dict[str, Any]:
        """Read one variable file. An encrypted file is recorded in ``encrypted`` and gives no variables."""
        text = read_text(file)
        if text.startswith(VAULT):
            self.encrypted.append(file)
            return {}
        data = load_yaml(text, f"{file} is not valid YAML") or {}
        if not isinstance(data, dict):
            raise InventoryError(f"{file} must be a mapping of variables: write 'name: value' on each line")
        return data


def _files(path: Path, visited: set[Path]) -> Iterator[Path]:
    """Yield a file, or the variable files below a folder in order of increasing precedence.

    ``visited`` collects the folders, to stop at symlink loops.
    """
    if path.is_file():
        yield path
    elif path.is_dir() and path.resolve() not in visited:
        visited.add(path.resolve())
        for entry in sorted(path.iterdir()):
            hidden = entry.name.startswith(".") or entry.name.endswith("~")
            if hidden:
                continue
            allowed_suffixes = ("",) if entry.is_dir() else _SUFFIXES
            if entry.suffix in allowed_suffixes:
                yield from _files(entry, visited)
