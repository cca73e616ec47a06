"""The evaluation window of an expectation. Pure.

The planner, the live run and the judge share this logic, passing planned or observed fault times.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from math import inf

from faults.fields import Duration
from runner.scenario.model import Expectation

HOLD_S = 3.0
"""The default ``hold``. A run may extend it based on the measured block interval."""
BEFORE_WITHIN_S = 60.0
"""The default timeout for reaching the steady state."""
CHECK_WITHIN_S = 2.0
"""The time that ``Network.expect`` allows after the call if no ``within`` is given."""


@dataclass(frozen=True)
class WindowTimes:
    """A window's bounds in seconds, on the same clock as the input times.

    ``closes`` is None if the window lasts until the end of the run. ``limit`` is the latest time at which the
    hold period of ``hold_s`` may start.
    """

    opens: float
    limit: float
    closes: float | None
    hold_s: float


def wait_deadline(within: Duration | None, units: Mapping[str, float], since: float) -> float:
    """Return the deadline of a wait that starts at ``since``; infinite without ``within``."""
    return inf if within is None else since + within.seconds(units)


def within_and_hold(
    expectation: Expectation, units: Mapping[str, float], learnt_s: float = HOLD_S
) -> tuple[float, float]:
    """Return ``within`` and ``hold`` in seconds. ``learnt_s`` is the default for ``hold``."""
    default_within_s = BEFORE_WITHIN_S if expectation.phase == "before" else 0.0
    within = expectation.within.seconds(units) if expectation.within else default_within_s
    return within, expectation.hold.seconds(units) if expectation.hold else learnt_s


def window_times(
    expectation: Expectation,
    units: Mapping[str, float],
    begins: float,
    ends: float | None,
    learnt_s: float = HOLD_S,
) -> WindowTimes:
    """Return an expectation's window for a fault that is active from ``begins`` to ``ends``.

    ``ends`` is None for the end of the run. A ``during`` window opens ``within`` after ``begins``. An
    ``after`` window opens at ``ends`` and lasts ``within`` plus ``hold``. A ``before`` window is the hold
    period that ends at the steady state, passed as ``begins``. An ``always`` window is the whole interval.

    ``hold`` is how long the condition must stay met, and defaults to ``learnt_s``. The result's ``limit`` is
    the latest time at which that period may start. ``units`` has the length of units such as a slot, in
    seconds.
    """
    within, hold = within_and_hold(expectation, units, learnt_s)
    if expectation.phase == "before":
        return WindowTimes(opens=begins - hold, limit=begins - hold, closes=begins, hold_s=hold)
    if expectation.phase == "during":
        return WindowTimes(opens=begins + within, limit=begins + within, closes=ends, hold_s=0.0)
    if expectation.phase == "always" or ends is None:
        return WindowTimes(opens=begins, limit=begins, closes=ends, hold_s=0.0)
    return WindowTimes(opens=ends, limit=ends + within, closes=ends + within + hold, hold_s=hold)
