"""Evidence of clock skew and its removal: per-process offsets compared with the model.

A clock must be within 5 ms of the configured skew.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from faults.model import ClockCondition
from runner.evidence.findings.share import names
from runner.records.events.evidence import ClockCheckEvent, ClockEvent
from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.claim import Claim
from runner.verification.result import TOLERANCE_S, ClaimResult, three_valued

TOLERANCE_NS = 5e6
AGE_S = 0.25
"""The assumed age of a measurement when reported. A drifting offset changes in this time."""
_BOUNDARY_MARGIN_S = 0.01
"""Moves a time to just before or just after the state change at a fault's start or end."""


class _Reading(NamedTuple):
    """One measurement of a process's clock offset."""

    t: float
    node: str
    pid: Any
    offset_ns: float | None
    """None if the fault does not cover the process."""
    error_ns: float | None = None
    reason: str = ""
    """Why the fault does not cover the process."""


def clock_claim(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Verify that a fault really skewed its targets' clocks during one interval, and then restored them.

    The measured clock offsets are compared with the configured ones. A single process with another offset
    disproves the fault. The fault is unverified if a target was not measured, or if the fault did not change
    any clock.
    """
    end = index.closed if interval.end is None else interval.end
    # ``interval.units`` limits the interval to some of the targets.
    nodes = [node for node in occurrence.targets if interval.units is None or node in interval.units]
    # So far, ``evidence`` has only the disagreements. ``confirmed_at`` has the nodes whose offset agreed.
    evidence, confirmed_at = _compare_offsets(index, nodes, interval.start, end)
    unmeasured = [node for node in nodes if node not in confirmed_at]
    if confirmed_at:
        # Once some node confirms the fault, excuse the nodes that were down and so had no clock to measure.
        unmeasured = [node for node in unmeasured if not _is_down(index, node, interval.start, end)]
    if confirmed_at and not evidence:
        evidence.append(_confirmation(nodes, confirmed_at))
    disproved = any(item.agrees is False for item in evidence)
    healed, healed_at, heal_problem = _verify_restoration(index, nodes, end)

    # Offsets that agree with the model prove nothing if the model has the same offsets without this fault.
    changed_no_clock = (
        bool(nodes)
        and not disproved
        and not any(_fault_changes_clock(index, node, interval.start, end) for node in nodes)
    )
    if changed_no_clock:
        reason = (
            f"the fault never changed a clock: the configured offset of {names(nodes)} is the same without it"
        )
        return ClaimResult(
            effective=None,
            healed=healed,
            healed_at=healed_at,
            evidence=tuple(evidence),
            why=reason,
            why_left=heal_problem,
        )
    return ClaimResult(
        effective=three_valued(disproved=disproved, unverified=bool(unmeasured) or not nodes),
        healed=healed,
        effective_at=max(confirmed_at.values(), default=None),
        healed_at=healed_at,
        evidence=tuple(evidence),
        why=f"the clock of {names(unmeasured)} was not measured" if unmeasured else "",
        why_left=heal_problem,
    )


def _confirmation(nodes: list[str], confirmed_at: dict[str, float]) -> Evidence:
    """Build the evidence that offsets were as configured. ``confirmed_at`` has each node's time of that."""
    confirmed_nodes = [node for node in nodes if node in confirmed_at]
    return Evidence(
        what="clock offsets of the processes",
        expected="offset as configured",
        seen=f"{names(confirmed_nodes, 6)}: offset as configured",
        at_s=max(confirmed_at.values()),
        agrees=True,
    )


def _compare_offsets(
    index: JournalIndex, nodes: list[str], start: float, end: float
) -> tuple[list[Evidence], dict[str, float]]:
    """Compare the clock offsets that were measured between two times with those of the fault model.

    Return the measurements that disagree, and for each node the time of the first one that agrees.
    """
    disagreements: list[Evidence] = []
    confirmed_at: dict[str, float] = {}
    for t, node, pid, offset, error_ns, reason in _measurements(index, start - TOLERANCE_S, end):
        if node not in nodes or index.model_timeline.status(t, node) == "down":
            continue
        allowed_offsets, drift_ns = _expected(index, node, t)
        if offset is None:
            text = f"{node}'s process {pid} is not affected by the clock skew: {reason or 'not covered'}"
        elif _is_expected(offset, allowed_offsets, max(TOLERANCE_NS, error_ns or 0.0) + drift_ns):
            confirmed_at.setdefault(node, t)
            continue
        else:
            text = (
                f"{node}'s process {pid} has a clock offset of {_seconds(offset)} at {t - index.start:.2f} s"
            )
        nominal_offset = _seconds(allowed_offsets[0])
        disagreements.append(
            Evidence(what=f"clock of {node}", expected=nominal_offset, seen=text, at_s=t, agrees=False)
        )
    return disagreements, confirmed_at


def _fault_changes_clock(index: JournalIndex, node: str, start: float, end: float) -> bool:
    """Return whether the fault that begins at ``start`` should make any difference to a node's clock.

    Compare the node's configured skew with and without the fault, from ``start`` to ``end``. For example,
    freezing a clock that another fault has already frozen makes no difference.
    """
    change = index.model_timeline.near(start)
    if change is None:
        return True  # The fault never started, which is reported separately.
    state_before = index.model_timeline.state(start - _BOUNDARY_MARGIN_S)
    before = state_before.get("clocks", {}).get(node) or {}
    after = change.state.get("clocks", {}).get(node) or {}
    return ClockCondition.read(after).differs(ClockCondition.read(before), start, end)


def _is_down(index: JournalIndex, node: str, start: float, end: float) -> bool:
    """Check whether the model has the node down for the whole interval."""
    return all(
        change.status().get(node) == "down"
        for change in index.model_timeline.between(start + _BOUNDARY_MARGIN_S, end - _BOUNDARY_MARGIN_S)
    )


def _is_expected(offset_ns: float, allowed_offsets: Sequence[float], tolerance_ns: float) -> bool:
    """Check whether a measured clock offset is within the tolerance of one of the allowed offsets."""
    return min(abs(offset_ns - allowed) for allowed in allowed_offsets) <= tolerance_ns


def _measurements(index: JournalIndex, start: float, end: float) -> Iterator[_Reading]:
    """Yield the clock offsets that agents reported or the runner measured from ``start`` to ``end``."""
    for event in index.clocks:
        t = float(event["t"])
        if event["event"] == "clock":  # an agent's report of a change
            # A report at the very end belongs to the heal.
            if start <= t <= end - _BOUNDARY_MARGIN_S:
                yield from _reported_offsets(event, t)
        elif start <= t <= end:
            yield from _measured_offsets(index, event, t)


def _reported_offsets(event: ClockEvent, t: float) -> Iterator[_Reading]:
    """Yield the offsets that an agent reported at ``t``, and a reading without an offset for each problem."""
    for pid, offset in event.get("offset_ns") or ():
        yield _Reading(t, event["node"], pid, offset_ns=offset)
    for problem in event.get("problems") or []:
        yield _Reading(t, event["node"], pid="", offset_ns=None, reason=str(problem))


def _measured_offsets(index: JournalIndex, event: ClockCheckEvent, t: float) -> Iterator[_Reading]:
    """Yield the offset of each process in a measurement that the runner completed at ``t``."""
    requested_at = float(event.get("asked", t))
    for node, processes in (event.get("nodes") or {}).items():
        states = index.model_timeline.states(requested_at, t)
        clock_faults = [state.get("clocks", {}).get(node) for state in states]
        if any(clock_fault != clock_faults[0] for clock_fault in clock_faults):
            continue  # The request spans a clock change, so the expected offset is ambiguous.
        for process in processes:
            is_covered_by_fault = process.get("covered", True)
            yield _Reading(
                t,
                node,
                pid=process.get("pid"),
                offset_ns=process.get("offset_ns") if is_covered_by_fault else None,
                error_ns=process.get("error_ns"),
                reason=str(process.get("why") or ""),
            )


def _expected(index: JournalIndex, node: str, t: float) -> tuple[list[float], float]:
    """Return the clock offsets that a node may show at ``t``, and an extra tolerance. Both are in ns.

    The first offset is the configured one. A strobe makes the clock jump back and forth, so it adds more
    possible offsets.

    The tolerance is for a clock that drifts or is frozen. A measurement can be ``AGE_S`` old when it is
    reported, and the offset keeps changing in that time.
    """
    clock_fields = index.model_timeline.state(t).get("clocks", {}).get(node)
    if not clock_fields:
        return [0.0], 0.0
    condition = ClockCondition.read(clock_fields)
    offsets = [condition.error_at(t) * 1e9]
    for _, amplitude_s, _ in condition.strobes:
        # Near a jump, the measurement may show the level before or after it, which is higher or lower.
        amplitude_ns = amplitude_s * 1e9
        offsets += [offset + jump for offset in offsets for jump in (amplitude_ns, -amplitude_ns)]
    if condition.frozen_since is not None:
        change_per_second = 1.0  # a frozen clock falls behind by one second each second
    else:
        change_per_second = sum(abs(ppm) for _, ppm in condition.drifts) * 1e-6
    return offsets, change_per_second * AGE_S * 1e9


def _verify_restoration(
    index: JournalIndex, nodes: list[str], end: float
) -> tuple[bool | None, float | None, str]:
    """Check that the clocks are correct after the fault's ``end``, or match the faults that remain active.

    Return (whether they are, time of restoration, problem). The first item is None if an agent did not
    report.
    """
    restored_at, problems = _reported_restorations(index, nodes, end)
    problems |= _remaining_skew(index, nodes, end + TOLERANCE_S)
    # A node without processes has no clock to restore.
    for node in nodes:
        has_outcome = node in restored_at or node in problems
        if not has_outcome and index.model_timeline.status(end + TOLERANCE_S, node) == "down":
            restored_at[node] = end
    if problems:
        node, problem = next(iter(problems.items()))
        return False, None, f"{node}: {problem}"
    unreported = [node for node in nodes if node not in restored_at]
    if unreported:
        return None, None, f"the agent did not report restoring the clock of {names(unreported)}"
    return True, max(restored_at.values(), default=end), ""


def _reported_restorations(
    index: JournalIndex, nodes: list[str], end: float
) -> tuple[dict[str, float], dict[str, str]]:
    """Read the agents' clock reports from the fault's ``end`` on, until each node's clock is restored.

    Return the time of restoration by node, and the last problem of each node that reported only failures.
    """
    restored_at: dict[str, float] = {}
    problems: dict[str, str] = {}
    for event in index.clocks:
        if event["event"] != "clock":  # a measurement by the runner
            continue
        t, node = float(event["t"]), event.get("node")
        if node not in nodes or t < end - _BOUNDARY_MARGIN_S or node in restored_at:
            continue
        if _shows_restoration(index, event, node, t):
            restored_at[node] = t
            problems.pop(node, None)
        else:
            problems[node] = "; ".join(map(str, event.get("problems") or ())) or "its clock was not restored"
    return restored_at, problems


def _shows_restoration(index: JournalIndex, report: ClockEvent, node: str, t: float) -> bool:
    """Check whether an agent's report at ``t`` shows a restored clock, or the skew of a remaining fault."""
    has_other_clock_fault = index.model_timeline.state(t).get("clocks", {}).get(node)
    if not has_other_clock_fault:
        return bool(report.get("restored"))
    allowed_offsets, drift_ns = _expected(index, node, t)
    return all(
        _is_expected(offset, allowed_offsets, TOLERANCE_NS + drift_ns)
        for _pid, offset in report.get("offset_ns") or ()
    )


def _remaining_skew(index: JournalIndex, nodes: list[str], since: float) -> dict[str, str]:
    """Describe, by node, any skew measured from ``since`` on while no clock fault was active.

    The agent's report that a clock was restored is not sufficient.
    """
    problems: dict[str, str] = {}
    for t, node, pid, offset_ns, error_ns, _ in _measurements(index, since, index.last_t):
        if node not in nodes or node in problems or offset_ns is None:
            continue
        if abs(offset_ns) > max(TOLERANCE_NS, error_ns or 0.0) and not _may_be_skewed(index, node, t):
            problems[node] = (
                f"process {pid} still had a clock offset of {_seconds(offset_ns)} at {t - index.start:.2f} s"
            )
    return problems


def _may_be_skewed(index: JournalIndex, node: str, t: float) -> bool:
    """Return whether a clock fault could still explain a skew that was measured at a node at ``t``.

    That is so if the node has a clock fault at ``t``, or had one so recently that the agent may not have
    removed it yet. For example, if a heal begins at 10 s and takes 2 s to apply, a skew at 11 s is no
    failure.
    """
    latest_index = index.model_timeline.index(t)
    started_changes = index.model_timeline.changes[: latest_index + 1]
    # Decide how far to look back for a clock fault. A change of the faults is applied from ``at`` to
    # ``done``, and sets the clocks last. So look back for at least as long as the latest change took.
    lookbacks_s = []
    if started_changes:
        latest = started_changes[-1]
        lookbacks_s.append(latest.done - latest.at)
    # An earlier, slow change may still be in progress at ``t``. Look back to its start too.
    lookbacks_s += [t - change.at for change in started_changes if change.done >= t]
    lookback_s = max(lookbacks_s, default=0.0)
    since = t - TOLERANCE_S - lookback_s
    return any(state.get("clocks", {}).get(node) for state in index.model_timeline.states(since, t))


def _seconds(ns: float) -> str:
    return f"{ns / 1e9:+.3f} s"


CLAIMS = (Claim("clock", clock_claim, of=ClockCondition.key, lapses=("clock",)),)
