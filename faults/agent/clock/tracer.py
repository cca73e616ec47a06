"""The clock tracer: the process that makes all ptrace calls.

It sleeps until a request or a ptrace stop arrives, and handles requests one at a time. Each node has a
``TracedNode`` with its own tracer thread, because ending that thread is the only way to detach without
disturbing the tracees (see ptrace_stops.py). The main thread waits for the stops of all nodes. When the
client disconnects, the parent exits or SIGTERM arrives, the tracer restores all clocks and exits.
"""

from __future__ import annotations

import contextlib
import json
import os
import resource
import select
import signal
import socket
import time
from collections.abc import Callable, Iterable, Iterator, Set
from dataclasses import dataclass
from functools import partial
from typing import Any

from faults.agent.clock.errors import ProcessGone, Refusal
from faults.agent.clock.measure import Mirror, close_other_fds, uses_vdso
from faults.agent.clock.offset_check import offset_matches
from faults.agent.clock.ptrace_stops import WALL, Tracer, status_field
from faults.agent.clock.skew_parameters import Line
from faults.agent.clock.traced_node import TracedNode
from faults.agent.clock.vdso_patch import Target, available
from faults.agent.kernel.auxiliary_mark import has_auxiliary_mark, read_file

_ROUNDS = 100
_TOTAL_RETRIES, _RETRIES_PER_PROCESS, _RETRY_DELAY_S = 60, 12, 0.001


@dataclass
class ClockedNode:
    """The clock tracer's state for one node.

    ``inode`` identifies its network namespace (0 while unknown). ``pids`` lists its processes if the
    namespace is shared.
    """

    inode: int = 0
    pids: frozenset[int] | None = None
    traced_node: TracedNode | None = None
    tracer: Tracer | None = None


