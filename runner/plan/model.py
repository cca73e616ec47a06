"""Value types of a plan: which nodes are faulted, and when.

``runner.plan.planner`` builds a plan, the engine extends it when triggers fire, and ``runner.plan.changes``
derives network models from it.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from faults.fault import Chosen, Fault, NodeInfo, Unit
from faults.model import LinkRule, NetworkModel
from faults.participants import Participants
from runner.plan.interval_index import IntervalIndex
from runner.scenario.model import Scenario, Step


@dataclass(frozen=True)
class Span:
    """The interval ``[start_s, end_s)`` in which a fault applies to some units (nodes or links).

    ``end_s`` is None if the span lasts until the end of the run, and equals ``start_s`` for momentary faults.
    ``units`` is None for all units of the occurrence.
    """

    start_s: float
    end_s: float | None
    units: frozenset[Unit] | None = None


@dataclass(frozen=True)
class PlannedOccurrence:
    """One occurrence of a step. ``name`` is the step's, numbered with ``repeat``: ``split.2``."""

    step: str
    name: str
    kind: str
    fault: Fault
    chosen: Chosen
    spans: tuple[Span, ...]
    start_s: float
    end_s: float | None
    heals_s: float | None = None
    """The time at which healing starts: ``end_s``, or earlier with a gradual ``heal``."""
    pending: tuple[tuple[Unit, ...], ...] = ()
    """Batches of ``roll: {next: …}`` not yet started, or nodes yet to halt. ``end_s`` is then provisional."""

    awaited: bool = False
    """Whether ``finish`` has yet to report the activity's end. Until then ``end_s == start_s``."""

    @property
    def permanent(self) -> bool:
        """Whether the fault occurrence lasts until the end of the run (``for: rest``)."""
        return self.end_s is None

    @property
    def last_s(self) -> float:
        """The last time at which the fault occurrence can have an effect; infinite if unknown."""
        ends = [self.start_s, self.end_s, *(span.end_s for span in self.spans)]
        return max(math.inf if end_s is None else end_s for end_s in ends) if not self.pending else math.inf


@dataclass(frozen=True)
class NextDraw:
    """The next occurrence of a repeated step, whose start or targets depend on observations."""

    name: str
    at_s: float


@dataclass(frozen=True)
class StopsEnd:
    """By how much an occurrence's stops outlasted it, and the earliest start of a step that awaited them."""

    delay_s: float
    known_s: float


@dataclass(frozen=True)
class Slack:
    """How late an occurrence's stops may end before a step that follows them meets one of ``fixed_steps``."""

    step: str
    occurrence: str
    planned_end_s: float
    slack_s: float
    fixed_steps: frozenset[str]


class OccurrenceIndex:
    """An index of fault occurrences by step and time, which avoids quadratic planning time."""

    def __init__(self, occurrences: Iterable[PlannedOccurrence] = ()) -> None:
        self._by_step: dict[str, list[PlannedOccurrence]] = {}
        self._times: IntervalIndex[PlannedOccurrence] = IntervalIndex()
        self.up_from: dict[str, float] = {}
        """Node → when a ``start`` step first brings it up."""
        self.next_draws: dict[str, NextDraw] = {}
        """Steps of which only the first occurrences are known, while a plan is being made."""
        for occurrence in occurrences:
            self.add(occurrence)

    def add(self, trial: PlannedOccurrence) -> None:
        """Index the fault occurrence ``trial``. For a ``start`` step, record when each node is first up."""
        self._by_step.setdefault(trial.step, []).append(trial)
        self._times.add(trial.start_s, trial.last_s, trial)
        if "started" in trial.fault.claims():
            for span in trial.spans:
                for node in trial.chosen.targets:
                    if span.units is None or node in span.units:
                        self.up_from[node] = min(span.start_s, self.up_from.get(node, math.inf))

    def by_name(self, name: str) -> list[PlannedOccurrence]:
        """Return all fault occurrences of the named step, or the single occurrence with this name."""
        step_name, _, _ = name.partition(".")
        return [
            occurrence
            for occurrence in self._by_step.get(step_name, ())
            if name in (occurrence.step, occurrence.name)
        ]

    def within(self, first_s: float, last_s: float) -> list[PlannedOccurrence]:
        """Return the fault occurrences that may have an effect during this interval, in insertion order."""
        return self._times.within(first_s, last_s)


