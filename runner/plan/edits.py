"""Edits to the plan of a running network: adding, ending and cancelling steps. Pure.

The targets of earlier steps and the run-time decisions about them are preserved.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from pydantic_core import PydanticCustomError

from faults.fields import Duration, parse_moment
from runner.plan import planner as planning
from runner.plan.dependencies import step_dependencies
from runner.plan.model import Plan, PlannedOccurrence
from runner.scenario import Problem, load
from runner.scenario.model import Limits, Scenario


class InvalidStep(ValueError):
    """An added step or expectation is invalid. The message is shown to the user."""


def with_steps(
    plan: Plan,
    steps: Sequence[Mapping[str, Any]],
    *,
    since_s: float = 0.0,
    seed: int | None = None,
    unlimited: bool = False,
) -> Plan:
    """Return the plan with ``steps``, given in scenario syntax, appended to its timeline.

    Start times relative to the steady state count from ``since_s`` instead. ``seed`` replaces the plan's seed
    for selecting the new targets. ``unlimited`` permanently lifts the blast radius and quorum limits. Raises
    InvalidStep and PlanError.
    """
    scenario = scenario_with_steps(plan, steps, since_s)
    if unlimited:
        scenario = replace(scenario, limits=Limits(lose_quorum=True, time=scenario.limits.time))
    extended = replace(plan, scenario=scenario)
    if seed is not None:
        reseeded = planning.again(replace(extended, seed=seed))
        extended = replace(
            extended, choices={**extended.choices, **{t.name: t.chosen for t in reseeded.occurrences}}
        )
    return planning.again(extended)


def scenario_with_steps(plan: Plan, steps: Sequence[Mapping[str, Any]], since_s: float = 0.0) -> Scenario:
    """Return the plan's scenario with ``steps`` appended, their times counted from ``since_s``."""
    units = plan.scenario.network.units
    new = [{**s, "at": _delay(s["at"], since_s, units)} if "at" in s else s for s in steps]
    timeline = [*(plan.scenario.resolved.get("timeline") or ()), *new]
    return load_document({**plan.scenario.resolved, "timeline": timeline}, "the step")


def _delay(at: Any, by_s: float, units: Mapping[str, float]) -> Any:
    """Delay a time relative to the steady state by ``by_s``. Return other values unchanged."""
    try:
        start = parse_moment(at)
        return f"{by_s + start.plus.seconds(units):.6f}s" if by_s and start.anchor == "steady" else at
    except (PydanticCustomError, KeyError):
        return at


def load_document(document: Mapping[str, Any], what: str) -> Scenario:
    """Load a scenario from plain data. Raises InvalidStep listing all problems."""
    loaded = load(document, file=what)
    if loaded.scenario is None:
        raise InvalidStep(_join_messages(loaded.problems))
    return loaded.scenario


def with_expectations(
    scenario: Scenario, more: Sequence[Mapping[str, Any]], *, skipped: bool = False
) -> Scenario:
    """Return the scenario with additional expectations. Raises InvalidStep.

    ``skipped`` drops the scenario's own expectations, except those with ``before``.
    """
    existing = scenario.resolved.get("expect") or ()
    expect = [*(e for e in existing if not skipped or "before" in e), *more]
    return load_document({**scenario.resolved, "expect": expect}, scenario.file)


def without_timeline(scenario: Scenario) -> Scenario:
    """Reduce the scenario to its network and steady state, for manual fault injection."""
    return load_document(_reduced_document(scenario, []), scenario.file)


def without_steps(scenario: Scenario) -> Scenario:
    """Drop the timeline and its expectations, but keep invariants and ``abort``. Raises InvalidStep."""
    expect = [e for e in scenario.resolved.get("expect") or () if "before" in e or "always" in e]
    return load_document({**scenario.resolved, "timeline": [], "expect": expect}, scenario.file)


def with_actual_durations(plan: Plan) -> Scenario:
    """Return the plan's scenario with a duration for each ``for: rest`` step that has been healed."""
    steps = _raw_steps(plan)
    healed = [t for t in plan.occurrences if t.name in plan.finished and steps[t.step].get("for") == "rest"]
    if not healed:
        return plan.scenario
    for occurrence in healed:
        step, units = plan.steps[occurrence.step], plan.scenario.network.units
        min_s = step.flap.every if step.flap else step.onset.over if step.onset else Duration(0)
        # A valid step outlasts its first flap and its onset.
        lasted_s = max(plan.finished[occurrence.name] - occurrence.start_s, min_s.seconds(units) + 0.001)
        steps[occurrence.step]["for"] = f"{lasted_s:.3f}s"
    return load_document({**plan.scenario.resolved, "timeline": [*steps.values()]}, plan.scenario.file)


