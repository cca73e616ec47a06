"""The effect of defects on workloads: failed requests, missing writes and an incomplete read-back."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from itertools import groupby
from math import inf
from typing import Any

from runner.judge.planting.defects import NO_EFFECT, UNOBSERVED, Event, Events, NotPlanted, Planted
from runner.workload.bitset import parse_ranges

Keys = dict[str, set[int]]
"""Stream → request numbers."""


def declared(events: Events) -> dict[str, Event]:
    """Return the ``workload`` events by workload name."""
    return {event["load"]: event for event in events if event["event"] == "workload"}


def _expand_ranges(text: str | None) -> list[int]:
    """Expand ranges such as ``0-2,5`` to their numbers."""
    return [number for first, last in parse_ranges(text or "") for number in range(first, last + 1)]


def _format_ranges(numbers: Iterable[int]) -> str:
    """Format numbers as ranges such as ``0-2,5``."""
    # Consecutive numbers have the same difference from their index.
    groups = groupby(enumerate(sorted(numbers)), key=lambda indexed: indexed[1] - indexed[0])
    runs = ([number for _, number in group] for _, group in groups)
    return ",".join(str(run[0]) if len(run) == 1 else f"{run[0]}-{run[-1]}" for run in runs)


def _filtered(ranges: Mapping[str, str] | None, keep: Callable[[str, int], bool]) -> dict[str, str]:
    """Keep the request numbers for which ``keep(stream, number)`` is true, dropping empty streams."""
    texts = {
        stream: _format_ranges(number for number in _expand_ranges(text) if keep(stream, number))
        for stream, text in (ranges or {}).items()
    }
    return {stream: text for stream, text in texts.items() if text}


def _stream_of(workload: Event, node: str) -> str:
    """Return the number of the node's request stream, as the string that events use as a key."""
    return str(workload["streams"][node][0])


def _scheduled_at(workload: Event, node: str, number: int) -> float:
    """Return the scheduled time of a request. Each stream is stored as (stream number, time offset)."""
    return float(workload["at"] + workload["streams"][node][1] + number * workload["every"])


def _fail_requests(
    events: Events, loads: Mapping[str, Event], nodes: Collection[str], span: tuple[float, float], error: str
) -> list[Event]:
    """Fail the requests that the nodes acknowledged in a period, and drop the reads that those caused.

    The period is ``span``, and ``loads`` has the affected workloads by name. The requests become refused if
    ``error`` is "refused"; otherwise their outcome becomes unknown.
    """
    result = list(events)
    start, end = span
    failed: dict[str, Keys] = {name: {} for name in loads}
    for index, event in enumerate(events):
        if event["event"] != "load" or event["load"] not in loads or event["t"] < start:
            continue
        workload = loads[event["load"]]
        outcomes = dict(event["nodes"])
        for node in outcomes.keys() & nodes:
            recorded = outcomes[node]
            # ``acked`` has the numbers of the acknowledged requests, and ``ms`` their latencies.
            latencies_ms = dict(
                zip(_expand_ranges(recorded.get("acked")), recorded.get("ms") or (), strict=True)
            )
            # A request fails if its response arrived in the period.
            failing = {
                number
                for number, ms in latencies_ms.items()
                if start <= _scheduled_at(workload, node, number) + ms / 1000 < end
            }
            if failing:
                stream = _stream_of(workload, node)
                failed[event["load"]].setdefault(stream, set()).update(failing)
                outcome_key = "refused" if error == "refused" else "unknown"
                # Move the requests from ``acked`` to that outcome, which maps each error to request numbers.
                errors = recorded.get(outcome_key) or {}
                outcomes[node] = {
                    **recorded,
                    "acked": _format_ranges(latencies_ms.keys() - failing),
                    "ms": [ms for number, ms in latencies_ms.items() if number not in failing],
                    outcome_key: {
                        **errors,
                        error: _format_ranges([*failing, *_expand_ranges(errors.get(error))]),
                    },
                }
                result[index] = {**event, "nodes": outcomes}
    # A failed write is not read back, so remove its key from every result of the later reads.
    for index, event in enumerate(result):
        if event["event"] == "read" and event["t"] >= start and failed.get(event["load"]):
            result[index] = _without_keys(event, ("there", "missing", "wrong"), failed[event["load"]])
    return result


def _without_keys(event: Event, fields: Iterable[str], keys: Keys) -> Event:
    """Return a ``found`` or ``read`` event without the request numbers in ``keys``.

    They are removed from the given ``fields`` and from the event's blocks. The same object is returned if
    nothing changes.
    """

    def keep(stream: str, number: int) -> bool:
        return number not in keys.get(stream, ())

    def filtered(ranges: Mapping[str, str]) -> dict[str, str]:
        touched = {stream: text for stream, text in ranges.items() if stream in keys}
        untouched = {stream: text for stream, text in ranges.items() if stream not in keys}
        return untouched | _filtered(touched, keep)

    changes: dict[str, Any] = {field: filtered(event[field]) for field in fields if event.get(field)}
    if event.get("blocks"):
        changes["blocks"] = [
            [absent_age, seen_age, kept]
            for absent_age, seen_age, ranges in event["blocks"]
            if (kept := filtered(ranges))
        ]
    return {**event, **changes} if any(event[field] != new for field, new in changes.items()) else event


