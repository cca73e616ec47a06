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
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from runner.chaostoolkit.translation.exporter import PROVED, TOLERANCE, export, seatrial_activity
from runner.records.exit_codes import ABORTED, NOT_HEALED
from runner.scenario.model import Scenario

FORMAT = "1.44.0"
"""The chaoslib version whose journal format is emitted."""


def journal(
    scenario: Scenario, events: Sequence[Mapping[str, Any]], verdict: Mapping[str, Any]
) -> dict[str, Any]:
    """Build the journal from a run's events and the content of its ``verdict.json``."""
    experiment = export(scenario).experiment
    clock = _Clock.of(events)
    faults = verdict.get("faults", ())
    # ``zero`` is the time at which the steady state was reached and the timeline started.
    steady_at = next((e["zero"] for e in events if e["event"] == "steady"), None)
    end = events[-1]["t"] if events else 0.0
    steady_states = _steady_states(experiment, verdict, clock, steady_at, end)
    return {
        "chaoslib-version": FORMAT,
        "platform": platform.platform(),
        "node": platform.node(),
        "experiment": experiment,
        "start": clock.at(0.0),
        "status": _status(events, verdict),
        "deviated": verdict.get("verdict") == "violated",
        "steady_states": steady_states,
        "run": [
            entry
            for fault in faults
            if (entry := _occurrence_entry(fault, experiment["method"], events, clock, steady_at)) is not None
        ],
        "rollbacks": _rollbacks(events, experiment["rollbacks"], clock),
        "end": clock.at(end),
        "duration": float(end),
    }


def _steady_states(
    experiment: Mapping[str, Any],
    verdict: Mapping[str, Any],
    clock: _Clock,
    steady_at: float | None,
    end: float,
) -> dict[str, Any]:
    """Build the ``steady_states`` section: the pre-fault expectations in ``before``, all others in ``after``.

    ``steady_at`` is when the steady state was reached, or None if it never was. ``end`` is the run's end.
    """
    probes = {probe["name"]: probe for probe in experiment["steady-state-hypothesis"]["probes"]}
    before = [result for result in verdict.get("expectations", ()) if result.get("phase") == "before"]
    after = [result for result in verdict.get("expectations", ()) if result.get("phase") != "before"]
    # Without a steady state, the whole run counts as the period before the faults.
    timeline_start = end if steady_at is None else steady_at
    entries_before = [
        _expectation_entry(result, probes, clock.span(0.0, timeline_start)) for result in before
    ]
    timeline_span = clock.span(timeline_start, end)
    entries_after = [
        *(_expectation_entry(result, probes, timeline_span) for result in after),
        _verification_entry(verdict.get("faults", ()), probes[PROVED], timeline_span),
    ]
    return {
        "before": _state(entries_before),
        "after": None if steady_at is None else _state(entries_after),
        "during": [],
    }


def _status(events: Sequence[Mapping[str, Any]], verdict: Mapping[str, Any]) -> str:
    """Map a run's outcome to a Chaos Toolkit status."""
    code = verdict.get("exit_code")
    # A run without an ``end`` event was killed.
    end_reason = next((e.get("why") for e in reversed(events) if e["event"] == "end"), "killed")
    if code == NOT_HEALED:
        return "failed"
    if end_reason in ("interrupt", "killed"):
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
        """Create the clock from the first event, which has both a wall-clock and a run-clock time."""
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
    """Build the probe entry for ``row``, one expectation's result in ``verdict.json``.

    ``probes`` holds the exported probes by name; a missing one is generated. ``span`` holds the entry's
    times. An unknown result makes the probe a failed one.
    """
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
    unverified = [
        f"{fault['name']}: {_missing_evidence(fault)}" for fault in faults if _missing_evidence(fault)
    ]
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
    """Build a steady-state entry, which is met only if every probe's tolerance is."""
    return {"steady_state_met": all(probe["tolerance_met"] for probe in probes), "probes": probes}


