"""A run's workloads: started before the steady state, stopped after the last window, then read back.

This module handles timing and journalling. ``workload_requests`` builds the requests, the agents execute them
(``faults.agent.workload``), and the judge evaluates the journal.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from hashlib import blake2b
from pathlib import Path
from typing import Any, Protocol

from faults.fault import Pool
from faults.fields import Targets
from faults.select import select
from runner.engine.credentials import missing_variables
from runner.engine.interfaces import EventLoop
from runner.engine.observe.polling import AUTH_FAILURES
from runner.engine.workload_requests import RunningWorkload, WorkloadRequests
from runner.engine.workload_warm_up import WarmUp
from runner.networks.agents.clock_offsets import DRIFT
from runner.networks.agents.link import LinkError
from runner.networks.base import NetworkError
from runner.records.events.nodes import ProblemEvent
from runner.records.events.run import ProgressEvent
from runner.records.events.workloads import HostClock, LoadControlEvent, SoughtEvent, WorkloadEvent
from runner.records.events.writing import emit, relay
from runner.scenario.model import Scenario
from runner.scenario.windows import within_and_hold
from runner.workload.bitset import parse_ranges
from runner.workload.config import Workload

START_DELAY_S = 0.3
"""Start delay, so that a workload begins on all hosts at the same time."""
HAND_OVER_S = 1.5
"""Delay until a node's stream switches to its new host or credentials."""
DRAIN_S = 10.0
"""Time allowed beyond the request timeout for the last outcome to be reported."""
MIN_AUDIT_S = 3.0
"""Minimum wait for each block audit, even if earlier audits used up the deadline."""
FIRST_REQUESTS_S = 2.0
"""The warm-up waits only for the streams that start this soon."""
REPORT_DELAY_S = 2.0
"""The longest time from an operation's response to the event that reports it."""
HEIGHTS = ("finalized", "height", "head")
"""Facts that give the first height to read, most reliable first."""
COMPLETE = ("plan", "end", "decided")
"""End reasons after which writes are read back; an interrupted run skips the read-back."""


class WorkloadContext(EventLoop, Protocol):
    """The parts of a run that workloads use."""

    stalled: bool

    @property
    def ended_by(self) -> str:
        """The end reason, as written to the journal."""


class _Interrupted(Exception):
    """The run must end immediately."""


