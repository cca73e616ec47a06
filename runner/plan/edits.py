"""Edits to the plan of a running network: adding, ending and cancelling steps. Pure.

The targets of earlier steps and the run-time decisions about them are preserved.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from pydantic_core import PydanticCustomError

from faults.fields import Duration, as_list, parse_moment
from runner.plan import planner as planning
from runner.plan.dependencies import step_dependencies
from runner.plan.model import Plan, PlannedOccurrence
from runner.scenario import Problem, load
from runner.scenario.checks.standard_checks import bind
from runner.scenario.model import Limits, Scenario, Step
from runner.scenario.resolved_keys import RESOLVED, STANDARD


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
    return _with_scenario(plan, scenario_with_steps(plan, steps, since_s), seed, unlimited)


class CheckedStep(NamedTuple):
    """A valid step, as plain data and parsed."""

    raw: Mapping[str, Any]
    step: Step


def checked_step(plan: Plan, step: Mapping[str, Any]) -> CheckedStep:
    """Validate a step as the last one of the plan. That loads the whole scenario. Raises InvalidStep."""
    scenario = scenario_with_steps(plan, [step])
    return CheckedStep(scenario.resolved["timeline"][-1], scenario.timeline[-1])


def with_checked_step(
    plan: Plan, checked: CheckedStep, name: str, at_s: float, *, seed: int | None, unlimited: bool
) -> Plan:
    """Append a copy of a step, with another name and start, as ``with_steps`` would. Raises PlanError."""
    at = f"{at_s:.6f}s"
    step = checked.step.model_copy(update={"name": name, "at": parse_moment(at)})
    timeline = [*(plan.scenario.resolved.get("timeline") or ()), {**checked.raw, "name": name, "at": at}]
    resolved = {**plan.scenario.resolved, "timeline": timeline}
    scenario = replace(plan.scenario, timeline=(*plan.scenario.timeline, step), resolved=resolved)
    return _with_scenario(plan, scenario, seed, unlimited)


def _with_scenario(plan: Plan, scenario: Scenario, seed: int | None, unlimited: bool) -> Plan:
    if unlimited:
        scenario = replace(scenario, limits=Limits(lose_quorum=True, time=scenario.limits.time))
    extended = replace(plan, scenario=scenario)
    if seed is not None:
        # The plan must keep its own seed. So plan a copy with the other seed, and store the targets that it
        # selects in ``choices``. The planner reuses stored choices instead of selecting again.
        reseeded = planning.again(replace(extended, seed=seed))
        selected_targets = {occurrence.name: occurrence.chosen for occurrence in reseeded.occurrences}
        extended = replace(extended, choices={**extended.choices, **selected_targets})
    return planning.again(extended)


def scenario_with_steps(plan: Plan, steps: Sequence[Mapping[str, Any]], since_s: float = 0.0) -> Scenario:
    """Return the plan's scenario with ``steps`` appended, their times counted from ``since_s``."""
    units = plan.scenario.network.units
    delayed_steps = [
        {**step, "at": _delay(step["at"], since_s, units)} if "at" in step else step for step in steps
    ]
    if any("measure" in step for step in steps):
        raise InvalidStep("an injected step takes no 'measure': remove it, or write the step in a scenario")
    # The engine knows the periods from the start. Here they would only forbid a step with a fixed time.
    earlier = [
        {key: value for key, value in step.items() if key != "measure"}
        for step in plan.scenario.resolved.get("timeline") or ()
    ]
    timeline = [*earlier, *delayed_steps]
    extended = load_document({**plan.scenario.resolved, "timeline": timeline}, "the step")
    return bind(extended, plan.scenario.derived)


def _delay(at: Any, delay_s: float, units: Mapping[str, float]) -> Any:
    """Return a step's start time ``at``, delayed by ``delay_s`` if it is relative to the steady state.

    Other values, including invalid ones, are returned unchanged. ``units`` has the length in seconds of
    protocol units, such as a block.
    """
    try:
        start = parse_moment(at)  # an ``anchor``, ``plus`` an offset
        if delay_s and start.anchor == "steady":
            return f"{delay_s + start.plus.seconds(units):.6f}s"
        return at
    except PydanticCustomError, KeyError:
        return at


