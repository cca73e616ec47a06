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
from runner.networks.description import NAME_END
from runner.scenario.files.command_files import MAX_FILES, SYSTEM, CommandFiles
from runner.scenario.model import Scenario

MAX_MEMBERS = 100
"""The most files of a folder argument that are also tracked individually, in case nodes write beside them."""
_MEMBER_BYTES = 1 << 20
_COMMANDS = frozenset({"run", "command", "program", "arguments"})
_PATHS = frozenset({"files", "copy", "bugs_path", "descriptors"})

Kind = Literal["data", "program", "folder", "member", "snapshot"]
"""``folder``: an argument of a node command; ``member``: a file that is known only through such a folder."""


@dataclass(frozen=True)
class Reference:
    """A referenced file or folder. ``release``: the nodes use it; otherwise it belongs to the test."""

    path: str
    release: bool
    kind: Kind


def references(scenario: Scenario, *, with_top_level: bool = False) -> list[Reference]:
    """Return the referenced files that exist now. Credentials (``{file: PATH}``) are not inputs.

    A file belongs to the release under test if the nodes use it, and otherwise to the test itself.
    ``with_top_level`` adds the top-level folders that commands name, which the caller must not walk.
    """
    is_release_by_path, folders = _mentioned_files(scenario)
    for program in scenario.programs:
        # ``beside`` has the paths at which an external program may lie, relative to the scenario.
        for name in program.beside:
            if os.path.exists(path := _absolute(name, scenario.home)):
                is_release_by_path.setdefault(path, False)
    direct = [
        Reference(path, release=is_release, kind="program" if is_program(path) else "data")
        for path, is_release in sorted(is_release_by_path.items())
    ]
    in_folders = _folder_references(folders, scenario, with_top_level=with_top_level)
    return direct + [reference for reference in in_folders if reference.path not in is_release_by_path]


def _mentioned_files(scenario: Scenario) -> tuple[dict[str, bool], set[str]]:
    """Return the existing files that the scenario's values name, and the folders that the nodes are given.

    Each file's path maps to True if the nodes use it (it belongs to the release), or False if only the test
    does.
    """
    is_release_by_path: dict[str, bool] = {}
    folders: set[str] = set()
    node_names = [name for group in scenario.network.groups for name in group.members]
    mentions = _all_mentions(scenario)
    python_path = [path for keys, paths in mentions if keys[-1] == "PYTHONPATH" for path in paths]
    for keys, texts in mentions:
        is_release = keys[0] == "network" and not _is_query(keys)
        if is_release and not _is_supplied_locally(keys, scenario):
            continue  # the driver reports what runs in an existing network
        words = [word for text in texts for word in _expand_per_node(text, node_names)]
        for folder in _base_folders(scenario, is_release=is_release):
            paths, release_folders = _mentioned_paths(keys, words, folder, python_path, is_release=is_release)
            folders.update(release_folders)
            for path in paths:
                if is_release:
                    is_release_by_path[path] = True
                elif _is_test_input(path, keys):
                    is_release_by_path.setdefault(path, False)
    return is_release_by_path, folders


def _all_mentions(scenario: Scenario) -> list[tuple[tuple[str, ...], list[str]]]:
    """Return every value of a scenario or its deployment that may name files.

    Each item has the keys that lead to the value, and the value's strings. For example: ``(("network",
    "deploy", "files"), ["compose.yaml"])``.
    """
    mentions = list(_mentions(scenario.resolved, ()))
    if deploy := scenario.network.deploy:
        mentions += _deployment_mentions(deploy, scenario.folder)
        mentions.append((("network", "deploy", "files"), _resolved_inputs(scenario)))
    return mentions


def _is_supplied_locally(keys: tuple[str, ...], scenario: Scenario) -> bool:
    """Return whether the network setting at ``keys`` names files on this machine.

    All settings of a lab do. For any other network, only a deployment and its set-up steps do.
    """
    network = scenario.network
    is_deployment_input = bool(network.deploy) and ("deploy" in keys or "setup" in keys)
    return network.driver == "local" or is_deployment_input


