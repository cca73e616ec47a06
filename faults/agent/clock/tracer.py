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
from collections.abc import Callable, Iterable, Iterator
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
from faults.agent.monitor.process_state import AUXILIARY

_ROUNDS = 100
_LOOKS, _TRIES, _LOOK_AGAIN_S = 60, 12, 0.001


@dataclass
class ClockedNode:
    """The clock tracer's state for one node.

    ``inode`` identifies its network namespace (0 while unknown). ``pids`` lists its processes if the
    namespace is shared.
    """

    inode: int = 0
    pids: frozenset[int] | None = None
    follower: TracedNode | None = None
    tracer: Tracer | None = None


class TracerService:
    """The request handlers. ``tracer_client.Keeper`` documents their arguments and results."""

    def __init__(self) -> None:
        self.able, self.why = available()
        self._mirror = Mirror() if self.able else None
        self._nodes: dict[str, ClockedNode] = {}
        self._census: dict[int, list[int]] = {}
        self._glanced = 0.0
        self._home = _namespace(os.getpid())
        self._never = {os.getpid(), os.getppid(), self._mirror.pid if self._mirror else 0}

    # -- requests

    def set(
        self, node: str, inode: int, line: Line | None, pids: Iterable[int] | None = None
    ) -> dict[str, Any]:
        """Apply the skew to all processes of the node, or restore them if ``line`` is None."""
        known = self._nodes.setdefault(node, ClockedNode())
        known.inode = inode
        known.pids = None if pids is None else frozenset(pids)
        put_back = known.follower.unpatched_pids() if known.follower else []
        return {**self._set(node, known, line), "put_back": put_back}

    def _set(self, node: str, known: ClockedNode, line: Line | None) -> dict[str, Any]:
        if line is None:
            return self._release(known)
        if known.inode == self._home and known.pids is None:
            raise Refusal(
                f"{node} shares the agent's own network namespace, so its processes cannot be identified"
            )
        follower, tracer = self._traced_node(known, line)
        problems = tracer.call(
            partial(_for_each_pid, follower.processes, partial(follower.update, line=line))
        )
        for attempt in range(_ROUNDS):
            processes = self._processes(known, lately=attempt == 0)
            fresh = [p for p in processes if p not in follower.processes and p not in problems]
            if attempt and not fresh:
                break
            for pid in fresh:
                problems.update(tracer.call(partial(_for_each_pid, [pid], follower.attach)))
            self.pump()
        else:
            problems[0] = f"clock skew is incomplete: new processes kept appearing for {_ROUNDS} rounds"
        return self._build_reply(follower, line, problems)

    def adopt(self, node: str, pid: int, line: Line) -> dict[str, Any]:
        """Trace and patch one process that is waiting to exec."""
        known = self._nodes.setdefault(node, ClockedNode())
        where = _namespace(pid)
        known.inode = known.inode or (where if where != self._home else 0)
        follower, tracer = self._traced_node(known, line)
        problems = tracer.call(partial(_for_each_pid, [pid], follower.attach))
        if pid not in follower.processes and not problems:
            problems[pid] = "the process has exited"
        return self._build_reply(follower, line, problems, only=pid)

    def measure(self, node: str, inode: int, pids: Iterable[int] | None = None) -> list[dict[str, Any]]:
        """Measure the current clock offset of each process of the node."""
        tracked = self._nodes.get(node, ClockedNode())
        follower = tracked.follower
        selection = ClockedNode(inode or tracked.inode, frozenset(pids) if pids is not None else tracked.pids)
        node_pids = sorted({*self._processes(selection), *(follower.processes if follower else ())})
        return self._measure_with_retry(node_pids, follower.line if follower else None)

    def close(self) -> dict[str, Any]:
        """Restore the clocks of all nodes."""
        problems, pids = [], []
        for known in self._nodes.values():
            result = self._release(known)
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
        """Handle all pending ptrace stops."""
        while True:
            try:
                tid, status = os.waitpid(-1, WALL | os.WNOHANG)
            except ChildProcessError:
                return
            if tid == 0:
                return
            node = self._owner(tid)
            if node and node.follower and node.tracer:
                node.tracer.call(partial(node.follower.handle_status, tid, status))

    def _owner(self, tid: int) -> ClockedNode | None:
        for node in self._nodes.values():
            if node.follower and node.follower.traces(tid):
                return node
        tracer = status_field(tid, "TracerPid")
        return next((n for n in self._nodes.values() if n.tracer and str(n.tracer.tid) == tracer), None)

    # -- internals

    def _traced_node(self, known: ClockedNode, line: Line) -> tuple[TracedNode, Tracer]:
        if not self.able:
            raise Refusal(self.why)
        if known.follower is None or known.tracer is None:
            known.follower, known.tracer = TracedNode(line), Tracer()
        known.follower.line = line
        return known.follower, known.tracer

    def _processes(self, known: ClockedNode, *, lately: bool = False) -> list[int]:
        """Return the node's live pids: those given explicitly, otherwise those in its namespace."""
        if known.pids is None:
            return self._members(known.inode, lately=lately)
        return [p for p in sorted(known.pids - self._never) if _namespace(p)]

    def _members(self, inode: int, *, lately: bool = False) -> list[int]:
        """Return the pids in a network namespace. ``lately`` accepts a scan up to 0.1 s old."""
        if not lately or time.monotonic() - self._glanced > 0.1:
            self._census.clear()
            for name in os.listdir("/proc"):
                if name.isdigit() and (where := _namespace(int(name))):
                    self._census.setdefault(where, []).append(int(name))
            self._glanced = time.monotonic()
        return [p for p in self._census.get(inode, ()) if p not in self._never and not _is_auxiliary(p)]

    def _build_reply(
        self, follower: TracedNode, line: Line, problems: dict[int, str], only: int | None = None
    ) -> dict[str, Any]:
        pids = [p for p in follower.processes if only in (None, p)]
        rows = self._measure_with_retry(pids, line)
        for row in rows:
            if not row["covered"]:
                problems.setdefault(row["pid"], row["why"])
        for pid, text in follower.refused.items():
            if only in (None, pid):
                problems.setdefault(pid, text)
        return {
            "pids": pids,
            "offset_ns": [[r["pid"], r["offset_ns"]] for r in rows if r["offset_ns"] is not None],
            "expected_ns": [[r["pid"], r["expected_ns"]] for r in rows if r["offset_ns"] is not None],
            "problems": [_process_message(pid, text) for pid, text in problems.items()],
            "restored": False,
        }

    def _measure_with_retry(self, pids: Iterable[int], line: Line | None) -> list[dict[str, Any]]:
        """Measure the processes, retrying briefly for those that do not show the expected offset.

        A process in the middle of an exec or fork is not patched until its ptrace stop is handled. Retries
        are limited per process (``_TRIES``) and in total (``_LOOKS``).
        """
        rows, total_retries = [], _LOOKS
        for pid in pids:
            row, retries = self._measure(pid, line), _TRIES
            while row and line and not offset_matches(row) and retries and total_retries:
                retries, total_retries = retries - 1, total_retries - 1
                time.sleep(_LOOK_AGAIN_S)
                self.pump()
                row = self._measure(pid, line)
            if row:
                rows.append(row)
        return rows

    def _measure(self, pid: int, line: Line | None) -> dict[str, Any] | None:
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
        row["expected_ns"] = line.error(reading.at_ns) if line else 0
        if not uses_vdso(pid):
            row |= {"offset_ns": 0, "covered": False}
            row["why"] = (
                "clock skew has no effect: the program bypasses the vDSO and reads the clock by system call"
            )
        return row

    def _release(self, known: ClockedNode) -> dict[str, Any]:
        done: set[int] = set()
        problems: dict[int, str] = {}
        for _ in range(_ROUNDS):
            victims = [p for p in self._patched(known) if p not in problems]
            if not victims:
                break
            if known.follower is None or known.tracer is None:
                known.follower, known.tracer = TracedNode(None), Tracer()
            follower = known.follower
            follower.line = None
            problems.update(known.tracer.call(partial(_for_each_pid, victims, follower.restore)))
            done.update(victims)
            self.pump()
        else:
            problems[0] = (
                f"clock skew was not fully removed: patched processes kept appearing for {_ROUNDS} rounds"
            )
        if known.follower and known.tracer:
            known.tracer.call(known.follower.close)
            known.tracer.end()
        known.follower = known.tracer = None
        for pid in done - problems.keys():
            with contextlib.suppress(ProcessGone, Refusal), Target(pid) as target:
                if not target.untouched():
                    problems[pid] = "its vDSO differs from the kernel's original"
        texts = [_process_message(pid, text) for pid, text in problems.items()]
        return {"pids": sorted(done), "offset_ns": [], "problems": texts, "restored": not problems}

    def _patched(self, known: ClockedNode) -> Iterator[int]:
        if not self.able:
            return
        for pid in {*self._processes(known), *(known.follower.processes if known.follower else ())}:
            with contextlib.suppress(ProcessGone, Refusal), Target(pid) as target:
                if target.patched():
                    yield pid


