"""The history of a run in progress: its latest sample, and when its faults really ended."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from math import inf

from runner.evidence.decision.view import View
from runner.evidence.findings.finding import Finding
from runner.evidence.observed.snapshot import Snapshot
from runner.evidence.observed.stops import Stop
from runner.judge.judge import view_of
from runner.judge.live.live_recovery import NOTHING_SEEN
from runner.judge.signals.expressions import (
    evaluate,
    random_facts,
)
from runner.records.checks import STANDARD
from runner.scenario.checks.waivers import conditions, for_steps
from runner.scenario.checks.windows import WindowTimes, window_times
from runner.scenario.model import Expectation, Scenario, That
from runner.scenario.observers.layers import declarations
from runner.state.history import History
from runner.state.occurrences import Occurrence

LATER_S = 1.0
"""The judge opens a window later if nodes are slow to start."""
STOP_REPORT_S = 10.0
"""The time after a stop timeout in which the agent reports the end of the stop."""


class RunSoFar:
    """``scenario`` is replaced while the standard checks adapt to the network."""

    def __init__(self, scenario: Scenario) -> None:
        self.scenario = scenario
        self.history = History(groups=declarations(scenario.network))
        self.history.memory.random_facts = random_facts(scenario)

    @property
    def units(self) -> Mapping[str, float]:
        """The lengths of the protocol's units."""
        return self.scenario.network.units

    def timeline_view(self, snapshot: Snapshot) -> View:
        """Return the view of a sample for use outside any expectation, as by triggers and target selection.

        There is no window and no fault, so the timeline's start stands in for the start of both.
        """
        timeline_start = self.history.zero or 0.0
        return view_of(
            self.history,
            snapshot,
            phase="trigger",
            since=timeline_start,
            begun=timeline_start,
            units=self.units,
        )

    def evaluate(
        self,
        expression: That,
        phase: str,
        since: float,
        fault_began_at: float,
        *,
        onset: float | None = None,
        occurrence: str = "",
        deadline: float = inf,
    ) -> Finding:
        """Evaluate an expression on the latest sample; the result is unknown before the first sample."""
        snapshot = self.history.snapshot
        if snapshot is None:
            return NOTHING_SEEN
        view = view_of(
            self.history,
            snapshot,
            phase=phase,
            since=since,
            begun=fault_began_at,
            units=self.units,
            counted=onset,  # the fault's first effect
            onset=onset,  # its latest effect, which a live evaluation does not distinguish from the first
            occurrence=occurrence,
            deadline=deadline,
        )
        return evaluate(expression, view)

    def standard_invariant(self, check: str, steps: Collection[str]) -> Finding:
        """Evaluate a standard ``always`` check, less its waivers for these steps, on the latest sample."""
        zero = self.history.zero or 0.0
        for expectation in self.scenario.expect:
            if expectation.standard and expectation.name == STANDARD[check].result:
                owed = for_steps(expectation, steps, self.scenario.network)
                return self.evaluate(owed.that, "always", zero, zero) if conditions(owed) else NOTHING_SEEN
        return NOTHING_SEEN

    def _stops(self, now: float) -> Iterator[Stop]:
        """Yield the stops so far, without those whose end is overdue because their host is lost."""
        for stop in self.history.memory.processes.stops:
            if stop.end < inf or now < stop.began + stop.limit_s + STOP_REPORT_S:
                yield stop

    def longest_stop_s(self, now: float) -> float:
        """Return the longest time that a node has spent stopping, by which later windows may be shifted."""
        return max((min(stop.end, now) - stop.began for stop in self._stops(now)), default=0.0)

    def stops_end(self, now: float, since: float = -inf, until: float = inf) -> float:
        """Return when the stops that were commanded in a period had ended; inf while one is in progress."""
        ends = (stop.end for stop in self._stops(now) if since - LATER_S <= stop.began <= until + LATER_S)
        return max(ends, default=-inf)

    def times(self, expectation: Expectation, begins: float, ends: float | None) -> WindowTimes:
        """Return an expectation's window for a fault with these times."""
        return window_times(expectation, self.units, begins, ends)

    def occurrences(self, expectation: Expectation) -> list[Occurrence]:
        """Return the occurrences that an expectation refers to. ``faults`` means all temporary ones."""
        occurrences = self.history.occurrences.values()
        if expectation.of == "faults":
            return [occurrence for occurrence in occurrences if not occurrence.permanent]
        return [
            occurrence for occurrence in occurrences if expectation.of in (occurrence.step, occurrence.name)
        ]

    def ended_at(self, occurrence: Occurrence) -> float | None:
        """Return when a fault actually ended, or None if it has not ended yet.

        ``occurrence.end`` is only the planned end. Healing the fault takes some time beyond that.
        """
        if occurrence.end is None:
            return None
        if "activity" in occurrence.claims:  # an activity is not healed; it ends when its result is journaled
            result = self.history.activities.get(occurrence.name)
            return None if result is None else float(result["t"])
        # The heal is the network change that was scheduled for the planned end.
        heal = self.history.model_timeline.near(occurrence.end)
        snapshot = self.history.snapshot
        if heal is not None:
            stopped = self.stops_end(snapshot.t, occurrence.start, heal.done) if snapshot else -inf
            return None if stopped == inf else max(heal.done, stopped)
        # Without a recorded change of the network, trust the planned end once a sample is 1 s past it.
        return occurrence.end if snapshot is not None and snapshot.t > occurrence.end + 1.0 else None

    def opened_windows(self, expectation: Expectation) -> list[tuple[str, float, float]]:
        """Return the ``after`` windows opened so far, as (occurrence, opening time, fault start)."""
        occurrences = self.occurrences(expectation)
        ends = [(occurrence, self.ended_at(occurrence)) for occurrence in occurrences]
        # ``after: faults`` has one window, which opens once every step has been planned and has ended.
        if expectation.of == "faults":
            end_times = [end for _, end in ends if end is not None]
            have_all_ended = len(end_times) == len(occurrences)
            if not occurrences or self._has_unplanned_steps() or not have_all_ended:
                return []
            return [("faults", max(end_times), min(occurrence.start for occurrence in occurrences))]
        return [(occurrence.name, end, occurrence.start) for occurrence, end in ends if end is not None]

    def _has_unplanned_steps(self) -> bool:
        """Return whether any timeline step has fewer occurrences so far than the scenario specifies."""
        planned_counts = Counter(occurrence.step for occurrence in self.history.occurrences.values())
        return any(
            planned_counts[step.name] < (step.repeat.times if step.repeat else 1)
            for step in self.scenario.timeline
        )
