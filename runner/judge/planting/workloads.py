"""The effect of defects on workloads: failed requests, missing writes and an incomplete read-back."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from math import inf
from typing import Any

from runner.judge.planting import samples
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
    ranges: list[tuple[int, int]] = []
    for number in sorted(numbers):
        first = number
        if ranges and number == ranges[-1][1] + 1:  # the number extends the previous range
            first, _ = ranges.pop()
        ranges.append((first, number))
    return ",".join(str(first) if first == last else f"{first}-{last}" for first, last in ranges)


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
    """Return the events as if all requests that the nodes acknowledged in the period ``span`` had failed.

    The requests become refused if ``error`` is "refused"; otherwise their outcome becomes unknown. A workload
    reads back only acknowledged writes, so the reads of these writes are removed too. ``loads`` has the
    affected workloads by name.
    """
    result = list(events)
    start, _end = span
    failed: dict[str, Keys] = {name: {} for name in loads}
    # A ``load`` event has the outcomes of a workload's recent requests, by node.
    for index, event in enumerate(events):
        if event["event"] != "load" or event["load"] not in loads or event["t"] < start:
            continue
        workload = loads[event["load"]]
        outcomes = dict(event["nodes"])
        for node in outcomes.keys() & nodes:
            failing = _acknowledged_within(span, workload, node, outcomes[node])
            if failing:
                stream = _stream_of(workload, node)
                failed[event["load"]].setdefault(stream, set()).update(failing)
                outcomes[node] = _with_failures(outcomes[node], failing, error)
                result[index] = {**event, "nodes": outcomes}
    # A failed write is not read back, so remove its key from every result of the later reads.
    for index, event in enumerate(result):
        if event["event"] == "read" and event["t"] >= start and failed.get(event["load"]):
            result[index] = _without_keys(event, ("there", "missing", "wrong"), failed[event["load"]])
    return result


def _latencies_ms(outcomes: Mapping[str, Any]) -> dict[int, float]:
    """Return request number → latency for the acknowledged requests in a node's part of a ``load`` event."""
    return dict(zip(_expand_ranges(outcomes.get("acked")), outcomes.get("ms") or (), strict=True))


def _acknowledged_within(
    span: tuple[float, float], workload: Event, node: str, outcomes: Mapping[str, Any]
) -> set[int]:
    """Return the numbers of the requests whose acknowledgement arrived in the time range ``span``.

    ``outcomes`` is the node's part of a ``load`` event. Latencies count from a request's scheduled time.
    """
    start, end = span
    return {
        number
        for number, ms in _latencies_ms(outcomes).items()
        if start <= _scheduled_at(workload, node, number) + ms / 1000 < end
    }


def _with_failures(outcomes: Mapping[str, Any], failing: set[int], error: str) -> dict[str, Any]:
    """Return a node's part of a ``load`` event, with the acknowledged requests ``failing`` made to fail.

    They move from ``acked`` to ``refused`` if that is the ``error``, and otherwise to ``unknown``. Both of
    those fields map each error to request numbers.
    """
    latencies_ms = _latencies_ms(outcomes)
    field = "refused" if error == "refused" else "unknown"
    numbers_by_error = dict(outcomes.get(field) or {})
    numbers_by_error[error] = _format_ranges([*failing, *_expand_ranges(numbers_by_error.get(error))])
    return {
        **outcomes,
        "acked": _format_ranges(latencies_ms.keys() - failing),
        "ms": [ms for number, ms in latencies_ms.items() if number not in failing],
        field: numbers_by_error,
    }


def _without_keys(event: Event, fields: Iterable[str], keys: Keys) -> Event:
    """Return a ``found`` or ``read`` event as if it had never listed the writes in ``keys``.

    A write is identified by its stream and request number. Each of the given ``fields`` maps streams to
    ranges of those numbers, such as ``{"0": "0-2,5"}``. The writes are removed from these fields, and from
    the blocks that the event lists. The same object is returned if nothing changes.
    """

    def keep(stream: str, number: int) -> bool:
        return number not in keys.get(stream, ())

    def filtered(ranges: Mapping[str, str]) -> dict[str, str]:
        touched = {stream: text for stream, text in ranges.items() if stream in keys}
        untouched = {stream: text for stream, text in ranges.items() if stream not in keys}
        return untouched | _filtered(touched, keep)

    changes: dict[str, Any] = {field: filtered(event[field]) for field in fields if event.get(field)}
    if event.get("blocks"):
        # A block's two ages say when it appeared, and stay the same. Drop a block with no writes left.
        changes["blocks"] = [
            [absent_age, seen_age, kept]
            for absent_age, seen_age, ranges in event["blocks"]
            if (kept := filtered(ranges))
        ]
    has_changed = any(event[field] != new for field, new in changes.items())
    return {**event, **changes} if has_changed else event


