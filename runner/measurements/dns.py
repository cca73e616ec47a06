"""The queries that verify a DNS failure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import Any

from faults.conditions.dns import DnsFailure
from runner.measurements.link_sampling import own_effect
from runner.measurements.measurement import (
    BEFORE_END_S,
    OPEN_PHASE_SAMPLE_S,
    SETTLE_S,
    Measurement,
    Phase,
    Schedule,
    future_activations,
)
from runner.plan.model import Plan, PlannedOccurrence
from runner.records.events.evidence import DnsCheckEvent
from runner.records.events.writing import emit

QUERY_TIMEOUT_S, MIN_QUERY_TIMEOUT_S = 1.5, 0.2
"""The normal and the minimum timeout of a DNS query."""
CONTROL = "control.seatrial.invalid"
"""A nonexistent name that no fault targets."""


class DnsMeasurement(Measurement):
    """DNS queries from the nodes: before a fault, at the start and end of a phase, and afterwards."""

    baseline_claim = "dns"

    def __init__(self, schedule: Schedule) -> None:
        super().__init__(schedule)
        self._blocked_hosts: dict[str, dict[str, frozenset[str]]] = {}
        """Blocked hostnames by node, for each occurrence that is active or awaits its heal check."""

    def unchecked_heals(self) -> Iterable[str]:
        """Return the fault occurrences whose heal has not been measured."""
        return self._blocked_hosts

    def forget(self, occurrences: Collection[str]) -> None:
        """Discard the state of these fault occurrences."""
        for occurrence in occurrences:
            self._blocked_hosts.pop(occurrence, None)

    def before(self, plan: Plan, occurrences: Sequence[PlannedOccurrence], room_s: float) -> None:
        """Query the hostnames that will be blocked, as a baseline.

        ``room_s`` is the time available for measuring before the next fault change. If it is too short for a
        query, there is no baseline.
        """
        if room_s > MIN_QUERY_TIMEOUT_S:
            for occurrence in occurrences:
                for t in future_activations(occurrence, self._run.timeline()):
                    for node, hosts in self._hosts_by_node(occurrence, t).items():
                        self._resolve(node, hosts, room_s)

    def begun(self, phase: Phase) -> None:
        """Schedule queries for the hostnames that are blocked or were just unblocked."""
        for occurrence in phase.plan.occurrences:
            if "dns" not in occurrence.fault.claims():
                continue
            is_active = phase.has(occurrence)
            if is_active:
                # Remember the hostnames, so that a later phase can query them to verify the heal.
                self._blocked_hosts[occurrence.name] = self._hosts_by_node(occurrence, phase.change.at_s)
            if phase.available_s > MIN_QUERY_TIMEOUT_S:  # the phase is long enough for a query
                self._schedule_queries(occurrence.name, phase, is_active=is_active)

    def _schedule_queries(self, occurrence: str, phase: Phase, *, is_active: bool) -> None:
        """Schedule the DNS queries that verify a fault occurrence, or its heal if it is no longer active.

        A phase is the time between two fault changes. The first query is sent once the change has settled. An
        active fault gets a second query near the end of the phase, if there is time for both, to show that
        the fault lasted.
        """
        first_query_s = phase.now_s + SETTLE_S
        if phase.until_s is None:  # the end of the phase is not known
            last_query_s = phase.now_s + OPEN_PHASE_SAMPLE_S
        else:
            last_query_s = phase.until_s - BEFORE_END_S - QUERY_TIMEOUT_S
        ended_occurrence = "" if is_active else occurrence
        for node, hosts in self._blocked_hosts.get(occurrence, {}).items():
            first_query = partial(self._resolve, node, hosts, phase.available_s, ended_occurrence)
            self._run.at(first_query_s, first_query)
            if is_active and last_query_s > first_query_s + QUERY_TIMEOUT_S:
                self._run.at(last_query_s, partial(self._resolve, node, hosts, QUERY_TIMEOUT_S))

    def _hosts_by_node(self, occurrence: PlannedOccurrence, t: float) -> dict[str, frozenset[str]]:
        """Return the hostnames that the occurrence blocks at each node at ``t``."""
        unresolved = own_effect(occurrence, self._run.names, t).on_nodes(DnsFailure)
        return {node: failure.hosts for node, failure in unresolved.items()}

    def _resolve(self, node: str, hosts: Iterable[str], available_s: float, ended: str = "") -> None:
        """Query hostnames from a node within ``available_s`` seconds.

        ``ended`` names the occurrence whose heal this verifies, if any.
        """
        self._blocked_hosts.pop(ended, None)
        queried = [*sorted(hosts), CONTROL]
        timeout = min(available_s, QUERY_TIMEOUT_S)
        callback = partial(self._journal_responses, node, self._run.now())
        self._run.ask("resolve", callback, monitor=True, node=node, hosts=queried, timeout=timeout)

    def _journal_responses(self, node: str, asked_at: float, reply: Mapping[str, Any]) -> None:
        emit(self._run.write, DnsCheckEvent, node=node, hosts=reply, asked=asked_at)
