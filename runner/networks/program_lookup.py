"""Locates node executables on this machine and reports missing ones.

The search covers PATH, then the cache of programs built for scenarios. The module has no third-party imports
at run time, so build scripts can use it before dependencies are installed.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from runner.networks.description import Network


def cache_directory() -> Path:
    """Return the cache of programs built for scenarios; ``SEATRIAL_PROGRAMS`` overrides it."""
    configured = os.environ.get("SEATRIAL_PROGRAMS")
    cache = os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
    return Path(configured) if configured else Path(cache) / "seatrial" / "programs"


def path() -> str:
    """Return the PATH of nodes and set-up commands.

    Debian installs servers such as nats-server in /usr/sbin, which an ordinary user's PATH omits.
    """
    return os.pathsep.join([os.environ.get("PATH", os.defpath), str(cache_directory()), "/usr/sbin"])


def missing(network: Network, folder: Path) -> list[str]:
    """Return one message per program that is known to be required but is not installed.

    Relative paths are resolved against ``folder``.
    """
    # The network's ``needs`` setting maps programs to installation hints.
    messages, needs = [], network.place.get("needs", {})
    for program, install_hint in needs.items():
        if not _exists(program, folder):
            messages.append(f"'{program}' is not installed; to install it: {install_hint}")
    for program, purpose in _initial_programs(network):
        if program not in needs and shutil.which(program, path=path()) is None:
            hint = "; make each argument an item of the list" if " " in program else ""
            messages.append(f"'{program}' was not found in PATH, but {purpose}{hint}")
    return messages


def missing_candidates(network: Network, versions: Mapping[str, str], folder: Path) -> Iterator[str]:
    """Yield a message for each local group whose program in ``versions`` neither exists nor may be set up.

    ``missing`` reports the programs in ``needs``, with their installation hints.
    """
    if network.driver != "local" or network.setup:
        return
    needs = network.place.get("needs", {})
    for group in (group for group in network.groups if group.name in versions):
        version = group.versions[name := versions[group.name]]
        is_known = version.run and "$" not in version.run[0] and "PATH" not in {*group.env, *version.env}
        if is_known and version.run[0] not in needs and not _exists(version.run[0], folder):
            yield (
                f"version '{name}' of '{group.name}' runs '{version.run[0]}', which was not found; "
                "build it, or correct its name"
            )


def _exists(program: str, folder: Path) -> bool:
    return (folder / program).exists() if "/" in program else bool(shutil.which(program, path=path()))


def _initial_programs(network: Network) -> Iterator[tuple[str, str]]:
    """Yield (name, purpose) for programs that run before any command could install them.

    Only bare names are included, because a path may refer to the output of a set-up step.
    """
    setup_programs = [step.run[0] for step in network.setup if step.run]
    # Any set-up command may install programs, so only the first one is certain to be needed already.
    if setup_programs:
        needed = [(setup_programs[0], "the first set-up step runs it")]
    else:
        needed = [
            (group.run[0], f"{group.members[0]} runs it")
            for group in network.groups
            if group.run and "PATH" not in group.env
        ]
    for program, purpose in dict(needed).items():  # each program only once
        if "/" not in program and "$" not in program:
            yield program, purpose
