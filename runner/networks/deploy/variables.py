"""Expansion of ``$deployment`` in a network description. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from runner.networks.deploy.config import VARIABLE
from runner.networks.description import NAME_END, Network

_REFERENCE = re.compile(rf"\$(\$|{VARIABLE}(?![a-z0-9_])(?:{re.escape(NAME_END)})?)")


def expand(value: Any, name: str, *, dollar: str = "$$") -> Any:
    """Return a copy of a value with ``$deployment`` replaced by ``name`` in all its strings.

    The escape ``$$`` is replaced by ``dollar``, so by default it stays escaped for a later expansion.
    """
    if isinstance(value, str):
        return _REFERENCE.sub(lambda match: dollar if match[1] == "$" else name, value)
    if isinstance(value, Mapping):
        return {key: expand(inner, name, dollar=dollar) for key, inner in value.items()}
    if isinstance(value, list | tuple):
        return type(value)(expand(inner, name, dollar=dollar) for inner in value)
    return value


def with_name(network: Network, name: str) -> Network:
    """Expand ``$deployment`` in the driver settings, groups and set-up steps. Other variables remain."""
    groups = tuple(
        replace(
            group, **{key: expand(getattr(group, key), name) for key in ("find", "run", "env", "data", "log")}
        )
        for group in network.groups
    )
    setup = tuple(step.model_copy(update={"run": expand(step.run, name)}) for step in network.setup)
    return replace(network, groups=groups, setup=setup, place=expand(network.place, name))


def is_isolated(network: Network) -> bool:
    """Return whether each trial deploys its own nodes, which no other trial can select.

    That is so if the back end generates a project or namespace for each trial. It is also so if the driver
    settings, or the selectors of all groups, contain ``$deployment``, which differs between trials.
    """
    if network.deploy is None:
        return False
    # A value contains ``$deployment`` if expanding that variable changes it. Any name will do for this test.
    expanded = with_name(network, "")
    all_selectors_use_name = all(
        expanded_group.find != group.find
        for expanded_group, group in zip(expanded.groups, network.groups, strict=True)
    )
    driver_settings_use_name = expanded.place != network.place
    backend_isolates_trials = bool(network.deploy.backend.generated)
    return backend_isolates_trials or driver_settings_use_name or all_selectors_use_name
