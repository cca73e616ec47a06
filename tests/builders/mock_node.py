"""A mock node for live tests: a chain, a leader, a key-value store and a log, with optional defects.

    mock_node.py NAME FOLDER [DEFECT[=VALUE][@NODE][:WHEN]]...

Nodes share their state through FOLDER, so partitions do not affect them. A defect applies to NODE (default:
all nodes) during WHEN (default: always). WHEN is ``restart`` (once any node has restarted), or ``FROM`` or
``FROM-TO`` in seconds since the first node started. Example: ``slow=1.5@n1:restart``.

    GET /status      height, hash, leader, is_leader, state
    GET /block/N     height, hash, keys; 404 for an empty slot or above the tip
    PUT /kv/KEY      store the request body (POST works too)
    GET /kv/KEY      key, value; 404 if the key is absent

Use ``nodes()`` to put it into a scenario. It needs only the standard library.
"""

from __future__ import annotations

import base64
import http.server
import json
import os
import re
import socketserver
import sys
import threading
import time
import zlib
from pathlib import Path
from typing import Any
from urllib.parse import quote

PORT = 8000
SLOT_S = 0.25
DEFECTS = {
    "fork": "hashes differ from height VALUE on (default 0)",
    "halt": "the chain stops growing",
    "empty": "slots whose height modulo 2 is VALUE have no block",
    "prune": "only the last VALUE blocks are served",
    "leader": "VALUE is reported as the leader instead of n1",
    "slow": "responses take VALUE seconds",
    "status": "responses have HTTP status VALUE",
    "error": "responses are error objects with HTTP status 200",
    "reject": "writes are rejected with status 400 and the reason VALUE",
    "unborn": "the height is -1 until the first write",
    "large": "responses are padded with VALUE bytes",
    "lose": "one key in VALUE is lost (default: every key)",
    "stale": "writes to other nodes become visible after VALUE seconds",
    "corrupt": "reads return a wrong value",
    "log": "VALUE is logged in every slot",
    "echo": "the Authorization header is logged, and quoted in responses",
    "crash": "the process exits with status VALUE (default 1)",
}
_DEFECT = re.compile(r"(\w+)(?:=(.*?))?(?:@([\w-]+))?(?::(restart|[\d.]+(?:-[\d.]+)?))?", re.DOTALL)


def nodes(*defects: str, count: int = 3) -> str:
    """Return the value of ``network.nodes`` for mock nodes, as one line of YAML. The port is ``api``."""
    run = ["python3", "-S", str(Path(__file__).resolve()), "$name", "$run/mock", *defects]
    return json.dumps({"count": count, "run": run, "ports": {"api": PORT}, "ready": {"port": PORT}})


def echoed(credential: str) -> str:
    """Quote a credential as careless servers do: whole, truncated, encoded and decoded."""
    forms = [credential, credential[-12:], quote(credential, safe=""), credential.replace("/", "\\/")]
    forms.append(base64.b64encode(credential.encode()).decode())
    if credential.startswith("Basic "):
        forms.append(base64.b64decode(credential[6:]).decode())
    return f"denied {', '.join(forms)}"