def _occurrence_entry(
    fault: Mapping[str, Any],
    method: Sequence[Mapping[str, Any]],
    events: Sequence[Mapping[str, Any]],
    clock: _Clock,
    steady_at: float | None,
) -> dict[str, Any] | None:
    """Build the action entry for one occurrence of a step; return None if it never started.

    ``fault`` is the occurrence's item in ``verdict.json``. Its activity is taken from the experiment's
    ``method``, or generated if it is not there. ``steady_at`` is when the steady state was reached.
    """
    name = str(fault["name"])
    # An occurrence of a repeated step is named STEP.NUMBER.
    step, _, number = name.partition(".")
    activity = next(
        (candidate for candidate in method if _step_of(candidate) == step),
        seatrial_activity("action", step, f"actions.{fault['kind']}"),
    )
    activity = {**activity, "name": name} if number else activity
    # A Chaos Toolkit activity has an event of its own; a fault is described by its intervals.
    if (event := next((e for e in events if _is_activity(e, name)), None)) is not None:
        return _activity_entry(event, activity, clock)
    return _fault_entry(fault, activity, events, clock, steady_at)


def _fault_entry(
    fault: Mapping[str, Any],
    activity: Mapping[str, Any],
    events: Sequence[Mapping[str, Any]],
    clock: _Clock,
    steady_at: float | None,
) -> dict[str, Any] | None:
    """Build the entry for a fault, from its first start to its last end; return None if it never started.

    ``fault`` is its item in ``verdict.json``. ``steady_at`` is when the steady state was reached, if it was.
    """
    starts = [
        interval["started_s"]
        for interval in fault.get("intervals", ())
        if interval.get("started_s") is not None
    ]
    if not starts or steady_at is None:
        return None
    # Interval times count from the steady state. If none has ended, the fault lasted until the last event.
    ends = [interval.get("healed_s") or interval.get("ended_s") for interval in fault["intervals"]]
    ended_at = max((e for e in ends if e is not None), default=events[-1]["t"] - steady_at)
    output = {key: fault.get(key) for key in ("targets", "effective", "healed", "evidence")}
    return _entry(
        activity, clock.span(steady_at + min(starts), steady_at + ended_at), output, _missing_evidence(fault)
    )


def _step_of(activity: Mapping[str, Any]) -> str:
    """Return the name of the step that corresponds to a method activity."""
    arguments = activity["provider"].get("arguments")
    step_name = arguments.get("name") if isinstance(arguments, Mapping) else None
    return str(step_name or activity["name"])


def _is_activity(event: Mapping[str, Any], occurrence: str) -> bool:
    """Return whether an event reports the Chaos Toolkit activity of the named occurrence (key ``trial``)."""
    return event["event"] == "activity" and event.get("trial") == occurrence


def _activity_entry(event: Mapping[str, Any], activity: Mapping[str, Any], clock: _Clock) -> dict[str, Any]:
    """Build the entry for a Chaos Toolkit activity from its ``activity`` event."""
    # The event gives the activity's start (``from``), if it is known, and its end (``t``).
    since = event["t"] if event.get("from") is None else event["from"]
    status = event.get("status")
    problem = "" if status == "succeeded" else str(event.get("why") or status)
    return _entry(activity, clock.span(since, event["t"]), event.get("output"), problem)


def _rollbacks(
    events: Sequence[Mapping[str, Any]], activities: Sequence[Mapping[str, Any]], clock: _Clock
) -> list[dict[str, Any]]:
    """Build entries for healing and then the rollbacks, as far as the run reached them.

    ``activities`` are the experiment's rollbacks, of which the first is Seatrial's ``heal``. The ``healed``
    event lists what could not be undone under ``left``.
    """
    heal_started_at = next((e["t"] for e in events if e["event"] == "heal"), None)
    healed = next((e for e in events if e["event"] == "healed"), None)
    entries = []
    if heal_started_at is not None:
        unhealed = (
            [str(item) for item in healed.get("left") or ()]
            if healed
            else ["the run ended before healing finished"]
        )
        ended_at = healed["t"] if healed else events[-1]["t"]
        entries.append(
            _entry(
                activities[0], clock.span(heal_started_at, ended_at), {"left": unhealed}, "; ".join(unhealed)
            )
        )
    by_name = {activity["name"]: activity for activity in activities}
    for event in events:
        if event["event"] == "activity" and event.get("of") == "rollback":
            entries.append(
                _activity_entry(event, by_name.get(event.get("name"), {"name": event.get("name")}), clock)
            )
    return entries
