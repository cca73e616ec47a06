"""Read-only node discovery. A node's ``find`` has one of these keys:

- ``pidfile``: a file that holds the ID of its process.
- ``cgroup``: its cgroup, as a folder or as a path below any hierarchy. Child cgroups are included.
- ``unit``: a systemd unit, which stands for its cgroup.
- ``command``: a regular expression that is searched for in command lines. Exactly one process tree must
  match.
- ``netns``: a network namespace, as a name below /run/netns or a path. It may have no processes.
- ``container``: a full container ID, or a name that Docker or Podman resolves.
- ``pod``: a pod's UID. Only its sandbox must be running.
"""

from __future__ import annotations

import contextlib
import os
import re
import signal
import subprocess
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Any, NamedTuple

from faults.agent.discovery import container_engines
from faults.agent.discovery.container_cgroups import CONTAINER, POD, cgroup_path, container_processes
from faults.agent.kernel.cgroup_pids import pids_in
from faults.agent.kernel.members import ExcludedProcesses, Member, all_processes, read

METHODS = ("pidfile", "cgroup", "unit", "command", "netns", CONTAINER, POD)
CONTAINER_METHODS = (CONTAINER, POD)
"""Discovery methods for which the cgroup, not the network namespace, defines a node's processes."""
_NETNS_FOLDER = "/run/netns"
_SYSTEMD = "/run/systemd/system"
_CGROUP_ROOT = "/sys/fs/cgroup"
_MAX_COMMAND_BYTES = 1 << 16
_MAX_PID_DIGITS = 9
_SEARCH_S = 2.0
"""CPU time limit for matching one regular expression against all command lines."""


class NotFound(LookupError):
    """The node is not on this host now. The message says what was searched for."""


class FoundProcesses(NamedTuple):
    """The result of discovering a node.

    It holds the main process (None if there is none), the network namespace path, the cgroup path if a cgroup
    identified the node, and a pod's sandbox, which does not count as a process of the node.
    """

    main: Member | None
    namespace: str
    group: str | None = None
    sandbox: Member | None = None


class Description(NamedTuple):
    """The protocol's ``find``: a discovery method and its argument."""

    way: str
    value: str


def read_description(raw: Mapping[str, Any]) -> Description:
    """Parse ``{"pidfile": path}``, or the same with another key of ``METHODS``. Raises ValueError."""
    if len(raw) != 1 or next(iter(raw)) not in METHODS:
        raise ValueError(
            f"node discovery needs exactly one of {', '.join(METHODS)}; got {sorted(raw) or 'nothing'}"
        )
    method, value = next(iter(raw.items()))
    if not isinstance(value, str) or not value or "\0" in value:
        raise ValueError(f"{method}: {value!r} is not a valid value for node discovery")
    if method == "command":
        try:
            re.compile(value)
        except re.error as problem:
            raise ValueError(f"command: {value!r} is not a valid regular expression: {problem}") from None
    return Description(method, value)


def find(what: Description, foreign: ExcludedProcesses) -> FoundProcesses:
    """Discover a node's processes with the method (``way``) and argument (``value``) in ``what``.

    ``foreign`` has the processes that never belong to a node. Raises NotFound, or ValueError if the
    description is invalid or ambiguous.
    """
    return _FINDERS[what.way](what.value, foreign)


def _find_by_pidfile(path: str, excluded: ExcludedProcesses) -> FoundProcesses:
    """Find the process whose ID is the first word of a pid file. Raises NotFound."""
    try:
        with open(path, encoding="ascii", errors="replace", opener=_open_nonblocking) as file:
            text = file.read(64).strip()
    except OSError as problem:
        raise NotFound(f"the pid file {path} cannot be read: {problem.strerror}") from None
    pid_text = text.split()[0] if text else ""
    if not pid_text.isdecimal() or len(pid_text) > _MAX_PID_DIGITS:
        raise NotFound(f"the pid file {path} contains no process ID")
    return _find_by_pid(int(pid_text), excluded, f"the pid file {path}")


