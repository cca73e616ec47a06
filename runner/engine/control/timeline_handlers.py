"""Control requests for the timeline: inject, await, heal, expect, and begin or finish a run."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import count
from typing import Any, Protocol

from faults.activity import IDLE
from runner.engine import journal_entries
from runner.engine.control.injection_checks import require_injectable
from runner.engine.control.state import RequestRefused, RunControl
from runner.engine.end_time import judged_at
from runner.engine.interfaces import Timeline
from runner.engine.observe.reachability import ReachabilityMonitor
from runner.engine.triggers import Triggers
from runner.evidence.findings.finding import Answer
from runner.judge.live.live_judge import LiveJudge
from runner.networks.base import Driver
from runner.plan import edits
from runner.plan.model import Plan
from runner.plan.planner import opens_at, why_open
from runner.plan.retired_steps import RetiredSteps
from runner.records.events.run import AnewEvent, TriggerEvent
from runner.records.events.writing import emit
from runner.scenario.checks.windows import wait_deadline, within_and_hold
from runner.scenario.document import yaml_parser
from runner.scenario.model import Expectation, Scenario

TIME_TOLERANCE_S = 0.002
"""Tolerance for matching a change to its scheduled time."""
Reply = Callable[[Mapping[str, Any]], None]


class TimelineContext(Timeline, Protocol):
    """The parts of a run that timeline requests use."""

    driver: Driver
    run_control: RunControl
    triggers: Triggers
    watch: LiveJudge
    reachability: ReachabilityMonitor
    finished_plan: Plan | None
    scenario_to_judge: Scenario

    @property
    def expected(self) -> tuple[Expectation, ...]:
        """The scenario's expectations."""

    @property
    def has_ended(self) -> bool:
        """Whether the run has ended; its network may still be there."""

    @property
    def why(self) -> str:
        """The explanation of a premature end; empty if the run completed."""


