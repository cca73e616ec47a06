"""Orderings: pairs of consecutive faults, each with its class and the role of its victim. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import pairwise, product

from runner.campaigns.explore.pace import claimed_leaders
from runner.campaigns.explore.search_space import GeneratedStep, Schedule, SearchSpace
from runner.judge.live.early_result import is_proved
from runner.judge.live.live_judge import LiveJudge
from runner.records.verdict import FaultVerdict
from runner.scenario.model import Scenario
from runner.state.occurrences import Event

CLASSES = {
    **dict.fromkeys(("kill", "restart", "churn"), "crash"),
    **dict.fromkeys(("partition", "isolate", "cut", "eclipse", "reset"), "cut"),
    "pause": "freeze",
    **dict.fromkeys(("power_loss", "crash_point", "fsync", "starve", "damage"), "disk"),
    **dict.fromkeys(("request", "upgrade"), "operation"),
}
"""Other faults, such as latency and clock skew, are part of no ordering."""
PREVIOUS = "previous victim"
ANY_NODE = "any node"
"""The role that replaces leader and follower if the nodes report no leader."""


def possible_orderings(space: SearchSpace) -> list[str]:
    """Return the orderings of a search space's classes of fault."""
    roles = (ANY_NODE, PREVIOUS) if space.election_s is None else ("leader", "follower", PREVIOUS)
    faults = sorted({fault for kind in space.kinds() for fault in _labels(kind, roles)})
    return _orderings([faults, faults])


def planned_orderings(space: SearchSpace, schedule: Schedule) -> list[str]:
    """Predict the orderings of one round."""

    def role(step: GeneratedStep) -> str:
        fault = space.written(step)[space.kind(step)]
        hits_most = isinstance(fault, Mapping) and fault.get("pick") not in (1, "minority")
        if step.same_as:
            return PREVIOUS
        return ANY_NODE if space.election_s is None else step.role or ("leader" if hits_most else "follower")

    return _orderings([_labels(space.kind(step), [role(step)]) for step in schedule])


def victims_and_leaders(
    scenario: Scenario, space: SearchSpace, events: Iterable[Event], faults: Sequence[FaultVerdict]
) -> tuple[dict[str, set[str]], dict[str, set[str]]]:
    """Return the nodes that each fault hit, and those that claimed to lead when it began."""
    starts = {fault.name: fault.intervals[0].started_s or 0.0 for fault in faults}
    victims = {fault.name: set(fault.targets) for fault in faults}
    leaders: dict[str, set[str]] = {}
    judge = LiveJudge(replace(scenario, expect=()))
    for event in events:
        if event["event"] == "step" and event.get("kind") == "partition" and event.get("sides"):
            smallest_side = min(reversed(event["sides"].values()), key=len)
            victims[event["trial"]] = set(smallest_side)
        if space.election_s is None:
            continue
        judge.feed(event)
        if event["event"] == "sample" and (snapshot := judge.history.snapshot):
            zero, current = judge.history.zero, claimed_leaders(snapshot, judge.history.roster)
            leaders |= {name: current for name, s in starts.items() if zero is None or snapshot.t < zero + s}
    return victims, leaders


def verified_orderings(
    scenario: Scenario, space: SearchSpace, events: Iterable[Event], rounds: Sequence[Sequence[FaultVerdict]]
) -> list[str]:
    """Return the orderings of a trial's verified faults, by the roles that their victims really had.

    A leader that was also the previous victim has both roles. ``rounds`` has the faults of each schedule.
    """
    victims, leaders = victims_and_leaders(scenario, space, events, [f for faults in rounds for f in faults])
    orderings: list[str] = []
    for faults in rounds:
        sequence: list[list[str]] = []
        previous: set[str] = set()
        for fault in sorted(faults, key=lambda fault: fault.intervals[0].started_s or 0.0):
            hit = victims[fault.name]
            roles = [PREVIOUS] if hit and hit <= previous else []
            if hit & leaders.get(fault.name, set()):
                roles.append("leader")
            other = ANY_NODE if space.election_s is None else "follower"
            sequence.append(_labels(fault.kind, roles or [other]) if is_proved(fault) else [])
            previous = hit
        orderings += _orderings(sequence)
    return orderings


def _labels(kind: str, roles: Iterable[str]) -> list[str]:
    return [f"{CLASSES[kind]} {role}" for role in roles if kind in CLASSES]


def _orderings(sequence: Sequence[Sequence[str]]) -> list[str]:
    return [f"{first}, then {second}" for pair in pairwise(sequence) for first, second in product(*pair)]
