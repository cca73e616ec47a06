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
        self._name = ""
        self._run: Message | None = None
        """The latest root span, retained so that events after the run's end still link to it."""
        self._ended = False
        self._faults: dict[str, Message] = {}
        self._last = ""

    def feed(self, event: Event) -> None:
        """Process one event. Spans are emitted when they end; the root span on the verdict."""
        for document in self._documents.of(event):
            self._last = nanoseconds(document["@timestamp"])
            fields, action = document["seatrial"], document["event"]["action"]
            details = {
                f"seatrial.{name}": value for name, value in fields.items() if name != "data" and value != ""
            }
            if action == "run" and fields["run"] != self._name:
                self.finish()
                self._name, self._run, self._ended = fields["run"], None, False
                self._run = self._span(f"seatrial {fields['scenario']}", details)
            elif action == "fault-began":
                self._faults[fields["trial"]] = self._span(f"fault {fields['trial']}", details)
            span = self._faults.get(fields.get("trial", "")) or self._run
            self._record(document, details, span if fields["run"] else None)
            if action == "fault-ended" and fields["trial"] in self._faults:  # ``finish`` may have closed it
                self._end(self._faults.pop(fields["trial"]))
            elif action == "end" and self._run:
                self._run["endTimeUnixNano"] = self._last
            elif action == "verdict":
                self.finish(event)

    def finish(self, verdict: Mapping[str, Any] | None = None) -> None:
        """End all open spans. Without a verdict, the root span's status is unset."""
        for span in self._faults.values():
            self._end(span, {"code": ERROR, "message": "the fault was still active when the run ended"})
        self._faults = {}
        if self._run and not self._ended:
            status: Message = {}
            if verdict:
                word = verdict["verdict"]
                why = f"{word}: {'; '.join(verdict['reasons'])}"
                status = {"code": OK} if word == "held" else {"code": ERROR, "message": why}
                self._run["attributes"] += attributes({"seatrial.verdict": word})
            self._end(self._run, status)
            self._ended = True

    def _span(self, name: str, details: Mapping[str, Any]) -> Message:
        ids: Message = {"traceId": uuid.uuid4().hex, "spanId": uuid.uuid4().hex[:16]}
        if self._run:
            ids |= {"traceId": self._run["traceId"], "parentSpanId": self._run["spanId"]}
        return {
            **ids,
            "name": name,
            "kind": INTERNAL,
            "startTimeUnixNano": self._last,
            "attributes": attributes(details),
        }

    def _end(self, span: Message, status: Message | None = None) -> None:
        self.spans.append({"endTimeUnixNano": self._last, **span, "status": status or {}})

    def _record(self, document: Mapping[str, Any], details: Mapping[str, Any], span: Message | None) -> None:
        event = document["event"]
        self.records.append(
            {
                "timeUnixNano": self._last,
                "severityNumber": SEVERITIES.get(event.get("outcome", ""), INFO),
                "eventName": f"seatrial.{event['action']}",
                "body": {"stringValue": document["message"]},
                "attributes": attributes({"event.name": f"seatrial.{event['action']}", **details}),
                **({"traceId": span["traceId"], "spanId": span["spanId"]} if span else {}),
            }
        )
