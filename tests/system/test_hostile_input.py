"""Malicious nodes and scenarios cannot control the terminal, run shell code or write other files."""

from __future__ import annotations

import os
import resource
import subprocess
import sys
import textwrap
import xml.etree.ElementTree as ElementTree

import pytest

from tests.system.conftest import COMMAND, ROOT

pytestmark = [pytest.mark.system, pytest.mark.lab]

NODE = """
import http.server, json, os, sys
EVIL = "\\x1b]0;owned\\x07\\x1b[2J[bold red]x[/bold red]<script>alert(1)</script>]]>&amp;\\u202e"
class Answer(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        print(EVIL + " log line that matters", flush=True)
        body = json.dumps({"height": 1, "head": EVIL, "peers": {"a": {"b": EVIL}}, "deep": EVIL * 1000}).encode()
        if sys.argv[1].endswith("2"):
            body = b"[" * 200000
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
    def log_message(self, *args):
        pass
print(json.dumps(sorted(os.environ)), file=open(sys.argv[2] + "/environment", "w"))
print(json.dumps(sys.argv), file=open(sys.argv[2] + "/words", "w"))
http.server.HTTPServer(("0.0.0.0", 8080), Answer).serve_forever()
"""


@pytest.fixture
def network(tmp_path):
    """A scenario of three such nodes, with shell metacharacters in their commands."""
    program = tmp_path / "node.py"
    program.write_text(NODE)
    text = f"""
        seatrial: 1
        name: harm
        about: "[bold]markup[/bold] \\e[31m and <b>tags</b>"
        network:
          driver: local
          observe: {{http: /, ports: {{http: 8080}}, facts: {{height: height, head: head, peers: peers, deep: deep}}}}
          nodes:
            names: n
            count: 3
            run: [{sys.executable}, {program}, $name, $data, "; touch {tmp_path}/owned", "$$(touch {tmp_path}/owned)", "`touch {tmp_path}/owned`"]
            ready: {{port: 8080}}
        timeline:
          - {{at: 500ms, for: 1s, isolate: n1, name: alone}}
        expect:
          - {{before: faults, within: 10s, hold: 1s, that: {{is: height >= 1, of: [n1, n3]}}}}
          - {{always: [{{is: height >= 1, of: nodes}}, {{not: {{log: log line that matters}}}}]}}
    """
    path = tmp_path / "harm.yaml"
    path.write_text(textwrap.dedent(text))
    return path


@pytest.mark.core
def test_malicious_node_cannot_control_the_terminal_run_code_or_read_secrets(network, tmp_path):
    secret = "s3cr3t-of-a-person"
    done = subprocess.run(
        [*COMMAND, "run", str(network), "--out", str(tmp_path / "runs")],
        cwd=ROOT, capture_output=True, text=True, timeout=90, check=False,
        env={**os.environ, "API_TOKEN": secret, "TERM": "xterm"}, stdin=subprocess.DEVNULL,
    )  # fmt: skip
    assert done.returncode == 1, done.stdout + done.stderr
    run = next((tmp_path / "runs").glob("*/journal.jsonl")).parent
    for output in (done.stdout, done.stderr):
        assert "\x1b]" not in output
        assert "\x1b[2J" not in output
        assert "\u202e" not in output
        assert "Traceback" not in output
    assert not (tmp_path / "owned").exists()
    for path in run.rglob("*"):
        if path.is_file() and path.parent.name != "logs":
            assert secret not in path.read_text(errors="replace"), path
    environment = (run / "data" / "n1" / "environment").read_text()
    assert "API_TOKEN" not in environment
    assert "; touch" in (run / "data" / "n1" / "words").read_text()
    assert max(len(line) for line in (run / "journal.jsonl").read_text().splitlines()) < 20_000
    ElementTree.parse(run / "junit.xml") if (run / "junit.xml").exists() else None


@pytest.mark.parametrize(
    "text",
    [
        "a: &a [x, x]\nb: &b [*a, *a]\nc: [*b, *b]\n",
        "[" * 100_000,
        "seatrial: 1\nname: x\nnetwork: {driver: local, nodes: {count: 999999999, use: devnet}}\n",
        "seatrial: 1\nname: ../../etc/x\n",
        "seatrial: 1\nname: x\nnetwork: ../../../../../../etc/shadow\n",
        "seatrial: 1\nname: x\nnetwork: /dev/zero\n",
        "!!python/object/apply:os.system ['true']\n",
    ],
    ids=["aliases", "depth", "count", "name", "file", "device", "tag"],
)
def test_yaml_bomb_exits_2_with_a_clear_error_within_a_memory_limit(text, tmp_path):
    path = tmp_path / "bomb.yaml"
    path.write_text(text)

    def bounded():
        resource.setrlimit(resource.RLIMIT_AS, (1 << 30, 1 << 30))

    done = subprocess.run(
        [*COMMAND, "check", str(path)],
        cwd=ROOT, capture_output=True, text=True, timeout=30, check=False, preexec_fn=bounded,
    )  # fmt: skip
    assert done.returncode == 2, done
    assert "Traceback" not in done.stdout + done.stderr
    assert "bomb.yaml:" in done.stdout + done.stderr
