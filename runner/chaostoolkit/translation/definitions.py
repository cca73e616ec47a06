"""Removes references to steps from the parts of a scenario that an experiment's control carries.

Chaos Toolkit validates the control on its own, and the control starts the network before any step exists.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

_CONDITIONS = ("that", "always", "when", "until", "next", "not")
"""The keys whose value is a condition."""


def mentions(raw: Any, names: Collection[str]) -> bool:
    """Return whether part of a scenario contains one of the names, alone or as in ``split.a``."""
    if isinstance(raw, str):
        return raw.partition(".")[0] in names
    if isinstance(raw, Mapping):
        return any(mentions(part, names) for part in raw.values())
    if isinstance(raw, list | tuple):
        return any(mentions(part, names) for part in raw)
    return False


def inline_definitions(resolved: Mapping[str, Any], steps: Collection[str]) -> dict[str, Any]:
    """Return a scenario whose ``define`` section no longer refers to any of the ``steps``.

    Chaos Toolkit validates that section without the steps, so such a reference would be an error. For
    example, if the definition ``ready`` mentions the step ``split``, ``ready`` is removed from ``define``,
    and each use of it is replaced by its content. ``resolved`` is the scenario as plain data.
    """
    independent = dict(resolved.get("define") or {})
    inlined: dict[str, Any] = {}
    # A definition may depend on a step through another definition, so repeat until no more are found.
    while True:
        dependent = [name for name, raw in independent.items() if mentions(raw, {*steps, *inlined})]
        if not dependent:
            break
        for name in dependent:
            inlined[name] = independent.pop(name)

    def expand(raw: Any) -> Any:
        """Replace the names of inlined definitions by their content, in conditions and in ``roll``."""
        if isinstance(raw, Mapping):
            return {key: expand(item) if key in (*_CONDITIONS, "roll") else item for key, item in raw.items()}
        if isinstance(raw, list | tuple):
            return [expand(item) for item in raw]
        return expand(inlined[raw]) if isinstance(raw, str) and raw in inlined else raw

    changed = {key: expand(resolved[key]) for key in ("timeline", "expect", "abort") if key in resolved}
    sections = {**resolved, **changed, "define": independent}
    return {key: section for key, section in sections.items() if section != {}}
