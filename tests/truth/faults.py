"""The journal events of a script's faults, with the evidence that verifies them, and of its host stalls."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import permutations
from typing import Any

from tests.truth.timeline import LEAD_S, STOPS, Episode, Occurrence, time_of
from tests.truth.world import Script

Event = dict[str, Any]

CLAIMS = {"partition": "cut", "kill": "down", "pause": "paused", "link": "shaped"}
DELAY_S = 0.02


def event(t: float, name: str, /, **fields: Any) -> Event:
    return {"t": round(t, 6), "event": name, **fields}


def change_at(tick: int) -> float:
    """Return the time of a change that a tick is the first to show."""
    return round(time_of(tick) - LEAD_S, 6)


def fault_events(script: Script) -> Iterator[Event]:
    """Yield the steps, the changes of the model, and the evidence."""
    changes = sorted({tick for period in script.periods for tick in (period.start, period.end)})
    yield from (_step(script, occurrence) for occurrence in script.occurrences)
    for tick in changes:
        t = change_at(tick)
        times = {"asked": t, "at": t + 0.005, "done": t + 0.01}
        yield event(t + 0.02, "model", state=_model(script, tick), **times, key=str(t))
    yield from _heartbeats(script, changes)
    for occurrence in script.occurrences:
        for period in occurrence.periods:
            if period.kind in STOPS:
                yield from _process_fault(period)
            elif period.kind == "link":
                yield from _link_checks(script, occurrence.name, period)


def _step(script: Script, occurrence: Occurrence) -> Event:
    whole, staggered = occurrence.whole, occurrence.is_staggered
    spans = [
        [change_at(p.start), change_at(p.end), list(p.nodes) if staggered else None]
        for p in occurrence.periods
    ]
    names = {"step": occurrence.step, "trial": occurrence.name, "kind": whole.kind}
    times = {"start": change_at(whole.start), "end": change_at(whole.end), "spans": spans, "permanent": False}
    fields = {"targets": list(whole.nodes), "sides": {}, "claims": [CLAIMS[whole.kind]]}
    return event(time_of(script.steady) + 0.02, "step", **names, **times, **fields)


def cuts(script: Script, tick: int) -> dict[str, Any]:
    """Return the sides of the network, as the model and a reachability scan have them."""
    sides = script.sides(tick)
    pairs = [list(pair) for pair in permutations(range(len(sides)), 2)]
    return {"blocks": [*sides, script.helpers] if script.helpers else sides, "cut": pairs}


def _model(script: Script, tick: int) -> dict[str, Any]:
    state: dict[str, Any] = {}
    for period in (p for p in script.periods if p.start <= tick < p.end):
        if period.kind == "partition":
            state["cuts"] = cuts(script, tick)
        elif period.kind == "link":
            state["links"] = {"blocks": [list(script.nodes)], "shaped": [[0, 0, {"delay_s": DELAY_S}]]}
        else:
            status = {"is": CLAIMS[period.kind], "signal": "kill", "wipe": False}
            state["status"] = state.get("status", {}) | dict.fromkeys(period.nodes, status)
    return state


def _heartbeats(script: Script, changes: list[int]) -> Iterator[Event]:
    """Monitor the pairs among the first nodes of all sides."""
    for a, b in permutations(sorted({side[0] for tick in changes for side in script.sides(tick)}), 2):
        through = True
        yield event(0.7, "beat", pair=[a, b], through=True, since=0.5)
        for tick in changes:
            if script.is_cut(a, b, tick) == through:
                through, since = not through, change_at(tick) + 0.004
                yield event(since + 0.2, "beat", pair=[a, b], through=through, since=since)


def _process_fault(period: Episode) -> Iterator[Event]:
    start, end = change_at(period.start), change_at(period.end)
    for node in period.nodes:
        if period.kind == "pause":
            yield event(start + 0.03, "paused", node=node, pids=[7], leaked_s=0.03)
            yield event(end + 0.03, "resumed", node=node, pids=[7])
        else:
            yield event(start + 0.025, "exited", node=node, pid=7, code=-9, expected=True)
            yield event(start + 0.03, "down", node=node, gone=[7], leaked_s=0.03)
            yield event(end + 0.1, "started", node=node, pid=7, why="heal")


def _link_checks(script: Script, name: str, period: Episode) -> Iterator[Event]:
    """Measure the delay before, during and after a link fault."""
    counts = {"sent": 400, "received": 400, "duplicated": 0, "reordered": 0, "corrupted": 0, "doubt": None}
    for tick, trial, delay_s in ((1, None, 0), (period.start, name, DELAY_S), (period.end, name, 0)):
        since, stats = change_at(tick) + 0.05, dict.fromkeys(("min", "median", "p90", "max"), delay_s + 5e-5)
        pairs = {f"n1 {node}": counts | {"delay_s": stats} for node in script.nodes[1:]}
        yield event(since + 0.32, "links_check", trial=trial, pairs=pairs, **{"from": since}, to=since + 0.3)


def stall_events(script: Script) -> Iterator[Event]:
    """Yield one event for a suspended host, and one per second for a starved host."""
    if (stall := script.stall) is None:
        return
    length = stall.end - stall.start if stall.kind == "suspended" else 2
    for tick in range(stall.start, stall.end, length):
        since, until = change_at(tick), change_at(tick + length)
        span, lost = {"from": since, "to": until}, 1.0 if stall.kind == "suspended" else 0.9
        yield event(until, "host_stall", **span, lost_s=lost * (until - since), cause=stall.kind)
        if stall.kind == "suspended":
            yield event(until, "blind", **span)
