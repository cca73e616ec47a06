"""The queue of operations on each node's data directory.

An operation can take seconds, so it runs in a child process. The node does not start until it has finished.

The ``disk`` of a local node's ``down`` status lists operations as ``{"do", "files", "count", "seed"}``.
``do`` is ``power_loss``, which needs a ``slow`` disk, or ``backup``, ``restore``, ``truncate`` or ``flip``.
Each runs once, when it has appeared in the state and the node's processes are gone. A ``storage`` event
reports its outcome, in which ``verified`` is null if the fault may have missed the node's data.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any, NamedTuple

from faults.agent.disks.volumes import Volumes
from faults.agent.event_loop import Loop
from faults.agent.kernel.spawn import result_of
from faults.agent.node_state import Emit, Node
from faults.agent.storage.disk_wipe import misplaced_data
from faults.agent.storage.power import cut_power
from faults.agent.storage.unpowered_links import UnpoweredLinks

Operation = Mapping[str, Any]

POWER_LOSS = "power_loss"
_ORDER = (POWER_LOSS, "backup", "restore", "truncate", "flip")
"""All operations, in the order in which simultaneous ones are performed."""


class _Job(NamedTuple):
    pid: int
    pipe: int
    what: str
    doubt: tuple[bool | None, str] | None
    waiting: list[Callable[[], None]]


def check_operations(node: Node, operations: Iterable[Operation]) -> None:
    """Raise ValueError or KeyError unless the operations can be performed on this node."""
    for operation in operations:
        if operation["do"] not in _ORDER:
            raise ValueError(f"unknown disk operation {operation['do']!r}")
        if operation["do"] in ("truncate", "flip") and not (
            isinstance(operation["count"], int) and operation["count"] > 0
        ):
            raise ValueError(f"'count' must be a positive integer, not {operation['count']!r}")
        if node.location.is_discovered or not node.spec.data:
            raise ValueError(f"{node.name} has no data folder that this run created")
        if operation["do"] == POWER_LOSS and not _can_lose_power(node):
            raise ValueError(f"{node.name} cannot lose power: its data folder is not on a loop device")


def _can_lose_power(node: Node) -> bool:
    # A ``slow`` disk is ext4 on a loop device, as opposed to a tmpfs.
    return not node.location.is_discovered and bool((node.spec.disk or {}).get("slow"))


class DiskOperations:
    """Performs disk operations and reports each outcome in a ``storage`` event."""

    def __init__(self, loop: Loop, emit: Emit, volumes: Volumes) -> None:
        self._loop = loop
        self._emit = emit
        self._volumes = volumes
        self._requested: dict[str, list[Operation]] = {}
        self._jobs: dict[str, _Job] = {}
        self._links = UnpoweredLinks()

    def request(self, node: Node, operations: Iterable[Operation]) -> None:
        """Store operations until the node's processes are gone. A power loss silences the node at once."""
        for operation in operations:
            if operation["do"] == POWER_LOSS:
                self._links.silence(node)
            self._requested.setdefault(node.name, []).append(operation)

    def power_on(self, node: Node) -> None:
        """Connect a node that is about to start, if it has lost power."""
        if _can_lose_power(node):
            self._links.prepare(node)
            if problem := self._links.restore(node):
                self._emit("storage", node=node.name, what=POWER_LOSS, verified=None, why=problem)

    def perform(self, node: Node) -> None:
        """Begin the requested operations. The node must have no processes."""
        for operation in sorted(
            self._requested.pop(node.name, ()), key=lambda operation: _ORDER.index(operation["do"])
        ):
            self.when_idle(node.name, partial(self._begin, node, operation))

    def is_busy(self, name: str) -> bool:
        """Return whether an operation on the node's data is in progress."""
        return name in self._jobs

    def when_idle(self, name: str, then: Callable[[], None]) -> None:
        """Call ``then`` after the node's operations, or now if none is in progress."""
        if name in self._jobs:
            self._jobs[name].waiting.append(then)
        else:
            then()

    def close(self) -> list[str]:
        """Wait for operations in progress, then copy the data out of the volumes; return any errors."""
        for name, job in list(self._jobs.items()):
            job.waiting.clear()
            self._finish(name)
        return self._volumes.keep()

    def _begin(self, node: Node, operation: Operation) -> None:
        """Start an operation in a child process, or report why it could not be started."""
        action = operation["do"]
        try:
            warning = misplaced_data(node) if action == POWER_LOSS else None
            pid, pipe = _in_child(partial(self._execute, node, operation))
        except OSError as error:
            self._emit("storage", node=node.name, what=action, verified=False, why=str(error))
            return
        self._jobs[node.name] = _Job(pid, pipe, what=action, doubt=warning, waiting=[])
        self._loop.when_readable(pipe, partial(self._finish, node.name))

    def _execute(self, node: Node, operation: Operation) -> dict[str, Any]:
        """Perform an operation, in the child process, and return the fields of its ``storage`` event."""
        if not node.started_at:
            return {"verified": None, "why": "the node has never been started"}
        action, data_dir = operation["do"], str(node.spec.data)
        if os.path.islink(data_dir):
            return {"verified": False, "why": "the data folder is a link to data that the run did not create"}
        if action == POWER_LOSS:
            outcome = cut_power(self._volumes[node.name])
            leak = self._links.leak(node)
            return {"verified": False, "why": leak} if leak else outcome
        from faults.agent.storage import damage  # imported lazily to speed up the agent's start

        if action == "backup":
            return damage.back_up(data_dir)
        if action == "restore":
            outcome = damage.restore(data_dir)
            self._volumes.sync(node.name)
            return outcome
        return damage.damage_file(data_dir, action, operation["files"], operation["count"], operation["seed"])

    def _finish(self, name: str) -> None:
        """Collect the outcome of a node's operation, report it, and run the callbacks that waited for it."""
        job = self._jobs.pop(name)
        self._loop.forget(job.pipe)
        output = result_of(job.pipe)
        os.close(job.pipe)
        _, exit_status = os.waitpid(job.pid, 0)
        outcome: dict[str, Any] = {"verified": False, "why": "the operation was interrupted"}
        if output and not exit_status:
            outcome = json.loads(output)
        # A successful operation proves nothing if the node may keep its data outside the data folder.
        misplaced_data_warning = job.doubt  # (verified, reason), or None
        if outcome["verified"] and misplaced_data_warning:
            outcome["verified"], outcome["why"] = misplaced_data_warning
        self._emit("storage", node=name, what=job.what, **outcome)
        # A callback may start the next operation, for which the remaining callbacks must wait again.
        for callback in job.waiting:
            self.when_idle(name, callback)


def _in_child(work: Callable[[], dict[str, Any]]) -> tuple[int, int]:
    """Fork a process for ``work``; return its PID and the pipe that yields the outcome as JSON."""
    reader, writer = os.pipe2(os.O_CLOEXEC)
    try:
        pid = os.fork()
    except OSError:
        os.close(reader)
        os.close(writer)
        raise
    if pid:
        os.close(writer)
        return pid, reader
    try:
        try:
            outcome = work()
        except OSError as problem:
            outcome = {"verified": False, "why": str(problem)}
        with open(writer, "w") as pipe:
            json.dump(outcome, pipe)
        os._exit(0)
    finally:
        os._exit(1)  # never continue as a second agent
