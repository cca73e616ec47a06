"""A run's live network: its driver, journal and event loop.

``agent_events`` handles events from agents, and ``healing`` performs the final heal.
"""

from __future__ import annotations

import queue
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import asdict, replace
from math import inf
from pathlib import Path
from types import TracebackType
from typing import Any, Literal

from faults.fields import Duration
from runner.engine import credentials, journal_entries
from runner.engine.activities import Activities
from runner.engine.agent_events import AgentEvents
from runner.engine.calls.rounds import CallRounds
from runner.engine.clock import Events, RunClock
from runner.engine.control.handlers import ControlRequests
from runner.engine.control.server import ControlServer
from runner.engine.control.state import RunControl
from runner.engine.early_end import EarlyEnd, EarlyEndMode
from runner.engine.end_time import closes_at
from runner.engine.final_recovery import FinalRecovery
from runner.engine.gate_check import GateCheck, GateNeeds
from runner.engine.genesis import Genesis
from runner.engine.healing import heal
from runner.engine.journal_recorder import JournalRecorder
from runner.engine.kept_network import keep_running
from runner.engine.lease import LeaseRenewal
from runner.engine.observe.final_audit import run_audit, trace_last_reorgs
from runner.engine.observe.final_coverage import confirm_coverage
from runner.engine.observe.log_archive import LogArchive
from runner.engine.observe.logs import LogFollower
from runner.engine.observe.polling import Observation
from runner.engine.observe.reachability import ReachabilityMonitor
from runner.engine.periods import Periods
from runner.engine.preflight import PreflightError, check_hosts
from runner.engine.programs.watch import ProgramWatch
from runner.engine.quiet_period import QUIET_TICK_S, QuietPeriods
from runner.engine.readiness import Readiness
from runner.engine.scheduler import INTERACTIVE_LEAD_S, Scheduler
from runner.engine.stall_extension import StallExtension
from runner.engine.steady_state import SteadyStateWait
from runner.engine.stop_signals import Stop
from runner.engine.stop_wait import awaiting_stops
from runner.engine.triggers import Triggers
from runner.engine.wait_notices import WaitNotices
from runner.engine.watch_period import WatchPeriod
from runner.engine.workloads import WorkloadController
from runner.evidence.findings.share import names
from runner.judge.live.live_judge import LiveJudge
from runner.networks.agents.link import LinkError
from runner.networks.deploy.driver import DeployedDriver
from runner.networks.drivers import driver_of, lease_of
from runner.networks.local import LocalDriver
from runner.plan import edits, planner
from runner.plan.model import Plan, PlanError, PlannedOccurrence
from runner.plan.validate.host_requirements import (
    faulted_disks,
    filled_disks,
    intercepted_nodes,
    last_fault_end_s,
)
from runner.records.events.nodes import ProblemEvent
from runner.records.events.run import (
    EndCause,
    EndEvent,
    HealedEvent,
    HealEvent,
    ProgressEvent,
    RunEvent,
    SteadyEvent,
    StepEvent,
)
from runner.records.events.writing import Write, emit
from runner.records.machine import machine
from runner.records.run_directory import RunDirectory
from runner.records.running_programs import SAME_CANDIDATE
from runner.records.standard_checks import Derived
from runner.redaction import IN_LOGS
from runner.scenario.checks.standard_checks import bind
from runner.scenario.model import Expectation, Network
from runner.scenario.standard.deadline import deadline_of

TICK_S = 0.05
MIN_WAIT_S = 0.0001
MAX_START_WAIT_S = 60.0
"""The longest extension of a run for nodes that are still starting, beyond their start-up grace."""
NO_SAMPLES_TIMEOUT_S = 60.0
SLICE_S = 0.25
"""How long the event loop works on a backlog before it runs its timers."""


class _Interrupted(Exception):
    """A signal came while the network was being started."""


def _network_for(plan: Plan, *, externally_controlled: bool) -> Network:
    """Return the scenario's network, with the details of the plan that its driver needs before the start.

    These are the nodes that need their own disk or intercepted system calls for a storage fault, the time at
    which the last fault ends, and the seed.
    """
    # The plan does not show when the faults of an external client end.
    faults_end_s = None if externally_controlled else last_fault_end_s(plan)
    return replace(
        plan.scenario.network,
        disks=faulted_disks(plan),
        intercepted=intercepted_nodes(plan),
        lasts_s=faults_end_s,
        seed=plan.seed,
    )


