"""Collects the programs that inspections of the nodes find, and compares each node's versions."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from runner.engine.programs import code_files
from runner.engine.programs.code_files import Process
from runner.engine.programs.launch import Launch, Place
from runner.networks.description import Group
from runner.records.running_programs import Role, RunningProgram, replacements
from runner.redaction import redact

Inspection = Mapping[str, Any]
"""A node in the agent's reply to ``invocations``."""


class Inventory:
    """The programs of one trial. ``place_of`` gives a node's folders, if its files are on this machine."""

    def __init__(self, place_of: Callable[[str], Place] | None) -> None:
        self._place_of = place_of
        self.programs: set[RunningProgram] = set()
        self.replaced: dict[str, None] = {}
        self.is_same: dict[str, bool] = {}
        """Node → whether its group's last version ran just as the initial one did."""
        self._latest: dict[tuple[str, str], list[RunningProgram]] = {}
        self._launches: dict[tuple[str, str], tuple[int, Launch]] = {}
        """By node and version: the main process of its first inspected start, and that launch."""

    def add(self, node: str, group: Group, found: Inspection, *, has_started: bool) -> None:
        """Record an inspection. Without ``has_started``, a start script may still be preparing the node."""
        version = found["version"] or ""
        place = self._place_of(node) if self._place_of else None
        programs = [
            RunningProgram(group.name, version, role, _name(path, place), sha256)
            for process in found["processes"]
            for role, path, sha256 in _files(process, place)
            if sha256
        ]
        if not has_started:
            self.programs.update(replace(one, role="helper") for one in programs if one.is_executed)
            return
        self.programs.update(programs)
        # A node may replace the programs in its own data folder, as Cosmovisor does.
        shared = [one for one in programs if one.is_shared]
        self.replaced |= dict.fromkeys(replacements(self._latest.get((node, version), ()), shared))
        self._latest[node, version] = shared
        if place and group.versions:
            self._compare(node, group, found, place)

    def _compare(self, node: str, group: Group, found: Inspection, place: Place) -> None:
        version, previous, candidate = found["version"] or "", group.version or "", [*group.versions][-1]
        pid, earlier = self._launches.get((node, version), (found["pid"], None))
        if version not in (previous, candidate) or pid != found["pid"]:
            return
        launch = Launch.of(found["processes"], place, [*group.run, *group.versions[candidate].run])
        if earlier:
            launch.learn_outputs(earlier)
        self._launches[node, version] = pid, launch
        if version == candidate and (node, previous) in self._launches:
            _, before = self._launches[node, previous]
            may_differ_unseen = launch.is_hidden and group.versions[candidate].config_only
            self.is_same[node] = not may_differ_unseen and launch.is_same_as(before)


def _files(process: Process, place: Place | None) -> Iterator[tuple[Role, str, str]]:
    """Yield the role, path and hash of each file that a process runs."""
    for number, (path, sha256) in enumerate(process["programs"]):
        if not (number and place and _is_generated(path, place, is_shell=process["is_shell"])):
            yield process["role"], path, sha256
    if place and process["role"] == "main":
        for path in code_files.modules(process, place.project):
            if not _is_generated(path, place, is_shell=False):
                yield "module", path, code_files.sha256_of(path)
        for path in code_files.libraries(process):
            yield "library", path, code_files.sha256_of(place.readable(path))


def _is_generated(script: str, place: Place, *, is_shell: bool) -> bool:
    """Return whether a script was written for this run, so that it may differ each time or hold a secret."""
    if Path(script).is_relative_to(place.run) and not script.endswith(".jar"):
        with suppress(OSError):
            text = Path(place.readable(script)).read_text(errors="replace")
            return is_shell or Path(place.run).name in text or redact(text) != text
        return True
    return False


def _name(path: str, place: Place | None) -> str:
    for variable, folder in (("$data", place.data), ("$run", place.run)) if place else ():
        if path.startswith(f"{folder}/"):
            return variable + path.removeprefix(folder)
    return path