def _reduced_document(scenario: Scenario, timeline: list[dict[str, Any]]) -> dict[str, Any]:
    """Return the document with this timeline, no ``abort`` and only ``before`` expectations."""
    before = [e for e in scenario.resolved.get("expect") or () if "before" in e]
    return {**scenario.resolved, "timeline": timeline, "expect": before, "abort": []}


def _join_messages(problems: Iterable[Problem]) -> str:
    return "; ".join(dict.fromkeys(p.message for p in problems))


def end_faults(plan: Plan, at_s: float, steps: Collection[str] | None = None) -> Plan:
    """Return the plan with all faults active at ``at_s`` starting to heal at that time.

    ``steps`` restricts this to the named steps. Later faults remain scheduled.
    """
    for name in [
        t.name for t in plan.occurrences if (steps is None or t.step in steps) and _is_active(t, at_s)
    ]:
        plan = planning.finish(plan, name, at_s)
    return plan


def _is_active(occurrence: PlannedOccurrence, at_s: float) -> bool:
    return occurrence.start_s <= at_s and (
        occurrence.end_s is None or occurrence.end_s > at_s or bool(occurrence.pending)
    )


def cancel_steps(plan: Plan, steps: Collection[str], at_s: float) -> Plan:
    """Return the plan with these steps cancelled.

    Their active faults end at ``at_s``. Their pending faults, and steps that depend on those, are dropped.
    """
    plan = end_faults(plan, at_s, steps)
    begun = {t.step: t.start_s for t in reversed(plan.occurrences) if t.start_s <= at_s}
    named = step_dependencies(plan)
    cancelled = {name for name in steps if name in named and name not in begun}
    coming = named.keys() - begun.keys()
    while more := {n for n in coming - cancelled if named[n] & cancelled}:
        cancelled |= more
    cancelled |= {t.name for t in plan.occurrences if t.step in steps and t.start_s > at_s}
    cancelled |= {draw.name for step, draw in plan.next_draws.items() if step in steps}
    activated = {**begun, **plan.activated}
    return planning.again(replace(plan, withdrawn=plan.withdrawn | cancelled, activated=activated))


def clear_faults(plan: Plan, at_s: float) -> Plan:
    """Return the plan for a network that was healed at ``at_s`` and keeps running.

    Only steps that have already started nodes remain.
    """
    stay = {t.step for t in plan.occurrences if "started" in t.fault.claims() and t.start_s <= at_s}
    return replace(_keep_steps(plan, stay), open_steps=(), next_draws={})


def prune_finished(plan: Plan, until_s: float) -> Plan:
    """Drop cancelled steps and steps that ended by ``until_s`` with no lasting effect.

    Their names become reusable. Steps that the remaining steps depend on are kept.
    """
    named = step_dependencies(plan)
    stay = {t.step for t in plan.occurrences if not _is_past(t, until_s)} | {*plan.open_steps}
    while more := {n for s in stay for n in named[s]} - stay:
        stay |= more
    pruned = {t.name for t in plan.occurrences if t.step not in stay}
    return replace(
        _keep_steps(plan, stay),
        open_steps=tuple(s for s in plan.open_steps if s in stay),
        choices={k: v for k, v in plan.choices.items() if k not in pruned},
        activated={k: v for k, v in plan.activated.items() if k.partition(".")[0] in stay},
        finished={k: v for k, v in plan.finished.items() if k not in pruned},
        batches={k: v for k, v in plan.batches.items() if k not in pruned},
    )


def _is_past(occurrence: PlannedOccurrence, at_s: float) -> bool:
    """Return whether a fault occurrence has ended by ``at_s`` and has no lasting effect."""
    leaves = (
        occurrence.fault.stays
        or "started" in occurrence.fault.claims()
        or any(s.end_s is None for s in occurrence.spans)
    )
    return not (
        leaves
        or occurrence.pending
        or occurrence.awaited
        or occurrence.end_s is None
        or occurrence.end_s > at_s
    )


def _raw_steps(plan: Plan) -> dict[str, dict[str, Any]]:
    """Return the raw steps of the scenario document, by name."""
    both = zip(plan.scenario.resolved.get("timeline") or (), plan.scenario.timeline, strict=True)
    return {step.name: {**written, "name": step.name} for written, step in both}


def _keep_steps(plan: Plan, stay: Collection[str]) -> Plan:
    """Return the plan of a long-lived network, reduced to the steps in ``stay``."""
    raw = [written for name, written in _raw_steps(plan).items() if name in stay]
    timeline = tuple(s for s in plan.scenario.timeline if s.name in stay)
    return replace(
        plan,
        scenario=replace(
            plan.scenario, timeline=timeline, abort=(), resolved=_reduced_document(plan.scenario, raw)
        ),
        occurrences=tuple(t for t in plan.occurrences if t.step in stay),
        withdrawn=frozenset(name for name in plan.withdrawn if name.partition(".")[0] in stay),
    )
