"""The registry of condition kinds: every subpackage that has a module ``kind``."""

from __future__ import annotations

import importlib
import pkgutil
from importlib.util import find_spec

import faults.agent.conditions
from faults.agent.conditions.kind import ConditionKind, Host, Reconciler

FIRST = ("links", "limits", "dns")
"""Kinds with a fixed order. Any others follow alphabetically."""


def _discover_kinds() -> tuple[ConditionKind, ...]:
    """Import ``KIND`` from each subpackage's ``kind`` module, in the order of application."""
    package_path = faults.agent.conditions.__path__
    packages = [module.name for module in pkgutil.iter_modules(package_path) if module.ispkg]
    names = {package for package in packages if find_spec(f"faults.agent.conditions.{package}.kind")}
    order = [package for package in FIRST if package in names] + sorted(names - set(FIRST))
    return tuple(importlib.import_module(f"faults.agent.conditions.{name}.kind").KIND for name in order)


KINDS = _discover_kinds()
"""All kinds, in the order in which they are applied."""


def make_reconcilers(host: Host) -> list[Reconciler]:
    """Create an agent's reconcilers, in the order of ``KINDS``."""
    return [kind.make(host) for kind in KINDS]
