"""Evidence for storage faults, from the agent's ``storage`` events.

Every target needs one. With ``verified: false``, the fault did not take effect. With ``null``, it stays
unverified.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from math import inf

from faults.conditions.syscalls import SyscallRules
from faults.model import NodeStatus
from runner.records.events.nodes import StorageEvent
from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.claim import Claim
from runner.verification.process_status import process_claim
from runner.verification.result import ClaimResult, all_healed, as_commanded, three_valued

_WHILE_DOWN = {
    "power_loss": "only synced data survives",
    "backup": "the data is copied",
    "restore": "the data is rolled back",
    "truncate": "a file is truncated",
    "flip": "bits are flipped",
}
"""Disk operation → its expected effect."""

TRIGGER_ADVICE = "; check the pattern and 'nth', or lengthen the step"


def _targets(occurrence: Occurrence, interval: Interval) -> list[str]:
    return [node for node in occurrence.targets if interval.units is None or node in interval.units]


def _events(index: JournalIndex, kind: str, node: str, start: float, end: float) -> list[StorageEvent]:
    """Return the node's storage events of one kind in the time range."""
    return [
        event
        for event in index.storage
        if (event["what"], event["node"]) == (kind, node) and start <= event["t"] <= end
    ]


def _result(by_node: Mapping[str, Sequence[StorageEvent]], expected: str, absent: str) -> ClaimResult:
    """Require at least one event from each node, and that all events are verified.

    ``expected`` describes the fault's effect, and ``absent`` is the reason to give for a node without events.
    An event's ``verified`` is True, False (which disproves the effect) or None (which leaves it unverified).
    The result says nothing about the heal.
    """
    evidence = tuple(
        Evidence(f"disk of {node}", expected, event["why"], float(event["t"]), event["verified"])
        for node, events in by_node.items()
        for event in events
    )
    unverified_reasons = [f"disk of {node}: {absent}" for node, events in by_node.items() if not events]
    unverified_reasons += [f"{item.what}: {item.seen}" for item in evidence if item.agrees is None]
    disproved = any(item.agrees is False for item in evidence)
    effective = three_valued(disproved=disproved, unverified=bool(unverified_reasons))
    return ClaimResult(
        effective, healed=None, evidence=evidence, why=unverified_reasons[0] if unverified_reasons else ""
    )


def _lifecycle_times(index: JournalIndex, kind: str, node: str) -> list[float]:
    """Return the times of the node's lifecycle events of one kind, such as ``started``."""
    return [
        float(event["t"])
        for event in index.lifecycle_events
        if event["event"] == kind and event["node"] == node
    ]


def _starts_around(index: JournalIndex, node: str, interval: Interval) -> tuple[float, float]:
    """Return when a node last started before a fault stopped it, and when it started again.

    For example, if a node starts at 0 s and a fault keeps it down from 10 to 20 s, the result is about (0,
    20). A start that does not exist is -inf or inf. The starts are split at the middle of the fault, so it
    does not matter if the restart is a little early or late.
    """
    start_times = _lifecycle_times(index, "started", node)
    fault_end = index.closed if interval.end is None else interval.end  # ``closed`` ends the observation
    fault_midpoint = (interval.start + fault_end) / 2
    previous_start = max((t for t in start_times if t < fault_midpoint), default=-inf)
    next_start = min((t for t in start_times if t >= fault_midpoint), default=inf)
    return previous_start, next_start


def _prove_operation(
    kind: str, index: JournalIndex, occurrence: Occurrence, interval: Interval
) -> ClaimResult:
    """Verify that a disk operation, such as a truncation, was carried out on every target.

    The agent does the operation while the node is down, so its report must lie between two starts of the
    node. There is nothing to undo, so the result always counts as healed. The ``down`` claim verifies the
    restart.
    """
    events_by_node: dict[str, list[StorageEvent]] = {}
    for node in _targets(occurrence, interval):
        previous_start, next_start = _starts_around(index, node, interval)
        events_by_node[node] = _events(index, kind, node, previous_start, next_start)
    result = _result(events_by_node, expected=_WHILE_DOWN[kind], absent="the agent reported no outcome")
    return replace(result, healed=True)


def _hits_and_removal(
    index: JournalIndex, kind: str, node: str, interval: Interval
) -> tuple[list[StorageEvent], StorageEvent | None]:
    """Return the events that a system call fault caused at one node, as (hits, removal).

    The fault installs a rule that intercepts some of the node's system calls. Each *hit* is an event of this
    ``kind``, which reports an affected call. The *removal* is the event that reports the end of the rule, or
    None if there is none.
    """
    installation = index.model_timeline.near(interval.start)  # the network change that installed the rule
    installed_at = installation.done if installation else interval.start
    removals = _events(index, f"{kind}_end", node, installed_at, inf)
    removal = removals[0] if removals else None
    # A call can already be affected while the change is still being applied.
    hits_from = installation.at if installation else installed_at
    hits_until = removal["t"] if removal else inf
    return _events(index, kind, node, hits_from, hits_until), removal


