"""Measurement of the nodes' own traffic, where a fault has no effect without it: single ports and twins."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from faults.conditions.ports import PortCut
from faults.model import LinkCondition
from runner.measurements.link_sampling import own_effect
from runner.measurements.measurement import Measurement, Phase, Schedule
from runner.plan.model import PlannedOccurrence
from runner.records.events.evidence import TrafficEvent
from runner.records.events.writing import emit

POLL_S = 0.5
AHEAD_S = 0.25


@dataclass
class _Search:
    """The search for the traffic of one fault occurrence."""

    occurrence: str
    links: Mapping[str, Any]
    """The links, in the format of the agent's ``cuts`` or ``port_cuts``."""
    required: frozenset[str]
    """The nodes that must all send; if empty, any node is enough."""
    senders: set[str] = field(default_factory=set)
    is_pending: bool = False
    """Whether a request to the hosts awaits its response."""
    is_over: bool = False
    """Whether the fault has ended, so that the next poll is the last."""
    is_done: bool = False
    """Whether polling has stopped."""
    has_error: bool = False


class TrafficMeasurement(Measurement):
    """Polls the hosts from the start of a fault until the traffic is found or the fault has ended."""

    def __init__(self, schedule: Schedule) -> None:
        super().__init__(schedule)
        self._searches: dict[str, _Search] = {}
        self._foreseen: dict[str, float] = {}
        self._connected_before: dict[str, Collection[str]] = {}

    def foresee(self, occurrence: PlannedOccurrence) -> None:
        """List the connections at a port just before it rejects, because that can end them for good."""
        is_new = self._foreseen.get(occurrence.name) != occurrence.start_s
        if is_new and {"rejected", "port_cut"} <= occurrence.fault.claims():
            self._foreseen[occurrence.name] = occurrence.start_s
            self._run.ahead(occurrence.start_s - AHEAD_S, partial(self._list_before, occurrence))

    def _list_before(self, occurrence: PlannedOccurrence) -> None:
        key = f"before {occurrence.name}"

        def received(reply: Mapping[str, Any]) -> None:
            self._connected_before[occurrence.name] = reply.get("senders", ())
            self._run.ask("traffic", lambda _: None, monitor=True, key=key, of=None)

        links = own_effect(occurrence, self._run.names, occurrence.start_s).describe().get(PortCut.key)
        self._run.ask("traffic", received, monitor=True, key=key, of=links)

    def forget(self, occurrences: Collection[str]) -> None:
        """Stop searching for the traffic of these fault occurrences."""
        for occurrence in occurrences:
            self._foreseen.pop(occurrence, None)
            self._connected_before.pop(occurrence, None)
        for occurrence in self._searches.keys() & set(occurrences):
            self._finish(self._searches.pop(occurrence))

    def begun(self, phase: Phase) -> None:
        """Update the searches for traffic after the active faults have changed; ``phase`` has just begun.

        Some faults, such as a blocked port, have an effect only if the nodes send traffic on certain links.
        Each of these gets a search, which polls the hosts for that traffic.
        """
        is_run_over = phase.healed
        active = {occurrence.name: occurrence for occurrence in phase.present if not is_run_over}
        for name, occurrence in active.items():
            links, required_senders = _links(phase, occurrence)
            if links:
                search = self._searches.setdefault(name, _Search(name, links, required_senders))
                search.links = links
        # The search of a fault that has ended polls one last time.
        phase_start_s = phase.change.at_s
        for name, search in self._searches.items():
            if name in active:
                fault_end_s = active[name].end_s
                search.is_over = fault_end_s is not None and fault_end_s <= phase_start_s
            else:
                search.is_over = True
            self._poll(search)

    def _poll(self, search: _Search) -> None:
        """Ask the hosts for the search's traffic, unless a request is pending or the search is done."""
        if search.is_pending or search.is_done:
            return
        search.is_pending = True
        is_last_poll = search.is_over  # the fault has ended
        callback = partial(self._received, search, is_last_poll)
        fields = {"key": search.occurrence, "of": search.links, "each": bool(search.required)}
        # A failed request counts as an empty reply.
        self._run.ask("traffic", callback, otherwise=partial(callback, {}), monitor=True, **fields)

    def _received(self, search: _Search, was_last: bool, reply: Mapping[str, Any]) -> None:
        """Journal new senders or a first error, then finish the search or schedule the next poll.

        ``reply`` lists the nodes that sent traffic on the search's links. ``was_last`` means that the request
        was sent after the fault had ended. The search also finishes once all required nodes have sent
        traffic, or any node if none is required.
        """
        search.is_pending = False
        new_senders = {
            *reply.get("senders", ()),
            *self._connected_before.pop(search.occurrence, ()),
        } - search.senders
        errors = reply.get("errors")
        search.senders |= new_senders
        if new_senders:
            emit(self._run.write, TrafficEvent, trial=search.occurrence, senders=sorted(new_senders))
        elif errors and not search.has_error:
            search.has_error = True
            emit(self._run.write, TrafficEvent, trial=search.occurrence, senders=[], problem=errors[0])
        has_found_traffic = bool(search.senders) and search.required <= search.senders
        if was_last or search.is_done or has_found_traffic:  # ``is_done``: it was stopped in the meantime
            self._finish(search)
        elif search.is_over:  # the fault ended while the request was pending, so poll a last time now
            self._poll(search)
        else:
            next_poll_s = self._run.timeline() + POLL_S
            self._run.look(next_poll_s, partial(self._poll, search))

    def _finish(self, search: _Search) -> None:
        """End a search, and tell the hosts to stop watching its links."""
        search.is_done = True
        self._run.ask("traffic", lambda _: None, monitor=True, key=search.occurrence, of=None)


def _links(phase: Phase, occurrence: PlannedOccurrence) -> tuple[Mapping[str, Any] | None, frozenset[str]]:
    """Return where to look for the traffic that a fault needs: (links, nodes that must all send).

    Twins have an effect only if every twin sends. A blocked port has an effect if any node sends to it, so
    its set of nodes is empty. Other faults need no traffic, and their links are None.
    """
    if required := occurrence.fault.required_traffic(occurrence.chosen):
        senders, receivers = required
        # In the format of a cut, [0, 1] selects the links from the first block of nodes to the second.
        return {"blocks": [senders, receivers], "cut": [[0, 1]]}, frozenset(senders)
    if "port_cut" in occurrence.fault.claims():
        return phase.state_of(occurrence).get(PortCut.key), frozenset()
    if ports := occurrence.fault.shaped_ports():
        effect = own_effect(occurrence, phase.change.model.nodes, phase.change.at_s)
        if links := effect.describe().get(LinkCondition.key):
            rows = [[i, j, list(ports)] for i, j, _ in links[LinkCondition.pairs]]
            return {"blocks": links["blocks"], "cut": rows}, frozenset()
    return None, frozenset()
