"""Pure functions that derive an experiment's results from the journal of its run."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from runner.chaostoolkit.activities.chaoslib_adapter import is_error
from runner.judge.live.early_result import is_proved
from runner.records.exit_codes import HELD, INCONCLUSIVE, VIOLATED
from runner.records.verdict import ExpectationVerdict, Verdict

Answer = dict[str, Any]
Event = Mapping[str, Any]
NOT_DUE = {"verdict": "not due", "reason": "there has been no fault yet"}
DRY = {"verdict": "not due", "reason": "it is a dry run: nothing was injected"}
NOTHING_INJECTED = {"verdict": "unknown", "reason": "nothing was injected in this experiment"}
METHOD_STATE_UNKNOWN = {
    "verdict": "unknown",
    "reason": "nothing was injected so far; add the control runner.chaostoolkit.controls "
    "so that Seatrial can detect the end of the method",
}
"""The results for cases with nothing to judge."""
INITIAL_OUTCOME = {"verdict": "held", "exit_code": HELD, "reasons": ()}
"""The initial outcome of an experiment, before any results are merged in."""
CODES = {"violated": VIOLATED, "unknown": INCONCLUSIVE, "held": HELD}
"""Expectation result → exit code, worst first."""


def without_shutdown(events: Sequence[Event]) -> Sequence[Event]:
    """Return a journal without its earlier shutdowns, so that a run whose network was kept looks ongoing.

    A ``kept`` event records that a run ended but left its network running. Every ``heal``, ``healed`` and
    ``end`` event before the last ``kept`` event is dropped.
    """
    last_kept_index = max(
        (index for index, event in enumerate(events) if event["event"] == "kept"), default=-1
    )
    return [
        event
        for index, event in enumerate(events)
        if index > last_kept_index or event["event"] not in ("heal", "healed", "end")
    ]


def restrict_to_steps(verdict: Verdict, events: Iterable[Event], steps: Collection[str]) -> Verdict:
    """Return the verdict with only the faults that these steps injected.

    ``steps`` may also name an occurrence, such as ``split.2``. All occurrences of its step are then kept.
    """
    # In the journal, ``trial`` is the name of an occurrence.
    step_of_occurrence = {event["trial"]: event["step"] for event in events if event["event"] == "step"}
    step_names = {step_of_occurrence.get(name, name) for name in steps}
    return replace(
        verdict,
        faults=tuple(fault for fault in verdict.faults if step_of_occurrence.get(fault.name) in step_names),
    )


def combine_results(found: Collection[ExpectationVerdict]) -> Answer:
    """Combine the results of a step's occurrences into the worst result and its reasons."""
    for verdict in ("violated", "unknown"):
        if reasons := [result.reason for result in found if result.verdict == verdict]:
            return {"verdict": verdict, "reason": "; ".join(dict.fromkeys(reasons))}
    recovery = max((result.recovery_s for result in found if result.recovery_s is not None), default=None)
    recovery_field = {} if recovery is None else {"recovery_s": round(recovery, 3)}
    return {
        "verdict": "held",
        "reason": "; ".join(dict.fromkeys(result.reason for result in found)),
        **recovery_field,
    }


def fault_verification(verdict: Verdict) -> Answer:
    """Return the probe result for whether all faults took effect and healed.

    It is violated if a fault was not healed, unknown if evidence is missing or there are no faults, and
    otherwise held.
    """
    faults = verdict.faults
    if not faults:
        return dict(NOTHING_INJECTED)
    unverified = [fault for fault in faults if not is_proved(fault)]
    statuses = {
        fault.name: "proved" if is_proved(fault) else fault.reason or "not proved" for fault in faults
    }
    reason = (
        "; ".join(f"'{fault.name}': {statuses[fault.name]}" for fault in unverified)
        or f"{len(faults)} verified as injected and removed"
    )
    has_unhealed = any(fault.healed is False for fault in faults)
    if has_unhealed:
        outcome = "violated"
    elif unverified:
        outcome = "unknown"
    else:
        outcome = "held"
    return {"verdict": outcome, "reason": reason, "faults": statuses}


