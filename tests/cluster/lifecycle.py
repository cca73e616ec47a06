"""The test cluster's life cycle: it runs while a process holds ``used()`` or after a manual start.

Users are tracked with file locks, so a killed test run leaves nothing behind.
"""

from __future__ import annotations

import base64
import contextlib
import fcntl
import json
import os
import shutil
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any

from tests.cluster import build, cgroups, images, layout
from tests.cluster.layout import Machine

USERS = layout.FOLDER / "users.lock"
"""Every user of the cluster holds a shared lock; the cluster locks it exclusively to shut down."""
ROOM = layout.FOLDER / "room.lock"
"""Held as long as the cluster's first process lives."""
START = layout.FOLDER / "start.lock"
CALM = layout.FOLDER / "calm.lock"
"""Tests that need all nodes intact share this lock; tests that cut power or links hold it exclusively."""
KEPT = layout.FOLDER / "kept"
VERSION = layout.FOLDER / "version"
"""Of the image that the nodes have."""
PROGRAMS = {
    "unshare": "util-linux",
    "ip": "iproute2",
    "nft": "nftables",
    "openssl": "openssl",
    "containerd": "containerd",
    "runc": "runc",
    "/usr/lib/cni/ptp": "containernetworking-plugins",
}
WITHIN_S = 180.0


class ClusterError(Exception):
    """A cluster operation failed."""


def unavailable_reason() -> str | None:
    """Return why no cluster can run here, or None."""
    if os.geteuid() != 0:
        return "a cluster of one's own needs root"
    for program, package in PROGRAMS.items():
        if shutil.which(program) is None:
            return f"{program} is not installed (Debian's package {package})"
    if not build.PROGRAM.exists() or not build.PAUSE.exists():
        return "Kubernetes is not built here yet: python -m tests.cluster build (once, about ten minutes)"
    return None


@contextlib.contextmanager
def used() -> Iterator[None]:
    """The cluster runs and is ready as long as this lasts. Raises ClusterError."""
    layout.FOLDER.mkdir(mode=0o700, exist_ok=True)
    if layout.FOLDER.stat().st_uid != os.geteuid():
        raise ClusterError(f"{layout.FOLDER} belongs to another user")
    with locked(USERS, fcntl.LOCK_SH):
        with locked(START, fcntl.LOCK_EX):
            # Without a kubeconfig it is beginning or ending: wait to see which.
            while (free := _take(ROOM)) is None and not layout.KUBECONFIG.exists():
                time.sleep(0.05)
            if free is not None:
                with free:
                    _start(free)
            wait_for(*filter(has_power, layout.MACHINES))
            if VERSION.read_text() != images.version():
                _renew_image()
        yield


def keep() -> None:
    """Start the cluster, and let it stay until ``release``. Raises ClusterError."""
    with used():
        KEPT.touch()


def release() -> bool:
    """Stop the cluster and restore this machine. Return False if the cluster is still in use."""
    KEPT.unlink(missing_ok=True)
    if not layout.FOLDER.exists():
        return True
    end = time.monotonic() + 2 * cgroups.TIMEOUT_S
    with locked(START, fcntl.LOCK_EX):
        while time.monotonic() < end:
            if (free := _take(ROOM)) is not None:
                with free:
                    sweep()
                return True
            time.sleep(0.1)
    return False


def sweep() -> None:
    """Remove the files and cgroups that a killed cluster left. The kernel has removed everything else."""
    cgroups.remove(layout.GROUP)
    for path in layout.FOLDER.iterdir():
        if path.suffix != ".lock" and path != layout.DISKS:
            shutil.rmtree(path) if path.is_dir() else path.unlink()


def close() -> IO[str] | None:
    """Block new users; None if the cluster is in use."""
    return None if KEPT.exists() else _take(USERS)


def _start(lock: IO[str]) -> None:
    """Begin the cluster's first process, which holds the lock from now on."""
    if why := unavailable_reason():
        raise ClusterError(why)
    sweep()
    for folder in (layout.LOGS, layout.PIDS, layout.IMAGES, layout.DISKS):
        folder.mkdir(exist_ok=True)
    images.write_pause(layout.IMAGES / "pause.tar")
    images.write_node(layout.IMAGES / "node.tar")
    VERSION.write_text(images.version())
    argv = ["setsid", "--fork", "unshare", "--mount", "--pid", "--fork", "--kill-child", "--"]
    with open(layout.LOGS / "room.log", "ab") as log:
        subprocess.run(
            [*argv, sys.executable, "-m", "tests.cluster.init_process"],
            cwd=Path(__file__).resolve().parents[2],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            pass_fds=[lock.fileno()],
            check=True,
        )


def _renew_image() -> None:
    """Another checkout started the cluster, or its code has changed since."""
    images.write_node(layout.IMAGES / "node.tar")
    take_in(layout.IMAGES / "node.tar")
    VERSION.write_text(images.version())


# -- nodes --


def has_power(machine: Machine) -> bool:
    """Whether it is to run."""
    return not _off(machine).exists()