class TimelineRequests:
    """Handles timeline requests, each with one immediate or deferred reply."""

    def __init__(self, live: TimelineContext) -> None:
        self._live = live

    def requests(self) -> dict[str, Callable[[Mapping[str, Any], Reply], None]]:
        """Return the handlers by request name."""
        return {
            "inject": self._inject,
            "begun": self._reply_when_active,
            "ended": self._reply_when_ended,
            "await": self._await,
            "heal": self._heal,
            "withdraw": self._withdraw,
            "leave": self._leave,
            "expect": self._expect,
            "steady": self._steady,
            "begin": self._begin,
            "finish": self._finish,
        }

    def _inject(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Add a client's steps to the running timeline, and reply with the targets and end of the first one.

        The times in the steps count from the timeline time ``since_s``. A step without ``at`` starts as soon
        as possible or, if it has ``when``, waits for that condition from now on. Raises RequestRefused for a
        duplicate name or a start in the past.
        """
        live = self._live
        now, earliest_start = self._now(), self._earliest_start()
        since_s = float(message.get("since_s") or 0.0)
        raw_steps = message.get("steps") or [message.get("step") or {}]
        steps = [_parse_step(raw_step) for raw_step in raw_steps]
        plan = self._plan_for(steps)
        used_names = {*plan.steps, *live.run_control.retired.names}
        used_names |= {occurrence.step for occurrence in live.watch.history.occurrences.values()}
        session_steps = self._session_steps(message)
        is_immediate = len(steps) == 1 and steps[0].keys().isdisjoint({"at", "when"})
        cache_key = json.dumps(steps[0])
        for step in steps:
            default_start = now if "when" in step else earliest_start
            step.setdefault("at", f"{default_start - since_s:.3f}s")
            _reserve_name(step, used_names)

        # Only an externally controlled run keeps its blast radius and quorum limits.
        seed, unlimited = message.get("seed"), not live.run_control.is_externally_controlled
        if is_immediate:
            cache = live.run_control.checked_steps
            if cache_key not in cache:
                cache[cache_key] = edits.checked_step(plan, steps[0])
            name, at_s = steps[0]["name"], self._earliest_start()  # validation has used up the lead time
            extended_plan = edits.with_checked_step(
                plan, cache[cache_key], name, at_s, seed=seed, unlimited=unlimited
            )
        else:
            extended_plan = edits.with_steps(plan, steps, since_s=since_s, seed=seed, unlimited=unlimited)
        new_step_names = {step["name"] for step in steps}
        require_injectable(extended_plan, new_step_names, live.driver.network)
        _refuse_past_starts(extended_plan, new_step_names, now)

        live.switch_plan(extended_plan)
        session_steps |= new_step_names  # in place, so that the session records its new steps
        live.scheduler.send_ahead()  # send the upcoming changes to the agents
        reply(_injection_reply(extended_plan, steps[0]["name"]))

    def _plan_for(self, steps: Sequence[Mapping[str, Any]]) -> Plan:
        """Retire the injected steps that are over, unless ``steps`` refer to them, and return the plan."""
        live = self._live
        # Any other run takes its end from the whole plan.
        if live.run_control.is_externally_controlled or live.finished_plan is not None:
            keep = {step.name for step in live.watch.scenario.timeline}
            keep |= {name.partition(".")[0] for name in live.reachability.unchecked_heals()}
            until_s = min(live.scheduler.begun_until, self._now())
            plan = live.run_control.retired.retire(live.scheduler.plan, until_s, keep=keep, upcoming=steps)
            if plan is not live.scheduler.plan:
                live.scheduler.set_plan(plan)
        return live.scheduler.plan

    def _session_steps(self, message: Mapping[str, Any]) -> set[str]:
        """Return the mutable set of step names of the client's session, whose ID is the message's ``whose``.

        A client without a session gets a new, empty set. Raises RequestRefused if the session has ended.
        """
        if "whose" not in message:
            return set()
        session_steps = self._live.run_control.steps_by_session.get(str(message["whose"]))
        if session_steps is None:
            raise RequestRefused("the experiment is over")
        return session_steps

    def _reply_when_active(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Reply with a step's targets and times once it is active.

        Reply with an error if the step does not exist or will never start.
        """
        live = self._live
        name = str(message.get("step"))
        was_over = live.has_ended  # on a kept network, steps start although the run is over

        def try_reply() -> bool:
            history, plan = live.watch.history, live.scheduler.plan
            occurrence = next(
                (
                    candidate
                    for candidate in history.occurrences.values()
                    if name in (candidate.step, candidate.name)
                ),
                None,
            )
            # The step is active once the agents have reported a state change at its start time.
            change = history.model_timeline.near(occurrence.start, TIME_TOLERANCE_S) if occurrence else None
            if occurrence is not None and change is not None:
                reply(journal_entries.fault_started_reply(occurrence, change, live.clock))
                return True
            if live.has_ended and not was_over:
                raise RequestRefused(f"the run was over before '{name}' began: {live.why or 'it was ended'}")
            if reason := live.triggers.abandon_reason(name):
                raise RequestRefused(reason)
            if name in plan.withdrawn:
                raise RequestRefused(
                    f"'{name}' will not start: this step, or a step that it depends on, was cancelled"
                )
            if occurrence is None and name not in plan.open_steps:
                raise RequestRefused(f"there is no step '{name}'")
            return False

        self._defer(try_reply, reply)

    def _reply_when_ended(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Reply once all occurrences of a step have ended, or with an error if one has no end."""
        live, name = self._live, str(message.get("step"))

        def try_reply() -> bool:
            plan = live.scheduler.plan
            occurrences = plan.index.by_name(name)  # none if the step is retired
            if any(one.permanent for one in occurrences):
                raise RequestRefused(f"'{name}' lasts until it is healed: give it a duration, or heal it")
            is_planned = name not in plan.open_steps and not any(one.pending for one in occurrences)
            if has_ended := is_planned and self._have_ended(one.name for one in occurrences[-1:]):
                reply({})
            return has_ended

        self._defer(try_reply, reply)

    def _have_ended(self, occurrences: Iterable[str]) -> bool:
        """Return whether the agents have reported a state change at the end time of each occurrence."""
        history = self._live.watch.history
        ends = (history.occurrences[name].end for name in occurrences)
        return all(end is None or history.model_timeline.near(end, TIME_TOLERANCE_S) for end in ends)

    def _await(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Make the client wait until a time has come and a condition holds, and then reply.

        The message's ``step`` has the time in ``at`` (default: now), and the optional condition in ``when``.
        ``at`` counts from the timeline time ``since_s``. Reply with an error if the condition is not met
        within the step's ``within``.
        """
        live, name = self._live, "awaited"
        since_s = float(message.get("since_s") or 0.0)
        current_time = f"{self._now() - since_s:.3f}s"
        # To parse these keys, put them in a step that does nothing. That step is never run.
        step = {"at": current_time, **message["step"], "name": name, "activity": IDLE}
        retired = live.run_control.retired
        scenario = edits.scenario_with_steps(retired.restore(live.scheduler.plan), [step], since_s)
        awaited_step = scenario.timeline[-1]

        def try_reply() -> bool:
            plan, now = replace(retired.restore(live.scheduler.plan), scenario=scenario), self._now()
            # The step's ``at`` on the timeline, or None while that time is unknown.
            opens_s = opens_at(plan, name, live.triggers.genesis_s())
            if opens_s is None or now < opens_s:
                return False
            condition = awaited_step.when
            result = None if condition is None else live.watch.evaluate(condition, since=opens_s)
            if result is None or result.answer is Answer.HELD:
                reply({"now_s": round(now, 3), "reason": result.reason if result else ""})
                return True
            deadline_s = wait_deadline(awaited_step.within, scenario.network.units, opens_s)
            if now > deadline_s:
                raise RequestRefused(f"condition not met within {deadline_s - opens_s:g} s: {result.reason}")
            return False

        self._defer(try_reply, reply)

    def _heal(self, message: Mapping[str, Any], reply: Reply) -> None:
        """End all active faults, and reply once they have ended.

        The pending steps of the client's session, whose ID is the message's ``whose``, are cancelled too. If
        the message lists ``steps``, only those steps are ended or cancelled.
        """
        live, at = self._live, self._earliest_start()
        plan = live.scheduler.plan
        if "steps" in message:
            self._end_faults_and_reply(edits.cancel_steps(plan, message["steps"], at), at, reply)
            return
        session_steps = live.run_control.steps_by_session.get(str(message.get("whose")), set())
        if session_steps:
            plan = edits.cancel_steps(plan, session_steps, at)
        self._end_faults_and_reply(edits.end_faults(plan, at), at, reply)

    def _withdraw(self, message: Mapping[str, Any], reply: Reply) -> None:
        """End a session's active faults and cancel its pending steps. ``whose`` is the session's ID."""
        live, at = self._live, self._earliest_start()
        session_steps = live.run_control.steps_by_session.get(str(message.get("whose")), set())
        self._end_faults_and_reply(edits.cancel_steps(live.scheduler.plan, session_steps, at), at, reply)

    def _leave(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Withdraw a session's steps and close the session."""
        self._withdraw(message, reply)
        self._live.run_control.steps_by_session.pop(str(message.get("whose")), None)

    def _end_faults_and_reply(self, new_plan: Plan, at: float, reply: Reply) -> None:
        """Switch to a plan that ends some faults at ``at``, and reply once they have ended."""
        live = self._live
        old_plan = live.scheduler.plan
        # The faults to wait for are those that have started and that the new plan changes.
        ended_names = [
            occurrence.name
            for occurrence in new_plan.occurrences
            if occurrence not in old_plan.occurrences and occurrence.start_s <= at
        ]
        live.switch_plan(new_plan)
        live.scheduler.send_ahead()

        def try_reply() -> bool:
            if self._have_ended(ended_names):
                reply({"healed": ended_names})
                return True
            return False

        self._defer(try_reply, reply)

    def _expect(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Tell a client how and when to judge its expectation; nothing is judged here.

        The reply's ``scenario`` is the running scenario, with the message's ``expect`` as its only
        expectation. ``closes_s`` is the timeline time from which it can be judged, or None if that is not
        known yet. If the message has no expectation, ``closes_s`` is when the faults can be judged.
        """
        live = self._live
        plan = live.scheduler.plan
        # After the run, the scheduler's plan no longer has the run's faults, which this client asks about.
        if live.run_control.is_externally_controlled and live.finished_plan is not None:
            plan = live.finished_plan
        plan = live.run_control.retired.restore(plan)
        expectations = [message["expect"]] if message.get("expect") else []
        scenario = edits.with_only(plan.scenario, expectations)
        now = self._now()
        # The end of the run matters only to a client that controls it. Others go on using the network.
        is_over = live.has_ended and live.run_control.is_externally_controlled
        closes_s = now if is_over else judged_at(plan, scenario.expect, live.expected)
        if closes_s is not None and not is_over:
            closes_s += live.watch.longest_stop_s(live.clock.now())
        reply({"scenario": scenario.resolved, "closes_s": closes_s, "now_s": now, "over": is_over})

    def _steady(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Reply once the network is in its steady state.

        Before the timeline starts, that is the scenario's own steady state. Afterwards, the client defines it
        with the expectation in the message's ``expect``.
        """
        live = self._live
        requested_at = live.clock.now()
        if live.clock.zero is None:  # the timeline has not started

            def try_reply() -> bool:
                self._refuse_if_over()
                if live.watch.steady(live.clock.now()).reached:
                    reply({"verdict": "held", "reason": "the network is in its steady state"})
                    return True
                return False

            self._defer(try_reply, reply)
            return
        plan = live.run_control.retired.restore(live.scheduler.plan)
        scenario = edits.with_only(plan.scenario, [message.get("expect")])
        self._defer(self._poll_expectation(scenario.expect[0], requested_at, reply), reply)

    def _poll_expectation(
        self, expectation: Expectation, requested_at: float, reply: Reply
    ) -> Callable[[], bool]:
        """Return a poll function that replies once the expectation has held long enough or timed out.

        The condition must become true within ``within_s`` of ``requested_at``, and then stay true for
        ``hold_s``. The poll function returns whether it has replied.
        """
        live = self._live
        units = live.scheduler.plan.scenario.network.units
        within_s, hold_s = within_and_hold(expectation, units, live.watch.history.hold_s())
        deadline = requested_at + within_s
        held_since: float | None = None

        def try_reply() -> bool:
            nonlocal held_since
            now = live.clock.now()
            snapshot = live.watch.history.snapshot
            result = live.watch.evaluate(expectation.that, since=live.clock.timeline(requested_at))
            if result.answer is not Answer.HELD or snapshot is None:
                held_since = None
            else:
                if held_since is None:
                    held_since = snapshot.t
                if snapshot.t - held_since >= hold_s:
                    reply({"verdict": "held", "reason": result.reason})
                    return True
            # Past the deadline, keep waiting only if the condition became true in time and still is.
            began_in_time = held_since is not None and held_since <= deadline
            if now > deadline and not began_in_time:
                verdict = "unknown" if result.answer is Answer.UNKNOWN else "violated"
                reason = f"condition not met within {within_s:g} s: {result.reason}"
                reply({"verdict": verdict, "reason": reason})
                return True
            return False

        return try_reply

    # -- externally controlled runs

    def _begin(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Allow the timeline to start, and reply once it has.

        If the message has ``whose``, also open a client session with that ID. A session records the steps
        that its client injects.

        The reply's ``since_s`` is the timeline time from which the client's times count. It is 0 if the
        client controls the whole run, and the current time if the client joins a running network.
        """
        live = self._live
        live.run_control.begin(live.clock.now())

        def try_reply() -> bool:
            if live.clock.zero is None:  # the timeline has not started
                self._refuse_if_over()
                return False
            is_kept_after_run = live.finished_plan is not None
            if is_kept_after_run:
                self._forget_finished_steps()  # those of earlier sessions
            session = {}
            if "whose" in message:
                session["whose"] = message["whose"]
                live.run_control.steps_by_session[str(message["whose"])] = set()
            since_s = 0.0 if live.run_control.is_externally_controlled else live.clock.timeline()
            reply({"since_s": since_s, **session})
            return True

        self._defer(try_reply, reply)

    def _forget_finished_steps(self) -> None:
        """Drop the finished steps of earlier client sessions from a long-lived network's plan.

        A new session can then reuse their names. An ``anew`` event tells the judge to ignore their
        occurrences.
        """
        live = self._live
        old_plan = live.run_control.retired.restore(live.scheduler.plan)
        live.run_control.retired, live.run_control.checked_steps = RetiredSteps(), {}
        # A step counts as finished only once the agents have applied its last change.
        applied_until_s = live.scheduler.begun_until
        until_s = min(applied_until_s, live.clock.timeline())
        pruned_plan = edits.prune_finished(old_plan, until_s)
        old_steps = {step.name for step in old_plan.scenario.timeline}
        kept_steps = {step.name for step in pruned_plan.scenario.timeline}
        step_by_occurrence = {
            occurrence.name: occurrence.step for occurrence in live.watch.history.occurrences.values()
        }
        steps_with_occurrences = {occurrence.step for occurrence in pruned_plan.occurrences}
        dropped_occurrences = [
            name for name, step in step_by_occurrence.items() if step not in steps_with_occurrences
        ]
        live.scheduler.set_plan(pruned_plan)
        live.triggers.forget(old_steps - kept_steps)
        live.reachability.forget(dropped_occurrences)
        emit(live.write, AnewEvent, forgotten=dropped_occurrences)

    def _finish(self, message: Mapping[str, Any], reply: Reply) -> None:
        """End an externally controlled run, and reply once it is healed and judged. Its network stays up.

        The message may have these keys:

        - ``why``: the reason for which the client was interrupted.
        - ``failed``: the client's failures, which make the run inconclusive.
        - ``expect``: the expectations that the client added during the run.
        - ``skipped``: if true, the scenario's own expectations are not judged.
        """
        live = self._live
        if not live.run_control.is_externally_controlled:
            raise RequestRefused(
                "this network has no externally controlled run to finish: use 'seatrial down' to stop it"
            )
        interrupt_reason = str(message.get("why") or "")
        failure_reasons = "; ".join(map(str, message.get("failed") or ()))
        if not live.has_ended:
            live.scheduler.set_plan(live.run_control.retired.restore(live.scheduler.plan))
            # Judge what really ran: the steps with their actual durations, and the added expectations.
            scenario = edits.with_actual_durations(live.scheduler.plan)
            added_expectations = message.get("expect") or ()
            live.scenario_to_judge = edits.with_expectations(
                scenario, added_expectations, skipped=bool(message.get("skipped"))
            )
            if failure_reasons and not interrupt_reason:
                # Journal the failures as an unmet trigger, so that the judge takes them into account.
                emit(live.write, TriggerEvent, step="", when=failure_reasons, met=False)
        if interrupt_reason:
            live.end("interrupt", interrupt_reason)
        elif failure_reasons:
            live.end("abort", failure_reasons)
        else:
            live.end("plan", "")  # a regular end

        def try_reply() -> bool:
            is_finished = live.finished_plan is not None
            if is_finished:
                reply({})
            return is_finished

        self._defer(try_reply, reply)

    def _defer(self, try_reply: Callable[[], bool], reply: Reply) -> None:
        """Poll ``try_reply`` until it has replied to the client; send RequestRefused as an error."""

        def try_reply_or_refuse() -> bool:
            try:
                return try_reply()
            except RequestRefused as error:
                reply({"error": str(error), "refused": True})
                return True

        self._live.run_control.defer_reply(try_reply_or_refuse)

    def _refuse_if_over(self) -> None:
        if self._live.has_ended:
            raise RequestRefused(self._live.why or "the run is over")

    def _now(self) -> float:
        """Return the timeline time. Raises RequestRefused before the steady state."""
        if self._live.clock.zero is None:
            raise RequestRefused("the network is not in its steady state yet")
        return self._live.clock.timeline()

    def _earliest_start(self) -> float:
        """Return the timeline time for a change that should start immediately."""
        self._now()  # raises before the steady state
        return self._live.scheduler.earliest_start()


def _parse_step(step: Mapping[str, Any] | str) -> dict[str, Any]:
    """Convert a step, given as a mapping or as scenario YAML, to a dict."""
    if not isinstance(step, str):
        return dict(step)
    document = yaml_parser.read(step, "step")
    if document.problems or not isinstance(document.data, dict):
        problems = "; ".join([*map(str, document.problems), "not a valid step"])
        raise RequestRefused(
            f"{problems}: write partition=halves for=10s, or '{{for: 10s, partition: halves}}'"
        )
    return document.data


def _unused_name(used_names: Collection[str]) -> str:
    """Generate an unused step name."""
    return next(name for n in count(1) if (name := f"injected-{n}") not in used_names)


def _reserve_name(step: dict[str, Any], used_names: set[str]) -> None:
    """Name a step that has no name, and add its name to ``used_names``. Raises RequestRefused if taken."""
    step.setdefault("name", _unused_name(used_names))
    if step["name"] in used_names:
        raise RequestRefused(
            f"a step named '{step['name']}' already exists: choose another name (a later experiment"
            " can reuse the name once that step has ended)"
        )
    used_names.add(step["name"])


def _refuse_past_starts(plan: Plan, step_names: Collection[str], now: float) -> None:
    """Raise RequestRefused if an occurrence of these steps starts before the timeline time ``now``."""
    for occurrence in plan.occurrences:
        if occurrence.step in step_names and occurrence.start_s < now:
            raise RequestRefused(
                f"'{occurrence.name}' is scheduled in the past: it starts at {occurrence.start_s:g}s, "
                f"and the timeline is at {now:.1f}s"
            )


def _injection_reply(plan: Plan, step: str) -> dict[str, Any]:
    """Build the reply to ``inject``: the name, targets and end time of the step's first occurrence.

    The name has the key ``trial``. A step that is not scheduled yet has no occurrence. The reply then names
    the step itself, and ``waits`` says what it is waiting for.
    """
    occurrence = next((occurrence for occurrence in plan.occurrences if occurrence.step == step), None)
    if occurrence is None:
        return {"trial": step, "targets": [], "ends_s": None, "waits": why_open(plan, step)}
    return {"trial": occurrence.name, "targets": list(occurrence.chosen.targets), "ends_s": occurrence.end_s}
