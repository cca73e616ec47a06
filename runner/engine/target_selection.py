"""Selects the targets of a step that is due, and adds its next occurrence to the plan."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from faults.fields import Duration
from faults.node_pool import ChoiceError
from runner.engine.aim import Aim, AimContext, Sighting
from runner.engine.scheduler import LEAD_S
from runner.evidence.findings.share import names
from runner.networks.agents.link import LinkError
from runner.plan import planner as planning
from runner.plan.model import Plan, PlanError
from runner.records.events.evidence import PostponedEvent
from runner.records.events.run import TriggerEvent
from runner.records.events.writing import emit
from runner.scenario.checks.windows import wait_deadline
from runner.scenario.model import Step

AHEAD_S = 0.6
"""A step that needs no facts is scheduled at the last sample before it is due, so that it starts on time."""
SELECTION_WAIT_S = 10.0
"""How long a step waits for a graph or, without ``within``, for a node that matches its ``where``."""
_MEASURED_BEFORE = frozenset({"reset", "rejected", "starved"})
"""The claims whose evidence needs a measurement between the selection of the targets and the fault."""


class TargetSelection:
    """``announce`` receives what a step waits to do, the reason, and the timeline time."""

    def __init__(self, live: AimContext, aim: Aim, announce: Callable[[str, str, float], None]) -> None:
        self._live, self._clock, self._watch, self._write = live, live.clock, live.watch, live.write
        self._aim, self._announce = aim, announce
        self._selecting_since: dict[str, float] = {}
        """Step → the time since which it has waited for the observations that select its targets."""
        self._unmatched: dict[str, str] = {}
        """Step → why its targets could not be selected at the last attempt."""

    def forget(self, step: str) -> None:
        """End a step's wait for its targets."""
        self._selecting_since.pop(step, None)
        self._unmatched.pop(step, None)

    def lead_s(self, step: Step) -> float:
        """Return the lead time of a step's fault: the shortest one if it reacts to a fact."""
        reacts = step.when is not None or bool(step.fault.aims())
        return (
            self._live.scheduler.lead_s if reacts and not step.fault.claims() & _MEASURED_BEFORE else LEAD_S
        )

    def start(self, plan: Plan, step: Step, due_s: float, now: float) -> tuple[Plan, str]:
        """Schedule a step at ``due_s``, or as soon as its targets can be selected and the agents be told."""
        if self.awaits_graph(step, now):
            return plan, ""
        if is_aimed(plan, step):
            return self._start_if_matched(plan, step, due_s, now)
        try:
            return self._activate(plan, step, due_s, None), ""
        except PlanError as error:
            return plan, f"a step could not be scheduled: {error}"

    def _start_if_matched(self, plan: Plan, step: Step, due_s: float, now: float) -> tuple[Plan, str]:
        """Select a step's targets by a fresh poll, and strike at once. Wait if no selection is possible."""
        if self._live.scheduler.is_changing:  # the facts would age while the new change is held back
            return plan, ""
        if step.name not in self._unmatched or self._aim.has_matches(step):
            try:
                sighting = self._aim.sight(step)
                if sighting.facts:
                    return self._activate(plan, step, due_s, sighting), ""
                self._unmatched[step.name] = "no node responds"
            except (PlanError, LinkError) as error:
                problems = error.problems if isinstance(error, PlanError) else ()
                self._unmatched[step.name] = "; ".join(one.text for one in problems) or str(error)
        since_s = due_s if step.when else self._selecting_since.setdefault(step.name, now)
        within, reason = step.within or Duration(SELECTION_WAIT_S), self._unmatched[step.name]
        if (snapshot := self._watch.history.snapshot) and snapshot.byzantine:
            reason += f"; the facts of Byzantine nodes do not count ({names([*snapshot.byzantine])})"
        if now <= wait_deadline(within, plan.scenario.network.units, since_s):
            self._announce(f"start '{step.name}'", reason, now)
            return plan, ""
        emit(self._write, TriggerEvent, step=step.name, when=reason, met=False)
        return plan, f"'{next_name(plan, step)}' found no target within {within}: {reason}"

    def awaits_graph(self, step: Step, now: float) -> bool:
        """Return whether a due step should wait, because a graph that selects its targets is unknown.

        The step waits for at most ``SELECTION_WAIT_S``. Reading an unknown graph raises ChoiceError.
        """
        try:
            for name in step.fault.graphs_needed():
                self._watch.graph(name)
        except ChoiceError:
            return now < self._selecting_since.setdefault(step.name, now) + SELECTION_WAIT_S
        return False

    def _activate(self, plan: Plan, step: Step, due_s: float, sighting: Sighting | None) -> Plan:
        """Schedule a step at ``due_s``, or later if the agents could not get it by then. Raises PlanError."""
        began_s = self._clock.timeline()
        at_s = max(due_s, began_s + self.lead_s(step))
        facts = sighting.facts if sighting else None
        activated = planning.activate(plan, step.name, at_s, facts=facts, graphs=self._watch.graph)
        now = self._clock.timeline()
        earliest = now + LEAD_S if step.fault.graphs_needed() else 0.0
        has_waited = step.after_recovery or step.when is not None or sighting is not None
        if has_waited and now > max(at_s, began_s + LEAD_S):
            earliest = earliest or now + self.lead_s(step) + (now - began_s)  # planning again takes as long
        if earliest > at_s:
            # A large graph or a long timeline has used up the lead time. Schedule the step again with the
            # same targets, but later, so that the fault keeps its duration.
            chosen = {one.name: one.chosen for one in activated.index.by_name(step.name)}
            activated = planning.activate(
                replace(plan, choices={**plan.choices, **chosen}), step.name, earliest
            )
        self.forget(step.name)
        self._record_postponement(step, due_s, at_s)
        if sighting is not None:
            for occurrence in activated.index.by_name(next_name(plan, step))[:1]:
                self._aim.follow(occurrence, sighting, activated)
        return activated

    def _record_postponement(self, step: Step, due_s: float, start_s: float) -> None:
        """Journal that a step with a fixed time starts more than ``AHEAD_S`` after it was due.

        That margin is the time normally allowed for selecting targets. The judge decides whether the start is
        too late. ``due_s`` and ``start_s`` are timeline seconds; the event gives them on the run clock.
        """
        if step.at is None or step.when is not None or start_s <= due_s + AHEAD_S:
            return
        is_protocol = step.at.anchor in ("next", "nth")  # timed by a protocol boundary, such as an epoch
        if is_protocol or step.within is None:  # otherwise the scenario allows the wait
            timeline_origin = self._clock.zero or 0.0
            due, start = timeline_origin + due_s, timeline_origin + start_s
            emit(self._write, PostponedEvent, step=step.name, due=due, start=start, protocol_time=is_protocol)


def is_aimed(plan: Plan, step: Step) -> bool:
    """Return whether a step's next occurrence selects its targets by facts."""
    return bool(step.fault.aims()) and (step.name not in plan.next_draws or step.reselects)


def next_name(plan: Plan, step: Step) -> str:
    """Return the name under which a step's next occurrence is planned."""
    return plan.next_draws[step.name].name if step.name in plan.next_draws else step.name
