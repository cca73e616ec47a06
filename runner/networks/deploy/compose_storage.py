"""The storage of a Compose deployment: per-trial copies of bind mounts, and wipes."""

from __future__ import annotations

import inspect
import json
import os
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from faults.agent.disks import data_folder
from runner.networks.base import NetworkError
from runner.networks.deploy.backend import LABEL, Replacement
from runner.networks.deploy.compose_model import Model, host_path, writable_mounts
from runner.networks.docker.engine import Container, DockerEngine, Mount

_HOST_SETTINGS = (
    "localtime", "timezone", "hosts", "hostname", "resolv.conf", "machine-id", "os-release",
    "passwd", "group", "ssl", "pki",
)  # fmt: skip
SYSTEM_FOLDERS = (
    "/dev", "/proc", "/sys", "/run", "/var/run", "/var/lib/docker", "/lib",
    *(f"/etc/{name}" for name in _HOST_SETTINGS),
)  # fmt: skip
"""Bind mounts from these paths, and of /etc itself, give access to the host. They are not copied."""
SUFFIX = ".mounts"
COPY_WITHIN_S = 3600.0
_CALL = "import json, sys\nname, paths, options = json.loads(sys.argv[1])\nglobals()[name](*paths, **options)"


class MountCopies:
    """The folder of a deployment's copies. They may hold keys, so only the runner's user can enter it.

    With ``image``, which needs python3, a container handles the files: an unprivileged runner can neither
    keep their owners nor delete what a node wrote. Methods raise OSError or NetworkError.
    """

    def __init__(self, engine: DockerEngine, folder: Path, image: str = "") -> None:
        self._engine, self.folder, self._image = engine, folder, image

    def of(self, source: Path) -> Path:
        """Return the path of a file's or folder's copy."""
        return self.folder / source.relative_to("/")

    def copy(self, source: Path, skip: Sequence[Path]) -> None:
        """Copy a file or folder without the folders ``skip``. A missing source becomes an empty folder."""
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        # If a container makes the copy, it must mount the source.
        mounted = [source] if source.exists() else []
        self._call("clone", paths=[source, self.of(source)], sources=mounted, skip=list(map(str, skip)))

    def clear(self, copy: Path) -> None:
        """Delete the content of a folder."""
        self._call("wipe", paths=[copy], sources=[])

    def remove(self) -> None:
        """Delete all copies. Idempotent."""
        if self.folder.is_dir():
            self.clear(self.folder)
            self.folder.rmdir()

    def _call(self, function: str, paths: Sequence[Path], sources: Sequence[Path], **options: Any) -> None:
        """Call a function of the ``data_folder`` module, in a container if ``image`` is set.

        The function receives ``paths`` and ``options``. The container runs the module's source code as root,
        and mounts ``sources`` read-only.
        """
        if not self._image:
            getattr(data_folder, function)(*map(str, paths), **options)
            return
        mounts = [*(f"{source}:{source}:ro" for source in sources), f"{self.folder}:{self.folder}"]
        as_host_root = ("--userns=host", "--user=0", "--security-opt=label=disable")
        # ``_CALL`` makes the function call that the script's JSON argument describes.
        script = inspect.getsource(data_folder) + _CALL
        self._engine.run(
            "run",
            "--rm",
            "--network=none",
            *as_host_root,
            f"--label={LABEL}={self.folder.stem}",
            *(f"--volume={mount}" for mount in mounts),
            "--entrypoint=python3",
            self._image,
            "-c",
            script,
            json.dumps([function, list(map(str, paths)), options]),
            within_s=COPY_WITHIN_S,
        )


