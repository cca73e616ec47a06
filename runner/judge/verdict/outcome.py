"""The run's verdict, exit code and ranked reasons, derived from its expectations and faults.

A run is also inconclusive if it has no expectations, unless a Chaos Toolkit experiment supplies them (``led``
in the header), or if a ``when`` is never met. So is a run in which a step cannot choose its targets from the
live graph: the graph stays unknown, has no edges, has too few cut vertices, or is already split before
``min_cut``. Such a step is checked against ``limits`` only when it starts.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from faults.starve import NO_SPACE
from runner.judge.excuses import forced_stops, host_stalls
from runner.judge.verdict.containers import REMEDIES
from runner.records.containers import ContainerFailure
from runner.records.exit_codes import ABORTED, HELD, INCONCLUSIVE, NOT_HEALED, VIOLATED
from runner.records.seriousness import violation_rank
from runner.records.time_format import format_measured
from runner.records.verdict import ACTIONS, CONTROL, ExpectationVerdict, FaultVerdict, Outcome
from runner.state import failed_commands
from runner.state.index import JournalIndex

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
STARVED_SHARE = 0.25
"""A host that withheld this much of the time may be why the steady state was missed."""
LET_FINISH = "repeat the run and let it finish"
UNMET = "check in the nodes' logs why the condition was not met, or allow it more time"
_CUT_SHORT = "remove the cause of the early end and repeat the run"


def abnormal_end(index: JournalIndex) -> str:
    """Describe why the run ended abnormally, or return an empty string."""
    reason = index.end_reason
    if reason in ("plan", "end", *EARLY):
        return ""
    detail = str(index.end.get("detail") or "") if index.end else ""
    text = _END_REASONS.get(reason, f"the run ended ({reason})")
    text = "the network cannot be judged" if _is_unjudgeable(index) else text
    return f"{text}: {detail}" if detail else text


def undecided(index: JournalIndex) -> bool:
    """Check whether the run aborted only because the steady state or a trigger was never met."""
    unmet = any(trigger.get("met") is False for trigger in index.triggers)
    return index.end_reason == "abort" and (index.zero is None or unmet or _is_unjudgeable(index))


def _is_unjudgeable(index: JournalIndex) -> bool:
    return index.end is not None and index.end.get("cause") == "unjudgeable"


def _has_no_honest_node(index: JournalIndex) -> bool:
    joins = index.model_timeline.joins()
    started = (node for node in index.honest_nodes if joins.get(node.name, 0.0) <= index.closed)
    return bool(index.byzantine.since) and not any(started)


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
    # Only a run that a Chaos Toolkit experiment controls (``led``) may have no expectations.
    if not expectations and not index.header.get("led"):
        unverified.append(NOTHING_EXPECTED)
    if _has_no_honest_node(index):
        unverified.append("no honest node was left to check")
    reasons = _ranked_reasons(index, expectations, faults, unverified, containers)
    verdict: Outcome
    if any(result.verdict == "violated" for result in expectations):
        verdict = "violated"
    elif reasons:  # without a violation, every reason is a gap in the evidence
        verdict = "inconclusive"
    else:
        verdict = "held"
        reasons = [_held_reason(index, expectations, faults)]
    return verdict, _exit_code(index, faults, verdict), tuple(dict.fromkeys(reasons))


def _ranked_reasons(
    index: JournalIndex,
    expectations: Sequence[ExpectationVerdict],
    faults: Sequence[FaultVerdict],
    unverified: Sequence[str],
    containers: Sequence[ContainerFailure],
) -> list[str]:
    """Return all reasons why the run did not hold, the most important first; none if it held.

    ``unverified`` has further reasons that make the run inconclusive.
    """
    # Faults that may still be active come first, then an abnormal end.
    left_behind = index.left_behind
    unhealed = [fault for fault in faults if fault.healed is False]
    reasons = [f"could not be healed: {text}" for text in left_behind]
    reasons += [
        f"'{fault.name}' is not healed: {fault.reason}"
        for fault in unhealed
        if fault.reason not in left_behind
    ]
    if early_end := abnormal_end(index):
        reasons.append(early_end)

    violated = [result for result in expectations if result.verdict == "violated"]
    violated.sort(key=lambda result: violation_rank(result.causes, result.phase, result.failed_s))
    reasons += [f"{result.name}: {result.reason}" for result in violated]

    # Failures of the infrastructure. Host outages after the end of observation (``closed``) do not count.
    reasons += [failure.text for failure in containers]
    reasons += [outage.text(index.start) for outage in index.outages if outage.since < index.closed]
    reasons += index.command_failures
    if forced := index.unaccepted_stops:
        more = (
            f" (and in {len(forced) - 1} more stops)"
            if len(forced) > 2
            else " (and once more)" * (len(forced) - 1)
        )
        reasons.append(f"forced stop: {forced[0].forced_text(index.start)}{more}")

    # Missing evidence.
    unproved = [fault for fault in faults if _is_unverified(fault)]
    ineffective_first = sorted(unproved, key=lambda fault: fault.effective is not False)
    reasons += [unproved_reason(fault) for fault in ineffective_first if fault not in unhealed]
    reasons += [f"{result.name}: {result.reason}" for result in expectations if result.verdict == "unknown"]
    reasons += unverified
    return reasons + _unmentioned_crash(index, reasons)


def _exit_code(index: JournalIndex, faults: Sequence[FaultVerdict], verdict: Outcome) -> int:
    """Return the verdict's exit code, unless a failed heal or an abnormal end overrides it."""
    if index.left_behind or any(fault.healed is False for fault in faults):
        return NOT_HEALED
    # A run that ended only because its steady state or a trigger was never met keeps the verdict's code.
    if abnormal_end(index) and not undecided(index):
        return ABORTED
    return {"held": HELD, "violated": VIOLATED, "inconclusive": INCONCLUSIVE}[verdict]