def _base_folders(scenario: Scenario, *, is_release: bool) -> list[str]:
    """Return the folders in which to look up a relative path of the nodes (``is_release``) or of the test.

    Both use the network's folder. The test's paths may also be relative to the scenario's folder (``home``).
    """
    if is_release or scenario.home == scenario.folder:
        return [scenario.folder]
    return [scenario.folder, scenario.home]


def _mentioned_paths(
    keys: tuple[str, ...], words: list[str], folder: str, python_path: list[str], *, is_release: bool
) -> tuple[list[str], list[str]]:
    """Return the existing files that one scenario value names, and the folders that it passes to the nodes.

    For example, ``run: ./node --keys keys/`` gives the file ``node`` and the folder ``keys``.

    ``keys`` lead to the value, and ``words`` are its strings, with paths relative to ``folder``.
    ``python_path`` has the scenario's PYTHONPATH entries. ``is_release`` is whether the value configures the
    network rather than the test.
    """
    if keys[-1] in _PATHS:  # plain paths, as opposed to a command line
        paths = [_absolute(word, folder) for word in words]
        return [path for path in paths if os.path.exists(path)], []
    is_node_command = is_release and keys[-1] == "run"
    command_files = CommandFiles(words, folder, search=is_node_command, python_path=python_path)
    files = sorted(command_files.files)
    is_passed_to_nodes = is_release and "setup" not in keys and "deploy" not in keys
    if not is_passed_to_nodes:
        return files, []
    # Variables such as PATH also name system folders, so only a node's command may point outside ``folder``.
    return files, [path for path in command_files.folders if is_node_command or path.startswith(f"{folder}/")]


def _is_test_input(path: str, keys: tuple[str, ...]) -> bool:
    """Return whether a file that the value at ``keys`` names is an input of the test."""
    if path.startswith(SYSTEM):
        return False
    # Under ``observe``, only programs and gRPC descriptors are inputs. Any other file there is one that the
    # observer reads from a node, and so an output of the run.
    return not _is_query(keys) or keys[-1] == "descriptors" or is_program(path)


def _is_query(keys: tuple[str, ...]) -> bool:
    return "observe" in keys or keys[:2] == ("network", "calls")


def shell_variables(scenario: Scenario) -> list[str]:
    """Return the variables that a Compose deployment may take from the shell, whether or not they are set."""
    deploy = scenario.network.deploy
    if not (deploy and deploy.compose):
        return []
    overridden = {*deploy.env, "SEATRIAL_DEPLOYMENT"}
    # ``place`` has the driver settings. An explicit Docker ``engine`` overrides the shell's choice.
    if scenario.network.place.get("engine"):
        overridden |= {"DOCKER_HOST", "DOCKER_CONTEXT"}
    return sorted(variables_of([_absolute(file, scenario.folder) for file in deploy.compose]) - overridden)


def _deployment_mentions(deploy: Deploy, folder: str) -> Iterator[tuple[tuple[str, ...], list[str]]]:
    """Yield a deployment's files and commands as (keys that lead to a value, its strings).

    The last key is ``files`` for paths, and ``command`` for the words of a command line.
    """
    for key in deploy.backend.files:
        yield from _mentions(getattr(deploy, key), ("network", "deploy", "files"))
    for manifest in deploy.manifests or ():
        yield ("network", "deploy", "files"), kustomization.bases_of(Path(_absolute(manifest, folder)))
    if deploy.compose:
        yield ("network", "deploy", "files"), inputs_of([_absolute(file, folder) for file in deploy.compose])
    for argv in (deploy.up, deploy.down, deploy.logs):
        yield from _mentions(argv, ("network", "deploy", "command"))


