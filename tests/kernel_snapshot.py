"""Snapshots of kernel state, compared before and after a test to verify clean-up.

They use nft, tc, ip and plain files, never the code under test. Namespaces are captured completely.
Machine-wide objects (cgroups, mounts, loop devices) count only if their name contains ``marked``, because
other tests run concurrently.
"""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, fields
from pathlib import Path

Namespace = int | str
"""A network namespace: an open descriptor, or a path such as ``/proc/PID/ns/net``."""

_INSIDE = {
    "nft": ("nft", "-s", "list", "ruleset"),
    "qdiscs": ("tc", "qdisc", "show"),
    "links": ("ip", "addr", "show"),
}
_GROUPS = Path("/sys/fs/cgroup")
_TEST_INFRASTRUCTURE = re.compile(r"seatrial-(kubernetes|k8s|dockerd)[^/ ]*")
"""The cluster and the engine that other tests use at the same time."""


@dataclass(frozen=True)
class Snapshot:
    """The kernel state at one time: the lines of each part, by name."""

    namespaces: Mapping[str, str]
    """``NAME: nft``, ``NAME: qdiscs``, ``NAME: links``."""
    processes: Mapping[str, str]
    """``NAME: pid, started``: whether it is stopped, and its control groups."""
    groups: Mapping[str, str]
    """Folders of control groups."""
    mounts: Mapping[str, str]
    """Mount points of this process, with what is mounted there."""
    loops: Mapping[str, str]
    """Loop devices, with the file behind them."""


def snapshot(namespaces: Mapping[str, Namespace] | None = None, *, marked: str = "seatrial") -> Snapshot:
    """Capture the current kernel state. ``namespaces`` is keyed by names that the test chooses."""
    given = {name: _path(where) for name, where in (namespaces or {}).items()}
    inside = {
        f"{name}: {what}": _command_output(path, argv)
        for name, path in given.items()
        for what, argv in _INSIDE.items()
    }
    return Snapshot(inside, _processes(given), _groups(marked), _mounts(marked), _loops(marked))


def difference(before: Snapshot, after: Snapshot) -> list[str]:
    """Describe the differences between two snapshots, ignoring processes that started or exited."""
    found = []
    for part in fields(Snapshot):
        old, new = getattr(before, part.name), getattr(after, part.name)
        shared = old.keys() & new.keys()
        if part.name != "processes":
            found += [f"{part.name}: {key} is gone ({old[key]})" for key in old.keys() - shared]
            found += [f"{part.name}: {key} is new ({new[key]})" for key in new.keys() - shared]
        found += [
            f"{part.name}: {key} was {old[key]!r}, is {new[key]!r}" for key in shared if old[key] != new[key]
        ]
    return sorted(found)


def _path(where: Namespace) -> str:
    return f"/proc/{os.getpid()}/fd/{where}" if isinstance(where, int) else where


def _command_output(namespace: str, argv: tuple[str, ...]) -> str:
    done = subprocess.run(
        ["nsenter", f"--net={namespace}", *argv], capture_output=True, text=True, check=True
    )
    # The state of a link and of its addresses settles by itself some time after it was made.
    return re.sub(
        r" expires \w+| tentative\b| state [A-Z]+|(NO-CARRIER|M-DOWN),|,(LOWER_UP|M-DOWN)\b|\s+$",
        "",
        done.stdout,
        flags=re.MULTILINE,
    )


def _processes(namespaces: Mapping[str, str]) -> dict[str, str]:
    names = {os.stat(path).st_ino: name for name, path in namespaces.items()}
    found = {}
    for pid in filter(str.isdecimal, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            inode = os.stat(f"/proc/{pid}/ns/net").st_ino
            if inode in names:
                stat = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
                state = "stopped" if stat[0] in "Tt" else "running"
                groups = Path(f"/proc/{pid}/cgroup").read_text()
                found[f"{names[inode]}: {pid}, {stat[19]}"] = f"{state}\n{groups}"
    return found


def _groups(marked: str) -> dict[str, str]:
    """List only the cgroups of agents that this process started, since others run concurrently."""
    found = {}
    for folder, folders, _ in os.walk(_GROUPS):
        for one in folders:
            path = os.path.join(folder, one)
            if _is_marked(path, marked) and _is_own_cgroup(path):
                found[path] = ""
    return found


def _is_marked(text: str, marked: str) -> bool:
    return marked in _TEST_INFRASTRUCTURE.sub("", text)


_of_ours: set[str] = set()


def _is_own_cgroup(path: str) -> bool:
    """Whether a group is an agent's below this process, or was when it was seen before."""
    named = re.search(r"seatrial\.(\d+)-(\d+)", path)
    if named is None:
        return True
    if named[0] not in _of_ours:
        pid = int(named[1])
        while pid > 1 and pid != os.getpid():
            try:
                pid = int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])
            except OSError:
                return False
        if pid <= 1:
            return False
        _of_ours.add(named[0])
    return True


def _mounts(marked: str) -> dict[str, str]:
    found = {}
    for line in Path("/proc/self/mountinfo").read_text().splitlines():
        fields = line.split()
        if _is_marked(line, marked):
            found[fields[4]] = " ".join(fields[fields.index("-") + 1 :])
    return found


def _loops(marked: str) -> dict[str, str]:
    found = {}
    for device in Path("/sys/block").glob("loop*"):
        with contextlib.suppress(OSError):
            behind = (device / "loop" / "backing_file").read_text().strip()
            if _is_marked(behind, marked):
                found[device.name] = behind
    return found
