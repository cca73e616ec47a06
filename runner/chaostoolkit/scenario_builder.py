"""Builds the scenario that corresponds to an experiment. The module is pure.

The control supplies the network, the method's actions form the timeline, and the hypothesis forms the
expectations. Everything is thus declared once, and is planned and validated before anything starts.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from itertools import takewhile
from typing import Any

from faults.activity import IDLE
from runner.chaostoolkit.seatrial_activities import func_of
from runner.chaostoolkit.step_arguments import available_faults, escape_dollars, step_of
from runner.scenario import load
from runner.scenario.document.references import names_in_expectation, names_in_step
from runner.scenario.document.top_level import is_format_1
from runner.scenario.resolved_keys import RESOLVED

Activity = Mapping[str, Any]


def schedulable_steps(activities: Iterable[Activity], *, may_follow: bool = False) -> list[dict[str, Any]]:
    """Return the steps that can be scheduled in advance.

    Such a step has a name and ``at`` or ``when``, and does not depend on any step that starts only when the
    method reaches it. With ``may_follow``, as in format 2, ``after_recovery`` alone also times a step, if all
    steps above it are scheduled.
    """
    schedulable = steps = [step for _, step in _steps(activities)]
    unscheduled_names: set[str] = set()
    references = {id(step): names_in_step(step) for step in schedulable}

    def has_name_and_start(step: Mapping[str, Any]) -> bool:
        above = takewhile(lambda other: other is not step, steps)
        follows = may_follow and step.get("after_recovery") is True and all(s in schedulable for s in above)
        return "name" in step and ("at" in step or "when" in step or follows)

    # Dropping a step may make its dependents unschedulable, so repeat until none is dropped.
    while True:
        unschedulable = [
            step
            for step in schedulable
            if not has_name_and_start(step) or references[id(step)] & unscheduled_names
        ]
        if not unschedulable:
            break
        unscheduled_names |= {step["name"] for step in unschedulable if "name" in step}
        schedulable = [step for step in schedulable if step not in unschedulable]
    return schedulable


def scenario_of(
    network: Mapping[str, Any], method: Iterable[Activity], probes: Iterable[Activity]
) -> tuple[dict[str, Any], list[str]]:
    """Convert a Chaos Toolkit experiment to a scenario; return it with its validation errors.

    The fault actions in ``method``, the experiment's list of activities, become the timeline. The ``probes``
    become the expectations. ``network`` has the scenario's other sections.

    The scenario has only the steps that can be scheduled in advance. A step that starts when the method
    reaches it is left out, with everything that depends on it. All steps are validated, though, and each
    error begins with the name of its activity.
    """
    method = list(method)
    # Both lists hold (activity name, step or expectation).
    timeline, expectations = list(_steps(method)), list(_expectations(probes))
    # For validation only, steps without ``at`` get a placeholder time.
    timed_steps = [(name, {"at": "0s", **step}) for name, step in (*timeline, *_waits(method))]
    # Probes inside the method are validated too, but are not part of the scenario.
    problems = _problems(network, timed_steps, [*expectations, *_expectations(method)])
    schedulable = schedulable_steps(method, may_follow=not is_format_1(network))
    other_sections = {key: value for key, value in network.items() if key not in ("timeline", "expect")}
    document = {
        **other_sections,
        # This section records where the scenario came from. The default is the current folder.
        RESOLVED: {"folder": ".", **network.get(RESOLVED, {})},
        "timeline": schedulable,
        "expect": _checkable_expectations(
            [expectation for _, expectation in expectations],
            steps=[step for _, step in timeline],
            schedulable=schedulable,
            definitions=network.get("define") or {},
        ),
    }
    return document, problems


def _checkable_expectations(
    expectations: list[dict[str, Any]],
    *,
    steps: list[dict[str, Any]],
    schedulable: list[dict[str, Any]],
    definitions: Mapping[str, Any],
) -> list[dict[str, Any]]:
    """Return the expectations that remain valid when only the ``schedulable`` ones of the ``steps`` are kept.

    An expectation is dropped if it refers to an omitted step, directly or through ``definitions``.
    """
    step_names = {step["name"] for step in steps if "name" in step}
    unavailable_names = step_names - {step["name"] for step in schedulable}
    if not schedulable:
        unavailable_names.add("faults")  # this name stands for all steps, and none remains
    return [
        expectation
        for expectation in expectations
        if not names_in_expectation(expectation, definitions) & unavailable_names
    ]


def _steps(activities: Iterable[Activity]) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield (activity name, step) for each of Seatrial's fault actions."""
    for activity in activities:
        kind = func_of(activity).removeprefix("actions.")
        if kind in available_faults():
            yield str(activity.get("name")), step_of(kind, _arguments(activity))


def _waits(activities: Iterable[Activity]) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the method's ``wait`` actions as no-op steps."""
    for activity in activities:
        if func_of(activity) == "actions.wait":
            yield str(activity.get("name")), {**escape_dollars(_arguments(activity)), "activity": IDLE}


def _expectations(activities: Iterable[Activity]) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield (activity name, expectation) for each of Seatrial's ``expect`` probes."""
    for activity in activities:
        if func_of(activity) == "probes.expect":
            yield str(activity.get("name")), escape_dollars(_arguments(activity))


def _arguments(activity: Activity) -> dict[str, Any]:
    """Return the arguments that an activity sets, except Chaos Toolkit's reserved ``configuration``."""
    arguments = activity["provider"].get("arguments") or {}
    return {k: v for k, v in arguments.items() if v is not None and k != "configuration"}


def _problems(
    network: Mapping[str, Any],
    timeline: list[tuple[str, dict[str, Any]]],
    expected: list[tuple[str, dict[str, Any]]],
) -> list[str]:
    """Validate a scenario, and return its errors, each prefixed with the activity or section at fault.

    ``timeline`` and ``expected`` hold (activity name, step or expectation).
    """
    lines, owners = _json_lines(network, timeline, expected)
    messages = []
    for problem in load("\n".join(lines), file="the experiment").problems:
        if 0 < problem.line <= len(owners):
            messages.append(f"{owners[problem.line - 1]}: {problem.message}")
        else:
            messages.append(problem.message)
    return messages


def _json_lines(
    network: Mapping[str, Any],
    timeline: list[tuple[str, dict[str, Any]]],
    expected: list[tuple[str, dict[str, Any]]],
) -> tuple[list[str], list[str]]:
    """Write a scenario as JSON with one item per line, so that an error's line identifies its source.

    Return the lines, and the owner of each line: the name of an activity or a section. ``timeline`` and
    ``expected`` hold (activity name, step or expectation), and ``network`` has the other sections.
    """
    other_sections = {k: v for k, v in network.items() if k not in ("timeline", "expect")}
    other_sections.setdefault(RESOLVED, {"folder": "."})
    lines, owners = ["{"], [""]
    for key, value in other_sections.items():
        lines.append(f"{json.dumps(key)}: {json.dumps(value)},")
        owners.append(key)
    for key, items in (("timeline", timeline), ("expect", expected)):
        lines.append(f'"{key}": [')
        owners.append(key)
        for number, (name, item) in enumerate(items, 1):
            lines.append(json.dumps(item) + ("," if number < len(items) else ""))
            owners.append(name)
        lines.append("]," if key == "timeline" else "]}")
        owners.append(key)
    return lines, owners