def _off(machine: Machine) -> Path:
    return layout.FOLDER / f"{machine.name}.off"


def cut_power(machine: Machine) -> None:
    """Kill all processes of a host at once."""
    _off(machine).touch()
    pid = layout.PIDS / machine.name
    while pid.exists() and Path("/proc", pid.read_text()).exists():
        time.sleep(0.05)


def restore_power(machine: Machine) -> None:
    """Start a node again, and wait until it is ready. Raises ClusterError."""
    _off(machine).unlink(missing_ok=True)
    wait_for(machine)


def plug(machine: Machine, *, into: bool) -> None:
    """Connect a node with the switch, or pull its cable."""
    enter("room", ["ip", "-n", "switch", "link", "set", machine.name, "up" if into else "down"])


def take_in(archive: Path) -> None:
    """Give an image to all nodes, and to those that start later."""
    kept = layout.IMAGES / archive.name
    if archive != kept:
        shutil.copy(archive, kept)
    for machine in filter(has_power, layout.MACHINES):
        enter(machine.name, ["ctr", "--namespace", "k8s.io", "images", "import", str(kept)])


@contextmanager
def image_for_running_nodes() -> Iterator[IO[bytes]]:
    """Yield a file for an image archive, then load the image on the running nodes and delete the file.

    Parallel tests get different files. Starting nodes read only ``*.tar``, so they never wait for this one.
    """
    with tempfile.NamedTemporaryFile(dir=layout.IMAGES, suffix=".image") as file:
        yield file
        file.flush()
        with locked(CALM, fcntl.LOCK_SH):  # a host that is powered off would miss the image
            take_in(Path(file.name))


def enter(where: str, argv: Sequence[str]) -> str:
    """Run a command in a host, or in the ``room`` that contains all hosts, and return its output.

    Raises ClusterError.
    """
    pid = (layout.PIDS / where).read_text()
    done = subprocess.run(["nsenter", "-t", pid, "--all", *argv], capture_output=True, text=True, check=False)
    if done.returncode:
        raise ClusterError(f"{' '.join(argv)} in {where}: {done.stderr.strip()}")
    return done.stdout


# -- whether it is ready --


def wait_for(*machines: Machine) -> None:
    """Wait until the hosts are ready and respond. Raises ClusterError with the cluster's latest log lines."""
    end = time.monotonic() + WITHIN_S
    while not all(_is_ready(machine) for machine in machines):
        if (free := _take(ROOM)) is not None:
            free.close()
            raise ClusterError(f"the cluster ended:\n{_last('room')}")
        if time.monotonic() > end:
            raise ClusterError(f"the cluster is not ready after {WITHIN_S:.0f} s: see {layout.LOGS}")
        time.sleep(0.1)


def _is_ready(machine: Machine) -> bool:
    """Query the host itself too, since the API server may report a dead host as ready for a while."""
    path = f"/api/v1/nodes/{machine.name}"
    try:
        conditions = json.loads(_api_get(path))["status"]["conditions"]
        ready = any(one["type"] == "Ready" and one["status"] == "True" for one in conditions)
        return ready and _api_get(f"{path}/proxy/healthz") == b"ok"
    except OSError, KeyError:
        return False


def _authority(kubeconfig: dict[str, Any]) -> str:
    return base64.b64decode(kubeconfig["clusters"][0]["cluster"]["certificate-authority-data"]).decode()


def _api_get(path: str) -> bytes:
    given: dict[str, Any] = json.loads(layout.KUBECONFIG.read_text())
    token = given["users"][0]["user"]["token"]
    trusted = ssl.create_default_context(cadata=_authority(given))
    trusted.verify_flags &= ~ssl.VERIFY_X509_STRICT
    request = urllib.request.Request(layout.API + path, headers={"Authorization": f"Bearer {token}"})
    with urllib.request.urlopen(request, timeout=5, context=trusted) as response:
        body: bytes = response.read()
        return body


def _last(name: str) -> str:
    log = layout.LOGS / f"{name}.log"
    return "\n".join(log.read_text(errors="replace").splitlines()[-15:]) if log.exists() else ""


# -- locks --


@contextlib.contextmanager
def locked(path: Path, how: int) -> Iterator[None]:
    """Wait for a lock, and hold it as long as this lasts."""
    with open(path, "a") as file:
        fcntl.flock(file, how)
        yield


def _take(path: Path) -> IO[str] | None:
    """Take an exclusive lock, held until the file is closed; None if it is taken."""
    file = open(path, "a")  # noqa: SIM115 - the caller closes it
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        file.close()
        return None
    return file


def processes_of(uid: str) -> Iterator[int]:
    """The processes of a pod, as this machine counts them."""
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            groups = Path(f"/proc/{pid}/cgroup").read_text()
            if uid in groups or uid.replace("-", "_") in groups:
                yield int(pid)


def space_of(uid: str) -> str:
    """The network namespace of a pod, by any of its processes."""
    for pid in processes_of(uid):
        return f"/proc/{pid}/ns/net"
    raise AssertionError(f"no process of pod {uid}")
