"""Evidence of connection resets: the agents' counts, and that the old connections are gone."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from functools import partial
from typing import Any

from runner.judge.claims.claim import Claim
from runner.judge.claims.measurement import SETTLE_S, Measurement, Schedule
from runner.judge.claims.result import TOLERANCE_S, ClaimResult
from runner.judge.findings.share import names
from runner.judge.state.index import JournalIndex
from runner.judge.state.occurrences import Interval, Occurrence
from runner.plan.membership import event_of
from runner.plan.model import PlannedOccurrence
from runner.records.events import base
from runner.records.events.evidence import ResetCheckEvent, ResetEvent
from runner.records.events.writing import emit
from runner.records.verdict import Evidence

AHEAD_S = 0.25
"""The lead time with which connections are listed before a reset."""
WITHIN_S = 2.0
"""The maximum delay between a reset's scheduled time and its report."""

Connection = tuple[str, str, str]


def reset_claim(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Verify that one reset destroyed the connections between its nodes.

    There are two sources. The agents report how many connections they destroyed and how many are left.
    Independently, the runner lists the connections before and after the reset. A survivor in either source
    disproves the reset. To confirm it, both sources must have seen connections.
    """
    resets = _reported_resets(index, occurrence, interval.start)
    checks = _survivor_checks(index, occurrence, interval.start)
    if not resets:
        return ClaimResult(
            effective=None, healed=None, why="the agent did not report resetting any connections"
        )
    reset_at = float(resets[-1]["t"])
    destroyed_count = sum(int(event.get("destroyed") or 0) for event in resets)
    remaining_count = sum(int(event.get("left") or 0) for event in resets)
    survivors = [f"{a}–{b}" for event in checks for a, b in event.get("left", ())]
    count_before = sum(int(event.get("before") or 0) for event in checks)

    summary = f"{destroyed_count} destroyed"
    if remaining_count:
        summary += f", {remaining_count} left"
    had_connections = bool(destroyed_count or remaining_count)
    all_destroyed = (remaining_count == 0) if had_connections else None
    evidence = [Evidence("connections", "none left", summary, reset_at, all_destroyed)]
    if checks:
        evidence.append(_survivor_evidence(count_before, survivors, reset_at))

    unproved = partial(ClaimResult, healed=None, effective_at=reset_at, evidence=tuple(evidence))
    if remaining_count or survivors:
        return unproved(effective=False, why=f"connections survived the reset: {summary}")
    if not destroyed_count:
        return unproved(effective=None, why="there was no connection to reset")
    if not count_before:
        reason = (
            "no connection was observed before the reset" if checks else "the connections were not sampled"
        )
        return unproved(effective=None, why=reason)
    # A reset is instantaneous, so it is healed as soon as it takes effect.
    return ClaimResult(
        effective=True, healed=True, effective_at=reset_at, healed_at=reset_at, evidence=tuple(evidence)
    )


def _reported_resets(index: JournalIndex, occurrence: Occurrence, scheduled_at: float) -> list[ResetEvent]:
    """Return the agents' reports of the fault occurrence's reset that was due at ``scheduled_at``."""
    resets = (other for other in index.occurrences.values() if "reset" in other.claims)
    later = (
        one.start for other in resets for one in other.intervals if one.start > scheduled_at + TOLERANCE_S
    )
    since, until = scheduled_at - TOLERANCE_S, min([scheduled_at + WITHIN_S, *later])
    return [
        event
        for event in index.resets
        if event["event"] == "reset"
        and since <= float(event["t"]) <= until
        and _concerns(event.get("pairs"), occurrence)
    ]


def _survivor_checks(
    index: JournalIndex, occurrence: Occurrence, scheduled_at: float
) -> list[ResetCheckEvent]:
    """Return the runner's comparisons of the connections before and after the reset at ``scheduled_at``."""
    checks = [
        event
        for event in index.resets
        if event["event"] == "reset_check" and event.get("trial") == occurrence.name
    ]
    # An occurrence can have several resets. Keep the checks whose second listing (``to``) is near this one.
    return [event for event in checks if abs(float(event["to"]) - scheduled_at) < WITHIN_S + TOLERANCE_S]


def _survivor_evidence(count_before: int, survivors: list[str], reset_at: float) -> Evidence:
    """Describe which of the ``count_before`` connections from before a reset survived it."""
    if survivors:
        seen = f"of {count_before} earlier connections, {names(survivors, 5)} survived"
    else:
        seen = f"none of {count_before} earlier connections survived"
    return Evidence(
        what="connections before and after the reset",
        expected="none survives",
        seen=seen,
        at_s=reset_at,
        agrees=not survivors,
    )


def _concerns(pairs: object, occurrence: Occurrence) -> bool:
    """Check whether a reset concerns the fault occurrence's nodes. A reset without pairs matches all."""
    if not isinstance(pairs, list) or not pairs:
        return True
    return any({str(a), str(b)} <= occurrence.involved_nodes for a, b in pairs)


class ResetMeasurement(Measurement):
    """Measurement of the connections that exist shortly before and after a reset."""

    def __init__(self, schedule: Schedule) -> None:
        super().__init__(schedule)
        self._scheduled: set[tuple[str, float]] = set()

    def forget(self, occurrences: Collection[str]) -> None:
        """Discard the state of these fault occurrences."""
        self._scheduled = {(name, at) for name, at in self._scheduled if name not in occurrences}

    def foresee(self, occurrence: PlannedOccurrence) -> None:
        """Schedule a listing of the connections ``AHEAD_S`` before each reset of the fault occurrence.

        Each span of the occurrence is one reset. Resets that are already scheduled are skipped.
        """
        if "reset" not in occurrence.fault.claims():
            return
        for span in occurrence.spans:
            event = event_of(occurrence, span)
            key = (occurrence.name, span.start_s)
            if key not in self._scheduled and event is not None and "pairs" in event:
                self._scheduled.add(key)
                # The reset names its node pairs as groups of nodes (``blocks``) and pairs of those groups.
                # Convert them to the format of a partition, in which the listing request takes them.
                cuts = {"blocks": event["pairs"]["blocks"], "cut": event["pairs"]["pairs"]}
                measure = partial(self._list_before_reset, occurrence.name, cuts, span.start_s)
                self._run.ahead(span.start_s - AHEAD_S, measure)

    def _list_before_reset(self, occurrence: str, cuts: Mapping[str, Any], at_s: float) -> None:
        """Request the list of connections, unless the reset at ``at_s`` has already begun.

        ``cuts`` selects the node pairs. ``eye`` addresses the agent's monitor process.
        """
        if self._run.timeline() < at_s:
            self._run.ask(
                "streams", partial(self._record_before_reset, occurrence, cuts, at_s), eye=True, of=cuts
            )

    def _record_before_reset(
        self, occurrence: str, cuts: Mapping[str, Any], at_s: float, reply: Mapping[str, Any]
    ) -> None:
        """Keep the connections from before the reset, and schedule a second listing after it.

        ``reply`` is the first listing, ``cuts`` selects the node pairs, and ``at_s`` is the timeline time of
        the reset. ``eye`` addresses the agent's monitor process.
        """
        before = _connections(reply)
        listed_at = self._run.journalled(reply["at"])  # on the run clock
        callback = partial(self._journal_survivors, occurrence, before, listed_at)
        self._run.ahead(at_s + SETTLE_S, lambda: self._run.ask("streams", callback, eye=True, of=cuts))

    def _journal_survivors(
        self, occurrence: str, before: set[Connection], since: float, reply: Mapping[str, Any]
    ) -> None:
        """Journal the connections that were listed both before and after the reset.

        ``before`` was listed at the journal time ``since``. ``reply`` is the listing after the reset.
        """
        survivors = before & _connections(reply)
        emit(
            self._run.write,
            ResetCheckEvent,
            trial=occurrence,
            before=len(before),
            left=sorted({(a, b) for a, b, _ in survivors}),
            **base.since(since),
            to=self._run.journalled(reply["at"]),
        )


def _connections(reply: Mapping[str, Any]) -> set[Connection]:
    """Deduplicate streams into connections, identified by the sorted nodes and their ports.

    Each stream is (node, peer, "local port>remote port", bytes), and both ends of a connection may list it.
    """
    connections = set()
    for a, b, port_pair, _ in reply["streams"]:
        local_port, _, remote_port = str(port_pair).partition(">")
        connections.add(
            (a, b, f"{local_port}>{remote_port}") if a <= b else (b, a, f"{remote_port}>{local_port}")
        )
    return connections


CLAIMS = (Claim("reset", reset_claim, at_once=True, measure=ResetMeasurement),)
