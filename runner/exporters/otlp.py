"""The OTLP/HTTP exporter: metrics, one trace per run, and events as log records.

A signal that gets a 404, such as logs at a Collector without a logs pipeline, is no longer sent.
"""

from __future__ import annotations

import json
import os
import socket
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any
from urllib.parse import unquote

from runner import __version__
from runner.exporters import otlp_json
from runner.exporters.exporter import RUN_KEY, BadTarget, Event, Exporter, PermanentError
from runner.exporters.http_client import HttpStatusError, parse_server_url, secret, send_request
from runner.exporters.json_lines import line
from runner.exporters.metrics import Metrics
from runner.exporters.otlp_trace import RunTrace
from runner.redaction import register

HEADERS = "OTEL_EXPORTER_OTLP_HEADERS"
RESEND_INTERVAL_S = 60.0
"""The interval for resending unchanged metrics, since backends expire series after a few minutes."""
NOT_FOUND = 404
RETRYABLE_STATUSES = frozenset((429, 502, 503, 504))
"""The only statuses for which OTLP allows a retry."""


class Otlp:
    """Sends to ``/v1/metrics``, ``/v1/traces`` and ``/v1/logs`` under the base ``url``."""

    def __init__(self, url: str, headers: Mapping[str, str]) -> None:
        self._url = url.rstrip("/")
        self._headers = {"Content-Type": "application/json", **headers}
        self._resource = resource()
        self._disabled_signals = {signal for signal in ("metrics", "traces", "logs") if _is_disabled(signal)}
        self._unsupported: set[str] = set()
        self._has_accepted_any = False
        self._metrics = Metrics()
        self._started = datetime.now(UTC)
        self._traces: dict[str, RunTrace] = {}
        """The traces, keyed by the events' ``of`` field, which distinguishes concurrent runs."""
        self._last_batch: Sequence[Event] = ()
        self._records: list[otlp_json.Message] = []
        self._spans: list[otlp_json.Message] = []
        self._refused: list[str] = []

    def send(self, events: Sequence[Event]) -> float | None:
        """Send the current metrics and the events' logs and spans. Raises RetryableError, PermanentError.

        Return the seconds after which to be called again, even without events.
        """
        # A retry passes the same batch again, which must not be processed twice.
        if events is not self._last_batch:
            self._last_batch = events
            for event in events:
                self._feed(event)
        if families := self._metrics.families():
            self._post(
                "metrics", otlp_json.metrics(self._resource, families, datetime.now(UTC), self._started)
            )
        self._send_logs_and_spans()
        return RESEND_INTERVAL_S

    def close(self) -> None:
        """Finish and send the traces of runs without a verdict. Raises RetryableError, PermanentError."""
        for trace in self._traces.values():
            trace.finish()
            self._drain_trace(trace)
        self._send_logs_and_spans()

    def _feed(self, event: Event) -> None:
        """Update the metrics and the run's trace from one event."""
        self._metrics.feed(event)
        run_key = str(event.get(RUN_KEY, ""))
        trace = self._traces.setdefault(run_key, RunTrace())
        trace.feed(event)
        if event["event"] == "exit":  # the run's process exited, so no more events follow
            trace.finish()
            del self._traces[run_key]
        self._drain_trace(trace)

    def _drain_trace(self, trace: RunTrace) -> None:
        """Move a trace's log records and finished spans to the lists that await sending."""
        self._records += trace.records
        self._spans += trace.spans
        trace.records, trace.spans = [], []

    def _send_logs_and_spans(self) -> None:
        """Post the pending log records and spans, and then report the server's rejections.

        Raises PermanentError if the server has rejected any post since the last call, including one of
        metrics.
        """
        if self._records:
            self._post("logs", otlp_json.logs(self._resource, self._records))
            self._records = []
        if self._spans:
            self._post("traces", otlp_json.traces(self._resource, self._spans))
            self._spans = []
        # A server may lack some signals, which then get a 404. That is an error only if it accepts none.
        if self._unsupported and not self._has_accepted_any:
            missing_paths = [f"/v1/{signal}" for signal in sorted(self._unsupported)]
            raise PermanentError(f"{NOT_FOUND}: the server has no {' and no '.join(missing_paths)}")
        if refused := self._refused:
            self._refused = []
            raise PermanentError(refused[0])

    def _post(self, signal: str, message: otlp_json.Message) -> None:
        """Post a message unless its signal is disabled or unsupported. Raises RetryableError."""
        # After a 404, a signal is given up only if the server has accepted something else.
        if signal in self._disabled_signals or (signal in self._unsupported and self._has_accepted_any):
            return
        try:
            response = send_request(
                "POST", f"{self._url}/v1/{signal}", line(message), self._headers, busy=RETRYABLE_STATUSES
            )
        except HttpStatusError as error:
            if error.status == NOT_FOUND:
                self._unsupported.add(signal)
            else:
                self._refused.append(f"{signal}: {error}")
            return
        self._has_accepted_any = True
        if rejection := _rejected(response):
            self._refused.append(f"{signal}: {rejection}")


