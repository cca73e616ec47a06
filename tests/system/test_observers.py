"""All observer types at once, on a custom network."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.system.conftest import Trial

pytestmark = [pytest.mark.system, pytest.mark.lab]

NODE = '''"""A chain of 20 blocks a second. Calls by JSON-RPC need the login that each start makes anew."""
import base64, http.server, json, secrets, sys, threading, time

index, address, data = int(sys.argv[1]), sys.argv[2], sys.argv[3]
login = "me:" + secrets.token_hex(8)
open(data + "/cookie", "w").write(login)
basic = "Basic " + base64.b64encode(login.encode()).decode()

def tip():
    return int(time.time() * 20) % 10**8 - 3 * index

class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, body, status=200):
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        if self.path == "/metrics":
            return self.answer(b'# TYPE sent counter\\nsent{dir="in"} 5\\nsent{dir="out"} 1.5e+03\\n')
        self.answer({"path": self.path, "key": self.headers["X-Key"], "token": self.headers["Authorization"]})

    def do_POST(self):
        call = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.headers["Authorization"] != basic:
            return self.answer(b"", 401)
        if call["method"] == "height":
            return self.answer({"result": tip()})
        height = int(call["params"][0], 16)
        if height > tip():
            return self.answer({"error": {"code": -8, "message": "Block height out of range"}}, 500)
        self.answer({"result": {"number": hex(height), "hash": "x%d" % height}, "error": None})

    def log_message(self, *words):
        pass

print("listening, epoch=7", flush=True)
other = http.server.ThreadingHTTPServer((address, 8001), Handler)
threading.Thread(target=other.serve_forever, daemon=True).start()
http.server.ThreadingHTTPServer(("127.0.0.1", 8000), Handler).serve_forever()
'''

SCENARIO = """
seatrial: 2
network:
  driver: local
  nodes:
    count: 3
    run: [python3, node.py, $index, $address, $data]
    ports: {rpc: 8000, own: 8001}
    ready: {port: 8000}
  observe:
    - {rpc: height, ports: {rpc: 8000}, login: {file: $data/cookie}, facts: {height: .}}
    - {rpc: block, params: [0x$height], ports: {rpc: 8000}, login: {file: $data/cookie}, facts: {head: [number, hash]}}
    - {prometheus: /metrics, ports: {rpc: 8000}, facts: {sent: 'sent{dir="out"}'}}
    - {http: /of/$name, on: address, ports: {own: 8001}, every: 1s, headers: {X-Key: {env: TRIED_KEY}},
       token: {env: TRIED_TOKEN}, facts: {path: path, key: key, token: token}}
    - {command: [sh, -c, 'echo role: $$ROLE'], env: {ROLE: master}, every: 1s, facts: {role: role}}
    - {log: 'epoch=(?P<epoch>[0-9]+)$$'}
    - {facts: {second: "path == '/of/n2'"}}
timeline:
  - {at: 3s, restart: {where: second}, name: again}
expect:
  - {before: faults, that: [{agree: {fact: head, lag: 100}}, sent == 1500, role == master, epoch == 7]}
  - {after: again, within: 15s, that: [{progress: head}, epoch == 7]}
  - {always: [{no_conflict: head}, {never_back: head}]}
"""
KEY, TOKEN = "a-key-of-somebody", "a-token-of-somebody"


def test_an_observer_reads_its_login_file_from_the_volume_of_a_node_with_a_disk_fault(
    trial: Callable[..., Trial], tmp_path: Path
):
    (tmp_path / "node.py").write_text(NODE)
    scenario = tmp_path / "volume.yaml"
    scenario.write_text("""
seatrial: 2
network:
  driver: local
  nodes: {count: 1, run: [python3, node.py, $index, $address, $data], ready: {port: 8000}}
  observe: {rpc: height, ports: {rpc: 8000}, login: {file: $data/cookie}, facts: {height: .}}
limits: {lose_quorum: true, hit: 100%}
timeline:
  - {at: 0s, for: 1s, starve: {of: n1, disk: full}}
expect:
  - {before: faults, within: 20s, that: {progress: height}}
""")
    live = trial(scenario, "--brief")
    done = live.end()
    assert live.events("steady"), done


def test_all_observer_types_work_and_no_secret_reaches_the_run_output(
    trial: Callable[..., Trial], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setenv("TRIED_KEY", KEY)
    monkeypatch.setenv("TRIED_TOKEN", TOKEN)
    (tmp_path / "node.py").write_text(NODE)
    scenario = tmp_path / "odd.yaml"
    scenario.write_text(SCENARIO)
    live = trial(scenario, "--allow-exec")
    done = live.end()
    assert done.code == 0, done
    steps = live.events("step")
    assert [s["targets"] for s in steps] == [["n2"]], "the target is the node that the fact names"
    first = next(e for e in live.events("sample") if "key" in e["nodes"].get("n1", {}).get("facts", {}))
    reported = first["nodes"]["n1"]["facts"]
    assert (reported["path"], reported["key"], reported["token"]) == ("/of/n1", "***", "Bearer ***")
    logins = [(live.directory / "data" / n / "cookie").read_text() for n in ("n1", "n2", "n3")]
    kept = [p for p in live.directory.rglob("*") if p.is_file() and "data" not in p.parts]
    text = json.dumps([p.read_text(errors="replace") for p in kept]) + done.out + done.err
    assert not [secret for secret in (KEY, TOKEN, *logins) if secret in text]
