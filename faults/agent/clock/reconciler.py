"""Clock skew: the active formula (``SkewFormula``) of each node, applied through the clock tracer.

The clock tracer (``faults.agent.clock``) is a dedicated process for all ptrace calls. It takes about a
millisecond per traced process, so a worker thread calls it to avoid blocking the event loop. If the tracer
fails to start, every clock condition reports a problem and the rest of the agent still works.
"""

from __future__ import annotations

import os
import queue
import threading
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, Optional, Protocol

from faults.agent.clock.offset_check import offset_matches
from faults.agent.clock.skew_formula import SkewFormula, compile_skew, offset_at
from faults.agent.clock.undo import undo
from faults.agent.event_loop import Loop, now
from faults.agent.kernel import scheduling_priority
from faults.agent.kernel.members import is_alive
from faults.agent.node_state import Emit, Node
from faults.agent.undo import UndoLog

_NS = 1_000_000_000

KIND = "clock"

Done = Callable[[Any, Optional[Exception]], None]


class ClockTracer(Protocol):
    """The interface of the clock tracer, ``TracerClient``. All methods block."""

    pid: int

    def set(
        self, node: str, netns_inode: int, line: Any, pids: Sequence[int] | None = None
    ) -> dict[str, Any]:
        """Apply the skew formula to every process of the node. None restores the true clock."""

    def adopt(self, node: str, pid: int, line: Any) -> dict[str, Any]:
        """Trace a process that is waiting before exec, in order to patch it at exec."""

    def measure(
        self, node: str, netns_inode: int = 0, pids: Sequence[int] | None = None
    ) -> list[dict[str, Any]]:
        """Measure the current clock offset of each of the node's processes."""

    def close(self) -> Any:
        """Stop the clock tracer."""


def start_clock_tracer() -> tuple[ClockTracer | None, str]:
    """Fork the clock tracer. Return (None, reason) if this host does not support clock skew."""
    try:
        from faults.agent.clock.tracer_client import TracerClient
        from faults.agent.clock.vdso_patch import available

        supported, reason = available()
        return (TracerClient(), "") if supported else (None, reason)
    except Exception as problem:
        return None, f"clock skew is unavailable on this host: {problem}"


