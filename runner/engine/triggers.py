"""Evaluates the conditions of steps (``when``, ``until``), rolling faults and aborts.

Conditions are evaluated after each sample, and ``where`` also when its step is due. A met condition schedules
its change a lead time ahead, so that all hosts apply it together.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass
from math import inf

from runner.engine.aim import Aim, AimContext
from runner.engine.completed_starts import CompletedStarts
from runner.engine.genesis import WAIT_S, Genesis
from runner.engine.interim_read_back import preceded_steps
from runner.engine.open_outages import with_extended_faults
from runner.engine.planned_halts import HaltWait
from runner.engine.recovery_wait import RecoveryWait, earlier_faults, last_action_s, late_recovery
from runner.engine.scheduler import LEAD_S
from runner.engine.stop_wait import with_ended_stops
from runner.engine.target_selection import AHEAD_S, TargetSelection, is_aimed, next_name
from runner.engine.wait_notices import WaitNotices
from runner.evidence.findings.finding import Answer, Finding
from runner.judge.signals.expressions import restrict_to
from runner.plan import planner as planning
from runner.plan.model import Plan, PlanError, PlannedOccurrence
from runner.records.events.run import ProgressEvent, TriggerEvent
from runner.records.events.writing import emit
from runner.scenario.checks.windows import wait_deadline
from runner.scenario.model import Abort, Step, That

SETTLE_S = 1.0
"""Minimum delay before a roll's next batch is decided, so that stale responses have expired."""


@dataclass
class TriggerOutcome:
    """The result of evaluating triggers: a new plan, or a reason to end the run.

    ``unmet`` explains why ``step`` could not start or complete.
    """

    plan: Plan | None = None
    abort: str = ""
    unmet: str = ""
    step: str = ""
    is_unrecovered: bool = False
    """Whether the step gave up waiting for a recovery, which the verdict judges by itself."""