def otlp(where: str) -> Callable[[], Exporter]:
    """Send metrics, traces and events to an OpenTelemetry Collector: ``otlp:http://HOST:4318``.

    Metrics keep their names and labels, and are sent with each event and once per minute. Each run is a trace
    whose root span has the verdict as its status, with a child span for each interval in which a fault was
    active. Spans are sent when they end. Events are log records linked to those spans. A signal for which the
    server has no pipeline is skipped.

    The protocol is OTLP/HTTP with JSON, so put a Collector in front of a service that accepts only protobuf.
    Seatrial reads ``OTEL_EXPORTER_OTLP_HEADERS`` (``NAME=VALUE,NAME=VALUE``, percent-encoded),
    ``OTEL_SERVICE_NAME`` and ``OTEL_RESOURCE_ATTRIBUTES``. To disable a signal, set
    ``OTEL_METRICS_EXPORTER``, ``OTEL_TRACES_EXPORTER`` or ``OTEL_LOGS_EXPORTER`` to ``none``. Tested with
    Collector 0.166.
    """
    expected = "expected an OTLP/HTTP endpoint, such as otlp:http://HOST:4318"
    parse_server_url(where, expected, [HEADERS])
    try:
        parsed = headers()
    except OSError as error:
        raise BadTarget(f"{HEADERS}_FILE cannot be read: {error.strerror}") from None
    return lambda: Otlp(where, parsed)


def headers() -> dict[str, str]:
    """Parse the request headers in OTEL_EXPORTER_OTLP_HEADERS. Raises BadTarget, OSError."""
    parsed = {}
    for pair in secret(HEADERS).split(","):
        if not pair.strip():
            continue
        encoded_name, equals, encoded_value = pair.partition("=")
        name, value = unquote(encoded_name).strip(), unquote(encoded_value).strip()
        text = f"{name}{value}"
        if not equals or not name or not text.isascii() or not text.isprintable():
            raise BadTarget(f"{HEADERS} is invalid: expected NAME=VALUE,NAME=VALUE")
        parsed[name] = register(value)  # registers the value as a secret to redact, and returns it
    return parsed


def resource() -> otlp_json.Message:
    """Build the OTLP resource from defaults and the ``OTEL_*`` environment variables."""
    attributes: dict[str, Any] = {
        "service.name": "seatrial",
        "service.version": __version__,
        "service.instance.id": f"{socket.gethostname()}:{os.getpid()}",
    }
    for pair in os.environ.get("OTEL_RESOURCE_ATTRIBUTES", "").split(","):
        name, equals, value = pair.partition("=")
        if equals:
            attributes[unquote(name).strip()] = unquote(value).strip()
    if service := os.environ.get("OTEL_SERVICE_NAME"):
        attributes["service.name"] = service
    return {"attributes": otlp_json.attributes(attributes)}


def _is_disabled(signal: str) -> bool:
    return os.environ.get(f"OTEL_{signal.upper()}_EXPORTER", "").strip().lower() == "none"


def _rejected(response: bytes) -> str:
    """Describe the items rejected in a partial success, or return an empty string."""
    try:
        partial_success = json.loads(response or b"{}").get("partialSuccess") or {}
    except ValueError, AttributeError:
        return "the server's response is not valid OTLP"
    # Each signal has its own field, such as ``rejectedSpans`` or ``rejectedLogRecords``.
    count = next((int(n) for name, n in partial_success.items() if name.startswith("rejected")), 0)
    return f"{count} rejected: {partial_success.get('errorMessage', '')}" if count else ""
