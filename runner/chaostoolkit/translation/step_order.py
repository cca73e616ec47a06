"""Estimates step start times from the scenario file alone.

Targets do not affect the order, so no nodes are discovered. Conditions are assumed to be met immediately.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from faults.fields import Duration, Moment
from runner.scenario.checks.expectations import split_occurrence
from runner.scenario.model import Scenario, Step


def in_order(scenario: Scenario) -> list[tuple[float, Step]]:
    """Return (seconds after the steady state, step) in start order; ties keep file order."""
    by_name = {step.name: step for step in scenario.timeline}
    start_times: dict[str, float] = {}
    for step in scenario.timeline:
        _start_s(step, by_name, scenario.network.units, start_times)
    return sorted(((start_times[step.name], step) for step in scenario.timeline), key=lambda entry: entry[0])


def _start_s(
    step: Step, steps: Mapping[str, Step], units: Mapping[str, float], start_times: dict[str, float]
) -> float:
    """Return the seconds from the steady state to the step's start.

    The start times of the step and of the steps that it is anchored to are cached in ``start_times``.
    """
    # Follow the anchors back to a step whose start is known, then compute the start times forwards.
    chain = [step]
    while (anchor := _anchor_step(chain[-1], steps)) is not None and anchor.name not in start_times:
        chain.append(anchor)
    for current in reversed(chain):
        anchor = _anchor_step(current, steps)
        at = current.at or Moment("steady")
        anchor_s = 0.0 if anchor is None else start_times[anchor.name]
        if anchor is not None and at.anchor == "end":
            anchor_s += _duration_s(anchor, units)
        start_times[current.name] = anchor_s + at.sign * at.plus.seconds(units)
    return start_times[step.name]


def _anchor_step(step: Step, steps: Mapping[str, Step]) -> Step | None:
    """Return the step whose start or end this step's ``at`` refers to, if any."""
    if step.at is None or step.at.anchor not in ("start", "end"):
        return None
    anchor_name, _ = split_occurrence(step.at.name)
    return steps.get(anchor_name)


def _duration_s(step: Step, units: Mapping[str, float]) -> float:
    """Estimate a step's duration, including its repeats and a gradual heal."""
    duration_s = step.lasting.seconds(units) if isinstance(step.lasting, Duration) else 0.0
    if step.repeat is not None:
        duration_s += (step.repeat.times - 1) * (
            step.repeat.every.seconds(units) if step.repeat.every else duration_s
        )
    return duration_s + (step.heal.over.seconds(units) if step.heal is not None else 0.0)


def without(step: Step, other: Step) -> Moment | None:
    """Rewrite the start time of ``step`` so that it no longer refers to the step ``other``.

    For example, ``step`` starts at ``b + 2s``, and ``other`` is the step ``b``, which starts at ``a + 3s``.
    The result is ``a + 5s``.

    Return None if that is impossible: ``step`` does not count from a step's start, ``other`` has no ``at``,
    or an offset (``plus``) is in a protocol unit such as epochs.
    """
    at, base = step.at, other.at
    if at is None or at.anchor != "start" or base is None:
        return None
    if base.plus.is_protocol or at.plus.is_protocol:
        return None
    offset_s = base.sign * base.plus.seconds() + at.sign * at.plus.seconds()
    return replace(base, plus=Duration(round(abs(offset_s), 3)), sign=1 if offset_s >= 0 else -1)
