"""Control runs: a scenario with the same schedule and nodes, but with no-op faults.

A failure in a control run is not caused by a fault. Targets are still selected, so that expectations which
refer to them keep their meaning.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from functools import cache
from typing import Any

from faults.fault import Chosen, Fault, Hit
from faults.model import NetworkModel
from runner.scenario.model import Scenario

CLAIM = "undisturbed"
"""The claim of a no-op fault."""


def without_faults(scenario: Scenario) -> Scenario:
    """Return the scenario with no-op faults and without activities or ``during`` expectations."""
    # ``beside`` marks an activity, which runs outside the agents.
    fault_steps = (step for step in scenario.timeline if not step.fault.beside)
    # A chain that halts by plan needs its upgrade to continue.
    steps = tuple(
        step if step.fault.awaits_halts() else step.model_copy(update={"fault": _without_effect(step.fault)})
        for step in fault_steps
    )
    expect = tuple(expectation for expectation in scenario.expect if expectation.phase != "during")
    return replace(scenario, timeline=steps, expect=expect, undisturbed=True)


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
