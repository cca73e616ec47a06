"""A fork server for devnet nodes: ``python -m runner.devnet.spawner``.

It serves the socket in ``SEATRIAL_SPAWNER_FD``. A request is a JSON line with two descriptors attached: the
node's network namespace, and a gate from which the node must read a byte before it starts. All imports happen
before the first fork, so starting a node takes a few milliseconds.
"""

from __future__ import annotations

import array
import contextlib
import ctypes
import gc
import json
import os
import select
import signal
import socket
import sys
import traceback
from typing import Any, NoReturn

from runner.devnet.bugs import catalogue
from runner.devnet.config import BadConfig, read
from runner.devnet.node import run

CLONE_NEWNET = 0x40000000
MAX_LINE = 1 << 20
_libc = ctypes.CDLL(None, use_errno=True)


def enter(namespace: int) -> None:
    """Move this process into a network namespace. Raises ``OSError``."""
    if _libc.setns(namespace, CLONE_NEWNET) != 0:
        code = ctypes.get_errno()
        raise OSError(code, f"cannot enter the network namespace: {os.strerror(code)}")


def run_child(request: dict[str, Any], namespace: int, gate: int) -> NoReturn:
    """Run a node in the forked child, in its own session and with its output in the request's log file.

    ``namespace`` is the descriptor of its network namespace. ``gate`` is a pipe: the node starts once a byte
    arrives on it, and exits without starting on EOF.
    """
    code = 1
    try:
        os.setsid()
        log = os.open(request["log"], os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
        null = os.open(os.devnull, os.O_RDONLY)
        for fd, target_fd in ((null, 0), (log, 1), (log, 2)):
            os.dup2(fd, target_fd)
        enter(namespace)
        keep = {0, 1, 2, gate}
        for fd in sorted({null, log, namespace} - keep):
            os.close(fd)
        if os.read(gate, 1):
            os.close(gate)
            settings = dict(request.get("config") or {})
            for key in ("name", "data", "address"):
                settings.setdefault(key, request[key])
            code = run(read(settings))
    except (BadConfig, OSError, KeyError, TypeError) as error:
        with contextlib.suppress(OSError):
            os.write(2, f"the node cannot start: {error}\n".encode())
    except BaseException:
        with contextlib.suppress(OSError):
            os.write(2, traceback.format_exc().encode())
    finally:
        with contextlib.suppress(OSError, ValueError):
            sys.stdout.flush()
        os._exit(code)


class Spawner:
    """The fork server for one control socket."""

    def __init__(self, sock: socket.socket) -> None:
        self._sock = sock
        self._names_by_pid: dict[int, str] = {}
        self._request_buffer = b""
        self._fds: list[int] = []
        self._wakeup_reader, self._wakeup_writer = socket.socketpair()
        self._wakeup_reader.setblocking(False)
        self._wakeup_writer.setblocking(False)

    def serve(self) -> None:
        """Fork nodes on request and report their exits, until EOF."""
        # SIGCHLD wakes the poll through a socket pair. That needs a handler, even one that does nothing.
        signal.set_wakeup_fd(self._wakeup_writer.fileno(), warn_on_full_buffer=False)
        signal.signal(signal.SIGCHLD, lambda *_: None)
        watch = select.poll()
        watch.register(self._sock, select.POLLIN)
        watch.register(self._wakeup_reader, select.POLLIN)
        while True:
            for fd, _ in watch.poll():
                if fd == self._wakeup_reader.fileno():
                    self._drain()
                elif not self._read_requests():
                    return
            self._reap()

    def _drain(self) -> None:
        """Empty the socket through which SIGCHLD wakes the poll loop."""
        with contextlib.suppress(BlockingIOError):
            while self._wakeup_reader.recv(4096):
                pass

    def _read_requests(self) -> bool:
        """Read and handle available requests. Return False on EOF or an overlong line."""
        ancillary_size = socket.CMSG_SPACE(64 * 4)  # room for 64 descriptors of 4 bytes each
        try:
            data, ancillary, _, _ = self._sock.recvmsg(1 << 16, ancillary_size, socket.MSG_CMSG_CLOEXEC)
        except InterruptedError:
            return True
        except ConnectionError:
            return False
        # Queue the attached descriptors, ignoring a truncated one; each request takes two.
        for level, kind, body in ancillary:
            if level == socket.SOL_SOCKET and kind == socket.SCM_RIGHTS:
                fds = array.array("i")
                fds.frombytes(body[: len(body) - len(body) % fds.itemsize])
                self._fds += fds
        self._request_buffer += data
        while b"\n" in self._request_buffer:
            line, _, self._request_buffer = self._request_buffer.partition(b"\n")
            if line.strip():
                self._handle_request(line)
        return bool(data) and len(self._request_buffer) < MAX_LINE

    def _handle_request(self, line: bytes) -> None:
        """Fork the node that a request line describes, and respond with its PID or an error."""
        name = None
        # Take this request's two descriptors from the queue of those received on the socket.
        fds, self._fds = self._fds[:2], self._fds[2:]
        try:
            request = json.loads(line)
            name = str(request["name"])
            if len(fds) != 2:
                raise ValueError("a request needs two descriptors: network namespace and start pipe")
            self._validate(request)
            self._respond({"name": name, "pid": self._fork(request, *fds)})
        except (ValueError, KeyError, TypeError, AttributeError, OSError) as error:
            text = f"the request lacks {error}" if isinstance(error, KeyError) else str(error)
            self._respond({"name": name, "error": text})
        finally:
            for fd in fds:
                os.close(fd)

    def _validate(self, request: dict[str, Any]) -> None:
        """Validate a request before forking, and load custom bugs, so that errors reach the caller."""
        settings = dict(request.get("config") or {})
        for key in ("name", "data", "address"):
            settings.setdefault(key, request[key])
        config = read(settings)
        str(request["log"])  # raises KeyError if the request has no log
        if config.bugs:
            available = catalogue(config.bugs_path)
            for bug in config.bugs:
                if bug not in available:
                    raise BadConfig(f"unknown bug {bug!r}; expected one of {', '.join(available)}")

    def _fork(self, request: dict[str, Any], namespace: int, gate: int) -> int:
        """Fork a node and return its PID. The child first drops the spawner's signal set-up and sockets."""
        pid = os.fork()
        if pid == 0:
            signal.set_wakeup_fd(-1)
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            for end in (self._wakeup_reader, self._wakeup_writer, self._sock):
                end.close()
            for fd in self._fds:
                os.close(fd)
            run_child(request, namespace, gate)
        self._names_by_pid[pid] = str(request["name"])
        return pid

    def _reap(self) -> None:
        """Collect the nodes that have exited, and report each exit code."""
        while self._names_by_pid:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return
            if not pid:
                return
            name = self._names_by_pid.pop(pid, None)
            self._respond({"name": name, "pid": pid, "exit": os.waitstatus_to_exitcode(status)})

    def _respond(self, response: dict[str, Any]) -> None:
        with contextlib.suppress(OSError):
            self._sock.sendall(json.dumps(response).encode() + b"\n")


def main() -> int:
    """Run the spawner on the descriptor in ``SEATRIAL_SPAWNER_FD``."""
    try:
        sock = socket.socket(fileno=int(os.environ["SEATRIAL_SPAWNER_FD"]))
    except (KeyError, ValueError, OSError) as error:
        print(f"SEATRIAL_SPAWNER_FD must name a unix stream socket: {error}", file=sys.stderr)
        return 2
    sock.set_inheritable(False)
    # Exempt existing objects from collection, so that forked nodes keep sharing their memory pages.
    gc.collect()
    gc.freeze()
    Spawner(sock).serve()
    return 0


if __name__ == "__main__":
    sys.exit(main())
