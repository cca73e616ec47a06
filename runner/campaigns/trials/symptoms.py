"""What a trial's verdict shows besides its outcome: damage, failures and idleness. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator
from math import inf

from runner.records.blind_spots import Incident
from runner.records.checks import damage_of
from runner.records.verdict import Verdict

_VARYING = re.compile(r"(?<![\w/])/[^\s\"']+|\b\w*\d\w*")
"""Absolute paths, which name the trial's folder, and words with a digit."""


def damage_in(verdict: Verdict) -> tuple[Incident, ...]:
    """Return the first instance of each kind of damage in a run that no waiver covers."""
    found: dict[str, Incident] = {}
    for incident in (*(one for one in verdict.incidents if one.is_damage), *_violations(verdict)):
        found.setdefault(incident.kind, incident)
    return tuple(found.values())


def _violations(verdict: Verdict) -> Iterator[Incident]:
    for result in (one for one in verdict.expectations if one.verdict == "violated"):
        for cause in result.causes:
            if (kind := damage_of(cause)) and (result.standard or not _is_waived(cause.condition, verdict)):
                yield Incident(kind, result.failed_s or 0.0, (), f"{result.name}: {result.reason}")


def _is_waived(check: str, verdict: Verdict) -> bool:
    whole = (one for one in verdict.waivers if not (one.steps or one.nodes or one.fact or one.line))
    return any(one.check == check for one in whole)


def is_idle(verdict: Verdict) -> bool:
    """Return whether a run examined no liveness: its chain stood still, and no workload had to be served."""
    has_workload = bool(verdict.workload) and not _is_waived("serves", verdict)
    return not has_workload and any(one.cause == "idle" for one in verdict.not_checked)


def failures_in(verdict: Verdict) -> frozenset[tuple[str, str, str]]:
    """Return what tells a trial's failures from other failures of the same checks."""
    starts = [(one.started_s or 0.0, fault.name) for fault in verdict.faults for one in fault.intervals]

    def last_fault(t: float | None) -> str:
        return max((start for start in starts if t is not None and start[0] <= t), default=(0, ""))[1]

    return frozenset(
        (cause.condition, result.of or last_fault(result.failed_s), _VARYING.sub("", cause.output))
        for result in verdict.expectations
        for cause in result.causes
    )


def not_back(verdict: Verdict) -> frozenset[str]:
    """Return the nodes that a run's last faults stopped gracefully and together, if no recovery followed.

    The result is empty if anything else went wrong, other than a node that gave up its start.
    """
    starts = [(one.started_s, fault) for fault in verdict.faults for one in fault.intervals]
    last_s = max((t for t, _ in starts if t is not None), default=inf)
    last = [fault for t, fault in starts if t == last_s]
    stops = [one for one in verdict.stops if one.at_s >= last_s - 1]
    if (
        verdict.verdict != "violated"
        or any(fault.kind not in ("upgrade", "restart") or len(fault.intervals) > 1 for fault in last)
        or any(one.outcome in ("crashed", "forced") for one in stops)
        or any(one.kind != "crash" for one in damage_in(verdict))
        or any(one.failed_s is not None and one.failed_s < last_s for one in verdict.expectations)
    ):
        return frozenset()
    return frozenset({node for fault in last for node in fault.targets} & {one.node for one in stops})
