"""Defects of a node's process: a crash, and silence."""

from __future__ import annotations

from bisect import bisect_right
from itertools import accumulate
from math import inf
from typing import Any

from runner.judge.planting import connections, samples, workloads
from runner.judge.planting.defects import NO_EFFECT, UNOBSERVED, Event, Events, NotPlanted, Planted

_NEED_A_PROCESS = frozenset(["exited", "crashed", "paused", "resumed", "log", "ready", "clock"])
"""The events that a node without a process does not cause."""
_AFTER_START_S = 0.05


def silence(events: Events, node: str, at: float) -> Planted | NotPlanted:
    """Edit a journal so that a node stops responding from ``at`` on. Its process and connections stay.

    Return ``NO_EFFECT`` if the node responded with facts only before ``at``, and ``UNOBSERVED`` if it never
    did.
    """
    states = [(t, bool(state.answers and state.facts)) for t, state in samples.replay(events, [node])]
    began = next((t for t, responds in states if responds and t >= at), None)
    if began is None:
        return NO_EFFECT if any(responds for _, responds in states) else UNOBSERVED
    changed = _unresponsive(events, node, start=at, end=inf, error="timeout")
    # A silent node does not pass its readiness check either.
    kept = [
        event
        for event in changed
        if not (event["event"] == "ready" and event["node"] == node and event["t"] >= at)
    ]
    return Planted(kept, began)


def crash(events: Events, node: str, at: float, *, is_permanent: bool) -> Planted | NotPlanted:
    """Edit a journal so that a node's program exits at ``at``, or as soon afterwards as it runs.

    A lasting crash keeps the node down until a fault starts it. Otherwise a wrapper restarts the program
    before the next sample.
    """
    crashed_at = _next_running(events, node, at)
    if crashed_at is None:
        return NO_EFFECT
    exit_fields: dict[str, Any] = {"t": crashed_at, "node": node, "pid": None, "code": 2}
    if not is_permanent:
        event = {**exit_fields, "event": "crashed", "program": "node", "certain": True}
        return Planted(_inserted(events, event), crashed_at)
    later_starts = (
        later["t"]
        for later in events
        if _is_start(later) and later["node"] == node and later["t"] > crashed_at
    )
    restarted_at = next(later_starts, inf)
    edited = _with_downtime(events, node, start=crashed_at, end=restarted_at)
    return Planted(_inserted(edited, {**exit_fields, "event": "exited", "expected": False}), crashed_at)


def _with_downtime(events: Events, node: str, start: float, end: float) -> list[Event]:
    """Return the events as they would be if a node had no process in ``[start, end)``.

    In that time, the node has no connections, gives no responses and causes no events of a process.
    """
    disconnected = connections.disconnect(events, node, start, end)
    unresponsive = _unresponsive(disconnected, node, start, end, error="refused")
    return [
        event
        for event in _without_process(unresponsive, node, start, end)
        if not (event["event"] in _NEED_A_PROCESS and event["node"] == node and start <= event["t"] < end)
    ]


def _is_start(event: Event) -> bool:
    return event["event"] == "started" or (event["event"] == "place" and bool(event.get("pids")))


def _process_history(events: Events, node: str) -> tuple[list[tuple[float, bool]], float]:
    """Return a node's process changes in order, and the time of the last sample (-inf without any).

    A change is a time, and whether the process runs from then on.
    """
    changes: list[tuple[float, bool]] = []
    last_sample = -inf
    for event in events:
        kind = event["event"]
        if kind == "sample":
            last_sample = event["t"]
            if state := (event.get("processes") or {}).get(node):
                changes.append((event["t"], state == "running"))
        elif event.get("node") == node:
            if kind == "resumed" or _is_start(event):
                changes.append((event["t"], True))
            elif kind in ("exited", "down", "paused"):
                changes.append((event["t"], False))
    changes.sort(key=lambda change: change[0])
    return changes, last_sample


def _next_running(events: Events, node: str, at: float) -> float | None:
    """Return the first time from ``at`` on at which a node's process runs, so that it can be crashed.

    If the process is down or paused at ``at``, the time is ``_AFTER_START_S`` after it next starts or
    resumes. Return None if the samples end before that time.
    """
    changes, last_sample = _process_history(events, node)
    earlier_states = [is_running for t, is_running in changes if t <= at]
    # A node without any recorded change is assumed to run throughout.
    runs_at_onset = earlier_states[-1] if earlier_states else not changes
    if runs_at_onset:
        return at if at <= last_sample else None
    for t, is_running in changes:
        if is_running and at < t < last_sample - _AFTER_START_S:
            return t + _AFTER_START_S
    return None


