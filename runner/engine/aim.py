"""Polls the facts by which a step selects its targets, just before its fault strikes and just after.

A sample may be a whole polling interval old, and a stopped target cannot report that it had lost its role.
So the poll after the strike looks for another node that has taken the role over.
``runner.verification.aim`` judges the result.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from copy import copy
from dataclasses import dataclass
from math import inf
from random import Random
from typing import Any, Protocol

from faults.fields import Bound, Targets
from faults.node_pool import ChoiceError, Pool
from faults.select import filter_by_bound
from runner.engine.interfaces import EventLoop
from runner.engine.observe.fact_poll import Poll, poll_facts
from runner.engine.observe.polling import Observation
from runner.engine.scheduler import Scheduler
from runner.judge.live.live_judge import LiveJudge
from runner.networks.agents.link import LinkError
from runner.plan.model import Plan, PlannedOccurrence
from runner.records.events.evidence import AimEvent
from runner.records.events.writing import emit
from runner.scenario.model import Step

RECHECK_S = 0.01
"""The delay of the first poll after a strike that the agents have not reported yet. It then doubles."""
MIN_TIMEOUT_S = 0.1
"""The polls after a strike wait this long, or three times as long as the one before it took."""
LOG_DELAY_S = 0.1
"""How long a line that was logged before the strike may take to arrive."""
_STOPPING = frozenset({"down", "paused", "restarted"})
"""The claims of the faults whose targets cannot report on the time of the strike."""

Facts = Mapping[str, Mapping[str, Any]]


class AimContext(EventLoop, Protocol):
    """The parts of a run that aiming uses."""

    observation: Observation
    scheduler: Scheduler
    watch: LiveJudge


@dataclass(frozen=True)
class Sighting:
    """The facts of the running nodes, and the poll that has refreshed those that a step selects by."""

    facts: Facts
    poll: Poll


@dataclass
class _Strike:
    """A role that a fault was aimed at, until a poll shows whether its holders still had it."""

    event: AimEvent
    bound: Bound
    start_s: float
    polled: set[str]
    matched: set[str]
    timeout_s: float
    delay_s: float
    due_s: float


class Aim:
    """Times that end in ``_s`` are on the timeline."""

    def __init__(self, live: AimContext) -> None:
        self._live = live
        self._strikes: list[_Strike] = []

    @property
    def due_s(self) -> float:
        """When ``recheck`` next has a poll to make."""
        has_begun_s = self._live.scheduler.begun_until if self._strikes else -inf
        return min(
            (one.start_s + one.delay_s if one.start_s <= has_begun_s else one.due_s for one in self._strikes),
            default=inf,
        )

    def has_matches(self, step: Step) -> bool:
        """Return whether some node matches each ``where`` of a step in the latest sample."""
        facts, plan = self._live.watch.facts(), self._live.scheduler.plan
        return all(_matching(one.where, facts, plan) for one in step.fault.aims() if one.where)

    def sight(self, step: Step) -> Sighting:
        """Poll the honest running nodes for the facts in a step's ``where``. Raises LinkError."""
        latest, running = self._live.watch.facts(), self._live.scheduler.model.running()
        facts = {node: latest[node] for node in running if node in latest}
        names = {selector.where.fact for selector in step.fault.aims() if selector.where}
        snapshot = self._live.watch.history.snapshot
        honest = facts.keys() - (snapshot.byzantine if snapshot else ())
        poll = poll_facts(self._live, names, honest)
        if poll.timed_out:  # the other responses have aged meanwhile
            facts = {node: own for node, own in facts.items() if node not in poll.timed_out}
            poll = poll_facts(self._live, names, honest - poll.timed_out)
        return Sighting(_refreshed(facts, poll), poll)

    def follow(self, occurrence: PlannedOccurrence, sighting: Sighting, plan: Plan) -> None:
        """Journal which targets were selected by a fact, and have the roles among those polled again."""
        fault, chosen, poll = occurrence.fault, occurrence.chosen, sighting.poll
        involved = {*chosen.targets, *(node for side in chosen.sides.values() for node in side)}
        # A node that is asked to stop or to act may hand its role over at once.
        may_hand_over = fault.stops_gracefully() or fault.beside
        for selector in fault.aims():
            assert selector.where is not None
            matched = _matching(selector.where, sighting.facts, plan)
            is_own = isinstance(fault, Targets) and selector is fault
            targets = sorted(matched.intersection(chosen.targets if is_own else involved))
            is_rechecked = not may_hand_over and _is_role(selector.where, poll)
            event: AimEvent = {
                "trial": occurrence.name,
                "where": str(selector.where),
                "nodes": targets,
                "confirmed": poll.ended if selector.where.fact in poll.names else self._sampled_at(),
                "is_rechecked": is_rechecked,
            }
            emit(self._live.write, AimEvent, **event)
            if is_rechecked:
                stopped = chosen.targets if fault.claims() & _STOPPING else ()
                timeout_s = max(MIN_TIMEOUT_S, 3 * (poll.ended - poll.began))
                start_s, delay_s = occurrence.start_s, LOG_DELAY_S * poll.reads_logs
                polled, due_s = poll.facts.keys() - stopped, start_s + max(RECHECK_S, delay_s)
                self._strikes.append(
                    _Strike(event, selector.where, start_s, polled, matched, timeout_s, delay_s, due_s)
                )

    def recheck(self) -> None:
        """Poll the roles of the faults that are striking, and journal the results."""
        if self._live.clock.timeline() >= self.due_s:
            self._strikes = [strike for strike in self._strikes if not self._is_decided(strike)]

    def _is_decided(self, strike: _Strike) -> bool:
        """Poll a role again. A slow fault is reported only when complete, so the polls do not await that."""
        live, now_s = self._live, self._live.clock.timeline()
        if now_s < strike.start_s + strike.delay_s:
            return False
        has_begun = strike.start_s <= live.scheduler.begun_until
        strike.due_s = now_s + max(RECHECK_S, now_s - strike.start_s)
        running = strike.polled.intersection(live.scheduler.model.running())
        try:
            poll = poll_facts(live, {strike.bound.fact}, running, timeout_s=strike.timeout_s)
        except LinkError:
            return True  # the fault stays unverified
        matched = _matching(strike.bound, _refreshed(live.watch.facts(), poll), live.scheduler.plan)
        if changed := sorted(_changes(strike, poll.facts, matched)):
            strike.event["changed"] = changed
        else:
            strike.event["confirmed"] = poll.began
        if changed or has_begun:
            emit(live.write, AimEvent, **strike.event)
        return bool(changed) or has_begun

    def _sampled_at(self) -> float:
        snapshot = self._live.watch.history.snapshot
        return snapshot.t if snapshot else 0.0


