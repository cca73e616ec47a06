"""Chaos Toolkit probes that evaluate Seatrial expectations against the run's journal."""

from __future__ import annotations

from runner.chaostoolkit import network_client
from runner.chaostoolkit.function_signatures import function
from runner.chaostoolkit.step_arguments import escape_dollars
from runner.scenario.checks.expectations import ExpectationFields

__all__ = ["expect", "proved"]

EXPECT = """
Evaluates a Seatrial expectation, and returns its 'verdict' and 'reason'.

Specify exactly one of 'before: faults', 'during: STEP', 'after: STEP' (or faults) and 'always: PREDICATES'.
'that' is the condition, 'within' its deadline, and 'hold' how long it must stay true. The probe waits for the
result: held, violated, unknown, or "not due" before the first fault. Use the tolerance
{type: regex, target: verdict, pattern: "^(held|not due)$"}.
"""
PROVED = """
Waits for all faults to end, then checks by measurement that each took effect and was removed.

'verdict' has the same values as for 'expect'; 'faults' gives the result for each fault.
"""

expect = function(
    "expect",
    __name__,
    EXPECT,
    lambda given, configuration: network_client.current(configuration).expect(escape_dollars(given)),
    ExpectationFields,
    last=("tolerate",),
)
proved = function(
    "proved", __name__, PROVED, lambda given, configuration: network_client.current(configuration).proved()
)