def expectation_label(expectation: Mapping[str, Any] | None) -> str:
    """Return a short label for an expectation.

    None stands for the check that all faults took effect and were healed.
    """
    if expectation is None:
        return "fault verification"
    if "name" in expectation:
        return f"'{expectation['name']}'"
    phase = next(k for k in ("before", "during", "after", "always") if k in expectation)
    return phase if phase == "always" else f"{phase} {expectation[phase]}"


def broken(activity: Mapping[str, Any], run: Mapping[str, Any]) -> str:
    """Return why a third-party activity failed, or an empty string. ``run`` is its Chaos Toolkit result.

    An action with a non-zero exit code or an HTTP error status counts as failed, as it does in a scenario.
    Chaos Toolkit itself only warns about those.
    """
    kind = activity["provider"]["type"]
    if run["status"] != "succeeded":
        last_traceback_line = (run.get("exception") or ["no error message"])[-1].strip()
        text_before, _, message = last_traceback_line.partition("ActivityFailed: ")
        return f"the activity '{activity['name']}' failed: {message or text_before}"
    output = run.get("output")
    status = output.get("status") if isinstance(output, Mapping) and activity["type"] == "action" else None
    if isinstance(status, int) and kind != "python" and is_error(kind, status):
        return f"the activity '{activity['name']}' failed: it ended with status {status}"
    return ""


def downgrade_journal(journal: dict[str, Any], outcome: Mapping[str, Any], *, is_asked: bool) -> None:
    """Mark Chaos Toolkit's journal as deviated or failed if the run did not pass, which sets its exit code.

    A violated run is marked as deviated. Any other run that did not pass is marked as failed.

    An inconclusive run is an exception, because an experiment may check its hypothesis only before its
    faults. Such a run fails only if ``is_asked``: a probe was evaluated, or a third-party activity failed.
    """
    code = outcome.get("exit_code", HELD)
    passing_codes = (HELD,) if is_asked else (HELD, INCONCLUSIVE)
    if outcome.get("verdict") == "violated":
        journal["deviated"] = True
    elif code not in passing_codes and journal["status"] == "completed":
        journal["status"] = "failed"


def merge_outcome(
    outcome: Mapping[str, Any], results: Mapping[str, Answer], activity_failures: Sequence[str] = ()
) -> dict[str, Any]:
    """Return an experiment's final outcome: that of its run, made worse by failed probes or activities.

    If the run did not hold, its ``outcome`` stands. Otherwise, any of the ``activity_failures`` of
    third-party activities makes it inconclusive. Without those, the probe ``results`` decide: a violated
    probe makes it violated, and else an unknown probe makes it inconclusive.
    """
    # Only a run without expectations of its own has ``faults``, a summary of what it injected.
    faults = outcome.get("faults")
    outcome = {key: value for key, value in outcome.items() if key != "faults"}
    if outcome.get("verdict") == "held" and activity_failures:
        outcome = {
            **outcome,
            "verdict": "inconclusive",
            "exit_code": INCONCLUSIVE,
            "reasons": list(activity_failures),
        }
    if outcome.get("verdict") != "held" or not results:
        return dict(outcome)
    for result_verdict, run_verdict in (("violated", "violated"), ("unknown", "inconclusive")):
        if failures := _labelled_reasons(results, result_verdict):
            return {
                **outcome,
                "verdict": run_verdict,
                "exit_code": CODES[result_verdict],
                "reasons": failures,
            }
    # Everything held. List the probes' reasons, then the run's own reasons or its summary of faults.
    reasons = outcome["reasons"] if faults is None else [", ".join(faults)]
    return {**outcome, "reasons": [*_labelled_reasons(results, "held"), *filter(None, reasons)]}


def _labelled_reasons(results: Mapping[str, Answer], verdict: str) -> list[str]:
    """Return "LABEL: REASON" for each probe result with this verdict. ``results`` is keyed by label."""
    return [
        f"{label}: {result['reason']}" for label, result in results.items() if result["verdict"] == verdict
    ]
