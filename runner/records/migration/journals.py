"""Upgrades the events of a journal with an earlier ``revision``, or none."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any

from runner.records.migration.sample_order import in_order

REVISION = 2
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
    scans, responses, revision = ScanTimes(), ResponseTimes(), 0
    for event in in_order(events):
        changes: dict[str, Any] = {}
        if revision < REVISION:
            with suppress(KeyError, TypeError, ValueError, AttributeError, OverflowError):
                if event["event"] == "run":
                    revision = int(event.get("revision", 0))
                if not revision:
                    changes |= _changes(event, scans)
                changes |= responses.changes(event)
        yield {**event, **changes} if changes else event


def _changes(event: _Record, scans: ScanTimes) -> _Record:
    """Return the fields to add or overwrite to bring an earlier version's event to the current format."""
    kind = event["event"]
    if kind == "sweep":  # a reachability scan
        return {"at": scans.record(event)}
    if kind == "sample":
        return _sample_changes(event, scans)
    if kind == "load":  # the outcomes of a workload's requests
        return {"nodes": {node: _outcomes(outcomes) for node, outcomes in event["nodes"].items()}}
    if kind == "problem" and "node" in event and "command" not in event:
        # Infer from the message whether a stop or a start command failed.
        return {"command": command} if (command := _first_matching_key(_COMMANDS, event["text"])) else {}
    if kind == "end" and event["why"] == "error":
        return {"cause": end_cause(event)}
    return {}


def _sample_changes(event: _Record, scans: ScanTimes) -> _Record:
    """Return the fields that upgrade a sample: the time of its reachability scan, and its failed polls."""
    scan_time = scans.record(event)
    nodes = event.get("nodes") or {}
    # An entry has ``why``, the reason, if polling the node failed.
    failed_entries = {node: _entry(entry) for node, entry in nodes.items() if "why" in entry}
    changes: dict[str, Any] = {}
    if scan_time != event.get("swept", event["t"]):  # ``swept`` is the time of the reachability scan
        changes["swept"] = scan_time
    if failed_entries:
        changes["nodes"] = {**nodes, **failed_entries}
    return changes


def end_cause(end: _Record) -> str:
    """Return the ``cause`` of an ``end`` event. For an earlier version, infer it from the error message."""
    inferred_cause = _first_matching_key(_END_CAUSES, str(end.get("detail"))) if end["why"] == "error" else ""
    return str(end.get("cause", inferred_cause))


def _entry(entry: _Record) -> _Record:
    """Upgrade an old sample's entry for a node whose poll failed.

    Old entries describe the failure only in the text ``why``. If that text names one of Seatrial's own
    limits, the node is not to blame, so it becomes unknown whether the node responds (``answers``). Otherwise
    the text may show that the node did send a ``response``, which was an error or invalid.
    """
    if entry["why"] in OWN_LIMITS:
        return {**entry, "answers": None}
    response = _first_matching_key(_RESPONSES, str(entry["why"]))
    return {"response": response, **entry} if response else entry  # an existing ``response`` is kept


def _outcomes(outcomes: _Record) -> _Record:
    """Return one node's workload outcomes with ``causes``, which lists the failed requests by cause.

    The cause, ``client_failed`` or ``error_response``, is inferred from the wording of each failure's reason.
    Outcomes that already have ``causes`` are returned unchanged.
    """
    if "causes" in outcomes:
        return outcomes
    ranges_by_cause: dict[str, list[str]] = {}
    for outcome in ("refused", "unknown"):
        # Each outcome maps a reason to its request numbers, such as ``0-40,42``.
        for reason, ranges in (outcomes.get(outcome) or {}).items():
            cause = _first_matching_key(_REQUEST_CAUSES, reason)
            # An error response is recorded as a cause only if it left the outcome unknown.
            if cause == "client_failed" or (cause and outcome == "unknown"):
                ranges_by_cause.setdefault(cause, []).append(ranges)
    if not ranges_by_cause:
        return outcomes
    causes = {cause: ",".join(cause_ranges) for cause, cause_ranges in ranges_by_cause.items()}
    return {**outcomes, "causes": causes}


def _first_matching_key(patterns: Mapping[str, str], text: str) -> str:
    """Return the first key whose regular expression occurs in the text, or an empty string."""
    return next((key for key, pattern in patterns.items() if re.search(pattern, text)), "")


class ScanTimes:
    """Dates reachability that was derived from heartbeats, but journaled with the time of the last scan.

    A scan has one result. A different result under a known scan's timestamp is therefore a later observation.
    """

    def __init__(self) -> None:
        self._known: list[tuple[float, Any]] = []

    def record(self, event: _Record) -> float:
        """Return when the reachability in an old ``sweep`` or ``sample`` event was really observed.

        Old journals date every reachability result by the last scan, even a newer result that came from
        heartbeats. A scan has only one result. So if an event has the time of a known scan but a different
        result, that result came from heartbeats. It is then dated ``BEATS_S``, its maximum age, before the
        event.

        Each result is remembered for the comparison with later events.
        """
        t = float(event["t"])
        scan_time = float(event["at"] if event["event"] == "sweep" else event.get("swept", t))
        if reach := event.get("reach"):
            came_from_heartbeats = any(
                abs(scan_time - known_time) < SAME_S and reach != known_reach
                for known_time, known_reach in self._known
            )
            if came_from_heartbeats:
                scan_time = t - BEATS_S
            self._known = [*self._known[-7:], (scan_time, reach)]  # remember the last eight results
        return scan_time


class ResponseTimes:
    """Derives ``answered_s`` for a sample without a duration, which lasted until the events ahead of it."""

    def __init__(self) -> None:
        self._running_from: dict[str, float] = {}

    def changes(self, event: _Record) -> _Record:
        """Return the fields to add to an event."""
        if event["event"] in ("started", "resumed") and event.get("why") != "first":
            self._running_from[event["node"]] = event["t"]
        if event["event"] != "sample":
            return {}
        times_s = {node: t - event["t"] + SAME_S for node, t in self._running_from.items() if t > event["t"]}
        self._running_from = {}
        return {"answered_s": times_s} if times_s and "took_s" not in event else {}
