"""Servers echo every credential that they get; no output may contain any part of one."""

import base64
import http.server
import json
import random
import threading
from urllib.parse import quote

import pytest

from tests.builders import mock_node
from tests.system.conftest import seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab]

VARIABLES = (
    *("OBSERVE", "COMMAND", "WORKLOAD", "SEATRIAL_WEBHOOK_TOKEN", "SEATRIAL_ALERTMANAGER_TOKEN"),
    *("SEATRIAL_ELASTICSEARCH_API_KEY", "SEATRIAL_PAGERDUTY_KEY"),
)
SECRETS = {
    name: base64.b64encode(random.Random(name).randbytes(90)).decode()
    for name in (*VARIABLES, "password", "url", "otlp")
}
SECRETS["basic"] = base64.b64encode(f"me:{SECRETS['password']}".encode()).decode()
REST = """  observe:
    - {http: /status, token: {env: OBSERVE}, facts: {height: height, echo: echo}}
    - {rpc: status, login: {file: login}, facts: {other: other}}
    - command: [sh, -c, 'printf "%193s%s" "" "$$KEY" | tr " " . >&2; exit 1']
      env: {KEY: {env: COMMAND}}
      facts: {third: third}
workload: {rate: 10/s, send: {http: /kv/$key, ports: {api: 8000}, token: {env: WORKLOAD}, ok: echo == none}}
timeline: [{at: 1s, for: 1s, pause: n2}]
expect: [{always: {not: {log: denied}}}, {always: echo == none}]
"""
PART = 7


class Echo(http.server.BaseHTTPRequestHandler):
    """Refuses a request, and quotes it in the status line and the body."""

    def do_GET(self):
        sent = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        key = json.loads(sent)["routing_key"] if "routing_key" in sent else ""
        text = mock_node.echoed(key or self.headers.get("Authorization") or self.path)
        self.send_response(403, text[:40])
        self.end_headers()
        self.wfile.write(json.dumps({"message": text, "error": {"reason": text}}).encode())

    do_POST = do_PUT = do_GET

    def log_message(self, *_):
        pass


@pytest.fixture
def url():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Echo) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def leaked(text):
    """Return the names of the secrets of which ``text`` has a part, plain or encoded."""
    parts = {text[i : i + PART] for i in range(len(text))}
    found = set()
    for name, secret in SECRETS.items():
        coded = [base64.b64encode(secret[shift:].encode()).decode() for shift in range(3)]
        for form in (secret, quote(secret, safe=""), *coded):
            if any(form[i : i + PART] in parts for i in range(len(form) - PART + 1)):
                found.add(name)
    return found


@pytest.mark.core
def test_no_output_has_any_part_of_a_credential(scenario, tmp_path, monkeypatch, url):
    for name in VARIABLES:
        monkeypatch.setenv(name, SECRETS[name])
    monkeypatch.setenv("SEATRIAL_SLACK_URL", f"{url}/{quote(SECRETS['url'], safe='')}")
    monkeypatch.setenv("SEATRIAL_WEBHOOK_URL", url)
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_HEADERS", f"Authorization=Bearer%20{SECRETS['otlp']}")
    (tmp_path / "login").write_text(f"me:{SECRETS['password']}\n")
    (out := tmp_path / "out").mkdir()
    servers = [f"{kind}:{url}" for kind in ("otlp", "elasticsearch", "pagerduty")]
    servers += ["slack", "webhook", f"alertmanager:{url},net=a"]
    exports = [f"--export={t}" for t in (*servers, f"ecs:{out}/events.json", f"textfile:{out}/m.prom")]
    ended = seatrial(
        "run",
        str(scenario(REST, network=mock_node.nodes("echo"))),
        "--out",
        str(out),
        "--allow-exec",
        *exports,
    )
    assert ended.code == 1, str(ended)
    outputs = {str(p): p.read_text(errors="replace") for p in out.rglob("*") if p.is_file()}
    outputs["terminal"] = ended.out + ended.err
    assert {name: found for name, text in outputs.items() if (found := leaked(text))} == {}
    for name in ("journal.jsonl", "verdict.json", "report.html", "junit.xml", "events.json", "n1.log"):
        assert any("***" in text for path, text in outputs.items() if path.endswith(name)), name
    for target in servers:
        assert any(f"reach {target}" in line and "***" in line for line in ended.err.splitlines()), ended.err


@pytest.mark.quick
@pytest.mark.parametrize(
    "target",
    [
        *("slack:http://127.0.0.1/{}", "http://127.0.0.1/{}", "pagerduty:{}", "otlp:http://[me:{}@127.0.0.1"),
        *("elasticsearch:http://me:a/{}@127.0.0.1", "alertmanager:http://127.0.0.1?token={},a=b"),
    ],
)
def test_the_error_for_an_invalid_export_target_does_not_leak_its_secret(target):
    ended = seatrial("run", "scenarios/devnet/halves.yaml", "--export", target.format(SECRETS["url"]))
    assert (ended.code, "--export" in ended.err, leaked(ended.err)) == (2, True, set())
