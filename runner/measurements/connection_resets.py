"""The lists of connections that verify a reset."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import Any

from runner.measurements.measurement import SETTLE_S, Measurement, Schedule
from runner.plan.membership import event_of
from runner.plan.model import PlannedOccurrence
from runner.records.events import base
from runner.records.events.evidence import ResetCheckEvent
from runner.records.events.writing import emit

AHEAD_S = 0.25
"""The lead time with which connections are listed before a reset."""
Connection = tuple[str, str, str]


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

        ``cuts`` selects the node pairs.
        """
        if self._run.timeline() < at_s:
            self._list(cuts, partial(self._record_before_reset, occurrence, cuts, at_s))

    def _list(self, cuts: Mapping[str, Any], callback: Callable[[Mapping[str, Any]], None]) -> None:
        self._run.ask("streams", callback, monitor=True, of=cuts, inodes=True)

    def _record_before_reset(
        self, occurrence: str, cuts: Mapping[str, Any], at_s: float, reply: Mapping[str, Any]
    ) -> None:
        """Keep the connections from before the reset, and schedule a second listing after it.

        ``reply`` is the first listing, ``cuts`` selects the node pairs, and ``at_s`` is the timeline time of
        the reset.
        """
        callback = partial(self._journal_survivors, occurrence, reply, self._run.journalled(reply["at"]))
        self._run.ahead(at_s + SETTLE_S, partial(self._list, cuts, callback))

    def _journal_survivors(
        self, occurrence: str, earlier: Mapping[str, Any], since: float, reply: Mapping[str, Any]
    ) -> None:
        """Journal the connections that were listed both before and after the reset.

        ``earlier`` is the listing at the journal time ``since``. ``reply`` is the listing after the reset.
        """
        before = _connections(earlier["streams"])
        old_inodes = {(a, b, ports): inode for a, b, ports, inode in earlier.get("inodes", ())}
        replaced = _connections(
            row for row in reply.get("inodes", ()) if old_inodes.get((*row[:3],), row[3]) != row[3]
        )
        survivors = (before & _connections(reply["streams"])) - replaced
        emit(
            self._run.write,
            ResetCheckEvent,
            trial=occurrence,
            before=len(before),
            left=sorted({(a, b) for a, b, _ in survivors}),
            **base.since(since),
            to=self._run.journalled(reply["at"]),
        )


def _connections(streams: Iterable[Sequence[Any]]) -> set[Connection]:
    """Deduplicate streams into connections, identified by the sorted nodes and their ports.

    Each stream is (node, peer, "local port>remote port", bytes), and both ends of a connection may list it.
    """
    connections = set()
    for a, b, port_pair, _ in streams:
        local_port, _, remote_port = str(port_pair).partition(">")
        connections.add(
            (a, b, f"{local_port}>{remote_port}") if a <= b else (b, a, f"{remote_port}>{local_port}")
        )
    return connections
