"""Mock node servers whose responses depend on the request path, and collection of workload events."""

from __future__ import annotations

import json
import re
import socket
import struct
import threading
import time
from collections import defaultdict
from typing import Any

from tests.builders.monitor_lab import Lab, MonitorClient

PORT = 8080
KEY = re.compile(rb"st3fa9c1s[0-9]{4}n[0-9]{9}")
PREFIX = "st3fa9c1"


def head(status: int, length: int) -> bytes:
    return b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n" % (status, length)


def answer(body: bytes, status: int = 200) -> bytes:
    return head(status, len(body)) + body


class Server:
    """A server that stores keys and seals them into blocks. ``Lab.fork`` runs it in a separate process."""

    def __init__(self, host: str = "127.0.0.1") -> None:
        self._host = host
        self.keys: dict[bytes, int] = {}
        self.blocks: list[list[bytes]] = []
        self._open: list[bytes] = []

    def __call__(self) -> None:
        listening = socket.create_server((self._host, PORT), backlog=1024)
        while True:
            conn, _ = listening.accept()
            threading.Thread(target=self._serve, args=(conn,), daemon=True).start()

    def _serve(self, conn: socket.socket) -> None:
        conn.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        stream = conn.makefile("rb")
        while line := stream.readline():
            _, path, _ = line.split()
            length = 0
            while (header := stream.readline().strip()) != b"":
                if header.lower().startswith(b"content-length:"):
                    length = int(header.split(b":")[1])
            response = self._response_for(path.decode(), stream.read(length), conn)
            if response is None:
                return
            conn.sendall(response)

    def _response_for(self, path: str, body: bytes, conn: socket.socket) -> bytes | None:
        name, _, rest = path[1:].partition("?")[0].partition("/")
        match name:
            case "put":
                for key in set(KEY.findall(rest.encode() + body)):
                    self.keys[key] = self.keys.get(key, 0) + 1
                self._open.append(rest.encode() + body)
                return answer(b'{"header":{"revision":"7"},"code":0}')
            case "get":
                return answer(b'{"count":"%d"}' % self.keys.get(rest.encode(), 0))
            case "close":
                conn.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok")
            case "pieces":
                for part in (b"HTTP/1.1 200 OK\r\n", b"Content-Length: 4\r\n\r\n", b"do", b"ne"):
                    conn.sendall(part)
                    time.sleep(0.005)
                return b""
            case "puts":
                return answer(json.dumps([b.decode() for b in self._open]).encode())
            case "seal":
                self.blocks.append(self._open)
                self._open = []
                return answer(b"")
            case "swap":
                self.blocks[int(rest)], self._open = self._open, []
                return answer(b"")
            case "rpc":
                return self._call(json.loads(body))
            case "block":
                height = int(rest, 0)
                if height >= len(self.blocks):
                    return answer(b"null")
                return answer(json.dumps([b.decode() for b in self.blocks[height]]).encode())
            case "status":
                return answer(b"{}", int(rest[:3]))
            case "say":
                return answer(body)
            case "reset":
                conn.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                conn.close()
            case "hang":
                time.sleep(60)
        return None

    def _call(self, call: dict[str, Any]) -> bytes:
        """Blocks as Bitcoin has them: a hash for a height, and a block for a hash, in hexadecimal."""
        parameter = call["params"][0]
        if call["method"] == "getblockhash" and parameter < len(self.blocks):
            return answer(json.dumps({"result": f"0a{parameter}", "error": None}).encode())
        if call["method"] == "getblock":
            block = b"".join(self.blocks[int(parameter.removeprefix("0a"))]).hex()
            return answer(json.dumps({"result": f"00{block}", "error": None}).encode())
        return answer(b'{"result": null, "error": {"code": -8, "message": "out of range"}}', 500)


def numbers(text: str) -> list[int]:
    """Expand a text such as ``0-3,7``."""
    ends = [part.partition("-") for part in text.split(",") if part]
    return [n for first, _, last in ends for n in range(int(first), int(last or first) + 1)]


class WorkloadEvents:
    """The merged events of one workload."""

    def __init__(self, events: list[dict[str, Any]]) -> None:
        self.sent: dict[str, int] = {}
        self.acked: dict[str, dict[int, float]] = defaultdict(dict)
        self.refused: dict[str, dict[int, str]] = defaultdict(dict)
        self.unknown: dict[str, dict[int, str]] = defaultdict(dict)
        self.causes: dict[str, dict[int, str]] = defaultdict(dict)
        self.found: dict[str, dict[str, list[int]]] = defaultdict(lambda: defaultdict(list))
        self.twice: dict[str, dict[str, list[int]]] = defaultdict(lambda: defaultdict(list))
        self.height: dict[str, int] = {}
        for event in events:
            if event["event"] == "load":
                for node, update in event["nodes"].items():
                    self._take(node, update)
            elif event["event"] == "found" and "blocks" not in event:
                if event.get("audit"):
                    self.found[event["node"]].clear()
                for what in ("of", "twice"):
                    into = self.found if what == "of" else self.twice
                    for stream, text in event.get(what, {}).items():
                        into[event["node"]][stream] += numbers(text)
                self.height[event["node"]] = event.get("height")

    def _take(self, node: str, update: dict[str, Any]) -> None:
        assert update["sent"] >= self.sent.get(node, 0)
        self.sent[node] = update["sent"]
        for number, ms in zip(numbers(update["acked"]), update["ms"], strict=True):
            assert number not in self.acked[node]
            self.acked[node][number] = ms
        for what in ("refused", "unknown", "causes"):
            for why, text in update.get(what, {}).items():
                getattr(self, what)[node] |= dict.fromkeys(numbers(text), why)

    def all(self, node: str) -> list[int]:
        """Return the numbers of all requests with a reported outcome."""
        return sorted([*self.acked[node], *self.refused[node], *self.unknown[node]])


def start(lab: Lab, monitor: MonitorClient, i: int) -> int:
    """Start a server in node i, wait until it is ready, and return its PID."""
    pid = lab.fork(i, Server())
    deadline = time.monotonic() + 5
    gets = [{"key": "it", "node": f"n{i}", "port": PORT, "path": "/status/200"}]
    while monitor.ask("fetch", gets=gets)["it"]["status"] != 200:
        assert time.monotonic() < deadline
        time.sleep(0.02)
    return pid


def begin(
    monitor: MonitorClient, *streams: dict[str, Any], rate: float = 100.0, timeout: float = 2.0, **more: Any
) -> float:
    """Start a workload with this total rate per second. Return when the first request is due."""
    stream_specs = [{"stream": i, "phase": i / rate, "port": PORT, **one} for i, one in enumerate(streams)]
    at = time.monotonic() + 0.05
    order = {"prefix": PREFIX, "seed": 7, "at": at, "timeout": timeout, "streams": stream_specs, **more}
    monitor.ask("load", load="it", every=max(1, len(stream_specs)) / rate, **order)
    return at


def end(monitor: MonitorClient) -> WorkloadEvents:
    """Stop sending, and return the events reported so far."""
    sent = monitor.ask("unload", load="it")["sent"]
    recorded = WorkloadEvents(monitor.events)
    assert sent == {node: recorded.sent.get(node, 0) for node in sent}
    for node, count in sent.items():
        assert recorded.all(node) == list(range(count)), "each has settled, and once"
    return recorded
