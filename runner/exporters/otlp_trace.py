"""Converts a run to an OpenTelemetry trace. The module is pure, except for random IDs.

The run is the root span, each active period of a fault is a child span, and each event is a log record.
"""

from __future__ import annotations

import uuid
from collections.abc import Mapping
from typing import Any

from runner.exporters.elastic_common_schema import Documents
from runner.exporters.exporter import Event
from runner.exporters.otlp_json import Message, attributes, nanoseconds

INTERNAL = 1
"""The value of SPAN_KIND_INTERNAL."""
OK, ERROR = 1, 2
INFO, WARNING, FAILURE = 9, 13, 17
SEVERITIES = {"failure": FAILURE, "unknown": WARNING}


class RunTrace:
    """Accumulates ``spans`` and ``records`` from events; the sender drains both lists."""

    def __init__(self) -> None:
        self.spans: list[Message] = []
        self.records: list[Message] = []
        self._documents = Documents()
        """Converts journal events to Elastic Common Schema documents."""
        self._name = ""
        """The name of the current run."""
        self._root_span: Message | None = None
        """The latest root span, retained so that events after the run's end still link to it."""
        self._ended = False
        """Whether the root span has ended."""
        self._fault_spans: dict[str, Message] = {}
        """Fault occurrence → its open span."""
        self._last_time_ns = ""
        """The time of the latest event, as OTLP's decimal string."""

    def feed(self, event: Event) -> None:
        """Convert a journal event to log records, and start or end the spans of the run and its faults.

        A span is emitted when it ends. The run's root span gets its end time from the ``end`` event, but is
        emitted only with the verdict.
        """
        for document in self._documents.of(event):
            self._feed_document(document, event)

    def _feed_document(self, document: Mapping[str, Any], event: Event) -> None:
        """Emit one of an event's documents as a log record, and start or end the span that it concerns.

        The document is in Elastic Common Schema, with Seatrial's own fields under ``seatrial``. Among those,
        ``run`` names the run, and ``trial`` the fault occurrence.
        """
        self._last_time_ns = nanoseconds(document["@timestamp"])
        fields, action = document["seatrial"], document["event"]["action"]
        details = {
            f"seatrial.{name}": value for name, value in fields.items() if name != "data" and value != ""
        }
        if action == "run" and fields["run"] != self._name:
            self._start_run(fields, details)
        elif action in ("fault-began", "fault-done") and fields["trial"] not in self._fault_spans:
            self._fault_spans[fields["trial"]] = self._start_span(f"fault {fields['trial']}", details)
        # Link the log record to its fault's span if that is open, else the root.
        span = self._fault_spans.get(fields.get("trial", "")) or self._root_span
        self._add_log_record(document, details, span if fields["run"] else None)
        # ``finish`` may already have closed the fault's span.
        if action in ("fault-ended", "fault-done") and fields["trial"] in self._fault_spans:
            self._end_span(self._fault_spans.pop(fields["trial"]))
        elif action == "end" and self._root_span:
            self._root_span["endTimeUnixNano"] = self._last_time_ns
        elif action == "verdict":
            self.finish(event)

    def _start_run(self, fields: Mapping[str, Any], details: Mapping[str, Any]) -> None:
        """End the previous run's spans, and start a root span with the attributes ``details``."""
        self.finish()
        # Clear the old root span first, or the new one would become its child.
        self._name, self._root_span, self._ended = fields["run"], None, False
        self._root_span = self._start_span(f"seatrial {fields['scenario']}", details)

    def finish(self, verdict: Mapping[str, Any] | None = None) -> None:
        """End all open spans. Without a verdict, the root span's status is unset."""
        for span in self._fault_spans.values():
            self._end_span(span, {"code": ERROR, "message": "the fault was still active when the run ended"})
        self._fault_spans = {}
        if self._root_span and not self._ended:
            status: Message = {}
            if verdict:
                outcome = verdict["verdict"]
                message = f"{outcome}: {'; '.join(verdict['reasons'])}"
                status = {"code": OK} if outcome == "held" else {"code": ERROR, "message": message}
                self._root_span["attributes"] += attributes({"seatrial.verdict": outcome})
            self._end_span(self._root_span, status)
            self._ended = True

    def _start_span(self, name: str, details: Mapping[str, Any]) -> Message:
        """Return a span that starts at the latest event, as a child of the root span if there is one."""
        ids: Message = {"traceId": uuid.uuid4().hex, "spanId": uuid.uuid4().hex[:16]}
        if self._root_span:
            ids |= {"traceId": self._root_span["traceId"], "parentSpanId": self._root_span["spanId"]}
        return {
            **ids,
            "name": name,
            "kind": INTERNAL,
            "startTimeUnixNano": self._last_time_ns,
            "attributes": attributes(details),
        }

    def _end_span(self, span: Message, status: Message | None = None) -> None:
        """Emit a span. It ends at the latest event, unless it already has an end time."""
        self.spans.append({"endTimeUnixNano": self._last_time_ns, **span, "status": status or {}})

    def _add_log_record(
        self, document: Mapping[str, Any], details: Mapping[str, Any], span: Message | None
    ) -> None:
        """Emit an event's Elastic Common Schema document as a log record, linked to ``span`` if given."""
        event = document["event"]
        self.records.append(
            {
                "timeUnixNano": self._last_time_ns,
                "severityNumber": SEVERITIES.get(event.get("outcome", ""), INFO),
                "eventName": f"seatrial.{event['action']}",
                "body": {"stringValue": document["message"]},
                "attributes": attributes({"event.name": f"seatrial.{event['action']}", **details}),
                **({"traceId": span["traceId"], "spanId": span["spanId"]} if span else {}),
            }
        )
