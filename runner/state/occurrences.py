"""Fault occurrences, as journaled when they were scheduled. Times are on the run clock."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from math import inf
from typing import Any

from runner.records.events.run import StepEvent

Event = Mapping[str, Any]


@dataclass(frozen=True)
class Interval:
    """A commanded active period of a fault occurrence. ``units`` are its nodes (None: all targets)."""

    start: float
    end: float | None
    units: frozenset[str] | None = None


@dataclass(frozen=True)
class Occurrence:
    """One occurrence of a step, as journaled when it was scheduled."""

    step: str
    name: str
    kind: str
    targets: tuple[str, ...]
    sides: Mapping[str, tuple[str, ...]]
    claims: frozenset[str]
    start: float
    end: float | None
    intervals: tuple[Interval, ...]
    permanent: bool = False
    drawn_fields: frozenset[str] = frozenset()
    """The fault's fields that have a value per target, such as the resources that ``starve`` limits."""

    @property
    def has_lasting_effect(self) -> bool:
        """Whether some effect lasts to the end of the run, even if the fault occurrence has ended."""
        return self.permanent or any(interval.end is None for interval in self.intervals)

    @property
    def outlasts_step(self) -> bool:
        """Whether some effect outlasts the step, even if a later step ends it, as a second upgrade does."""
        end = self.end
        return end is not None and any(one.end is None or one.end > end + 1e-6 for one in self.intervals)

    @property
    def last_planned_start(self) -> float:
        """When it is due to start or restart a node for the last time; inf if that is not its last action."""
        ends = (inf if one.end is None else one.end for one in self.intervals)
        return max(ends) if self.claims & {"started", "restarted"} else inf

    @cached_property
    def starts_processes(self) -> bool:
        """Whether it starts new processes, at once or with its heal."""
        starting = {"down", "started", "restarted", "version", "interrupted_start"}
        return self.restarts_at_crash_point or bool(self.claims & starting)

    @property
    def only_restarts(self) -> bool:
        """Whether its targets are away only while they restart, so that no scenario can lengthen that."""
        return bool(self.claims & {"restarted", "version"}) and "down" not in self.claims

    @cached_property
    def may_lose_data(self) -> bool:
        """Whether it does more to a disk than to stop its node."""
        return bool(
            self.claims & {"fsync", "crash_power_loss"}
            or ("down" in self.claims and self.claims - {"down", "started", "backup"})
        )

    @property
    def is_control(self) -> bool:
        """Whether it injects nothing, as a fault on zero nodes or a link without any impairment does."""
        return "undisturbed" in self.claims

    @cached_property
    def disturbances(self) -> tuple[Interval, ...]:
        """The intervals in which it can explain a failure. A new version or node is no lasting fault."""
        if self.is_control:
            return ()
        if not self.claims or self.claims - {"version", "started"}:
            return self.intervals
        return tuple(
            Interval(t, t, one.units) for one in self.intervals for t in (one.start, one.end) if t is not None
        )

    @property
    def is_single_action(self) -> bool:
        """Whether it acts once and has no heal, so that it has no ``during``."""
        has_no_heal = self.outlasts_step or all(one.end == one.start for one in self.intervals)
        return self.kind == "request" or (
            has_no_heal and all(one.start == self.start for one in self.intervals)
        )

    @property
    def restarts_at_crash_point(self) -> bool:
        """Whether it restarts each target at a time that is not planned."""
        return "crash_pause" not in self.claims and bool(self.claims & {"crash_point", "log_crash"})

    @cached_property
    def involved_nodes(self) -> frozenset[str]:
        """All nodes involved: the targets and the members of all sides."""
        return frozenset(self.targets) | frozenset(node for side in self.sides.values() for node in side)

    def nodes_in(self, interval: Interval) -> frozenset[str]:
        """Return the nodes that an interval involves. Its units may be links instead."""
        nodes = self.involved_nodes
        return interval.units if interval.units and interval.units <= nodes else nodes

    @property
    def unreached(self) -> frozenset[str]:
        """The targets that are in no interval, if the intervals have nodes, as those of a roll do."""
        units = frozenset(unit for interval in self.intervals for unit in interval.units or self.targets)
        return frozenset(self.targets) - units if units <= set(self.targets) else frozenset()

    @property
    def rolls(self) -> bool:
        """Whether it takes its targets in turns: each batch is restarted, or gets the fault for a while."""
        batches = sorted({(one.start, one.end or inf) for one in self.intervals if one.units is not None})
        if len({start for start, _ in batches}) < 2:
            return False
        return "version" in self.claims or batches[0][1] <= batches[-1][0] + 1e-6

    @property
    def flaps(self) -> bool:
        """Whether the whole fault is repeatedly applied and removed."""
        return len(self.intervals) > 1 and all(interval.units is None for interval in self.intervals)


def occurrence_of(event: StepEvent) -> Occurrence:
    """Build a fault occurrence from its ``step`` event in the journal.

    The event's ``spans`` are the periods in which the fault is active, each as [start, end, affected nodes or
    links]. Every span becomes an interval; overlapping ones are not merged. Without spans, the fault affects
    all its targets from its start to its end.
    """
    spans = event.get("spans") or [[event["start"], event.get("end"), None]]
    end = event.get("end")
    if end is not None and all(until is not None and until > since for since, until, _ in spans):
        end = min(end, max(until for _, until, _ in spans))  # a flapping step may end in an off phase
    return Occurrence(
        step=event["step"],
        name=event["trial"],
        kind=event.get("kind", ""),
        targets=tuple(event.get("targets", ())),
        sides={side: tuple(nodes) for side, nodes in (event.get("sides") or {}).items()},
        claims=frozenset(event.get("claims", ())),
        start=float(event["start"]),
        end=None if end is None else float(end),
        intervals=tuple(
            Interval(float(span_start), None if span_end is None else float(span_end), _units(units))
            for span_start, span_end, units in spans
        ),
        permanent=bool(event.get("permanent", False)),
        drawn_fields=frozenset(event.get("draws") or ()),
    )


def _units(units: Any) -> frozenset[str] | None:
    """Return the nodes that a span of a fault affects, or None, which stands for all of its targets.

    Each item of ``units`` is a node's name or a link. For example, ``["n1", ["n2", "n3"]]`` affects n1, n2
    and n3.
    """
    if units is None:
        return None
    nodes: list[str] = []
    for unit in units:
        if isinstance(unit, str):
            nodes.append(unit)
        else:
            nodes.extend(unit)
    return frozenset(nodes)
