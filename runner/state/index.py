"""An index of the journal's events by kind. Times are on the run clock."""

from __future__ import annotations

from collections.abc import Container, Mapping
from dataclasses import dataclass, field
from functools import cached_property, partial
from math import inf
from typing import Any, cast, get_args, get_origin, get_type_hints

from faults.fault import NodeInfo
from runner.evidence.findings.spans import Spans
from runner.evidence.observed.fact_history import Replies, Reply
from runner.evidence.observed.graph_algorithms import Reach, as_reach
from runner.evidence.observed.log_index import LOG_EVENTS, LogIndex
from runner.evidence.observed.node_states import Duty, State
from runner.evidence.observed.process_index import PROCESS_EVENTS, Crash, ProcessIndex
from runner.evidence.observed.stops import Stop
from runner.evidence.observed.visibility import resolution_s
from runner.records.events import evidence, run, workloads
from runner.records.events import nodes as node_events
from runner.records.events.base import Pairs
from runner.records.events.observations import FatalLineEvent, SampleEvent
from runner.records.events.union import EVENTS, kinds, typed
from runner.records.participants import with_stakes
from runner.state import byzantine_events, probe_kills, workload_reads, workload_writes
from runner.state.byzantine_nodes import ByzantineNodes
from runner.state.costs import Costs
from runner.state.desired_state import ModelTimeline, model_of
from runner.state.failed_commands import FailedCommand, failed_commands
from runner.state.host_outages import Outages, UnlocatedNodes
from runner.state.node_timeline import NODE_EVENTS, NodeTimeline
from runner.state.occurrences import Event, occurrence_of
from runner.state.process_samples import ProcessSample, ProcessSamples
from runner.state.timeline import Timeline
from runner.state.version_periods import VersionPeriods
from runner.workload.executions import Executions
from runner.workload.history import WorkloadHistories

MAX_NODES_SCANNED_PER_SAMPLE = 16
"""The largest network that gets a reachability scan with every sample.

Samples record the scan's result only when it changed.
"""
SETTLED_S = 1.0
"""The time after a node's start from which its responses come from the new process."""


