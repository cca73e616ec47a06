"""A private Docker engine for tests, with its own folders, socket, network namespace and mounts.

The machine's own engine, firewall rules and interfaces are never touched. All test processes share the engine
and hold a lock on one file. This module, run as a program, waits until no process holds the lock and then
removes the engine and its containers.
"""

from __future__ import annotations

import atexit
import contextlib
import fcntl
import functools
import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping
from pathlib import Path
from typing import IO

import pytest

from tests.conformance.packet_probes import Spot

ROOT = Path(__file__).resolve().parents[1]
IMAGE = "localhost/seatrial:1"
START_WITHIN_S = 60.0
GROUP = "seatrial-dockerd"
REMAPPED = "-remapped"
"""The end of the folder's name of an engine with ``userns-remap``."""


class Engine:
    """An engine that runs and has the image ``IMAGE``; ``host`` is what ``docker -H`` takes."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.host = f"unix://{folder}/socket"

    def docker(self, *arguments: str, check: bool = True, stdin: IO[bytes] | None = None) -> str:
        """Run a Docker command and return its output."""
        argv = ["docker", "-H", self.host, *arguments]
        done = subprocess.run(
            argv, capture_output=True, text=True, timeout=90, stdin=stdin or subprocess.DEVNULL
        )
        assert not check or done.returncode == 0, f"docker {' '.join(arguments)}: {done.stderr}"
        return done.stdout.strip()

    def spots(self, containers: Mapping[str, str]) -> dict[str, Spot]:
        """Return the locations of nodes, given as node → container.

        A stopped node has PID 0 and no address.
        """
        form = "{{.State.Pid}} {{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
        output = self.docker("inspect", "--format", form, *containers.values()).splitlines()
        found = (line.partition(" ") for line in output)
        return {n: Spot(f"/proc/{pid}/ns/net", ip) for n, (pid, _, ip) in zip(containers, found, strict=True)}


@functools.cache
def engine(*, remapped: bool = False) -> Engine:
    """Return the shared Docker engine, starting it on first use; skip the test if it cannot run.

    ``remapped`` selects a second engine with ``userns-remap``.
    """
    if os.geteuid():
        pytest.skip("needs root")
    for program, package in {"dockerd": "docker.io", "docker": "docker.io", "ip": "iproute2"}.items():
        if shutil.which(program) is None:
            pytest.skip(f"{program} is missing (Debian: {package})")
    key = hashlib.sha256(str(ROOT).encode()).hexdigest()[:8]
    folder = Path(tempfile.gettempdir()) / f"seatrial-dockerd-{key}{REMAPPED if remapped else ''}"
    lock = _share(folder.with_suffix(".lock"))
    found = Engine(folder)
    try:
        fcntl.lockf(lock, fcntl.LOCK_EX)  # independent of the shared lock; its holder starts the engine
        if not ((folder / "ready").exists() and (folder / "socket").exists()):  # a teardown may have failed
            _start(found, folder.with_suffix(".lock"))
        fcntl.lockf(lock, fcntl.LOCK_UN)
    except BaseException:
        os.close(lock)
        raise
    atexit.register(os.close, lock)
    return found


def _share(path: Path) -> int:
    """Hold the lock that keeps the engine alive; while one engine is being ended this waits."""
    while True:
        lock = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        fcntl.flock(lock, fcntl.LOCK_SH)
        with contextlib.suppress(FileNotFoundError):
            if os.fstat(lock).st_ino == os.stat(path).st_ino:
                return lock
        os.close(lock)


def _start(found: Engine, lock: Path) -> None:
    shutil.rmtree(found.folder, ignore_errors=True)
    found.folder.mkdir(mode=0o711)  # a remapped root has to get through
    apart = ["unshare", "--net", "--mount", "--propagation", "slave"]
    with open(found.folder / "log", "wb") as log:
        supervisor = subprocess.Popen(
            [*apart, sys.executable, __file__, str(found.folder), str(lock)],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
            cwd="/",
        )
    until = time.monotonic() + START_WITHIN_S
    while not found.docker("info", "--format", "{{.ServerVersion}}", check=False):
        if supervisor.poll() is not None or time.monotonic() > until:
            last = (found.folder / "log").read_text(errors="replace").strip().splitlines()[-1:]
            pytest.skip(f"dockerd does not run here: {' '.join(last)[-300:]}")
        time.sleep(0.1)
    with tempfile.TemporaryFile() as image:
        argv = [sys.executable, "-m", "runner.devnet.image", "--name", IMAGE]
        subprocess.run(argv, stdout=image, check=True, cwd=ROOT)
        image.seek(0)
        found.docker("load", stdin=image)
    (found.folder / "ready").touch()


def keep(folder: Path, lock: Path) -> None:
    """Run the engine until no process holds the lock, then remove all its state."""
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    path_options = [
        "--data-root",
        f"{folder}/data",
        "--exec-root",
        f"{folder}/exec",
        "--pidfile",
        f"{folder}/pid",
    ]
    group = f"/{GROUP}-{os.getpid()}"
    options = [
        *path_options,
        "--cgroup-parent",
        group,
        *(_remap(folder) if folder.name.endswith(REMAPPED) else ()),
    ]
    engine = subprocess.Popen(["dockerd", *options, "-H", f"unix://{folder}/socket"])
    with open(lock, "rb") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        docker = Engine(folder).docker
        if containers := docker("ps", "--all", "--quiet", check=False).split():
            docker("rm", "--force", *containers, check=False)
        engine.terminate()
        engine.wait()
        # No recursive glob: it fails if another engine removes its cgroup at the same time.
        for hierarchy in ("", *os.listdir("/sys/fs/cgroup")):
            with contextlib.suppress(OSError):
                os.rmdir(f"/sys/fs/cgroup/{hierarchy}{group}")
        mounts = [line.split()[4] for line in Path("/proc/self/mountinfo").read_text().splitlines()]
        if own_mounts := [m for m in reversed(mounts) if m.startswith(f"{folder}/")]:
            subprocess.run(["umount", "--lazy", *own_mounts], check=False)
        shutil.rmtree(folder, ignore_errors=True)
        lock.unlink()


def _remap(folder: Path) -> list[str]:
    """Map the containers' root to unused user IDs, visible only to this process and its children."""
    (folder / "sub").write_text("nobody:300000:65536\n")
    for file in ("/etc/subuid", "/etc/subgid"):
        subprocess.run(["mount", "--bind", f"{folder}/sub", file], check=True)
    return ["--userns-remap", "nobody:nogroup"]


if __name__ == "__main__":
    keep(Path(sys.argv[1]), Path(sys.argv[2]))
