"""Measurement of the nodes' own traffic, where a fault has no effect without it: blocked ports and twins."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from faults.conditions.ports import PortCut
from runner.judge.claims.measurement import Measurement, Phase, Schedule
from runner.plan.model import PlannedOccurrence
from runner.records.events.evidence import TrafficEvent
from runner.records.events.writing import emit

POLL_S = 0.5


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

    def forget(self, occurrences: Collection[str]) -> None:
        """Stop searching for the traffic of these fault occurrences."""
        for occurrence in self._searches.keys() & set(occurrences):
            self._finish(self._searches.pop(occurrence))

    def begun(self, phase: Phase) -> None:
        """Start, update or end the search for traffic of each fault that has no effect without any.

        ``phase`` is the period that has just begun with a change of the active faults.
        """
        # Once the run is over and all faults are ``healed``, none is active.
        active = {occurrence.name: occurrence for occurrence in phase.present if not phase.healed}
        for name, occurrence in active.items():
            links, required = _links(phase, occurrence)
            if links:
                search = self._searches.setdefault(name, _Search(name, links, required))
                search.links = links
        # A search is over once its fault has ended or is no longer present. It then polls one last time.
        for name, search in self._searches.items():
            end_s = active[name].end_s if name in active else phase.change.at_s
            search.is_over = end_s is not None and end_s <= phase.change.at_s
            self._poll(search)

    def _poll(self, search: _Search) -> None:
        """Ask the hosts for the search's traffic, unless a request is pending or the search is done."""
        if search.is_pending or search.is_done:
            return
        search.is_pending = True
        is_last_poll = search.is_over  # the fault has ended
        callback = partial(self._received, search, is_last_poll)
        fields = {"key": search.occurrence, "of": search.links, "each": bool(search.required)}
        # ``eye`` addresses the monitor process. A failed request counts as an empty reply.
        self._run.ask("traffic", callback, otherwise=partial(callback, {}), eye=True, **fields)

    def _received(self, search: _Search, was_last: bool, reply: Mapping[str, Any]) -> None:
        """Journal new senders or a first error, then finish the search or schedule the next poll.

        ``reply`` lists the nodes that sent traffic on the search's links. ``was_last`` means that the request
        was sent after the fault had ended. The search also finishes once all required nodes have sent
        traffic, or any node if none is required.
        """
        search.is_pending = False
        new_senders = set(reply.get("senders", ())) - search.senders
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
        self._run.ask("traffic", lambda _: None, eye=True, key=search.occurrence, of=None)


def _links(phase: Phase, occurrence: PlannedOccurrence) -> tuple[Mapping[str, Any] | None, frozenset[str]]:
    """Return the links on which a fault needs traffic to have an effect, and the nodes that must all send.

    The links are None if the fault needs no traffic. For blocked ports, any sender is enough, so the set of
    nodes is empty.
    """
    if required := occurrence.fault.required_traffic(occurrence.chosen):
        senders, receivers = required
        # In the format of a cut, [0, 1] selects the links from the first block of nodes to the second.
        return {"blocks": [senders, receivers], "cut": [[0, 1]]}, frozenset(senders)
    if "port_cut" in occurrence.fault.claims():
        return phase.state_of(occurrence).get(PortCut.key), frozenset()
    return None, frozenset()
