"""Prometheus exporters: a scrape endpoint, and a file for node_exporter's textfile collector.

The endpoint exists only while trials run; the file remains afterwards. Both use version 0.0.4 of
https://prometheus.io/docs/instrumenting/exposition_formats/.
"""

from __future__ import annotations

import os
import socket
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from runner.exporters.exporter import Event
from runner.exporters.metrics import Family, Metrics

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
REWRITE_EVERY_S = 15.0
UPDATED = "seatrial_textfile_updated_timestamp_seconds"


def exposition(families: Iterable[Family]) -> str:
    """Render metrics in the text exposition format."""
    lines = []
    for family in families:
        description = family.about.replace("\\", r"\\").replace("\n", r"\n")
        lines += [f"# HELP {family.name} {description}", f"# TYPE {family.name} {family.kind}"]
        lines += [f"{family.name}{_labels(labels)} {float(value)!r}" for labels, value in family.samples]
    return "".join(line + "\n" for line in lines)


def _labels(labels: Mapping[str, str]) -> str:
    """Format labels as ``{name="value",…}``, or return "" if there are none."""
    pairs = ",".join(f'{name}="{_escaped(value)}"' for name, value in labels.items())
    return f"{{{pairs}}}" if pairs else ""


def _escaped(value: str) -> str:
    """Escape a label value for the exposition format, replacing characters that UTF-8 cannot encode."""
    plain = value.encode("utf-8", "replace").decode()
    return plain.replace("\\", r"\\").replace('"', r"\"").replace("\n", r"\n")


class MetricsEndpoint:
    """Serves ``GET /metrics`` until closed. Raises OSError if it cannot bind the address."""

    def __init__(self, host: str, port: int) -> None:
        self._metrics = Metrics()
        self._text = b""
        endpoint = self

        class Handler(BaseHTTPRequestHandler):
            timeout = 10

            def do_GET(self) -> None:
                is_metrics_path = self.path.partition("?")[0] == "/metrics"
                body = endpoint._text if is_metrics_path else b"The metrics are at /metrics.\n"
                self.send_response(200 if is_metrics_path else 404)
                self.send_header("Content-Type", CONTENT_TYPE if is_metrics_path else "text/plain")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, format: str, *args: object) -> None:
                """Suppress request logging, because stderr belongs to the trial."""

        class Server(ThreadingHTTPServer):
            address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
            daemon_threads = True
            block_on_close = False

            def handle_error(self, request: object, client_address: object) -> None:
                """Ignore request errors, such as a scraper disconnecting."""

        self._server = Server((host, port), Handler)
        self.port = int(self._server.server_address[1])
        threading.Thread(target=self._server.serve_forever, name="metrics page", daemon=True).start()

    def send(self, events: Sequence[Event]) -> None:
        """Update the served metrics."""
        for event in events:
            self._metrics.feed(event)
        self._text = exposition(self._metrics.families()).encode()

    def close(self) -> None:
        """Close the port."""
        self._server.shutdown()
        self._server.server_close()


class StoredMetrics(ABC):
    """Stores metrics that outlive the command, with a timestamp that shows when they are stale."""

    def __init__(self) -> None:
        self._metrics = Metrics()
        self._last_batch: Sequence[Event] = ()

    def send(self, events: Sequence[Event]) -> float:
        """Store the metrics, and return the seconds until they must be renewed."""
        if events is not self._last_batch:  # a retried batch is already counted
            for event in events:
                self._metrics.feed(event)
        self._last_batch = events
        now = time.clock_gettime(time.CLOCK_REALTIME)
        updated = Family(UPDATED, "gauge", "Time at which Seatrial last wrote these metrics.", (({}, now),))
        self._store(exposition([*self._metrics.families(), updated]))
        return REWRITE_EVERY_S

    def close(self) -> None:  # noqa: B027
        """Do nothing, so that the metrics can still be scraped."""

    @abstractmethod
    def _store(self, text: str) -> None: ...


class Textfile(StoredMetrics):
    """Writes metrics to a file, replacing it atomically."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self._path = path

    def _store(self, text: str) -> None:
        # The collector reads only *.prom, so it never sees the incomplete file.
        temporary = self._path.with_name(f".{self._path.name}.{os.getpid()}")
        try:
            temporary.write_text(text, encoding="utf-8")
            temporary.replace(self._path)
        except OSError:
            temporary.unlink(missing_ok=True)
            raise
