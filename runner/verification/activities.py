"""Evidence of how activities ended. Their effect on the network is not verified.

An activity that ``succeeded`` counts as verified and healed. One that failed, timed out or never finished
makes the run inconclusive, including any violation during or after it. ``after`` counts from its end.
"""

from __future__ import annotations

from typing import Any

from runner.predicates.probe import shown
from runner.records.events.run import ActivityEvent
from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.claim import Claim
from runner.verification.result import TOLERANCE_S, ClaimResult


def activity_claim(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Verify one activity. A failed activity has an unknown effect, so it is inconclusive.

    A request that failed only because its nodes crashed counts as succeeded.
    """
    event = index.activities.get(occurrence.name)
    if event is None:
        reason = "the activity's result was not reported"
        return ClaimResult(effective=None, healed=None, why=reason, why_left=reason)
    status, end = str(event["status"]), float(event["t"])
    start = interval.start if (reported_start := event.get("from")) is None else float(reported_start)
    summary = describe_activity(event)
    succeeded = status == "succeeded"
    if _interrupted(index, event, start):
        succeeded, summary = True, f"a crash interrupted the request ({event['why']})"
    effective = True if succeeded else None  # None means unknown
    evidence = (
        Evidence(what="activity", expected="ends without an error", seen=summary, at_s=end, agrees=effective),
    )
    if status == "unfinished":
        # One reason explains both the unknown effect (``why``) and the unknown heal (``why_left``).
        return ClaimResult(
            effective=None, healed=None, effective_at=start, evidence=evidence, why=summary, why_left=summary
        )
    return ClaimResult(
        effective=effective,
        healed=True,  # rollback is up to the activity's author, so Seatrial has nothing to heal
        effective_at=start,
        healed_at=end,
        evidence=evidence,
        why="" if succeeded else summary,
    )


def _interrupted(index: JournalIndex, event: ActivityEvent, start: float) -> bool:
    """Check whether every node that left a ``may_fail`` request unanswered crashed during it.

    ``unanswered`` lists the nodes that did not respond. The result is False if there are none.
    """
    end = event["t"] + TOLERANCE_S
    unanswered = event.get("unanswered", ())
    crashed = {
        storage_event["node"]
        for storage_event in index.storage
        if storage_event["what"] == "crash_point" and start <= storage_event["t"] <= end
    }
    crashed |= {crash.node for crash in index.processes.crashes if start <= crash.t <= end}
    return bool(unanswered) and crashed.issuperset(unanswered)


def describe_activity(event: ActivityEvent) -> str:
    """Describe how an activity ended."""
    began = event.get("from")
    duration = "" if began is None else f" after {float(event['t']) - float(began):.1f} s"
    detail = f": {event['why']}" if event.get("why") else ""
    status = str(event["status"])
    if status == "succeeded":
        return f"succeeded{duration}{_output(event.get('output')) or detail}"
    if status == "timeout":
        return str(event.get("why") or f"the activity timed out{duration}")
    if status == "unfinished":
        return f"the activity was still running when the run ended{detail}"
    return f"the activity failed{duration}{detail}"


def _output(output: Any) -> str:
    """Format an activity's output as the end of a sentence; empty if there is none."""
    if output is None:
        return ""
    return f": {shown(output)}"


CLAIMS = (Claim("activity", activity_claim, at_once=True),)