@dataclass(frozen=True)
class PlannedChange:
    """A scheduled change: the new model, the events due, and the fault occurrences that start or end.

    ``key`` is short and unique within a plan, and identifies the change in the agent's report.
    """

    at_s: float
    key: str
    model: NetworkModel
    events: tuple[Mapping[str, Any], ...] = ()
    starts: tuple[str, ...] = ()
    ends: tuple[str, ...] = ()


@dataclass(frozen=True)
class PlannedPhase:
    """The predicted state between two changes. ``quorate`` components hold a quorum of stake."""

    start_s: float
    end_s: float | None
    model: NetworkModel
    active: tuple[str, ...]
    components: tuple[frozenset[str], ...]
    quorate: tuple[frozenset[str], ...]
    votes: tuple[float, ...] = field(default=(), kw_only=True)
    """The voting stake of each quorate component."""


@dataclass(frozen=True)
class Plan:
    """A scenario's fault schedule for a given set of nodes and seed.

    ``open_steps`` depend on triggers, facts or other open steps, and are resolved at run time.
    """

    scenario: Scenario
    nodes: tuple[NodeInfo, ...]
    seed: int
    occurrences: tuple[PlannedOccurrence, ...]
    open_steps: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    baseline_links: tuple[LinkRule, ...] = ()
    """Baseline link conditions from the network's ``links``."""
    choices: Mapping[str, Chosen] = field(default_factory=dict)
    """Occurrence name → targets to reuse instead of selecting at random (``replay``)."""
    activated: Mapping[str, float] = field(default_factory=dict)
    """Step → its start time in seconds, as decided at run time."""
    finished: Mapping[str, float] = field(default_factory=dict)
    """Occurrence → the time at which it started healing early (``until``)."""
    batches: Mapping[str, tuple[float, ...]] = field(default_factory=dict)
    """Occurrence with ``roll: {next: …}`` → the starts of the batches after the first."""
    withdrawn: frozenset[str] = frozenset()
    """Cancelled steps, and cancelled occurrences of steps with ``repeat``."""
    next_draws: Mapping[str, NextDraw] = field(default_factory=dict)
    """Open steps that have already had an occurrence → their next one."""
    halted: Mapping[str, Mapping[str, float]] = field(default_factory=dict)
    """Step with ``upon`` → the upgrade time of each target that has halted."""
    versions: Mapping[str, str] = field(default_factory=dict)
    """Node → the version that a finished run has left on its kept network."""
    stops: Mapping[str, StopsEnd] | None = None
    """Occurrence → the end of its graceful stops. None before the run, when stops take no time."""
    slacks: tuple[Slack, ...] = ()
    """In a run, those whose stops have not ended. Their steps with a fixed time are open until then."""
    postponed_s: Mapping[str, float] = field(default_factory=dict)
    """Step with a fixed time → the delay that keeps it in its place among the other steps."""
    extended: Mapping[str, float] = field(default_factory=dict)
    """Occurrence → its later end, because of an outage that was still open."""
    declared_nodes: tuple[NodeInfo, ...] = ()
    """The nodes with the file's stakes, if ``nodes`` have those that they reported."""

    @cached_property
    def steps(self) -> Mapping[str, Step]:
        """The steps of the timeline by name."""
        return {step.name: step for step in self.scenario.timeline}

    @cached_property
    def participants(self) -> Participants:
        """The nodes by participant."""
        return Participants(self.nodes)

    @cached_property
    def index(self) -> OccurrenceIndex:
        """The fault occurrences, indexed by step and time."""
        return OccurrenceIndex(self.occurrences)


@dataclass(frozen=True)
class PlanProblem:
    """A reason why a scenario cannot be planned for these nodes.

    ``step`` and ``line`` are empty and 0 if the problem has no specific position.
    """

    text: str
    step: str = ""
    line: int = 0

    def __str__(self) -> str:
        where = f"{self.step}: " if self.step else ""
        return f"{where}{self.text}"


class PlanError(ValueError):
    """A scenario was rejected by the planner. ``problems`` lists all reasons."""

    def __init__(self, problems: Sequence[PlanProblem]) -> None:
        super().__init__("; ".join(map(str, problems)))
        self.problems = tuple(problems)
