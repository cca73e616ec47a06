"""Dispatches and journals agent events, and tracks live nodes, unreachable hosts and sample times."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Protocol

from runner.engine.activities import Activities
from runner.engine.interfaces import EventLoop
from runner.engine.observe.edge_polls import EdgePolls
from runner.engine.observe.logs import LogFollower
from runner.engine.observe.polling import Observation
from runner.engine.observe.reachability import ReachabilityMonitor, infer_reachability
from runner.engine.readiness import Readiness
from runner.engine.scheduler import Scheduler
from runner.engine.start_up_helpers import StartUpHelpers
from runner.engine.triggers import Triggers
from runner.engine.workloads import WorkloadController
from runner.judge.live.live_judge import LiveJudge
from runner.networks.base import group_of
from runner.networks.description import Network
from runner.records.events.nodes import PlaceEvent
from runner.records.events.observations import SampleEvent, StopSampleEvent
from runner.records.events.run import ProgressEvent
from runner.records.events.union import EVENTS
from runner.records.events.writing import emit, emit_raw

UNEXPECTED = "the agent ended unexpectedly; see logs/agent.log in the run directory"
JOURNALLED_EVENTS = tuple(kind for kind, event in EVENTS.items() if "raw" in event.__annotations__)
"""The events that are declared as ``FromHost``. Each is journaled as it is, unless it has its own handler."""
LONGEST_WAIT_S = 360.0
"""Covers the Kubernetes ``CrashLoopBackOff`` delay of up to five minutes."""
MAX_BACKLOG_S = 3.0
"""An abandoned run stops processing samples once they are this old."""
MAX_CHECK_DELAY_S = 5.0
TIMESTAMP_FIELDS = ("at", "from", "to", "since", "lost", "back")


class EventConsumers(EventLoop, Protocol):
    """The components to which agent events are dispatched."""

    activities: Activities
    loads: WorkloadController
    logs: LogFollower
    observation: Observation
    readiness: Readiness
    scheduler: Scheduler
    triggers: Triggers
    reachability: ReachabilityMonitor
    watch: LiveJudge

    @property
    def is_abandoned(self) -> bool:
        """Whether the run ends because of a signal, a timeout or an error."""

    def after_sample(self) -> None:
        """Evaluate triggers and abort conditions against the latest observations."""

    def fail(self, why: str) -> None:
        """End the run with an error that is not the network's fault."""

    def lease_ended(self) -> None:
        """End the run because the lease expired and the agents healed all faults."""


