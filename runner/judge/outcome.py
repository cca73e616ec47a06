"""The run's verdict, exit code and ranked reasons, derived from its expectations and faults."""

from __future__ import annotations

from collections.abc import Sequence

from runner.judge.containers import REMEDIES
from runner.judge.state import failed_commands
from runner.judge.state.index import JournalIndex
from runner.records.containers import ContainerFailure
from runner.records.exit_codes import ABORTED, HELD, INCONCLUSIVE, NOT_HEALED, VIOLATED
from runner.records.verdict import ExpectationVerdict, FaultVerdict, Outcome

NOTHING_EXPECTED = "the scenario has no expectations, so nothing was checked; add 'expect'"

UNVERIFIED = "see the fault's evidence in report.html; lengthen the fault, or run 'seatrial doctor'"

EARLY = ("violated", "decided")
"""The end reasons of a run that stopped early because its verdict could no longer change."""

_END_REASONS = {
    "abort": "the run was aborted",
    "interrupt": "the run was interrupted",
    "error": "the run failed with an error",
    "timeout": "the run timed out",
    "killed": "the runner exited in the middle of the run",
    "lease": "the agent's lease expired",
}


def abnormal_end(index: JournalIndex) -> str:
    """Describe why the run ended abnormally, or return an empty string."""
    why = index.end_reason
    if why in ("plan", "end", *EARLY):
        return ""
    detail = str(index.end.get("detail") or "") if index.end else ""
    text = _END_REASONS.get(why, f"the run ended ({why})")
    return f"{text}: {detail}" if detail else text


def undecided(index: JournalIndex) -> bool:
    """Check whether the run aborted only because the steady state or a trigger was never met."""
    unmet = any(e.get("met") is False for e in index.triggers)
    return index.end_reason == "abort" and (index.zero is None or unmet)


def conclude(
    index: JournalIndex,
    expectations: Sequence[ExpectationVerdict],
    faults: Sequence[FaultVerdict],
    unverified: Sequence[str] = (),
    containers: Sequence[ContainerFailure] = (),
) -> tuple[Outcome, int, tuple[str, ...]]:
    """Return the verdict, the exit code and the reasons, the most important first.

    ``unverified`` lists further reasons that make the run inconclusive, as do the failures in ``containers``.
    """
    unverified = [text for text in unverified if text]
    if not expectations and not index.header.get("led"):
        unverified.append(NOTHING_EXPECTED)
    left = index.left_behind
    stayed = [f for f in faults if f.healed is False]
    violated = [e for e in expectations if e.verdict == "violated"]
    unknown = [e for e in expectations if e.verdict == "unknown"]
    unproved = [f for f in faults if _is_unverified(f)]
    broken = abnormal_end(index)
    lost = [o.text(index.start) for o in index.outages if o.since < index.closed]
    lost += index.command_failures
    reasons = [f"could not be healed: {text}" for text in left]
    reasons += [f"'{f.name}' is not healed: {f.reason}" for f in stayed if f.reason not in left]
    reasons += [broken] if broken else []
    reasons += [f"{e.name}: {e.reason}" for e in sorted(violated, key=lambda e: e.phase != "always")]
    reasons += [one.text for one in containers] + lost
    reasons += [
        unproved_reason(f)
        for f in sorted(unproved, key=lambda f: f.effective is not False)
        if f not in stayed
    ]
    reasons += [f"{e.name}: {e.reason}" for e in unknown] + unverified
    reasons += _unmentioned_crash(index, reasons)
    verdict: Outcome = "held"
    if violated:
        verdict = "violated"
    elif unknown or unverified or unproved or stayed or left or broken or lost or containers:
        verdict = "inconclusive"
    code = {"held": HELD, "violated": VIOLATED, "inconclusive": INCONCLUSIVE}[verdict]
    if broken and not undecided(index):
        code = ABORTED
    if left or stayed:
        code = NOT_HEALED
    if not reasons:
        no_ops = {name for name, one in index.occurrences.items() if "undisturbed" in one.claims}
        injected = [fault for fault in faults if fault.name not in no_ops]
        is_control = index.header.get("undisturbed") or (no_ops and not injected)
        left_out = ", without any fault" if is_control else ""
        reasons = [_held_summary(expectations, injected, left_out) + _watched(index, expectations)]
    return verdict, code, tuple(dict.fromkeys(reasons))


def _is_unverified(fault: FaultVerdict) -> bool:
    return fault.effective is not True or (fault.healed is None and not fault.permanent)