@dataclass
class JournalIndex(Timeline):
    """All events of a run by kind, in the order of the journal.

    A field of the type ``list[SomeEvent]`` collects those events. A method ``_KIND`` is then called for each.
    """

    header: run.RunEvent = field(default_factory=lambda: cast("run.RunEvent", {}))
    """Empty until the first event."""
    nodes: tuple[NodeInfo, ...] = ()
    model_timeline: ModelTimeline = field(default_factory=ModelTimeline)
    heartbeats: dict[tuple[str, str], list[tuple[float, bool | None]]] = field(default_factory=dict)
    """Heartbeat transitions per monitored pair, as (since, passing). None means unobservable."""
    port_beats: dict[tuple[str, str, str | int, str], list[tuple[float, bool | None]]] = field(
        default_factory=dict
    )
    """Transitions as in ``heartbeats``, by source, destination, port and protocol with direction."""
    outages: Outages = field(default_factory=Outages)
    unfollowed: UnlocatedNodes = field(default_factory=UnlocatedNodes)
    unobservable_since: dict[str, float] = field(default_factory=dict)
    """Per node, the time from which it stayed unobservable, e.g. because its host was lost."""
    reachability_scans: list[tuple[float, Reach]] = field(default_factory=list)
    streams: list[evidence.StreamsEvent] = field(default_factory=list)
    unattributed: list[tuple[float, Pairs]] = field(default_factory=list)
    """Each change of the node pairs that may be connected through a proxy or NAT."""
    short_flows: list[evidence.ShortFlowsEvent] = field(default_factory=list)
    pending_nat_checks: dict[str, int] = field(default_factory=dict)
    """Fault occurrence → the number of its cuts whose check for paths through NAT is not done."""
    lifecycle_events: list[node_events.LifeEvent] = field(default_factory=list)
    clocks: list[evidence.ClockEvent | evidence.ClockCheckEvent] = field(default_factory=list)
    links: list[evidence.LinksCheckEvent] = field(default_factory=list)
    usages: list[evidence.UsageCheckEvent] = field(default_factory=list)
    lookups: list[evidence.DnsCheckEvent] = field(default_factory=list)
    effects: list[
        evidence.TrafficEvent | evidence.DnsDroppedEvent | evidence.PostponedEvent | evidence.RejectedEvent
    ] = field(default_factory=list)
    """The evidence that faults ran at their planned times and touched the nodes."""
    aims: list[evidence.AimEvent] = field(default_factory=list, kw_only=True)
    resets: list[evidence.ResetEvent | evidence.ResetCheckEvent] = field(default_factory=list)
    """The agents' connection resets, and the checks for surviving connections."""
    replies: dict[str, Replies] = field(default_factory=dict)
    """Probe results by probe key."""
    loads: WorkloadHistories = field(default_factory=WorkloadHistories)
    """The outcomes of all workload requests."""
    costs: Costs = field(default_factory=Costs)
    logs: LogIndex = field(default_factory=LogIndex)
    processes: ProcessIndex = field(default_factory=ProcessIndex)
    location_events: list[node_events.PlaceEvent] = field(default_factory=list)
    storage: list[node_events.StorageEvent] = field(default_factory=list)
    """The outcomes of storage faults."""
    replacements: list[node_events.ReplaceEvent] = field(default_factory=list)
    wipes: list[node_events.WipedEvent] = field(default_factory=list)
    """Observations of the disks that were to be wiped."""
    lapses: list[evidence.LapsedEvent] = field(default_factory=list)
    monitor_gaps: list[tuple[float, float]] = field(default_factory=list)
    """The time ranges without heartbeats because the monitor process was not running."""
    overloads: list[workloads.OverloadEvent] = field(default_factory=list, kw_only=True)
    stalls: list[evidence.HostStallEvent] = field(default_factory=list)
    problems: list[node_events.ProblemEvent] = field(default_factory=list)
    triggers: list[run.TriggerEvent] = field(default_factory=list)
    check_origins: dict[str, str | None] = field(default_factory=dict)
    """Expectation → what its ``within`` counts from; None in journals of earlier versions."""
    checks: dict[str, float] = field(default_factory=dict)
    """Expectation → the time at which a client added it."""
    heals: list[run.HealEvent] = field(default_factory=list)
    healed: run.HealedEvent | None = None
    end: run.EndEvent | None = None
    last_t: float = 0.0
    _last_reach: Reach | None = None
    samples: list[float] = field(default_factory=list)
    """The sample times, excluding missed samples."""
    triggering_samples: list[tuple[str, float]] = field(default_factory=list)
    """A step, and the time of a sample that met its ``when`` or ``until``."""
    reports: dict[str, list[tuple[float, str]]] = field(default_factory=dict)
    """Self-reported (time, version) per node, recorded on change and once after each start."""
    accepted_stops: Container[Stop] = ()
    """The forced stops that a waiver covers."""
    config_only: Container[tuple[str, str]] = ()
    """The (node, version) pairs in which the node runs its initial program with another configuration."""
    executables: dict[tuple[str, str], set[str]] = field(default_factory=dict)
    """(Group, version) → the hashes of the native programs that its commands start; "" is the initial one."""
    running_code: dict[tuple[str, str], set[str]] = field(default_factory=dict)
    """The same for the code that its nodes were seen to run."""
    _version_due: dict[str, float] = field(default_factory=dict)
    sampled_processes: dict[str, ProcessSamples] = field(default_factory=dict)
    """The monitor process's samples of each node's processes, in time order."""
    _process_sample_times: dict[str, list[float]] = field(default_factory=dict)
    """Per host, the times at which its processes were sampled."""
    _extra_samples: dict[str, list[ProcessSample]] = field(default_factory=dict)
    containers: list[node_events.ContainerEvent | node_events.ContainerGapEvent] = field(default_factory=list)
    fatal_lines: list[FatalLineEvent] = field(default_factory=list)
    commands: list[FailedCommand] = field(default_factory=list)
    _caused_kills: tuple[node_events.ProbeKillEvent, ...] = ()

    @cached_property
    def states(self) -> NodeTimeline:
        """The states of the nodes."""
        return NodeTimeline(self.model_timeline)

    @property
    def byzantine(self) -> ByzantineNodes:
        """The nodes that are declared Byzantine."""
        return self.model_timeline.byzantine

    @property
    def honest_nodes(self) -> list[NodeInfo]:
        """The nodes that are neither helpers nor ever Byzantine."""
        return [node for node in self.nodes if not node.helper and node.name not in self.byzantine.since]

    @property
    def honest_crashes(self) -> list[Crash]:
        """The crashes of nodes that were honest at the time."""
        return [one for one in self.processes.crashes if self.byzantine.is_honest(one.node, one.t)]

    def process_samples(self, node: str, since: float = -inf, until: float = inf) -> list[ProcessSample]:
        """Return a node's process samples in time order, including those between regular samples."""
        regular = self.sampled_processes[node].between(since, until) if node in self.sampled_processes else ()
        extra = (sample for sample in self._extra_samples.get(node, ()) if since <= sample.t <= until)
        return sorted([*regular, *extra], key=lambda sample: sample.t)

    def settle(self) -> None:
        """Complete the index after the last event, with the results that need the whole journal."""
        self.byzantine.cancel(lambda step: step.start >= self.closed)
        # Do not assume that a lost node stayed as it was last seen.
        self._drop_unobservable_samples()
        self._end_unobservable_heartbeats()
        problems = (event for event in self.problems if self.end is None or event["t"] <= self.end["t"])
        self.commands = list(
            failed_commands(problems, self.lifecycle_events, self.model_timeline, self.processes)
        )
        for kill in self._caused_kills:
            self.commands += probe_kills.late_restart(
                kill, self.lifecycle_events, self._faulted(kill["node"])
            )
        # The results of probes count only until observation ended.
        for replies in self.replies.values():
            replies.until = self.closed
        workload_writes.finalize(self.loads, self.occurrences.values(), self.begun, self.closed)
        self.states.settle(resolution_s(self.every()))
        for load in self.loads.values():
            if load.register:
                absences = {node: self.states.spans(node, State.ABSENT) for node in load.streams}
                load.register.is_absent = partial(_is_within, absences)
        if any(load.reads.readers or load.register for load in self.loads.values()):
            exempt = {
                node.name: list(self.states.exempt(node.name, Duty.SERVE, self.start)) for node in self.nodes
            }
            self.loads.excused = {node: spans for node, spans in exempt.items() if spans}

    def _drop_unobservable_samples(self) -> None:
        """Note when each lost node became unobservable, and drop its process samples from then on."""
        for node in self.nodes:
            loss_times = [outage.since for outage in self.outages if outage.host == node.host]
            lost_at = self.unfollowed.since(node.name)
            if lost_at is not None:
                loss_times.append(lost_at)
            since = min(loss_times, default=None)
            if since is None:
                continue
            self.unobservable_since[node.name] = since
            if node.name in self.sampled_processes:
                self.sampled_processes[node.name].until = since
            extra_samples = self._extra_samples.get(node.name, [])
            extra_samples[:] = [sample for sample in extra_samples if sample.t < since]

    def _end_unobservable_heartbeats(self) -> None:
        """Mark the heartbeats of each pair as unknown from when either node became unobservable.

        Heartbeats are stored as transitions: (time, whether they pass from then on), where None is unknown.
        """
        for item in (*self.heartbeats.items(), *self.port_beats.items()):
            (source, destination, *_), transitions = item  # a key of ``port_beats`` has further items
            pair = source, destination
            loss_times = [self.unobservable_since[node] for node in pair if node in self.unobservable_since]
            if loss_times:
                lost_at = min(loss_times)
                before_loss = [(t, passes) for t, passes in transitions if t < lost_at]
                transitions[:] = [*before_loss, (lost_at, None)]

    def waits_for_no_node(self) -> bool:
        """Return whether no restarted node has yet to confirm its version.

        The journal reader uses this to save time. While it is True, the reader may skip the node entries of
        samples that contain no version. Otherwise the index needs all entries, because any response of a
        restarted node confirms its version.
        """
        nodes_with_known_version = self.reports.keys()
        started_but_unconfirmed = self._version_due
        return nodes_with_known_version.isdisjoint(started_but_unconfirmed)

    def feed(self, event: Event) -> None:
        """Index one event: add it to the collections for its kind, and call the method ``_KIND``, if any."""
        self.last_t = max(self.last_t, float(event["t"]))
        kind = event["event"]
        if self.byzantine.since:
            if (honest := byzantine_events.honest_part(event, self.byzantine, self.loads)) is None:
                return
            event = honest
        if kind in LOG_EVENTS:
            self.logs.record(typed(event))
        if kind in PROCESS_EVENTS:
            self.processes.record(typed(event))
        if kind in NODE_EVENTS:
            self.states.record(event)
        if kind in _LISTS:
            getattr(self, _LISTS[kind]).append(event)
        if kind in HANDLED:
            getattr(self, f"_{kind}")(event)

    def _faulted(self, node: str) -> Spans:
        return probe_kills.faulted(node, self.occurrences.values(), self.states)

    def _probe_kill(self, event: node_events.ProbeKillEvent) -> None:
        """Decide whether a fault caused a restart by the platform, which is then like a commanded one."""
        harsh = probe_kills.harshly_faulted(event["node"], self.occurrences.values(), self.states)
        cause = probe_kills.attribute(event, self.model_timeline, self._faulted(event["node"]), harsh)
        exited_at = self.processes.explain(event, is_caused=cause.is_caused, was_paused=cause.was_paused)
        if exited_at is not None and cause.is_caused:
            self._caused_kills += (event,)
            self.states.record({**event, "event": "restart", "t": min(event["t"], exited_at - 1e-3)})

    def _started(self, event: node_events.StartedEvent) -> None:
        """Note when a started node's version must be recorded again, even if it is unchanged."""
        self._version_due[event["node"]] = float(event["t"]) + SETTLED_S

    def _run(self, event: run.RunEvent) -> None:
        self.header = event
        self.states.record_header(event)
        self.nodes = tuple(map(node_of, event.get("nodes", ())))
        for node in self.nodes:
            self._process_sample_times.setdefault(node.host, [])

    def _programs(self, event: run.ProgramsEvent) -> None:
        for row in event["programs"]:
            if row.get("native") and row["sha256"]:
                self.executables.setdefault((row["group"], row.get("version") or ""), set()).add(
                    row["sha256"]
                )

    def _inspected(self, event: run.InspectedEvent) -> None:
        self.running_code[event["group"], event["version"]] = set(event["sha256"])

    def _steady(self, event: run.SteadyEvent) -> None:
        super()._steady(event)
        if self.derived.stakes:
            self._run(with_stakes(self.header, self.derived.stakes))

    def _check(self, event: run.CheckEvent) -> None:
        self.checks[event["name"]] = float(event["t"])
        self.check_origins[event["name"]] = event.get("origin")

    def _anew(self, event: run.AnewEvent) -> None:
        """Begin a new experiment on a network that was left running."""
        if self.end is not None:
            return  # The judged run had already ended.
        super()._anew(event)
        forgotten = event["forgotten"]
        self.byzantine.cancel(lambda step: step.name in forgotten and step.start > event["t"])
        self.streams = [
            measurement for measurement in self.streams if measurement.get("trial") not in forgotten
        ]
        self.pending_nat_checks = {
            name: count for name, count in self.pending_nat_checks.items() if name not in forgotten
        }
        self.links = [measurement for measurement in self.links if measurement.get("trial") not in forgotten]
        self.resets = [
            measurement for measurement in self.resets if measurement.get("trial") not in forgotten
        ]

    def _step(self, event: run.StepEvent) -> None:
        self.byzantine.record_step(occurrence_of(event))
        # Ignore faults injected into a network that was kept running after the judged run ended.
        if self.end is None:
            super()._step(event)

    def _model(self, event: run.ModelEvent) -> None:
        self.model_timeline.add(model_of(event))

    def _membership(self, event: run.MembershipEvent) -> None:
        self.model_timeline.membership.record(event)

    def _beat(self, event: evidence.BeatEvent) -> None:
        a, b = event["pair"]
        self.heartbeats.setdefault((a, b), []).append((float(event["since"]), bool(event["through"])))

    def _port_beat(self, event: evidence.PortBeatEvent) -> None:
        source, destination = event["pair"]
        key = (source, destination, event["port"], event["way"])  # ``way`` is the protocol and direction
        transitions = self.port_beats.setdefault(key, [])
        changed_at, probes_pass = float(event["since"]), bool(event["through"])
        transitions.append((changed_at, probes_pass))

    def _trigger(self, event: run.TriggerEvent) -> None:
        if event.get("met") and self.samples:
            self.triggering_samples.append((event["step"], self.samples[-1]))

    def _sweep(self, event: evidence.SweepEvent) -> None:
        self.reachability_scans.append((float(event["at"]), as_reach(event["reach"])))

    def _sample(self, event: SampleEvent) -> None:
        t = float(event["t"])
        self.samples.append(t)
        if "unattributed" in event or (event.get("key") and self.unattributed):
            self.unattributed.append((t, event.get("unattributed", ())))
        for node, entry in (event.get("nodes") or {}).items():
            facts = entry.get("facts") or {}
            # A node in ``_version_due`` has started, and has not confirmed its version since.
            if "version" in facts or node in self._version_due:
                self._record_version(t, node, facts)
        self._record_processes(t, event)
        self.costs.record(t, event, self.byzantine.at(t) | {node.name for node in self.nodes if node.helper})
        self._record_reachability_scan(t, event)

    def _record_reachability_scan(self, t: float, event: SampleEvent) -> None:
        """Record the reachability scan that belongs to the sample at ``t``, unless it is already recorded.

        Only a small network on one host is scanned with each sample. In other networks, a sample's
        reachability is inferred from heartbeats. It is then ignored here, because the heartbeats are evidence
        themselves.
        """
        scan_time = float(event.get("swept", t))
        if len(self.nodes) > MAX_NODES_SCANNED_PER_SAMPLE or len({node.host for node in self.nodes}) > 1:
            return
        # A sample has the scan's result (``reach``) only if it changed.
        if event.get("reach"):
            self._last_reach = as_reach(event["reach"])
        # Several samples can refer to the same scan, which is recorded only once.
        previous_scan_time, _ = self.reachability_scans[-1] if self.reachability_scans else (None, None)
        if self._last_reach is not None and scan_time != previous_scan_time:
            self.reachability_scans.append((scan_time, self._last_reach))

    def _record_processes(self, t: float, event: SampleEvent) -> None:
        """Record the nodes' process states from the sample at ``t``.

        A sample lists only the nodes whose process state or start time (``born``) has changed. The sample
        times are therefore stored once per host, and a node's ``ProcessSamples`` stores only its changes. A
        sample that names a ``host`` covers only that host, and any other those with a time in ``hosts``.
        """
        states, start_times = event.get("processes") or {}, event.get("born") or {}
        sampled_host = event.get("host")
        changed, host_times = states.keys() | start_times.keys(), event.get("hosts", {})
        with_news = {node.host for node in self.nodes if node.name in changed} if changed else ()
        for host, times in self._process_sample_times.items():
            read_at = host_times.get(host, t)
            if sampled_host in (None, host) and (read_at is not None or host in with_news):
                times.append(read_at or t)
        if not changed:
            return
        for node in self.nodes:
            if node.name not in changed or sampled_host not in (None, node.host):
                continue
            samples = self.sampled_processes.get(node.name)
            if samples is None:
                if node.name not in states:
                    continue  # a node's series must begin with a state
                samples = self.sampled_processes[node.name] = ProcessSamples(
                    self._process_sample_times[node.host]
                )
            previous_start_time = samples.born
            samples.add(states.get(node.name), start_times.get(node.name, previous_start_time))

    def _record_version(self, t: float, node: str, facts: Mapping[str, Any]) -> None:
        """Record the version that a node reports at ``t``, if it is new or is the first since a start.

        ``facts`` has only the facts that changed in this sample. A node that restarts with the same version
        therefore lists no version. Any other fact shows that the node has responded, and so confirms its
        previous version.
        """
        reports = self.reports.get(node)
        _, last_version = reports[-1] if reports else (None, None)
        version = facts.get("version", last_version if facts else None)
        if version is None:
            return
        # After a start, responses are known to come from the new process only from this time on.
        new_process_responds_from = self._version_due.get(node, float("inf"))
        is_first_since_start = t >= new_process_responds_from
        if str(version) != last_version or is_first_since_start:
            self.reports.setdefault(node, []).append((t, str(version)))
            if is_first_since_start:
                del self._version_due[node]

    def _processes(self, event: evidence.ProcessesEvent) -> None:
        t = float(event.get("at", event["t"]))
        for node, state in (event.get("nodes") or {}).items():
            self._extra_samples.setdefault(node, []).append(ProcessSample(t, state, None))

    def _nat_check(self, event: evidence.NatCheckEvent) -> None:
        pending = self.pending_nat_checks.get(event["trial"], 0)
        self.pending_nat_checks[event["trial"]] = pending - 1 if event["done"] else pending + 1

    def _probe(self, event: run.ProbeEvent) -> None:
        self.replies.setdefault(event["key"], Replies()).entries.append(reply_of(event))

    def _workload(self, event: workloads.WorkloadEvent) -> None:
        workload_writes.begin(self.loads, event)
        versions = VersionPeriods(self.model_timeline, self.lifecycle_events, self.replacements)
        self.loads[event["load"]].executions = Executions(
            event.get("suites", ()), versions.during, versions.revision
        )

    def _executed(self, event: workloads.ExecutedEvent) -> None:
        self.loads[event["load"]].executions.record(event)

    def _load(self, event: workloads.LoadEvent) -> None:
        workload_writes.record_outcomes(self.loads, event, has_stalls="records_effects" in self.header)

    def _found(self, event: workloads.FoundEvent) -> None:
        workload_reads.record_found(self.loads, event)

    def _read(self, event: workloads.ReadEvent) -> None:
        workload_reads.read_back(self.loads, event)

    def _load_control(self, event: workloads.LoadControlEvent) -> None:
        workload_reads.control(self.loads, event)

    def _interim_read_back(self, event: workloads.InterimReadBackEvent) -> None:
        workload_reads.record_interim_read_back(self.loads, event)

    def _overload(self, event: workloads.OverloadEvent) -> None:
        self.overloads.append(event)
        for load in self.loads.values():
            load.overloads.append(event)

    def _sought(self, event: workloads.SoughtEvent) -> None:
        workload_reads.record_read_back_end(self.loads, event, self.model_timeline)

    def _place(self, event: node_events.PlaceEvent) -> None:
        self.unfollowed.record(event)

    def _storage(self, event: node_events.StorageEvent) -> None:
        """Record the time at which a node reached a crash point. Other storage events need no handling."""
        if event["what"] == "crash_point":
            self.model_timeline.add_crash_point(float(event["t"]), event["node"])

    def _blind(self, event: evidence.BlindEvent) -> None:
        self.monitor_gaps.append((float(event["from"]), float(event["to"])))

    def _host_stall(self, event: evidence.HostStallEvent) -> None:
        """Drop a stall without duration or lost time. ``feed`` has just appended it."""
        if not (float(event["to"]) > float(event["from"]) and float(event["lost_s"]) > 0):
            self.stalls.pop()

    def _link(self, event: node_events.LinkEvent) -> None:
        self.outages.record(event)

    def _problem(self, event: node_events.ProblemEvent) -> None:
        self.unfollowed.record(event)

    def _lease(self, event: node_events.LeaseEvent) -> None:
        """Record an expired lease as a heal, because the agent then removes all faults on its host."""
        self.heals.append({"t": event["t"], "why": "lease"})

    def _heal(self, event: run.HealEvent) -> None:
        self.processes.is_torn_down = True

    def _healed(self, event: run.HealedEvent) -> None:
        self.healed = event

    def _end(self, event: run.EndEvent) -> None:
        self.end = event

    @property
    def command_failures(self) -> list[str]:
        """The descriptions of the stop and start commands that failed or timed out."""
        return [command.text for command in self.commands if not command.is_pending]

    @property
    def honest_stops(self) -> list[Stop]:
        """The graceful stops that began while their nodes were honest."""
        return [one for one in self.processes.graceful_stops if self.byzantine.is_honest(one.node, one.began)]

    @property
    def forced_stops(self) -> list[Stop]:
        """The graceful stops that Seatrial ended with SIGKILL while the run was observed."""
        forced = (one for one in self.honest_stops if one.outcome == "forced")
        return [one for one in forced if one.is_final or one.end <= self.closed]

    @property
    def unaccepted_stops(self) -> list[Stop]:
        """The forced stops that make the run inconclusive."""
        return [one for one in self.forced_stops if one not in self.accepted_stops]

    @property
    def left_behind(self) -> list[str]:
        """The objects that the final heal could not undo."""
        return [str(item) for item in self.healed.get("left") or ()] if self.healed else []

    @property
    def start(self) -> float:
        """The timeline's zero, or the start of the run if the steady state was never reached."""
        return self.zero or 0.0

    @property
    def closed(self) -> float:
        """The time until which observations count as evidence.

        That is normally the end of the run. If the faults were healed ahead of the plan, it is the time of
        that heal.
        """
        for event in self.heals:
            if event.get("why") != "plan":
                return float(event["t"])
        return self.observed_until

    @property
    def observed_until(self) -> float:
        """The end of observation after the final heal, which excludes the teardown."""
        return float(self.end.get("over", self.end["t"])) if self.end else self.last_t

    @property
    def judged_until(self) -> float:
        """The time until which a crash counts: the end of observation, or of the final stops after it."""
        final_ends = (stop.end for stop in self.processes.stops if stop.is_final and stop.end < inf)
        return max([self.observed_until, *final_ends])

    @property
    def healing(self) -> float:
        """The start of the final heal. An open-ended fault is active until then."""
        return min([self.closed, *(float(heal["t"]) for heal in self.heals)])

    @property
    def end_reason(self) -> str:
        """The reason for the end, e.g. ``plan`` or ``abort``; ``killed`` if the journal has none."""
        return str(self.end.get("why", "plan")) if self.end else "killed"

    def every(self) -> float:
        """Return the median sampling interval in seconds."""
        gaps = sorted(b - a for a, b in zip(self.samples, self.samples[1:], strict=False))
        return gaps[len(gaps) // 2] if gaps else 0.5


_LISTS = {
    kind: name
    for name, hint in get_type_hints(JournalIndex).items()
    for kind in (kinds(*get_args(hint)) if get_origin(hint) is list else ())
}
HANDLED = {kind for kind in EVENTS if callable(getattr(JournalIndex, f"_{kind}", None))}


def node_of(data: run.Node) -> NodeInfo:
    """Parse a node entry of the journal header."""
    return NodeInfo(
        name=data["name"],
        group=data.get("group") or "nodes",
        index=int(data.get("index") or 0),
        zone=data.get("zone") or "",
        host=data.get("host") or "",
        stake=0.0 if data.get("helper") else float(data.get("stake", 1.0)),
        labels=data.get("labels") or {},
        address=data.get("address") or "",
        helper=bool(data.get("helper")),
        participant=data.get("participant") or "",
        consensus=bool(data.get("consensus")),
    )


def reply_of(event: run.ProbeEvent) -> Reply:
    """Parse a Chaos Toolkit probe's result from a ``probe`` journal event."""
    t, requested_at = float(event["t"]), float(event["from"] or 0.0)
    return Reply(t, requested_at, event.get("met"), event.get("output"), str(event.get("why") or ""))


def _is_within(spans: Mapping[str, Spans], node: str, t: float) -> bool:
    return t in spans[node]
