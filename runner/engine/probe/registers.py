"""Decides from a short run of a register workload which of its requests work. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from faults.agent.workload.register_operations import CAS, OK, WRITE
from runner.workload.register_history import RegisterHistory

_ZERO_OFFSET_CLOCK = {"host": "", "offset_s": 0.0, "error_s": 0.0}


def register_problems(results: Sequence[Mapping[str, Any]], *, has_cas: bool) -> dict[str, str]:
    """Return the problem of each register request (``send``, ``read``, ``cas``) that does not work.

    ``results`` are one node's entries in the ``load`` events of a short run. ``has_cas`` says whether the
    workload uses compare-and-swap.
    """
    history = RegisterHistory("", has_cas)
    for result in results:
        history.record(node="", stream=0, rows=result.get("operations", ()), clock=_ZERO_OFFSET_CLOCK)
    # The distinct reasons for which requests were refused or had an unknown outcome.
    reasons = {
        reason for result in results for kind in ("refused", "unknown") for reason in result.get(kind, ())
    }
    problems = {}
    if not any(
        operation.kind in (WRITE, CAS) and operation.outcome == OK for operation in history.operations
    ):
        problems["send"] = "not acknowledged"
    if not history.reads_written:
        problems["read"] = "no written value was returned: check 'value' and 'coded'"
    if problem := history.cas_problem:
        problems["cas"] = problem
    suffix = f" (failures: {'; '.join(sorted(reasons))})" if reasons else ""
    return {step: text + suffix for step, text in problems.items()}