def load_document(document: Mapping[str, Any], what: str) -> Scenario:
    """Load a scenario from plain data. Raises InvalidStep listing all problems.

    ``what`` stands in for the scenario's file name.
    """
    loaded = load(document, file=what)
    if loaded.scenario is None:
        raise InvalidStep(_join_messages(loaded.problems))
    return loaded.scenario


def with_expectations(
    scenario: Scenario, more: Sequence[Mapping[str, Any]], *, skipped: bool = False
) -> Scenario:
    """Return the scenario with the expectations ``more`` appended. Raises InvalidStep.

    If ``skipped`` is true, they replace the scenario's own expectations, of which only the ``before`` ones
    stay. The standard checks always stay.
    """
    existing = scenario.resolved.get("expect") or ()
    kept = [expectation for expectation in existing if not skipped or "before" in expectation]
    expect = [*kept, *more]
    return load_document({**scenario.resolved, "expect": expect}, scenario.file)


def with_only(scenario: Scenario, expect: Sequence[Any]) -> Scenario:
    """Return the scenario with no other checks than these expectations. Raises InvalidStep."""
    document = {**scenario.resolved, "abort": [], "expect": list(expect)}
    if scenario.standard or scenario.passive:
        document[RESOLVED] = {**scenario.resolved[RESOLVED], STANDARD: []}
    return bind(load_document(document, "the expectation"), scenario.derived)


def without_step_targets(document: Mapping[str, Any], steps: Collection[str]) -> dict[str, Any]:
    """Return a scenario's document in which no waiver selects its nodes by one of these steps."""

    def narrowed(section: Mapping[str, Any]) -> dict[str, Any]:
        waivers = []
        for waiver in as_list(section.get("waive") or []):
            if not waiver.get("nodes"):
                waivers.append(waiver)
            elif nodes := [name for name in as_list(waiver["nodes"]) if _step_name(name) not in steps]:
                waivers.append({**waiver, "nodes": nodes})
        return {**section, "waive": waivers} if "waive" in section else dict(section)

    return {**narrowed(document), "network": narrowed(document["network"])} if document else {}


def without_timeline(scenario: Scenario) -> Scenario:
    """Reduce the scenario to its network and steady state, for manual fault injection."""
    return load_document(_reduced_document(scenario, []), scenario.file)


def without_steps(scenario: Scenario) -> Scenario:
    """Drop the timeline and its expectations, but keep invariants and ``abort``. Raises InvalidStep."""
    expect = [
        expectation
        for expectation in scenario.resolved.get("expect") or ()
        if "before" in expectation or "always" in expectation
    ]
    document = without_step_targets(scenario.resolved, {step.name for step in scenario.timeline})
    return load_document({**document, "timeline": [], "expect": expect}, scenario.file)


def with_actual_durations(plan: Plan) -> Scenario:
    """Return the plan's scenario, with each healed ``for: rest`` step rewritten to its real duration.

    ``for: rest`` means "until the end of the run", but a controller can heal such a step earlier. For
    example, a step that began at 10 s and was healed at 25 s gets ``for: 15.000s``. ``plan.finished`` has the
    times of these heals.
    """
    steps = raw_steps(plan)
    healed = [
        occurrence
        for occurrence in plan.occurrences
        if occurrence.name in plan.finished and steps[occurrence.step].get("for") == "rest"
    ]
    if not healed:
        return plan.scenario
    for occurrence in healed:
        min_s = _min_duration(plan.steps[occurrence.step]).seconds(plan.scenario.network.units)
        # A step is valid only if it lasts longer than ``min_s``, even if it was healed sooner.
        lasted_s = max(plan.finished[occurrence.name] - occurrence.start_s, min_s + 0.001)
        steps[occurrence.step]["for"] = f"{lasted_s:.3f}s"
    return load_document({**plan.scenario.resolved, "timeline": [*steps.values()]}, plan.scenario.file)


