"""Verification of reported process starts against observed process start times.

If an agent reports "started" without acting, the old processes remain, or there are none. The monitor process
records the start time of each node's oldest process. If that is later than the fault, a new process exists
and no old one survived.
"""

from __future__ import annotations

from math import inf, nextafter

from faults.interrupt_start import CLAIM as INTERRUPTED_START
from runner.state.index import JournalIndex
from runner.state.process_samples import ProcessSample
from runner.verification.result import TOLERANCE_S

EXIT_REPORT_S = 1.0
"""How long after a sample a busy agent may report the exit of a process that it had killed."""


def verify_new_processes(
    index: JournalIndex, node: str, since: float, reported_at: float
) -> tuple[bool | None, str]:
    """Check that all of a node's processes started at ``since`` or later.

    ``reported_at`` is when the start was reported; both are run-clock seconds. Return the result and an
    explanation. Processes that exited again before the next sample are assumed to have existed.
    """
    sample = first_sample_after(index, node, reported_at)
    if sample is None:
        return None, f"the processes of {node} were not sampled after the start"
    if sample.state == "none":
        if _ended(index, node, reported_at, sample.t):
            return True, "the new processes exited immediately"
        return False, f"no process was running at {sample.t - index.start:.2f} s"
    if sample.born is None:
        return None, f"the start time of the processes of {node} was not observed"
    if sample.born < since - TOLERANCE_S:
        return False, f"an old process, started at {sample.born - index.start:.2f} s, was still running"
    return True, f"the oldest process started at {sample.born - index.start:.2f} s"


def first_sample_after(index: JournalIndex, node: str, t: float) -> ProcessSample | None:
    """Return the node's first process sample more than the tolerance after ``t``."""
    samples = index.sampled_processes.get(node)
    return next(samples.between(nextafter(t + TOLERANCE_S, inf), inf), None) if samples else None


def _ended(index: JournalIndex, node: str, start: float, end: float) -> bool:
    """Check whether the node exited or was killed after ``start`` and by ``end``."""
    # If a fault has taken the node down by then, a busy agent may report that kill late.
    is_taken_down = index.model_timeline.status(end + TOLERANCE_S, node) == "down"
    latest_report = end + (EXIT_REPORT_S if is_taken_down else TOLERANCE_S)
    for event in index.lifecycle_events:
        is_own_exit = event.get("node") == node and event["event"] in ("exited", "down")
        if is_own_exit and start < float(event["t"]) <= latest_report:
            return True
    # A kill that the agent timed itself is reported at once, and its exit may follow late.
    kills = (one for one in index.storage if one["node"] == node and one["what"] == INTERRUPTED_START)
    return any(start < one["t"] <= end + EXIT_REPORT_S for one in kills)
