"""What an expectation claims to exclude, by the plain meaning of its scenario. Uses no product code."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from math import inf
from typing import Any

from tests.truth.planted.record import Event, Record, Span

UNRESPONSIVE = ("crash", "silence")
EXCLUDED = {
    "no_crash": ("crash",),
    "up": UNRESPONSIVE,
    "synced": UNRESPONSIVE,
    "healthy": UNRESPONSIVE,
    "progress": ("halt", "stuck_node", "rollback", *UNRESPONSIVE),
    "agree": ("fork", "stuck_node", *UNRESPONSIVE),
    "lag": ("stuck_node", *UNRESPONSIVE),
    "no_conflict": ("fork", "silence"),
    "never_back": ("rollback", "silence"),
    "connected": ("lost_connections", "crash"),
    "degree_recovers": ("lost_connections", "crash"),
    "nothing_lost": ("lost_write",),
}
"""Check → the defects that it excludes. A silent node is excluded because nothing is known about it."""
UNDERSTOOD = {"is", "fact", "of", "but", "lag", "graph", "to", "interval"}
UNITS = {"ms": 0.001, "s": 1, "m": 60}
DEFAULT_HOLD_S = 3.0


@dataclass(frozen=True)
class Claim:
    """A check of one expectation on one occurrence of its step."""

    expectation: int
    """The position in the scenario."""
    occurrence: str
    """Empty if the expectation has a single window."""
    phase: str
    check: str
    fields: Mapping[str, Any]
    nodes: tuple[str, ...]
    spans: tuple[Span, ...]
    """The claimed period. It has several parts under a fault that flaps."""
    excused_s: float
    """The time for which ``tolerate`` and ``missing`` allow a failure or a gap."""
    disturbed: float
    """The time from which another fault excuses a relapse."""

    @property
    def whole(self) -> Span:
        return self.spans[0][0], self.spans[-1][1]

    @property
    def fact(self) -> str:
        return self.fields.get("fact", "height" if self.check == "lag" else "")


def seconds(duration: str) -> float:
    """Convert a duration in milliseconds, seconds or minutes."""
    number, unit = re.fullmatch(r"([\d.]+)(ms|s|m)", duration).groups()
    return float(number) * UNITS[unit]


def claims_of(scenario: Mapping[str, Any], record: Record) -> Iterator[Claim]:
    """Yield the claims of a scenario. Checks with ``not``, ``share`` or ``where`` make none."""
    for index, expectation in enumerate(scenario["expect"]):
        phase = next((phase for phase in ("during", "after", "always") if phase in expectation), None)
        if phase is None:
            continue
        checks = list(plain_checks(expectation.get("that") or expectation[phase], scenario.get("define", {})))
        for occurrence, spans, disturbed in _windows(expectation, phase, record):
            missing = float(expectation.get("missing", "0%")[:-1]) / 100 * (spans[-1][1] - spans[0][0] + 1)
            excused_s = seconds(expectation.get("tolerate", "0s")) + missing
            for check, fields in checks:
                if nodes := _targets(fields, record, occurrence):
                    name = occurrence["trial"] if occurrence else ""
                    yield Claim(index, name, phase, check, fields, nodes, spans, excused_s, disturbed)


def plain_checks(that: Any, defined: Mapping[str, Any]) -> Iterator[tuple[str, Mapping[str, Any]]]:
    """Yield the name and fields of each member of a condition that excludes a defect."""
    if isinstance(that, list):
        for member in that:
            yield from plain_checks(member, defined)
        return
    if isinstance(that, str) and that in defined:
        yield from plain_checks(defined[that], defined)
        return
    fields = {"is": that} if isinstance(that, str) else that
    if "is" in fields:
        name, *comparison = fields["is"].split()
        if comparison[:1] != (["<="] if name == "lag" else []):
            return
        fields = fields | ({"lag": int(comparison[1])} if comparison else {})
    else:
        ((name, fields),) = fields.items()
        fields = {"fact": fields} if isinstance(fields, str) else fields
    if name in EXCLUDED and fields.keys() <= UNDERSTOOD and fields.get("graph") != "reach":
        yield name, fields


def _windows(
    expectation: Mapping[str, Any], phase: str, record: Record
) -> Iterator[tuple[Event | None, tuple[Span, ...], float]]:
    """Yield the judged occurrence, the claimed period, and the start of a fault that excuses a relapse."""
    zero, over = record.span
    if phase == "always":
        yield None, ((zero, over),), inf
        return
    step, within_s = expectation[phase], seconds(expectation.get("within", "0s"))
    own = [one for one in record.occurrences if step in ("faults", one["step"], one["trial"])]
    if phase == "during":
        for occurrence in own:
            spans = ((start + within_s, min(end, over)) for start, end in _active(occurrence))
            if lasting := tuple((start, end) for start, end in spans if start < end):
                yield occurrence, lasting, inf
        return
    hold_s = seconds(expectation["hold"]) if "hold" in expectation else DEFAULT_HOLD_S
    ended = [one for one in own if one["end"] is not None and not one["permanent"]]
    for occurrence in sorted(ended, key=lambda one: one["end"])[-1 if step == "faults" else 0 :]:
        end, others = occurrence["end"], [one for one in record.occurrences if one is not occurrence]
        later = [start for one in others for start, _, _ in one["spans"] if start >= end - record.sample_s]
        disturbed = -inf if "despite" in expectation else min(later, default=inf)
        if end < over:
            yield (
                None if step == "faults" else occurrence,
                ((end, min(over, end + within_s + hold_s)),),
                disturbed,
            )


def _active(occurrence: Event) -> list[Span]:
    """Return each flap, or the whole step. A staggered partition is active once all its parts are."""
    if occurrence["end"] is not None and any(end is None for _, end, _ in occurrence["spans"]):
        return [(occurrence["start"], occurrence["end"])]  # the effect outlasts the step, as in an upgrade
    spans = [(start, inf if end is None else end) for start, end, _ in occurrence["spans"]]
    if all(units is None for _, _, units in occurrence["spans"]):
        return spans
    starts, ends = zip(*spans, strict=True)
    stops_nodes = {"down", "paused"} & set(occurrence["claims"])
    return [(min(starts), max(ends)) if stops_nodes or max(starts) >= min(ends) else (max(starts), min(ends))]


def _targets(fields: Mapping[str, Any], record: Record, judged: Event | None) -> tuple[str, ...]:
    """Return the nodes that ``of`` and ``but`` select. A step stands for the judged occurrence."""

    def named(name: str) -> list[str]:
        step, _, side = name.partition(".")
        if occurrences := [one for one in record.occurrences if one["step"] == step]:
            (occurrence,) = [judged] if judged in occurrences else occurrences
            return occurrence["sides"][side] if side else occurrence["targets"]
        return [node["name"] for node in record.events[0]["nodes"] if name in (node["name"], node["group"])]

    def union(names: str | list[str]) -> set[str]:
        return {node for name in ([names] if isinstance(names, str) else names) for node in named(name)}

    return tuple(sorted(union(fields.get("of", record.nodes)) - union(fields.get("but", []))))
