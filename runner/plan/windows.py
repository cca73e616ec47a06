"""The planned evaluation windows of expectations. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from runner.plan.model import Plan
from runner.plan.spans import round_time
from runner.scenario.checks.windows import window_times
from runner.scenario.model import Expectation


@dataclass(frozen=True)
class PlannedWindow:
    """The interval in which an expectation is evaluated for one fault occurrence.

    ``occurrence`` is empty for ``always`` and ``after: faults``. A ``during`` window runs from the fault's
    start plus ``within`` to the start of the heal, and may be empty. An ``after`` window opens at the end of
    the occurrence and lasts ``within`` plus ``hold``. ``closes_s`` is None if the window lasts until the end
    of the run.
    """

    expectation: str
    occurrence: str
    opens_s: float
    closes_s: float | None

    @property
    def empty(self) -> bool:
        """Whether the window cannot contain any sample."""
        return self.closes_s is not None and self.closes_s <= self.opens_s


def occurrence_windows(plan: Plan, expectation: Expectation) -> list[PlannedWindow]:
    """Return the windows in which an expectation will be checked, as far as the plan knows them yet.

    An expectation ``during`` or ``after`` a step gets one window per scheduled occurrence of that step.
    ``after: faults`` gets a single window after the last fault, ``always`` a single one for the whole run,
    and ``before`` none.

    An ``after`` window is left out until the fault's end is known. It is not known while a rolling fault has
    batches left (``pending``) or an activity is still running (``awaited``). ``after: faults`` also needs
    every step to be scheduled.
    """

    def window(occurrence: str, begins_s: float, ends_s: float | None) -> PlannedWindow:
        """Return the window for a fault from ``begins_s`` to ``ends_s`` (None: the end of the run)."""
        times = window_times(expectation, plan.scenario.network.units, begins_s, ends_s)
        closes = None if times.closes is None else round_time(times.closes)
        return PlannedWindow(expectation.name, occurrence, round_time(times.opens), closes)

    if expectation.phase == "always":
        return [window(occurrence="", begins_s=0.0, ends_s=None)]
    if expectation.phase == "before":
        return []
    if expectation.phase == "during":
        return [
            window(occurrence.name, occurrence.start_s, None if occurrence.pending else occurrence.heals_s)
            for occurrence in plan.index.by_name(expectation.of)
        ]
    if expectation.of == "faults":
        ends = [occurrence.end_s for occurrence in plan.occurrences if occurrence.end_s is not None]
        has_unknown_end = any(occurrence.pending or occurrence.awaited for occurrence in plan.occurrences)
        if not ends or plan.open_steps or has_unknown_end:
            return []
        return [window(occurrence="", begins_s=0.0, ends_s=max(ends))]
    return [
        window(occurrence.name, occurrence.start_s, occurrence.end_s)
        for occurrence in plan.index.by_name(expectation.of)
        if occurrence.end_s is not None and not (occurrence.pending or occurrence.awaited)
    ]
