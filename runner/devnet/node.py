"""Runs one devnet node as a process: ``python -m runner.devnet.node --config FILE``.

Peer messages are processed at most once per tick (a twentieth of a layer), so that a hundred nodes fit on two
cores. The status API responds immediately.
"""

from __future__ import annotations

import argparse
import errno
import json
import os
import re
import select
import signal
import socket
import sys
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

from runner.devnet.bugs import build
from runner.devnet.config import BadConfig, Config, read
from runner.devnet.core import Core
from runner.devnet.disk import Disk
from runner.devnet.events import (
    Accepted,
    Action,
    Close,
    Closed,
    Dial,
    Dialled,
    Event,
    Log,
    Now,
    Received,
    Send,
    Store,
    Submitted,
    Tick,
)
from runner.devnet.frames import Malformed, Splitter, encode, read_transaction
from runner.devnet.status_server import StatusServer

MAX_UNSENT = 1 << 20
IP_BIND_ADDRESS_NO_PORT = 24


def read_clocks() -> Now:
    """Read this process's clocks directly, so that clock skew faults affect the node."""
    return Now(time.time(), time.monotonic())  # noqa: TID251 - a node of the network has a clock of its own


@dataclass
class _Connection:
    link: int
    sock: socket.socket
    is_connected: bool
    splitter: Splitter = field(default_factory=Splitter)
    unsent: bytearray = field(default_factory=bytearray)


