"""Estimates step start times from the scenario file alone.

Targets do not affect the order, so no nodes are discovered. Conditions are assumed to be met immediately.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from faults.fields import Duration, Moment
from runner.scenario.expectations import split_occurrence
from runner.scenario.model import Scenario, Step


def in_order(scenario: Scenario) -> list[tuple[float, Step]]:
    """Return (seconds after the steady state, step) in start order; ties keep file order."""
    by_name = {step.name: step for step in scenario.timeline}
    known: dict[str, float] = {}
    for step in scenario.timeline:
        _start_s(step, by_name, scenario.network.units, known)
    return sorted(((known[s.name], s) for s in scenario.timeline), key=lambda one: one[0])


def _start_s(
    step: Step, steps: Mapping[str, Step], units: Mapping[str, float], known: dict[str, float]
) -> float:
    """Return the seconds from the steady state to the step's start."""
    chain = [step]
    while (other := _anchor_step(chain[-1], steps)) is not None and other.name not in known:
        chain.append(other)
    for one in reversed(chain):
        other = _anchor_step(one, steps)
        at = one.at or Moment("steady")
        since = 0.0 if other is None else known[other.name]
        if other is not None and at.anchor == "end":
            since += _duration_s(other, units)
        known[one.name] = since + at.sign * at.plus.seconds(units)
    return known[step.name]


def _anchor_step(step: Step, steps: Mapping[str, Step]) -> Step | None:
    """Return the step whose start or end this step's ``at`` refers to, if any."""
    if step.at is None or step.at.anchor not in ("start", "end"):
        return None
    return steps.get(split_occurrence(step.at.name)[0])


def _duration_s(step: Step, units: Mapping[str, float]) -> float:
    length = step.lasting.seconds(units) if isinstance(step.lasting, Duration) else 0.0
    if step.repeat is not None:
        length += (step.repeat.times - 1) * step.repeat.every.seconds(units)
    return length + (step.heal.over.seconds(units) if step.heal is not None else 0.0)


def without(step: Step, other: Step) -> Moment | None:
    """Rewrite a time relative to the start of ``other`` so that it does not name ``other``.

    Return None if a single ``at`` expression cannot represent it.
    """
    at, base = step.at, other.at
    if at is None or at.anchor != "start" or base is None or base.plus.is_protocol or at.plus.is_protocol:
        return None
    plus = base.sign * base.plus.seconds() + at.sign * at.plus.seconds()
    return replace(base, plus=Duration(round(abs(plus), 3)), sign=1 if plus >= 0 else -1)
