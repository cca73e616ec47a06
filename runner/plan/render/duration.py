"""The expected duration of a trial on a healthy network. Pure."""

from __future__ import annotations

import math
from itertools import zip_longest

from faults.fields import Duration
from runner.plan.model import Plan
from runner.plan.periods import expected_period_s
from runner.plan.render.estimate import RECOVERY_S, estimate
from runner.scenario.checks.windows import HOLD_S
from runner.scenario.standard.watch import watch_opens

SET_UP_S = 12.0
"""The assumed time for starting the network, reaching its steady state, the final audit and the stop."""


def expected_duration_s(plan: Plan, *, brief: bool) -> float:
    """Return how long a trial takes if the network recovers from each fault at once.

    A ``brief`` trial does not watch its own ``after`` expectations until their deadlines.
    """
    scheduled = estimate(plan).plan

    def seconds(duration: object) -> float:
        return duration.seconds(plan.scenario.network.units) if isinstance(duration, Duration) else 0.0

    total_s = max((one.end_s or one.start_s for one in scheduled.occurrences), default=0.0)
    for one in scheduled.occurrences:
        total_s += len(one.pending) * (seconds(plan.steps[one.step].lasting) + RECOVERY_S)
    # A step whose targets depend on facts has no time, and neither have the steps that follow it.
    for step in (plan.steps[name] for name in scheduled.open_steps):
        turns = math.ceil(len(plan.nodes) / step.roll.batch) if step.roll else 1
        turns *= step.repeat.times if step.repeat else 1
        total_s += turns * (seconds(step.lasting) + RECOVERY_S)
    # The estimate includes a period only in the start of the step below it.
    for step, below in zip_longest(plan.steps.values(), [*plan.steps][1:]):
        if below is None or below in scheduled.open_steps:
            total_s += expected_period_s(step, plan.scenario.network.units)
    watched = [
        seconds(one.hold) + (0.0 if brief else seconds(one.within))
        for one in plan.scenario.explicit
        if one.phase == "after"
    ]
    end_s = total_s + max([RECOVERY_S, *watched])
    if plan.scenario.watch:
        end_s = max(end_s, watch_opens(plan.scenario, total_s) + HOLD_S, seconds(plan.scenario.watch))
    return SET_UP_S + max(end_s, plan.scenario.duration_s)
