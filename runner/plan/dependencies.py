"""Dependencies between steps, through start times or target selectors. Pure."""

from __future__ import annotations

from runner.plan.model import Plan
from runner.scenario.document.references import names_in


def step_dependencies(plan: Plan) -> dict[str, frozenset[str]]:
    """Map each step to the other steps that it references."""
    return {name: (names_in(step) & plan.steps.keys()) - {name} for name, step in plan.steps.items()}
