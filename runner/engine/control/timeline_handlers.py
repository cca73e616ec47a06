"""Control requests for the timeline: inject, await, heal, expect, and begin or finish a run."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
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
from runner.judge.live import LiveJudge
from runner.networks.base import Driver
from runner.plan import edits
from runner.plan.model import Plan
from runner.plan.planner import opens_at, why_open
from runner.predicates.predicate import Answer
from runner.records.events.run import AnewEvent, TriggerEvent
from runner.records.events.writing import emit
from runner.scenario import yaml_parser
from runner.scenario.model import Expectation, Scenario
from runner.scenario.windows import wait_deadline, within_and_hold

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
    followed: Plan | None
    judged: Scenario

    @property
    def expected(self) -> tuple[Expectation, ...]:
        """The scenario's expectations."""

    @property
    def over(self) -> bool:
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
        """Add steps to the timeline. A step without ``at`` starts, or awaits its condition, from now."""
        live, now, soon = self._live, self._now(), self._earliest_start()
        plan, since = live.scheduler.plan, float(message.get("since_s") or 0.0)
        known = {s.name for s in plan.scenario.timeline}
        known |= {t.step for t in live.watch.history.occurrences.values()}
        steps = [_parse_step(s) for s in message.get("steps") or [message.get("step") or {}]]
        session_steps = live.run_control.present.get(str(message["whose"])) if "whose" in message else set()
        if session_steps is None:
            raise RequestRefused("the experiment is over")
        for step in steps:
            step.setdefault("at", f"{(now if 'when' in step else soon) - since:.3f}s")
            if step.setdefault("name", _unused_name(known)) in known:
                raise RequestRefused(
                    f"a step named '{step['name']}' already exists: choose another name (a later experiment"
                    " can reuse the name once that step has ended)"
                )
            known.add(step["name"])
        grown = edits.with_steps(
            plan,
            steps,
            since_s=since,
            seed=message.get("seed"),
            unlimited=not live.run_control.led,
        )
        names = {s["name"] for s in steps}
        require_injectable(grown, names, live.driver.network)
        new = [t for t in grown.occurrences if t.step in names]
        late = next((t for t in new if t.start_s < now), None)
        if late is not None:
            raise RequestRefused(
                f"'{late.name}' is scheduled in the past: it starts at {late.start_s:g}s, and the timeline"
                f" is at {now:.1f}s"
            )
        live.switch_plan(grown)
        session_steps |= names
        live.scheduler.send_ahead()
        reply(_injection_reply(grown, steps[0]["name"]))

    def _reply_when_active(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Reply with a step's targets and times once it is active."""
        live, name, over = self._live, str(message.get("step")), self._live.over

        def answered() -> bool:
            history, plan = live.watch.history, live.scheduler.plan
            occurrence = next((t for t in history.occurrences.values() if name in (t.step, t.name)), None)
            change = history.line.near(occurrence.start, TIME_TOLERANCE_S) if occurrence else None
            if occurrence is not None and change is not None:
                reply(journal_entries.fault_started_reply(occurrence, change, live.clock))
                return True
            if live.over and not over:
                raise RequestRefused(f"the run was over before '{name}' began: {live.why or 'it was ended'}")
            if why := live.triggers.abandon_reason(name):
                raise RequestRefused(why)
            if name in plan.withdrawn:
                raise RequestRefused(
                    f"'{name}' will not start: this step, or a step that it depends on, was cancelled"
                )
            if occurrence is None and name not in plan.open_steps:
                raise RequestRefused(f"there is no step '{name}'")
            return False

        self._defer(answered, reply)

    def _await(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Reply at a time given in step syntax: ``at`` a time, or ``when`` a condition holds."""
        live, name = self._live, "awaited"
        since = float(message.get("since_s") or 0.0)
        now = f"{self._now() - since:.3f}s"
        step = {"at": now, **message["step"], "name": name, "activity": IDLE}
        scenario = edits.scenario_with_steps(live.scheduler.plan, [step], since)
        waits = scenario.timeline[-1]

        def answered() -> bool:
            plan, now = replace(live.scheduler.plan, scenario=scenario), self._now()
            opens = opens_at(plan, name, live.triggers.genesis_s())
            if opens is None or now < opens:
                return False
            result = live.watch.evaluate(waits.when, since=opens) if waits.when is not None else None
            if result is None or result.answer is Answer.HELD:
                reply({"now_s": round(now, 3), "reason": result.reason if result else ""})
                return True
            until = wait_deadline(waits.within, scenario.network.units, opens)
            if now > until:
                raise RequestRefused(f"condition not met within {until - opens:g} s: {result.reason}")
            return False

        self._defer(answered, reply)

    def _heal(self, message: Mapping[str, Any], reply: Reply) -> None:
        """End all active faults. Pending steps remain, except those of the session ``whose``.

        With ``steps``, cancel only those.
        """
        live, at = self._live, self._earliest_start()
        if "steps" in message:
            self._end_with(edits.cancel_steps(live.scheduler.plan, message["steps"], at), at, reply)
            return
        session_steps = live.run_control.present.get(str(message.get("whose")), set())
        plan = (
            edits.cancel_steps(live.scheduler.plan, session_steps, at)
            if session_steps
            else live.scheduler.plan
        )
        self._end_with(edits.end_faults(plan, at), at, reply)

    def _withdraw(self, message: Mapping[str, Any], reply: Reply) -> None:
        """End a session's active faults and cancel its pending steps."""
        live, at = self._live, self._earliest_start()
        session_steps = live.run_control.present.get(str(message.get("whose")), set())
        self._end_with(edits.cancel_steps(live.scheduler.plan, session_steps, at), at, reply)

    def _leave(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Withdraw a session's steps and close the session."""
        self._withdraw(message, reply)
        self._live.run_control.present.pop(str(message.get("whose")), None)

    def _end_with(self, after: Plan, at: float, reply: Reply) -> None:
        """Switch to a plan that ends some faults at ``at``, and reply once they have ended."""
        live = self._live
        before = live.scheduler.plan
        names = [t.name for t in after.occurrences if t not in before.occurrences and t.start_s <= at]
        live.switch_plan(after)
        live.scheduler.send_ahead()

        def answered() -> bool:
            history = live.watch.history
            ends = [end for n in names if (end := history.occurrences[n].end) is not None]
            if all(history.line.near(end, TIME_TOLERANCE_S) for end in ends):
                reply({"healed": names})
                return True
            return False

        self._defer(answered, reply)

    def _expect(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Reply with the scenario reduced to this expectation (or none), and when it can be judged."""
        live = self._live
        plan = live.followed if live.followed is not None and live.run_control.led else live.scheduler.plan
        expectations = [message["expect"]] if message.get("expect") else []
        scenario = edits.load_document(
            {**plan.scenario.resolved, "abort": [], "expect": expectations}, "the expectation"
        )
        now, over = self._now(), live.over and live.run_control.led
        closes = now if over else judged_at(plan, scenario.expect, live.expected)
        reply({"scenario": scenario.resolved, "closes_s": closes, "now_s": now, "over": over})

    def _steady(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Reply once the network is in its steady state.

        The scenario defines that state before the timeline starts; afterwards the request's ``expect`` does.
        """
        live = self._live
        requested_at = live.clock.now()
        if live.clock.zero is None:

            def answered() -> bool:
                self._refuse_if_over()
                if live.watch.steady(live.clock.now()).reached:
                    reply({"verdict": "held", "reason": "the network is in its steady state"})
                    return True
                return False

            self._defer(answered, reply)
            return
        resolved = live.scheduler.plan.scenario.resolved
        scenario = edits.load_document(
            {**resolved, "abort": [], "expect": [message.get("expect")]}, "the expectation"
        )
        self._defer(self._poll_expectation(scenario.expect[0], requested_at, reply), reply)

    def _poll_expectation(
        self, expectation: Expectation, requested_at: float, reply: Reply
    ) -> Callable[[], bool]:
        """Return a poll function that replies once the expectation has held long enough or timed out."""
        live, units = self._live, self._live.scheduler.plan.scenario.network.units
        within_s, hold_s = within_and_hold(expectation, units, live.watch.history.hold_s())
        held_since: list[float] = []

        def answered() -> bool:
            now, snapshot = live.clock.now(), live.watch.history.snapshot
            result = live.watch.evaluate(expectation.that, since=live.clock.timeline(requested_at))
            if result.answer is not Answer.HELD or snapshot is None:
                held_since.clear()
            elif not held_since:
                held_since.append(snapshot.t)
            if held_since and snapshot is not None and snapshot.t - held_since[0] >= hold_s:
                reply({"verdict": "held", "reason": result.reason})
                return True
            if now > requested_at + within_s and not (
                held_since and held_since[0] <= requested_at + within_s
            ):
                verdict = "unknown" if result.answer is Answer.UNKNOWN else "violated"
                reply(
                    {
                        "verdict": verdict,
                        "reason": f"condition not met within {within_s:g} s: {result.reason}",
                    }
                )
                return True
            return False

        return answered

    # -- externally controlled runs

    def _begin(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Allow the timeline to start; once it has, reply with the origin of the client's times."""
        live = self._live
        live.run_control.begin(live.clock.now())

        def answered() -> bool:
            if live.clock.zero is None:
                self._refuse_if_over()
                return False
            if live.followed is not None:
                self._forget()
            client = {k: v for k, v in message.items() if k == "whose"}
            live.run_control.present |= {str(v): set() for v in client.values()}
            reply({"since_s": 0.0 if live.run_control.led else live.clock.timeline(), **client})
            return True

        self._defer(answered, reply)

    def _forget(self) -> None:
        """Drop finished steps when a new client session starts on a long-lived network."""
        live = self._live
        before = live.scheduler.plan
        until = min(live.scheduler.begun_until, live.clock.timeline())
        after = edits.prune_finished(before, until)
        steps = {s.name for s in before.scenario.timeline} - {s.name for s in after.scenario.timeline}
        known = {t.name: t.step for t in live.watch.history.occurrences.values()}
        stay = {t.step for t in after.occurrences}
        occurrences = [name for name, step in known.items() if step not in stay]
        live.scheduler.set_plan(after)
        live.triggers.forget(steps)
        live.reachability.forget(occurrences)
        emit(live.write, AnewEvent, forgotten=occurrences)

    def _finish(self, message: Mapping[str, Any], reply: Reply) -> None:
        """Heal and judge the run, keeping its network. A ``why`` marks the run as interrupted.

        ``expect`` lists the expectations added during the run, and ``failed`` the reasons why it is
        inconclusive. ``skipped`` omits the scenario's own expectations.
        """
        live = self._live
        if not live.run_control.led:
            raise RequestRefused(
                "this network has no externally controlled run to finish: use 'seatrial down' to stop it"
            )
        why = str(message.get("why") or "")
        failed = "; ".join(map(str, message.get("failed") or ()))
        if not live.over:
            scenario, more = edits.with_actual_durations(live.scheduler.plan), message.get("expect") or ()
            live.judged = edits.with_expectations(scenario, more, skipped=bool(message.get("skipped")))
            if failed and not why:
                emit(live.write, TriggerEvent, step="", when=failed, met=False)
        live.end("interrupt" if why else "abort" if failed else "plan", why or failed)

        def answered() -> bool:
            if live.followed is not None:
                reply({})
            return live.followed is not None

        self._defer(answered, reply)

    def _defer(self, answered: Callable[[], bool], reply: Reply) -> None:
        """Poll the callback ``answered`` until it replies to the client; send RequestRefused as an error."""

        def tried() -> bool:
            try:
                return answered()
            except RequestRefused as error:
                reply({"error": str(error), "refused": True})
                return True

        self._live.run_control.defer_reply(tried)

    def _refuse_if_over(self) -> None:
        if self._live.over:
            raise RequestRefused(self._live.why or "the run is over")

    def _now(self) -> float:
        """Return the timeline time. Raises RequestRefused before the steady state."""
        if self._live.clock.zero is None:
            raise RequestRefused("the network is not in its steady state yet")
        return self._live.clock.timeline()

    def _earliest_start(self) -> float:
        """Return the timeline time for a change that should start immediately."""
        self._now()
        return self._live.scheduler.earliest_start()


def _parse_step(step: Mapping[str, Any] | str) -> dict[str, Any]:
    """Convert a step, given as a mapping or as scenario YAML, to a dict."""
    if not isinstance(step, str):
        return dict(step)
    document = yaml_parser.read(step, "step")
    if document.problems or not isinstance(document.data, dict):
        why = "; ".join([*map(str, document.problems), "not a valid step"])
        raise RequestRefused(f"{why}: write partition=halves for=10s, or '{{for: 10s, partition: halves}}'")
    return document.data


def _unused_name(known: Collection[str]) -> str:
    """Generate an unused step name."""
    return next(name for n in count(1) if (name := f"injected-{n}") not in known)


def _injection_reply(plan: Plan, step: str) -> dict[str, Any]:
    """Describe a newly injected step."""
    occurrence = next((t for t in plan.occurrences if t.step == step), None)
    if occurrence is None:
        return {"trial": step, "targets": [], "ends_s": None, "waits": why_open(plan, step)}
    return {"trial": occurrence.name, "targets": list(occurrence.chosen.targets), "ends_s": occurrence.end_s}
