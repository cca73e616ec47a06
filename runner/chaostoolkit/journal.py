"""Renders a run as a Chaos Toolkit journal, for existing reports and dashboards.

Keys and types match the output of ``chaos run``; chaoslib is not required. An outcome without an equivalent
maps to the closest one, never to a more favourable one.

``deviated`` is true if and only if the verdict is violated.

``status`` is ``completed`` for a held or violated run. It is ``failed`` for an inconclusive run (as when a
Chaos Toolkit probe cannot run) and for incomplete healing. A run that ended early is ``aborted``, or
``interrupted`` if a user or signal stopped it.

``steady_states`` holds the expectations: pre-fault expectations in ``before`` and all others in ``after``. An
expectation with an unknown result appears as a failed probe.

``run`` has one entry per occurrence of a step. ``rollbacks`` has the results of healing and of the Chaos
Toolkit rollbacks.
"""

from __future__ import annotations

import platform
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any

from runner.chaostoolkit.translation.exporter import PROVED, TOLERANCE, export, seatrial_activity
from runner.records.exit_codes import ABORTED, NOT_HEALED
from runner.scenario.chaostoolkit_settings import without_secrets
from runner.scenario.model import Scenario

FORMAT = "1.44.0"
"""The chaoslib version whose journal format is emitted."""


def journal(
    scenario: Scenario, events: Sequence[Mapping[str, Any]], verdict: Mapping[str, Any]
) -> dict[str, Any]:
    """Build the journal from a run's events and the content of its ``verdict.json``."""
    experiment = export(replace(scenario, resolved=without_secrets(scenario.resolved))).experiment
    clock = _Clock.of(events)
    probes = {p["name"]: p for p in experiment["steady-state-hypothesis"]["probes"]}
    before = [e for e in verdict.get("expectations", ()) if e.get("phase") == "before"]
    after = [e for e in verdict.get("expectations", ()) if e.get("phase") != "before"]
    faults = verdict.get("faults", ())
    zero = next((e["zero"] for e in events if e["event"] == "steady"), None)
    end = events[-1]["t"] if events else 0.0
    asked_before = [
        _expectation_entry(e, probes, clock.span(0.0, end if zero is None else zero)) for e in before
    ]
    span = clock.span(end if zero is None else zero, end)
    asked_after = [
        *(_expectation_entry(e, probes, span) for e in after),
        _verification_entry(faults, probes[PROVED], span),
    ]
    return {
        "chaoslib-version": FORMAT,
        "platform": platform.platform(),
        "node": platform.node(),
        "experiment": experiment,
        "start": clock.at(0.0),
        "status": _status(events, verdict),
        "deviated": verdict.get("verdict") == "violated",
        "steady_states": {
            "before": _state(asked_before),
            "after": None if zero is None else _state(asked_after),
            "during": [],
        },
        "run": [
            r
            for f in faults
            if (r := _occurrence_entry(f, experiment["method"], events, clock, zero)) is not None
        ],
        "rollbacks": _rollbacks(events, experiment["rollbacks"], clock),
        "end": clock.at(end),
        "duration": float(end),
    }


def _status(events: Sequence[Mapping[str, Any]], verdict: Mapping[str, Any]) -> str:
    """Map a run's outcome to a Chaos Toolkit status."""
    code = verdict.get("exit_code")
    why = next((e.get("why") for e in reversed(events) if e["event"] == "end"), "killed")
    if code == NOT_HEALED:
        return "failed"
    if why in ("interrupt", "killed"):
        return "interrupted"
    if code == ABORTED:
        return "aborted"
    return "failed" if verdict.get("verdict") not in ("held", "violated") else "completed"


@dataclass(frozen=True)
class _Clock:
    """Converts run-clock times to the wall-clock format of Chaos Toolkit."""

    began: datetime

    @classmethod
    def of(cls, events: Sequence[Mapping[str, Any]]) -> _Clock:
        first = events[0]
        return cls(datetime.fromisoformat(first["wall"]) - timedelta(seconds=first["t"]))

    def at(self, t: float) -> str:
        """Return a run-clock time as an ISO 8601 timestamp."""
        return (self.began + timedelta(seconds=t)).isoformat()

    def span(self, since: float, until: float) -> dict[str, Any]:
        """Return the start, end and duration (in seconds) of an interval."""
        return {"start": self.at(since), "end": self.at(until), "duration": round(until - since, 6)}


def _entry(
    activity: Mapping[str, Any], span: Mapping[str, Any], output: Any, problem: str = ""
) -> dict[str, Any]:
    """Build the journal entry for an activity; a ``problem`` marks it as failed."""
    status = {"status": "failed", "exception": [problem]} if problem else {"status": "succeeded"}
    return {"activity": dict(activity), "output": output, **span, **status}


