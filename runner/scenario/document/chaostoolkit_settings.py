"""The top-level ``chaostoolkit`` key, and detection of sections in Chaos Toolkit syntax.

``faults.chaostoolkit_fields`` defines the syntax of activities and probes.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, Literal

from pydantic import Field

from faults.activity import Activity
from faults.chaostoolkit_fields import Names, Text
from faults.fields import Values
from runner.scenario.document.parse_context import Context
from runner.scenario.document.pydantic_errors import validate_model
from runner.scenario.model import Toolkit
from runner.scenario.problems import Loc

KEY = "chaostoolkit"
REDACTED = "***"
_EXPRESSIONS = frozenset({"when", "until", "roll"})
_VARIABLE = re.compile(r"\$\{([^}]*)\}")


class ControlProviderFields(Values):
    """The Python module that implements a Chaos Toolkit control."""

    type: Literal["python"]
    """Provider type."""
    module: Text = Field(description="the module with the control's functions")
    """Module that contains the control's hook functions."""
    arguments: dict[str, Any] = Field(default_factory=dict)
    """Keyword arguments for the hook functions."""
    secrets: Names = None
    """Groups of ``chaostoolkit.secrets`` to pass to the control."""
    configuration: Names = None
    """Entries of ``chaostoolkit.configuration`` that the control uses."""


class ControlFields(Values):
    """A Chaos Toolkit control: hooks that run before and after activities."""

    name: Text = Field(description="the name of the control")
    """Name of the control."""
    provider: ControlProviderFields = Field(description="{type: python, module: …}")
    """Python module that implements the control."""
    scope: Literal["before", "after"] | None = None
    """Runs the control only before or only after an activity. Default: both."""
    automatic: bool = True
    """Whether the control applies to activities that do not list it."""


class ToolkitFields(Values):
    """Settings for Chaos Toolkit activities and probes, passed to Chaos Toolkit unchanged.

    These settings are validated before any node starts, so ``configuration`` cannot query nodes. Each call of
    a control runs in a new process. A failed rollback gives exit code 5. Processes that a rollback starts
    keep running.
    """

    configuration: dict[str, Any] = Field(default_factory=dict)
    """Values that replace ``${name}`` in activities. The scenario's parameters are added."""
    secrets: dict[str, Any] = Field(default_factory=dict)
    """Groups of secrets, which Chaos Toolkit can read from the environment or from Vault."""
    controls: list[ControlFields] = Field(default_factory=list)
    """Hooks that run around every activity and probe."""
    rollbacks: list[Activity] = Field(default_factory=list)
    """Activities that run in order after the final heal, even if the run is aborted or interrupted."""


def read_toolkit(raw: Any, parameters: Mapping[str, Any], context: Context) -> Toolkit:
    """Parse the ``chaostoolkit`` key, adding the scenario's parameters to its configuration.

    Rollbacks, controls and configuration probes run external code, so each is recorded in the context.
    """
    if raw is None:
        return Toolkit(configuration=dict(parameters))
    fields = validate_model(ToolkitFields, raw, (KEY,), context.report, what=f"'{KEY}'")
    if fields is None or not isinstance(raw, dict):
        return Toolkit()
    rollbacks = [
        rollback.of_step(f"rollback-{position}").activity
        for position, rollback in enumerate(fields.rollbacks, 1)
    ]
    for number, activity in enumerate(rollbacks):
        context.record_program("rollback", activity, (KEY, "rollbacks", number))
    for number in range(len(fields.controls)):
        context.record_program("control", raw["controls"][number], (KEY, "controls", number))
    _record_configuration_probes(fields.configuration, context)
    return Toolkit(
        configuration={**parameters, **fields.configuration},
        secrets=fields.secrets,
        controls=tuple(raw["controls"]) if fields.controls else (),
        rollbacks=tuple(rollbacks),
    )


def _record_configuration_probes(configuration: Mapping[str, Any], context: Context) -> None:
    """Validate the configuration entries that are probes, and record the valid ones as external programs."""
    for name, value in configuration.items():
        if not isinstance(value, dict) or value.get("type") != "probe":
            continue
        loc = (KEY, "configuration", name)
        # Apart from its ``tolerance``, a probe has the fields of an activity.
        probe = {key: setting for key, setting in value.items() if key != "tolerance"}
        activity = validate_model(Activity, probe, loc, context.report, what=f"the probe for '{name}'")
        if activity is not None:
            context.record_program("configuration", {**value, "name": name}, loc)


def redacted_secrets(secrets: Mapping[str, Any], within: str = "") -> Iterator[str]:
    """Yield the secrets that an earlier release stored as ``***``, each as ``group.name``."""
    for name, value in secrets.items():
        if isinstance(value, Mapping):
            yield from redacted_secrets(value, f"{within}{name}.")
        elif value == REDACTED:
            yield within + name


def is_toolkit_syntax(loc: Loc, value: Any) -> bool:
    """Return whether the value at the document path ``loc`` is written in Chaos Toolkit syntax.

    Seatrial does not substitute its parameters in such a value, because Chaos Toolkit expands ``${name}``
    itself. This applies to the top-level ``chaostoolkit`` section, a step's ``activity``, and a ``probe``
    inside a condition.
    """
    if not isinstance(value, dict):
        return False
    if loc[-1] != "probe":
        is_step_activity = len(loc) == 3 and loc[0] == "timeline" and loc[2] == "activity"
        return loc == (KEY,) or is_step_activity
    if loc[0] == "timeline":
        # A probe in a step's condition, as in ("timeline", 0, "when", "probe").
        return len(loc) > 3 and loc[2] in _EXPRESSIONS
    # A probe in another section with conditions, as in ("expect", 0, "that", "probe").
    return loc[0] in ("expect", "abort", "define") and len(loc) > 2


def variables(data: Any) -> Iterator[str]:
    """Yield the configuration names used as ``${name}`` or listed under ``configuration``."""
    if isinstance(data, str):
        yield from _VARIABLE.findall(data)
    elif isinstance(data, list):
        for child in data:
            yield from variables(child)
    elif isinstance(data, dict):
        configuration = data.get("configuration")
        if isinstance(configuration, list):
            yield from (name for name in configuration if isinstance(name, str))
        for child in data.values():
            yield from variables(child)