class TracerService:
    """The request handlers. ``tracer_client.TracerClient`` documents their arguments and results."""

    def __init__(self) -> None:
        self.is_supported, self.why = available()  # ``why`` is the reason if clock skew is unsupported
        self._mirror = Mirror() if self.is_supported else None
        """The helper process that runs a copy of a process's vDSO to measure its clock offset."""
        self._nodes: dict[str, ClockedNode] = {}
        self._pids_by_namespace: dict[int, list[int]] = {}
        self._scanned_at = 0.0
        """When ``_pids_by_namespace`` was last read from /proc."""
        self._own_namespace = _namespace(os.getpid())
        self._excluded_pids = {os.getpid(), os.getppid(), self._mirror.pid if self._mirror else 0}

    # -- requests

    def set(
        self, node: str, inode: int, line: Line | None, pids: Iterable[int] | None = None
    ) -> dict[str, Any]:
        """Apply the clock skew ``line`` to all processes of the node, or restore them if it is None.

        The processes are ``pids``, or else those in the network namespace ``inode``. ``put_back`` in the
        result lists the processes whose earlier patch another program had removed.
        """
        node_state = self._nodes.setdefault(node, ClockedNode())
        node_state.inode = inode
        node_state.pids = None if pids is None else frozenset(pids)
        unpatched_pids = node_state.traced_node.unpatched_pids() if node_state.traced_node else []
        return {**self._set(node, node_state, line), "put_back": unpatched_pids}

    def _set(self, node: str, node_state: ClockedNode, skew: Line | None) -> dict[str, Any]:
        """Apply a clock skew to a node and return the reply for the client. None restores its clocks.

        First update the processes that are already traced. Then attach to the node's other processes. These
        may fork meanwhile, so search again until no new process appears, for at most ``_ROUNDS`` rounds.
        """
        if skew is None:
            return self._release(node_state)
        if node_state.inode == self._own_namespace and node_state.pids is None:
            raise Refusal(
                f"{node} shares the agent's own network namespace, so its processes cannot be identified"
            )
        traced_node, tracer = self._traced_node(node_state, skew)
        # All ptrace calls for a node must be made by its tracer thread, through ``tracer.call``.
        update_skew = partial(traced_node.update, line=skew)
        problems = tracer.call(partial(_for_each_pid, traced_node.processes, update_skew))
        for attempt in range(_ROUNDS):
            # The first round may reuse a recent scan of /proc, so only a later one can end the search.
            processes = self._processes(node_state, lately=attempt == 0)
            new_pids = [
                candidate
                for candidate in processes
                if candidate not in traced_node.processes and candidate not in problems
            ]
            if attempt > 0 and not new_pids:
                return self._build_reply(traced_node, skew, problems)
            for pid in new_pids:
                problems.update(tracer.call(partial(_for_each_pid, [pid], traced_node.attach)))
            self.pump()
        # Pid 0 stands for the node as a whole.
        problems[0] = f"clock skew is incomplete: new processes kept appearing for {_ROUNDS} rounds"
        return self._build_reply(traced_node, skew, problems)

    def adopt(self, node: str, pid: int, line: Line) -> dict[str, Any]:
        """Trace a node's process that is waiting to exec, and apply the clock skew ``line`` to it."""
        node_state = self._nodes.setdefault(node, ClockedNode())
        namespace_inode = _namespace(pid)
        # Learn the node's network namespace from the process, unless it is the tracer's own namespace.
        if not node_state.inode:
            is_tracer_namespace = namespace_inode == self._own_namespace
            node_state.inode = 0 if is_tracer_namespace else namespace_inode
        traced_node, tracer = self._traced_node(node_state, line)
        problems = tracer.call(partial(_for_each_pid, [pid], traced_node.attach))
        if pid not in traced_node.processes and not problems:
            problems[pid] = "the process has exited"
        return self._build_reply(traced_node, line, problems, only=pid)

    def measure(self, node: str, inode: int, pids: Iterable[int] | None = None) -> list[dict[str, Any]]:
        """Measure the current clock offset of each process of the node, and return one row per process.

        The processes that are being traced are always measured. The node's other processes are given by
        ``pids``, or else are those in the network namespace ``inode``. If ``pids`` is None or ``inode`` is 0,
        the value that was last set for the node is used.
        """
        tracked = self._nodes.get(node, ClockedNode())
        traced_node = tracked.traced_node
        given_pids = frozenset(pids) if pids is not None else tracked.pids
        # A temporary node, so that these arguments do not change the stored one.
        selection = ClockedNode(inode or tracked.inode, given_pids)
        member_pids = self._processes(selection)
        traced_pids = traced_node.processes if traced_node else ()
        node_pids = sorted({*member_pids, *traced_pids})
        return self._measure_with_retry(node_pids, traced_node.skew if traced_node else None)

    def close(self) -> dict[str, Any]:
        """Restore the clocks of all nodes, and return one reply with all their pids and problems."""
        problems, pids = [], []
        for node_state in self._nodes.values():
            result = self._release(node_state)
            problems += result["problems"]
            pids += result["pids"]
        return {"pids": pids, "offset_ns": [], "problems": problems, "restored": not problems}

    def end(self) -> None:
        """Restore all clocks and stop the helper process that measures clock offsets."""
        self.close()
        if self._mirror:
            self._mirror.end()

    # -- ptrace stops

    def pump(self) -> None:
        """Pass each pending ptrace stop or exit to its node, in the node's tracer thread."""
        while True:
            try:
                tid, status = os.waitpid(-1, WALL | os.WNOHANG)
            except ChildProcessError:
                return
            if tid == 0:
                return
            node = self._owner(tid)
            if node and node.traced_node and node.tracer:
                node.tracer.call(partial(node.traced_node.handle_status, tid, status))

    def _owner(self, tid: int) -> ClockedNode | None:
        """Return the node to which the traced thread ``tid`` belongs, or None."""
        for node in self._nodes.values():
            if node.traced_node and node.traced_node.traces(tid):
                return node
        # The kernel attaches new threads and children automatically, before they are registered here. Each
        # node has its own tracer thread, so ask the kernel which one traces this thread.
        tracer_tid = status_field(tid, "TracerPid")
        for node in self._nodes.values():
            if node.tracer and str(node.tracer.tid) == tracer_tid:
                return node
        return None

    def _traced_node(self, node_state: ClockedNode, skew: Line) -> tuple[TracedNode, Tracer]:
        """Return the node's traced processes and its tracer thread, creating both on first use.

        Sets the skew for processes that are patched from now on. Raises Refusal if the host lacks support.
        """
        if not self.is_supported:
            raise Refusal(self.why)
        if node_state.traced_node is None or node_state.tracer is None:
            node_state.traced_node, node_state.tracer = TracedNode(skew), Tracer()
        node_state.traced_node.skew = skew
        return node_state.traced_node, node_state.tracer

    def _processes(self, node_state: ClockedNode, *, lately: bool = False) -> list[int]:
        """Return the node's live pids: those given explicitly, otherwise those in its namespace.

        ``lately`` accepts a recent scan of /proc instead of a new one.
        """
        if node_state.pids is None:
            return self._members(node_state.inode, lately=lately)
        return [pid for pid in sorted(node_state.pids - self._excluded_pids) if _namespace(pid)]

    def _members(self, inode: int, *, lately: bool = False) -> list[int]:
        """Return the pids in a network namespace. ``lately`` accepts a scan up to 0.1 s old."""
        if not lately or time.monotonic() - self._scanned_at > 0.1:
            self._pids_by_namespace.clear()
            for name in os.listdir("/proc"):
                if name.isdigit() and (namespace_inode := _namespace(int(name))):
                    self._pids_by_namespace.setdefault(namespace_inode, []).append(int(name))
            self._scanned_at = time.monotonic()
        return [
            pid
            for pid in self._pids_by_namespace.get(inode, ())
            if pid not in self._excluded_pids and not _is_auxiliary(pid)
        ]

    def _build_reply(
        self, traced_node: TracedNode, skew: Line, problems: dict[int, str], only: int | None = None
    ) -> dict[str, Any]:
        """Build the reply after a skew was applied, with each process's measured and expected offset.

        The reply covers all traced processes, or just the pid ``only``. ``problems`` has the errors so far,
        by pid. It is extended with the processes that the skew cannot affect, and those that could not be
        patched.
        """
        pids = [traced_pid for traced_pid in traced_node.processes if only in (None, traced_pid)]
        rows = self._measure_with_retry(pids, skew)
        measured_rows = [row for row in rows if row["offset_ns"] is not None]
        for row in rows:
            # The skew cannot affect this process, and ``why`` gives the reason.
            if not row["covered"]:
                problems.setdefault(row["pid"], row["why"])
        for pid, message in traced_node.refused.items():
            if only in (None, pid):
                problems.setdefault(pid, message)
        return {
            "pids": pids,
            "offset_ns": [[row["pid"], row["offset_ns"]] for row in measured_rows],
            "expected_ns": [[row["pid"], row["expected_ns"]] for row in measured_rows],
            "problems": [_process_message(pid, message) for pid, message in problems.items()],
            "restored": False,
        }

    def _measure_with_retry(self, pids: Iterable[int], skew: Line | None) -> list[dict[str, Any]]:
        """Measure the processes, retrying briefly for those that do not show the expected offset.

        A process in the middle of an exec or fork is not patched until its ptrace stop is handled. Retries
        are limited per process (``_RETRIES_PER_PROCESS``) and in total (``_TOTAL_RETRIES``).
        """
        rows = []
        total_retries_left = _TOTAL_RETRIES
        for pid in pids:
            row = self._measure(pid, skew)
            for _ in range(min(_RETRIES_PER_PROCESS, total_retries_left)):
                # No retry is needed if the process has exited, no skew is expected, or the offset is right.
                if not row or not skew or offset_matches(row):
                    break
                total_retries_left -= 1
                time.sleep(_RETRY_DELAY_S)
                self.pump()
                # Drop an observer's command, which may have been unrecognisable during its exec.
                row = None if _is_auxiliary(pid) else self._measure(pid, skew)
            if row:
                rows.append(row)
        return rows

    def _measure(self, pid: int, skew: Line | None) -> dict[str, Any] | None:
        """Return a process's measured and expected clock offsets, or None if it has exited.

        ``covered`` says whether the skew can affect the process; if not, ``why`` gives the reason. The mirror
        is the helper process that runs a copy of the vDSO to read its clock.
        """
        row: dict[str, Any] = {"pid": pid, "offset_ns": None, "error_ns": None, "covered": False, "why": ""}
        try:
            if self._mirror is None:
                raise Refusal(self.why)
            with Target(pid) as target:
                target.check()
                reading = self._mirror.read(target.image())
        except ProcessGone:
            return None
        except Refusal as e:
            return row | {"why": str(e), "expected_ns": None}
        row |= {"offset_ns": reading.offset_ns, "error_ns": reading.error_ns, "covered": True}
        row["expected_ns"] = skew.error(reading.at_ns) if skew else 0
        if not uses_vdso(pid):
            row |= {"offset_ns": 0, "covered": False}
            row["why"] = (
                "clock skew has no effect: the program bypasses the vDSO and reads the clock by system call"
            )
        return row

    def _release(self, node_state: ClockedNode) -> dict[str, Any]:
        """End a node's clock skew: restore the clocks of all its processes, and stop tracing them.

        The skew is a patch to each process's vDSO, the kernel code through which it reads the clock. So
        finally check that each vDSO is the original again. Return the reply for the client, in which
        ``restored`` is true if there were no problems.
        """
        handled_pids, problems = self._restore_all(node_state)
        if node_state.traced_node and node_state.tracer:
            node_state.tracer.call(node_state.traced_node.close)
            node_state.tracer.end()
        node_state.traced_node = node_state.tracer = None
        for pid in handled_pids - problems.keys():
            with contextlib.suppress(ProcessGone, Refusal), Target(pid) as target:
                if not target.untouched():
                    problems[pid] = "its vDSO differs from the kernel's original"
        messages = [_process_message(pid, text) for pid, text in problems.items()]
        return {"pids": sorted(handled_pids), "offset_ns": [], "problems": messages, "restored": not problems}

    def _restore_all(self, node_state: ClockedNode) -> tuple[Set[int], dict[int, str]]:
        """Restore the node's patched processes. Return the pids that were handled, and the problems by pid.

        Restoring is repeated because a patched process may fork meanwhile.
        """
        handled_pids: set[int] = set()
        problems: dict[int, str] = {}
        for _ in range(_ROUNDS):
            patched_pids = [
                candidate for candidate in self._patched_pids(node_state) if candidate not in problems
            ]
            if not patched_pids:
                return handled_pids, problems
            if node_state.traced_node is None or node_state.tracer is None:
                node_state.traced_node, node_state.tracer = TracedNode(None), Tracer()
            traced_node = node_state.traced_node
            # Without a skew, children that are forked from now on are restored too.
            traced_node.skew = None
            problems.update(node_state.tracer.call(partial(_for_each_pid, patched_pids, traced_node.restore)))
            handled_pids.update(patched_pids)
            self.pump()
        # Pid 0 stands for the node as a whole.
        problems[0] = (
            f"clock skew was not fully removed: patched processes kept appearing for {_ROUNDS} rounds"
        )
        return handled_pids, problems

    def _patched_pids(self, node_state: ClockedNode) -> Iterator[int]:
        """Yield the pids of the node's processes whose vDSO is patched."""
        if not self.is_supported:
            return
        member_pids = self._processes(node_state)
        traced_node = node_state.traced_node
        for pid in {*member_pids, *(traced_node.processes if traced_node else ())}:
            with contextlib.suppress(ProcessGone, Refusal), Target(pid) as target:
                if target.patched():
                    yield pid


