"""Workloads through a real agent on local nodes, as root and as an unprivileged user."""

import time

import pytest

from tests.agent.workload.mock_servers import PORT, PREFIX, WorkloadEvents
from tests.builders.agent_client import node
from tests.builders.agent_lab import unprivileged_python

pytestmark = pytest.mark.lab
SERVER = """
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(201)
        self.send_header("Content-Length", "0")
        self.end_headers()
    def log_message(self, *_): pass
ThreadingHTTPServer(("127.0.0.1", %d), Handler).serve_forever()
"""


def test_http_and_program_workloads_reach_the_nodes_of_an_agent(anyones):
    server = [unprivileged_python(), "-c", SERVER % PORT]
    anyones.ask("create", nodes=[node("a", *server), node("b")])
    anyones.ask("start", nodes=["a", "b"])
    by_http = {"port": PORT, "path": "/", "post": "$key"}
    by_program = {"program": ["sh", "-c", "while read -r do key rest; do echo $key ok; done"]}
    streams = [
        {"node": name, "stream": i, "phase": 0, **request}
        for i, (name, request) in enumerate((("a", by_http), ("b", by_program)))
    ]
    how = {"prefix": PREFIX, "every": 0.02, "timeout": 5}
    anyones.ask("load", monitor=True, load="it", at=time.monotonic(), streams=streams, **how)
    deadline = time.monotonic() + 15
    while time.monotonic() < deadline:
        anyones.listen(0.5)
        recorded = WorkloadEvents(anyones.events)
        if recorded.acked["a"] and recorded.acked["b"]:
            break
    sent = anyones.ask("unload", monitor=True, load="it")["sent"]
    recorded = WorkloadEvents(anyones.events)
    assert {name: len(recorded.all(name)) for name in sent} == sent
    assert recorded.acked["a"]
    assert recorded.acked["b"]
    anyones.close()
    assert anyones.process.returncode == 0