class AgentEvents:
    """The handlers for agent events, and the state derived from them."""

    def __init__(self, live: EventConsumers) -> None:
        self._live = live
        self.runs: dict[str, bool] = {}
        """Node → whether its process is alive, for nodes that have been started."""
        self.sample_arrived_at = 0.0
        """When the last sample came."""
        self.sample_taken_at = self.node_started_at = float("-inf")
        """When the last sample was taken, and when a node was last started or resumed."""
        self._restart_due_since: dict[str, float] = {}
        """Node → the time since which its supervisor or a host command has been due to restart it."""
        self._longest_restart_delay_s = 0.0
        self._helpers = StartUpHelpers()
        self.edge_polls = EdgePolls()
        self.is_in_final_stop = False
        self.drops_samples = False
        """Whether a backlog was discarded. Later samples are deltas against it, so they are discarded too."""
        self.loss_reason = ""
        """Why an agent is permanently lost."""
        self.unreachable_hosts: set[str] = set()
        """Hosts that are unreachable, according to the events processed so far."""
        self.has_moved_node = False
        """Whether a node has moved to a host that does not observe it yet."""
        self.waiting: dict[int, list[Callable[[Mapping[str, Any]], None]]] = {}
        """PID of a running ``exec`` command → callbacks that wait for its exit."""
        self.codes: dict[int, int] = {}
        """PID of a finished ``exec`` command → its exit code."""
        # Event kind → its handler. The lambdas look up the parts of ``live`` only when an event arrives.
        self._handlers: dict[str, Callable[[Mapping[str, Any]], None]] = {
            **dict.fromkeys(JOURNALLED_EVENTS, self._on_node_event),
            "sample": self._on_sample,
            "parameters": lambda event: live.if_reachable(
                lambda: live.observation.supply_parameters(event, live.driver)
            ),
            "beat": lambda event: live.reachability.on_heartbeat(event),
            "began": lambda event: live.scheduler.on_applied(event),
            "line": self._on_log_line,
            **dict.fromkeys(
                ("log_read", "log_gap", "log_kinds"), lambda event: live.logs.handle_event(event)
            ),
            "lost": self._on_events_lost,
            **dict.fromkeys(
                ("load", "found", "read", "load_control", "executed"),
                lambda event: live.loads.handle_event(event),
            ),
            "gone": self._on_agent_lost,
            "link": self._on_link_changed,
            "given_up": self._on_host_abandoned,
            "awaited": self._on_restart_pending,
            "driver_error": lambda event: live.fail(event["text"]),
            "exec-exit": self._on_command_exit,
            "moved": self._on_node_moved,
            "beside": lambda event: live.activities.handle_event(event),
        }

    def restart_delay_s(self, now: float) -> float:
        """Return the longest supervisor restart delay so far, by which later windows are shifted.

        A restart that is still pending counts with its delay so far, up to ``LONGEST_WAIT_S``.
        """
        pending_delays = [min(now - due_at, LONGEST_WAIT_S) for due_at in self._restart_due_since.values()]
        return max([self._longest_restart_delay_s, *pending_delays])

    def dispatch(self, event: Mapping[str, Any]) -> None:
        """Dispatch one event, ignoring unknown kinds."""
        handler = self._handlers.get(event["event"])
        if handler is not None:
            handler(event)

    def _on_log_line(self, event: Mapping[str, Any]) -> None:
        """Pass a log line to the observers, or else to the log follower."""
        if not self._live.observation.add_log_line(event, self._live.driver.link):
            self._live.logs.handle_event(event)

    def _on_events_lost(self, event: Mapping[str, Any]) -> None:
        """Journal that a host dropped events while it was unreachable."""
        self._live.logs.handle_event(event)
        self._journal(event)

    def _on_agent_lost(self, event: Mapping[str, Any]) -> None:
        """Record in ``loss_reason`` why an agent is permanently lost."""
        self.loss_reason = str(event.get("why") or UNEXPECTED)

    def _on_host_abandoned(self, event: Mapping[str, Any]) -> None:
        """Stop waiting for an unreachable host to reconnect, and report why."""
        self.unreachable_hosts.discard(event["host"])
        emit(self._live.write, ProgressEvent, text=str(event["why"]))

    def _on_command_exit(self, event: Mapping[str, Any]) -> None:
        """Record the exit code of an ``exec`` command, and reply to the clients that wait for it."""
        self.codes[event["pid"]] = event["code"]
        for reply in self.waiting.pop(event["pid"], ()):
            reply({"code": event["code"]})

    def _on_restart_pending(self, event: Mapping[str, Any]) -> None:
        """Record since when a node's restart has been due, or forget it if the restart failed."""
        if event.get("failed"):
            self._restart_due_since.pop(event["node"], None)
        else:
            self._restart_due_since.setdefault(event["node"], self._run_time(event["at"]))

    def _on_node_moved(self, event: Mapping[str, Any]) -> None:
        """Reapply the active faults and the workload after a node has moved to another host."""
        self.has_moved_node = True
        self._live.scheduler.resend_state(partial(self._journal_move, event))
        self._live.if_reachable(lambda: self._live.loads.on_node_moved(event["node"]))

    def _journal_move(self, event: Mapping[str, Any], applied_at: float) -> None:
        """Journal that active faults now apply to a moved node, and for how long it escaped them."""
        # ``since`` is when the node's first process started on the new host, and ``at`` when that was
        # reported.
        moved_at = self._run_time(event["at"] if event["since"] is None else event["since"])
        # A node that active faults target ran without them from its move until ``applied_at``.
        leaked_s = max(0.0, applied_at - moved_at) if self._live.scheduler.affects(event["node"]) else 0.0
        fields = {key: event[key] for key in ("node", "host", "addresses", "pids", "netns")}
        emit(
            self._live.write,
            PlaceEvent,
            t=applied_at,
            **fields,
            why="the node moved to another host",
            leaked_s=round(leaked_s, 6),
        )

    def _on_node_event(self, event: Mapping[str, Any]) -> None:
        """Update state from a node or host event, and journal the event."""
        name = event["event"]
        is_clean_exit = name in ("exited", "crashed") and event.get("code") == 0
        # A node that an admin request told to leave is expected to exit.
        if is_clean_exit and self._live.activities.has_left(event["node"]):
            event = {**event, "expected": True}
        elif name in ("exited", "crashed") and self._live.triggers.awaits_halt(event["node"]):
            event = {**event, "may_be_planned": True}
        elif name == "crashed" and is_clean_exit and event["program"]:
            is_ready = self._live.readiness.has_passed(event["node"])
            if self._helpers.accepts_exit(event["node"], is_ready=is_ready):
                event = {**event, "expected": True}
        if name == "stopping":
            event = {**event, **_stop_terms(self._live.driver.network, event["node"])}
        if name in ("started", "resumed"):
            self._record_start(event)
        if name in ("started", "exited"):
            self._set_alive(event, alive=name == "started")
        elif name == "place":  # reports where a node runs, and the PIDs of its processes
            self._set_alive(event, alive=bool(event["pids"]))
        elif name == "down":
            self._restart_due_since.pop(event["node"], None)  # another fault keeps the node down
        elif name == "replace":  # the node is due to be restarted
            self._on_restart_pending(event)
        elif name == "wiped":
            self._live.readiness.wiped(event["node"])
        # Unless the node was only just discovered, its log may now be at another path.
        if name == "place" and event["why"] != "found":
            self._live.if_reachable(self._live.logs.follow)
        self._journal(self._live.logs.with_crash_line(event))
        if name == "lease":  # the lease has expired
            self._live.lease_ended()

    def _record_start(self, event: Mapping[str, Any]) -> None:
        """Record when a node was started or resumed and, if its restart was due, how long that took."""
        self.node_started_at = self._run_time(event["at"])
        due_since = self._restart_due_since.pop(event["node"], None)
        if due_since is not None:
            delay_s = min(self.node_started_at - due_since, LONGEST_WAIT_S)
            self._longest_restart_delay_s = max(self._longest_restart_delay_s, delay_s)

    def _set_alive(self, event: Mapping[str, Any], alive: bool) -> None:
        """Record whether a node's process is alive, and tell the readiness checks if it started or ended."""
        node = event["node"]
        was_alive = self.runs.get(node)
        log_size = event.get("logged")
        if event["event"] == "started" or (alive and not was_alive):
            self._live.readiness.started(node, event["at"], log_size)
            self._helpers.on_start(node, self._run_time(event["at"]))
            if not was_alive and self._live.readiness.has_passed(node) is False:
                self._journal_late_check(self._run_time(event["at"]))
        elif not alive:
            self._live.readiness.ended(node, log_size)
        self.runs[node] = alive

    def _journal_late_check(self, started_at: float) -> None:
        """A readiness check begins when the runner learns of the start. Its delay is not the node's."""
        now, zero = self._live.clock.now(), self._live.clock.zero
        if zero is not None and zero < started_at < now - MAX_CHECK_DELAY_S:
            period = {"from": started_at, "to": now, "lost_s": now - started_at}
            emit_raw(self._live.write, "host_stall", t=now, cause="unobserved", **period)

    def _journal(self, event: Mapping[str, Any]) -> None:
        """Journal an event with its timestamps converted to the run clock."""
        fields = {
            key: self._run_time(value) if key in TIMESTAMP_FIELDS and value is not None else value
            for key, value in event.items()
            if key not in ("event", "seq")
        }
        emit_raw(self._live.write, event["event"], t=fields.pop("at", None), **fields)

    def _on_link_changed(self, event: Mapping[str, Any]) -> None:
        """Handle the loss or recovery of the connection to a host's agent.

        A reconnection also restarts the timeout for missing samples.
        """
        live = self._live
        # ``back`` is the time of the reconnection; it is None while the host is unreachable.
        if event["back"] is None:
            self.unreachable_hosts.add(event["host"])
        else:
            self.unreachable_hosts.discard(event["host"])
            live.lease.renew_soon()
            live.scheduler.on_reconnect(event["generation"])
            self.sample_arrived_at = live.clock.now()
            live.if_reachable(lambda: live.reachability.watch(live.scheduler.plan))
        self._journal({key: value for key, value in event.items() if key != "generation"})

    def _on_sample(self, event: Mapping[str, Any]) -> None:
        """Journal a sample, pass it to the workloads, update the queries, and evaluate the triggers."""
        live, reachability = self._live, self._live.reachability
        # An abandoned run must end quickly, so it drops a sample that is more than ``MAX_BACKLOG_S`` old.
        # Samples are deltas, so once one is dropped, all later ones are dropped too.
        if live.is_abandoned and live.clock.now() - self._run_time(event["at"]) > MAX_BACKLOG_S:
            self.drops_samples = True
        if self.drops_samples:
            return
        # A sample may include a scan of which nodes reach each other. Otherwise, infer that from the present
        # heartbeats, unless they have changed since the sample was taken.
        is_stale = event["at"] < reachability.changed_at
        inferred_reachability = None
        if not reachability.scans_every_sample and not is_stale:
            inferred_reachability = infer_reachability(live.scheduler.model, reachability.heartbeats)
        self.sample_arrived_at = live.clock.now()
        self.sample_taken_at = sampled_at = self._run_time(event["at"])
        fields = live.observation.convert_sample(
            event, sampled_at, live.driver.link, inferred_reachability, self.runs
        )
        fields["t"] = sampled_at
        if self.is_in_final_stop:
            emit(live.write, StopSampleEvent, t=sampled_at, sample=fields)
            return
        emit(live.write, SampleEvent, **fields)
        if snapshot := live.watch.history.snapshot:
            self._helpers.on_sample(snapshot)
        live.loads.on_sample(fields["nodes"])
        live.if_reachable(
            lambda: live.observation.update_queries(live.driver, swept=reachability.scans_every_sample)
        )
        if live.observation.rare_queries and self.edge_polls.is_due(live.watch, sampled_at):
            live.if_reachable(lambda: live.observation.poll_rare_queries(live.driver))
        live.after_sample()

    def _run_time(self, at: float) -> float:
        return self._live.clock.from_monotonic(at)


def _stop_terms(network: Network, node: str) -> dict[str, Any]:
    """Return the fields of a ``stopping`` event that say which exit codes are clean."""
    group = group_of(network, node)
    terms: dict[str, Any] = {}
    if group.stop and group.stop.clean_codes:
        terms["clean_codes"] = group.stop.clean_codes
    if network.checks_stop_codes:
        terms |= {"strict": True, "learns_codes": True}
        if any(one.versions for one in network.groups):
            terms["previous_version"] = group.version or ""
    return terms