def gaps(
    index: JournalIndex,
    expectations: Sequence[ExpectationVerdict],
    faults: Sequence[FaultVerdict],
    conditions: Sequence[str],
    containers: Sequence[ContainerFailure] = (),
) -> tuple[str, ...]:
    """Return the kinds of gap that make a run inconclusive. ``conditions`` describes unknown ones."""
    applies = {
        "heal": index.left_behind or any(f.healed is False for f in faults),
        "early_end": abnormal_end(index),
        "host": any(o.since < index.closed for o in index.outages),
        "command": index.command_failures,
        "container": containers,
        "fault": any(map(_is_unverified, faults)),
        "expectation": not expectations or any(e.verdict == "unknown" for e in expectations),
        "stop_condition": any(conditions),
    }
    return tuple(kind for kind, is_present in applies.items() if is_present)


def remedies(
    index: JournalIndex,
    expectations: Sequence[ExpectationVerdict],
    faults: Sequence[FaultVerdict],
    unverified: Sequence[str],
    containers: Sequence[ContainerFailure] = (),
) -> tuple[str, ...]:
    """Return the instructions for closing the gaps of an inconclusive run, the most fundamental first."""
    unhealed = index.left_behind or any(f.healed is False for f in faults)
    applies = {
        "run 'seatrial heal' on the run's folder": unhealed,
        **{REMEDIES[one.cause]: True for one in containers},
        "remove the cause of the early end and repeat the run": abnormal_end(index) and index.zero,
        "restore the lost host and repeat the run": any(o.since < index.closed for o in index.outages),
        failed_commands.REMEDY: index.command_failures,
        UNVERIFIED: not abnormal_end(index) and any(_is_unverified(f) and not f.remedy for f in faults),
        **{f.remedy: f.remedy for f in faults},
        **{e.remedy: e.remedy for e in expectations},
        "make the nodes report the facts that 'abort' and 'until' use": any(unverified),
        "add an expectation under 'expect'": not expectations,
    }
    return tuple(text for text, needed in applies.items() if needed)


def _watched(index: JournalIndex, expectations: Sequence[ExpectationVerdict]) -> str:
    """Describe how long ``always`` was monitored, if the run ended early once it was decided."""
    if index.end_reason != "decided" or all(e.phase != "always" for e in expectations):
        return ""
    return f"; 'always' was watched for {index.closed - index.start:.0f} s"


def _unmentioned_crash(index: JournalIndex, reasons: Sequence[str]) -> list[str]:
    """Quote the first panic of a run that did not hold, unless a reason already does."""
    crash = next((c for c in index.processes.crashes if c.text and c.t <= index.closed), None)
    if crash is None or not reasons or any(crash.text in reason for reason in reasons):
        return []
    return [f"{crash.node} crashed ({crash.how}){crash.quote}"]


def unproved_reason(fault: FaultVerdict) -> str:
    """Describe the evidence that an unverified fault lacks."""
    if fault.kind in ("activity", "request"):
        return f"{fault.kind} '{fault.name}': {fault.reason}"
    if fault.effective is False:
        return f"fault '{fault.name}' was not effective: {fault.reason}"
    if fault.effective is None:
        return f"there is no evidence that '{fault.name}' took effect: {fault.reason}"
    return f"there is no evidence that '{fault.name}' was healed: {fault.reason}"


def _held_summary(
    expectations: Sequence[ExpectationVerdict], faults: Sequence[FaultVerdict], left_out: str
) -> str:
    slowest = max(
        (e for e in expectations if e.recovery_s is not None), key=lambda e: e.recovery_s or 0.0, default=None
    )
    many = f"all {len(expectations)} expectations" if len(expectations) > 1 else "the expectation"
    text = (f"{many} held" if expectations else "nothing was expected") + left_out
    text = ", ".join([text, *fault_summary(faults)])
    if slowest is not None:
        text += f"; slowest recovery {slowest.recovery_s:.1f} s ({slowest.name})"
    return text


def fault_summary(faults: Sequence[FaultVerdict]) -> list[str]:
    """Describe the faults, activities and requests of a held run."""
    parts = []
    done = sum(f.kind == "activity" for f in faults)
    proved = [f for f in faults if f.kind not in ("activity", "request")]
    unseen = [f for f in proved if f.healed is None and f.ended_by != "plan"]
    if verified := len(proved) - len(unseen):
        parts.append(
            f"{verified} faults verified and healed" if verified > 1 else "the fault verified and healed"
        )
    if unseen:
        listing = ", ".join(f"'{f.name}'" for f in unseen[:3]) + (" and others" if len(unseen) > 3 else "")
        parts.append(f"{listing} verified until the end of the run (heal not checked)")
    if done:
        parts.append(f"{done} activities completed" if done > 1 else "the activity completed")
    if sent := sum(f.kind == "request" for f in faults):
        parts.append(f"{sent} requests completed" if sent > 1 else "the request completed")
    return parts