class Node:
    """One node's view of the shared state."""

    def __init__(self, name: str, folder: Path, defects: list[str]) -> None:
        self.name, self.folder, self.defects = name, folder, []
        for text in defects:
            match = _DEFECT.fullmatch(text)
            if match is None or match[1] not in DEFECTS:
                sys.exit(f"invalid defect {text!r}: expected one of {', '.join(DEFECTS)}")
            if match[3] in (None, name):
                self.defects.append((match[1], match[2] or "", match[4] or "0"))
        folder.mkdir(parents=True, exist_ok=True)
        self._append("starts", [name, time.monotonic()])
        self._zero = self._records("starts")[0][1]
        self._slot = int(self._now() / SLOT_S) + 2

    def _append(self, file: str, record: list[Any]) -> None:
        with (self.folder / file).open("a") as out:
            out.write(json.dumps(record) + "\n")

    def _records(self, file: str) -> list[Any]:
        path = self.folder / file
        return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []

    def _now(self) -> float:
        return time.monotonic() - self._zero

    def _active(self, when: str) -> bool:
        if when == "restart":
            starts = self._records("starts")
            return len(dict(starts)) < len(starts)
        start, _, end = when.partition("-")
        return float(start) <= self._now() < float(end or "inf")

    def defect(self, kind: str) -> str | None:
        """Return the value of an active defect (empty if it has none), or None if it is inactive."""
        return next((value for one, value, when in self.defects if one == kind and self._active(when)), None)

    def _empty(self, height: int) -> bool:
        return self.defect("empty") == str(height % 2)

    def tip(self) -> int:
        """Return the height of the latest block."""
        if self.defect("unborn") is not None and not self._records("writes"):
            return -1
        if self.defect("halt") is None:
            self._slot = int(self._now() / SLOT_S) + 2
        return self._slot - self._empty(self._slot)

    def _point(self, height: int) -> dict[str, Any]:
        fork = self.defect("fork")
        branch = "fork" if fork is not None and height >= int(fork or 0) else "main"
        return {"height": height, "hash": f"{branch}{height}"}

    def _writes(self) -> list[Any]:
        """Return the visible writes as (key, value, height)."""
        lose, before = self.defect("lose"), self._now() - float(self.defect("stale") or 0)
        return [
            (key, value, height)
            for key, value, height, node, at in self._records("writes")
            if (node == self.name or at <= before)
            and (lose is None or zlib.crc32(key.encode()) % int(lose or 1))
        ]

    def respond(self, method: str, path: str, body: str) -> tuple[int, dict[str, Any]]:
        """Return the HTTP status and the JSON document for a request."""
        if self.defect("error") is not None or self.defect("status"):
            return int(self.defect("status") or 200), {"error": "store unavailable"}
        route, _, key = path[1:].partition("/")
        tip = self.tip()
        if route == "status":
            leader = self.defect("leader")
            leader = "n1" if leader is None else leader
            return 200, {
                **self._point(tip),
                "leader": leader,
                "is_leader": leader == self.name,
                "state": "ok",
            }
        if route == "block" and key.isdigit():
            height = int(key)
            if tip - int(self.defect("prune") or tip) <= height <= tip and not self._empty(height):
                return 200, {**self._point(height), "keys": [k for k, _, h in self._writes() if h == height]}
        if route == "kv" and method != "GET":
            if reason := self.defect("reject"):
                return 400, {"error": reason}
            self._append("writes", [key, body, tip + 2, self.name, self._now()])
            return 200, {"ok": True}
        if route == "kv" and (values := [value for k, value, _ in self._writes() if k == key]):
            return 200, {"key": key, "value": values[-1] if self.defect("corrupt") is None else "corrupt"}
        return 404, {"error": "not found"}


class Handler(http.server.BaseHTTPRequestHandler):
    """Serves ``node`` over HTTP."""

    protocol_version, wbufsize = "HTTP/1.1", -1
    node: Node

    def do_GET(self) -> None:
        """Respond with the state at the time of the request, however late."""
        sent = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        status, document = self.node.respond(self.command, self.path, sent)
        if self.node.defect("echo") is not None:
            document["echo"] = echoed(self.headers.get("Authorization", ""))
            if "error" in document:
                document["error"] = {"code": -1, "message": document["echo"]}
            print(document["echo"], flush=True)
        time.sleep(float(self.node.defect("slow") or 0))
        body = json.dumps(document).encode() + b" " * int(self.node.defect("large") or 0)
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_PUT = do_POST = do_GET

    def log_message(self, *_: Any) -> None:
        """Keep requests out of the node's log."""


class Server(socketserver.ThreadingTCPServer):
    """Unlike ``HTTPServer``, it starts without a DNS lookup."""

    allow_reuse_address, daemon_threads, request_queue_size = True, True, 128


def main(name: str, folder: str, *defects: str) -> None:
    """Serve requests and write the log until the process is killed."""
    node = Handler.node = Node(name, Path(folder), list(defects))
    threading.Thread(target=Server(("", PORT), Handler).serve_forever, daemon=True).start()
    while (status := node.defect("crash")) is None:
        print(node.defect("log") or f"committed height={node.tip()}", flush=True)
        time.sleep(SLOT_S)
    os._exit(int(status or 1))


if __name__ == "__main__":
    main(*sys.argv[1:])
