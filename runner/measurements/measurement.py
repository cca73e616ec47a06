"""The measurement interface: the requests sent to hosts to collect evidence for a claim.

A measurement schedules jobs, which the engine runs. The jobs write journal events, which a claim in
``runner.verification`` evaluates.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar, Protocol

from faults.conditions.ports import Port
from faults.model import NetworkModel
from runner.networks.agents.fleet import Fleet
from runner.plan.changes import active_units, model_at
from runner.plan.model import Plan, PlannedChange, PlannedOccurrence
from runner.records.events.writing import Write

SETTLE_S = 0.4
"""The delay between a change and the first measurement, to let the change take effect."""
BEFORE_END_S = 0.15
"""The margin between the last measurement of a phase and the end of the phase."""
OPEN_PHASE_SAMPLE_S = 5.0
"""The time of the last sample in an open-ended phase, relative to the start of the phase."""
MAX_SPANS = 8
"""The maximum number of spans of a staggered or flapping fault that get a baseline."""

Job = Callable[[], None]
Probe = tuple[str, str, Port]
"""Source node, destination node and port."""


class Schedule(Protocol):
    """The engine services available to measurements. Job times are timeline seconds."""

    fleet: Fleet
    names: tuple[str, ...]
    """All nodes, in the network's order."""
    seed: int
    write: Write
    """The function that journals an event, given its name and its fields as keywords."""

    def timeline(self) -> float:
        """Return the seconds since the steady state."""

    def now(self) -> float:
        """Return the journal time: the seconds since the run started."""

    def journalled(self, at: float) -> float:
        """Convert a timestamp reported by a host to journal time."""

    def at(self, at_s: float, job: Job) -> None:
        """Schedule a job in this phase. The next phase cancels it; the end of a run waits for it."""

    def look(self, at_s: float, job: Job) -> None:
        """Schedule a quick job, which may call ``request``.

        Unlike with ``at``, the job runs even if the next phase has just started, and the end of a run does
        not wait for it.
        """

    def ahead(self, at_s: float, job: Job) -> None:
        """Schedule a measurement job that is not cancelled when the active faults change."""

    def ask(self, do: str, then: Callable[[Any], None], *, otherwise: Job = ..., **fields: Any) -> None:
        """Query hosts in the background. Call ``then`` with the response, or else ``otherwise``."""

    def missed(self, why: str) -> None:
        """Journal that something could not be measured."""


@dataclass(frozen=True)
class Phase:
    """The period between two changes of the active faults. All times are timeline seconds."""

    plan: Plan
    change: PlannedChange
    now_s: float
    next_s: float | None
    """The time of the next change, if any."""
    until_s: float | None
    """The deadline for measurements: ``next_s``, or a near time once the run is over."""
    healed: bool
    """Whether the run is over and all faults are healed."""
    _alone: dict[str, dict[str, Any]] = field(default_factory=dict, repr=False)

    @property
    def length_s(self) -> float:
        """The duration of the phase; infinite if its end is unknown."""
        return float("inf") if self.next_s is None else self.next_s - self.now_s

    @property
    def available_s(self) -> float:
        """The time available for measurements in the phase."""
        return float("inf") if self.until_s is None else self.until_s - self.now_s - SETTLE_S - BEFORE_END_S

    def has(self, occurrence: PlannedOccurrence) -> bool:
        """Check whether a fault occurrence is active."""
        if self.healed or occurrence.fault.momentary:
            return False
        faulted_nodes_or_links = active_units(occurrence.spans, self.change.at_s)
        return bool(faulted_nodes_or_links)

    @property
    def present(self) -> Sequence[PlannedOccurrence]:
        """The fault occurrences that may be active at the start of this phase.

        For any other occurrence, ``state_of`` returns a fault-free state.
        """
        return self.plan.index.within(self.change.at_s, self.change.at_s)

    def state_of(self, occurrence: PlannedOccurrence) -> dict[str, Any]:
        """Return the network state that this fault occurrence would produce by itself."""
        if occurrence.name not in self._alone:
            model = model_at(self.plan, self.change.at_s, among=[occurrence])
            self._alone[occurrence.name] = model.describe()
        return self._alone[occurrence.name]


class Measurement:
    """Base class of measurements. A run has one instance of each subclass."""

    baseline_claim: ClassVar[str] = ""
    """The claim that needs a pre-fault baseline, which ``before`` measures; empty if none does."""

    def __init__(self, schedule: Schedule) -> None:
        self._run = schedule

    def foresee(self, occurrence: PlannedOccurrence) -> None:
        """Prepare for a fault occurrence that was planned or rescheduled."""

    def probes(self, plan: Plan, models: Sequence[NetworkModel]) -> Iterable[Probe]:
        """Return the ports that need their own heartbeats under any of these models."""
        return ()

    def before(self, plan: Plan, occurrences: Sequence[PlannedOccurrence], room_s: float) -> None:
        """Measure pre-fault baselines in the ``room_s`` seconds that remain before the next fault change."""

    def begun(self, phase: Phase) -> None:
        """Schedule the measurements for a phase that has just started."""

    def unchecked_heals(self) -> Iterable[str]:
        """Return the fault occurrences that must stay in the plan, for a later phase to verify their heal."""
        return ()

    def forget(self, occurrences: Collection[str]) -> None:
        """Discard the state of removed fault occurrences, whose names may be reused."""


def future_activations(occurrence: PlannedOccurrence, now: float) -> list[float]:
    """Return up to ``MAX_SPANS`` future activation times of a fault occurrence."""
    return [span.start_s for span in occurrence.spans if span.start_s > now][:MAX_SPANS]
