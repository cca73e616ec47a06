"""Finds the step with which a scenario returns to the version that its nodes began with."""

from __future__ import annotations

from faults.upgrade import FIRST_VERSION, Upgrade
from runner.scenario.model import Scenario


def final_rollback(scenario: Scenario) -> str:
    """Return the name of the last change of version if that goes to ``first version``, or else ""."""
    changes = [(step.name, step.fault.to) for step in scenario.timeline if isinstance(step.fault, Upgrade)]
    return next((name for name, version in changes[-1:] if version == FIRST_VERSION), "")
