"""Starting a node's process under its active conditions, directly or through a spawner.

One node starts per loop iteration, so that a mass start does not delay scheduled changes. The process waits
on a *gate* pipe before the node's first instruction if it needs clock skew or must be paused.
"""

from __future__ import annotations

import contextlib
import os
import signal
from collections import deque
from collections.abc import Callable, Mapping
from functools import partial
from typing import Optional, Protocol

from faults.agent.disks.data_folder import copy
from faults.agent.event_loop import Loop
from faults.agent.kernel import syscalls
from faults.agent.kernel.members import is_alive
from faults.agent.kernel.spawn import Child, Stdio, result_of, spawn
from faults.agent.node_state import PAUSED, Emit, Node, Spec
from faults.agent.processes.pause_records import PausedProcesses
from faults.agent.processes.restart_commands import CommandFailure
from faults.agent.storage.interceptor import Interceptor

_START_SPACING_S = 0.0005

Ready = Callable[[Node, Optional[int], Optional[str]], None]
"""A one-shot callback: (node, pid, None), (node, None, error), or both None if cancelled."""


class ProcessHolder(Protocol):
    """A component that must attach to a process before it runs: the clock tracer."""

    def holds(self, node: str) -> bool:
        """Return whether a new process of this node must wait before exec."""

    def adopt(self, node: str, pid: int, then: Callable[[], None]) -> None:
        """Attach to a process, and call ``then`` when the process may continue."""


class ForkServer(Protocol):
    """A spawner that forks nodes on request."""

    def ask(self, node: Node, forked: Callable[[int, int | None, str | None], None]) -> None:
        """Fork a node process; call back with its PID, the pipe that releases it, and any error."""


