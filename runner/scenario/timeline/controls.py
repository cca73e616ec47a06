"""Turns the steps that are written to select zero nodes into controls.

Only a written zero does that. An amount that merely comes to no node, as ``f`` can, stays an error.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from faults.control import Control, InstantControl
from faults.fault import Fault
from faults.fields import Amount, Targets
from faults.link_selection import LinkSetFault
from runner.scenario.model import Step
from runner.scenario.timeline.steps import ParsedStep


def with_controls(steps: Sequence[ParsedStep]) -> list[ParsedStep]:
    """Replace the faults on zero nodes, and those on only the targets of such a step."""
    controls: dict[str, Control] = {}
    while new := {
        one.name: control
        for one in steps
        if one.step and one.name not in controls and (control := _control_of(one.step, controls))
    }:
        controls |= new
    # Without nodes, there is nothing to take in turns.
    unstaggered = {"kind": Control.kind, "roll": None, "onset": None, "heal": None}
    return [
        replace(one, step=one.step.model_copy(update={**unstaggered, "fault": controls[one.name]}))
        if one.step and one.name in controls
        else one
        for one in steps
    ]


def _control_of(step: Step, controls: Mapping[str, Control]) -> Control | None:
    fault, whole_side = step.fault, "rest"
    if fault.kind == "partition" and (sides := vars(fault)["sides"]) and not is_nobody(fault, controls):
        populated = [name for name, side in sides.items() if not is_nobody(side, controls)]
        if len(populated) > 1:
            return None
        whole_side = "".join(populated)
    elif not any(is_nobody(selector, controls) for selector in _selectors(fault)):
        return None
    cls = InstantControl if step.lasting is None else Control
    return cls.model_construct(sides=fault.side_names(), whole_side=whole_side)


def _selectors(fault: Fault) -> tuple[object, ...]:
    return (
        (fault, fault.from_, fault.to, *(fault.between or ()))
        if isinstance(fault, LinkSetFault)
        else (fault,)
    )


def is_nobody(selector: object, controls: Mapping[str, Control]) -> bool:
    """Return whether an amount or a selector is zero, or names only the targets of ``controls``."""
    if isinstance(selector, Amount):
        return selector.kind in ("count", "percent") and not selector.value
    if not isinstance(selector, Targets):
        return False
    references = [name.split(".") for name in selector.of or ()]  # STEP, STEP.2 or STEP.SIDE
    are_empty = [
        step in controls and suffixes[-1:] != [controls[step].whole_side] for step, *suffixes in references
    ]
    return is_nobody(selector.pick, controls) or (bool(are_empty) and all(are_empty))
