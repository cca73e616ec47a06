"""A key-value store on PySyncObj, with default settings, a journal and a dump file.

Usage: pysyncobj_node.py DATA SELF PEER,PEER
"""

import json
import logging
import secrets
import socketserver
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from pysyncobj import SyncObj, SyncObjConf, SyncObjException, replicated

data, address, peers = sys.argv[1:]


class Store(SyncObj):
    """The replicated state."""

    def __init__(self) -> None:
        settings = SyncObjConf(journalFile=f"{data}/journal", fullDumpFile=f"{data}/dump", autoTick=False)
        super().__init__(address, peers.split(","), settings)
        self.items = {}

    @replicated
    def change(self, operation: str, key: str, value: str | None = None, expected: str | None = None) -> dict:
        """Apply a put, cas or get. All three pass through the log."""
        swaps = operation == "put" or (operation == "cas" and self.items.get(key) == expected)
        if swaps:
            self.items[key] = value
        return {"swapped": swaps, "value": self.items.get(key)}


class Api(BaseHTTPRequestHandler):
    """Serves /status, /fill/KILOBYTES, /compact, /local/KEY and /OPERATION/KEY/VALUE/EXPECTED."""

    def do_GET(self) -> None:
        """Respond with JSON."""
        _, operation, *arguments = self.path.split("/")
        code = 200
        try:
            if operation == "status":
                body = {
                    "leader": store._isLeader(),
                    "led": store._getLeader() is not None,
                    "applied": store.raftLastApplied,
                    "term": store.raftCurrentTerm,
                }
            elif operation == "fill":
                for number in range(int(arguments[0])):
                    store.change("put", f"filler{number}", secrets.token_hex(500))
                body = {}
            elif operation == "compact":
                store.forceLogCompaction()
                body = {}
            elif operation == "local":
                value = store.items.get(arguments[0])
                code, body = 404 if value is None else 200, {"value": value}
            else:
                body = store.change(operation, *arguments, sync=True, timeout=4)
        except SyncObjException as error:
            code, body = 503, {"error": str(error.errorCode)}
        self.send_response(code)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, *_: object) -> None:
        """Log no requests."""


class Server(ThreadingHTTPServer):
    """An HTTP server that starts without a reverse DNS lookup."""

    request_queue_size = 128
    server_bind = socketserver.TCPServer.server_bind

    def handle_error(self, *_: object) -> None:
        """Ignore clients that have timed out."""


logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
store = Store()
threading.Thread(target=Server(("127.0.0.1", 8080), Api).serve_forever, daemon=True).start()
while True:
    store.doTick(0.05)