def refuse(events: Events, node: str, start: float, end: float, why: str) -> list[Event]:
    """Fail all requests to a node in ``[start, end)``: writes, reads and the read-back.

    The read-back has two events: ``found`` lists the keys at a node, and ``sought`` each node's outcome.
    ``why`` is the error that the requests get.
    """
    result: list[Event] = []
    for event in _fail_requests(events, declared(events), [node], (start, end), why):
        kind = event["event"]
        is_inside = start <= event["t"] < end
        if is_inside and kind == "read" and event["node"] == node:
            result.append({**event, "there": {}, "missing": {}, "wrong": {}, "why": why})
        elif is_inside and kind == "sought" and node in event["nodes"]:
            result.append({**event, "nodes": {**event["nodes"], node: why}})
        elif not (is_inside and kind == "found" and event["node"] == node):
            result.append(event)
    return result


def stall(events: Events, nodes: Collection[str], at: float) -> list[Event]:
    """Return the events as if the nodes had stored no more writes from ``at`` on.

    A chain still accepts transactions, but includes none. Any other store lets its requests time out.
    """
    loads = declared(events)
    # ``walks`` marks a workload that is read back from the blocks of a chain.
    stores = {name: workload for name, workload in loads.items() if not workload.get("walks")}
    result = _fail_requests(events, stores, nodes, (at, inf), "timeout") if stores else list(events)
    for name, workload in loads.items():
        # A ``found`` event lists the writes that the read-back found at a node, up to a block ``height``.
        reports = [
            (index, event)
            for index, event in enumerate(result)
            if event["event"] == "found" and event["load"] == name and event["node"] in nodes
        ]
        heights = [
            report["height"] for _, report in reports if report["t"] < at and report.get("height") is not None
        ]
        stalled_height = max(heights, default=0)
        stored_later = _stored_after(workload, [event for _, event in reports], at)
        # Remove the later writes from the read-back, and keep its height at the last one before the stall.
        for index, event in reports:
            if event["t"] >= at:
                result[index] = _without_keys(event, ("of", "twice", "wrong", "unconfirmed"), stored_later)
                if event.get("height") is not None and event["height"] > stalled_height:
                    result[index] = {**result[index], "height": stalled_height}
    return result


def _stored_after(workload: Event, reports: Events, at: float) -> Keys:
    """Return the keys in ``found`` events that were stored from ``at`` on.

    ``reports`` are those events; each lists request numbers by stream in ``of``. If the workload is read back
    from the blocks of a chain (``walks``), the result is the keys first found from ``at`` on. In any other
    store, it is the keys whose requests were due from ``at`` on.
    """
    found_before: Keys = {}
    found_since: Keys = {}
    for event in reports:
        for stream, text in (event.get("of") or {}).items():
            found = found_before if event["t"] < at else found_since
            found.setdefault(stream, set()).update(_expand_ranges(text))
    if workload.get("walks"):
        return {stream: numbers - found_before.get(stream, set()) for stream, numbers in found_since.items()}
    senders = {str(stream): node for node, (stream, _) in workload["streams"].items()}
    return {
        stream: {number for number in numbers if _scheduled_at(workload, senders[stream], number) >= at}
        for stream, numbers in found_since.items()
    }


def lose_write(events: Events, node: str, at: float, load: str | None) -> Planted | NotPlanted:
    """Remove one write from a node's final read-back: the first that was sent from ``at`` on and is there."""
    loads = [
        workload
        for name, workload in declared(events).items()
        if load in (None, name) and node in workload["readers"]
    ]
    if not loads:
        return UNOBSERVED
    workload = loads[0]
    reports = [
        (index, event)
        for index, event in enumerate(events)
        if event["event"] == "found" and event["load"] == workload["load"] and event["node"] == node
    ]
    # Only the final audit is changed, if there was one.
    reports = [(index, event) for index, event in reports if event.get("audit")] or reports
    write = _first_write(events, workload, [event for _, event in reports], at)
    if write is None:
        return NO_EFFECT
    sent_at, stream, number = write
    result = list(events)
    # These fields list the keys that were found (``of``), duplicated, and found with a wrong value.
    for index, event in reports:
        result[index] = _without_keys(event, ("of", "twice", "wrong"), {stream: {number}})
    # Unless the read-back scans blocks (``walks``), it queries each key, and so lists the key as missing.
    if not workload.get("walks"):
        index, _ = reports[-1]
        missing = result[index].get("missing") or {}
        missing = {**missing, stream: _format_ranges([number, *_expand_ranges(missing.get(stream))])}
        result[index] = {**result[index], "missing": missing}
    return Planted(result, sent_at)


def _first_write(
    events: Events, workload: Event, reports: Events, at: float
) -> tuple[float, str, int] | None:
    """Return the scheduled time, stream and number of the first write from ``at`` on that can be lost.

    Such a write was acknowledged, and is listed in ``of`` by one of the ``found`` events in ``reports``.
    Return None if there is no such write.
    """
    found_ranges: dict[str, list[tuple[int, int]]] = {}
    for event in reports:
        for stream, text in (event.get("of") or {}).items():
            found_ranges.setdefault(stream, []).extend(parse_ranges(text))
    for event in events:
        if event["event"] == "load" and event["load"] == workload["load"] and event["t"] >= at:
            writes: list[tuple[float, str, int]] = []
            for node, outcomes in event["nodes"].items():
                stream = _stream_of(workload, node)
                ranges = found_ranges.get(stream, ())
                for number in _expand_ranges(outcomes.get("acked")):
                    due = _scheduled_at(workload, node, number)
                    if due >= at and any(first <= number <= last for first, last in ranges):
                        writes.append((due, stream, number))
            if writes:
                return min(writes)
    return None