class Clocks:
    """The active clock skew of each node."""

    def __init__(
        self, loop: Loop, tracer: ClockTracer | None, why_not: str, emit: Emit, undo: UndoLog
    ) -> None:
        self._tracer = tracer
        self._unavailable_reason = why_not
        self._emit = emit
        self._undo = undo
        self._undo_records: dict[str, dict[int, int]] = {}
        """Undo record numbers by node and namespace inode."""
        self._conditions: dict[str, Mapping[str, Any]] = {}
        self._formulas: dict[str, SkewFormula] = {}
        self._verified_at: dict[str, float] = {}
        """The time at which each node's clock was last set or verified."""
        self._worker = _Worker(loop) if tracer else None
        self.pids_of: Callable[[Node], Sequence[int] | None] = _by_namespace
        """Lookup of the PIDs of a node in a shared namespace. It returns None for other nodes."""

    def holds(self, node: str) -> bool:
        """Return whether a node's clock is skewed. Its new processes then wait for the tracer before exec."""
        return node in self._formulas

    def adopt(self, node: str, pid: int, then: Callable[[], None]) -> None:
        """Have the clock tracer apply a node's skew to its new process ``pid``, then call ``then``.

        A failure is emitted as a ``problem`` event, unless the process has exited meanwhile.
        """
        assert self._tracer
        assert self._worker

        def on_result(result: Any, error: Exception | None) -> None:
            problems = [str(error)] if error else result.get("problems") or []
            if problems and is_alive(pid):
                text = f"clock skew was not applied to a new process of {node}: {'; '.join(problems)}"
                self._emit("problem", text=text, node=node, pid=pid)
            then()

        self._worker.ask(partial(self._tracer.adopt, node, pid, dict(self._formulas[node])), on_result)

    def reconcile(
        self,
        conditions: Mapping[str, Mapping[str, Any]],
        nodes: Mapping[str, Node],
        done: Callable[[list[str]], None],
    ) -> None:
        """Skew the clocks of the nodes in ``conditions``, and restore those of the other ``nodes``.

        ``done`` is called once, with the error messages, after every changed clock has been handled.
        """
        changed = [
            candidate
            for candidate in nodes.values()
            if conditions.get(candidate.name) != self._conditions.get(candidate.name)
        ]
        problems: list[str] = []
        if not changed:
            done(problems)
            return
        pending = len(changed)

        def node_done(problem: str | None) -> None:
            nonlocal pending
            pending -= 1
            if problem:
                problems.append(problem)
            if not pending:
                done(problems)

        realtime_ahead_ns = time.clock_gettime_ns(time.CLOCK_REALTIME) - time.clock_gettime_ns(
            time.CLOCK_MONOTONIC
        )
        for node in changed:
            self._set(node, conditions.get(node.name), realtime_ahead_ns, node_done)

    def _set(
        self,
        node: Node,
        condition: Mapping[str, Any] | None,
        realtime_ahead_ns: int,
        done: Callable[[str | None], None],
    ) -> None:
        """Apply one node's skew condition, or restore its clock if the condition is None.

        ``realtime_ahead_ns`` is CLOCK_REALTIME - CLOCK_MONOTONIC. ``done`` receives an error message or None.
        An undo record is written before the clock is skewed, and discarded once the clock is restored. The
        tracer's result is emitted as a ``clock`` event.
        """
        try:
            formula = compile_skew(condition, realtime_ahead_ns) if condition else None
        except ValueError as problem:
            done(f"the clock of {node.name}: {problem}")
            return
        if self._tracer is None or self._worker is None:
            done(f"the clock of {node.name}: {self._unavailable_reason}")
            return
        try:
            if formula is not None:
                self._record_undo(node)
        except OSError as problem:
            done(f"the clock of {node.name}: the undo record cannot be written ({problem.strerror})")
            return
        was_skewed = node.name in self._formulas
        self._remember(node.name, condition, formula)
        if formula is None and not was_skewed:  # the tracer has nothing to do
            done(None)
            return

        def on_result(result: Any, error: Exception | None) -> None:
            if error is not None:
                done(f"the clock of {node.name}: {error}")
                return
            if formula is None and result.get("restored"):
                for record_number in self._undo_records.pop(node.name, {}).values():
                    self._undo.done(record_number)
            self._report(node.name, condition, result)
            done(None)

        self._worker.ask(self._tracer_call(node, formula), on_result)

    def _remember(self, name: str, condition: Mapping[str, Any] | None, formula: SkewFormula | None) -> None:
        """Store a node's active skew condition and its compiled formula. None removes the stored value."""
        if condition is None:
            self._conditions.pop(name, None)
        else:
            self._conditions[name] = condition
        if formula is None:
            self._formulas.pop(name, None)
        else:
            self._formulas[name] = formula

    def _tracer_call(self, node: Node, formula: SkewFormula | None) -> Callable[[], dict[str, Any]]:
        """Return the clock tracer call that sets or restores a node's clock."""
        assert self._tracer
        # The tracer finds a node's processes by its network namespace's inode, or by pid if that is shared.
        name, inode, pids = node.name, node.location.inode, self.pids_of(node)
        if formula is None:
            return partial(self._restore, self._tracer, name, inode, pids)
        return partial(self._tracer.set, name, inode, dict(formula), pids)

    def follow(self, node: Node, done: Callable[[], None]) -> None:
        """Apply a node's active skew to its new processes, then call ``done``."""
        formula = self._formulas.get(node.name)
        if formula is None or self._worker is None:
            done()
            return

        def on_result(result: Any, error: Exception | None) -> None:
            if error is not None:
                self._emit("problem", text=f"the clock of {node.name}: {error}", node=node.name)
            else:
                self._report(node.name, self._conditions.get(node.name), result)
            done()

        try:
            self._record_undo(node)
        except OSError as problem:
            on_result(None, problem)
            return
        self._worker.ask(self._tracer_call(node, formula), on_result)

    def leave(self, node: Node) -> None:
        """Restore the clocks of processes that leave a node. Keep the skew for its future processes."""
        if node.name not in self._formulas or self._worker is None:
            return

        undo_records = self._undo_records.pop(node.name, {})

        def close_undo_records(result: Any, error: Exception | None) -> None:
            if error is None and result.get("restored"):
                for record_number in undo_records.values():
                    self._undo.done(record_number)

        restore_clock = self._tracer_call(node, formula=None)
        self._worker.ask(restore_clock, close_undo_records)

    def _record_undo(self, node: Node) -> None:
        """Write the undo record for clock skew, once per node and network namespace. Raises OSError."""
        assert self._tracer
        undo_records, inode = self._undo_records.setdefault(node.name, {}), node.location.inode
        if inode not in undo_records:
            undo_records[inode] = self._undo.record_undo(
                KIND, node=node.name, inode=inode, tracer=self._tracer.pid
            )

    def _restore(
        self, tracer: ClockTracer, node: str, inode: int, pids: Sequence[int] | None
    ) -> dict[str, Any]:
        """Restore a node's clock through the clock tracer, or directly if the tracer has died.

        ``inode`` identifies the node's network namespace, and ``pids`` its processes if that is shared.
        """
        try:
            return tracer.set(node, inode, None, pids)
        except Exception:
            # Remove the skew as a cleanup would, from an undo record.
            error = undo({"node": node, "inode": inode, "tracer": tracer.pid})
            return {"restored": error is None, "problems": [error] if error else []}

    def _report(self, node: str, condition: Mapping[str, Any] | None, result: Mapping[str, Any]) -> None:
        """Emit ``clock`` for the tracer's result, and ``lapsed`` if another program removed the skew."""
        # ``put_back`` lists the processes whose clock patch the tracer found removed.
        if pids := result.get("put_back"):
            detail = (
                f"another program removed the clock skew of {', '.join(f'process {pid}' for pid in pids)}"
            )
            interval = {"from": self._verified_at.get(node, now()), "to": now()}
            self._emit("lapsed", what=KIND, node=node, **interval, detail=detail)
        self._verified_at[node] = now()
        expected_ns = round(offset_at(condition, now()) * _NS) if condition else 0
        self._emit(
            "clock",
            node=node,
            pids=result.get("pids") or [],
            offset_ns=result.get("offset_ns") or [],
            expected_ns=expected_ns,
            restored=condition is None and bool(result.get("restored")),
            problems=result.get("problems") or [],
        )

    def measure(self, nodes: list[Node], done: Done) -> None:
        """Measure each process's clock. Call ``done({name: rows}, None)`` or ``done(None, error)``.

        There is one row per process. A node whose rows all show the expected offset counts as verified now.
        """
        if self._tracer is None or self._worker is None:
            done(None, RuntimeError(self._unavailable_reason))
            return
        tracer = self._tracer
        targets = [
            (target_node.name, target_node.location.inode, self.pids_of(target_node)) for target_node in nodes
        ]

        def on_result(rows_by_node: Any, error: Exception | None) -> None:
            for node, node_rows in (rows_by_node or {}).items():
                if node_rows and all(map(offset_matches, node_rows)):
                    self._verified_at[node] = now()
            done(rows_by_node, error)

        self._worker.ask(
            lambda: {name: tracer.measure(name, inode, pids) for name, inode, pids in targets}, on_result
        )

    def close(self) -> None:
        """Stop the clock tracer, which restores all remaining clocks."""
        if self._tracer is not None:
            self._tracer.close()


