"""Extends a fault that is measured in failovers until its outage has ended, or has passed the limit."""

from __future__ import annotations

from contextlib import suppress
from math import inf

from faults.fields import Duration
from runner.engine.scheduler import INTERACTIVE_LEAD_S
from runner.judge.live.live_judge import LiveJudge
from runner.plan import planner
from runner.plan.model import Plan, PlanError, PlannedOccurrence

MARGIN_S = 1.5
"""The time, beyond one sample, that the fault keeps ahead of an open outage. It covers a late sample."""
MAX_LIMITS = 2
"""The longest extension, in failover limits. It bounds a series of outages that each end in time."""
AFTER_START = 0.5
"""The time, in failover limits, for which a restarted target must meet the fault."""


def with_extended_faults(plan: Plan, watch: LiveJudge, now_s: float) -> Plan:
    """Postpone the heals that would cut an outage or a start-up short, unless another step is due by then."""
    sample_s, units = watch.history.memory.sample_s, plan.scenario.network.units
    active = [one for one in plan.index.within(now_s, now_s) if one.start_s <= now_s]
    ahead_s = MARGIN_S + sample_s
    for fault in active:
        end_s, until_s, due_s = fault.end_s or 0.0, now_s + ahead_s + sample_s, _due_s(plan, fault)
        if due_s is None or not INTERACTIVE_LEAD_S < end_s - now_s < ahead_s:
            continue
        if now_s > due_s + max(units["deadline"], MAX_LIMITS * units["failover"]):
            continue
        # A pause that is still usual may be the start of an outage, so the last sample must show recent work.
        is_last_chance = end_s - now_s < sample_s + 2 * INTERACTIVE_LEAD_S
        worked_by_s = due_s - ahead_s if is_last_chance else -inf
        is_unmet = end_s < _started_s(fault, watch) + AFTER_START * units["failover"]
        if is_unmet or watch.has_open_outage({one.step for one in active}, worked_by_s=worked_by_s):
            with suppress(PlanError):
                extended = planner.extend(plan, fault.name, until_s, now_s)
                if not any(
                    end_s <= one.start_s < extended.extended[fault.name] for one in extended.occurrences
                ):
                    plan = extended
    return plan


def _started_s(fault: PlannedOccurrence, watch: LiveJudge) -> float:
    """Return when the targets that restarted under the fault were up and responding, on the timeline."""
    zero, memory = watch.history.zero or 0.0, watch.history.memory
    ends = (memory.started_up(node, zero + fault.start_s) for node in fault.chosen.targets)
    return max(ends, default=-inf) - zero


def _due_s(plan: Plan, fault: PlannedOccurrence) -> float | None:
    """Return the end that a fault's step asks for, if that may be postponed."""
    step = plan.steps[fault.step]
    has_own_schedule = step.roll or step.flap or step.heal or step.fault.timed or fault.name in plan.finished
    if has_own_schedule or not (
        isinstance(step.lasting, Duration) and step.lasting.unit.startswith("failover")
    ):
        return None
    return fault.start_s + step.lasting.seconds(plan.scenario.network.units)
