"""The rule that a fault which selects its targets by a fact must have hit nodes that still matched.

``engine.aim`` polls that fact around the strike. Journals of earlier versions lack those polls, so their
faults count.
"""

from __future__ import annotations

from collections.abc import Iterator

from runner.evidence.findings.share import names
from runner.evidence.observed.visibility import resolution_s
from runner.records.events.evidence import AimEvent
from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.occurrences import Occurrence
from runner.verification.fault_effects import applied_at

AIM = "aim"
"""The subject of this module's evidence."""
REMEDY = "repeat the run; if the role moves often, aim with 'when' at a time when it has just moved"


def aim_evidence(index: JournalIndex, occurrence: Occurrence) -> Iterator[Evidence]:
    """Yield the evidence for each ``where`` of an occurrence. A possible miss neither agrees nor refutes."""
    events = (one for one in index.aims if one["trial"] == occurrence.name)
    latest = {(one["where"], *one["nodes"]): one for one in events if one["t"] >= (index.begun or 0.0)}
    for event in latest.values():
        struck = applied_at(index, occurrence, occurrence.intervals[0])
        problem = _problem(event, struck, resolution_s(index.every()))
        offset_ms = 1000 * (event["confirmed"] - struck)
        side = "after" if offset_ms >= 0 else "before"
        yield Evidence(
            what=AIM,
            expected=f"'{event['where']}' holds for {names([*event['nodes']])} when the fault strikes",
            seen=problem or f"polled {abs(offset_ms):.0f} ms {side} the strike",
            at_s=struck,
            agrees=None if problem else True,
        )


def _problem(event: AimEvent, struck: float, max_age_s: float) -> str:
    if event["confirmed"] >= struck:
        return ""
    missed = f"it may have missed '{event['where']}'"
    if changed := event.get("changed"):
        return (
            f"{missed}, which changed at {names([*changed])} as the fault struck {names([*event['nodes']])}"
        )
    if event["is_rechecked"]:
        return f"{missed}, which was not polled after the fault struck"
    if (age_s := struck - event["confirmed"]) > max_age_s:
        return f"{missed}, which was polled {age_s:.1f} s before the fault struck"
    return ""