def _held_reason(
    index: JournalIndex, expectations: Sequence[ExpectationVerdict], faults: Sequence[FaultVerdict]
) -> str:
    """Summarize a run that held, and state if it was a control trial without any fault."""
    injected = [fault for fault in faults if fault.kind != CONTROL]
    is_control = index.header.get("undisturbed") or (faults and not injected)
    note = " at the honest nodes" * bool(index.byzantine.since) + ", without any fault" * bool(is_control)
    return "; ".join([_held_summary(expectations, injected, note), *caveats(index, expectations)])


def caveats(index: JournalIndex, expectations: Sequence[ExpectationVerdict]) -> Iterator[str]:
    """Yield the limits of a held run that belong to no single expectation."""
    if index.end_reason == "decided" and any(result.phase == "always" for result in expectations):
        yield f"'always' was watched for {index.closed - index.start:.0f} s"
    limits = (change.state.get("limits") or {} for change in index.model_timeline.changes)
    has_full_disk = any(own.get("disk_full") for by_node in limits for own in by_node.values())
    if has_full_disk and NO_SPACE not in (index.logs.patterns or ()):
        yield "a node that preallocates its files may not have met the full disk"


def _is_unverified(fault: FaultVerdict) -> bool:
    return fault.effective is not True or (fault.healed is None and not fault.permanent)


