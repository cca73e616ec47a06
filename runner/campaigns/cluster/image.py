"""Builds a container image of Seatrial, for ``run --in-cluster`` without a registry.

``python -m runner.campaigns.cluster.image | docker load`` creates ``localhost/seatrial-runner:1``. It
contains the devnet image (``runner.devnet.image``) plus this installation and its dependencies.
Arguments name further programs to include, such as ``kubectl`` and ``helm``.
"""

from __future__ import annotations

import re
import shutil
import sys
import tarfile
from collections.abc import Sequence
from importlib import metadata
from pathlib import Path
from typing import IO

import runner
from runner.devnet import image

NAME = "localhost/seatrial-runner:1"
EXTRA = "kubernetes"
EXCLUDED = {"numpy"}
"""Saves 70 MB; rustworkx needs numpy only for matrices, which Seatrial does not use."""


def distributions() -> dict[str, metadata.Distribution]:
    """Return the installed transitive dependencies of ``seatrial[kubernetes]``."""
    distributions: dict[str, metadata.Distribution] = {}
    # A requirement with the marker ``extra == 'NAME'`` belongs to an optional extra.
    pending = [
        requirement
        for requirement in metadata.requires("seatrial") or ()
        if "extra ==" not in requirement or f"'{EXTRA}'" in requirement
    ]
    while pending:
        name = re.split(r"[^\w.-]", pending.pop())[0]  # without extras, version and markers
        try:
            distribution = metadata.distribution(name)
        except metadata.PackageNotFoundError:
            continue  # required only on another platform or Python version
        if distribution.name not in distributions and distribution.name not in EXCLUDED:
            distributions[distribution.name] = distribution
            pending += [
                requirement for requirement in distribution.requires or () if "extra ==" not in requirement
            ]
    return distributions


def contents(programs: Sequence[str] = ()) -> dict[str, Path]:
    """Map each path in the container image to the local file that provides it.

    The image has Seatrial's Python code with its dependencies, a shell, and the extra ``programs``.
    """
    code = {
        f"{image.CODE}/{import_path}": path for import_path, path in _python_files().items() if path.is_file()
    }
    tools = {f"/usr/local/bin/{Path(name).name}": Path(shutil.which(name) or name) for name in programs}
    tools["/bin/sh"] = Path("/bin/sh")
    # Add the shared libraries that the programs and the extension modules link to.
    extension_modules = [path for path in code.values() if ".so" in path.suffixes]
    libraries = image.linked([*tools.values(), *extension_modules])
    return code | tools | {str(library): library for library in libraries}


def _python_files() -> dict[str, Path]:
    """Return the files of Seatrial and its dependencies, keyed by their path below the import root."""
    source_root = Path(runner.__file__).resolve().parents[1]
    files: dict[str, Path] = {}
    for package in ("runner", "faults", "seatrial"):
        for path in sorted((source_root / package).rglob("*")):
            if path.is_file() and path.suffix != ".pyc":
                files[str(path.relative_to(source_root))] = path
    for distribution in distributions().values():
        for file in distribution.files or ():
            # A path with ".." lies outside the import root, as a console script does.
            if ".." not in file.parts and file.suffix != ".pyc":
                files[str(file)] = Path(str(file.locate()))
    return files


def write_layer(file: IO[bytes], programs: Sequence[str] = ()) -> None:
    """Write the root file system as a tar archive, including Seatrial and the extra ``programs``."""
    # Start with the devnet's image, which has the Python interpreter, and append the files that it lacks.
    image.write_layer(file)
    file.seek(0)
    with tarfile.open(fileobj=file, mode="a", format=tarfile.GNU_FORMAT) as tar:
        existing = set(tar.getnames())
        for archive_path, path in contents(programs).items():
            if archive_path.lstrip("/") not in existing:
                tar.add(path.resolve(), archive_path.lstrip("/"))
    file.seek(0, 2)  # to the end of the file


if __name__ == "__main__":
    if sys.stdout.isatty():
        sys.exit("cannot write a binary image to a terminal: pipe it to 'docker load' or redirect it")
    for absent in (name for name in sys.argv[1:] if not shutil.which(name)):
        sys.exit(f"'{absent}' was not found in PATH")
    image.write_image(sys.stdout.buffer, NAME, fill=lambda file: write_layer(file, sys.argv[1:]))
