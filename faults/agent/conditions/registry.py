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
    inside = faults.agent.conditions.__path__
    folders = [module.name for module in pkgutil.iter_modules(inside) if module.ispkg]
    names = {n for n in folders if find_spec(f"faults.agent.conditions.{n}.kind")}
    order = [n for n in FIRST if n in names] + sorted(names - set(FIRST))
    return tuple(importlib.import_module(f"faults.agent.conditions.{name}.kind").KIND for name in order)


KINDS = _discover_kinds()
"""All kinds, in the order in which they are applied."""


def make_reconcilers(host: Host) -> list[Reconciler]:
    """Create an agent's reconcilers, in the order of ``KINDS``."""
    return [_with_current_methods(kind.make(host)) for kind in KINDS]


def _with_current_methods(reconciler: Reconciler) -> Reconciler:
    """Let a reconciler that was written for commit 655a1e8 provide the renamed methods."""
    for released, current in (("look", "find_drift"), ("can", "capabilities")):
        if callable(method := getattr(reconciler, released, None)):
            setattr(reconciler, current, method)
    return reconciler
