"""Keeps what Byzantine nodes report out of the workloads' events and the arrivals of messages.

A request to such a node is no part of its workload, although honest nodes may still store the write.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, cast

from faults.agent.workload.number_ranges import format_ranges
from faults.agent.workload.register_operations import UNKNOWN, UNSENT
from runner.records.events.workloads import LoadEvent, Outcomes
from runner.state.byzantine_nodes import ByzantineNodes
from runner.state.occurrences import Event
from runner.workload.bitset import Bitset, parse_ranges
from runner.workload.history import Stream, WorkloadHistories

_OF_ONE_NODE = ("found", "read", "load_control", "executed")
_BY_NODE = {"sought": ("nodes",), "interim_read_back": ("missing", "twice", "unconfirmed")}
_LATE = "answered by a Byzantine node"


def honest_part(event: Event, byzantine: ByzantineNodes, loads: WorkloadHistories) -> Event | None:
    """Return an event without the reports of the nodes that are Byzantine by then, or None."""
    kind = event["event"]
    if not (nodes := byzantine.at(float(event["t"]))):
        return event
    if event.get("node") in nodes and (kind in _OF_ONE_NODE or (kind == "log" and "ids" in event)):
        return None
    if kind == "load":
        return _of_load(cast(LoadEvent, event), {node: byzantine.since[node] for node in nodes}, loads)
    if kind == "read":
        streams = {str(one.number): one for one in loads[event["load"]].streams.values() if one.node in nodes}
        results = (key for key in ("there", "missing", "wrong") if key in event)
        return {**event, **{key: _of_honest_writers(event[key], streams) for key in results}}
    by_node = {
        key: {node: value for node, value in event[key].items() if node not in nodes}
        for key in _BY_NODE.get(kind, ())
    }
    return {**event, **by_node} if by_node else event


def _of_honest_writers(keys: Mapping[str, str], byzantine: Mapping[str, Stream]) -> dict[str, str]:
    """Leave out the writes that only a Byzantine node has acknowledged."""
    kept = dict(keys)
    for number in keys.keys() & byzantine.keys():
        kept[number] = format_ranges([*Bitset(parse_ranges(keys[number])) & byzantine[number].acknowledged])
    return {number: text for number, text in kept.items() if text}


def _of_load(event: LoadEvent, since: Mapping[str, float], loads: WorkloadHistories) -> Event:
    reports = dict(event["nodes"])
    for node in reports.keys() & since.keys():
        stream = loads[event["load"]].streams[node]
        reports[node] = _until(reports[node], stream, since[node])
        if rows := event["nodes"][node].get("operations"):
            since_us = (since[node] - event["clock"]["offset_s"] - event["clock"]["error_s"]) * 1e6
            reports[node]["operations"] = [
                row if row[4] < since_us or row[5] == UNSENT else (*row[:5], UNKNOWN, row[6]) for row in rows
            ]
    return {**event, "nodes": reports}


def _until(report: Outcomes, stream: Stream, since: float) -> Outcomes:
    """Keep the requests that were due before ``since``. A later acknowledgement makes one unknown."""
    sent = min(report["sent"], stream.end_at(since))

    def earlier(by_reason: Any) -> dict[str, str]:
        numbers = {
            reason: [n for first, last in parse_ranges(text) for n in range(first, min(last + 1, sent))]
            for reason, text in (by_reason or {}).items()
        }
        return {reason: format_ranges(own) for reason, own in numbers.items() if own}

    acknowledged = (
        n for first, last in parse_ranges(report.get("acked") or "") for n in range(first, last + 1)
    )
    latencies = {n: ms for n, ms in zip(acknowledged, report.get("ms") or (), strict=True) if n < sent}
    honest = {n: ms for n, ms in latencies.items() if stream.due(n) + ms / 1000 < since}
    late = {_LATE: format_ranges([n for n in latencies if n not in honest])}
    return {
        "sent": sent,
        "acked": format_ranges([*honest]),
        "ms": [*honest.values()],
        "refused": earlier(report.get("refused")),
        "unknown": earlier({**report.get("unknown", {}), **late}),
        "causes": earlier(report.get("causes")),
    }
