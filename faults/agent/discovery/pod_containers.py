"""Attribution of a pod's processes to its containers, without the Kubernetes API."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from faults.agent.kernel.members import Member

_ID = re.compile(r"pod[0-9a-f_-]{32,36}.*?([0-9a-f]{64})")
_TERMINATION_LOG = re.compile(r"/containers/([a-z0-9-]+)/[0-9a-f]{8} ")
"""The kubelet mounts this file into every container, and its path on the host has the container's name."""
_MAX_EXITED = 256
"""The number of exited processes to remember: a fault reports a container after it has killed the process."""


class PodContainer(NamedTuple):
    """A container's name and runtime ID. Each is empty if the host does not reveal it."""

    name: str
    id: str


class PodContainers:
    """The container of each process that was seen in a pod."""

    def __init__(self) -> None:
        self._processes: dict[int, tuple[int, PodContainer]] = {}
        """PID → the process's start time and its container."""
        self._names: dict[str, str] = {}
        """Container ID → the container's name."""
        self._reported: set[PodContainer] = set()
        """The containers that ``take_unreported`` has already returned."""

    def record(self, members: Sequence[Member]) -> None:
        """Identify the containers of new processes."""
        # Exited processes are remembered for a while. Forget the oldest ones once there are too many.
        if len(self._processes) > len(members) + _MAX_EXITED:
            alive = {member.pid for member in members}
            for pid in [pid for pid in self._processes if pid not in alive][: _MAX_EXITED // 2]:
                del self._processes[pid]
        for member in members:
            # A different start time means that the process is new, even if its pid is known.
            recorded_start, _ = self._processes.get(member.pid, (None, None))
            if recorded_start != member.started:
                self._processes.pop(member.pid, None)
                if container := self._identify(member.pid):
                    self._processes[member.pid] = member.started, container

    def is_in(self, pid: int, name: str) -> bool:
        """Check whether a process is in this container, or in one whose name is unknown."""
        if pid not in self._processes:
            return False
        _, container = self._processes[pid]
        return container.name in (name, "")

    def id_of(self, name: str, members: Sequence[Member]) -> str | None:
        """Return the ID of the container with this name, if one of these processes is in it."""
        self.record(members)
        found = (self._processes[member.pid][1] for member in members if member.pid in self._processes)
        return next((container_id for its_name, container_id in found if its_name == name), None)

    def take_unreported(self, pids: Iterable[int]) -> set[PodContainer]:
        """Return the containers of these processes that no earlier call has returned."""
        records = (self._processes[pid] for pid in pids if pid in self._processes)
        containers = {container for _started, container in records} - self._reported
        self._reported |= containers
        return containers

    def _identify(self, pid: int) -> PodContainer | None:
        """Return a process's container, or None if the process is exiting.

        The ID is in its cgroup path, and the name in the path of the termination log that the kubelet mounts.
        """
        try:
            container_id = _first_match(_ID, f"/proc/{pid}/cgroup")
            name = self._names.get(container_id) or _first_match(_TERMINATION_LOG, f"/proc/{pid}/mountinfo")
        except OSError:
            return None
        if container_id:
            self._names[container_id] = name
        return PodContainer(name, container_id)


def _first_match(pattern: re.Pattern[str], path: str) -> str:
    """Return the first group of a pattern's first match in a file; empty if there is none."""
    with open(path, encoding="utf-8", errors="replace") as file:
        match = pattern.search(file.read())
    return match[1] if match else ""