def _expectation_entry(
    row: Mapping[str, Any], probes: Mapping[str, Any], span: Mapping[str, Any]
) -> dict[str, Any]:
    """Build the probe entry for an expectation; each occurrence of a step gets its own."""
    activity = probes.get(row["name"]) or seatrial_activity(
        "probe", row["name"], "probes.expect", tolerance=TOLERANCE
    )
    output = {key: row.get(key) for key in ("verdict", "reason", "of", "recovery_s")}
    problem = str(row.get("reason") or "unknown") if row.get("verdict") == "unknown" else ""
    return {**_entry(activity, span, output, problem), "tolerance_met": row.get("verdict") == "held"}


def _verification_entry(
    faults: Iterable[Mapping[str, Any]], activity: Mapping[str, Any], span: Mapping[str, Any]
) -> dict[str, Any]:
    """Build the final probe's entry, which checks that all faults took effect and healed."""
    unverified = [f"{f['name']}: {_missing_evidence(f)}" for f in faults if _missing_evidence(f)]
    reason = "; ".join(unverified)
    output = {"verdict": "unknown" if unverified else "held", "reason": reason}
    return {**_entry(activity, span, output, reason), "tolerance_met": not unverified}


def _missing_evidence(fault: Mapping[str, Any]) -> str:
    """Describe the missing evidence for a fault, or return an empty string."""
    if fault.get("effective") is not True:
        problem = (
            "the fault did not take effect"
            if fault.get("effective") is False
            else "no evidence that the fault took effect"
        )
    elif fault.get("healed") is not True and not fault.get("permanent"):
        problem = (
            "the fault was not removed"
            if fault.get("healed") is False
            else "no evidence that the fault was removed"
        )
    else:
        return ""
    return f"{problem} ({fault['reason']})" if fault.get("reason") else problem


def _state(probes: list[dict[str, Any]]) -> dict[str, Any]:
    return {"steady_state_met": all(p["tolerance_met"] for p in probes), "probes": probes}


def _occurrence_entry(
    fault: Mapping[str, Any],
    method: Sequence[Mapping[str, Any]],
    events: Sequence[Mapping[str, Any]],
    clock: _Clock,
    zero: float | None,
) -> dict[str, Any] | None:
    """Build the action entry for one occurrence of a step; return None if it never started."""
    name = str(fault["name"])
    step, _, number = name.partition(".")
    activity = next(
        (a for a in method if _step_of(a) == step),
        seatrial_activity("action", step, f"actions.{fault['kind']}"),
    )
    activity = {**activity, "name": name} if number else activity
    if (event := next((e for e in events if _is_activity(e, name)), None)) is not None:
        return _activity_entry(event, activity, clock)
    starts = [i["started_s"] for i in fault.get("intervals", ()) if i.get("started_s") is not None]
    if not starts or zero is None:
        return None
    ends = [i.get("healed_s") or i.get("ended_s") for i in fault["intervals"]]
    ended_at = max((e for e in ends if e is not None), default=events[-1]["t"] - zero)
    output = {key: fault.get(key) for key in ("targets", "effective", "healed", "evidence")}
    return _entry(activity, clock.span(zero + min(starts), zero + ended_at), output, _missing_evidence(fault))


def _step_of(activity: Mapping[str, Any]) -> str:
    """Return the name of the step that corresponds to a method activity."""
    arguments = activity["provider"].get("arguments")
    named = arguments.get("name") if isinstance(arguments, Mapping) else None
    return str(named or activity["name"])


def _is_activity(event: Mapping[str, Any], trial: str) -> bool:
    return event["event"] == "activity" and event.get("trial") == trial


def _activity_entry(event: Mapping[str, Any], activity: Mapping[str, Any], clock: _Clock) -> dict[str, Any]:
    """Build the entry for a Chaos Toolkit activity from its ``activity`` event."""
    since = event["t"] if event.get("from") is None else event["from"]
    status = event.get("status")
    problem = "" if status == "succeeded" else str(event.get("why") or status)
    return _entry(activity, clock.span(since, event["t"]), event.get("output"), problem)


def _rollbacks(
    events: Sequence[Mapping[str, Any]], activities: Sequence[Mapping[str, Any]], clock: _Clock
) -> list[dict[str, Any]]:
    """Build entries for healing and then the rollbacks, as far as the run reached them."""
    begun = next((e["t"] for e in events if e["event"] == "heal"), None)
    healed = next((e for e in events if e["event"] == "healed"), None)
    entries = []
    if begun is not None:
        left = (
            [str(x) for x in healed.get("left") or ()]
            if healed
            else ["the run ended before healing finished"]
        )
        ended_at = healed["t"] if healed else events[-1]["t"]
        entries.append(_entry(activities[0], clock.span(begun, ended_at), {"left": left}, "; ".join(left)))
    named = {a["name"]: a for a in activities}
    for event in events:
        if event["event"] == "activity" and event.get("of") == "rollback":
            entries.append(
                _activity_entry(event, named.get(event.get("name"), {"name": event.get("name")}), clock)
            )
    return entries