def _resolved_inputs(scenario: Scenario) -> list[str]:
    """Return the paths that only the deployment's own tool can resolve, such as ``${PWD}/build``."""
    try:
        return backend_of(scenario.network, name=PLACEHOLDER, folder=scenario.folder).resolved_inputs()
    except NetworkError:
        return []  # planning reports it


def _folder_references(
    folders: Iterable[str], scenario: Scenario, *, with_top_level: bool
) -> Iterator[Reference]:
    """Yield the folders that a command names as arguments, and some of their files.

    Of the ``MAX_MEMBERS`` least deeply nested files, the small ones are yielded too, to be tracked
    even if the nodes write beside them. Top-level folders such as ``/tmp``, and folders that contain the
    scenario, are skipped: they also hold unrelated output.
    """
    scenario_folders = [Path(os.path.realpath(folder)) for folder in (scenario.folder, scenario.home)]
    for folder in sorted(folders):
        contains_scenario = any(path.is_relative_to(os.path.realpath(folder)) for path in scenario_folders)
        if is_top_level(folder):
            if with_top_level and not contains_scenario:
                yield Reference(folder, release=True, kind="folder")
        elif not contains_scenario:
            yield Reference(folder, release=True, kind="folder")
            shallowest_first = sorted(members(folder), key=lambda path: path.count("/"))
            for file in shallowest_first[:MAX_MEMBERS]:
                with suppress(OSError):
                    if os.path.getsize(file) <= _MEMBER_BYTES:
                        yield Reference(file, release=True, kind="member")


def is_top_level(path: str) -> bool:
    """Return whether a path is the root or one of its folders, as written or after its symlinks."""
    depth = min(len(Path(form(path)).parts) for form in (os.path.abspath, os.path.realpath))
    return depth <= 2 and os.path.isdir(path)


def members(path: str) -> list[str]:
    """Return the files below a folder, at most ``MAX_FILES``. For a file, return only that file.

    Hidden folders and Python's caches are skipped.
    """

    def walk() -> Iterator[str]:
        for root, folders, files in os.walk(path):
            folders[:] = sorted(
                folder for folder in folders if folder != "__pycache__" and not folder.startswith(".")
            )
            yield from (os.path.join(root, name) for name in sorted(files))

    candidates = islice(walk(), MAX_FILES) if os.path.isdir(path) else [path]
    return [candidate for candidate in candidates if os.path.isfile(candidate)]


def _mentions(value: Any, keys: tuple[str, ...]) -> Iterator[tuple[tuple[str, ...], list[str]]]:
    """Yield the strings under each key that may name files, with the keys that lead there."""
    if keys and keys[-1] in (*_COMMANDS, *_PATHS, "env"):
        if isinstance(value, Mapping):
            items = list(value.values())
        else:
            items = list(value) if isinstance(value, list | tuple) else [value]
        yield keys, [item for item in items if isinstance(item, str) and item]
        if isinstance(value, Mapping) and "PYTHONPATH" in value:
            yield (*keys, "PYTHONPATH"), str(value["PYTHONPATH"]).split(":")
    elif isinstance(value, Mapping):
        for key, child in value.items():
            # These sections hold data, whose keys could be mistaken for keys that name files.
            if key not in ("resolved", "parameters", "sweep", "secrets", "found", "facts", "json", "params"):
                yield from _mentions(child, (*keys, str(key)))
    elif isinstance(value, list | tuple):
        for child in value:
            yield from _mentions(child, keys)


def _expand_per_node(text: str, names: list[str]) -> Iterable[str]:
    """Return a per-node path such as ``keys/$name.pem`` once for each node."""
    if "$" not in text:
        return [text]
    return dict.fromkeys(
        text.replace("$name", name)
        .replace("$index", str(offset + 1))
        .replace("$offset", str(offset))
        .replace(NAME_END, "")
        for offset, name in enumerate(names)
    )


def _absolute(name: str, folder: str) -> str:
    return os.path.abspath(os.path.join(folder, name))
