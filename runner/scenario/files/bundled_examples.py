"""Locate the example scenarios that ship with Seatrial, and copy them into a user's folder."""

from __future__ import annotations

import os
from pathlib import Path

from runner.scenario.problems import nearest_or_all

FOLDER = Path("scenarios")
"""Where examples are copied by default, so that the paths in the documentation apply."""
_PORTABLE = ("halves.yaml", "gossip.yaml", "local")
_COMPANIONS = {
    "etcd": ("known-bugs/install.sh",),
    "ethereum": ("geth",),
    "gates": ("devnet",),
    "known-bugs": ("avalanche", "etcd", "geth", "litecoin", "nats", "redis"),
    "docker": _PORTABLE,
    "kubernetes": _PORTABLE,
    "local": _PORTABLE,
}
"""Files and folders outside an example's own folder that it is used with."""
_GENERATED = {"__pycache__", "runs"}


class ExampleError(Exception):
    """An example cannot be found or copied. The message is for the user."""


def root() -> Path:
    """Return the folder of examples, in a wheel or else in the checkout. Raises ExampleError."""
    package = Path(__file__).resolve().parents[2]
    for folder in (package / "examples", package.parent / FOLDER):
        if (folder / "devnet").is_dir():
            return folder
    raise ExampleError("this installation has no example scenarios; reinstall Seatrial")


def names() -> list[str]:
    """Return the names of the examples. Raises ExampleError."""
    return sorted({file.parent.name for file in root().glob("*/*.yaml")})


def example_with(file: Path) -> str | None:
    """Return the name of the example that creates ``file`` when copied to the default folder, or None."""
    try:
        relative = file.relative_to(FOLDER)
        top_level = relative.parts[0]
        # The scenarios that work with several drivers (``_PORTABLE``) are copied with the example ``local``.
        name = "local" if top_level in _PORTABLE else top_level
        return name if name in names() and relative in _files(top_level) else None
    except ValueError, IndexError, ExampleError:  # the file is not inside the folder, or no examples exist
        return None


def copy(name: str, destination: Path) -> list[Path]:
    """Copy an example to ``destination/name``, with its companions beside it, and return the new files.

    Existing files are kept. Raises OSError, or ExampleError before writing anything if the name is unknown
    or one of the example's own files exists with other content.
    """
    if name not in names():
        raise ExampleError(f"unknown example '{name}'{nearest_or_all(name, names())}")
    for file in _files(name):
        target = destination / file
        if os.path.lexists(target) and not _same_content(root() / file, target):
            raise ExampleError(
                f"{target} already exists and differs from the example, so nothing was copied; "
                f"choose another folder: seatrial init --from {name} FOLDER"
            )
    files = {file for part in (name, *_COMPANIONS.get(name, ())) for file in _files(part)}
    new_files = sorted(file for file in files if not os.path.lexists(destination / file))
    for file in new_files:
        _copy_file(root() / file, destination / file)
    return [destination / file for file in new_files]


def _files(part: str) -> list[Path]:
    """Return the example files at or under ``part``, relative to the examples' root folder."""
    examples_root = root()
    files = (
        path.relative_to(examples_root)
        for path in (examples_root / part, *(examples_root / part).rglob("*"))
        if path.is_file()
    )
    return sorted(file for file in files if _GENERATED.isdisjoint(file.parts))


def _same_content(source: Path, target: Path) -> bool:
    same_size = target.is_file() and target.stat().st_size == source.stat().st_size
    return same_size and target.read_bytes() == source.read_bytes()


def _copy_file(source: Path, target: Path) -> None:
    """Copy a file, keeping only its executable bit: the copy must be writable in any case."""
    target.parent.mkdir(parents=True, exist_ok=True)
    is_executable = source.stat().st_mode & 0o100
    target.touch(0o777 if is_executable else 0o666, exist_ok=False)
    target.write_bytes(source.read_bytes())