def _for_each_pid(pids: Iterable[int], action: Callable[[int], None]) -> dict[int, str]:
    """Call ``action`` for each pid and return the errors by pid, ignoring processes that exited."""
    problems = {}
    for pid in list(pids):
        try:
            action(pid)
        except Refusal as e:
            problems[pid] = str(e)
        except (ProcessGone, ProcessLookupError):
            pass
        except OSError as e:
            problems[pid] = f"a system call failed: {e.strerror}"
    return problems


def _process_message(pid: int, text: str) -> str:
    """Prefix a message with the process's pid and name. Pid 0 stands for the node as a whole."""
    if not pid:
        return text
    name = status_field(pid, "Name")
    return f"process {pid} ({name}): {text}" if name else f"process {pid}: {text}"


def _is_auxiliary(pid: int) -> bool:
    try:
        return has_auxiliary_mark(pid) or _is_fork_of_agent(pid)
    except OSError:
        return False


def _is_fork_of_agent(pid: int) -> bool:
    """The monitor and the workload enter a node's namespace to open their sockets."""
    is_in_session = os.getsid(pid) == os.getsid(0)
    return is_in_session and read_file(f"/proc/{pid}/cmdline") == read_file("/proc/self/cmdline")


def _namespace(pid: int) -> int:
    """Return the inode of a process's network namespace, or 0 if it cannot be read."""
    try:
        return os.stat(f"/proc/{pid}/ns/net").st_ino
    except OSError:
        return 0


