"""Warnings about helper nodes that stay connected to several sides of a partition."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress

from runner.plan.changes import model_at
from runner.plan.model import Plan, PlanError, PlannedOccurrence

Activate = Callable[[Plan, str, float], Plan]
"""Schedules an open step at a timeline time, as ``planner.activate`` does."""


def relaying_helpers(plan: Plan, activate: Activate | None) -> Iterator[str]:
    """Yield a warning for each partition step whose sides stay connected through helper nodes.

    For example, a boot node that reaches both sides can relay blocks between them. The plan's predicted
    network state leaves helpers out, so the user would not see this there.

    ``activate``, if given, lets steps without a fixed start time be checked too.
    """
    if not any(node.helper for node in plan.nodes):
        return
    warned = set()
    for containing_plan, occurrence in _occurrences(plan, activate):
        if occurrence.step in warned or "cut" not in occurrence.fault.claims():
            continue
        relays = _relays(containing_plan, occurrence)
        if not relays:
            continue
        warned.add(occurrence.step)
        listed = ", ".join(relays[:3]) + (f" and {len(relays) - 3} more" if len(relays) > 3 else "")
        yield (
            f"{occurrence.step}: the partition leaves its sides connected through the helper"
            f"{'s' if len(relays) > 1 else ''} {listed}, which can relay data across it; if that is not"
            " intended, put each helper on a side, or isolate it"
        )


def _occurrences(plan: Plan, activate: Activate | None) -> Iterator[tuple[Plan, PlannedOccurrence]]:
    """Yield each planned occurrence with its plan, and a tentative one for each unscheduled partition.

    ``plan.open_steps`` are the steps that get their start time only at run time. ``activate``, if given,
    returns a copy of the plan in which such a step starts at a given time.
    """
    yield from ((plan, occurrence) for occurrence in plan.occurrences)
    for name in plan.open_steps:
        if activate and "cut" in plan.steps[name].fault.claims():
            with suppress(PlanError):
                tentative = activate(plan, name, 0.0)
                yield from (
                    (tentative, occurrence) for occurrence in tentative.occurrences if occurrence.step == name
                )


def _relays(plan: Plan, occurrence: PlannedOccurrence) -> list[str]:
    """Return the helpers that join otherwise separate components once the fault is fully active."""
    helpers = {node.name for node in plan.nodes if node.helper}
    model = model_at(plan, max((span.start_s for span in occurrence.spans), default=occurrence.start_s))
    running = model.running()
    sides = model.components(tuple(name for name in running if name not in helpers))
    # With the helpers included, a component that contains several sides is held together by helpers.
    bridged = [
        component
        for component in model.components(running)
        if sum(side.issubset(component) for side in sides) > 1
    ]
    return [name for name in running if name in helpers and any(name in component for component in bridged)]