def _prove_rule(kind: str, index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Verify a fault that intercepts system calls, such as a failing ``fsync``.

    The fault was effective if it affected a call on every target. The storage events of this ``kind`` report
    such calls, the *hits*. The fault was healed if every target also reported the removal of its rule.
    """
    events_by_node = {
        node: _hits_and_removal(index, kind, node, interval) for node in _targets(occurrence, interval)
    }
    # For a target without hits, the event of the rule's removal gives the reason.
    miss_reason = next(
        (removal["why"] for hits, removal in events_by_node.values() if removal and not hits),
        "no call was reported",
    )
    absent = f"the fault was not triggered ({miss_reason}){TRIGGER_ADVICE}"
    hits_by_node = {node: hits for node, (hits, _) in events_by_node.items()}
    result = _result(hits_by_node, expected="the fault is triggered", absent=absent)
    removal_times = [float(removal["t"]) for _, removal in events_by_node.values() if removal]
    is_removed_everywhere = len(removal_times) == len(events_by_node)
    result = replace(result, healed=True if is_removed_everywhere else None)
    # Add the times at which the agents applied and removed the fault. An open-ended fault lasts until
    # observation ends.
    end = index.closed if interval.end is None else interval.end
    return as_commanded(index, interval, end, result)


def _crashes(
    index: JournalIndex, occurrence: Occurrence, interval: Interval
) -> Iterator[tuple[str, float, float]]:
    """Yield each crashed target, the time of its crash, and that of its next start (inf if none)."""
    for node in _targets(occurrence, interval):
        hits, _ = _hits_and_removal(index, "crash_point", node, interval)
        for event in hits:
            starts = (t for t in _lifecycle_times(index, "started", node) if t > event["t"])
            yield node, float(event["t"]), min(starts, default=inf)


def crash_times(index: JournalIndex, occurrence: Occurrence) -> list[float]:
    """Return when the targets of a crash point reached it; nothing for any other fault."""
    intervals = (
        occurrence.intervals if occurrence.claims & {"crash_point", "log_crash", "crash_pause"} else ()
    )
    return [t for interval in intervals for _, t, _ in _crashes(index, occurrence, interval)]


def last_crash_restart(index: JournalIndex, occurrence: Occurrence) -> float:
    """Return when the last target of a crash point ran again; inf for a pause, or until all have crashed."""
    if not occurrence.restarts_at_crash_point:
        return inf
    crashes = [crash for interval in occurrence.intervals for crash in _crashes(index, occurrence, interval)]
    if {node for node, _, _ in crashes} < set(occurrence.targets):
        return inf
    return max((restarted_at for _, _, restarted_at in crashes), default=inf)


def _prove_crash(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Verify that every target reached the crash point and, unless it pauses, exited and was restarted."""
    result = _prove_rule("crash_point", index, occurrence, interval)
    if "crash_pause" in occurrence.claims:
        return result
    for node, crashed_at, restarted_at in _crashes(index, occurrence, interval):
        if result.effective and not _has_exited(index, node, crashed_at, restarted_at):
            result = replace(result, effective=None, why=f"{node} was not seen to exit at its crash point")
        if restarted_at == inf:
            result = replace(result, healed=None, why_left=f"{node} was not restarted after its crash")
        elif result.healed_at is not None:  # the fault is healed only once every target runs again
            result = replace(result, healed_at=max(result.healed_at, restarted_at))
    return result


def _has_exited(index: JournalIndex, node: str, start: float, end: float) -> bool:
    """Return whether the node was seen to exit in the time range."""
    return any(start <= t <= end for t in _lifecycle_times(index, "exited", node))


def _prove_crash_power_loss(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Verify that every crash was followed by a power loss."""
    events = {
        node: _events(index, "power_loss", node, crashed_at, restarted_at)
        for node, crashed_at, restarted_at in _crashes(index, occurrence, interval)
    }
    return replace(_result(events, _WHILE_DOWN["power_loss"], "the agent reported no outcome"), healed=True)


def _prove_crash_pause(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Verify that each target that reached its crash point was paused from then on, and later resumed."""
    verify_pause = process_claim("paused")
    results = [
        # Narrow the interval to this one node, and to the time from its crash point on.
        verify_pause(index, occurrence, replace(interval, start=crashed_at, units=frozenset({node})))
        for node, crashed_at, _ in _crashes(index, occurrence, interval)
    ]
    if not results:  # no target reached the crash point: report why
        return _prove_rule("crash_point", index, occurrence, interval)
    # Combine the nodes' results. The worst one decides whether the fault was effective.
    rank: dict[bool | None, int] = {False: 0, None: 1, True: 2}  # disproved, unverified, confirmed
    worst = min(results, key=lambda result: rank[result.effective])
    healed, heal_problem = all_healed([(result.healed, result.why_left) for result in results])
    return replace(
        worst,
        evidence=tuple(item for result in results for item in result.evidence),
        healed=healed,
        healed_at=max(result.healed_at or -inf for result in results) if healed else None,
        why_left=heal_problem,
    )


CLAIMS = (
    *(Claim(what, partial(_prove_operation, what), NodeStatus.key) for what in _WHILE_DOWN),
    Claim("fsync", partial(_prove_rule, "fsync"), SyscallRules.key),
    Claim("crash_point", _prove_crash, SyscallRules.key),
    Claim("log_crash", _prove_crash, SyscallRules.key),
    Claim("crash_power_loss", _prove_crash_power_loss, SyscallRules.key),
    Claim("crash_pause", _prove_crash_pause, SyscallRules.key, lapses=("paused",)),
)
