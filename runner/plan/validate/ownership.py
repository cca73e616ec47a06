"""Faults that only a disposable network may suffer: erased data, and a stop of all nodes. Pure."""

from __future__ import annotations

import random
from collections.abc import Collection, Iterator
from dataclasses import dataclass

from faults import voting
from faults.fault import ChoiceError, Fault, Pool, Undecided
from faults.model import NodeStatus
from runner.networks.drivers import is_disposable
from runner.plan.changes import model_at
from runner.plan.membership import participants_at, unit_names, waiting_nodes
from runner.plan.model import Plan, PlanProblem, Span
from runner.scenario.model import Step

REMEDY = "add 'disposable: true' to the network file"
START_UP_S = 5.0
"""Nodes that one step stops within this time count as stopped together, unless the step waits for each."""
_ENDS_PROCESS = frozenset({"down", "restarted", "version"})
_STOPS = _ENDS_PROCESS | {"paused"}


@dataclass(frozen=True)
class NotDisposable(PlanProblem):
    """A step erases data of an existing network, or stops all of it, and the network file forbids that."""


def ownership_errors(plan: Plan) -> Iterator[NotDisposable]:
    """Report the steps that would erase data of a network that is not disposable, or stop all its voters.

    A step whose targets depend on the run is checked again when they are chosen, before it is injected.
    """
    if is_disposable(plan.scenario.network):
        return
    stopping = [step for step in plan.scenario.timeline if _stops(step.fault)]
    erasing = {step.name for step in stopping if getattr(step.fault, "wipe", False)}
    total = {step.name for step in stopping if step.name in plan.open_steps and _targets_all(plan, step)}
    for occurrence in (one for one in plan.occurrences if _stops(one.fault)):
        for at_s in {span.start_s for span in occurrence.spans}:
            own = model_at(plan, at_s, among=[occurrence]).on_nodes(NodeStatus)
            if any(status.wipe for status in own.values()):  # a plug-in's field can have any name
                erasing.add(occurrence.step)
            if not _has_voter(plan, _running_at(plan, at_s), at_s):
                total.add(occurrence.step)
    for step in stopping:
        if step.name in erasing:
            text = "erases data of a network that Seatrial did not create: set 'wipe: false'"
        elif step.name in total:
            text = "can stop the whole network, which Seatrial did not create: target fewer nodes at once"
        else:
            continue
        yield NotDisposable(
            f"this step {text}; or, if the network may lose its data and go down, {REMEDY}",
            step.name,
            step.line,
        )


def _stops(fault: Fault) -> bool:
    # At a planned halt, the nodes have stopped by themselves.
    return bool(fault.claims() & _STOPS or fault.may_crash()) and not fault.awaits_halts()


def _running_at(plan: Plan, at_s: float) -> set[str]:
    """Return the nodes that are not down, paused, starting again or at risk of a crash at ``at_s``."""
    stopped = {
        node
        for occurrence in plan.index.within(at_s - START_UP_S, at_s)
        for span in occurrence.spans
        if span.start_s <= at_s and _is_stopped(plan.steps[occurrence.step], span, at_s)
        for node in unit_names(span.units, occurrence.chosen)
    }
    return set(model_at(plan, at_s).running()) - stopped


def _is_stopped(step: Step, span: Span, at_s: float) -> bool:
    """Return whether a span that has begun may keep its nodes from running, though the model has them up."""
    if step.fault.may_crash():
        return span.end_s is None or at_s < span.end_s
    if not step.fault.claims() & _ENDS_PROCESS:
        return False
    is_on_timer = step.onset or (step.roll and step.roll.every)  # nothing waits for the earlier nodes
    return at_s - span.start_s < START_UP_S if is_on_timer else at_s == span.start_s


def _has_voter(plan: Plan, running: Collection[str], at_s: float) -> bool:
    members = (node.name for node in plan.nodes if node.name in running and not node.helper)
    return voting.running_stake(participants_at(plan, at_s), members) > 0


def _targets_all(plan: Plan, step: Step) -> bool:
    """Return whether a step without a start time is already known to stop all voters at once."""
    if step.roll or step.fault.timed or (step.onset and step.fault.momentary):
        return False
    network, absent = plan.scenario.network, waiting_nodes(plan.scenario)
    pool = Pool(plan.nodes, random.Random(plan.seed), network.quorum, absent=absent, units=network.units)
    try:
        targets = step.fault.choose(pool).targets
    except ChoiceError, Undecided:
        return False
    return not _has_voter(plan, {*pool.names} - {*targets, *absent}, 0.0)