def _open_nonblocking(path: str, flags: int) -> int:
    """Open with O_NONBLOCK, so that a FIFO without a writer reads as empty instead of blocking."""
    return os.open(path, flags | os.O_NONBLOCK | os.O_CLOEXEC)


def _find_by_pid(pid: int, excluded: ExcludedProcesses, named_by: str) -> FoundProcesses:
    """Return a running process as the node's main one. ``named_by`` is the pid's source, for errors."""
    member = read(pid, excluded)
    if member is None:
        raise NotFound(f"{named_by} names process {pid}, which is not running or belongs to Seatrial")
    return FoundProcesses(member, f"/proc/{pid}/ns/net")


def _find_by_command(pattern: str, excluded: ExcludedProcesses) -> FoundProcesses:
    """Find the one process whose command line matches, ignoring its matching descendants.

    Raises NotFound, or ValueError if several match or the matching takes too long.
    """
    processes = all_processes(excluded)
    regex = re.compile(pattern)
    command_lines = {pid: line for pid in processes if (line := command_line(pid))}
    try:
        with _cpu_time_limit(_SEARCH_S):
            matches = {pid for pid, line in command_lines.items() if regex.search(line)}
    except TimeoutError:
        raise ValueError(
            f"command: matching {pattern!r} takes more than {_SEARCH_S:g} s; simplify the pattern"
        ) from None
    roots = sorted(pid for pid in matches if not _has_ancestor(pid, matches, processes))
    if not roots:
        raise NotFound(f"no process has a command line that matches {pattern!r}")
    if len(roots) > 1:
        listing = ", ".join(f"{pid} ({processes[pid].comm})" for pid in roots[:8])
        raise ValueError(
            f"{pattern!r} matches {len(roots)} processes: {listing}; make the pattern match only one"
        )
    return FoundProcesses(processes[roots[0]], f"/proc/{roots[0]}/ns/net")


