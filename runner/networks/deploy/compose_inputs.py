"""Finds the local files that Compose files mount or include, without running Compose."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

import yaml

from runner import input_files, yaml_size
from runner.limits import MAX_INVENTORY_BYTES

_PATH_KEYS = frozenset({"env_file", "include", "file", "path"})
_MOUNT_KEYS = frozenset({"volumes", "source"})
_SKIPPED = frozenset({"secrets", "build", "develop", "environment", "labels"})


def inputs_of(files: Sequence[str]) -> list[str]:
    """Return the paths that these Compose files (absolute paths) name literally and relatively.

    Folders that contain the project are left out: they also hold unrelated output.
    """
    project = os.path.dirname(files[0])
    found = {os.path.join(project, ".env")}
    pending, seen = [(file, project) for file in files], set(map(os.path.realpath, files))
    while pending:
        file, base = pending.pop()
        for keys, text in _scalars(file):
            is_mount = keys[-1] in _MOUNT_KEYS and text.startswith(".")
            if not (is_mount or keys[-1] in _PATH_KEYS) or os.path.isabs(text):
                continue
            path = os.path.normpath(os.path.join(base, text.partition(":")[0]))
            if os.path.commonpath([path, project]) == path or not os.path.exists(path):
                continue
            found.add(path)
            if {"include", "extends"} & {*keys} and os.path.realpath(path) not in seen:
                seen.add(os.path.realpath(path))
                pending.append((path, os.path.dirname(path)))
    return sorted(found)


def _scalars(file: str) -> Iterator[tuple[tuple[str, ...], str]]:
    """Yield each scalar with the keys that lead to it."""
    pending: list[tuple[tuple[str, ...], yaml.Node | None]] = []
    with suppress(OSError, yaml.YAMLError, yaml_size.TooLarge):  # Compose reports an invalid file
        text = input_files.read_text(Path(file), MAX_INVENTORY_BYTES)
        yaml_size.check(text)
        pending.append((("",), yaml.compose(text, yaml.SafeLoader)))
    while pending:
        keys, node = pending.pop()
        if isinstance(node, yaml.ScalarNode):
            yield keys, node.value
        elif isinstance(node, yaml.SequenceNode):
            pending += [(keys, item) for item in node.value]
        elif isinstance(node, yaml.MappingNode):
            pending += [((*keys, str(k.value)), v) for k, v in node.value if str(k.value) not in _SKIPPED]
