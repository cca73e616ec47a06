"""Selects and packs the project files that a trial needs in its pod."""

from __future__ import annotations

import glob
import io
import os
import re
import tarfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from runner.campaigns.errors import SetupError
from runner.input_files import size_text
from runner.limits import MAX_DATA_BYTES
from runner.networks.description import NAME_END
from runner.scenario.files.referenced_files import members, references

if TYPE_CHECKING:
    from runner.scenario.model import Scenario


def select(scenario: Scenario) -> list[str]:
    """Return the project's files and folders that the scenario references. Raises SetupError.

    Anything else, such as an installed program, must be in the image.
    """
    roots = {_project_of(Path(os.path.abspath(folder))) for folder in (scenario.folder, scenario.home)}
    referenced = [*(reference.path for reference in references(scenario)), *_credential_files(scenario)]
    project_files = [path for path in referenced if any(_belongs_to(root, Path(path)) for root in roots)]
    sizes = {file: os.path.getsize(file) for path in project_files for file in members(path)}
    if sum(sizes.values()) > MAX_DATA_BYTES:
        raise SetupError(
            f"--in-cluster: the files of '{scenario.name}' exceed the upload limit of "
            f"{size_text(MAX_DATA_BYTES)}; the largest is {max(sizes, key=sizes.__getitem__)}: "
            "install it in the image, outside the project's folder"
        )
    return sorted({*sizes, *filter(os.path.isdir, project_files)})


def pack(scenario: Scenario) -> bytes:
    """Return a tar archive of the scenario's files, or no bytes if it has none. Raises SetupError."""
    paths = select(scenario)
    if not paths:
        return b""
    archive = io.BytesIO()
    try:
        with tarfile.open(fileobj=archive, mode="w", dereference=True) as tar:
            # Add the folders from which relative paths start, so that they exist in the pod even if empty.
            base_folders = [os.path.abspath(scenario.home), os.path.abspath(scenario.folder)]
            for path in (*base_folders, *paths):
                tar.add(path, recursive=False)
    except OSError as error:
        raise SetupError(f"--in-cluster: cannot upload {error.filename}: {error.strerror}") from None
    return archive.getvalue()


def _credential_files(scenario: Scenario) -> Iterator[str]:
    """Yield existing certificates and tokens. They are not inputs, so ``references`` omits them."""
    for path_template in _credential_paths(scenario.resolved):
        # A path with a per-node variable stands for the files of all nodes.
        pattern = re.sub(r"\$(name|index|offset)\b", "*", glob.escape(path_template)).replace(NAME_END, "")
        for match in glob.glob(pattern, root_dir=scenario.folder):
            if os.path.isfile(path := os.path.abspath(os.path.join(scenario.folder, match))):
                yield path


def _credential_paths(value: Any, key: str = "") -> Iterator[str]:
    """Yield the paths in ``{file: PATH}`` and ``tls`` mappings at any depth; ``key`` is the parent key."""
    if isinstance(value, Mapping):
        for name, inner in value.items():
            if not isinstance(inner, str):
                yield from _credential_paths(inner, name)
            elif value.keys() == {"file"} or (key == "tls" and name in ("ca", "cert", "key")):
                yield inner
    elif isinstance(value, list | tuple):
        for inner in value:
            yield from _credential_paths(inner)


def _project_of(folder: Path) -> Path:
    """Return the root of the project that contains a folder.

    That is the nearest Git work tree, else the working directory if it contains the folder, else the folder
    itself. ``/`` and the home directory do not count as enclosing projects.
    """
    ancestors = [path for path in (folder, *folder.parents) if path not in (Path("/"), Path.home())]
    fallback = Path.cwd() if Path.cwd() in ancestors else folder
    return next((path for path in ancestors if (path / ".git").exists()), fallback)


def _belongs_to(project: Path, path: Path) -> bool:
    """Return whether a path is in the project and outside virtual environments, which are not portable."""
    return path.is_relative_to(project) and not any((p / "pyvenv.cfg").exists() for p in path.parents)