class Triggers:
    """Evaluates the run-time conditions that start or end steps, or abort the run."""

    def __init__(
        self, live: AimContext, genesis: Genesis, awaits_period: Callable[[str], bool] = lambda step: False
    ) -> None:
        """``awaits_period`` returns whether a step must wait for the ``measure`` of a step above it."""
        self._awaits_period = awaits_period
        self._live, self._clock, self._watch, self._write = live, live.clock, live.watch, live.write
        self.aim = Aim(live)
        self._selection = TargetSelection(live, self.aim, self._announce)
        self.due_s = inf
        """The timeline time at which ``evaluate`` is due even without a new sample."""
        self._genesis = genesis
        self._genesis_unknown_at = 0.0
        """The latest timeline time at which a step found the genesis time unknown."""
        self._abort_since: dict[int, float] = {}
        """Index of an abort condition → the time since which it has held."""
        self._given_up: dict[str, str] = {}
        """Step → the reason why it can never start."""
        self._recoveries: dict[str, RecoveryWait] = {}
        """Step → its wait for the network to recover from the earlier steps."""
        self._recovered_at: dict[str, float] = {}
        """Step → the time at which its wait for recovery succeeded."""
        self._unrecovered: set[str] = set()
        """The steps that have given up waiting for a recovery."""
        self._halt_waits: dict[str, HaltWait] = {}
        self._starts = CompletedStarts(live.watch)
        self._notices = WaitNotices()
        self._unread = preceded_steps(live.watch.scenario)
        self.awaits_read_back = ""
        """The step that can start once the writes have been read back; see ``has_read_back``."""

    def has_read_back(self) -> None:
        """Release the step that waits for a read-back."""
        self._unread.discard(self.awaits_read_back)
        self.awaits_read_back = ""

    @property
    def has_undecided_exit(self) -> bool:
        """Whether an exit that now looks like a crash may turn out to be planned."""
        return any(wait.has_undecided_exit for wait in self._halt_waits.values())

    def awaits_halt(self, node: str) -> bool:
        """Return whether a step waits for the node's planned halt, or is about to upgrade it."""
        halts = self._watch.history.memory.processes.halts
        return halts.includes(node, self._clock.now()) or any(
            node in one.awaited for one in self._halt_waits.values()
        )

    def abandon_reason(self, step: str) -> str:
        """Return why a conditional step was abandoned, or "" if it started or still may."""
        return self._given_up.get(step, "")

    def forget(self, steps: Collection[str]) -> None:
        """Discard the state of these steps, so that their names can be reused."""
        self._given_up = {name: reason for name, reason in self._given_up.items() if name not in steps}
        for step in steps:
            self._recoveries.pop(step, None)
            self._selection.forget(step)
            self._recovered_at.pop(step, None)
            self._unrecovered.discard(step)
            self._halt_waits.pop(step, None)

    def on_change(self, plan: Plan) -> None:
        """Note that the plan or the active faults have changed, which may let a step select its targets."""
        if any(plan.steps[name].fault.aims() for name in plan.open_steps):
            self.due_s = 0.0

    def evaluate(self, plan: Plan) -> TriggerOutcome:
        """Evaluate all pending conditions."""
        self.due_s = inf
        try:
            return self._evaluate(plan)
        except PlanError as error:
            return TriggerOutcome(unmet=f"a step could not be scheduled: {error}")

    def _evaluate(self, plan: Plan) -> TriggerOutcome:
        """Start, end and continue the steps whose conditions are met, then check the abort conditions.

        An open step is one that is not scheduled yet. Evaluation stops at the first step that can never start
        or continue, and ``unmet`` gives the reason. The outcome has a plan only if the plan has changed.
        """
        now = self._clock.timeline()
        new_plan = with_ended_stops(plan, self._watch, self._clock.zero or 0.0, now)
        new_plan = with_extended_faults(new_plan, self._watch, now)
        new_plan = self._starts.with_ended_faults(new_plan, now)
        for step in plan.scenario.timeline:
            is_open = step.name in new_plan.open_steps
            awaits_halts = step.fault.awaits_halts() and any(
                one.pending for one in new_plan.index.by_name(step.name)
            )
            if (is_open or awaits_halts) and step.name not in self._given_up:
                advance = self._start_if_due if is_open else self._upgrade_halted
                new_plan, unmet = advance(new_plan, step, now)
                if unmet:
                    self._given_up[step.name] = unmet
                    return self._failure(step.name, unmet)
            if step.until is not None:
                new_plan = self._end_if_condition_met(new_plan, step, now)
            if step.roll is not None and step.roll.every is None:
                new_plan, unmet = self._continue_rolling_fault(new_plan, step, step.roll.next, now)
                if unmet:
                    return self._failure(step.name, unmet)
        return TriggerOutcome(
            plan=new_plan if new_plan is not plan else None, abort=self._abort_reason(plan, now)
        )

    def _failure(self, step: str, unmet: str) -> TriggerOutcome:
        return TriggerOutcome(unmet=unmet, step=step, is_unrecovered=step in self._unrecovered)

    def genesis_s(self) -> float | None:
        """Return the genesis time on the timeline, if known."""
        genesis = self._genesis.at()
        return None if genesis is None else genesis - (self._clock.zero or 0.0)

    def _start_if_due(self, plan: Plan, step: Step, now: float) -> tuple[Plan, str]:
        """Add an unscheduled step to the plan once it has nothing left to wait for.

        A step may wait for five things, in this order: the chain's genesis time to be known, its own start
        time, the network's recovery from earlier steps with their periods, its ``when`` condition, and a node
        that matches its ``where``.

        Return the plan, which is unchanged while the step waits, and the reason if the step can never start
        (otherwise an empty string).
        """
        # The earliest time at which the step may start, or None if that is still unknown.
        opens_s = planning.opens_at(plan, step.name, self.genesis_s())
        is_repeat = step.name in plan.next_draws
        # A start such as ``next epoch`` or ``epoch 3`` ("nth") is counted from the genesis time.
        if step.at is not None and step.at.anchor in ("next", "nth") and not is_repeat:
            if self.genesis_s() is None:
                return plan, self._await_genesis(step.name, now)
            if opens_s is not None and step.at.anchor == "next":
                opens_s = self._skip_missed_boundaries(plan, step.at.name, opens_s)
        if step.after_recovery:
            self._follow_recovery(plan, step, now)
            if self._awaits_period(step.name):
                return plan, ""
        if opens_s is None:
            return plan, ""
        # Decide slightly before the step is due, so that the agents get it in time.
        if is_aimed(plan, step):
            decides_s = opens_s - self._selection.lead_s(step)
            self.due_s = min(self.due_s, decides_s if now < decides_s else inf)
        else:
            decides_s = opens_s - (AHEAD_S if is_repeat or _is_on_its_own(plan, step, opens_s) else LEAD_S)
        if now < decides_s:
            return plan, ""
        if step.after_recovery:
            unmet = self._await_recovery(step.name, now)
            if step.name not in self._recovered_at:
                return plan, unmet
            opens_s = max(opens_s, self._recovered_at[step.name])
        if step.when is None:
            return self._selection.start(plan, step, opens_s, now)
        if now < opens_s or (is_repeat and not self._is_sampled_since(opens_s)):
            return plan, ""
        if not step.fault.awaits_halts():
            return self._start_if_condition_met(plan, step, step.when, opens_s, now)
        if step.name not in self._halt_waits:
            if self._selection.awaits_graph(step, now):
                return plan, ""
            self._halt_waits[step.name] = HaltWait(plan, step, opens_s, self._clock, self._watch, self._write)
        return self._upgrade_halted(plan, step, now)

    def _upgrade_halted(self, plan: Plan, step: Step, now: float) -> tuple[Plan, str]:
        """Upgrade the targets that have halted. Return the plan, and the reason if the wait timed out."""
        wait = self._halt_waits[step.name]
        new_plan = wait.advance(plan)
        if new_plan is not plan or not wait.awaited:
            return new_plan, ""
        if now > wait_deadline(step.within, plan.scenario.network.units, wait.opens_s):
            emit(self._write, TriggerEvent, step=step.name, when=wait.reason, met=False)
            return plan, f"'{step.name}' was not completed within {step.within}: {wait.reason}"
        self._announce(f"upgrade in '{step.name}'", wait.reason, now)
        return plan, ""

    def _skip_missed_boundaries(self, plan: Plan, unit: str, boundary_s: float) -> float:
        """Advance ``boundary_s`` past the boundaries that went by while the genesis time was unknown.

        A boundary is the start of a protocol ``unit``, such as an epoch.
        """
        while boundary_s < self._genesis_unknown_at:
            boundary_s += plan.scenario.network.units[unit]
        return boundary_s

    def _is_sampled_since(self, at_s: float) -> bool:
        snapshot = self._watch.history.snapshot
        return snapshot is not None and self._clock.timeline(snapshot.t) >= at_s

    def _is_sampled_under(self, occurrence: PlannedOccurrence) -> bool:
        """Return whether the latest sample shows a fault, which may have been applied later than planned."""
        change = self._watch.history.model_timeline.near((self._clock.zero or 0.0) + occurrence.start_s)
        return self._is_sampled_since(
            self._clock.timeline(change.done) if change else occurrence.start_s + SETTLE_S
        )

    def _start_if_condition_met(
        self, plan: Plan, step: Step, condition: That, opens_s: float, now: float
    ) -> tuple[Plan, str]:
        """Start a step if its ``when`` condition, which is awaited since ``opens_s``, holds.

        Return the resulting plan, and the reason if the wait timed out (otherwise an empty string).
        """
        finding = self._watch.evaluate(condition, since=opens_s)
        if finding.answer is Answer.HELD:
            met_at = self._clock.now()  # planning can outlast the step's lead time
            new_plan, unmet = self._selection.start(plan, step, opens_s, now)
            if new_plan is not plan:
                emit(self._write, TriggerEvent, t=met_at, step=step.name, when=finding.reason, met=True)
            return new_plan, unmet
        if now > wait_deadline(step.within, plan.scenario.network.units, opens_s):
            emit(self._write, TriggerEvent, step=step.name, when=finding.reason, met=False)
            return (
                plan,
                f"'{next_name(plan, step)}' was never started: its condition was not met within "
                f"{step.within} ({finding.reason})",
            )
        self._announce(f"start '{step.name}'", finding.reason, now)
        return plan, ""

    def _announce(self, action: str, reason: str, now: float) -> None:
        """Report from time to time why a step's condition is not met."""
        if reason and self._notices.is_due(action, reason, now):
            emit(self._write, ProgressEvent, text=f"waiting to {action}: {reason}")

    def _await_genesis(self, step: str, now: float) -> str:
        """Note that the genesis time is still unknown, and abandon the step if it has waited too long.

        Return "" during the first ``WAIT_S`` of the timeline. After that, journal the failure and return its
        reason.
        """
        self._genesis_unknown_at = now
        if now < WAIT_S:
            return ""
        reason = self._genesis.unknown_reason()
        emit(self._write, TriggerEvent, step=step, when=reason, met=False)
        return f"'{step}' was never started: {reason}"

    def _follow_recovery(self, plan: Plan, step: Step, now: float) -> None:
        """Start watching the network's recovery once all steps listed before ``step`` have ended.

        Watching starts then even if ``step``, which waits for that recovery, is due much later.
        """
        if step.name in self._recoveries:
            return
        fault_period = earlier_faults(plan, step.name)
        if fault_period and now >= (acted_s := last_action_s(plan, step.name, self._watch)):
            only_standard = step.follows_recovery and bool(plan.scenario.standard)
            wait = RecoveryWait(plan, self._watch, *fault_period, acted_s, only_standard=only_standard)
            self._recoveries[step.name] = wait

    def _await_recovery(self, step: str, now: float) -> str:
        """Check whether the network has recovered from the steps listed before ``step``, and journal that.

        The time of recovery goes into ``_recovered_at``. Return why the step can never start if a recovery
        deadline was missed, and otherwise an empty string.
        """
        if step in self._recovered_at or step not in self._recoveries:
            return ""
        recovered, missed = self._recoveries[step].check(now)
        if recovered and step in self._unread:
            self.awaits_read_back = step
            return ""
        if recovered:
            self._recovered_at[step] = now
        if recovered or missed:
            emit(
                self._write,
                TriggerEvent,
                step=step,
                when=missed or "the network has recovered",
                met=recovered,
            )
        else:
            self._announce(f"start '{step}'", self._recoveries[step].unmet, now)
        if missed:
            self._unrecovered.add(step)
        return f"'{step}' was never started: {missed}" if missed else ""

    def _end_if_condition_met(self, plan: Plan, step: Step, now: float) -> Plan:
        """Return the plan with the step's active occurrences ended if its ``until`` condition holds."""
        for occurrence in plan.occurrences:
            if occurrence.step != step.name:
                continue
            is_ending = occurrence.end_s and occurrence.end_s <= now + LEAD_S
            if is_ending or not self._is_sampled_under(occurrence):
                continue
            assert step.until is not None
            finding = self._watch.evaluate(step.until, since=occurrence.start_s)
            if finding.answer is Answer.HELD:
                emit(self._write, TriggerEvent, step=step.name, when=f"until: {finding.reason}", met=True)
                plan = planning.finish(plan, occurrence.name, now + self._live.scheduler.lead_s)
            else:
                self._announce(f"end '{occurrence.name}'", finding.reason, now)
        return plan

    def _continue_rolling_fault(
        self, plan: Plan, step: Step, condition: That | None, now: float
    ) -> tuple[Plan, str]:
        """Start the next batch of a rolling fault once its ``next`` condition holds, or the standard checks.

        Return the resulting plan, and the reason if the wait timed out (otherwise an empty string).
        """
        for occurrence in plan.occurrences:
            if occurrence.step != step.name or not occurrence.pending:
                continue
            batch_done_s, batch_nodes = _last_batch(occurrence)
            zero = self._clock.zero or 0.0  # the time spent stopping is no part of ``within``
            stopped = self._watch.stops_end(zero + now, zero + occurrence.start_s, zero + batch_done_s)
            batch_done_s = max(batch_done_s, stopped - zero)
            if now < batch_done_s + SETTLE_S:
                continue
            if condition is None:
                return self._continue_if_recovered(plan, occurrence, now)
            is_network = step.roll is not None and step.roll.scope == "network"
            scoped = condition if is_network else restrict_to(condition, batch_nodes)
            # A condition leaves out the nodes that are starting, and these are the ones to wait for.
            if starting := [node for node in self._watch.starting() if is_network or node in batch_nodes]:
                finding = Finding(Answer.UNKNOWN, f"{', '.join(starting)} did not respond yet")
            else:
                # The last poll before the batch's end may lack a block that was made before it.
                polled_s = batch_done_s + self._watch.history.memory.sample_s
                finding = self._watch.evaluate_recovery(scoped, batch_done_s, polled_s)
            if finding.answer is Answer.HELD:
                return planning.activate_batch(plan, occurrence.name, now + LEAD_S), ""
            within = step.roll.within if step.roll else None
            if now > wait_deadline(within, plan.scenario.network.units, batch_done_s):
                emit(self._write, TriggerEvent, step=step.name, when=finding.reason, met=False)
                return (
                    plan,
                    f"the rolling fault '{step.name}' stopped at {', '.join(batch_nodes)}: "
                    f"its 'next' condition was not met within {within} ({finding.reason})",
                )
            self._announce(f"continue '{step.name}' after {batch_nodes[-1]}", finding.reason, now)
        return plan, ""

    def _continue_if_recovered(self, plan: Plan, roll: PlannedOccurrence, now: float) -> tuple[Plan, str]:
        status = self._watch.recoveries.standard_recovery((self._clock.zero or 0.0) + now)
        _, batch_nodes = _last_batch(roll)
        if status.has_recovered:
            return planning.activate_batch(plan, roll.name, now + LEAD_S), ""
        if status.is_missed:
            self._unrecovered.add(roll.step)
            emit(self._write, TriggerEvent, step=roll.step, when=status.unmet, met=False)
            stopped = f"the rolling fault '{roll.step}' stopped at {', '.join(batch_nodes)}"
            return plan, f"{stopped}: {late_recovery(status.unmet)}"
        self._announce(f"continue '{roll.step}' after {batch_nodes[-1]}", status.unmet, now)
        return plan, ""

    def _abort_reason(self, plan: Plan, now: float) -> str:
        """Return the reason to abort if a condition has held for long enough, or an empty string."""
        for index, abort in enumerate(() if self.has_undecided_exit else plan.scenario.abort):
            finding = self._watch.evaluate(abort.when, since=0.0)
            if finding.answer is not Answer.HELD:
                self._abort_since.pop(index, None)
                continue
            since = self._abort_since.setdefault(index, now)
            if now - since >= _abort_hold_s(abort, plan):
                return f"abort condition held: {finding.reason}"
        return ""


