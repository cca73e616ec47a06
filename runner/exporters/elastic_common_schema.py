"""Converts events to Elastic Common Schema documents (https://www.elastic.co/guide/en/ecs/8.11/).

Custom fields are under ``seatrial``: searchable names, and the original event in ``seatrial.data``, which is
stored but not indexed.
"""

from __future__ import annotations

import uuid
from collections.abc import Iterator, Mapping
from typing import Any

from runner.exporters.active_faults import ActiveFaults
from runner.exporters.exporter import RUN_KEY, Event
from runner.exporters.notifications import names

VERSION = "8.11.0"
OUTCOMES = {
    **{"held": "success", "violated": "failure", "inconclusive": "unknown"},
    **{"launch": "success", "do not launch": "failure", "cannot tell": "unknown"},
}
CAMPAIGN_EVENTS = frozenset(("waiting", "gate", "stopped"))


class Documents:
    """Converts events, also from concurrent trials, and adds the ``fault-*`` events."""

    def __init__(self) -> None:
        self._id_prefix = uuid.uuid4().hex[:12]
        """A random ID component, since runs on different machines may have the same name."""
        self._runs: dict[str, _Run] = {}
        self._command = _Run(self._id_prefix)

    def of(self, event: Event) -> Iterator[dict[str, Any]]:
        """Yield the documents for one event."""
        kind, run_key = event["event"], str(event.get(RUN_KEY, ""))
        if kind in CAMPAIGN_EVENTS:
            yield from self._command.of(event)
            return
        run = self._runs.get(run_key)
        # Sequential runs share a key, so a ``run`` event with a new name starts a new run.
        if run is None or (kind == "run" and event["run"] != run.name):
            run = self._runs[run_key] = _Run(self._id_prefix)
        yield from run.of(event)
        if kind == "exit":
            del self._runs[run_key]


class _Run:
    """Builds the documents for one run, or for command-level events that have no run."""

    def __init__(self, id_prefix: str) -> None:
        self._id_prefix = id_prefix
        self._run: Event = {}
        self._faults = ActiveFaults()
        self._number = 0

    @property
    def name(self) -> str:
        """The run's name; empty until its ``run`` event arrives."""
        return str(self._run.get("run", ""))

    def of(self, event: Event) -> Iterator[dict[str, Any]]:
        """Yield the event's document, then one for each fault that began, ended or was instantaneous."""
        if event["event"] == "run":
            self._run = event
        active_before, occurrences = self._faults.active, self._faults.occurrences
        self._faults.feed(event)
        active_now = self._faults.active
        yield self._document(event, str(event["event"]), _message(event), _searchable_fields(event))
        changes = [
            (name, "began", active_now[name]) if name in active_now else (name, "ended", active_before[name])
            for name in sorted(active_now.keys() ^ active_before.keys())
        ]
        changes += [(name, "done", affected) for name, affected in self._faults.instant.items()]
        for name, change, affected in changes:
            occurrence, nodes = occurrences[name], sorted(affected)
            attributes = {"fault": occurrence.step, "trial": name, "kind": occurrence.kind, "nodes": nodes}
            text = f"{name} ({occurrence.kind}) {change}: {names(nodes)}"
            yield self._document(event, f"fault-{change}", text, attributes)

    def _document(
        self, event: Event, action: str, message: str, attributes: Mapping[str, Any]
    ) -> dict[str, Any]:
        """Build the run's next ECS document. ``attributes`` are searchable fields under ``seatrial``."""
        self._number += 1
        ecs_event: dict[str, Any] = {
            "id": f"{self.name}-{self._id_prefix}-{self._number}",
            "kind": "event",
            "module": "seatrial",
            "dataset": "seatrial.trial",
            "action": action,
            "sequence": self._number,
        }
        if action == "verdict":
            ecs_event["outcome"] = OUTCOMES[event["verdict"]]
        elif action == "gate":
            ecs_event["outcome"] = OUTCOMES[event["answer"]]
        scenario = (self._run.get("scenario") or {}).get("name")
        data = {key: value for key, value in event.items() if key not in ("event", "wall", RUN_KEY)}
        custom = {"run": self.name, "scenario": scenario, "seed": self._run.get("seed"), **attributes}
        # The event from which a ``fault-*`` document is derived has the data.
        if not action.startswith("fault-"):
            custom["data"] = data
        return {
            "@timestamp": event["wall"],
            "ecs": {"version": VERSION},
            "event": ecs_event,
            "message": message,
            "seatrial": custom,
        }


def _searchable_fields(event: Event) -> dict[str, Any]:
    """Return an event's searchable fields."""
    attributes: dict[str, Any] = {}
    if event["event"] == "step":
        attributes |= {"fault": event["step"], "trial": event["trial"], "kind": event["kind"]}
    elif event["event"] == "verdict":
        attributes["verdict"] = event["verdict"]
    if isinstance(event.get("node"), str):
        attributes["nodes"] = [event["node"]]
    return attributes


def _message(event: Event) -> str:
    """Summarize an event for the ``message`` field."""
    kind = str(event["event"])
    if kind == "verdict":
        return f"{event['scenario']['name']}: {event['verdict']}: {'; '.join(event['reasons'])}"
    if kind == "gate":
        return f"{event['gate']}: {event['answer']}: {'; '.join(event['reasons'])}"
    details = [
        str(event[key])
        for key in ("node", "host", "trial", "why", "text", "detail", "until")
        if event.get(key)
    ]
    return f"{kind}: {', '.join(details)}" if details else kind
