"""Finds the local files of a kustomization, whose bases usually lie outside its own folder."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

import yaml

from runner import input_files
from runner.limits import MAX_INVENTORY_BYTES

_NAMES = ("kustomization.yaml", "kustomization.yml", "Kustomization")


def file_in(folder: Path) -> Path | None:
    """Return a folder's kustomization file, if it has one."""
    return next((folder / name for name in _NAMES if os.path.isfile(folder / name)), None)


def bases_of(folder: Path) -> list[str]:
    """Return the other kustomizations that a folder includes, directly or not."""
    bases = {os.path.realpath(folder): folder}
    pending = [folder]
    while pending:
        current = pending.pop()
        for base in (Path(os.path.normpath(current / text)) for text in _scalars(current)):
            if file_in(base) and os.path.realpath(base) not in bases:
                bases[os.path.realpath(base)] = base
                pending.append(base)
    return [str(base) for base in bases.values() if base != folder]


def _scalars(folder: Path) -> list[str]:
    """Return every scalar in a folder's kustomization file; any of them may be the path of a base."""
    with suppress(OSError, yaml.YAMLError):  # kubectl reports an invalid file
        if file := file_in(folder):
            events = yaml.parse(input_files.read_text(file, MAX_INVENTORY_BYTES))
            return [event.value for event in events if isinstance(event, yaml.ScalarEvent)]
    return []
