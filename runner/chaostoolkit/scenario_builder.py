"""Builds the scenario that corresponds to an experiment. The module is pure.

The control supplies the network, the method's actions form the timeline, and the hypothesis forms the
expectations. Everything is thus declared once, and is planned and validated before anything starts.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from faults.activity import IDLE
from runner.chaostoolkit.seatrial_activities import func_of
from runner.chaostoolkit.step_arguments import available_faults, escape_dollars, step_of
from runner.scenario import load
from runner.scenario.references import names_in_expectation, names_in_step
from runner.scenario.validation import RESOLVED

Activity = Mapping[str, Any]


def schedulable_steps(activities: Iterable[Activity]) -> list[dict[str, Any]]:
    """Return the steps that can be scheduled in advance.

    Such a step has a name and ``at`` or ``when``, and does not depend on any step that starts only when the
    method reaches it.
    """
    ahead = [step for _, step in _steps(activities)]
    called: set[str] = set()
    speaks_of = {id(step): names_in_step(step) for step in ahead}
    while left := [
        s for s in ahead if not ({"at", "when"} & s.keys() and "name" in s) or speaks_of[id(s)] & called
    ]:
        called |= {s["name"] for s in left if "name" in s}
        ahead = [s for s in ahead if s not in left]
    return ahead


def scenario_of(
    network: Mapping[str, Any], method: Iterable[Activity], probes: Iterable[Activity]
) -> tuple[dict[str, Any], list[str]]:
    """Return an experiment's scenario and its errors, each prefixed with the activity's name.

    Steps that start when the method reaches them have no known start time. They are validated but omitted, as
    are their dependents.
    """
    method = list(method)
    timeline, expected = list(_steps(method)), list(_expectations(probes))
    done = [(n, {"at": "0s", **s}) for n, s in (*timeline, *_waits(method))]
    problems = _problems(network, done, [*expected, *_expectations(method)])
    ahead = schedulable_steps(method)
    called = {s["name"] for _, s in timeline if "name" in s} - {s["name"] for s in ahead}
    defined = network.get("define") or {}
    document = {
        **{key: value for key, value in network.items() if key not in ("timeline", "expect")},
        RESOLVED: {"folder": ".", **network.get(RESOLVED, {})},
        "timeline": ahead,
        "expect": [
            e
            for _, e in expected
            if not names_in_expectation(e, defined) & (called if ahead else {*called, "faults"})
        ],
    }
    return document, problems


def _steps(activities: Iterable[Activity]) -> Iterator[tuple[str, dict[str, Any]]]:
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
    for activity in activities:
        if func_of(activity) == "probes.expect":
            yield str(activity.get("name")), escape_dollars(_arguments(activity))


def _arguments(activity: Activity) -> dict[str, Any]:
    arguments = activity["provider"].get("arguments") or {}
    return {k: v for k, v in arguments.items() if v is not None and k != "configuration"}


def _problems(
    network: Mapping[str, Any],
    timeline: list[tuple[str, dict[str, Any]]],
    expected: list[tuple[str, dict[str, Any]]],
) -> list[str]:
    """Validate the scenario with one item per line, so line numbers map errors to activities."""
    head = {k: v for k, v in network.items() if k not in ("timeline", "expect")}
    head.setdefault(RESOLVED, {"folder": "."})
    lines, owners = ["{"], [""]
    for key, value in head.items():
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
    problems = load("\n".join(lines), file="the experiment").problems
    return [
        f"{owners[p.line - 1]}: {p.message}" if 0 < p.line <= len(owners) else p.message for p in problems
    ]
