"""Find the local files that a scenario references: programs, scripts, configuration and data."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import Any, Literal

from faults.agent.processes.executables import is_program
from runner.networks.base import NetworkError
from runner.networks.deploy.backend import PLACEHOLDER, backend_of
from runner.networks.deploy.compose_inputs import inputs_of, variables_of
from runner.networks.deploy.config import Deploy
from runner.networks.deploy.kubernetes import kustomization
from runner.scenario.command_files import MAX_FILES, SYSTEM, CommandFiles
from runner.scenario.model import Scenario

MAX_MEMBERS = 100
"""The most files of a folder argument that are also tracked individually, in case nodes write beside them."""
_MEMBER_BYTES = 1 << 20
_COMMANDS = frozenset({"run", "command", "program", "arguments"})
_PATHS = frozenset({"files", "copy", "bugs_path", "descriptors"})

Kind = Literal["data", "program", "folder", "member"]
"""``folder``: an argument of a node command; ``member``: a file that is known only through such a folder."""


@dataclass(frozen=True)
class Reference:
    """A referenced file or folder. ``release``: the nodes use it; otherwise it belongs to the test."""

    path: str
    release: bool
    kind: Kind


def references(scenario: Scenario) -> list[Reference]:
    """Return the referenced files that exist now. Credentials (``{file: PATH}``) are not inputs."""
    found: dict[str, bool] = {}
    names = [name for group in scenario.network.groups for name in group.members]
    folders: set[str] = set()
    mentions = list(_mentions(scenario.resolved, ()))
    if deploy := scenario.network.deploy:
        mentions += _deployment_mentions(deploy, scenario.folder)
        mentions.append((("network", "deploy", "files"), _resolved_inputs(scenario)))
    python_path = [path for keys, paths in mentions if keys[-1] == "PYTHONPATH" for path in paths]
    for keys, written in mentions:
        release = keys[0] == "network" and "observe" not in keys
        if release and scenario.network.driver != "local" and not (deploy and {"deploy", "setup"} & {*keys}):
            continue  # the driver reports what runs in an existing network
        words = [word for text in written for word in _expanded(text, names)]
        for folder in (scenario.folder,) if release else dict.fromkeys((scenario.folder, scenario.home)):
            if keys[-1] in _PATHS:
                paths = [p for word in words if os.path.exists(p := _absolute(word, folder))]
            else:
                search = release and keys[-1] == "run"
                used = CommandFiles(words, folder, search=search, python_path=python_path)
                paths = sorted(used.files)
                # Variables such as PATH also name system folders.
                if release and {"setup", "deploy"}.isdisjoint(keys):
                    folders.update(f for f in used.folders if search or f.startswith(f"{folder}/"))
            for path in paths:
                # An observer's other arguments name what it observes, which is output.
                is_input = "observe" not in keys or keys[-1] == "descriptors"
                if release or (not path.startswith(SYSTEM) and (is_input or is_program(path))):
                    found[path] = release or found.get(path, False)
    for name in (name for program in scenario.programs for name in program.beside):
        if os.path.exists(path := _absolute(name, scenario.home)):
            found.setdefault(path, False)
    named = [Reference(p, found[p], "program" if is_program(p) else "data") for p in sorted(found)]
    return [*named, *(one for one in _of_folders(folders, scenario) if one.path not in found)]


def shell_variables(scenario: Scenario) -> list[str]:
    """Return the variables that a Compose deployment may take from the shell, whether or not they are set."""
    deploy = scenario.network.deploy
    if not (deploy and deploy.compose):
        return []
    overridden = {*deploy.env, "SEATRIAL_DEPLOYMENT"}
    if scenario.network.place.get("engine"):
        overridden |= {"DOCKER_HOST", "DOCKER_CONTEXT"}
    return sorted(variables_of([_absolute(file, scenario.folder) for file in deploy.compose]) - overridden)


def _deployment_mentions(deploy: Deploy, folder: str) -> Iterator[tuple[tuple[str, ...], list[str]]]:
    """Yield a deployment's files and commands in the form of ``_mentions``."""
    for key in deploy.backend.files:
        yield from _mentions(getattr(deploy, key), ("network", "deploy", "files"))
    for written in deploy.manifests or ():
        yield ("network", "deploy", "files"), kustomization.bases_of(Path(_absolute(written, folder)))
    if deploy.compose:
        yield ("network", "deploy", "files"), inputs_of([_absolute(file, folder) for file in deploy.compose])
    for words in (deploy.up, deploy.down, deploy.logs):
        yield from _mentions(words, ("network", "deploy", "command"))


def _resolved_inputs(scenario: Scenario) -> list[str]:
    """Return the paths that only the deployment's own tool can resolve, such as ``${PWD}/build``."""
    try:
        return backend_of(scenario.network, name=PLACEHOLDER, folder=scenario.folder).resolved_inputs()
    except NetworkError:
        return []  # planning reports it


def _of_folders(folders: Iterable[str], scenario: Scenario) -> Iterator[Reference]:
    """Yield the folders that a command names as arguments, and their first small files.

    Top-level folders and those that contain the scenario are skipped: they also hold unrelated output.
    """
    own = [_absolute(".", folder) + "/" for folder in (scenario.folder, scenario.home)]
    for folder in sorted(folders):
        if folder.count("/") > 1 and not any(path.startswith(f"{folder}/") for path in own):
            yield Reference(folder, True, "folder")
            for file in sorted(members(folder), key=lambda path: path.count("/"))[:MAX_MEMBERS]:
                with suppress(OSError):
                    if os.path.getsize(file) <= _MEMBER_BYTES:
                        yield Reference(file, True, "member")


def members(path: str) -> list[str]:
    """Return a file itself, or the files below a folder without hidden folders and Python's caches."""

    def walk() -> Iterator[str]:
        for root, folders, files in os.walk(path):
            folders[:] = sorted(f for f in folders if f != "__pycache__" and not f.startswith("."))
            yield from (os.path.join(root, name) for name in sorted(files))

    return list(filter(os.path.isfile, islice(walk(), MAX_FILES) if os.path.isdir(path) else [path]))


def _mentions(value: Any, keys: tuple[str, ...]) -> Iterator[tuple[tuple[str, ...], list[str]]]:
    """Yield the strings under each key that may name files, with the keys that lead there."""
    if keys and keys[-1] in (*_COMMANDS, *_PATHS, "env"):
        items = value.values() if isinstance(value, Mapping) else value
        several = isinstance(value, Mapping | list | tuple)
        yield keys, [item for item in (items if several else [value]) if isinstance(item, str) and item]
        if isinstance(value, Mapping) and "PYTHONPATH" in value:
            yield (*keys, "PYTHONPATH"), str(value["PYTHONPATH"]).split(":")
    elif isinstance(value, Mapping):
        for key, inner in value.items():
            if key not in ("resolved", "parameters", "sweep", "secrets", "found", "facts", "json", "params"):
                yield from _mentions(inner, (*keys, str(key)))
    elif isinstance(value, list | tuple):
        for inner in value:
            yield from _mentions(inner, keys)


def _expanded(text: str, names: list[str]) -> Iterable[str]:
    """Return a per-node path such as ``keys/$name.pem`` once for each node."""
    if "$" not in text:
        return [text]
    return dict.fromkeys(
        text.replace("$name", name).replace("$index", str(offset + 1)).replace("$offset", str(offset))
        for offset, name in enumerate(names)
    )


def _absolute(name: str, folder: str) -> str:
    return os.path.abspath(os.path.join(folder, name))