def _reduced_document(scenario: Scenario, timeline: list[dict[str, Any]]) -> dict[str, Any]:
    """Return the scenario as plain data, with its steps replaced by ``timeline``.

    The ``abort`` conditions and the expectations could refer to a removed step, so they are dropped. Only the
    ``before`` expectations stay, because they define the steady state.
    """
    before_expectations = [
        expectation for expectation in scenario.resolved.get("expect") or () if "before" in expectation
    ]
    removed = {step.name for step in scenario.timeline} - {step["name"] for step in timeline}
    document = without_step_targets(scenario.resolved, removed)
    return {**document, "timeline": timeline, "expect": before_expectations, "abort": []}


def _join_messages(problems: Iterable[Problem]) -> str:
    return "; ".join(dict.fromkeys(problem.message for problem in problems))


def end_faults(plan: Plan, at_s: float, steps: Collection[str] | None = None) -> Plan:
    """Return the plan with all faults active at ``at_s`` starting to heal at that time.

    ``steps`` restricts this to the named steps. Later faults remain scheduled.
    """
    active_names = [
        occurrence.name
        for occurrence in plan.occurrences
        if (steps is None or occurrence.step in steps) and _is_active(occurrence, at_s)
    ]
    for name in active_names:
        plan = planning.finish(plan, name, at_s)
    return plan


def _is_active(occurrence: PlannedOccurrence, at_s: float) -> bool:
    """Return whether a fault occurrence is under way at ``at_s``.

    A rolling fault is under way as long as some of its batches are ``pending``, whatever its ``end_s``.
    """
    return occurrence.start_s <= at_s and (
        occurrence.end_s is None or occurrence.end_s > at_s or bool(occurrence.pending)
    )


def cancel_steps(plan: Plan, steps: Collection[str], at_s: float) -> Plan:
    """Return the plan with these steps cancelled.

    Their active faults end at ``at_s``. Their pending faults, and steps that depend on those, are dropped.
    """
    plan = end_faults(plan, at_s, steps)
    # When each step that has begun first started. The order is reversed so that its first occurrence wins.
    start_by_step = {
        occurrence.step: occurrence.start_s
        for occurrence in reversed(plan.occurrences)
        if occurrence.start_s <= at_s
    }
    # A step that has not begun is cancelled as a whole.
    cancelled = _unstarted_with_dependents(plan, steps, started=start_by_step.keys())
    # A repeating step that has begun loses only its later occurrences.
    cancelled |= {
        occurrence.name
        for occurrence in plan.occurrences
        if occurrence.step in steps and occurrence.start_s > at_s
    }
    # Its next occurrence may not be planned yet. Such an occurrence is listed in ``next_draws``.
    cancelled |= {draw.name for step, draw in plan.next_draws.items() if step in steps}
    if not cancelled:
        return plan
    activated = {**start_by_step, **plan.activated}
    # Replan. The planner skips the ``withdrawn`` names, and keeps the start times in ``activated``.
    return planning.again(replace(plan, withdrawn=plan.withdrawn | cancelled, activated=activated))


def _unstarted_with_dependents(plan: Plan, steps: Collection[str], started: Collection[str]) -> set[str]:
    """Return the steps that are dropped as a whole when ``steps`` are cancelled.

    These are the ones of ``steps`` that have not ``started``, and all unstarted steps that depend on a
    dropped step. For example, if c waits for b and b waits for a, cancelling an unstarted a drops all three.
    """
    dependencies = step_dependencies(plan)
    unstarted = dependencies.keys() - started
    selected = unstarted.intersection(steps)
    while True:
        dependents = {name for name in unstarted - selected if dependencies[name] & selected}
        if not dependents:
            return selected
        selected |= dependents


def clear_faults(plan: Plan, at_s: float) -> Plan:
    """Return the plan for a network that was healed at ``at_s`` and keeps running.

    Only the steps that have brought up nodes by then remain, so that those nodes stay in the network.
    """
    kept_steps = {
        occurrence.step
        for occurrence in plan.occurrences
        if "started" in occurrence.fault.claims() and occurrence.start_s <= at_s
    }
    return replace(
        _keep_steps(plan, kept_steps), open_steps=(), next_draws={}, halted={}, slacks=(), postponed_s={}
    )


