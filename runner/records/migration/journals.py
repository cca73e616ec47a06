"""Upgrades the events of a journal whose header has no ``revision``."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any

REVISION = 1
"""The ``revision`` that this version writes. Raise it when a new field needs an upgrade."""
SAME_S = 0.02
BEATS_S = 0.8
"""The maximum age of reachability derived from heartbeats, if not every sample has a scan."""
_Record = Mapping[str, Any]
_END_CAUSES = {
    "node_exited": "ended before it was ready|ended by itself|container '.*' exited with code",
    "node_not_ready": "not ready within",
}
_COMMANDS = {
    "stop": r"^\S+ might be restarted by its supervisor, because its stop command failed: ",
    # ``systemctl start`` also fails if the node crashes, and then refers to ``systemctl status``.
    "start": r"^\S+ was not restarted: (?!none of its processes appeared|.*systemctl status)"
    r"|^the pod of \S+ was not replaced: ",
}
_REQUEST_CAUSES = {
    "client_failed": r"^(the program (has ended|was not ready)|too many programs|(\S+ )?cannot be run)",
    "error_response": r"^(status 50[0-3]|error(?!.*(time|deadline)))",
}
_RESPONSES = {"error": "^status ", "invalid": "^its (response|answer)"}
OWN_LIMITS = ("too large", "status 429")
"""Failures that Seatrial causes, which were recorded as the node's silence."""


def upgrade(events: Iterable[_Record]) -> Iterator[Any]:
    """Yield a journal's events in the current format. A damaged event is left for the judge to report."""
    scans, is_current = ScanTimes(), False
    for event in events:
        changes = None
        if not is_current:
            with suppress(KeyError, TypeError, ValueError, AttributeError):
                is_current = event["event"] == "run" and "revision" in event
                changes = _changes(event, scans)
        yield {**event, **changes} if changes else event


def _changes(event: _Record, scans: ScanTimes) -> _Record:
    """Return the fields of an event that are missing, or that meant something else."""
    kind = event["event"]
    if kind == "sweep":
        return {"at": scans.record(event)}
    if kind == "sample":
        at, nodes = scans.record(event), event.get("nodes") or {}
        failing = {node: _entry(entry) for node, entry in nodes.items() if "why" in entry}
        dated = {} if at == event.get("swept", event["t"]) else {"swept": at}
        return {**dated, "nodes": {**nodes, **failing}} if failing else dated
    if kind == "load":
        return {"nodes": {node: _outcomes(outcomes) for node, outcomes in event["nodes"].items()}}
    if kind == "problem" and "node" in event and "command" not in event:
        return {"command": command} if (command := _first(_COMMANDS, event["text"])) else {}
    return {"cause": end_cause(event)} if kind == "end" and event["why"] == "error" else {}


def end_cause(end: _Record) -> str:
    """Return the ``cause`` of an ``end`` event."""
    return str(end.get("cause", _first(_END_CAUSES, str(end.get("detail"))) if end["why"] == "error" else ""))


def _entry(entry: _Record) -> _Record:
    """Upgrade a sample's entry for a node that gave no usable response."""
    if entry["why"] in OWN_LIMITS:
        return {**entry, "answers": None}
    response = _first(_RESPONSES, str(entry["why"]))
    return {"response": response, **entry} if response else entry


def _outcomes(outcomes: _Record) -> _Record:
    """Add the ``causes`` of the failed requests to one node."""
    by_outcome: dict[str, list[str]] = {}
    for outcome in () if "causes" in outcomes else ("refused", "unknown"):
        for why, ranges in (outcomes.get(outcome) or {}).items():
            cause = _first(_REQUEST_CAUSES, why)
            if cause == "client_failed" or (cause and outcome == "unknown"):
                by_outcome.setdefault(cause, []).append(ranges)
    return (
        {**outcomes, "causes": {cause: ",".join(of) for cause, of in by_outcome.items()}}
        if by_outcome
        else outcomes
    )


def _first(patterns: Mapping[str, str], text: str) -> str:
    return next((value for value, pattern in patterns.items() if re.search(pattern, text)), "")


class ScanTimes:
    """Dates reachability that was derived from heartbeats, but journaled with the time of the last scan.

    A scan has one result. A different result under a known scan's timestamp is therefore a later observation.
    """

    def __init__(self) -> None:
        self._known: list[tuple[float, Any]] = []

    def record(self, event: _Record) -> float:
        """Return the scan time of a ``sweep`` or ``sample`` event, in run-clock seconds."""
        t = float(event["t"])
        at = float(event["at"] if event["event"] == "sweep" else event.get("swept", t))
        if reach := event.get("reach"):
            if any(abs(at - other) < SAME_S and reach != seen for other, seen in self._known):
                at = t - BEATS_S
            self._known = [*self._known[-7:], (at, reach)]
        return at
