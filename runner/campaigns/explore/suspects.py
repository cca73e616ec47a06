"""Uses the evidence of a failed trial to choose the schedules that probably fail too. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace

from runner.campaigns.explore.hazards import cuts_power, hazards
from runner.campaigns.explore.orderings import CLASSES
from runner.campaigns.explore.pace import NOMINAL_S, Span
from runner.campaigns.explore.search_space import (
    GeneratedStep,
    NodesByStep,
    Schedule,
    SearchSpace,
    in_rounds,
    keeping,
    rounds_of,
)
from runner.campaigns.explore.symptoms import RECOVERY, REPLICA, Symptom
from runner.campaigns.explore.trials import UNREPLICATED_S, Trial
from runner.records.seriousness import LIVENESS


def suspects(space: SearchSpace, failure: Trial, symptom: Symptom, leaders: NodesByStep) -> list[Schedule]:
    """Return variants of the round that probably caused a symptom, roughly the shortest first.

    A fresh network may elect another leader, so each is tried by role before it is tried by node name.
    """
    original = failure.executed_schedule
    name = ""  # a failed recovery belongs to the last round
    if symptom.rank < RECOVERY:
        name = _step_of(failure.suspect if symptom.at_s is None else failure.fault_before(symptom.at_s))
    rounds = rounds_of(original)
    index = next((n for n, r in enumerate(rounds) if name in map(space.name, r)), len(rounds) - 1)
    whole, spans = in_rounds([rounds[index]]), _spans(failure)
    acted = keeping(whole, lambda step: space.name(step) in spans)
    variants: list[Schedule] = []
    for steps in filter(None, _around_missing_write(space, acted, symptom, spans, leaders) or [acted]):
        variants.append(
            space.by_role(steps, leaders) if any(leaders.values()) else space.aimed_at_leader(steps)
        )
        variants.append(_as_recorded(space, steps, spans) if symptom.rank < LIVENESS else steps)
    variants.append(whole)
    if symptom.nodes:  # a later fault may have destroyed the write
        variants.append(in_rounds(rounds[index : index + 2]))
    variants.append(in_rounds(rounds[: index + 1]))
    return [variant for variant in dict.fromkeys(variants) if variant != original]


def _spans(trial: Trial) -> dict[str, Span]:
    """Return the first start and the last end of each step that may have had an effect."""
    times: dict[str, list[float]] = {}
    for fault in trial.faults:
        for one in fault.intervals if fault.effective or fault.ended_by != "plan" else ():
            if one.started_s is not None:
                ended_s = math.inf if one.ended_s is None else one.ended_s
                times.setdefault(_step_of(fault.name), []).extend((one.started_s, ended_s))
    return {name: (min(own), max(own)) for name, own in times.items()}


def _around_missing_write(
    space: SearchSpace, steps: Schedule, symptom: Symptom, spans: Mapping[str, Span], leaders: NodesByStep
) -> list[Schedule]:
    """Return the steps that decided who has the first missing write, and then a wider selection.

    These kept a node away when it was acknowledged, or later hit the leader or a node that lacks it. If a
    quorum has the write, both selections end when the other nodes came back and should have fetched it.
    """
    if not symptom.nodes or (at_s := symptom.at_s) is None:
        return []

    def was_away(step: GeneratedStep) -> bool:
        start_s, end_s = spans[space.name(step)]
        return (
            space.kind(step) in CLASSES and start_s - UNREPLICATED_S <= at_s <= end_s + NOMINAL_S * step.scale
        )

    def is_involved(step: GeneratedStep) -> bool:
        nodes = {*symptom.nodes, *leaders.get(space.name(step), ())}
        is_later = space.kind(step) in CLASSES and spans[space.name(step)][0] > at_s
        return was_away(step) or (is_later and (step.role == "leader" or not nodes.isdisjoint(step.victims)))

    returns_s = [spans[space.name(s)][1] for s in steps if was_away(s) and {*s.victims} & {*symptom.nodes}]
    if symptom.rank == REPLICA and returns_s:
        steps = keeping(steps, lambda s: spans[space.name(s)][0] <= max(returns_s) + NOMINAL_S * s.scale)
    return [keeping(steps, is_involved), steps]


def _as_recorded(space: SearchSpace, steps: Schedule, spans: Mapping[str, Span]) -> Schedule:
    """Replace the roles and waits of a round by the nodes that it hit, and the times at which it did."""
    if not any(step.role or step.cue for step in steps):
        return steps
    zero_s = min(spans[space.name(step)][0] for step in steps)
    recorded = (
        replace(s, at_s=round((spans[space.name(s)][0] - zero_s) / s.scale, 1), role="", cue="", same_as=0)
        for s in steps
    )
    return tuple(sorted(recorded, key=lambda step: step.at_s))


def without_causes(space: SearchSpace, trial: Trial, symptoms: Sequence[Symptom]) -> Schedule:
    """Return a trial's schedule without the steps that probably caused these symptoms."""

    def destroys_data(step: GeneratedStep) -> bool:
        return cuts_power(space.written(step)) or bool(hazards([space.written(step)]))

    if any(map(destroys_data, rounds_of(trial.executed_schedule)[-1])):
        kept = keeping(trial.schedule, lambda step: not destroys_data(step))
    else:
        causes = {_step_of(trial.fault_before(math.inf if s.at_s is None else s.at_s)) for s in symptoms}
        kept = keeping(trial.schedule, lambda step: space.name(step) not in causes)
    return in_rounds(rounds_of(kept))


def _step_of(occurrence: str) -> str:
    return occurrence.partition(".")[0]
