"""Uses the evidence of a failed trial to choose the schedules that probably fail too. Pure."""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from runner.campaigns.explore.hazards import cuts_power, hazards
from runner.campaigns.explore.search_space import GeneratedStep, Schedule, SearchSpace, in_rounds, rounds_of
from runner.campaigns.explore.symptoms import RECOVERY, Symptom
from runner.campaigns.explore.trials import Trial

Leaders = Mapping[str, Collection[str]]
"""Step → the nodes that claimed to lead when it began."""


def suspects(space: SearchSpace, failure: Trial, symptom: Symptom, leaders: Leaders) -> list[Schedule]:
    """Return variants of the round that probably caused a symptom, roughly the shortest first.

    A fresh network may elect another leader, so each is tried by role before it is tried by node name.
    """
    original = failure.executed_schedule
    name = ""  # a failed recovery belongs to the last round
    if symptom.rank < RECOVERY:
        name = _step_of(failure.suspect if symptom.at_s is None else failure.fault_before(symptom.at_s))
    rounds = rounds_of(original)
    index = next((n for n, r in enumerate(rounds) if name in map(space.name, r)), len(rounds) - 1)

    def is_involved(step: GeneratedStep) -> bool:
        involved = {*symptom.nodes, *leaders.get(space.name(step), ())}
        return not (symptom.nodes and step.victims) or not involved.isdisjoint(step.victims)

    acted = {_step_of(one.name) for one in failure.faults if one.effective or one.ended_by != "plan"}
    narrow = tuple(step for step in rounds[index] if space.name(step) in acted and is_involved(step))
    alone = [in_rounds([steps]) for steps in (narrow, rounds[index])]
    variants = [variant for one in alone for variant in (by_role(space, one, leaders), one)]
    if symptom.nodes:  # a later fault may have destroyed the write
        variants.append(in_rounds(rounds[index : index + 2]))
    variants.append(in_rounds(rounds[: index + 1]))
    return [variant for variant in dict.fromkeys(variants) if variant and variant != original]


def by_role(space: SearchSpace, steps: Schedule, leaders: Leaders) -> Schedule:
    """Aim each step of a round that hit one node at what that node was: leader, victim or follower."""
    if steps and not any(leaders.values()):
        return space.aimed_at_leader(steps)
    aimed: list[GeneratedStep] = []
    for step in steps:
        leading = leaders.get(space.name(step), ())
        earlier = next((one for one in aimed if one.role and one.victims == step.victims), None)
        if len(step.victims) != 1 or not space.selects_freely(step) or step.role == "leader":
            aimed.append(step)
        elif earlier:
            aimed.append(replace(step, role=earlier.role, same_as=earlier.tag))
        elif leading:
            aimed.append(replace(step, role="leader" if step.victims[0] in leading else "follower"))
        else:
            aimed.append(step)
    return tuple(aimed)


def without_causes(space: SearchSpace, trial: Trial, symptoms: Sequence[Symptom]) -> Schedule:
    """Return a trial's schedule without the steps that probably caused these symptoms."""

    def destroys_data(step: GeneratedStep) -> bool:
        return cuts_power(space.written(step)) or bool(hazards([space.written(step)]))

    if any(map(destroys_data, rounds_of(trial.executed_schedule)[-1])):
        kept = tuple(step for step in trial.schedule if not destroys_data(step))
    else:
        causes = {_step_of(trial.fault_before(math.inf if s.at_s is None else s.at_s)) for s in symptoms}
        kept = tuple(step for step in trial.schedule if space.name(step) not in causes)
    return in_rounds(rounds_of(kept))


def _step_of(occurrence: str) -> str:
    return occurrence.partition(".")[0]