@contextlib.contextmanager
def _cpu_time_limit(seconds: float) -> Iterator[None]:
    """Raise TimeoutError in the block after ``seconds`` of CPU time. Main thread only."""

    def on_timeout(*_: object) -> None:
        raise TimeoutError

    previous_handler = signal.signal(signal.SIGVTALRM, on_timeout)
    signal.setitimer(signal.ITIMER_VIRTUAL, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        signal.signal(signal.SIGVTALRM, previous_handler)


def command_line(pid: int) -> str:
    """Return a process's arguments joined by spaces; empty if they are unavailable."""
    try:
        with open(f"/proc/{pid}/cmdline", "rb") as file:
            return file.read(_MAX_COMMAND_BYTES).rstrip(b"\0").replace(b"\0", b" ").decode(errors="replace")
    except OSError:
        return ""


def _has_ancestor(pid: int, candidates: set[int], processes: Mapping[int, Member]) -> bool:
    """Return whether the parent of a process, or any further ancestor, is among ``candidates``.

    ``processes`` maps PIDs to processes. It is not an atomic snapshot, so its parent links may form a cycle.
    """
    visited = {pid}
    while True:
        process = processes.get(pid)
        if process is None or process.parent in visited:
            return False
        pid = process.parent
        if pid in candidates:
            return True
        visited.add(pid)


def _find_by_netns(name: str, excluded: ExcludedProcesses) -> FoundProcesses:
    """Find a network namespace by its ``ip netns`` name or its path. It has no main process."""
    path = name if name.startswith("/") else os.path.join(_NETNS_FOLDER, name)
    if not name.startswith("/") and ("/" in name or name in (".", "..")):
        raise ValueError(f"netns: {name!r} is not a valid network namespace name")
    if not os.path.exists(path):
        raise NotFound(f"there is no network namespace {path}")
    return FoundProcesses(None, path)


def _find_by_cgroup(name: str, excluded: ExcludedProcesses) -> FoundProcesses:
    """Find a node by its cgroup, whose oldest process is taken as the main one."""
    folder = _group_folder(name)
    if folder is None:
        raise NotFound(f"there is no cgroup {name}")
    if os.path.ismount(folder):
        raise ValueError(
            f"cgroup: {name!r} is the root of a hierarchy and contains every process; specify the node's own"
            " cgroup"
        )
    members = [member for pid in pids_in(folder) if (member := read(pid, excluded))]
    if not members:
        raise NotFound(f"no process is in the cgroup {folder}")
    oldest = min(members, key=lambda process: (process.started, process.pid))
    return FoundProcesses(oldest, f"/proc/{oldest.pid}/ns/net", folder)


def _group_folder(name: str) -> str | None:
    """Resolve a cgroup, given as a full path or relative to any mounted hierarchy."""
    if name.startswith(_CGROUP_ROOT + "/"):
        candidates = [name]
    else:
        relative_path = name.strip("/")
        # cgroup v2 is mounted at the root, and each cgroup v1 hierarchy in a folder below it.
        mounts: list[str] = []
        if os.path.isdir(_CGROUP_ROOT):
            mounts = [_CGROUP_ROOT, *(entry.path for entry in os.scandir(_CGROUP_ROOT) if entry.is_dir())]
        candidates = [os.path.join(mount, relative_path) for mount in mounts if relative_path]
    for folder in candidates:
        if ".." not in folder.split("/") and os.path.exists(os.path.join(folder, "cgroup.procs")):
            return folder
    return None


def _find_container_or_pod(method: str, name: str, excluded: ExcludedProcesses) -> FoundProcesses:
    """Find a container by name or ID, or a pod by UID, through its cgroup. Raises NotFound."""
    identifier = name
    if method == CONTAINER and container_engines.is_name(name):
        try:
            identifier = container_engines.look_up(name).id
        except LookupError as problem:
            raise NotFound(str(problem)) from None
    folder = cgroup_path(method, identifier)
    if folder is None:
        raise NotFound(f"no {method} {name} runs on this host")
    return find_in(method, folder, excluded)


def find_in(way: str, folder: str, foreign: ExcludedProcesses) -> FoundProcesses:
    """Rediscover a container or pod from its known cgroup, ``folder``. Raises NotFound if that is empty.

    ``way`` is ``CONTAINER`` or ``POD``. The oldest process other than a pod's sandbox is the main one.
    """
    members, sandbox = container_processes(way, folder, foreign)
    if not members and not sandbox:
        raise NotFound(f"no process runs in the {way} of {folder}")
    main = members[0] if members else None
    netns_holder = sandbox or members[0]
    return FoundProcesses(main, f"/proc/{netns_holder.pid}/ns/net", folder, sandbox)


def _find_by_unit(name: str, excluded: ExcludedProcesses) -> FoundProcesses:
    """Find a node by the cgroup of its systemd unit. Raises NotFound."""
    if not os.path.isdir(_SYSTEMD):
        raise NotFound(f"the unit {name} cannot be looked up: systemd is not running on this host")
    try:
        result = subprocess.run(
            ["systemctl", "show", "--property=ControlGroup", "--value", "--", name],
            capture_output=True,
            text=True,
            timeout=5,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as problem:
        raise NotFound(f"the unit {name} cannot be looked up: {problem}") from None
    group = result.stdout.strip()
    if not group:
        raise NotFound(
            f"the systemd unit {name} is not running: {result.stderr.strip() or 'it has no cgroup'}"
        )
    return _find_by_cgroup(group, excluded)


_FINDERS: Mapping[str, Callable[[str, ExcludedProcesses], FoundProcesses]] = {
    "pidfile": _find_by_pidfile,
    "command": _find_by_command,
    "netns": _find_by_netns,
    "cgroup": _find_by_cgroup,
    "unit": _find_by_unit,
    CONTAINER: partial(_find_container_or_pod, CONTAINER),
    POD: partial(_find_container_or_pod, POD),
}
