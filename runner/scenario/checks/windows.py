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
DEADLINE_S = 90.0
"""The recovery deadline of a network whose presets give none."""
STANDARD_UNITS = {"deadline": DEADLINE_S, "failover": DEADLINE_S / 3}
"""The duration units of format 2, with their lengths until the standard checks are expanded."""
AFTER_LAST_S = 1.0
"""Extra observation after the last window, so that the sample at its edge arrives."""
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
    """Return an expectation's ``within`` and ``hold`` in seconds, with their defaults filled in.

    ``within`` is the time allowed until the condition is met, and ``hold`` is how long it must then stay met.
    ``learnt_s`` is the default ``hold``, which a run may have extended to suit its block interval.
    """
    default_within_s = BEFORE_WITHIN_S if expectation.phase == "before" else 0.0
    within = expectation.within.seconds(units) if expectation.within else default_within_s
    hold = expectation.hold.seconds(units) if expectation.hold else learnt_s
    return within, hold


def window_times(
    expectation: Expectation,
    units: Mapping[str, float],
    begins: float,
    ends: float | None,
    learnt_s: float = HOLD_S,
) -> WindowTimes:
    """Return when an expectation is checked, for a fault that is active from ``begins`` to ``ends``.

    For example, take a fault from 10 s to 20 s, with ``within: 5s`` and ``hold: 3s``. A ``during`` window
    runs from 15 s to 20 s. An ``after`` window runs from 20 s to 28 s: the condition must be met by 25 s (the
    ``limit``), and then hold for 3 s.

    An ``always`` window is the whole interval. For a ``before`` window, ``begins`` is the time of the steady
    state, and the window is the hold period that ends then.

    ``ends`` is None for the end of the run. ``learnt_s`` is the default ``hold``, and ``units`` has the
    length in seconds of units such as a slot.
    """
    within, hold = within_and_hold(expectation, units, learnt_s)
    if expectation.phase == "before":
        return WindowTimes(opens=begins - hold, limit=begins - hold, closes=begins, hold_s=hold)
    if expectation.phase == "during":
        return WindowTimes(opens=begins + within, limit=begins + within, closes=ends, hold_s=0.0)
    if expectation.phase == "always" or ends is None:
        return WindowTimes(opens=begins, limit=begins, closes=ends, hold_s=0.0)
    return WindowTimes(opens=ends, limit=ends + within, closes=ends + within + hold, hold_s=hold)