# -- main loop


def run(requests: socket.socket, parent: int) -> None:
    """Serve until the socket closes or ``parent`` (a pidfd) exits, then restore all clocks."""
    _prepare_process(requests.fileno(), parent)
    wakeup_read_fd, wakeup_write_fd = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    termination_signals: list[int] = []
    signal.signal(signal.SIGTERM, lambda signum, _: termination_signals.append(signum))
    service = TracerService()
    # The empty handler makes each ptrace stop wake up select() through the wakeup pipe.
    signal.signal(signal.SIGCHLD, lambda *_: None)
    signal.set_wakeup_fd(wakeup_write_fd, warn_on_full_buffer=False)
    pending = b""  # the received part of the next request
    try:
        while not termination_signals:
            ready, _, _ = select.select([requests.fileno(), wakeup_read_fd, parent], [], [])
            if wakeup_read_fd in ready:
                with contextlib.suppress(BlockingIOError):
                    os.read(wakeup_read_fd, 4096)
            service.pump()
            if requests.fileno() in ready:
                data = requests.recv(1 << 16)
                pending = _serve_lines(service, requests, pending + data)
                if not data:
                    break
            elif parent in ready:
                break
    except (BrokenPipeError, ConnectionResetError):
        pass
    finally:
        service.end()


def _prepare_process(requests_fd: int, parent_fd: int) -> None:
    """Detach the tracer from the client's files and terminal signals, and raise its limit on open files."""
    null_fd = os.open("/dev/null", os.O_RDWR)
    os.dup2(null_fd, 0)  # the client uses the inherited stdin and stdout for its own protocol
    os.dup2(null_fd, 1)
    close_other_fds(requests_fd, parent_fd)
    for signum in (signal.SIGINT, signal.SIGHUP):
        signal.signal(signum, signal.SIG_IGN)
    # Each traced process needs a file descriptor.
    hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))