def gaps(
    index: JournalIndex,
    expectations: Sequence[ExpectationVerdict],
    faults: Sequence[FaultVerdict],
    conditions: Sequence[str],
    containers: Sequence[ContainerFailure] = (),
) -> tuple[str, ...]:
    """Return the kinds of gap that make a run inconclusive.

    ``conditions`` has, for each stop condition, the reason why it could not be evaluated, or an empty string.
    """
    applies = {
        "heal": index.left_behind or any(fault.healed is False for fault in faults),
        "early_end": abnormal_end(index),
        "host": any(outage.since < index.closed for outage in index.outages),
        "command": index.command_failures,
        "container": containers,
        "forced_stop": index.unaccepted_stops,
        "fault": any(map(_is_unverified, faults)),
        "expectation": not expectations
        or any(result.verdict == "unknown" for result in expectations)
        or _has_no_honest_node(index),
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
    """Return the instructions that tell the user how to make an inconclusive run conclusive.

    The most fundamental one comes first. ``unverified`` has an entry for each ``abort`` or ``until``
    condition: the reason why it could not be evaluated, or an empty string.
    """
    if index.end and index.end.get("remedy") and not (index.left_behind or containers):
        lost_s = host_stalls.HostStalls.of(index).lost_s(0.0, index.last_t) if index.zero is None else 0.0
        was_starved = lost_s > STARVED_SHARE * index.last_t
        return (f"{host_stalls.REMEDY}; otherwise, " * was_starved + index.end["remedy"],)
    unhealed = index.left_behind or any(fault.healed is False for fault in faults)
    # ``index.zero`` is set once the timeline has begun, and ``index.closed`` is the end of observation.
    timeline_was_cut_short = abnormal_end(index) and index.zero
    host_was_lost = any(outage.since < index.closed for outage in index.outages)
    fault_lacks_remedy = any(_is_unverified(fault) and not fault.remedy for fault in faults)
    # Map each possible instruction to whether it applies (any truthy value). This also removes duplicates.
    applies = {
        "run 'seatrial heal' on the run's folder": unhealed,
        **{REMEDIES[failure.cause]: True for failure in containers},
        UNMET if undecided(index) else _CUT_SHORT: timeline_was_cut_short,
        "restore the lost host and repeat the run": host_was_lost,
        failed_commands.REMEDY: index.command_failures,
        forced_stops.REMEDY: index.unaccepted_stops,
        UNVERIFIED: fault_lacks_remedy and not abnormal_end(index),  # the general advice
        **{fault.remedy: True for fault in faults if fault.remedy},
        **{result.remedy: True for result in expectations if result.remedy},
        **({LET_FINISH: False} if undecided(index) else {}),  # nobody stopped the run
        "make the nodes report the facts that 'abort' and 'until' use": any(unverified),
        "declare fewer nodes Byzantine": _has_no_honest_node(index),
        "add an expectation under 'expect'": not expectations,
    }
    return tuple(text for text, needed in applies.items() if needed)


def _unmentioned_crash(index: JournalIndex, reasons: Sequence[str]) -> list[str]:
    """Return one more reason that quotes the run's first crash message, or [] if none is needed.

    None is needed if the run held (``reasons`` is empty), or if a reason already quotes the message. Without
    a crash, a running node's fatal line may explain why a trigger was never met.
    """
    for crash in index.honest_crashes:
        if crash.quote and crash.t <= index.closed:
            is_quoted = any((crash.text or crash.last_words) in reason for reason in reasons)
            if is_quoted or not reasons:
                return []
            return [f"{crash.node} crashed ({crash.how}){crash.quote}"]
    is_quoted = any(line["text"] in reason for line in index.fatal_lines for reason in reasons)
    lines = index.fatal_lines[:1] if undecided(index) and not is_quoted else ()
    return [f"{line['node']} still runs, but logged: {line['text']}" for line in lines]


def unproved_reason(fault: FaultVerdict) -> str:
    """Describe the evidence that an unverified fault lacks."""
    if fault.kind in ACTIONS:
        return f"{fault.kind} '{fault.name}': {fault.reason}"
    if fault.effective is False:
        return f"fault '{fault.name}' was not effective: {fault.reason}"
    if fault.effective is None:
        return f"there is no evidence that '{fault.name}' took effect: {fault.reason}"
    return f"there is no evidence that '{fault.name}' was healed: {fault.reason}"


def _held_summary(
    expectations: Sequence[ExpectationVerdict], faults: Sequence[FaultVerdict], note: str
) -> str:
    """Summarize a held run: its expectations, its faults and its slowest recovery."""
    noun = "check" if any(one.standard for one in expectations) else "expectation"
    subject = f"all {len(expectations)} {noun}s" if len(expectations) > 1 else f"the {noun}"
    text = (f"{subject} held" if expectations else "nothing was expected") + note
    text = ", ".join([text, *fault_summary(faults)])
    for phase, noun in (("after", "recovery"), ("during", "failover")):
        timed = [one for one in expectations if one.phase == phase and one.recovery_s is not None]
        if slowest := max(timed, key=lambda one: one.recovery_s or 0.0, default=None):
            seconds = slowest.recovery_s or 0.0
            time = format_measured(seconds, slowest.recovery_range_s or (seconds - 0.1, seconds))
            name = f"after {slowest.of}" if slowest.standard else slowest.name
            # ``after: faults`` does not time the earlier recoveries, for which steps may have waited.
            is_only_last = len(faults) > 1 and all(one.of == "faults" for one in timed)
            text += f"; {'last' if is_only_last else 'slowest'} {noun} {time} ({name})"
            break
    return text


def fault_summary(faults: Sequence[FaultVerdict]) -> list[str]:
    """Return the phrases that sum up a held run's steps, such as "2 faults verified and healed"."""
    parts = []
    activity_count = sum(fault.kind == "activity" for fault in faults)
    proved = [fault for fault in faults if fault.kind not in (*ACTIONS, CONTROL)]
    # A fault without a heal result either is permanent, as planned, or had its heal go unchecked.
    without_heal_result = [fault for fault in proved if fault.healed is None]
    permanent_count = sum(fault.ended_by == "plan" for fault in without_heal_result)
    heal_unchecked = [fault for fault in without_heal_result if fault.ended_by != "plan"]
    healed_count = len(proved) - len(without_heal_result)
    if healed_count:
        parts.append(
            f"{healed_count} faults verified and healed"
            if healed_count > 1
            else "the fault verified and healed"
        )
    if permanent_count:
        parts.append(f"{permanent_count} permanent {'faults' if permanent_count > 1 else 'fault'} verified")
    if heal_unchecked:
        listing = ", ".join(f"'{fault.name}'" for fault in heal_unchecked[:3])
        if len(heal_unchecked) > 3:
            listing += " and others"
        parts.append(f"{listing} verified until the end of the run (heal not checked)")
    if activity_count:
        parts.append(
            f"{activity_count} activities completed" if activity_count > 1 else "the activity completed"
        )
    if request_count := sum(fault.kind == "request" for fault in faults):
        parts.append(f"{request_count} requests completed" if request_count > 1 else "the request completed")
    if overloads := sum(fault.kind == "overload" for fault in faults):
        parts.append(f"{overloads} overloads completed" if overloads > 1 else "the overload completed")
    return parts