def refuse(events: Events, node: str, start: float, end: float, why: str) -> list[Event]:
    """Return the events as if a node had failed all requests in ``[start, end)`` with the error ``why``.

    This covers writes, reads during the run, and the final read-back.
    """
    result: list[Event] = []
    for event in _fail_requests(events, declared(events), [node], (start, end), why):
        kind = event["event"]
        is_inside = start <= event["t"] < end
        if is_inside and kind == "read" and event["node"] == node:
            # A failed read has no results.
            result.append({**event, "there": {}, "missing": {}, "wrong": {}, "why": why})
        elif is_inside and kind == "sought" and node in event["nodes"]:
            # This event has the outcome of the read-back at each node.
            result.append({**event, "nodes": {**event["nodes"], node: why}})
        elif is_inside and kind == "found" and event["node"] == node:
            continue  # a failed read-back finds no keys, so drop the event
        else:
            result.append(event)
    return result


def refuse_writes(events: Events, start: float, end: float) -> Planted | NotPlanted:
    """Edit a journal so that no node acknowledges a write in ``[start, end)``."""
    loads, nodes = declared(events), samples.node_names(events)
    changed = _fail_requests(events, loads, nodes, (start, end), "timeout")
    return samples.planted(events, changed) if loads else UNOBSERVED


def stall(events: Events, nodes: Collection[str], at: float) -> list[Event]:
    """Return the events as if the nodes had stored no more writes from ``at`` on.

    A chain still accepts transactions, but includes none. Any other store lets its requests time out.
    """
    loads = declared(events)
    # ``walks`` marks a workload that is read back from the blocks of a chain.
    stores = {name: workload for name, workload in loads.items() if not workload.get("walks")}
    result = _fail_requests(events, stores, nodes, (at, inf), "timeout") if stores else list(events)
    for name, workload in loads.items():
        # A ``found`` event lists the writes that the read-back found at a node.
        reports = [
            (index, event)
            for index, event in enumerate(result)
            if event["event"] == "found" and event["load"] == name and event["node"] in nodes
        ]
        for index, stalled_report in _stalled_reports(workload, reports, at):
            result[index] = stalled_report
    return result


def _stalled_reports(
    workload: Event, reports: Sequence[tuple[int, Event]], at: float
) -> Iterator[tuple[int, Event]]:
    """Yield the ``found`` events from ``at`` on, as they would be if nothing had been stored since then.

    ``reports`` and the results are pairs of a journal index and an event. Each event loses the later writes,
    and its block ``height`` is capped at the highest one that was reported before ``at``.
    """
    events = [event for _, event in reports]
    earlier_heights = [
        event["height"] for event in events if event["t"] < at and event.get("height") is not None
    ]
    stalled_height = max(earlier_heights, default=0)
    stored_later = _stored_after(workload, events, at)
    for index, event in reports:
        if event["t"] >= at:
            stalled = _without_keys(event, ("of", "twice", "wrong", "unconfirmed"), stored_later)
            if event.get("height") is not None and event["height"] > stalled_height:
                stalled = {**stalled, "height": stalled_height}
            yield index, stalled


def _stored_after(workload: Event, reports: Events, at: float) -> Keys:
    """Return the writes that were stored from ``at`` on, and so would be missing had the nodes stalled then.

    ``reports`` are the ``found`` events of the read-back. Each lists the writes that it found in ``of``, as
    request numbers by stream.

    The journal does not record when a write was stored, so that time is estimated. If the workload is read
    back from the blocks of a chain (``walks``), it is when the write was first found. In any other store, it
    is the request's scheduled time.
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
    """Remove one write from a node's final read-back: the first one sent from ``at`` on that the node has.

    ``load`` names the workload; None selects the first that is read back at the node.
    """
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
        last_index, _ = reports[-1]
        result[last_index] = _with_missing_key(result[last_index], stream, number)
    return Planted(result, sent_at)


def _with_missing_key(report: Event, stream: str, number: int) -> Event:
    """Return a ``found`` event with one more request number in its ``missing`` field."""
    missing = dict(report.get("missing") or {})
    missing[stream] = _format_ranges([number, *_expand_ranges(missing.get(stream))])
    return {**report, "missing": missing}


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
            writes = [
                (due, stream, number)
                for due, stream, number in _acknowledged_writes(workload, event)
                if due >= at and any(first <= number <= last for first, last in found_ranges.get(stream, ()))
            ]
            if writes:
                return min(writes)
    return None


def _acknowledged_writes(workload: Event, event: Event) -> Iterator[tuple[float, str, int]]:
    """Yield the scheduled time, stream and number of each acknowledged write in a ``load`` event."""
    for node, outcomes in event["nodes"].items():
        stream = _stream_of(workload, node)
        for number in _expand_ranges(outcomes.get("acked")):
            yield _scheduled_at(workload, node, number), stream, number
