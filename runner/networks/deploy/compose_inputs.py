"""Finds the local files and the variables that Compose files refer to."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import yaml

from runner import input_files, yaml_size
from runner.limits import MAX_INVENTORY_BYTES

_PATH_KEYS = frozenset({"env_file", "include", "file", "path"})
_MOUNT_KEYS = frozenset({"volumes", "source"})
_SKIPPED = frozenset({"secrets", "build", "develop", "environment", "labels"})
_HOST_FOLDERS = (
    "/dev",
    "/proc",
    "/sys",
    "/run",
    "/var/run",
    "/var/lib/docker",
    "/var/lib/containerd",
    "/var/log",
)
"""Mounts from these folders observe the host, and change all the time."""
_NAME = r"[A-Za-z_][A-Za-z0-9_]*"
_INTERPOLATION = re.compile(rf"\$(?:\$|\{{?({_NAME}))")
_WITHOUT_VALUE = re.compile(rf"^[ \t]*(?:export[ \t]+)?({_NAME})[ \t\r]*$", re.MULTILINE)
_ASSIGNMENT = re.compile(r"""[^=:]*[=:]\s*["']?(.*?)["']?(?:\s#.*|\s*)""")
_INHERITING = (("environment",), ("build", "args"))
"""The sections in which an entry without a value takes it from the shell."""
_IMPLICIT = frozenset({"COMPOSE_PROFILES", "COMPOSE_ENV_FILES", "COMPOSE_DISABLE_ENV_FILE"})
"""Variables that change the deployment although no file refers to them."""


def inputs_of(files: Sequence[str]) -> list[str]:
    """Return the paths that these Compose files (absolute paths) name literally and relatively.

    Folders that contain the project are left out: they also hold unrelated output.
    """
    project = os.path.dirname(files[0])
    paths = {os.path.join(project, ".env")}
    pending = [(file, project) for file in files]
    visited = set(map(os.path.realpath, files))
    while pending:
        file, base = pending.pop()
        # ``keys`` is the path of mapping keys that leads to the YAML scalar ``node``.
        for keys, node in _scalars(file, _SKIPPED):
            path = _named_input(keys[-1], node.value, base, project)
            if path is None:
                continue
            paths.add(path)
            # Included and extended Compose files are scanned too, each once.
            if {"include", "extends"} & {*keys} and os.path.realpath(path) not in visited:
                visited.add(os.path.realpath(path))
                pending.append((path, os.path.dirname(path)))
    return sorted(paths)


def _named_input(key: str, text: str, base: str, project: str) -> str | None:
    """Return the local file or folder to which the Compose entry ``key: text`` refers, or None.

    For example, ``volumes: [./config:/etc/app]`` refers to ``config`` in the folder ``base``. Only relative
    paths that exist count. A folder that contains the ``project`` folder does not count, because it also
    holds unrelated files.
    """
    is_mount = key in _MOUNT_KEYS and text.startswith(".")
    is_path = is_mount or key in _PATH_KEYS
    if not is_path or os.path.isabs(text):
        return None
    # A mount may be written as SOURCE:TARGET.
    path = os.path.normpath(os.path.join(base, text.partition(":")[0]))
    contains_project = os.path.commonpath([path, project]) == path
    return None if contains_project or not os.path.exists(path) else path


def resolved_inputs(model: Mapping[str, Any], project: str) -> list[str]:
    """Return the mounts, configs and environment files in the output of ``docker compose config``.

    Missing paths, folders that contain ``project``, top-level folders and the host's state are left out.
    """
    raw_paths = [config.get("file") for config in model.get("configs", {}).values()]
    for service in model["services"].values():
        raw_paths += [mount["source"] for mount in service.get("volumes", ()) if mount["type"] == "bind"]
        raw_paths += [file if isinstance(file, str) else file["path"] for file in service.get("env_file", ())]
    # Compose escapes a literal dollar sign by doubling it.
    paths = {Path(text.replace("$$", "$")) for text in raw_paths if text}
    return sorted(str(path) for path in paths if _is_input(path, project))


def _is_input(path: Path, project: str) -> bool:
    """Return whether a path that a Compose project refers to counts among its inputs.

    Top-level folders and those that contain the project also hold unrelated files. Paths in
    ``_HOST_FOLDERS``, such as /proc, change all the time, so they count only inside the project.
    """
    is_top_level = len(path.parts) <= 2  # such as /data
    is_file_or_subfolder = os.path.isfile(path) or (not is_top_level and os.path.isdir(path))
    if not is_file_or_subfolder:
        return False
    contains_project = Path(project).is_relative_to(path)
    if contains_project:
        return False
    return path.is_relative_to(project) or not any(map(path.is_relative_to, _HOST_FOLDERS))


def variables_of(files: Sequence[str]) -> set[str]:
    """Return the shell variables on which the deployment of these Compose files (absolute paths) may depend.

    These are the variables that a file interpolates, as in ``${TAG}``, or passes on without a value. Included
    Compose files and environment files are searched too. The top-level ``secrets`` section is skipped.
    """
    scalars, env_files = _contents(files)
    names = set(_IMPLICIT)
    for keys, node in scalars:
        if keys[1:2] != ("secrets",):
            names.update(_INTERPOLATION.findall(node.value), _inherited(keys, node))
    for text in env_files:
        names.update(_INTERPOLATION.findall(text), _WITHOUT_VALUE.findall(text))
    return names - {""}  # an escaped dollar sign ($$) matches with an empty name


def private_values(files: Sequence[str], shell: Mapping[str, str]) -> list[str]:
    """Return the texts that Compose may quote in an error about these files, and that may be secrets.

    The files need not be valid, because Compose quotes the line that it cannot parse.
    """
    scalars, env_files = _contents(files)
    written = [node.value for keys, node in scalars if {"environment", "content"} & {*keys}]
    names = variables_of(files) - _IMPLICIT - {"PWD", "HOME"}
    names.update(node.value for keys, node in scalars if keys[1:2] == ("secrets",))
    lines = [line for text in (*env_files, *written) for line in text.splitlines()]
    values = [match[1] for line in lines if (match := _ASSIGNMENT.fullmatch(line))]
    texts = [*lines, *values, *(shell[name] for name in names if name in shell)]
    return [*texts, *(json.dumps(text, ensure_ascii=False)[1:-1] for text in texts)]  # also when escaped


def _contents(files: Sequence[str]) -> tuple[list[tuple[tuple[str, ...], yaml.ScalarNode]], list[str]]:
    """Return the scalars of Compose files and of those that they include, and their environment files.

    Each environment file is a text without comment lines. Unreadable ones are left out.
    """
    scalars, env_files, texts = [], set(), []
    pending = [(file, os.path.dirname(files[0])) for file in files]
    visited = set(map(os.path.realpath, files))
    while pending:
        file, base = pending.pop()
        env_files.add(os.path.join(base, ".env"))
        for keys, node in _scalars(file):
            scalars.append((keys, node))
            path = os.path.join(base, node.value)
            if keys[-1] not in _PATH_KEYS or keys[1:2] == ("secrets",) or not os.path.isfile(path):
                continue
            if "env_file" in keys:
                env_files.add(path)
            elif {"include", "extends"} & {*keys} and os.path.realpath(path) not in visited:
                visited.add(os.path.realpath(path))
                pending.append((path, os.path.dirname(path)))
    for path in filter(os.path.isfile, env_files):
        with suppress(OSError):
            texts.append(
                re.sub(r"(?m)^[ \t]*#.*", "", input_files.read_text(Path(path), MAX_INVENTORY_BYTES))
            )
    return scalars, texts


def _inherited(keys: tuple[str, ...], node: yaml.ScalarNode) -> list[str]:
    """Return the name of the variable that a Compose entry takes from the shell, as a list of 0 or 1 names.

    In ``environment`` and ``build.args``, an entry without a value gets the shell's value. It is written as
    ``- NAME`` in a list, or as ``NAME:`` in a mapping. ``keys`` is the path to the YAML scalar ``node``.
    """
    section_keys = tuple(key for key in keys if key != "<<")  # ignore YAML merge keys
    if node.tag.endswith(":null"):  # ``NAME:``, whose last key is the variable
        names = [section_keys[-1]]
        section_keys = section_keys[:-1]
    else:
        names = _WITHOUT_VALUE.findall(node.value)
    is_inheriting_section = any(section_keys[-len(section) :] == section for section in _INHERITING)
    return names if is_inheriting_section else []


def _scalars(file: str, skipped: Collection[str] = ()) -> Iterator[tuple[tuple[str, ...], yaml.ScalarNode]]:
    """Yield each scalar with the keys that lead to it, except those below a ``skipped`` key."""
    pending: list[tuple[tuple[str, ...], yaml.Node | None]] = []
    with suppress(OSError, yaml.YAMLError, yaml_size.TooLarge):  # Compose reports an invalid file
        text = input_files.read_text(Path(file), MAX_INVENTORY_BYTES)
        yaml_size.check(text)
        root_keys = ("",)  # not empty, so that every scalar has a last key
        pending.append((root_keys, yaml.compose(text, yaml.SafeLoader)))
    while pending:
        keys, node = pending.pop()
        if isinstance(node, yaml.ScalarNode):
            yield keys, node
        elif isinstance(node, yaml.SequenceNode):
            pending += [(keys, item) for item in node.value]
        elif isinstance(node, yaml.MappingNode):
            pending += [
                ((*keys, str(key_node.value)), value_node)
                for key_node, value_node in node.value
                if str(key_node.value) not in skipped
            ]
