"""Evidence that processes were killed, paused, restarted or started, and that they run again."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from math import inf
from typing import Literal, NamedTuple

from faults.model import NodeStatus
from runner.evidence.findings.share import names
from runner.records.events.nodes import LifeEvent
from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.node_life import BACK_OFF_S
from runner.state.occurrences import Interval, Occurrence
from runner.verification.claim import Claim
from runner.verification.escapes import REAPPLY_S
from runner.verification.overlaps import REMEDY, early_restart
from runner.verification.process_age import first_sample_after, verify_new_processes
from runner.verification.result import TOLERANCE_S, ClaimResult, three_valued

ProcessClaim = Literal["down", "paused", "restarted", "started"]

VERBS = {"down": "terminated", "paused": "stopped"}
EXPECTED = {"down": "no process is left", "paused": "every process is stopped"}
SAMPLE_DELAY_S = 0.3
LATE_S = 1.0
"""The maximum delay until a fault takes effect. A later fault counts as ineffective."""
RESTART_S = 30.0
"""The maximum time for a restart's exit, and then for its start, to be reported."""
_HEAL_REPORT_S = 2.0
"""The time for which a run must continue after a heal is due, before a missing report disproves the heal."""


class _NodeCheck(NamedTuple):
    """The findings about one node that should be down or paused."""

    node: str
    reported_at: float | None
    """When the agent reported the kill or pause; None if it did not."""
    is_unreported: bool
    """Whether the agent's report is missing, although the node was not stopped already."""
    had_exited: bool
    """Whether the node had exited by itself before the fault."""
    is_unsampled: bool
    """Whether no sample confirms or contradicts the fault."""
    counterexamples: list[Evidence]