def _is_on_its_own(plan: Plan, step: Step, opens_s: float) -> bool:
    """Return whether a step's targets can be selected a sample early, so that it does not follow a poll."""
    if step.after_recovery or step.when is not None:
        return False
    spans = [span for one in plan.occurrences for span in one.spans]
    changes = [span.start_s for span in spans if span.start_s != opens_s] + [span.end_s for span in spans]
    return not any(t is not None and 0 <= opens_s - t <= AHEAD_S + SETTLE_S for t in changes)


def _abort_hold_s(abort: Abort, plan: Plan) -> float:
    return abort.hold.seconds(plan.scenario.network.units)


def _last_batch(occurrence: PlannedOccurrence) -> tuple[float, tuple[str, ...]]:
    """Return when the latest batch of a rolling fault was completed, and the nodes in that batch.

    A batch is normally complete when its fault ends, as when killed nodes start again. If the fault stays in
    effect, as an upgrade does, the batch is complete as soon as it starts.
    """
    last_span = max(occurrence.spans, key=lambda span: span.start_s)
    done_s = last_span.start_s if last_span.end_s is None or occurrence.fault.stays else last_span.end_s
    # A unit is a node name, or a link given as a pair of names. A span without units covers all targets.
    units = last_span.units if last_span.units is not None else frozenset(occurrence.chosen.targets)
    nodes: set[str] = set()
    for unit in units:
        nodes.update((unit,) if isinstance(unit, str) else unit)
    return done_s, tuple(sorted(nodes))