def _inserted(events: Events, event: Event) -> list[Event]:
    """Return the events with one more, inserted in order of time but never before the header."""
    # Events are not strictly ordered by time, so search their running maximum.
    running_max_times = list(accumulate((other["t"] for other in events), max))
    index = max(1, bisect_right(running_max_times, event["t"]))
    return [*events[:index], event, *events[index:]]


def _unresponsive(events: Events, node: str, start: float, end: float, error: str) -> list[Event]:
    return workloads.refuse(unanswered(events, node, start, end, error), node, start, end, error)


def unanswered(events: Events, node: str, start: float, end: float, error: str) -> list[Event]:
    """Return the events as they would be if a node failed every query in ``[start, end)`` with ``error``.

    A sample records only changes, so the failure is written into the outage's first sample and keyframes, and
    the node's full state into the first sample after it.
    """
    result = list(events)
    state = samples.RecordedNode(node)  # the node's state according to the original samples
    was_in_outage = False
    for index, event in enumerate(events):
        in_outage = start <= event["t"] < end
        if event["event"] == "audit" and in_outage and node in event["nodes"]:
            result[index] = _with_failed_audit(event, node, error)
        if event["event"] != "sample":
            continue
        state.update(event)
        # ``answers`` is whether the node responds, or None if that is not observed.
        is_unobserved = state.answers is None and state.entry.get("answers") is None
        is_affected = in_outage or was_in_outage
        if not is_affected or is_unobserved:
            continue
        entries = {name: entry for name, entry in (event.get("nodes") or {}).items() if name != node}
        is_keyframe = event.get("key")
        if not in_outage:  # the outage has just ended
            entries[node] = _full_entry(state)
        elif not was_in_outage or is_keyframe:
            entries[node] = {"answers": False, "why": error}
        result[index] = {**event, "nodes": entries}
        was_in_outage = in_outage
    return result


def _with_failed_audit(audit: Event, node: str, error: str) -> Event:
    """Return an ``audit`` event in which reading a node's blocks (``points``) failed with ``error``."""
    failed = {**audit["nodes"][node], "points": [], "why": error}
    return {**audit, "nodes": {**audit["nodes"], node: failed}}


def _full_entry(state: samples.RecordedNode) -> dict[str, Any]:
    """Return a sample entry that has a node's whole recorded state, instead of only its changes."""
    return {**state.entry, "answers": state.answers, "why": state.why, "facts": state.facts.copy()}


def _without_process(events: Events, node: str, start: float, end: float) -> list[Event]:
    """Return the events as they would be if no process of a node had been seen in ``[start, end)``.

    A sample records only changes. So the outage's first sample is made to say that there is no process, and
    the first sample after it restores the original values. Real changes in between are overwritten. The
    node's clock and usage measurements in that time are dropped.
    """
    result = list(events)
    recorded: dict[str, Any] = {}  # the node's latest original value of each sample field
    was_in_outage = False
    for index, event in enumerate(events):
        kind = event["event"]
        in_outage = start <= event["t"] < end
        if kind == "sample":
            # ``processes`` has each node's process state, and ``born`` its start time.
            changed_keys = [key for key in ("processes", "born") if node in (event.get(key) or ())]
            recorded |= {key: event[key][node] for key in changed_keys}
            outage_begins_or_ends = in_outage != was_in_outage
            if outage_begins_or_ends or (in_outage and changed_keys):
                values = {"processes": "none", "born": None} if in_outage else recorded
                edited = dict(event)
                for key in recorded:
                    edited[key] = {**(event.get(key) or {}), node: values[key]}
                result[index] = edited
                was_in_outage = in_outage
        elif in_outage and kind == "processes" and node in event["nodes"]:
            result[index] = {**event, "nodes": {**event["nodes"], node: "none"}}
        elif in_outage and kind in ("clock_check", "usage_check") and node in event["nodes"]:
            other_nodes = {name: check for name, check in event["nodes"].items() if name != node}
            result[index] = {**event, "nodes": other_nodes}
    return result