class WorkloadController:
    """Controls a run's workloads, which run inside the agents and end with them."""

    def __init__(self, live: WorkloadContext, scenario: Scenario, run: str, seed: int) -> None:
        self._live, self._run, self._seed = live, run, seed
        self._loads, self._folder = scenario.workload, Path(scenario.folder)
        self._heights: dict[str, int] = {}
        self._sending: dict[str, RunningWorkload] = {}
        """Running workloads by their ID at the agents."""
        self._before = [e for e in scenario.expect if e.phase == "before"]
        self._warm_ups: dict[str, WarmUp] = {}
        self._latest: dict[str, dict[str, str]] = {}
        """Workload → writer → the latest acknowledged numbers, which other hosts have not been told."""
        self._refused: set[str] = set()
        """Nodes that rejected the credentials."""
        self._stopped = False
        """Whether sending has stopped."""
        self.on_other_event: Callable[[Mapping[str, Any]], None] = lambda event: None
        """Receives the events of workloads that were started elsewhere, as by ``seatrial probe``."""

    def check(self) -> list[str]:
        """Return a problem for each unset environment variable that the workloads need."""
        requests = [r for load in self._loads for r in load.requests]
        return missing_variables((r.ask for r in requests), "workload")

    def on_sample(self, nodes: Mapping[str, Any]) -> None:
        """Refresh credentials and relay keys or, before the start, record heights. Raises LinkError."""
        if self._refused:
            self._live.if_reachable(self._refresh_credentials)
        if self._latest and not self._stopped:
            self._live.if_reachable(self._relay)
        if self._sending or not self._loads:
            return
        for name, entry in nodes.items():
            facts = entry.get("facts") or {}
            value = next((facts[fact] for fact in HEIGHTS if facts.get(fact) is not None), None)
            height = value[0] if isinstance(value, list | tuple) else value
            if isinstance(height, int):
                self._heights[name] = height

    def _relay(self) -> None:
        """Pass acknowledged keys to the readers and read-back self-tests on other hosts."""
        latest, self._latest = self._latest, {}
        for name, writers in latest.items():
            sending = self._sending[name]
            keys = {
                node: [sending.senders.index(node), max(parse_ranges(acked))[1]]
                for node, acked in writers.items()
            }
            for called in sending.ids:
                with suppress(LinkError):  # the verdict reports unread pairs as a gap
                    self._live.driver.link.request("acknowledged", eye=True, load=called, keys=keys)

    @property
    def unstarted(self) -> bool:
        """Whether there are workloads that have not been started."""
        return bool(self._loads) and not self._sending

    def pending_reason(self, now: float, hold_s: float) -> str:
        """Describe what the steady state still needs from the workloads; empty if nothing.

        ``hold_s`` is the default hold of ``before`` expectations, which must be measured under load.
        """
        units, reasons = self._live.driver.network.units, []
        hold_s = max((within_and_hold(e, units, hold_s)[1] for e in self._before), default=0.0)
        for name, warm_up in self._warm_ups.items():
            if warm_up.ready is None:
                if client := warm_up.awaited_client(now):
                    reasons.append(f"workload '{name}' needs {client}")
                    continue
                warm_up.ready = now
                emit(self._live.write, LoadControlEvent, t=now, load=name, request="send")
            if client := warm_up.awaited_control(now):
                reasons.append(f"workload '{name}' needs {client}")
            elif now < warm_up.ready + hold_s:
                reasons.append(f"the 'before' expectations must hold for {hold_s:.1f} s under the workload")
        return reasons[0] if reasons else ""

    def begin(self, zero: float) -> None:
        """Start the workloads unless they are running. Raises LinkError, NetworkError."""
        for load in self._loads if not self._sending else ():
            sending = RunningWorkload(
                load,
                "st" + blake2b(f"{self._run} {load.name}".encode(), digest_size=3).hexdigest(),
                max(zero, self._live.clock.now()) + START_DELAY_S,
                load.timeout.seconds(self._live.driver.network.units),
                self.select_nodes(load.to),
                self.select_nodes(load.at) if load.find else (),
                read_at=self.select_nodes(load.read_at or load.at) if load.read else (),
                several_hosts=self._live.driver.link.several,
            )
            self._warm_ups[load.name] = self._warm_up(sending)
            emit(self._live.write, WorkloadEvent, **sending.journal_fields())
            self._start_streams(sending, sending.nodes, {})

    def _warm_up(self, sending: RunningWorkload) -> WarmUp:
        load = sending.load
        waiting = {
            node for group in self._live.driver.network.groups if group.waits for node in group.members
        }
        controls = {"read": set(sending.read_at) - waiting} if load.read else {}
        if load.find:
            controls["find"] = set() if load.find.by_height else set(sending.readers) - waiting
        first = [
            node for node in sending.senders if node not in waiting and sending.phase(node) < FIRST_REQUESTS_S
        ]
        return WarmUp(sending.at, first, controls, load.within.seconds(self._live.driver.network.units))

    def select_nodes(self, targets: Targets) -> tuple[str, ...]:
        """Return the nodes that a workload's ``to`` or ``at`` selects."""
        nodes = tuple(self._live.driver.nodes)
        pool = Pool(nodes=nodes, rng=random.Random(self._seed), quorum=self._live.driver.network.quorum)
        return select(targets, pool, avoid_busy=False)

    def _start_streams(self, sending: RunningWorkload, nodes: tuple[str, ...], of: Mapping[str, int]) -> None:
        """Start the workload on these nodes' hosts, from the request numbers in ``of``."""
        name = sending.load.name
        called = f"{name}/{len(sending.ids)}" if sending.ids else name
        sending.ids.append(called)
        self._sending[called] = sending
        orders = WorkloadRequests(self._live.driver, self._folder)
        sending.headers |= {node: orders.headers(sending.load, node) for node in nodes}
        start = max(1, min(self._heights.values(), default=1))
        self._live.driver.link.request(
            "load",
            eye=True,
            load=called,
            prefix=sending.prefix,
            every=sending.every,
            timeout=sending.timeout,
            at=self._live.clock.to_monotonic(sending.at),
            seed=self._seed,
            **orders.load(sending, nodes, start, of),
        )

    def on_node_moved(self, node: str) -> None:
        """Hand a moved node's requests and block reading over to its new host.

        Raises LinkError, NetworkError.
        """
        for sending in self._running():
            if node in sending.nodes:
                self._hand_over(sending, node)

    def _running(self) -> Iterable[RunningWorkload]:
        return {id(s): s for s in self._sending.values()}.values()

    def _hand_over(self, sending: RunningWorkload, node: str) -> None:
        """Move a node's request stream: end it after ``HAND_OVER_S`` and start a replacement from there."""
        of = {
            node: sending.number(node, self._live.clock.now() + HAND_OVER_S) if node in sending.senders else 0
        }
        for called in sending.ids:
            self._live.driver.link.request("hand_over", eye=True, load=called, of=of)
        self._start_streams(sending, (node,), of)

    def _refresh_credentials(self) -> None:
        """Restart streams whose credentials changed; some nodes rotate them at every start."""
        refused, self._refused = self._refused, set()
        orders = WorkloadRequests(self._live.driver, self._folder)
        for sending in self._running():
            for node in refused & sending.headers.keys():
                try:
                    changed = orders.headers(sending.load, node) != sending.headers[node]
                except NetworkError:  # the credentials do not exist yet
                    continue
                if changed:
                    self._hand_over(sending, node)

    # -- agent events

    def handle_event(self, event: Mapping[str, Any]) -> None:
        """Journal request outcomes and read-back results."""
        sending = self._sending.get(event["load"])
        if sending is None:
            self.on_other_event(event)
            return
        warm_up = self._warm_ups[sending.load.name]
        warm_up.handle_event(event)
        if event["event"] == "load":
            is_split = sending.several_hosts or len(sending.ids) > 1
            for node, update in event["nodes"].items():
                if update.get("acked"):
                    sending.acked.setdefault(node, []).append(update["acked"])
                    if is_split and (sending.read_at or warm_up.needs_keys):
                        self._latest.setdefault(sending.load.name, {})[node] = update["acked"]
                if not self._stopped and (update.get("refused") or {}).keys() & {*AUTH_FAILURES}:
                    self._refused.add(node)
        fields = {k: v for k, v in event.items() if k not in ("event", "at", "raw", "host", "seq")}
        fields["load"] = sending.load.name
        if sending.load.register and event["event"] == "load":
            fields["clock"] = self._host_clock(event, sending.timeout)
        relay(self._live.write, event["event"], t=self._live.clock.from_monotonic(event["at"]), **fields)

    def _host_clock(self, event: Mapping[str, Any], timeout_s: float) -> HostClock:
        """Return the conversion of an event's operations from their host's clock to the run clock."""
        clock, measured = self._live.clock, self._live.driver.link.clocks()[event["host"]]
        age_s = max(0.0, clock.now() - clock.from_monotonic(event["at"])) + timeout_s + REPORT_DELAY_S
        return {
            "host": event["host"],
            "offset_s": clock.from_monotonic(-measured["offset_s"]),
            "error_s": round(measured["error_s"] + DRIFT * age_s, 6),
        }

    # -- the end

    def finish(self) -> None:
        """Stop sending and read acknowledged writes back. Writes that cannot be read stay unknown."""
        if self._live.ended_by not in COMPLETE and not self._live.stalled:
            return
        self._refused = {n for s in self._running() for n, headers in s.headers.items() if any(headers)}
        if self._refused:  # a node that gets no writes has not rejected stale credentials yet
            with suppress(LinkError):
                self._live.if_reachable(self._refresh_credentials)
        self._stopped = True
        for load in self._loads:
            sending = self._sending.get(load.name)
            try:
                if sending is not None:
                    self._finish(load, sending)
            except (LinkError, NetworkError) as error:
                emit(
                    self._live.write,
                    ProblemEvent,
                    text=f"the results of workload '{load.name}' could not be collected: {error}",
                )
            except _Interrupted:
                return

    def _finish(self, load: Workload, sending: RunningWorkload) -> None:
        for called in sending.ids:
            self._request("unload", 2 * sending.timeout, load=called)  # the last write, then its read
        if load.find is None:
            return
        within = load.within.seconds(self._live.driver.network.units)
        of = {str(sending.senders.index(node)): ",".join(r) for node, r in sending.acked.items()}
        fields: dict[str, Any] = {"of": of, "within": within}
        emit(self._live.write, ProgressEvent, text=f"reading back the acknowledged writes of '{load.name}'")
        if load.find.by_height:
            nodes: dict[str, Any] = {}
            until = self._live.clock.now() + within
            for called in sending.ids:  # all read concurrently; the latest hand-over's result wins
                fields["within"] = max(MIN_AUDIT_S, until - self._live.clock.now())
                nodes |= self._request("seek", 2 * fields["within"] + DRAIN_S, load=called, **fields)["nodes"]
        else:
            orders = WorkloadRequests(self._live.driver, self._folder)
            streams = [orders.read_back_request(load, name) for name in sending.readers]
            nodes = self._request("seek", 2 * within, load=load.name, streams=streams, **fields)["nodes"]
        emit(self._live.write, SoughtEvent, load=load.name, nodes=nodes, within=within)

    def _request(self, do: str, within_s: float, **fields: Any) -> Any:
        """Send a request, and process events until all that precede its reply are handled."""
        within_s += DRAIN_S
        meanwhile = self._poll
        reply = self._live.driver.link.request(do, eye=True, within_s=within_s, meanwhile=meanwhile, **fields)
        self._live.process_events(0)
        return reply

    def _poll(self) -> None:
        self._live.process_events(0)
        self._live.if_reachable(self._live.lease.renew_if_due)
        if self._live.stop.asked or self._live.agent_lost:
            raise _Interrupted