def _serve_lines(service: TracerService, client: socket.socket, received: bytes) -> bytes:
    """Reply to each complete request line in ``received``, and return the incomplete rest."""
    while b"\n" in received:
        raw_request, _, received = received.partition(b"\n")
        client.sendall(json.dumps(_serve(service, raw_request)).encode() + b"\n")
    return received


def _serve(service: TracerService, raw_request: bytes) -> dict[str, Any]:
    """Handle one JSON request, and return ``{"ok": result}`` or ``{"error": message}``."""
    try:
        request = json.loads(raw_request)
        skew = Line.read(request["line"]) if request.get("line") is not None else None
        node, inode = request.get("node", ""), request.get("inode", 0)
        start = time.monotonic()
        action = request["do"]
        if action == "set":
            result: Any = service.set(node, inode, skew, request.get("pids"))
        elif action == "adopt":
            result = service.adopt(node, request["pid"], skew or Line())
        elif action == "measure":
            result = service.measure(node, inode, request.get("pids"))
        elif action == "close":
            result = service.close()
        else:
            raise Refusal(f"unknown clock tracer request {action!r}")
        if isinstance(result, dict):
            result["took_s"] = time.monotonic() - start
        return {"ok": result}
    except Refusal as e:
        return {"error": str(e)}
    except Exception as e:  # a bug: keep running, because other nodes' clocks depend on the tracer
        return {"error": f"the clock tracer failed: {type(e).__name__}: {e}"}