def _changes(strike: _Strike, responded: Collection[str], matched: set[str]) -> Iterator[str]:
    """Yield the targets that have lost a role and, if a target cannot tell, the nodes that have gained it."""
    targets = strike.event["nodes"]
    yield from (node for node in targets if node in responded and node not in matched)
    if any(node not in responded for node in targets):
        yield from (node for node in matched - strike.matched if node in responded)


def _is_role(bound: Bound, poll: Poll) -> bool:
    """Return whether a match can pass from one node to another, unlike a threshold that all may cross."""
    is_flag = all(own.get(bound.fact) in (0, 1, None) for own in poll.facts.values())
    return bound.fact in poll.names and (bound.op in (None, "==", "!=") or is_flag)


def _refreshed(facts: Facts, poll: Poll) -> Facts:
    """Return the nodes' facts with the values of a poll. A fact that the poll did not bring is dropped."""
    refreshed = {}
    for node, own in facts.items():
        values: Any = copy(own)  # which keeps its baselines
        for name in poll.names:
            values.pop(name, None)
        values.update(poll.facts.get(node, {}))
        refreshed[node] = values
    return refreshed


def _matching(bound: Bound, facts: Facts, plan: Plan) -> set[str]:
    pool = Pool(plan.nodes, Random(0), facts=facts, units=plan.scenario.network.units)
    try:
        return {node.name for node in filter_by_bound(bound, plan.nodes, pool)}
    except ChoiceError:
        return set()
