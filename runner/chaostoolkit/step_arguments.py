"""Converts between timeline steps and action arguments.

An action is named after its fault and takes both the step's and the fault's fields. Python keywords get a
trailing underscore (``for_``).
"""

from __future__ import annotations

import keyword
from collections.abc import Mapping
from typing import Any

import faults.fault
from faults.fault import Fault
from runner.scenario.timeline.steps import STEP_KEYS, TIMELINE_ONLY


def arguments_of(step: Mapping[str, Any]) -> tuple[str, dict[str, Any]]:
    """Return the action name and arguments for a resolved step.

    The fault's short form is expanded, and ``$$`` is unescaped to ``$``.
    """
    catalogue = faults.fault.catalogue()
    # A step's fault is its one key that names a fault, rather than a step field such as ``at``.
    kind = next(key for key in step if key not in STEP_KEYS and key in catalogue)
    expanded = catalogue[kind]._expand_short_form(step[kind])  # type: ignore[operator]
    fields = {**{k: v for k, v in step.items() if k != kind}, **expanded}
    return kind, {argument_name(k): unescape_dollars(v) for k, v in fields.items()}


def argument_name(key: str) -> str:
    """Return the argument name for a field."""
    return f"{key}_" if keyword.iskeyword(key) else key


def available_faults() -> Mapping[str, type[Fault]]:
    """Return the faults offered as actions, excluding activities, which the toolkit runs itself.

    ``Fault.beside`` marks such activities. Faults in ``TIMELINE_ONLY`` are excluded too.
    """
    return {
        kind: fault
        for kind, fault in faults.fault.catalogue().items()
        if not fault.beside and kind not in TIMELINE_ONLY
    }


def step_of(kind: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Convert action arguments to a step, using the short form if possible, with the name last."""
    cls = faults.fault.catalogue()[kind]
    fields = {k.removesuffix("_"): escape_dollars(v) for k, v in arguments.items()}
    step = {k: v for k, v in fields.items() if k in STEP_KEYS and k != "name"}
    fault: Any = {k: v for k, v in fields.items() if k not in STEP_KEYS}
    # ``cls.short`` is the field that the short form sets: ``kill: n1`` means ``kill: {of: n1}``.
    if not fault and cls.short == "of":  # without any field, the fault targets all nodes
        fault = "nodes"
    elif list(fault) == [cls.short]:
        short_value = fault[cls.short]
        # The short form cannot be used if it would set further fields (``short_also``), or for a mapping,
        # which would be read as the long form.
        if not cls.short_also and not isinstance(short_value, Mapping):
            fault = short_value
    name_field = {"name": fields["name"]} if "name" in fields else {}
    return {**step, kind: fault, **name_field}


def unescape_dollars(value: Any) -> Any:
    """Unescape ``$$`` in part of a resolved scenario, except in Chaos Toolkit probes."""
    return _replaced(value, "$$", "$")


def escape_dollars(value: Any) -> Any:
    """Escape ``$`` as ``$$`` for a scenario; the inverse of ``unescape_dollars``."""
    return _replaced(value, "$", "$$")


def _replaced(value: Any, old: str, new: str) -> Any:
    """Replace ``old`` with ``new`` in all nested strings.

    A mapping under the key ``probe`` is a Chaos Toolkit probe, and is kept as is.
    """
    if isinstance(value, Mapping):
        return {
            k: v if k == "probe" and isinstance(v, Mapping) else _replaced(v, old, new)
            for k, v in value.items()
        }
    if isinstance(value, list | tuple):
        return [_replaced(v, old, new) for v in value]
    return value.replace(old, new) if isinstance(value, str) else value