def _for_each_pid(pids: Iterable[int], act: Callable[[int], None]) -> dict[int, str]:
    """Call ``act`` for each pid and return the errors by pid, ignoring processes that exited."""
    problems = {}
    for pid in list(pids):
        try:
            act(pid)
        except Refusal as e:
            problems[pid] = str(e)
        except (ProcessGone, ProcessLookupError):
            pass
        except OSError as e:
            problems[pid] = f"a system call failed: {e.strerror}"
    return problems


def _process_message(pid: int, text: str) -> str:
    name = status_field(pid, "Name") if pid else ""
    return f"process {pid} ({name}): {text}" if name else f"process {pid}: {text}" if pid else text


def _is_auxiliary(pid: int) -> bool:
    """Return whether Seatrial started a process beside the node, such as an observer's command."""
    try:
        with open(f"/proc/{pid}/environ", "rb", buffering=0) as file:
            return AUXILIARY in file.read(1 << 16)
    except OSError:
        return False


def _namespace(pid: int) -> int:
    try:
        return os.stat(f"/proc/{pid}/ns/net").st_ino
    except OSError:
        return 0


# -- main loop


def run(requests: socket.socket, parent: int) -> None:
    """Serve until the socket closes or ``parent`` (a pidfd) exits, then restore all clocks."""
    null = os.open("/dev/null", os.O_RDWR)
    os.dup2(null, 0)  # the client uses the inherited stdin and stdout for its own protocol
    os.dup2(null, 1)
    close_other_fds(requests.fileno(), parent)
    for number in (signal.SIGINT, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    # Each traced process needs a file descriptor.
    hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
    wake, woken = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    ending: list[int] = []
    signal.signal(signal.SIGTERM, lambda number, _: ending.append(number))
    service = TracerService()
    signal.signal(signal.SIGCHLD, lambda *_: None)
    signal.set_wakeup_fd(woken, warn_on_full_buffer=False)
    pending = b""
    try:
        while not ending:
            ready, _, _ = select.select([requests.fileno(), wake, parent], [], [])
            if wake in ready:
                with contextlib.suppress(BlockingIOError):
                    os.read(wake, 4096)
            service.pump()
            if requests.fileno() in ready:
                data = requests.recv(1 << 16)
                pending += data
                while b"\n" in pending:
                    row, _, pending = pending.partition(b"\n")
                    requests.sendall(json.dumps(_serve(service, row)).encode() + b"\n")
                if not data:
                    break
            elif parent in ready:
                break
    except (BrokenPipeError, ConnectionResetError):
        pass
    finally:
        service.end()


def _serve(service: TracerService, raw_request: bytes) -> dict[str, Any]:
    try:
        request = json.loads(raw_request)
        line = Line.read(request["line"]) if request.get("line") is not None else None
        node, inode = request.get("node", ""), request.get("inode", 0)
        start = time.monotonic()
        action = request["do"]
        if action == "set":
            result: Any = service.set(node, inode, line, request.get("pids"))
        elif action == "adopt":
            result = service.adopt(node, request["pid"], line or Line())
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
