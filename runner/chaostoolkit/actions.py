"""Chaos Toolkit actions: one function per fault, plus ``heal`` and ``wait``.

The functions are generated from the fault catalogue, so new faults appear automatically. An action returns
once its fault is active, and its output gives the targets and start time.
"""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Mapping
from typing import Any

from faults.fault import Fault
from runner.chaostoolkit import network_client, step_arguments
from runner.chaostoolkit.function_signatures import function
from runner.chaostoolkit.step_arguments import escape_dollars
from runner.scenario.model import StepFields
from runner.scenario.timeline.steps import STEP_KEYS

__all__ = ["heal", "wait", *step_arguments.available_faults()]

STEP = """
Adds a step to Seatrial's timeline. Without 'at', the fault starts immediately. 'at: 10s' is relative to the
start of the method, and 'at: end of split + 5s' to another step. With the control
runner.chaostoolkit.controls, the fault starts on time even while another activity is running.
"""
HEAL = """
Heals all active faults and waits until they are removed. Faults scheduled for later still start, unless this
action is a rollback, which ends the run.
"""
WAIT = """
Pauses the method until a scheduled time ('at: end of split + 5s'), or until the condition 'when' holds, with
'within' as its timeout.
"""
DURATION_FIELDS = ("for", "until", "flap", "heal")
ROLLOUT_FIELDS = ("roll", "onset", "heal", "flap")


def _record_failures(action: Callable[..., dict[str, Any]]) -> Callable[..., dict[str, Any]]:
    """Wrap an action to record its failure, which makes later expectations unknown."""

    @functools.wraps(action)
    def recording(*args: Any, **arguments: Any) -> dict[str, Any]:
        try:
            return action(*args, **arguments)
        except Exception as error:
            action_name = arguments.get("name") or action.__name__
            network_client.record_failure(
                arguments.get("configuration"), f"the action '{action_name}' failed: {error}"
            )
            raise

    return recording


def _build_action(kind: str, fault: type[Fault]) -> Callable[..., dict[str, Any]]:
    """Generate the Chaos Toolkit action that injects one kind of fault, such as ``partition``.

    The action is a function named ``kind`` in this module. It has an argument for each field of the
    ``fault``, and for each step field (such as ``at`` or ``for``) that is valid for that fault.
    """

    def inject(arguments: Mapping[str, Any], configuration: Mapping[str, Any] | None) -> dict[str, Any]:
        """Add the fault to the current run as a step."""
        client = network_client.current(configuration)
        return client.inject(step_arguments.step_of(kind, arguments))

    invalid_fields: tuple[str, ...] = ("measure",)  # only a scenario's own steps have periods
    if fault.momentary:  # such as a restart, which has no duration
        invalid_fields += DURATION_FIELDS
    if fault.timed:  # it schedules its own changes
        invalid_fields += ROLLOUT_FIELDS
    may_be_permanent = fault.stays
    required_fields = () if fault.momentary or may_be_permanent else ("for",)
    docstring = f"{inspect.getdoc(fault)}\n\n{inspect.cleandoc(STEP)}"
    action = function(
        kind, __name__, docstring, inject, fault, StepFields, needed=required_fields, without=invalid_fields
    )
    return _record_failures(action)


heal = _record_failures(
    function(
        "heal", __name__, HEAL, lambda given, configuration: network_client.current(configuration).heal()
    )
)
wait = _record_failures(
    function(
        "wait",
        __name__,
        WAIT,
        lambda given, configuration: network_client.current(configuration).wait(escape_dollars(given)),
        StepFields,
        without=STEP_KEYS - {"at", "when", "within"},
    )
)
globals().update(
    {kind: _build_action(kind, fault) for kind, fault in step_arguments.available_faults().items()}
)