class LiveRun:
    """The components of a run in progress. As a context manager, it always tears the network down."""

    def __init__(
        self,
        plan: Plan,
        directory: RunDirectory,
        lease_s: float | None,
        listener: Callable[[Mapping[str, Any]], None] | None,
        stop: Stop,
        *,
        led: bool = False,
        stays: bool = False,
        early: EarlyEndMode = "",
        clock: RunClock | None = None,
        phase: float = 0.0,
        needs_all_checks: bool = False,
        watches_deadline: bool = False,
        gate_needs: GateNeeds | None = None,
        watch_s: float | None = None,
        watch_flags: int | None = None,
    ) -> None:
        """Create the components; ``bring_up`` starts the network.

        ``lease_s`` overrides the network's default lease, and ``listener`` receives every journal event.
        ``led`` means that an external client controls the run, and ``stays`` that the network is always kept
        afterwards. ``early`` selects when the run may end before its plan does. With ``watches_deadline``,
        the last standard recovery is watched for a relapse until its deadline.
        """
        self._scenario = plan.scenario
        graces = journal_entries.startup_graces(plan.scenario.network).values()
        self._start_wait_s = MAX_START_WAIT_S + max(graces, default=0.0)
        self._directory = directory
        self._listener = listener
        self.write: Write = self._write
        self.stop = stop
        self.run_control = RunControl(externally_controlled=led)
        self._plan = plan
        self._is_interactive_only = stays and not led and not plan.scenario.timeline
        """Whether the network is only for interactive use, so the run ends after the steady state."""
        self._names = tuple(node.name for node in plan.nodes)
        self._events: Events = queue.SimpleQueue()
        self.clock = clock or RunClock()
        network = _network_for(plan, externally_controlled=led)
        tenants = {*self._names} - filled_disks(plan) if network.driver == "local" else ()
        # Judging can outlast the lease.
        self.record = JournalRecorder(
            directory,
            self._keep_lease,
            tenants=tenants,
            has_limited_overlay=lambda node: (
                isinstance(self.driver, LocalDriver) and self.driver.has_limited_overlay(node)
            ),
        )
        self.driver = driver_of(network, folder=self._scenario.folder)
        self.deployment = self.driver if isinstance(self.driver, DeployedDriver) else None
        self.watch = LiveJudge(self._scenario, derives=True)
        self.observation = Observation(self._scenario, self._names)
        self.scheduler: Scheduler
        self.reachability: ReachabilityMonitor
        self._log_archive = LogArchive(directory.logs, self.clock.now)
        self.logs = LogFollower(
            self.driver,
            self._names,
            self.watch.patterns(),
            self.write,
            facts=self.observation.patterns,
            time_of=self.clock.from_monotonic,
            archive=self._log_archive,
            counts_kinds=any(step.measure for step in self._scenario.timeline),
        )
        self.agent_events = AgentEvents(self)
        self.readiness = Readiness(
            self.driver, self.clock, self.write, self.fail, Path(self._scenario.folder)
        )
        self.programs = ProgramWatch(self, self._scenario.folder, directory.path)
        self._refuses_same = gate_needs is not None and not gate_needs.get("allows_same")
        self._genesis = Genesis(self.driver, self.clock, self.watch.facts)
        log = directory.logs / "activities.log"
        self.loads = WorkloadController(self, self._scenario, directory.path.name, plan.seed)
        self._calls = CallRounds(self, plan.seed)
        self._periods = Periods(self.clock, self.watch, self.write, self._calls)
        self._watch_period = WatchPeriod(self.clock, self.watch, self.write, watch_s, watch_flags)
        self.triggers = Triggers(self, self._genesis, self._periods.postpones)
        self._steady_state = SteadyStateWait(self, phase * self.observation.sampling_interval_s, TICK_S)
        self._phase, self._gate_check = phase, GateCheck(gate_needs, needs_all_checks=needs_all_checks)
        self.activities = Activities(self, self._scenario, log, self._events.put)
        self.lease = LeaseRenewal(
            lease_s if lease_s is not None else lease_of(self._scenario.network),
            self.clock,
            lambda seconds: self.driver.link.request("renew", lease=seconds),
        )
        self._early_end = EarlyEnd(early, self._scenario, self.watch, self._catch_up)
        self._final_recovery = FinalRecovery(self.watch, self.record, watches_deadline=watches_deadline)
        self._notices = WaitNotices(after_s=0.0)
        self._extension = StallExtension(self.watch)
        self._quiet_periods = QuietPeriods()
        self._is_quiet = False
        self._timeout_s = inf
        self._is_driver_opened = self._ended = self.is_down = False
        self.stalled = False
        """Whether a step gave up waiting after all faults had healed. The final reads can show why."""
        self._control: ControlServer | None = None
        self._closes_cache: tuple[Plan | None, float | None] = None, None
        """Cache of a plan and the close of its last window, which every loop iteration needs."""
        self.scenario_to_judge = plan.scenario
        """The scenario to judge, including additions by an external controller."""
        self.finished_plan: Plan | None = None
        """The plan of the finished run, while its network is kept."""
        self._end_reason = ("error", "ended early")
        self._cause: EndCause = ""
        self._remedy = ""
        self._observed_until = 0.0
        """When observation of the network ended."""

    def __enter__(self) -> LiveRun:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.tear_down()
        if self.deployment:
            self.deployment.remove()
        self.record.close()

    def _write(self, event: str, /, *, t: float | None = None, **fields: Any) -> None:
        """Journal an event and pass it to all subscribers."""
        now = self.clock.now() if t is None else t
        record = {"t": round(now, 6), "wall": self.clock.wall(now), "event": event, **fields}
        if IN_LOGS and isinstance(fields.get("text"), str):
            record["text"] = IN_LOGS.text(fields["text"])
        self.record.write(record)
        self.watch.feed(record)
        self._extension.feed(record)
        self.observation.follow(record)
        self.programs.follow(record)
        self._periods.follow(record)
        self._calls.follow(record)
        if self._listener is not None:
            self._listener(record)

    # -- up to the steady state

    def bring_up(self) -> None:
        """Start the network and the observation. Raises NetworkError, LinkError, PreflightError.

        Everything that can be validated without the network is checked first. If a stop is requested
        meanwhile, the run is marked as interrupted and the start is cut short.
        """
        self._check_prerequisites()
        if self.stop.is_requested:
            self._write_header()
            self.end("interrupt", self.stop.why)
            return
        self._is_driver_opened = True
        try:
            self._open_driver()
        except _Interrupted:
            self.end("interrupt", self.stop.why)
            return
        finally:
            self._write_header()
            self.journal_containers()
        # The driver's nodes have addresses, which facts may refer to.
        self._plan = replace(self._plan, nodes=tuple(self.driver.nodes))
        self._create_scheduler()
        self.lease.renew()
        if ending := self._gate_check.on_hosts(self._plan, self.driver.link.capabilities):
            self.end("abort", *ending)
            return
        check_hosts(self._plan, self.scheduler, self.driver.link)
        self.scheduler.apply_baseline()
        try:
            self.driver.start(
                lambda text: emit(self.write, ProgressEvent, text=text), self._poll_during_start
            )
        except _Interrupted:
            self.end("interrupt", self.stop.why)
            return
        self._start_observing()
        self.reachability.watch(self._plan)
        self._control = ControlServer(self._directory.path, self._events.put)

    def _check_prerequisites(self) -> None:
        """Load the credentials, and check everything that needs no network. Raises PreflightError."""
        problems = [
            *credentials.preload(self._scenario),
            *self.activities.check(),
            *self.observation.check(),
            *self.loads.check(),
        ]
        if problems:
            raise PreflightError(problems)

    def _open_driver(self) -> None:
        """Deploy the network if the scenario has ``deploy``, and connect to its agents."""
        if self.deployment:
            self.deployment.deploy(self._directory.path, self.announce, self._raise_if_stopped)
        self.driver.open(
            self._directory.path,
            run=self._directory.path.name,
            lease_s=self.lease.lasts_s,
            on_event=self._events.put,
        )

    def _create_scheduler(self) -> None:
        """Create the fault scheduler and the reachability monitor, which both need the link to the agents."""
        link = self.driver.link
        self.scheduler = Scheduler(self._plan, link, self.clock, lease_s=self.lease.lasts_s, write=self.write)
        self.reachability = ReachabilityMonitor(link, self.clock, self._names, self._plan.seed, self.write)
        # Notify the monitor and the activities whenever a planned change begins.
        self.scheduler.on_begun.append(
            lambda change, at: self.reachability.on_change(
                change, self.scheduler.plan, self.scheduler.next_at()
            )
        )
        self.scheduler.on_begun.append(lambda change, at: self.activities.on_change(change))
        self.scheduler.on_begun.append(lambda change, at: self.triggers.on_change(self.scheduler.plan))

    def _write_header(self) -> None:
        """Journal the ``run`` event, which describes the scenario, the nodes and this machine."""
        header = journal_entries.header(self._plan, self.driver.nodes, self._directory.path.name)
        header |= {
            "log_patterns": list(self.watch.patterns()),
            "watches_processes": True,
            "machine": machine(),
        }
        if self.run_control.is_externally_controlled:
            header["led"] = True
        emit(self.write, RunEvent, **header)

    def journal_containers(self, *, final: bool = False) -> bool:
        """Journal the new events about containers that are not nodes; return whether there were any."""
        if self.deployment is None:
            return False
        events = self.deployment.container_events(final=final, is_abandoned=self._poll_during_sync)
        for event in events:
            self._write(event.pop("event"), t=self.clock.from_monotonic(event.pop("at")), **event)
        return bool(events)

    def _poll_during_sync(self) -> bool:
        """Renew the lease while a deployment's container events are read; return whether to stop waiting."""
        self._keep_lease()
        return self.is_abandoned

    def _keep_lease(self) -> None:
        if self.lease.due_in_s < 0 and not self.agent_lost and not self.is_down:
            try:
                self.if_reachable(self.lease.renew)
            except LinkError:
                self.lease.postpone()

    def announce(self, text: str) -> None:
        """Show a progress message to the user without writing it to the journal.

        Use this before the journal's first event and after its last one.
        """
        if self._listener is not None:
            now = self.clock.now()
            self._listener({"t": now, "wall": self.clock.wall(now), "event": "progress", "text": text})

    def _raise_if_stopped(self) -> None:
        if self.stop.is_requested:
            raise _Interrupted

    def _poll_during_start(self) -> None:
        """Process events during start-up, so that a signal need not wait for the last node."""
        self._raise_if_stopped()
        self.process_events(0)
        self.if_reachable(self.lease.renew_if_due)

    def _start_observing(self) -> None:
        """Make the agents poll the nodes and follow their logs."""
        self.observation.begin(self.driver, swept=self.reachability.scans_every_sample)
        self.logs.follow(restart=True)

    # -- the timeline

    def follow_timeline(self, timeout_s: float | None) -> None:
        """Wait for the steady state, run the plan until its last window closes, and record why it ended.

        ``timeout_s`` overrides the scenario's time limit. A signal, an error or a long gap in the samples
        ends the run earlier. The final audit of the nodes' blocks also runs here.
        """
        time_limit_s = self._timeout_s = timeout_s or self._limit("time") or inf
        max_sample_gap_s = self._limit("blind") or NO_SAMPLES_TIMEOUT_S
        # The gap before the first sample counts from now.
        self.agent_events.sample_arrived_at = self.clock.now()
        while not self._ended:
            # While no fault is near (a quiet period), wait longer, but wake up to renew the lease.
            wait_s = max(TICK_S, min(QUIET_TICK_S, self.lease.due_in_s)) if self._is_quiet else TICK_S
            self._process_events(wait_s, at_least=1)
            self.activities.poll_probes()
            self.journal_containers()
            if not self._end_on_problem(time_limit_s, max_sample_gap_s):
                self.if_reachable(self._tick)
        self._set_quiet(False)
        reads_back = self.ended_by == "plan" or self.stalled
        if reads_back and self._early_end.spares_final_reads(self.clock.now(), self.record):
            self._end_reason, self.stalled = ("violated", ""), False
        if self.ended_by in ("plan", "decided"):
            self._await_observations()
        self._timeout_s = inf
        # Re-read the nodes' blocks after a complete run, or if a step timed out after all faults had healed.
        if self.ended_by in ("plan", "decided") or self.stalled:
            run_audit(self)

    def _await_observations(self) -> None:
        """Keep observing until the safety claims have seen each node since the last fault, or given up."""
        if self.run_control.is_externally_controlled and self.scenario_to_judge.standard:
            self._await_recovery()
        expectations = bind(self.scenario_to_judge, self.watch.scenario.derived).expect
        due_at = self.clock.now()
        until, examined = due_at + self._start_wait_s, None
        has_rare_queries = bool(self.observation.rare_queries)
        polled_by = self.agent_events.edge_polls.close_run(self.watch, due_at) if has_rare_queries else due_at
        while self.clock.now() < until and not (self.is_abandoned or self.agent_lost):
            if self.watch.history.snapshot is not examined:
                examined = self.watch.history.snapshot
                is_owed = self.clock.now() < polled_by or self.watch.awaits_observation(expectations)
                if not (is_owed or self.watch.awaits_excess(expectations, due_at=due_at)):
                    return
            self.process_events()
            self.activities.poll_probes()
            self.if_reachable(self._keep_observing)

    def _await_recovery(self) -> None:
        """Keep observing until the faults that a client has healed have a standard recovery, or none."""
        while not (self.is_abandoned or self.agent_lost):
            now = self.clock.now()
            faults = (one for one in self.watch.history.occurrences.values() if not one.permanent)
            is_active = any(one.start <= now < (inf if one.end is None else one.end) for one in faults)
            if is_active or self._final_recovery.is_decided(now):
                return
            self.process_events()
            self.if_reachable(self._keep_observing)

    def _end_on_problem(self, time_limit_s: float, max_sample_gap_s: float) -> bool:
        """End the run after a signal, an error, a timeout or a long gap in the samples.

        Return whether one of these has occurred.
        """
        now = self.clock.now()
        if self.stop.is_requested:
            self.end("interrupt", self.stop.why)
        elif self.agent_events.loss_reason:
            self.end("error", self.agent_events.loss_reason)
        elif directory_problem := self.record.directory_problem():
            emit(self.write, ProblemEvent, text=directory_problem)
            self.end("error", directory_problem)
        elif now > time_limit_s:
            self.end("timeout", f"the run took longer than {time_limit_s:g} s")
        elif now - self.agent_events.sample_arrived_at > max_sample_gap_s:
            self.end("error", f"no samples arrived from the agents for {max_sample_gap_s:g} s")
        else:
            return False
        return True

    def _tick(self) -> None:
        self._keep_observing()
        self.programs.poll()
        if self.clock.zero is None:  # the steady state has not been reached
            self._steady_state.check()
        elif self._refuses_same and self.programs.is_candidate_same(self.scheduler.plan):
            self._gate_check.gaps.append(SAME_CANDIDATE)
            self.end("abort", SAME_CANDIDATE.text, "unjudgeable")
        else:
            self._advance_timeline()

    def _keep_observing(self) -> None:
        """Renew the lease, poll readiness, and follow moved nodes."""
        self.lease.renew_if_due()
        self.readiness.poll()
        # A node has moved to another host, which must be told to observe it.
        if self.agent_events.has_moved_node:
            self.lease.renew()
            self._start_observing()
            self.reachability.watch(self.scheduler.plan, restart=True)
            self.agent_events.has_moved_node = False

    def if_reachable(self, work: Callable[[], None]) -> None:
        """Run ``work``, which sends requests to the agents, unless they are unreachable at the moment.

        Also skip ``work`` if a host has reconnected but the run has not yet processed that host's events.
        Those events may show that its lease expired while it was away.

        A connection that is lost during ``work`` raises no error. Skipped work is not queued, so the caller
        must try again.
        """
        link = self.driver.link
        if not link.reachable:
            return
        # These hosts are unreachable according to the processed events, but the link no longer awaits them.
        just_reconnected_hosts = self.agent_events.unreachable_hosts - link.awaited
        if just_reconnected_hosts:
            return
        try:
            work()
        except LinkError as error:
            if error.kind != "away":  # "away" is a lost connection that may come back
                raise

    def _limit(self, name: Literal["time", "blind"]) -> float | None:
        """Return the scenario's limit on the run time (``time``) or on a gap in the samples (``blind``).

        The result is in seconds, or None if the scenario sets no such limit.
        """
        limit: Duration | None = getattr(self._scenario.limits, name)
        return None if limit is None else limit.seconds(self._scenario.network.units)

    def begin_timeline(self, now: float, learnt: Any) -> None:
        """Record the steady state as the timeline's origin, and journal the planned steps.

        ``learnt`` holds the values that were measured in the steady state.
        """
        if not (self.programs.has_baseline() and self._periods.may_begin_timeline()):
            return  # the next tick calls again
        event: SteadyEvent = {"t": now, "zero": now, "learnt": learnt}
        if self._phase:
            event["phase"] = self._phase
        if self._scenario.standard:
            derived = self.watch.scenario.derived
            event["derived"] = asdict(derived)
            try:
                self._adopt(derived)
            except PlanError as error:
                self.end("abort", f"the steps do not fit what the steady state showed: {error}")
                return
        self.clock.zero = now
        emit(self.write, SteadyEvent, **event)
        if ending := self._gate_check.on_steady_state(self.watch):
            self.end("abort", *ending)
            return
        self._plan = awaiting_stops(self._plan)
        self.scheduler.set_plan(awaiting_stops(self.scheduler.plan))
        for occurrence in self._plan.occurrences:
            self._write_step(occurrence)
        self.triggers.on_change(self.scheduler.plan)

    def _adopt(self, derived: Derived) -> None:
        """Plan again with the adapted standard checks, on whose deadline the steps may depend."""
        self._scenario = self.watch.scenario
        if derived.stakes:
            self._plan = planner.with_stakes(self._plan, derived.stakes)
            self.scheduler.set_plan(planner.with_stakes(self.scheduler.plan, derived.stakes))
            self.reachability.watch(self.scheduler.plan)
            powers = names([f"{node} {stake:.15g}" for node, stake in derived.stakes.items()], 12)
            emit(self.write, ProgressEvent, text=f"the quorum follows the reported voting power: {powers}")
        self._plan = planner.again(replace(self._plan, scenario=self._scenario))
        current = self.scheduler.plan
        self.scheduler.set_plan(planner.again(replace(current, scenario=bind(current.scenario, derived))))
        emit(self.write, ProgressEvent, text=f"the recovery deadline is {deadline_of(self._scenario)}")

    def _advance_timeline(self) -> None:
        """Send the upcoming changes to the agents, and end the run when it is due."""
        if self.triggers.awaits_read_back:
            self.loads.read_back_so_far(lambda: self.if_reachable(self._keep_faults_on_time))
            self.triggers.has_read_back()
        self._keep_faults_on_time()
        self._periods.advance(self.scheduler.plan)
        is_watching = self._watch_period.goes_on(self.scheduler.plan)
        closes_s = None if is_watching or self._periods.are_pending else self._last_window_closes_s()
        now = self.clock.now()
        restart_delay_s = self.watch.longest_stop_s(now) + self.agent_events.restart_delay_s(now)
        # Slow the heartbeats and the event loop down while no fault is near, unless something needs them.
        needs_exact_timers = self.reachability.busy or self.readiness.is_waiting or self.activities.has_probes
        no_fault_is_near = self._quiet_periods.includes(self.scheduler.plan, self.clock.timeline(), closes_s)
        self._set_quiet(no_fault_is_near and not needs_exact_timers)
        self._end_if_due(closes_s, restart_delay_s)

    def _keep_faults_on_time(self) -> None:
        self.reachability.run_due()
        self.scheduler.send_ahead()

    def _end_if_due(self, closes_s: float | None, restart_delay_s: float) -> None:
        """End the run if it has reached its planned end, or if its verdict allows an early end.

        The planned end is ``closes_s``, the timeline time at which the last expectation window closes. It is
        None while unknown, and until ``measure`` and ``watch`` have ended. Six things can postpone that end:

        - Nodes were slow to stop or were restarted late, by ``restart_delay_s``.
        - A host stalled, and an expectation is failing.
        - A restarted node is still starting. The run waits for at most ``_start_wait_s``.
        - A liveness probe may be restarting a node. This also postpones an early end.
        - The judge needs more time to see whether the chain keeps growing.
        - The standard recovery has no result yet, or is being watched for a relapse.
        """
        # The time since the run was due to end. It is negative before then, and while the end is unknown.
        overdue_s = -1.0 if closes_s is None else self.clock.timeline() - closes_s - restart_delay_s
        if overdue_s >= 0:
            self.process_events(0)  # decide on the latest observations
            if self.is_abandoned:
                return
            overdue_s = min(overdue_s, self._final_recovery.settled_for_s(self.clock.now()))
            self._announce_watch(self._final_recovery.watch_left_s)
        if overdue_s >= 0:
            overdue_s -= self._extension.seconds(self.clock.now())
        awaits_starting_nodes = 0 <= overdue_s < self._start_wait_s and self.watch.awaits_start
        # An externally controlled run is ended by its client instead.
        is_over = overdue_s >= 0 and not (awaits_starting_nodes or self.run_control.is_externally_controlled)
        if is_over and not self.watch.awaits_progress:
            if overdue_s > MAX_START_WAIT_S or not self.driver.link.awaits_probe_kill():
                self.process_events()
                self.end("plan", "")
        elif not self.triggers.has_undecided_exit:
            reason = self._early_end.check(
                self.scheduler.plan,
                self.clock.now(),
                self.clock.timeline(),
                self.record,
                awaits_period=self._periods.are_pending or self._scenario.watch is not None,
            )
            if reason:
                self.end(reason, "")

    def _announce_watch(self, left_s: float) -> None:
        if left_s >= 1 and self._notices.is_due("relapse", "recovered", self.clock.now()):
            text = f"watching for a relapse until the deadline, {left_s:.0f} s left (--brief skips this)"
            emit(self.write, ProgressEvent, text=text)

    def _catch_up(self) -> bool:
        """Ask the cluster first: once it owes no explanation of an exit, any that it gave is in the queue."""
        if self.driver.link.awaits_probe_kill():
            return False
        self.process_events(0)
        return not (self.is_abandoned or self.triggers.has_undecided_exit)

    def _last_window_closes_s(self) -> float | None:
        """Return the timeline time at which the current plan's last window closes; None if unknown."""
        cached_plan, closes_s = self._closes_cache
        if cached_plan is not self.scheduler.plan:
            closes_s = closes_at(self.scheduler.plan, self._scenario.expect)
            self._closes_cache = self.scheduler.plan, closes_s
        return closes_s

    def _set_quiet(self, quiet: bool) -> None:
        """Enter or leave a quiet period, in which the heartbeats and the event loop slow down."""
        # While quiet, repeat the call: heartbeats stay slow only as long as they all pass.
        if quiet or self._is_quiet:
            self._is_quiet = quiet
            self.if_reachable(lambda: self.reachability.set_quiet(quiet))

    def after_sample(self) -> None:
        """Evaluate triggers and abort conditions against the latest observations, and act on the result.

        ``result.step`` names a step that could not start or complete, and ``result.unmet`` gives the reason.
        That aborts the run; on a network that was kept after its run, it only cancels the step.
        """
        if self.clock.zero is None:  # the timeline has not started
            return
        result = self.triggers.evaluate(self.scheduler.plan)
        if result.step and self.finished_plan is not None:  # a kept network has no run to abort
            cancel_at_s = self.clock.timeline() + INTERACTIVE_LEAD_S
            self.switch_plan(edits.cancel_steps(self.scheduler.plan, {result.step}, cancel_at_s))
        elif result.abort or result.unmet:
            ends = [occurrence.last_s for occurrence in self.scheduler.plan.occurrences]
            # The run has stalled if the step gave up waiting after the last fault had ended.
            if result.step and ends and not self._ended:
                self.stalled = max(ends) < self.clock.timeline()
            self.end("abort", result.abort or result.unmet, "unrecovered" if result.is_unrecovered else "")
        elif result.plan is not None:
            self.switch_plan(result.plan)
            if not self._ended:
                self.if_reachable(self._keep_faults_on_time)

    def switch_plan(self, plan: Plan) -> None:
        """Switch to a new plan, and journal its new or changed fault occurrences."""
        self._set_quiet(False)
        old_occurrences = {occurrence.name: occurrence for occurrence in self.scheduler.plan.occurrences}
        self.scheduler.set_plan(plan)
        for occurrence in plan.occurrences:
            if old_occurrences.get(occurrence.name) != occurrence:
                self._write_step(occurrence)
        self.if_reachable(lambda: self.reachability.watch(plan))
        self.triggers.on_change(plan)

    def _write_step(self, occurrence: PlannedOccurrence) -> None:
        emit(self.write, StepEvent, **journal_entries.step(occurrence, self.clock.zero or 0.0))

    # -- events

    def process_events(self, wait_s: float = TICK_S) -> None:
        """Process all events that are queued now, waiting up to ``wait_s`` for the first."""
        self._process_events(wait_s, at_least=self._events.qsize())

    def _process_events(self, wait_s: float, *, at_least: int) -> None:
        """Handle the queued agent events and control requests, waiting up to ``wait_s`` for the first one.

        Events may arrive faster than they are handled, so the queue may never become empty. This method
        therefore also stops when its time slice is used up, provided that it has handled ``at_least`` events.
        The lease is renewed between events, so that it cannot expire meanwhile.

        Afterwards, poll the log sizes and retry the deferred control replies.
        """
        if self.clock.zero is not None:
            due_s = min(self.triggers.due_s, self.triggers.aim.due_s)
            wait_s = min(wait_s, max(due_s - self.clock.timeline(), MIN_WAIT_S))
        slice_end = self.clock.now() + wait_s + SLICE_S
        while (event := self.clock.next_event(self._events, wait_s)) is not None:
            if event["event"] == "control":
                ControlRequests(self).handle(event["message"], event["reply"])
            else:
                self.agent_events.dispatch(event)
            self.triggers.aim.recheck()
            if self.lease.is_active:
                self.if_reachable(self.lease.renew_if_due)
            wait_s = 0.0  # wait only for the first event
            at_least -= 1
            if at_least <= 0 and self.clock.now() > slice_end:
                break
        self.triggers.aim.recheck()
        if self.clock.timeline() >= self.triggers.due_s:
            self.after_sample()
        self._log_archive.poll_if_due()
        self.run_control.retry_replies()

    # -- the end

    def end(self, why: str, detail: str, cause: EndCause = "", remedy: str = "") -> None:
        """Mark the run as ended; the first reason wins.

        ``why`` is the kind of end, such as ``plan`` (the planned end) or ``abort``, and ``detail`` its
        explanation for the user. ``remedy`` is set only before the first fault.
        """
        if not self._ended:
            self._ended = True
            self._end_reason, self._cause, self._remedy = (why, IN_LOGS.text(detail)), cause, remedy

    def interrupt(self) -> None:
        """Record that a signal ended the run, although its timeline was complete."""
        self._end_reason = "interrupt", self.stop.why

    def fail(self, why: str) -> None:
        """End with an error, so that a node's failed set-up or replacement is not blamed on the network."""
        emit(self.write, ProblemEvent, text=why)
        self.end("error", why)

    def lease_ended(self) -> None:
        """End the run because the lease expired and the agents healed all faults."""
        self.end("lease", journal_entries.lease_expired_message(self.lease.lasts_s))

    @property
    def agent_lost(self) -> bool:
        """Whether an agent is permanently lost."""
        return bool(self.agent_events.loss_reason)

    @property
    def expected(self) -> tuple[Expectation, ...]:
        """The scenario's expectations."""
        return self._scenario.expect

    @property
    def is_listening(self) -> bool:
        """Whether the control socket is listening."""
        return self._control is not None

    @property
    def has_ended(self) -> bool:
        """Whether the run has ended; its network may still be there."""
        return self._ended

    @property
    def is_abandoned(self) -> bool:
        """Whether the run is being given up, and so should end quickly instead of finishing pending work.

        That is the case after a signal, a timeout or an error, and if the run ended before its steady state.
        It is never the case for a finished run whose network is kept up.
        """
        if self.finished_plan is not None:
            return False
        has_failed = self._ended and self.ended_by in ("interrupt", "timeout", "error")
        is_unsteady = self._ended and self.clock.zero is None
        return has_failed or is_unsteady or self.stop.is_requested or self.clock.now() > self._timeout_s

    @property
    def is_ending(self) -> bool:
        """Whether the run is ending and its network may be kept; injections are deferred meanwhile."""
        is_ended_or_about_to = self._ended or (self._is_interactive_only and self.clock.zero is not None)
        return is_ended_or_about_to and self.finished_plan is None

    @property
    def is_up(self) -> bool:
        """Whether the agents have been connected."""
        return hasattr(self, "scheduler")

    @property
    def ended_by(self) -> str:
        """The end reason, as written to the journal."""
        return self._end_reason[0]

    @property
    def why(self) -> str:
        """The explanation of a premature end; empty if the run completed."""
        return self._end_reason[1]

    def heal(self) -> list[str]:
        """Heal the network and journal the last logs and container events; describe anything unhealed."""
        try:
            end_reason, _ = self._end_reason
            event: HealEvent = {"why": end_reason}
            if "epoch" in self._scenario.network.units and self.clock.zero is not None:
                event["genesis"] = self._genesis.at()
            emit(self.write, HealEvent, **event)
            unhealed = heal(self) if self.is_up else []  # the function from ``healing``, not this method
            is_complete = end_reason in ("plan", "decided") and not (self.is_abandoned or self.agent_lost)
            if is_complete and self.driver.link.reachable and self.observation.traces_reorgs:
                with suppress(LinkError):
                    trace_last_reorgs(self)
        finally:
            self._observed_until = self.clock.now()
        confirm_coverage(self, self.logs, self._observed_until)
        if self.is_up and not (self.is_abandoned or self.agent_lost):
            halted = self.watch.possibly_halted(self.agent_events.runs, is_aborted=self.ended_by == "abort")
            self.logs.journal_fatal_lines(halted)
            self.programs.inspect_last(self._keep_lease)
        self.journal_containers(final=True)
        return unhealed

    def tear_down(self) -> list[str]:
        """Tear down the network and its resources; describe anything left behind."""
        self.is_down = True
        self.run_control.retry_replies()
        if self._control is not None:
            self._control.close()
            self._control = None
        self.activities.close()
        self.readiness.close()
        self.programs.close()
        leftovers = self.driver.close() if self._is_driver_opened else []
        self._log_archive.close()
        return leftovers

    def finish(self, left: list[str], *, kept: bool) -> None:
        """Journal what the teardown revealed, and how the run ended.

        ``left`` describes what could not be healed or removed, and ``kept`` is whether the network stays up.
        """
        self.journal_containers()
        emit(self.write, HealedEvent, left=left)
        end_reason, detail = self._end_reason
        emit(
            self.write,
            EndEvent,
            why=end_reason,
            detail=detail,
            cause=self._cause,
            remedy=self._remedy,
            gaps=self._gate_check.to_json(),
            kept=kept,
            over=round(self._observed_until, 6),
        )

    def keep_network(self) -> None:
        """Keep the network up until a signal, ``seatrial down`` or the agent's exit."""
        self.finished_plan = self.scheduler.plan  # this also marks the run as finished
        # A sample has only the changes since the previous one, so the samples after a discarded one are
        # useless. Restart the polling to get a full sample. ``swept`` adds a reachability scan to each.
        if self.agent_events.drops_samples or self.agent_events.is_in_final_stop:
            self.agent_events.drops_samples = self.agent_events.is_in_final_stop = False
            self.if_reachable(
                lambda: self.observation.begin(self.driver, swept=self.reachability.scans_every_sample)
            )
        keep_running(self, self.scheduler, self.readiness, self.reachability)
