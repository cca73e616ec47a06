"""Recognizes Seatrial's actions, probes and control in an experiment, and reads their arguments."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

MODULES = "runner.chaostoolkit"
DEFAULT_DESCRIPTION = "A scenario of Seatrial."
"""The fallback description, since Chaos Toolkit requires one."""
_REFERENCE = re.compile(r"\$(?:(\$)|\{(\w+)\}|(\w+))")


def func_of(activity: Any) -> str:
    """Return the Seatrial function that an activity calls (``actions.partition``); else empty."""
    provider = activity.get("provider") if isinstance(activity, Mapping) else None
    module = str(provider.get("module", "")) if isinstance(provider, Mapping) else ""
    if provider is None or not module.startswith(f"{MODULES}."):
        return ""
    submodule = module.removeprefix(f"{MODULES}.")
    function = provider.get("func") or ""  # a control names only its module
    return f"{submodule}.{function}".rstrip(".")


def names(method: Sequence[Any]) -> set[str]:
    """Return the explicit names of the Seatrial steps in a method."""
    argument_sets = [activity["provider"].get("arguments") for activity in method if func_of(activity)]
    return {
        str(arguments["name"])
        for arguments in argument_sets
        if isinstance(arguments, Mapping) and "name" in arguments
    }


def inline_scenario(experiment: Mapping[str, Any]) -> dict[str, Any]:
    """Return the control's inline scenario, which has no timeline or expectations; else empty."""
    scenario = scenario_argument(experiment)
    return dict(scenario) if isinstance(scenario, Mapping) else {}


def scenario_argument(experiment: Mapping[str, Any]) -> Any:
    """Return the control's ``scenario`` argument: a document, a file name or None."""
    controls = experiment.get("controls")
    if not isinstance(controls, list):
        return None
    for control in controls:
        if func_of(control) == "controls":
            arguments = control["provider"].get("arguments")
            return arguments.get("scenario") if isinstance(arguments, Mapping) else None
    return None


@dataclass(frozen=True)
class Arguments:
    """Expands arguments as Chaos Toolkit does.

    If the experiment has any configuration or secrets, ``${name}`` is substituted and ``$$`` becomes ``$``.
    """

    configuration: Mapping[str, Any]
    replaced: bool

    @classmethod
    def of(cls, experiment: Mapping[str, Any]) -> Arguments:
        """Create an instance from an experiment's configuration."""
        declared = experiment.get("configuration")
        entries = declared if isinstance(declared, Mapping) else {}
        constants = {name: _constant(entry) for name, entry in entries.items()}
        # Chaos Toolkit substitutes variables only if the experiment has configuration or secrets.
        return cls(configuration=constants, replaced=bool(declared or experiment.get("secrets")))

    def read(self, provider: Mapping[str, Any]) -> dict[str, Any]:
        """Return a provider's arguments after substitution.

        Raises KeyError with the name of a variable whose value is known only at run time.
        """
        raw = provider.get("arguments")
        arguments = self._substitute(raw) if self.replaced else raw
        return {k: v for k, v in arguments.items() if v is not None} if isinstance(arguments, Mapping) else {}

    def _substitute(self, value: Any) -> Any:
        """Expand variables recursively. A string that is just one variable takes that variable's type."""
        if isinstance(value, Mapping):
            return {k: self._substitute(v) for k, v in value.items()}
        if isinstance(value, list):
            return [self._substitute(v) for v in value]
        if not isinstance(value, str):
            return value
        # Group 1 of the pattern matches an escaped dollar sign (``$$``), which is not a variable.
        full_match = _REFERENCE.fullmatch(value)
        if full_match and not full_match[1]:
            return self._value(full_match, value)
        return _REFERENCE.sub(lambda match: "$" if match[1] else str(self._value(match, match[0])), value)

    def _value(self, reference: re.Match[str], text: str) -> Any:
        """Return a variable's value, or ``text`` if it is undefined. Raises KeyError if it is dynamic."""
        name = reference[2] or reference[3]  # from ``${name}`` or from ``$name``
        if name not in self.configuration:
            return text
        if self.configuration[name] is None:
            raise KeyError(name)
        return self.configuration[name]


def _constant(value: Any) -> Any:
    """Return a configuration entry's literal or default value, or None if it has neither."""
    return value.get("default") if isinstance(value, Mapping) else value
