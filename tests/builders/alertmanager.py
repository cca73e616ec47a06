"""A real, local-only Alertmanager, and a receiver for its notifications."""

import json
import shutil
import socket
import subprocess
import threading
import urllib.error
import urllib.request
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

PROGRAM = "prometheus-alertmanager"
PAUSE = threading.Event()
TO_THE_HOOK = """
route: {{receiver: hook, group_by: [...], group_wait: 100ms, group_interval: 1s, repeat_interval: 1s}}
receivers: [{{name: hook, webhook_configs: [{{url: "http://127.0.0.1:{port}/"}}]}}]
"""


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as found:
        return found.getsockname()[1]


class Receiver(ThreadingHTTPServer):
    """A mock on-call receiver that counts the notifications for each alert."""

    daemon_threads = True

    def __init__(self):
        self.woken = []
        super().__init__(("127.0.0.1", 0), self.Handler)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    class Handler(BaseHTTPRequestHandler):
        def log_message(self, *_):
            pass

        def do_POST(self):
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            self.server.woken += [a["labels"]["alertname"] for a in body["alerts"] if a["status"] == "firing"]
            self.send_response(200)
            self.end_headers()


class Alertmanager:
    """An Alertmanager client that is independent of the one under test."""

    def __init__(self, port, receiver, headers):
        self.url, self.receiver, self.headers = f"http://127.0.0.1:{port}", receiver, headers

    def ask(self, method, path, body=None):
        headers = {"Content-Type": "application/json", **self.headers}
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"{self.url}/api/v2{path}", data, headers, method=method)
        with urllib.request.urlopen(request, timeout=10) as response:
            return json.loads(response.read() or b"null")

    def fire(self, name, **labels):
        """An alert, as Prometheus sends it."""
        ends = datetime.now(UTC) + timedelta(hours=1)
        alert = {"labels": {"alertname": name, **labels}, "endsAt": ends.isoformat()}
        self.ask("POST", "/alerts", [alert])

    def silences(self, state="active"):
        return [s for s in self.ask("GET", "/silences") if s["status"]["state"] == state]

    def silenced(self, **labels):
        """The alerts that are kept silent, of those that have such labels."""
        found = self.ask("GET", "/alerts?active=false&inhibited=false")
        silent = [a["labels"] for a in found if a["status"]["silencedBy"]]
        return sorted(a["alertname"] for a in silent if labels.items() <= a.items())

    def wakes(self, name):
        """Wait for the alert's next notification."""
        before = self.receiver.woken.count(name)
        while self.receiver.woken.count(name) == before:
            PAUSE.wait(0.1)


@contextmanager
def alertmanager(folder, *, port=None, web="", headers=None):
    """Start an Alertmanager that stores silences in ``folder``. Skip the test if it is not installed."""
    if not shutil.which(PROGRAM):
        pytest.skip(f"{PROGRAM} is missing (Debian: {PROGRAM})")
    port = port or free_port()
    receiver = Receiver()
    (folder / "alertmanager.yml").write_text(TO_THE_HOOK.format(port=receiver.server_address[1]))
    (folder / "web.yml").write_text(web)
    command = [
        PROGRAM, f"--config.file={folder}/alertmanager.yml", f"--storage.path={folder}/data",
        f"--web.listen-address=127.0.0.1:{port}", f"--web.config.file={folder}/web.yml",
        "--cluster.listen-address=",
    ]  # fmt: skip
    found = Alertmanager(port, receiver, headers or {})
    with (folder / "log").open("w") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
        try:
            while True:
                assert process.poll() is None, (folder / "log").read_text()
                try:
                    found.ask("GET", "/status")
                    break
                except urllib.error.URLError:
                    PAUSE.wait(0.1)
            yield found
        finally:
            process.terminate()
            receiver.shutdown()
            receiver.server_close()
