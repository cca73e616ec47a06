"""The agent's client for the clock tracer process."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import socket
import threading
from collections.abc import Mapping, Sequence
from typing import Any

from faults.agent.clock.errors import Refusal
from faults.agent.kernel import syscalls


class TracerClient:
    """Handle of the clock tracer, a process (``pid``) that the constructor forks.

    Create it early, before starting threads or allocating much memory. Requests block until the tracer
    replies. They raise Refusal if the request is invalid, the host does not support clock skew, or the tracer
    has exited (see ``alive``). Failures of individual processes are listed in ``problems``, each with pid and
    name. ``set``, ``adopt`` and ``close`` return::

        {"pids": [pid], "offset_ns": [[pid, measured]], "expected_ns": [[pid, at that instant]],
         "problems": [text], "restored": bool, "took_s": seconds}
    """

    def __init__(self) -> None:
        parent_sock, child_sock = socket.socketpair()
        parent_pidfd = syscalls.pidfd_open(os.getpid())
        self.pid = os.fork()
        if self.pid == 0:
            exit_code = 1
            try:
                from faults.agent.clock.tracer import run

                run(child_sock, parent_pidfd)
                exit_code = 0
            finally:
                os._exit(exit_code)
        child_sock.close()
        os.close(parent_pidfd)
        self._socket: socket.socket | None = parent_sock
        self._responses = parent_sock.makefile("rb")
        self._lock = threading.Lock()

    def set(
        self,
        node: str,
        netns_inode: int,
        line: Mapping[str, int] | None,
        pids: Sequence[int] | None = None,
    ) -> dict[str, Any]:
        """Apply the skew ``line`` to every process in the network namespace ``netns_inode``.

        The skew carries over to later forks and execs. A ``line`` of None restores every vDSO and stops
        tracing. For a node that shares its namespace, pass ``pids`` to select those processes instead.
        ``put_back`` in the result lists processes whose patch another process had removed.
        """
        skew = None if line is None else dict(line)
        result: dict[str, Any] = self._request(do="set", node=node, inode=netns_inode, line=skew, pids=pids)
        return result

    def adopt(self, node: str, pid: int, line: Mapping[str, int]) -> dict[str, Any]:
        """Trace and patch a process that is waiting to exec.

        Its later execs and forks are patched before they run. If the node's skew is already active, ``pid``
        may be any process of the node.
        """
        result: dict[str, Any] = self._request(do="adopt", node=node, pid=pid, line=dict(line))
        return result

    def measure(
        self, node: str, netns_inode: int = 0, pids: Sequence[int] | None = None
    ) -> list[dict[str, Any]]:
        """Measure the clock offset of each process of the node.

        Each row is ``{"pid", "offset_ns", "error_ns", "covered", "why", "expected_ns"}``. If ``covered`` is
        false, ``why`` explains why the skew cannot affect the process, and the offset is 0 (known to read the
        real clock) or None (unreadable). ``netns_inode`` is needed only if ``set`` was never called for the
        node. ``pids`` is as in ``set``.
        """
        rows: list[dict[str, Any]] = self._request(do="measure", node=node, inode=netns_inode, pids=pids)
        return rows

    def alive(self) -> bool:
        """Return whether the clock tracer is still running."""
        if self._socket is None:
            return False
        with contextlib.suppress(ChildProcessError):
            return os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is None
        return False

    def close(self) -> dict[str, Any]:
        """Restore all clocks and stop the clock tracer. Idempotent.

        If the tracer has died, nothing is restored and ``problems`` reports that.
        """
        result: dict[str, Any] = {"pids": [], "offset_ns": [], "problems": [], "restored": True}
        if self._socket is None:
            return result
        try:
            result = self._request(do="close")
        except Refusal as e:
            result |= {"problems": [str(e)], "restored": False}
        self._responses.close()
        self._socket.close()
        self._socket = None
        with contextlib.suppress(ChildProcessError):
            os.waitpid(self.pid, 0)
        return result

    def kill(self) -> None:
        """Kill the clock tracer with SIGKILL. Its targets keep running with their current skew."""
        os.kill(self.pid, signal.SIGKILL)

    def _request(self, **request: object) -> Any:
        """Send a request to the clock tracer and wait for its result. Raises Refusal."""
        with self._lock:
            if self._socket is None:
                raise Refusal("the clock tracer was closed")
            try:
                self._socket.sendall(json.dumps(request).encode() + b"\n")
                raw_response = self._responses.readline()
            except OSError:
                raw_response = b""
            if not raw_response:
                raise Refusal("the clock tracer has exited")
        response = json.loads(raw_response)
        if "error" in response:
            raise Refusal(response["error"])
        return response["ok"]
