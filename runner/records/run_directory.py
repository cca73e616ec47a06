"""The run directory, which holds all files of one run."""

from __future__ import annotations

import json
import os
import re
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Protocol

from runner.records.compression import exists
from runner.records.private_folders import make_output_folder, make_private
from runner.records.verdict import Verdict

MIN_FREE_BYTES, MIN_FREE_SHARE = 128 << 20, 0.05
"""A disk is full below the smaller of these. A node can fail early, if it preallocates its files."""
_NUMBER = re.compile(r"(0o[0-7]+|[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?)\Z")


class DirectoryError(Exception):
    """A run directory cannot be created or written. The message is shown to the user."""


class Resolved(Protocol):
    """The part of a scenario that is needed to save it."""

    @property
    def resolved(self) -> Mapping[str, Any]:
        """The document with parameters and overrides applied."""


class RunDirectory:
    """The paths of one run, with writers for its small files."""

    def __init__(self, path: Path | str) -> None:
        self.path = Path(path)

    @classmethod
    def create(cls, out: Path | str, name: str, *, moment: time.struct_time | None = None) -> RunDirectory:
        """Create a campaign's folder, ``OUT/<time>-<name>``, with a number appended if that exists.

        ``moment`` is a local time and defaults to now. Raises DirectoryError.
        """
        return cls.named(out, folder_name(name, moment), holds_runs=True)

    @classmethod
    def named(cls, out: Path | str, base: str, *, holds_runs: bool = False) -> RunDirectory:
        """Make the private folder ``OUT/BASE``, numbered if that exists. Raises DirectoryError."""
        folder = Path(out)
        try:
            make_output_folder(folder)
            require_space(folder)
            for number in range(1, 1000):
                path = folder / (base if number == 1 else f"{base}-{number}")
                try:
                    make_private(path, holds_runs=holds_runs)
                except FileExistsError:
                    # Try the next number only if this name really is taken.
                    if not path.exists() and not path.is_symlink():
                        raise
                    continue
                (path / "logs").mkdir()
                return cls(path)
        except OSError as e:
            where = e.filename or folder
            raise DirectoryError(f"{where}: cannot create the run directory: {e.strerror}") from None
        raise DirectoryError(f"{folder}: too many runs named {base} already exist; use another output folder")

    @property
    def journal(self) -> Path:
        """The journal, with one event per line."""
        return self.path / "journal.jsonl"

    @property
    def has_journal(self) -> bool:
        """Whether the journal exists, compressed or not."""
        return exists(self.journal)

    @property
    def scenario(self) -> Path:
        """The resolved scenario."""
        return self.path / "scenario.yaml"

    @property
    def plan(self) -> Path:
        """The plan as JSON."""
        return self.path / "plan.json"

    @property
    def inputs(self) -> Path:
        """The hashes of the files that the scenario references."""
        return self.path / "inputs.json"

    @property
    def verdict(self) -> Path:
        """The verdict as JSON."""
        return self.path / "verdict.json"

    @property
    def junit(self) -> Path:
        """The JUnit report for CI."""
        return self.path / "junit.xml"

    @property
    def logs(self) -> Path:
        """The folder of the nodes' logs."""
        return self.path / "logs"

    def write_scenario(self, scenario: Resolved) -> None:
        """Write the resolved scenario."""
        import yaml

        class Dumper(yaml.CSafeDumper):  # libyaml, for speed with thousands of discovered nodes
            """Also quotes the strings that only YAML 1.2 reads as numbers, such as ``008`` and ``1e3``."""

        Dumper.add_implicit_resolver("tag:yaml.org,2002:float", _NUMBER, list("+-.0123456789"))
        text = yaml.dump(
            _plain(scenario.resolved),
            Dumper=Dumper,
            sort_keys=False,
            allow_unicode=True,
            width=110,
        )
        self.write(self.scenario, text)

    def write_plan(self, plan: Mapping[str, Any]) -> None:
        """Write the plan as plain data."""
        self.write(self.plan, json.dumps(plan, indent=2, ensure_ascii=False) + "\n")

    def write_verdict(self, verdict: Verdict) -> None:
        """Write the verdict atomically."""
        self.write(self.verdict, verdict.to_text())

    def write(self, path: Path, text: str) -> None:
        """Write a file atomically, by renaming a temporary file. Raises DirectoryError."""
        temporary = path.with_name(f".{path.name}.{os.getpid()}")
        try:
            temporary.write_text(text, encoding="utf-8")
            temporary.replace(path)
        except OSError as e:
            temporary.unlink(missing_ok=True)
            raise DirectoryError(f"{path}: cannot be written: {e.strerror}") from None


def require_space(folder: Path) -> None:
    """Raise DirectoryError if a folder's disk is so full that a node's write may fail."""
    try:
        disk = os.statvfs(folder)
    except OSError:  # a write reports what is wrong with the folder
        return
    free_bytes = disk.f_bavail * disk.f_frsize
    is_full = free_bytes < min(MIN_FREE_BYTES, MIN_FREE_SHARE * disk.f_blocks * disk.f_frsize)
    if is_full or (disk.f_files and not disk.f_favail):
        left = f"{free_bytes >> 20} MiB" if is_full else "no inodes"
        raise DirectoryError(f"{folder}: the output disk is full ({left} left); free some space")


def folder_name(name: str, moment: time.struct_time | None = None) -> str:
    """Return ``<time>-<name>`` in characters that are safe in a path."""
    stamp = time.strftime("%Y%m%d-%H%M%S", moment or time.localtime())
    safe_name = re.sub(r"[^A-Za-z0-9_.-]+", "-", name).strip("-.")[:80]
    return f"{stamp}-{safe_name or 'run'}"


def runs_in(folder: Path) -> list[Path]:
    """Return the run directories directly inside a folder."""
    return sorted(path for path in folder.glob("*/") if RunDirectory(path).has_journal)


def _plain(value: Any) -> Any:
    """Convert nested mappings and sequences to the dicts and lists that YAML can dump."""
    if isinstance(value, Mapping):
        return {str(k): _plain(v) for k, v in value.items()}
    if isinstance(value, list | tuple):
        return [_plain(v) for v in value]
    return value