class Starter:
    """The queue of node starts. ``born`` receives (node, pid, pidfd) before the gate opens."""

    def __init__(
        self,
        loop: Loop,
        emit: Emit,
        holder: ProcessHolder,
        spawners: Mapping[str, ForkServer],
        born: Callable[[Node, int, int], None],
        stops: PausedProcesses,
    ) -> None:
        """Create an empty queue.

        ``holder`` is the clock tracer, which must attach to a node with clock skew before that runs. ``born``
        receives (node, pid, pidfd) of each new process. ``stops`` records paused processes, for their undo.
        """
        self._loop = loop
        self._emit = emit
        self._holder = holder
        self._spawners = spawners
        self._on_started = born
        self._paused_processes = stops
        self.interceptor = Interceptor(loop)
        self._queue: deque[tuple[Node, Ready]] = deque()

    def start(self, node: Node, ready: Ready) -> None:
        """Queue a node to be started."""
        self._queue.append((node, ready))
        if len(self._queue) == 1:
            self._loop.after(0, self._start_next)

    def _start_next(self) -> None:
        """Start the first queued node, and leave the next one for the event loop's next turn."""
        node, ready = self._queue[0]
        # ``ready`` receives (node, pid, error). Without pid and error, the start counts as cancelled.
        if node.must_stop:
            ready(node, None, None)
        elif node.spec.spawner:
            self._request_fork(node, node.spec.spawner, ready)
        else:
            self._fork(node, ready)
        # Dequeue only now, so that a ``start`` call from ``ready`` does not schedule a second turn.
        self._queue.popleft()
        if self._queue:
            self._loop.after(0, self._start_next)

    # --- direct fork

    def _fork(self, node: Node, ready: Ready) -> None:
        """Fork the node's program, holding it before exec if it must be paused or get clock skew.

        ``ready`` receives (node, pid, error) after exec or, for a paused node, before it.
        """
        spec = node.spec
        program = node.program()
        if not program.run:
            ready(node, None, f"{spec.name} has no command line")
            return
        paused = node.desired.status == PAUSED
        try:
            child = spawn(
                program.run,
                env=program.env,
                cwd=spec.cwd,
                stdio=Stdio(stdout=spec.log, stderr=spec.log),
                namespace=node.location.namespace,
                # ``_holder`` is the clock tracer, which must attach to a node with clock skew before exec.
                held=paused or self._holder.holds(spec.name),
                # A discovered node keeps its original user.
                identity=node.restart_record.identity if node.restart_record else None,
                # A wiped node gets its set-up files back before exec.
                first=partial(_restore_files, spec) if node.needs_setup_files else None,
                intercept=self.interceptor.installer(spec.name) if spec.intercept else None,
            )
        except OSError as problem:
            ready(node, None, CommandFailure(f"{spec.name} cannot be started: {problem.strerror}"))
            return
        self._on_started(node, child.pid, child.pidfd)
        # ``child.gate`` is the pipe on which a held child waits, and ``child.status`` reports its exec.
        if paused:  # it reaches exec only after it is resumed, so report it as ready before that
            node.exec_callback = partial(self._on_exec_result, node, child, self._report_late_failure)
            self._release_when_ready(node, child.pid, child.gate, partial(ready, node, child.pid, None))
        else:
            node.exec_callback = partial(self._on_exec_result, node, child, ready)
            self._release_when_ready(node, child.pid, child.gate, _noop)
        self._loop.when_readable(child.status, node.exec_callback)

    def _on_exec_result(self, node: Node, child: Child, ready: Ready) -> None:
        """Complete a start once the child has called exec, or has failed before it.

        ``ready`` receives (node, pid, error). No exit event is emitted for a child that never ran.
        """
        self._loop.forget(child.status)
        error = result_of(child.status)
        os.close(child.status)
        node.exec_callback = None
        if error:
            node.failed_before_exec = True
            ready(node, None, CommandFailure(error))
            return
        # The child restores the set-up files before exec. If it has died, it may not have finished.
        if node.needs_setup_files and is_alive(child.pid):
            node.needs_setup_files = False
        if node.must_stop:
            ready(node, None, None)  # the start is cancelled
        elif self._holder.holds(node.name) and is_alive(child.pid):
            # The node has clock skew. Have the clock tracer attach again after exec, so that the skew is in
            # effect when the node is reported as started, even if it became active during the fork.
            self._holder.adopt(node.name, child.pid, partial(ready, node, child.pid, None))
        else:
            ready(node, child.pid, None)

    def _report_late_failure(self, node: Node, pid: int | None, error: str | None) -> None:
        """Report an exec failure of a paused node, whose start was already reported."""
        if error:
            self._emit("problem", text=error, node=node.name, command="start")

    # --- through a spawner

    def _request_fork(self, node: Node, name: str, ready: Ready) -> None:
        """Ask the named spawner to fork the node, after restoring its set-up files if it was wiped."""
        spawner = self._spawners.get(name)
        if spawner is None:
            ready(node, None, f"{node.name}: there is no spawner {name!r}")
            return
        try:
            if node.needs_setup_files:
                _restore_files(node.spec)
        except OSError as problem:
            ready(node, None, f"{node.name} could not be set up again: {problem}")
            return
        node.needs_setup_files = False
        spawner.ask(node, partial(self._on_spawner_reply, node, ready))

    def _on_spawner_reply(
        self, node: Node, ready: Ready, pid: int, gate: int | None, error: str | None
    ) -> None:
        """Register the process that a spawner has forked and release it, or report the failure.

        ``gate`` is the pipe on which the process waits. ``ready`` receives (node, pid, error), with neither
        pid nor error if the start is cancelled because the node must be down.
        """
        if error is None:
            try:
                self._on_started(node, pid, syscalls.pidfd_open(pid))
            except OSError:
                error = f"{node.name} exited immediately after it was forked"
        if error is not None:
            if gate is not None:
                os.close(gate)
            ready(node, None, error)
        elif node.must_stop:
            self._release_when_ready(node, pid, gate, partial(ready, node, None, None))
        else:
            self._release_when_ready(node, pid, gate, partial(ready, node, pid, None))

    # --- the gate

    def _release_when_ready(
        self, node: Node, pid: int, gate: int | None, callback: Callable[[], None]
    ) -> None:
        """Open a held process's gate once it is in its namespace and, if necessary, traced.

        The gate is the pipe on which the process waits before it runs, or None if it does not wait.
        ``callback`` is called afterwards. A node that must be down skips the waiting.
        """
        if gate is None:
            callback()
        elif not node.must_stop and not self._is_inside(node, pid):
            # The process has not entered the node's network namespace yet, so check again shortly.
            self._loop.after(_START_SPACING_S, partial(self._release_when_ready, node, pid, gate, callback))
        elif not node.must_stop and self._holder.holds(node.name):
            # The node has clock skew, so the clock tracer must attach first.
            self._holder.adopt(node.name, pid, partial(self._open_gate, node, pid, gate, callback))
        else:
            self._open_gate(node, pid, gate, callback)

    def _is_inside(self, node: Node, pid: int) -> bool:
        """Return whether a forked process has entered the node's network namespace, or is gone."""
        try:
            return node.pid != pid or os.stat(f"/proc/{pid}/ns/net").st_ino == node.location.inode
        except OSError:
            return True

    def _open_gate(self, node: Node, pid: int, gate: int, callback: Callable[[], None]) -> None:
        """Release a forked process that waits before exec, after sending SIGSTOP if the node is paused.

        If the start was cancelled, only close the pipe, which makes the process exit.
        """
        if not node.must_stop and node.pid == pid and node.pidfd is not None:
            if node.desired.status == PAUSED:
                self._pause_before_exec(node, node.pidfd)
            with contextlib.suppress(BrokenPipeError):
                os.write(gate, b"g")
        os.close(gate)
        callback()

    def _pause_before_exec(self, node: Node, pidfd: int) -> None:
        """Write the undo record for a held process, and send it SIGSTOP."""
        assert node.pid is not None
        try:
            self._paused_processes.record_undo(node.name, [node.pid])
            syscalls.pidfd_send_signal(pidfd, signal.SIGSTOP)
        except ProcessLookupError:
            return
        except OSError as problem:
            text = f"{node.name} was not paused: the undo record cannot be written ({problem})"
            self._emit("problem", text=text, node=node.name)


def _restore_files(spec: Spec) -> None:
    """Restore the set-up files in a wiped data directory. Raises OSError."""
    if spec.kept and spec.data:  # ``kept`` is a copy of the data directory from after set-up
        copy(spec.kept, spec.data)
        if spec.disk:
            syscalls.syncfs(spec.data)  # set-up files must survive a power loss


def _noop() -> None:
    """Do nothing, as a placeholder callback."""
