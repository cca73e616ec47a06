"""Access to steps as a file has them, before validation."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from faults.upgrade import LAST_VERSION
from runner.scenario.portable.fields import PortableFields, PortableStepFields
from runner.scenario.timeline.steps import STEP_KEYS

RawStep = dict[str, Any]
PORTABLE_STEP_KEYS = frozenset(PortableStepFields.model_fields)
ANY_REMOVAL = "any removal"
UPGRADE, REQUEST, MEASURE = "upgrade", "request", "measure"


def kind_of(step: Mapping[str, Any]) -> str:
    """Return the key of a step's fault, or "" if it has none."""
    return next((key for key in step if key not in STEP_KEYS and key not in PORTABLE_STEP_KEYS), "")


def fault_of(step: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of the fields of a step's fault. A bare value counts as ``of``."""
    fault = step.get(kind_of(step), {})
    return dict(fault) if isinstance(fault, dict) else {"of": fault}


def with_measure_of(step: RawStep, left_out: Mapping[str, Any]) -> RawStep:
    """Return a step with the ``measure`` of the step below it, which is left out. Its own is kept."""
    return {**step, MEASURE: left_out[MEASURE]} if MEASURE in left_out and MEASURE not in step else step


def starts_with_step(step: Mapping[str, Any]) -> bool:
    """Return whether a step's ``at`` is only the name of another step."""
    at = step.get("at")
    return isinstance(at, str) and at[:1].isalpha() and " " not in at


def is_last_version(step: Mapping[str, Any]) -> bool:
    """Return whether a step upgrades each group to its last version."""
    return kind_of(step) == UPGRADE and fault_of(step).get("to") == LAST_VERSION


def is_any_removal(step: Mapping[str, Any]) -> bool:
    """Return whether a step asks for whichever operation removes a validator."""
    return kind_of(step) == REQUEST and fault_of(step).get("operation") == ANY_REMOVAL


def is_portable(data: Any) -> bool:
    """Return whether a scenario document has anything that depends on its network."""
    if not isinstance(data, dict):
        return False
    steps = data["timeline"] if isinstance(data.get("timeline"), list) else []
    return not data.keys().isdisjoint(PortableFields.model_fields) or any(
        not PORTABLE_STEP_KEYS.isdisjoint(step) or is_last_version(step) or is_any_removal(step)
        for step in steps
        if isinstance(step, dict)
    )
