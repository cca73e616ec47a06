"""The storage of a Compose deployment: per-trial copies of bind mounts, and wipes."""

from __future__ import annotations

import shutil
from collections.abc import Iterable
from pathlib import Path

from faults.agent import data_folder
from runner.networks.base import NetworkError
from runner.networks.deploy.backend import Replacement
from runner.networks.deploy.compose_model import Model, writable_mounts
from runner.networks.docker.engine import Container, DockerEngine, Mount

SYSTEM_FOLDERS = ("/dev", "/proc", "/sys", "/run", "/var/run", "/var/lib/docker", "/etc", "/lib")
"""Bind mounts from these folders give access to the host. They hold no node data and are not copied."""


class ComposeStorage:
    """The writable storage of one project. Copies of bind mounts are in the run directory."""

    def __init__(self, engine: DockerEngine, run: Path) -> None:
        self._engine, self._copies = engine, run / "data"

    def copy_bind_mounts(self, model: Model) -> None:
        """Point writable bind mounts at copies, so that trials share no data. Raises OSError."""
        services = model["services"].values()
        written = {Path(m["source"]) for service in services for m in writable_mounts(service, "bind")}
        copied = sorted(filter(_holds_data, written))
        for source in copied:
            if self._copies.is_relative_to(source.resolve()):
                raise NetworkError(f"the bind mount {source} contains the run directory: add ':ro' to it")
            _copy(source, self._copies / source.relative_to("/"))
        for mount in (m for service in services for m in service.get("volumes", ()) if m["type"] == "bind"):
            if any(map(Path(mount["source"]).is_relative_to, copied)):
                mount["source"] = f"{self._copies}{mount['source']}"

    def wipe(self, removed: Container, others: Iterable[Container]) -> Replacement:
        """Reset the storage of a removed container, unless other containers mount it. Raises OSError."""
        foreign = [Path(mount.source) for other in others for mount in other.mounts]
        wiped, shared = ["its container"], []
        for mount in removed.mounts:
            source = Path(mount.source)
            owned = bool(mount.volume) or source.is_relative_to(self._copies)
            if not mount.writable or not (owned or source.is_dir()):
                continue
            if not owned or any(
                source.is_relative_to(other) or other.is_relative_to(source) for other in foreign
            ):
                shared.append(mount.target)
            else:
                self._reset(mount)
                wiped.append(mount.target)
        if shared:
            return Replacement(
                None,
                f"{', '.join(shared)} is shared with another container or the host, and was not wiped",
            )
        return Replacement(True, f"{' and '.join(wiped)} replaced")

    def _reset(self, mount: Mount) -> None:
        if mount.volume:
            self._engine.ask("volume", "rm", "--force", mount.volume)
            return
        target = Path(mount.source)
        if target.is_dir():
            data_folder.wipe(mount.source)
        _copy("/" / target.relative_to(self._copies), target)


def _holds_data(source: Path) -> bool:
    special = source.exists() and not (source.is_dir() or source.is_file())
    return not special and not any(map(source.is_relative_to, SYSTEM_FOLDERS))


def _copy(source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    if source.is_file():
        shutil.copy2(source, target)
    elif source.is_dir():
        data_folder.copy(str(source), str(target))
    else:
        target.mkdir(exist_ok=True)