def _by_namespace(node: Node) -> None:
    """Return None: each local-driver node has its own namespace, which identifies its processes."""


class _Worker:
    """A thread that calls the clock tracer serially and delivers the results on the event loop."""

    def __init__(self, loop: Loop) -> None:
        self._jobs: queue.SimpleQueue[tuple[Callable[[], Any], Done]] = queue.SimpleQueue()
        self._results: deque[tuple[Done, Any, Exception | None]] = deque()
        self._wakeup_read_fd, self._wakeup_write_fd = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
        loop.when_readable(self._wakeup_read_fd, self._deliver)
        self._thread: threading.Thread | None = None

    def ask(self, job: Callable[[], Any], done: Done) -> None:
        """Queue ``job`` for the worker thread. The event loop later calls ``done(result, error)``."""
        self._jobs.put((job, done))
        if self._thread is None:  # started lazily, because only clock faults need it
            self._thread = threading.Thread(target=self._run, daemon=True)
            self._thread.start()

    def _run(self) -> None:
        """Run the queued jobs in order, and wake up the event loop after each."""
        scheduling_priority.raise_priority()
        while True:
            job, done = self._jobs.get()
            try:
                self._results.append((done, job(), None))
            except Exception as problem:
                self._results.append((done, None, problem))
            os.write(self._wakeup_write_fd, b"w")

    def _deliver(self) -> None:
        """Pass the results of finished jobs to their callbacks, on the event loop."""
        os.read(self._wakeup_read_fd, 4096)
        while self._results:
            done, result, error = self._results.popleft()
            done(result, error)