def process_claim(claim: ProcessClaim) -> Callable[[JournalIndex, Occurrence, Interval], ClaimResult]:
    """Return the function that verifies one effect of a fault on processes.

    The claims ``down`` and ``paused`` last for an interval, while ``restarted`` and ``started`` are
    momentary.
    """

    def verify_lasting(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
        return _verify_lasting(index, occurrence, interval, claim)

    def verify_momentary(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
        return _verify_momentary(index, occurrence, interval, claim)

    is_down_or_paused = claim in ("down", "paused")
    return verify_lasting if is_down_or_paused else verify_momentary


def _nodes(occurrence: Occurrence, interval: Interval) -> list[str]:
    """Return the targets that the fault acts on in this interval."""
    return [node for node in occurrence.targets if interval.units is None or node in interval.units]


def _first_event(index: JournalIndex, kind: str, node: str, start: float, end: float) -> LifeEvent | None:
    """Return the node's first event of this kind in the time range, if any."""
    return next(_events(index, kind, node, start, end), None)


def _events(index: JournalIndex, kind: str, node: str, start: float, end: float) -> Iterator[LifeEvent]:
    """Yield the node's events of this kind in the time range."""
    for event in index.lifecycle_events:
        if event["event"] == kind and event.get("node") == node and start <= float(event["t"]) <= end:
            yield event


def _verify_lasting(
    index: JournalIndex, occurrence: Occurrence, interval: Interval, claim: ProcessClaim
) -> ClaimResult:
    """Verify a kill or pause: the agent reported it in time, the samples agree, and it lasted and healed.

    Any counterexample disproves the fault. It is unverified if a node was not reported, had already exited,
    or was not sampled.
    """
    end = index.closed if interval.end is None else interval.end
    nodes = _nodes(occurrence, interval)
    checks = [_check_stopped_node(index, occurrence, interval, claim, node, end) for node in nodes]
    unreported = [check.node for check in checks if check.is_unreported]
    already_exited = [check.node for check in checks if check.had_exited]
    unsampled = [check.node for check in checks if check.is_unsampled]
    report_times = [check.reported_at for check in checks if check.reported_at is not None]
    effective_at = max(report_times, default=interval.start)

    evidence = [counterexample for check in checks for counterexample in check.counterexamples]
    disproved = bool(evidence)
    if not unreported and not already_exited and nodes:
        text = f"{names(nodes, most=6)}: {'gone' if claim == 'down' else 'stopped'}"
        evidence.append(
            Evidence("processes", expected=EXPECTED[claim], seen=text, at_s=effective_at, agrees=True)
        )

    healed, healed_at, heal_problem = _verify_heal(index, nodes, claim, interval.start, end)
    # If no node was reported and no network change was applied at the fault's start, the runner stalled
    # before it sent the fault. No report of a heal can follow then.
    if healed is False and unreported == nodes and index.model_timeline.near(interval.start) is None:
        healed, heal_problem = None, "the fault was never applied"
    is_unverified = bool(unreported or already_exited or unsampled)
    return ClaimResult(
        effective=three_valued(disproved=disproved, unverified=is_unverified),
        healed=healed,
        effective_at=effective_at,
        healed_at=healed_at,
        evidence=tuple(evidence),
        why=_unverified_reason(claim, unreported, already_exited) or _unsampled_reason(unsampled),
        why_left=heal_problem,
    )


def _check_stopped_node(
    index: JournalIndex,
    occurrence: Occurrence,
    interval: Interval,
    claim: ProcessClaim,
    node: str,
    end: float,
) -> _NodeCheck:
    """Check the reports and samples of a node that should be down or paused in ``interval``, until ``end``.

    There are three kinds of counterexample: the fault took effect late, a sample contradicts it, or the node
    ran again too early.
    """
    # The agent reports the fault with an event named like the claim: ``down`` or ``paused``.
    # A graceful stop may outlast the fault.
    stop_end = index.processes.stop_end(node, -inf, end) if claim == "down" else -inf
    report = _first_event(index, claim, node, interval.start - TOLERANCE_S, max(end, stop_end + LATE_S))
    reported_at = None if report is None else float(report["t"])
    had_exited = report is not None and _had_exited(index, report, claim)
    is_unreported = report is None and not _was_already_stopped(index, node, claim, interval.start)
    stopped_at = interval.start if reported_at is None else reported_at

    counterexamples: list[Evidence] = []
    late_evidence = _late_evidence(index, node, claim, interval, report)
    if late_evidence is not None:
        counterexamples.append(late_evidence)
    was_sampled, contradiction = _check_samples(index, occurrence, node, claim, stopped_at, end)
    if contradiction is not None:
        sampled_at, state = contradiction
        counterexamples.append(_contradicting_sample_evidence(index, node, claim, sampled_at, state))
    early_return = _premature_return(index, node, claim, stopped_at, end)
    if early_return is not None:
        counterexamples.append(_early_return_evidence(index, occurrence, node, claim, early_return))

    is_unsampled = contradiction is None and not was_sampled
    return _NodeCheck(node, reported_at, is_unreported, had_exited, is_unsampled, counterexamples)


def _contradicting_sample_evidence(
    index: JournalIndex, node: str, claim: ProcessClaim, t: float, state: str
) -> Evidence:
    """Return the counterexample that a node's process ``state``, sampled at ``t``, contradicts the claim."""
    text = f"{node} {'had no process' if state == 'none' else 'ran'} at {t - index.start:.2f} s"
    return Evidence(f"sampled processes of {node}", expected=EXPECTED[claim], seen=text, at_s=t, agrees=False)


def _early_return_evidence(
    index: JournalIndex, occurrence: Occurrence, node: str, claim: ProcessClaim, event: LifeEvent
) -> Evidence:
    """Return the counterexample that a node started or resumed (``event``) before its fault ended."""
    t = float(event["t"])
    summary = f"{node} was started again ({event.get('why')})" if claim == "down" else f"{node} resumed"
    text = f"{summary} at {t - index.start:.2f} s while '{occurrence.name}' should have been active"
    return Evidence(f"processes of {node}", expected=EXPECTED[claim], seen=text, at_s=t, agrees=False)


def _unverified_reason(claim: ProcessClaim, missing: list[str], already_exited: list[str]) -> str:
    """Describe the nodes whose fault was not reported, or else those that had exited before it."""
    if missing:
        return (
            f"the agent did not report that {names(missing)} {'was' if len(missing) == 1 else 'were'} {claim}"
        )
    return f"{names(already_exited)} had no process that could be {VERBS[claim]}" if already_exited else ""


def _unsampled_reason(unsampled: list[str]) -> str:
    return f"the processes of {names(unsampled)} were not sampled during the fault" if unsampled else ""


def _late_evidence(
    index: JournalIndex, node: str, claim: ProcessClaim, interval: Interval, event: LifeEvent | None
) -> Evidence | None:
    """Return evidence that the fault took effect too late, or None.

    Termination by a signal other than SIGKILL is exempt, because the program controls its shutdown time. Too
    late means more than ``LATE_S`` after the interval's start. ``event`` is the agent's report that the node
    was killed or paused; without one, there is no such evidence.
    """
    if event is None:
        return None
    status = index.model_timeline.state(float(event["t"])).get("status", {}).get(node) or {}
    delay_s = float(event["t"]) - interval.start
    initial = index.model_timeline.state(interval.start + TOLERANCE_S).get("status", {}).get(node) or {}
    may_exit_slowly = claim == "down" and (status or initial).get("signal", "kill") != "kill"
    if delay_s <= LATE_S or may_exit_slowly:
        return None
    text = f"{node} was {VERBS[claim]} only {delay_s:.2f} s after the fault began"
    return Evidence(
        f"processes of {node}",
        expected=f"{VERBS[claim]} at once",
        seen=text,
        at_s=float(event["t"]),
        agrees=False,
    )


def _check_samples(
    index: JournalIndex, occurrence: Occurrence, node: str, claim: ProcessClaim, start: float, end: float
) -> tuple[bool, tuple[float, str] | None]:
    """Check the sampled process states of a node that should be down or paused from ``start`` to ``end``.

    Return whether the node was sampled, and the (time, state) of the first sample that contradicts the claim,
    or None. A sample in any interval of the occurrence counts as having sampled the node, because a single
    interval of a flapping fault can be too short to be sampled.
    """
    samples: list[tuple[float, str]] = []
    until = max([end, *(inf if interval.end is None else interval.end for interval in occurrence.intervals)])
    for sample in index.process_samples(node, min(start, occurrence.start), until):
        # A sample close to the start or end of the fault could show either state, so it is not used.
        planned_before = index.model_timeline.status(sample.t - TOLERANCE_S, node)
        planned_after = index.model_timeline.status(sample.t + TOLERANCE_S, node)
        if planned_before == planned_after == claim:
            samples.append((sample.t, sample.state))
    contradiction = _first_contradiction(index, node, claim, samples, start, end)
    was_sampled = any(
        interval.start <= t and (interval.end is None or t <= interval.end)
        for interval in occurrence.intervals
        for t, _ in samples
    )
    return was_sampled, contradiction


def _first_contradiction(
    index: JournalIndex,
    node: str,
    claim: ProcessClaim,
    samples: list[tuple[float, str]],
    start: float,
    end: float,
) -> tuple[float, str] | None:
    """Return the first sample between ``start`` and ``end`` that contradicts the kill or pause, or None.

    ``samples`` are the node's (time, process state) pairs. The state "none" means that it had no process.
    """
    allowed_states = {"down": ("none",), "paused": ("none", "stopped")}[claim]
    for t, state in samples:
        if state in allowed_states and not _vanished(index, node, t, state, claim):
            continue  # the state is allowed, and is not due to an unreported exit of a paused node
        if not start + TOLERANCE_S <= t <= end - TOLERANCE_S:
            continue
        if claim == "paused" and state == "running" and _woken_by_tracer(index, node, t, samples):
            continue  # changing a paused node's clock wakes it briefly
        if _was_faulted_again(index, node, claim, t, samples, allowed_states):
            continue  # the agent immediately killed or paused this process too
        return t, state
    return None


def _woken_by_tracer(index: JournalIndex, node: str, t: float, samples: list[tuple[float, str]]) -> bool:
    """Check whether a paused node only appeared to run because its clock was being changed.

    Attaching or detaching ptrace wakes a stopped process inside the kernel, where it stops again as soon as
    it gets a CPU. Until then /proc shows it as running. The next sample, if any, must show it stopped.
    """
    clocks = [
        (state.get("clocks") or {}).get(node)
        for state in index.model_timeline.states(t - LATE_S, t + SAMPLE_DELAY_S)
    ]
    clock_changed = any(clock != clocks[0] for clock in clocks)
    if not clock_changed:
        return False
    later_states = (process_state for sampled_at, process_state in samples if sampled_at > t + TOLERANCE_S)
    return next(later_states, "stopped") == "stopped"


def _was_faulted_again(
    index: JournalIndex,
    node: str,
    claim: ProcessClaim,
    t: float,
    samples: list[tuple[float, str]],
    allowed: tuple[str, ...],
) -> bool:
    """Check whether a process running at ``t``, e.g. after a respawn, was faulted immediately.

    The agent must have reported it, and the next sample, if any, must agree. ``samples`` are the node's
    (time, process state) pairs, and ``allowed`` the states that agree with the fault.
    """
    report = _first_event(index, claim, node, t, t + REAPPLY_S)
    if report is None:
        return False
    next_state = next((state for sampled_at, state in samples if sampled_at > float(report["t"])), None)
    return next_state is None or next_state in allowed


def _vanished(index: JournalIndex, node: str, t: float, state: str, claim: ProcessClaim) -> bool:
    """Return whether a paused node lost its processes without any report of an exit or a kill.

    ``state`` is the node's process state in the sample at ``t``, and "none" means that it had no process.
    Such a sample contradicts a pause, unless a report explains it.
    """
    if claim != "paused" or state != "none":
        return False
    was_reported_gone = False
    for event in index.lifecycle_events:
        if event.get("node") == node and event["t"] <= t + TOLERANCE_S:
            if event["event"] in ("exited", "down"):
                was_reported_gone = True
            elif event["event"] == "started" and event["t"] <= t - LATE_S:  # sampling follows later
                was_reported_gone = False
    return not was_reported_gone


def _had_exited(index: JournalIndex, event: LifeEvent, claim: ProcessClaim) -> bool:
    """Return whether a node had already exited by itself when the agent tried to kill or pause it.

    The fault then proves nothing. ``event`` is the agent's report of the kill or pause. An exit that another
    fault caused, such as a restart, is expected and does not count.
    """
    affected_pids = event.get("gone" if claim == "down" else "pids")
    if affected_pids:
        return False
    earlier_events = [
        earlier
        for earlier in index.lifecycle_events
        if earlier.get("node") == event.get("node") and earlier["t"] <= event["t"]
    ]
    # The node's latest start or exit decides.
    for earlier in reversed(earlier_events):
        if earlier["event"] == "started":
            return False
        if earlier["event"] == "exited":
            return earlier.get("expected") is False
    return False


def _was_already_stopped(index: JournalIndex, node: str, claim: ProcessClaim, start: float) -> bool:
    """Check whether another fault had already put the node in this state or taken it down."""
    status = index.model_timeline.status(start - 0.01, node)
    return status == claim or status == "down"


def _premature_return(
    index: JournalIndex, node: str, claim: ProcessClaim, start: float, end: float
) -> LifeEvent | None:
    """Return the event with which a node ran again while it should still have been down or paused.

    The node stopped at ``start``, and the fault ended at ``end``. Return None if there is no such event.
    """
    kind = "started" if claim == "down" else "resumed"
    # Skip the first millisecond, so that only events after ``start`` count. An event just before ``end`` is
    # the regular heal.
    for event in _events(index, kind, node, start + 1e-3, end - TOLERANCE_S):
        t = float(event["t"])
        if claim == "down":
            # Tolerate a supervisor's respawn that the agent immediately killed and reported as down.
            if not _first_event(index, "down", node, t, t + TOLERANCE_S):
                return event
        # A paused node may be resumed when another fault takes it down.
        elif index.model_timeline.status(t, node) != "down":
            return event
    return None


def _verify_heal(
    index: JournalIndex, nodes: list[str], claim: ProcessClaim, start: float, end: float
) -> tuple[bool | None, float | None, str]:
    """Check that killed or paused nodes run again after a fault that lasted from ``start`` to ``end``.

    Return three values: whether they do (None if unknown), the time of the heal, and the problem or "".

    The agent must report that each node runs again, and the next sample, if any, must not contradict that. If
    another fault keeps a node down or paused, the node is due to run only when that fault ends.
    """
    due_times = {node: _due_to_run_at(index, node, end) for node in nodes}
    if not nodes or None in due_times.values():
        return None, None, "another fault keeps the targets down or paused"

    resumed: dict[str, float] = {}  # node → the time at which it ran again
    not_resumed: list[str] = []
    for node, due_at in due_times.items():
        reported_at = _resumed_at(index, node, claim, end, due=float(due_at or end))
        # An expired lease may have restored the node before it was due.
        resumed_at = reported_at or _restored_early(index, node, claim, start, due=due_at)
        if resumed_at is None:
            not_resumed.append(node)
        else:
            resumed[node] = resumed_at

    for node, t in resumed.items():
        if reason := _heal_contradiction(index, node, claim, start, t):
            return False, None, f"{node} was reported to run again, but {reason}"

    if not not_resumed:
        # Date the heal by the nodes that no other fault delayed, if there are any.
        undelayed_times = [t for node, t in resumed.items() if due_times[node] == end]
        return True, max(undelayed_times or resumed.values()), ""

    verb = "started again" if claim == "down" else "resumed"
    problem = f"{names(not_resumed)} {'was' if len(not_resumed) == 1 else 'were'} not {verb}"
    last_due_at = max(
        max(float(due_times[node] or end), index.processes.stop_end(node, -inf, end)) for node in not_resumed
    )
    # The final heal does not wait for a slow start command. The teardown does, and lists what it left behind.
    is_left_to_teardown = (
        claim == "down"
        and last_due_at >= index.healing - TOLERANCE_S
        and index.healed is not None
        and not index.left_behind
    )
    if is_left_to_teardown or index.observed_until - last_due_at < _HEAL_REPORT_S:
        return None, None, problem  # the run may have ended before the report
    return False, None, problem


def _heal_contradiction(index: JournalIndex, node: str, claim: ProcessClaim, start: float, t: float) -> str:
    """Describe how the next sample contradicts the agent's report that a node runs again; "" if it does not.

    The agent made the report at ``t``, and the fault began at ``start``. There is no contradiction without a
    later sample, or if another fault has stopped the node by the time of that sample.
    """
    sample = first_sample_after(index, node, t)
    if sample is None or index.model_timeline.status(sample.t, node) != "running":
        return ""
    if claim == "down":
        has_new_processes, finding = verify_new_processes(index, node, start, t)
        # A node may lack new processes because an old one survived the kill. That disproves the kill, but
        # not the heal. The heal has failed only if the node has no process at all.
        has_no_process = sample.state == "none"
        return finding if has_new_processes is False and has_no_process else ""
    return "its processes were still stopped" if sample.state == "stopped" else ""


def _due_to_run_at(index: JournalIndex, node: str, end: float) -> float | None:
    """Return the first time from ``end`` on at which the model has the node running, or None."""
    if index.model_timeline.status(end + TOLERANCE_S, node) == "running":
        return end
    later_changes = (change for change in index.model_timeline.changes if change.at > end + TOLERANCE_S)
    # A state's ``status`` lists only the nodes that are down or paused.
    return next((change.at for change in later_changes if node not in change.state.get("status", {})), None)


def _resumed_at(index: JournalIndex, node: str, claim: ProcessClaim, end: float, due: float) -> float | None:
    """Return when the agent first reported, from ``due`` on, that the node runs again; None if it never did.

    ``end`` is the end of this fault, and ``due`` the time from which no fault keeps the node stopped. An
    overlapping fault may end with a different event (``started`` or ``resumed``) than this fault.
    """
    # A killed node must be started, unless another fault delayed its return (``due`` is after ``end``).
    kinds: tuple[str, ...] = ("started",) if claim == "down" and due == end else ("started", "resumed")
    events = [_first_event(index, kind, node, due - TOLERANCE_S, index.last_t) for kind in kinds]
    return min((float(event["t"]) for event in events if event is not None), default=None)


def _restored_early(
    index: JournalIndex, node: str, claim: ProcessClaim, start: float, due: float | None
) -> float | None:
    """Return ``due`` if a killed or paused node was already running again at that time, otherwise None.

    ``start`` is the start of the fault, and ``due`` the time of its scheduled heal, or None without one.

    For example, a pause should end at 20 s, but the lease expires and the agent resumes the node at 15 s. No
    resumption is then reported at 20 s, yet the node counts as healed at that time.
    """
    if due is None:
        return None
    sample = first_sample_after(index, node, due)
    if sample is None or sample.state != "running":
        return None
    if claim == "paused":
        early_resumption = _first_event(index, "resumed", node, start, due)
        return due if early_resumption else None
    has_new_processes, _ = verify_new_processes(index, node, start, due)
    return due if has_new_processes else None


def _start_deadline(index: JournalIndex, node: str, due: float) -> float:
    """Return the time by which the start of a node that is ``due`` to start must be reported.

    If the node's container is being replaced, the allowed time counts from the end of the replacement.
    """
    replacements = [
        event for event in index.replacements if event["node"] == node and event["t"] >= due - TOLERANCE_S
    ]
    is_being_replaced = bool(replacements) and replacements[0]["t"] <= due + RESTART_S
    if is_being_replaced:
        replacement_ends = (event["t"] for event in replacements if event["done"])
        due = next(replacement_ends, due)
    # After the node's next fault, a start may be that fault's.
    return max(
        due + RESTART_S, min(due + BACK_OFF_S, index.healing, _next_command(index, node, due + LATE_S))
    )


def _next_command(index: JournalIndex, node: str, after: float) -> float:
    """Return when a fault next stops or starts a node; inf if none does."""
    own = (
        one
        for fault in index.occurrences.values()
        if fault.starts_processes
        for one in fault.intervals
        if node in _nodes(fault, one)
    )
    return min((t for one in own for t in (one.start, one.end or inf) if t > after), default=inf)


def _reported_start(
    index: JournalIndex, node: str, claim: ProcessClaim, interval: Interval
) -> LifeEvent | None:
    """Return the agent's report that a node was started or restarted in time, if there is one.

    The start is due when the fault's ``interval`` begins. For a restart, the agent must first report an exit
    within ``RESTART_S`` of the end of its stop, and the start is due from that exit on.
    """
    due = stopped = interval.start - TOLERANCE_S
    if claim == "restarted":
        stopped = max(interval.start, index.processes.stop_end(node, due, interval.start + LATE_S))
        exited = _first_event(index, "exited", node, due, stopped + RESTART_S)
        if not exited:
            return None
        due = float(exited["t"])
        revived = _first_event(index, "started", node, stopped, due - TOLERANCE_S)
        if revived and _next_command(index, node, float(revived["t"])) <= due + TOLERANCE_S:
            return None  # the node was down, and this exit is a later fault's
    return _first_event(index, "started", node, due, _start_deadline(index, node, max(due, stopped)))


def _verify_momentary(
    index: JournalIndex, occurrence: Occurrence, interval: Interval, claim: ProcessClaim
) -> ClaimResult:
    """Verify a restart or start: the agent reported it, and the samples show only new processes."""
    nodes = _nodes(occurrence, interval)
    start_times: list[float] = []
    missing: list[str] = []
    unverified_reasons: list[str] = []
    evidence: list[Evidence] = []
    for node in nodes:
        started = _reported_start(index, node, claim, interval)
        if started is None:
            missing.append(node)
            continue
        started_at = float(started["t"])
        start_times.append(started_at)
        agrees, finding = verify_new_processes(index, node, interval.start, started_at)
        if agrees is False:
            subject = f"sampled processes of {node}"
            expected = f"only processes started after '{occurrence.name}' began"
            evidence.append(Evidence(subject, expected, seen=finding, at_s=started_at, agrees=False))
        elif agrees is None:
            unverified_reasons.append(finding)
    disproved = bool(evidence)  # so far, the evidence consists only of counterexamples

    # If every start was reported and nothing contradicts it, add one entry for all nodes.
    if not missing and not disproved and nodes:
        evidence.append(
            Evidence(
                "processes",
                expected=f"are {claim}",
                seen=f"{names(nodes, most=6)} {claim}",
                at_s=max(start_times),
                agrees=None if unverified_reasons else True,
            )
        )

    if missing:
        reason, remedy = _explain_missing_starts(index, missing, claim, due=interval.start)
    else:
        reason = unverified_reasons[0] if unverified_reasons else ""
        remedy = ""
    verified = three_valued(disproved=disproved, unverified=bool(missing or unverified_reasons))
    last_start = max(start_times, default=None)
    # There is nothing to undo, so the heal is never reported as failed.
    return ClaimResult(
        effective=verified,
        healed=verified or None,
        effective_at=last_start,
        healed_at=last_start,
        evidence=tuple(evidence),
        why=reason,
        why_left=reason,
        remedy=remedy,
    )


def _verify_replacement(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    for node in _nodes(occurrence, interval):
        started = _reported_start(index, node, "restarted", interval)
        ends = (event["t"] for event in index.replacements if event["node"] == node and event["done"])
        # A pod runs before the driver reports that it has replaced it.
        if not (started and any(interval.start <= t <= started["t"] + RESTART_S for t in ends)):
            return ClaimResult(effective=None, healed=None, why=f"{node} was not seen to get a new container")
    return ClaimResult(effective=True, healed=True)


def _explain_missing_starts(
    index: JournalIndex, missing: list[str], claim: ProcessClaim, due: float
) -> tuple[str, str]:
    """Return a reason and a remedy (or "") for the nodes whose start or restart at ``due`` is unreported."""
    # A restart may be missing because it was due while the node's container was being replaced.
    if claim == "restarted" and (overlap_reason := early_restart(index, missing[0], due)):
        return overlap_reason, REMEDY
    verb = "was" if len(missing) == 1 else "were"
    return f"the agent did not report that {names(missing)} {verb} {claim}", ""


CLAIMS = (
    Claim("down", process_claim("down"), of=NodeStatus.key, lapses=("down",)),
    Claim("paused", process_claim("paused"), of=NodeStatus.key, lapses=("paused",)),
    Claim("restarted", process_claim("restarted"), at_once=True),
    Claim("replaced", _verify_replacement, at_once=True),
    Claim("started", process_claim("started"), at_once=True),
)
