"""Control runs: a scenario with the same schedule and nodes, but with no-op faults.

A failure in a control run is not caused by a fault. Targets are still selected, so that expectations which
refer to them keep their meaning.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import cache
from typing import Any

from faults.control import Control
from faults.fault import Chosen, Fault, Hit
from faults.model import NetworkModel
from runner.scenario.model import All, Expectation, Is, Named, Not, Scenario, That
from runner.scenario.timeline.controls import is_nobody

CLAIM = "undisturbed"
"""The claim of a no-op fault."""


def without_faults(scenario: Scenario) -> Scenario:
    """Return the scenario with no-op faults, and without activities or what only a fault makes true."""
    steps = tuple(
        step if _is_needed(step.fault) else step.model_copy(update={"fault": _without_effect(step.fault)})
        for step in scenario.timeline
        if not step.fault.beside
    )
    return replace(scenario, timeline=steps, expect=control_expectations(scenario), undisturbed=True)


def control_expectations(scenario: Scenario) -> tuple[Expectation, ...]:
    """Return the expectations without ``during``, and without the versions of an omitted upgrade."""
    expect = (one for one in scenario.expect if one.phase != "during")
    if not any(step.kind == "upgrade" and not _is_needed(step.fault) for step in scenario.timeline):
        return tuple(expect)
    kept = ((one, one.that if one.phase == "before" else _without(one.that, _on_version)) for one in expect)
    return tuple(replace(one, that=that) for one, that in kept if that)


def without_control_targets(scenario: Scenario) -> Scenario:
    """Return the scenario without the conditions on the targets of a control step, which has none."""
    controls = {step.name: step.fault for step in scenario.timeline if isinstance(step.fault, Control)}
    if not controls:
        return scenario

    def is_vacuous(leaf: Is | Named) -> bool:
        return is_nobody(leaf if isinstance(leaf, Is) else leaf.predicate, controls)

    kept = ((one, one.that if one.standard else _without(one.that, is_vacuous)) for one in scenario.expect)
    return replace(scenario, expect=tuple(replace(one, that=that) for one, that in kept if that))


def _without(that: That, is_dropped: Callable[[Is | Named], bool]) -> That | None:
    if isinstance(that, All):
        parts = tuple(kept for part in that.parts if (kept := _without(part, is_dropped)))
        return replace(that, parts=parts) if parts else None
    if isinstance(that, Not):
        return that if _without(that.inner, is_dropped) == that.inner else None
    return None if is_dropped(that) else that


def _on_version(that: Is | Named) -> bool:
    bounds = (that.bound, that.where) if isinstance(that, Is) else (getattr(that.predicate, "where", None),)
    return any(bound and bound.fact == "version" for bound in bounds)


def _is_needed(fault: Fault) -> bool:
    """Return whether the network is incomplete without a step: a late start, or a halted chain's upgrade."""
    return fault.kind == "start" or fault.awaits_halts()


def _without_effect(fault: Fault) -> Fault:
    """Copy a fault with all its fields into the subclass that has no effect."""
    return _no_op_class(type(fault)).model_construct(fault.model_fields_set, **fault.__dict__)


@cache
def _no_op_class(kind: type[Fault]) -> type[Fault]:
    """Create a subclass of the fault with the same target selection and timing but no effect."""

    def effect(self: Fault, model: NetworkModel, hit: Hit) -> NetworkModel:
        return model

    def event(self: Fault, chosen: Chosen) -> Mapping[str, Any] | None:
        return None

    def harmed(self: Fault, chosen: Chosen) -> tuple[str, ...]:
        return ()

    def claims(self: Fault) -> frozenset[str]:
        return frozenset({CLAIM})

    return type(
        f"Undisturbed{kind.__name__}",
        (kind,),
        {"__module__": __name__, "effect": effect, "event": event, "harmed": harmed, "claims": claims},
    )
