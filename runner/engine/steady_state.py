"""The wait for the steady state, from which the timeline begins."""

from __future__ import annotations

from queue import SimpleQueue
from typing import Any, Protocol

from runner.engine.agent_events import AgentEvents
from runner.engine.clock import RunClock
from runner.engine.control.state import RunControl
from runner.engine.observe.polling import Observation
from runner.engine.scheduler import Scheduler
from runner.engine.wait_notices import WaitNotices
from runner.engine.workloads import WorkloadController
from runner.judge.live.live_judge import LiveJudge
from runner.networks.base import Driver, group_of
from runner.plan.descriptions import format_time
from runner.records.events.run import EndCause, ProgressEvent
from runner.records.events.writing import Write, emit
from runner.scenario.checks.windows import within_and_hold
from runner.scenario.model import All, Is, Named, Scenario, That


class SteadyStateContext(Protocol):
    """The parts of a run that the wait for the steady state uses."""

    agent_events: AgentEvents
    clock: RunClock
    driver: Driver
    loads: WorkloadController
    observation: Observation
    run_control: RunControl
    scheduler: Scheduler
    watch: LiveJudge
    write: Write

    @property
    def has_ended(self) -> bool:
        """Whether the run has ended; its network may still be there."""

    def begin_timeline(self, now: float, learnt: Any) -> None:
        """Record the steady state as the timeline's origin, and journal the planned steps."""

    def end(self, why: str, detail: str, cause: EndCause = "", remedy: str = "") -> None:
        """Mark the run as ended; the first reason wins."""


class SteadyStateWait:
    """Starts the workloads, then the timeline, and announces what is awaited meanwhile."""

    def __init__(self, live: SteadyStateContext, delay_s: float = 0.0, tick_s: float = 0.0) -> None:
        """A sample completes the steady state, so without ``delay_s`` faults begin in step with the polls.

        ``tick_s`` is the longest time between two calls of ``check``.
        """
        self._live = live
        self._delay_s, self._tick_s = delay_s, tick_s
        self._begins_at: float | None = None
        self._warm_up_s = 0.0
        """The time spent waiting for workloads, which does not count against the network's deadline."""
        self._warming_since: float | None = None
        """The time of the previous check, if it was waiting for workloads."""
        self._notices = WaitNotices()
        self._has_announced = False

    def check(self) -> None:
        """Begin the timeline if the steady state is reached, and end a run that cannot reach it.

        Also start the workloads, and announce what is still awaited.
        """
        live = self._live
        now = live.clock.now()
        fail_on_exited_nodes(live)
        # Time spent waiting for workloads does not count against the steady state's deadline.
        if self._warming_since is not None:
            self._warm_up_s += now - self._warming_since
        state = live.watch.steady(now - self._warm_up_s)
        if live.has_ended:
            return
        # Workloads start as soon as all nodes respond, since the steady state is measured under load.
        if live.loads.unstarted and (state.reached or live.watch.all_respond):
            live.loads.begin(now)
        measured_timings = state.learnt  # such as ``hold_s``, the time for which the steady state must hold
        # Why the workloads are not ready yet, if they are not.
        workload_reason = live.loads.pending_reason(now, measured_timings.get("hold_s", 0.0))
        self._warming_since = now if workload_reason else None
        if state.reached and not workload_reason:
            if live.observation.awaits_first_blocks:
                return
            if self._begins_at is None:
                self._begins_at = now + self._delay_s
            wait_s = self._begins_at - now
            if live.run_control.may_begin() and wait_s <= self._tick_s:
                if wait_s > 0:  # the next sample would cut a wait for events short
                    live.clock.next_event(SimpleQueue(), wait_s)
                live.begin_timeline(max(now, self._begins_at), measured_timings)
            return
        self._begins_at = None
        # An externally controlled run may temporarily lose a steady state that it had reached.
        if state.failed and not live.run_control.tolerates_unsteady(now):
            cause: EndCause = "never_steady" if state.was_never_met else ""
            live.end("abort", f"the steady state was not reached: {state.reason}", cause, state.remedy)
        else:
            self._announce(now, workload_reason or state.reason)

    def _announce(self, now: float, reason: str) -> None:
        """Report what the steady state is waiting for, and its requirements the first time."""
        if not self._notices.is_due("steady state", reason, now):
            return
        if not self._has_announced and (requirements := _requirements(self._live.watch.scenario)):
            emit(self._live.write, ProgressEvent, text=f"the steady state needs {requirements}")
        self._has_announced = True
        emit(self._live.write, ProgressEvent, text=f"waiting for the steady state: {reason}", awaited=reason)


def _requirements(scenario: Scenario) -> str:
    """Describe the conditions of the ``before`` expectations, with their deadlines."""
    requirements = []
    for expectation in scenario.expect:
        if expectation.phase == "before":
            condition = _describe_condition(expectation.that)
            within_s, _ = within_and_hold(expectation, scenario.network.units)
            requirements.append(f"{condition} within {format_time(within_s)}")
    return "; and ".join(requirements)


def _describe_condition(expression: That) -> str:
    """Describe a condition in a few words."""
    if isinstance(expression, Is):
        return str(expression.bound)
    if isinstance(expression, Named):
        return expression.text or expression.predicate.name
    if isinstance(expression, All):
        return expression.name or f"[{', '.join(map(_describe_condition, expression.parts))}]"
    return f"not {_describe_condition(expression.inner)}"


def fail_on_exited_nodes(live: SteadyStateContext) -> None:
    """End the run if a node exited before the steady state, since results would be meaningless."""
    exited = [name for name, is_alive in live.agent_events.runs.items() if not is_alive]
    # Ignore nodes that are restarted automatically.
    exited = [name for name in exited if group_of(live.driver.network, name).restarts != "always"]
    if exited:
        # Confirm with the agent that the node has no process left.
        members = live.driver.link.request("members", nodes=exited)
        without_processes = [name for name in exited if name in members and not members[name]]
        for node in without_processes:
            log = live.driver.log_of(node)
            log_hint = "" if log is None else f"; see {log}"
            live.end("error", f"{node} ended by itself before the steady state{log_hint}", "node_exited")