def prune_finished(plan: Plan, until_s: float) -> Plan:
    """Remove from the plan the steps that no longer matter at ``until_s``, so their names can be reused.

    A step no longer matters if it was cancelled, or has ended without a lasting effect. It stays if a
    remaining step depends on it. The plan's records about removed steps, such as their targets, are removed
    too.
    """
    dependencies = step_dependencies(plan)
    kept_steps = {occurrence.step for occurrence in plan.occurrences if not is_past(occurrence, until_s)}
    kept_steps.update(plan.open_steps)
    # Also keep the steps that the kept ones depend on, transitively.
    while True:
        needed = {dependency for step in kept_steps for dependency in dependencies[step]}
        if needed <= kept_steps:
            break
        kept_steps |= needed
    pruned = {occurrence.name for occurrence in plan.occurrences if occurrence.step not in kept_steps}
    return replace(
        _keep_steps(plan, kept_steps),
        open_steps=tuple(step for step in plan.open_steps if step in kept_steps),
        choices={name: value for name, value in plan.choices.items() if name not in pruned},
        activated={name: value for name, value in plan.activated.items() if _step_name(name) in kept_steps},
        finished={name: value for name, value in plan.finished.items() if name not in pruned},
        extended={name: value for name, value in plan.extended.items() if name not in pruned},
        stops=plan.stops and {name: value for name, value in plan.stops.items() if name not in pruned},
        batches={name: value for name, value in plan.batches.items() if name not in pruned},
        halted={name: value for name, value in plan.halted.items() if name in kept_steps},
    )


def _min_duration(step: Step) -> Duration:
    """Return the lower limit for a step's duration (``for``); the step is valid only if it lasts longer.

    The limit is one period for a flapping step, the length of the onset for a gradual step, and otherwise 0.
    """
    if step.flap:
        return step.flap.every
    return step.onset.over if step.onset else Duration(0)


def is_past(occurrence: PlannedOccurrence, at_s: float) -> bool:
    """Return whether a fault occurrence has ended by ``at_s`` and has no lasting effect."""
    has_lasting_effect = (
        occurrence.fault.stays
        or "started" in occurrence.fault.claims()  # the fault adds nodes to the network
        or occurrence.kind == "byzantine"
        or any(span.end_s is None for span in occurrence.spans)
    )
    # ``end_s`` is provisional while batches are ``pending`` or the end of an activity is ``awaited``.
    if has_lasting_effect or occurrence.pending or occurrence.awaited:
        return False
    return occurrence.end_s is not None and occurrence.end_s <= at_s


def raw_steps(plan: Plan) -> dict[str, dict[str, Any]]:
    """Return the raw steps of the scenario document, by name."""
    pairs = zip(plan.scenario.resolved.get("timeline") or (), plan.scenario.timeline, strict=True)
    return {step.name: {**raw_step, "name": step.name} for raw_step, step in pairs}


def _step_name(occurrence_name: str) -> str:
    """Return the name of the step that an occurrence belongs to: ``split`` for ``split.2``."""
    return occurrence_name.partition(".")[0]


def _keep_steps(plan: Plan, kept_steps: Collection[str]) -> Plan:
    """Return the plan without the steps that are not in ``kept_steps``, and without their occurrences.

    The scenario has its timeline twice: parsed (``timeline``) and as plain data (``resolved``). Both are
    reduced. The scenario's ``abort`` conditions are dropped.
    """
    kept_raw = [raw_step for name, raw_step in raw_steps(plan).items() if name in kept_steps]
    timeline = tuple(step for step in plan.scenario.timeline if step.name in kept_steps)
    document = _reduced_document(plan.scenario, kept_raw)
    return replace(
        plan,
        scenario=replace(plan.scenario, timeline=timeline, abort=(), resolved=document),
        occurrences=tuple(occurrence for occurrence in plan.occurrences if occurrence.step in kept_steps),
        withdrawn=frozenset(name for name in plan.withdrawn if _step_name(name) in kept_steps),
    )
