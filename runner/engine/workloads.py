"""A run's workloads: started before the steady state, stopped after the last window, then read back.

This module handles timing and journalling. ``workload_requests`` builds the requests, the agents execute them
(``faults.agent.workload``), and the judge evaluates the journal.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from functools import partial
from hashlib import blake2b
from pathlib import Path
from typing import Any, Protocol

from faults.agent.workload.chain_reader import AUDIT_SHARE
from faults.agent.workload.key_read_back import MANY_KEYS_S, OPTIONAL_S, lookups_s
from faults.agent.workload.keys import key_text
from faults.agent.workload.number_ranges import format_ranges
from faults.fault import Pool
from faults.fields import Targets
from faults.select import select
from runner.engine.credentials import missing_variables
from runner.engine.interfaces import EventLoop
from runner.engine.interim_read_back import InterimReadBacks
from runner.engine.observe.polling import AUTH_FAILURES
from runner.engine.workload_requests import (
    RunningWorkload,
    WorkloadRequests,
    first_searched_height,
    signing_problems,
)
from runner.engine.workload_warm_up import WarmUp
from runner.networks.agents.clock_offsets import DRIFT
from runner.networks.agents.link import LinkError
from runner.networks.base import NetworkError
from runner.records.events.nodes import ProblemEvent
from runner.records.events.run import ProgressEvent
from runner.records.events.workloads import HostClock, LoadControlEvent, SoughtEvent, WorkloadEvent
from runner.records.events.writing import emit, emit_raw
from runner.scenario.checks.windows import within_and_hold
from runner.scenario.model import Scenario
from runner.workload.bitset import Bitset, complement, parse_ranges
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
REORG_MARGIN = 6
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
        self._live, self._run, self.seed = live, run, seed
        self._loads, self._folder = scenario.workload, Path(scenario.folder)
        self._heights: dict[str, int] = {}
        self._running_by_id: dict[str, RunningWorkload] = {}
        """Running workloads by their ID at the agents."""
        self._before_expectations = [
            expectation for expectation in scenario.expect if expectation.phase == "before"
        ]
        self._warm_ups: dict[str, WarmUp] = {}
        self._unrelayed_acks: dict[str, dict[str, str]] = {}
        """Workload → writer → the latest acknowledged numbers, which other hosts have not been told."""
        self._sent: dict[str, dict[str, int]] = {load.name: {} for load in self._loads}
        """Workload → node → the number of requests started."""
        self._refused: set[str] = set()
        """Nodes that rejected the credentials."""
        self._interim = InterimReadBacks(live, seed, lookups_s=MANY_KEYS_S + OPTIONAL_S)
        self._stopped = False
        """Whether sending has stopped."""
        self.on_other_event: Callable[[Mapping[str, Any]], None] = lambda event: None
        """Receives the events of workloads that were started elsewhere, as by ``seatrial probe``."""

    def check(self) -> list[str]:
        """Return a problem for each environment variable, key or package that the workloads lack."""
        requests = [request for load in self._loads for request in load.requests]
        problems = missing_variables((request.ask for request in requests), "workload")
        return problems + [
            problem for load in self._loads for problem in signing_problems(load, self._folder)
        ]

    def on_sample(self, nodes: Mapping[str, Any]) -> None:
        """Do the workloads' periodic work after a sample. Raises LinkError.

        While the workloads run, refresh rejected credentials and relay acknowledged keys to other hosts.
        Before they start, record the nodes' heights. ``nodes`` has the sample's entry for each node.
        """
        if self._refused:
            self._live.if_reachable(self._refresh_credentials)
        if self._unrelayed_acks and not self._stopped:
            self._live.if_reachable(self._relay_acknowledged_keys)
        if not self._running_by_id and self._loads:
            self._record_heights(nodes)

    def _record_heights(self, nodes: Mapping[str, Any]) -> None:
        """Remember each node's block height, so that the search for writes can skip the earlier blocks.

        ``nodes`` has a sample's entry for each node. Its first fact among ``HEIGHTS`` gives the height.
        """
        self._heights |= _heights({name: entry.get("facts") or {} for name, entry in nodes.items()})

    def lowest_height(self, facts: Mapping[str, Mapping[str, Any]]) -> int:
        """Return the height at which to search for the writes that follow these facts of the nodes."""
        return max(self._first_height(), min(_heights(facts).values(), default=0) - REORG_MARGIN)

    def latest_writes(self) -> dict[str, tuple[str, int]]:
        """Return the key and number of an acknowledged write of each workload that has unique keys."""
        writes = {}
        for workload in (one for one in self.running() if one.acked and not one.load.register):
            node, ranges = next(iter(workload.acked.items()))
            number, _ = next(parse_ranges(ranges[-1]))
            key = key_text(workload.prefix, (workload.senders.index(node), number))
            writes[workload.load.name] = key.decode(), number
        return writes

    def _relay_acknowledged_keys(self) -> None:
        """Send each writer's newest acknowledged key to the agents, so that other hosts can read it back.

        A key is identified by [stream index, request number].
        """
        latest, self._unrelayed_acks = self._unrelayed_acks, {}
        for name, writers in latest.items():
            workload = self._running_by_id[name]
            keys: dict[str, list[int]] = {}
            for node, acked in writers.items():
                stream = workload.senders.index(node)
                _, highest_number = max(parse_ranges(acked))
                keys[node] = [stream, highest_number]
            for load_id in workload.ids:
                with suppress(LinkError):  # the verdict reports unread pairs as a gap
                    self._live.driver.link.request("acknowledged", monitor=True, load=load_id, keys=keys)

    @property
    def unstarted(self) -> bool:
        """Whether there are workloads that have not been started."""
        return bool(self._loads) and not self._running_by_id

    def pending_reason(self, now: float, hold_s: float) -> str:
        """Describe what the steady state is still waiting for from the workloads; empty if nothing.

        Each workload goes through two stages. First, its clients must get their first responses; this call
        records and journals the end of that stage. Then its lookup self-tests must finish, and the ``before``
        expectations must have had time to hold under load. ``hold_s`` is their default hold time.
        """
        units, reasons = self._live.driver.network.units, []
        windows = (within_and_hold(expectation, units, hold_s) for expectation in self._before_expectations)
        longest_hold_s = max((hold for _, hold in windows), default=0.0)
        for name, warm_up in self._warm_ups.items():
            # ``ready`` is the time at which the first stage ended.
            if warm_up.ready is None:
                if awaited := warm_up.awaited_client(now):
                    reasons.append(f"workload '{name}' needs {awaited}")
                    continue
                warm_up.ready = now
                emit(self._live.write, LoadControlEvent, t=now, load=name, request="send")
            if awaited := warm_up.awaited_control(now):
                reasons.append(f"workload '{name}' needs {awaited}")
            elif now < warm_up.ready + longest_hold_s:
                reasons.append(
                    f"the 'before' expectations must hold for {longest_hold_s:.1f} s under the workload"
                )
        return reasons[0] if reasons else ""

    def begin(self, zero: float) -> None:
        """Start the workloads unless they are running. Raises LinkError, NetworkError.

        They start ``START_DELAY_S`` after the run-clock time ``zero``, or after now if that is later.
        """
        if self._running_by_id:
            return
        for load in self._loads:
            # The key prefix is derived from the run, so that other runs' writes do not match.
            key_prefix = "st" + blake2b(f"{self._run} {load.name}".encode(), digest_size=3).hexdigest()
            workload = RunningWorkload(
                load,
                prefix=key_prefix,
                at=max(zero, self._live.clock.now()) + START_DELAY_S,
                timeout=load.timeout.seconds(self._live.driver.network.units),
                senders=self.select_nodes(load.to),
                readers=self.select_nodes(load.at) if load.find else (),
                read_at=self.select_nodes(load.read_at or load.at) if load.read else (),
                several_hosts=self._live.driver.link.several,
            )
            self._warm_ups[load.name] = self._create_warm_up(workload)
            emit(self._live.write, WorkloadEvent, **workload.journal_fields())
            self._start_streams(workload, workload.nodes, first_numbers={})

    def _create_warm_up(self, workload: RunningWorkload) -> WarmUp:
        """Create the warm-up that a workload must complete before the steady state is reached.

        The warm-up waits for the senders' first responses. It also waits for a self-test of each key lookup
        (``read`` or ``find``), in which a node must reject a key that was never sent.

        Two kinds of node would delay it, and are left out: nodes that a later step starts, and senders whose
        first request is not due within ``FIRST_REQUESTS_S``.
        """
        load = workload.load
        late_nodes = {
            node for group in self._live.driver.network.groups if group.waits for node in group.members
        }
        self_test_nodes = {"read": set(workload.read_at) - late_nodes} if load.read else {}
        if load.find:
            # A search of blocks by height queries no key, so no node has to reject one.
            self_test_nodes["find"] = set() if load.find.by_height else set(workload.readers) - late_nodes
        early_senders = [
            node
            for node in workload.senders
            if node not in late_nodes and workload.phase(node) < FIRST_REQUESTS_S
        ]
        return WarmUp(
            at=workload.at,
            senders=early_senders,
            controls=self_test_nodes,
            within_s=load.within.seconds(self._live.driver.network.units),
            funding_s=workload.funding_s,
            has_contracts=bool(load.contracts),
        )

    def select_nodes(self, targets: Targets) -> tuple[str, ...]:
        """Return the nodes that a workload's ``to`` or ``at`` selects."""
        nodes = tuple(self._live.driver.nodes)
        pool = Pool(nodes=nodes, rng=random.Random(self.seed), quorum=self._live.driver.network.quorum)
        return select(targets, pool, avoid_busy=False)

    def _start_streams(
        self, workload: RunningWorkload, nodes: tuple[str, ...], first_numbers: Mapping[str, int]
    ) -> None:
        """Start one request stream for each of these nodes, in the monitor process of its host.

        ``first_numbers`` gives the number of the first request of each stream that continues an earlier one.
        Each start gets a new ID at the agents: the workload's name, then ``name/1``, ``name/2`` and so on.
        """
        name = workload.load.name
        load_id = f"{name}/{len(workload.ids)}" if workload.ids else name
        workload.ids.append(load_id)
        self._running_by_id[load_id] = workload
        requests = WorkloadRequests(self._live.driver, self._folder)
        workload.headers |= {node: requests.headers(workload.load, node) for node in nodes}
        self._live.driver.link.request(
            "load",
            monitor=True,
            load=load_id,
            prefix=workload.prefix,
            every=workload.every,
            timeout=workload.timeout,
            at=self._live.clock.to_monotonic(workload.at),
            seed=self.seed,
            **requests.load(workload, nodes, self._first_height(), first_numbers),
        )

    def on_node_moved(self, node: str) -> None:
        """Hand a moved node's requests and block reading over to its new host.

        Raises LinkError, NetworkError.
        """
        for workload in self.running():
            if node in workload.nodes:
                self._hand_over(workload, node)

    def running(self) -> Iterable[RunningWorkload]:
        """Return each running workload once, although it may have several IDs."""
        return {id(workload): workload for workload in self._running_by_id.values()}.values()

    def _hand_over(self, workload: RunningWorkload, node: str) -> None:
        """Replace a node's request stream, because the node has moved or its credentials have changed.

        Requests are numbered, and both streams switch at the same number, so that none is skipped or sent
        twice. It is the first request that is due at least ``HAND_OVER_S`` from now, which gives the agents
        time to prepare.
        """
        first_number = 0  # for a node that only serves reads
        if node in workload.senders:
            switch_at = self._live.clock.now() + HAND_OVER_S
            first_number = workload.number(node, switch_at)
        first_numbers = {node: first_number}
        for load_id in workload.ids:
            self._live.driver.link.request("hand_over", monitor=True, load=load_id, of=first_numbers)
        self._start_streams(workload, (node,), first_numbers)

    def _refresh_credentials(self) -> None:
        """Restart streams whose credentials changed; some nodes rotate them at every start.

        Only the nodes that have rejected a request's credentials since the last call (``_refused``) are
        checked.
        """
        refused, self._refused = self._refused, set()
        requests = WorkloadRequests(self._live.driver, self._folder)
        for workload in self.running():
            for node in refused & workload.headers.keys():
                try:
                    changed = requests.headers(workload.load, node) != workload.headers[node]
                except NetworkError:  # the credentials do not exist yet
                    continue
                if changed:
                    self._hand_over(workload, node)

    # -- agent events

    def handle_event(self, event: Mapping[str, Any]) -> None:
        """Journal an agent's workload event: request outcomes (``load``) or read-back results.

        The event also updates the workload's warm-up. Events of workloads that this controller did not start
        go to ``on_other_event``.
        """
        workload = self._running_by_id.get(event["load"])
        if workload is None:
            if not self._interim.takes(event):
                self.on_other_event(event)
            return
        warm_up = self._warm_ups[workload.load.name]
        warm_up.handle_event(event)
        if event["event"] == "load":
            self._collect_outcomes(workload, event["nodes"], needs_keys=warm_up.needs_keys)
        # Leave out the envelope in which the event was delivered.
        fields = {
            key: value for key, value in event.items() if key not in ("event", "at", "raw", "host", "seq")
        }
        fields["load"] = workload.load.name
        # The linearizability check of a register orders operations across hosts, so it needs their clocks.
        if workload.load.register and event["event"] == "load":
            fields["clock"] = self._host_clock(event, workload.timeout)
        emit_raw(self._live.write, event["event"], t=self._live.clock.from_monotonic(event["at"]), **fields)

    def _collect_outcomes(
        self, workload: RunningWorkload, updates: Mapping[str, Any], *, needs_keys: bool
    ) -> None:
        """Store the acknowledged writes of an agent's report, and note the nodes that reject the credentials.

        ``updates`` has each node's new request outcomes. All acknowledged writes are kept for the final
        read-back. If the workload runs in several parts, the other parts may need the keys too: for
        read-after-write checks, or for the warm-up's self-tests (``needs_keys``). The keys are then also
        queued for relaying.
        """
        # Each host runs its own part, and each hand-over starts another part with a new ID.
        is_split = workload.several_hosts or len(workload.ids) > 1
        sent = self._sent[workload.load.name]
        for node, update in updates.items():
            sent[node] = max(sent.get(node, 0), update.get("sent", 0))
            if update.get("acked"):
                workload.acked.setdefault(node, []).append(update["acked"])
                if is_split and (workload.read_at or needs_keys):
                    self._unrelayed_acks.setdefault(workload.load.name, {})[node] = update["acked"]
            undecided = [*update.get("unknown", {}).values(), update.get("causes", {}).get("accepted")]
            workload.undecided.setdefault(node, []).extend(filter(None, undecided))
            refusal_reasons = update.get("refused") or {}
            if not self._stopped and any(reason in AUTH_FAILURES for reason in refusal_reasons):
                self._refused.add(node)

    def _host_clock(self, event: Mapping[str, Any], timeout_s: float) -> HostClock:
        """Return the offset from the event's host clock to the run clock, with an error bound.

        The bound is the error of the measured offset, plus the drift since the event's oldest operation
        began.
        """
        clock, measured = self._live.clock, self._live.driver.link.clocks()[event["host"]]
        # That operation began at most one request timeout and one reporting delay before the event.
        age_s = max(0.0, clock.now() - clock.from_monotonic(event["at"])) + timeout_s + REPORT_DELAY_S
        # The offset is the run-clock time at which the host's clock showed zero.
        return {
            "host": event["host"],
            "offset_s": clock.from_monotonic(-measured["offset_s"]),
            "error_s": round(measured["error_s"] + DRIFT * age_s, 6),
        }

    def read_back_so_far(self, meanwhile: Callable[[], None]) -> None:
        """Read the writes back while the workloads go on. A failure only leaves their damage undated."""

        def poll() -> None:
            self._poll()
            meanwhile()

        for workload in self.running():
            if not (find := workload.load.find):
                continue
            name = workload.load.name
            emit(
                self._live.write, ProgressEvent, text=f"reading back the writes of '{name}' between the steps"
            )

            try:
                requests = WorkloadRequests(self._live.driver, self._folder)
                fields = requests.load(workload, workload.readers, self._first_height(), {})
                optional = partial(self._unacknowledged, workload) if find.counts else dict
                self._interim.read(workload, fields["walks"] or fields["finds"], optional, poll)
            except (LinkError, NetworkError) as error:
                emit(self._live.write, ProgressEvent, text=f"'{name}' could not be read back: {error}")
            except _Interrupted:
                return

    def _first_height(self) -> int:
        """Return the lowest height from before the workloads, at which a search for writes begins."""
        return first_searched_height(self._heights.values())

    # -- the end

    def finish(self) -> None:
        """Stop sending and read acknowledged writes back. Writes that cannot be read stay unknown."""
        # Read back only after a complete run, or if a step timed out after all faults healed (``stalled``).
        if self._live.ended_by not in COMPLETE and not self._live.stalled:
            return
        # The read-back needs current credentials, but a node that gets no writes has had no chance to
        # reject stale ones. So check every node that uses headers, as if it had rejected them.
        self._refused = {
            node for running in self.running() for node, headers in running.headers.items() if any(headers)
        }
        if self._refused:
            with suppress(LinkError):
                self._live.if_reachable(self._refresh_credentials)
        self._stopped = True
        for load in self._loads:
            workload = self._running_by_id.get(load.name)
            try:
                if workload is not None:
                    self._stop_and_read_back(load, workload)
            except (LinkError, NetworkError) as error:
                emit(
                    self._live.write,
                    ProblemEvent,
                    text=f"the results of workload '{load.name}' could not be collected: {error}",
                )
            except _Interrupted:
                return

    def _stop_and_read_back(self, load: Workload, workload: RunningWorkload) -> None:
        """Stop a workload's streams, read its acknowledged writes back, and journal the result.

        The agents' ``unload`` request stops the streams. Their ``seek`` request searches for the acknowledged
        writes with the workload's ``find`` query: in blocks read by height, or else key by key. A lookup
        by key also gets the writes that may or may not have taken effect. One that counts copies gets all
        unacknowledged writes, which may be absent but not duplicated.
        """
        for load_id in workload.ids:
            # Allow one timeout for the last write, and one for its read.
            self._request("unload", within_s=2 * workload.timeout, load=load_id)
        if load.find is None:
            return
        within_s = load.within.seconds(self._live.driver.network.units)
        acked_by_stream = {
            str(workload.senders.index(node)): ",".join(ranges) for node, ranges in workload.acked.items()
        }
        emit(self._live.write, ProgressEvent, text=f"reading back the acknowledged writes of '{load.name}'")
        if load.find.by_height:
            nodes = self._search_blocks(workload, acked_by_stream, within_s)
        else:
            requests = WorkloadRequests(self._live.driver, self._folder)
            streams = [requests.read_back_request(load, name) for name in workload.readers]
            optional = self._unacknowledged(workload) if load.find.counts else _undecided(workload)
            last_round_s = max(within_s, MANY_KEYS_S, lookups_s(sum(self._sent[load.name].values())))
            reply = self._request(
                "seek",
                within_s=within_s + last_round_s + (OPTIONAL_S if optional else 0.0),
                load=load.name,
                streams=streams,
                of=acked_by_stream,
                optional=optional,
                within=within_s,
            )
            nodes = reply["nodes"]
        emit(self._live.write, SoughtEvent, load=load.name, nodes=nodes, within=within_s)

    def _unacknowledged(self, workload: RunningWorkload) -> dict[str, str]:
        """Return the ranges of the requests without a recorded acknowledgement, by stream index."""
        return {
            str(workload.senders.index(node)): ranges
            for node, sent in self._sent[workload.load.name].items()
            if (ranges := complement(",".join(workload.acked.get(node, ())), sent))
        }

    def _search_blocks(
        self, workload: RunningWorkload, acked_by_stream: Mapping[str, str], within_s: float
    ) -> dict[str, Any]:
        """Have the agents search the nodes' blocks for the acknowledged writes; return each node's result.

        ``acked_by_stream`` has the ranges of acknowledged request numbers, by stream index.
        """
        results: dict[str, Any] = {}
        deadline = self._live.clock.now() + within_s
        # Each restart of a stream added an ID. Their block readers run concurrently, so they share one
        # deadline. For each node, the result of the latest ID wins.
        for load_id in workload.ids:
            search_s = max(MIN_AUDIT_S, deadline - self._live.clock.now())
            # ``within`` limits the agents' search, and ``within_s`` the wait for their reply.
            wait_s = 2 * search_s + DRAIN_S + AUDIT_SHARE * self._live.clock.now()
            reply = self._request("seek", within_s=wait_s, load=load_id, of=acked_by_stream, within=search_s)
            results |= reply["nodes"]
        return results

    def _request(self, action: str, within_s: float, **fields: Any) -> Any:
        """Send the request ``action`` to the agents' monitor processes, and return the reply.

        ``within_s`` is the time that the request may need; the timeout is ``DRAIN_S`` longer. Events are
        processed during the wait, and once more afterwards, so that none that precedes the reply is left
        queued. Raises _Interrupted and LinkError.
        """
        within_s += DRAIN_S
        reply = self._live.driver.link.request(
            action, monitor=True, within_s=within_s, meanwhile=self._poll, **fields
        )
        self._live.process_events(0)
        return reply

    def _poll(self) -> None:
        """Process queued events and renew the lease; raise _Interrupted if the run must end."""
        self._live.process_events(0)
        self._live.if_reachable(self._live.lease.renew_if_due)
        if self._live.stop.is_requested or self._live.agent_lost:
            raise _Interrupted


def _heights(facts_by_node: Mapping[str, Mapping[str, Any]]) -> dict[str, int]:
    heights = {}
    for name, facts in facts_by_node.items():
        value = next((facts[fact] for fact in HEIGHTS if facts.get(fact) is not None), None)
        # The fact is a height, or a block as [height, hash].
        height = value[0] if isinstance(value, list | tuple) else value
        if isinstance(height, int):
            heights[name] = height
    return heights


def _undecided(workload: RunningWorkload) -> dict[str, str]:
    """Return the ranges of the writes that may or may not have taken effect, by stream index."""
    return {
        str(workload.senders.index(node)): format_ranges(list(Bitset(parse_ranges(",".join(ranges)))))
        for node, ranges in workload.undecided.items()
        if ranges
    }