class ComposeStorage:
    """The writable storage of one project. Copies of bind mounts are in ``copies``, or else in ``run``."""

    def __init__(self, engine: DockerEngine, run: Path, *, copies: MountCopies | None = None) -> None:
        self._engine, self._copies = engine, copies or MountCopies(engine, run / "data")
        self._skipped = (run, self._copies.folder.parent)
        """Seatrial's own output, which a mount of the whole project may contain."""

    def copy_bind_mounts(self, model: Model) -> None:
        """Point writable bind mounts at copies, so that trials share no data. Raises OSError."""
        services = model["services"].values()
        writable_binds = [bind for service in services for bind in writable_mounts(service, "bind")]
        # Resolved, because the copy of a symbolic link would lead back to the original.
        sources = sorted(
            {host_path(bind).resolve() for bind in writable_binds if holds_data(host_path(bind))}
        )
        # A source inside another source is covered by that one's copy.
        outermost = [path for path in sources if not any(parent in sources for parent in path.parents)]
        for source in outermost:
            self._copies.copy(source, self._skipped)
        # Redirect read-only mounts too if their source was copied, so that they see the trial's writes.
        for service in services:
            for mount in service.get("volumes", ()):
                if mount["type"] == "bind":
                    self._redirect_to_copy(mount, copied_sources=outermost)

    def _redirect_to_copy(self, mount: Model, copied_sources: Sequence[Path]) -> None:
        """Change a Compose bind mount to use the trial's copy, if it is within one of ``copied_sources``."""
        source = host_path(mount).resolve()
        if any(map(source.is_relative_to, copied_sources)):
            # Compose reads ``$$`` as a literal dollar sign.
            mount["source"] = str(self._copies.of(source)).replace("$", "$$")
        if source in copied_sources and not mount.get("bind", {}).get("selinux"):
            # An engine that cannot see the copy must fail, instead of mounting an empty folder.
            mount["bind"] = {**mount.get("bind", {}), "create_host_path": False}

    def wipe(self, removed: Container, others: Iterable[Container]) -> Replacement:
        """Wipe the writable mounts of a removed container, and report whether all its data is gone.

        A mount is left alone if it belongs to the host, or if a container in ``others`` uses it. The result's
        ``wiped`` is then None, because the node may still have data there. Raises OSError.
        """
        other_sources = [Path(mount.source) for other in others for mount in other.mounts]
        wiped = ["its container"]  # for the message: the container's own files are always gone
        shared = []
        for mount in removed.mounts:
            source = Path(mount.source)
            # The deployment owns its volumes and its copies of bind mounts. Other paths are the host's.
            is_owned = bool(mount.volume) or source.is_relative_to(self._copies.folder)
            if not mount.writable:
                continue
            if not is_owned and not source.is_dir():  # a host's file or socket is not a data directory
                continue
            if not is_owned or _overlaps_any(source, other_sources):
                shared.append(mount.target)
            else:
                self._reset(mount)
                wiped.append(mount.target)
        if shared:
            return Replacement(
                wiped=None,
                why=f"{', '.join(shared)} is shared with another container or the host, and was not wiped",
            )
        return Replacement(wiped=True, why=f"{' and '.join(wiped)} replaced")

    def _reset(self, mount: Mount) -> None:
        """Wipe a node's mount: delete a volume, or restore a bind mount's copy from its original."""
        if mount.volume:
            self._engine.run("volume", "rm", "--force", mount.volume)
            return
        copy = Path(mount.source)
        if not copy.resolve().is_relative_to(self._copies.folder.resolve()):
            raise NetworkError(f"{mount.target} was replaced by a link that leads out of the deployment")
        # A copy's path below the copies' folder is its original's absolute path.
        original = "/" / copy.relative_to(self._copies.folder)
        if os.path.isdir(copy):
            self._copies.clear(copy)
        self._copies.copy(original, self._skipped)


def holds_data(source: Path) -> bool:
    """Return whether a bind mount's source is an ordinary file or folder, or does not exist yet."""
    special = os.path.exists(source) and not (os.path.isdir(source) or os.path.isfile(source))
    return not special and source != Path("/etc") and not any(map(source.is_relative_to, SYSTEM_FOLDERS))


def _overlaps_any(path: Path, others: Iterable[Path]) -> bool:
    """Return whether a path equals, contains or lies inside one of the other paths."""
    return any(path.is_relative_to(other) or other.is_relative_to(path) for other in others)
