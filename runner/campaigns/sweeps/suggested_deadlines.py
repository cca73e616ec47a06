"""Suggests a ``within`` for each expectation, from the recovery and failover times of trials. Pure."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

from runner.records.verdict import CONTROL, ExpectationVerdict, Verdict

FEW_TRIALS = 5
MARGIN, FEW_TRIALS_MARGIN = 1.5, 2.0
"""Factors on the slowest time. The second applies to fewer than ``FEW_TRIALS`` trials."""


def suggest(verdicts: Sequence[Verdict]) -> dict[str, dict[str, Any]]:
    """Return each expectation's suggestion from conclusive trials, pooling the occurrences of a step.

    ``within_s`` is None if a trial was not seen to recover, because the others say nothing about its time.
    """
    times: dict[str, list[float]] = {}
    for verdict in verdicts:
        if verdict.faults and all(fault.kind == CONTROL for fault in verdict.faults):
            continue  # it had nothing to recover from
        slowest: dict[str, float] = {}
        for one in verdict.expectations:
            if one.is_timed:
                name = one.name.removesuffix(f" ({one.of})")
                slowest[name] = max(slowest.get(name, 0.0), _longest_s(one))
        for name, seconds in slowest.items():
            times.setdefault(name, []).append(seconds)
    return {name: _suggestion(each) for name, each in times.items()}


def _longest_s(one: ExpectationVerdict) -> float:
    """Return the most that a recovery can have taken, even if it was late; infinity if none was seen."""
    if one.verdict == "held" and one.recovery_s is not None:
        return float(one.recovery_range_s[1] if one.recovery_range_s else one.recovery_s)
    return math.inf if one.late_recovery_s is None else one.late_recovery_s


def _suggestion(times: Sequence[float]) -> dict[str, Any]:
    counts = {"trials": len(times), "not_recovered": times.count(math.inf)}
    if counts["not_recovered"]:
        return {"within_s": None, "slowest_s": None, **counts}
    seconds = max(times) * (FEW_TRIALS_MARGIN if len(times) < FEW_TRIALS else MARGIN)
    step_s = 1 if seconds < 20 else 5 if seconds < 120 else 30
    return {"within_s": max(1, math.ceil(seconds / step_s)) * step_s, "slowest_s": max(times), **counts}