class Node:
    """The I/O layer that runs a core on real sockets until the process is terminated.

    Raises ``OSError`` if an address or the disk is unusable.
    """

    def __init__(self, config: Config) -> None:
        self.config = config
        # The minimum time between ticks: a twentieth of a layer, but between 10 and 100 ms.
        self._tick_s = min(0.1, max(0.01, config.layer_s / 20))
        self._disk = Disk(config.data)
        core_class = build(config)  # with the configured bugs
        self.core: Core = core_class(config, self._disk.read())
        self._connections: dict[int, _Connection] = {}
        """The peer connections by link, the number by which the core knows a connection."""
        self._by_fd: dict[int, _Connection] = {}
        self._unwritten: list[Sequence[Any]] = []
        """The records that the core has stored, and that are not on disk yet."""
        self._log_lines: list[str] = []
        self._next_link = 0
        self._listener = socket.create_server((config.address, config.port), backlog=128)
        self._listener.setblocking(False)
        self._epoll = select.epoll()
        self._epoll.register(self._listener, select.EPOLLIN)
        self._status = StatusServer(config.status_host, config.status_port, self._handle_request)
        # Nest both epoll objects in a third, to wait for peers and status clients at once.
        self._combined_epoll = select.epoll()
        self._combined_epoll.register(self._epoll, select.EPOLLIN)
        self._combined_epoll.register(self._status.epoll, select.EPOLLIN)

    # -- the loop --

    def run(self) -> None:
        """Run the event loop forever."""
        config, final = self.config, self.core.ledger.finalized
        count = len(config.names)
        self._log(f"{config.name} of {count} at {config.address}:{config.port}, finalized {final.height}")
        last_tick = 0.0
        due = time.monotonic()
        while True:
            # Leave the peers unread for the minimum tick interval, so that their messages are batched. Then
            # tick as soon as a peer socket is ready, or the core's timer is due.
            self._serve_status_until(last_tick + self._tick_s)
            ready = self._wait(due)
            if not ready and time.monotonic() < due:
                continue
            if ready:
                self._receive()
            self._execute(self.core.handle(read_clocks(), Tick()))
            self._flush_disk_and_log()
            last_tick = time.monotonic()
            due = last_tick + self.core.due_s(read_clocks())

    def _serve_status_until(self, end: float) -> None:
        """Serve only the status API until the monotonic time ``end``."""
        while (remaining_s := end - time.monotonic()) > 0:
            if self._status_ready(remaining_s):
                self._status.serve()

    def _status_ready(self, within_s: float) -> bool:
        return bool(select.select([self._status.epoll], [], [], within_s)[0])

    def _wait(self, due: float) -> bool:
        """Wait for I/O until ``due``, serving status requests; return whether a peer socket is ready."""
        peer_ready = False
        for fd, _ in self._combined_epoll.poll(max(0.0, due - time.monotonic())):
            if fd == self._status.epoll.fileno():
                self._status.serve()
            else:
                peer_ready = True
        return peer_ready

    # -- sockets --

    def _receive(self) -> None:
        """Handle the ready peer sockets: accept new connections, and serve existing ones."""
        for fd, event in self._epoll.poll(timeout=0, maxevents=256):
            if fd == self._listener.fileno():
                self._accept()
                continue
            connection = self._by_fd.get(fd)
            if connection is not None:
                self._handle_socket(connection, event)

    def _accept(self) -> None:
        """Accept up to 32 waiting peer connections, and report each to the core."""
        for _ in range(32):
            try:
                sock, _ = self._listener.accept()
            except OSError:
                return
            self._next_link += 1
            self._register(_Connection(self._next_link, sock, is_connected=True), select.EPOLLIN)
            self._dispatch(Accepted(self._next_link))

    def _register(self, connection: _Connection, events: int) -> None:
        connection.sock.setblocking(False)
        connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._connections[connection.link] = connection
        self._by_fd[connection.sock.fileno()] = connection
        self._epoll.register(connection.sock, events)

    def _handle_socket(self, connection: _Connection, event: int) -> None:
        """Handle a peer socket's readiness: finish connecting, or else write and read."""
        if not connection.is_connected:
            if connection.sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                self._on_connection_lost(connection)
                return
            connection.is_connected = True
            self._epoll.modify(connection.sock, select.EPOLLIN)
            self._dispatch(Dialled(connection.link))
            return
        if event & select.EPOLLOUT:
            self._flush_unsent(connection)
        if event & (select.EPOLLIN | select.EPOLLHUP | select.EPOLLERR):
            self._read(connection)

    def _read(self, connection: _Connection) -> None:
        """Read from a peer, and pass each complete frame, or the connection's end, to the core."""
        try:
            data = connection.sock.recv(1 << 18)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            self._on_connection_lost(connection)
            return
        try:
            frames = connection.splitter.feed(data)
        except Malformed:
            self._dispatch(Received(connection.link, frame=None))  # None reports malformed data
            return
        for frame in frames:
            if connection.link in self._connections:  # an earlier frame may have closed the link
                self._dispatch(Received(connection.link, frame))

    def _flush_unsent(self, connection: _Connection) -> None:
        """Send as much buffered data as possible, and watch for writability only while some remains."""
        try:
            sent = connection.sock.send(connection.unsent)
        except BlockingIOError:
            sent = 0
        except OSError:
            return  # the next read reports the closed connection
        had_unsent = bool(connection.unsent)
        del connection.unsent[:sent]
        if had_unsent:
            write_mask = select.EPOLLOUT if connection.unsent else 0
            self._epoll.modify(connection.sock, select.EPOLLIN | write_mask)

    def _forget(self, connection: _Connection) -> None:
        self._connections.pop(connection.link, None)
        self._by_fd.pop(connection.sock.fileno(), None)
        connection.sock.close()

    def _on_connection_lost(self, connection: _Connection) -> None:
        self._forget(connection)
        self._dispatch(Closed(connection.link))

    # -- actions of the core --

    def _dispatch(self, event: Event) -> None:
        self._execute(self.core.handle(read_clocks(), event))

    def _execute(self, actions: Iterable[Action]) -> None:
        """Carry out the core's actions in order. Disk records and log lines are buffered."""
        for action in actions:
            if isinstance(action, Store):
                self._unwritten.append(action.record)
            elif isinstance(action, Send):
                self._send(action)
            elif isinstance(action, Log):
                self._log(action.text)
            elif isinstance(action, Dial):
                self._dial(action)
            elif isinstance(action, Close) and action.link in self._connections:
                self._forget(self._connections[action.link])

    def _send(self, action: Send) -> None:
        """Queue a frame for a peer and try to send it. Close the connection if its backlog is too large."""
        self._write_disk()  # a vote must be persisted before it is sent
        connection = self._connections.get(action.link)
        if connection is None:
            return
        had_unsent = bool(connection.unsent)
        connection.unsent += encode(action.frame)
        if len(connection.unsent) > MAX_UNSENT:
            self._on_connection_lost(connection)
        elif not had_unsent:
            self._flush_unsent(connection)

    def _dial(self, action: Dial) -> None:
        """Start a non-blocking connection to a peer; report an immediate failure to the core as a close."""
        sock = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
        sock.setblocking(False)
        try:
            sock.setsockopt(socket.IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1)
            sock.bind((self.config.address, 0))
            code = sock.connect_ex((action.address, self.config.port))
        except OSError as error:
            code = error.errno or errno.EINVAL
        if code in (0, errno.EINPROGRESS):
            # The connection is not established until the socket becomes writable.
            self._register(_Connection(action.link, sock, is_connected=False), select.EPOLLOUT)
        else:
            sock.close()
            self._dispatch(Closed(action.link))

    # -- disk, log, status --

    def _write_disk(self) -> None:
        if self._unwritten:
            self._disk.append(self._unwritten)
            self._unwritten.clear()

    def _flush_disk_and_log(self) -> None:
        self._write_disk()
        if self._log_lines:
            text, self._log_lines = "".join(self._log_lines), []
            sys.stdout.write(text)
            sys.stdout.flush()

    def _log(self, text: str) -> None:
        wall = read_clocks().wall
        stamp = time.strftime("%H:%M:%S", time.gmtime(wall))
        self._log_lines.append(f"{stamp}.{int(wall % 1 * 1000):03d} {text}\n")

    def _handle_request(self, path: str, posted: bytes | None) -> tuple[int, Any]:
        """Answer a status API request with (HTTP status, JSON value). ``posted`` is the body of a POST."""
        self._write_disk()  # never report state that a crash could lose
        facts = self.core.facts(read_clocks())  # for every path, so that a hung core answers none
        if posted is not None:
            return self._submit(posted) if path == "/transactions" else (405, {"error": "read-only path"})
        if path == "/status":
            return 200, facts
        if path == "/peers":
            return 200, {"peers": self.core.peer_facts()}
        if path == "/health":
            return (200 if facts["synced"] else 503), {"synced": facts["synced"], "peers": facts["peers"]}
        if path.startswith("/blocks/"):
            height = path.removeprefix("/blocks/")
            block = self.core.block_facts(int(height)) if re.fullmatch("[0-9]{1,15}", height) else None
            return (200, block) if block else (404, {"error": "no finalized block at that height"})
        if match := re.fullmatch("/chain/([0-9]{1,15})", path):
            # ``line`` returns the canonical chain's block at this height, finalized or not, if it exists.
            blocks = [
                {"height": found_block.height, "hash": found_block.hash}
                for found_block in self.core.ledger.line(start=int(match[1]), count=1)
            ]
            return (200, blocks[0]) if blocks else (404, {"error": "no block at that height"})
        paths = "/status, /peers, /health, /blocks/HEIGHT and /chain/HEIGHT"
        return 404, {"error": f"unknown path: GET {paths}, or POST /transactions"}

    def _submit(self, posted: bytes) -> tuple[int, Any]:
        """Validate, persist and acknowledge a posted transaction; return (HTTP status, JSON value)."""
        try:
            text = posted.decode().strip()
            transaction = read_transaction(json.loads(text)["key"] if text.startswith("{") else text)
        except (ValueError, KeyError, RecursionError):
            return 400, {"error": 'expected {"key": TEXT}, of up to 128 printable characters, none a quote'}
        if not self.core.has_room():
            return 503, {"error": "too many transactions are waiting"}
        self._dispatch(Submitted(transaction))
        self._write_disk()
        return 200, {"accepted": True}


def exit_on_signal() -> None:
    """Make SIGINT and SIGTERM end this process. PID 1 of a container ignores them by default."""
    is_pid_1 = os.getpid() == 1
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, (lambda *_: sys.exit(0)) if is_pid_1 else signal.SIG_DFL)


def run(config: Config) -> int:
    """Run a node, and return an exit code if it fails."""
    exit_on_signal()
    try:
        Node(config).run()
    except (OSError, BadConfig) as error:
        print(f"{config.name} cannot run: {error}", flush=True)
        return 1
    return 0


def main(argv: Sequence[str] | None = None) -> int:
    """Read the configuration file and run the node."""
    parser = argparse.ArgumentParser(prog="python -m runner.devnet.node", description=__doc__)
    parser.add_argument("--config", required=True, help="a JSON file, see runner.devnet.config")
    options = parser.parse_args(argv)
    try:
        with open(options.config, encoding="utf-8") as file:
            config = read(json.load(file))
    except (OSError, ValueError, TypeError, AttributeError) as error:
        print(f"{options.config}: {error}", file=sys.stderr)
        return 2
    return run(config)


if __name__ == "__main__":
    sys.exit(main())
