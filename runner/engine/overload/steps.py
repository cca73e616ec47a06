"""Starts ``overload`` steps, and journals their results. All public methods run in the engine's thread."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Protocol

from faults.overload import Overload
from runner import daemon_threads
from runner.engine.activity_process import Reply
from runner.engine.calls.client import CallClient
from runner.engine.interfaces import EventLoop
from runner.engine.overload.agents import Agents
from runner.engine.overload.reads import OverloadReads
from runner.engine.overload.writes import OverloadWrites
from runner.engine.workload_requests import WorkloadRequests
from runner.engine.workloads import WorkloadController
from runner.evidence.observed.node_states import Duty
from runner.judge.live.live_judge import LiveJudge
from runner.networks.agents.link import LinkError
from runner.networks.base import NetworkError
from runner.plan.model import PlannedOccurrence
from runner.records.events.base import since
from runner.records.events.run import ProgressEvent
from runner.records.events.workloads import OverloadEvent, OverloadResult
from runner.records.events.writing import emit
from runner.records.overloads import describe
from runner.scenario.model import Scenario

SECONDS, BLOCKS, MAX_STRETCH = 7.0, 7, 4
MAX_PAYMENT_S = 120.0
"""Spacemesh's layers are slow. Over only two of them, the peak would depend on when the step began."""
Job = Callable[[], OverloadResult]


class OverloadContext(EventLoop, Protocol):
    """The parts of a run that overloads use."""

    loads: WorkloadController
    watch: LiveJudge


class OverloadSteps:
    """The ``overload`` steps of a run."""

    def __init__(self, live: OverloadContext, scenario: Scenario) -> None:
        self._live, self._scenario, self._reads = live, scenario, OverloadReads(scenario)
        self._agents: Agents | None = None
        self._running: dict[Future[list[OverloadResult]], Callable[[Future[list[OverloadResult]]], None]] = {}
        self._stored: dict[str, Sequence[int]] = {}
        """Workload → the sizes that a baseline has stored."""

    def start(self, occurrence: PlannedOccurrence, fault: Overload, then: Callable[[Reply], None]) -> None:
        """Begin a step. ``then`` receives its result."""
        live = self._live
        agents = self._agents = self._agents or Agents(live.driver.link)
        now, states = live.clock.now(), live.watch.history.index.states
        running = {
            node.name for node in live.driver.nodes if now not in states.exempt(node.name, Duty.RESPOND)
        }
        block_s = live.watch.history.learnt.get("interval_s") or 0.0
        pays = any(load.send.pays for load in self._scenario.workload)
        seconds = max(SECONDS, min(BLOCKS * block_s, MAX_PAYMENT_S if pays else MAX_STRETCH * SECONDS))
        try:
            jobs = self._writes(agents, occurrence.name, fault, running, seconds)
        except NetworkError as error:
            then({"status": "failed", "why": str(error)})
            return
        client, facts = CallClient(live.driver, Path(self._scenario.folder)), live.watch.honest_facts()
        if fault.raises == "rate":
            jobs.append(partial(self._reads.rise, agents, client, facts, running, seconds))
        writes = live.loads.latest_writes()

        def run() -> list[OverloadResult]:
            if fault.raises == "rate":
                self._reads.choose(client, facts, writes)
            return [future.result() for future in [daemon_threads.start("overload", job) for job in jobs]]

        self._running[daemon_threads.start("overload", run)] = partial(
            self._finish, occurrence, fault, now, seconds, then
        )

    def _writes(
        self, agents: Agents, name: str, fault: Overload, running: set[str], seconds: float
    ) -> list[Job]:
        live = self._live
        requests = WorkloadRequests(live.driver, Path(self._scenario.folder))
        jobs: list[Job] = []
        for workload in live.loads.running():
            writes = OverloadWrites(
                agents,
                fault,
                workload,
                requests,
                name=name,
                running=running,
                seed=live.loads.seed,
                height=live.loads.lowest_height(live.watch.honest_facts()),
                within_s=workload.load.within.seconds(live.driver.network.units),
            )
            sizes = None if fault.baseline else self._stored.get(workload.load.name)
            jobs.append(
                partial(writes.rise, seconds) if fault.raises == "rate" else partial(writes.grow, sizes)
            )
        return jobs

    def poll(self) -> None:
        """Journal the progress, and the steps that have ended."""
        while self._agents and not self._agents.notes.empty():
            emit(self._live.write, ProgressEvent, text=self._agents.notes.get())
        for future in [one for one in self._running if one.done()]:
            self._running.pop(future)(future)

    def _finish(
        self,
        occurrence: PlannedOccurrence,
        fault: Overload,
        began: float,
        seconds: float,
        then: Callable[[Reply], None],
        future: Future[list[OverloadResult]],
    ) -> None:
        try:
            results = future.result()
        except LinkError as error:
            self._relieve()
            then({"status": "failed", "why": str(error)})
            return
        if fault.baseline:
            self._stored |= {one["load"]: one["stored"] for one in results if "stored" in one}
        emit(
            self._live.write,
            OverloadEvent,
            trial=occurrence.name,
            step=occurrence.step,
            raises=fault.raises,
            baseline=fault.baseline,
            seconds=seconds,
            results=results,
            **since(began),
        )
        then({"status": "succeeded", "why": "; ".join(map(describe, results)) or "there is no workload"})

    def _relieve(self) -> None:
        with suppress(LinkError):
            self._live.if_reachable(lambda: self._live.driver.link.request("relieve", monitor=True))

    def cancel(self) -> None:
        """End the steps in progress, because the run is ending."""
        if self._agents and self._running:
            self._agents.ended.set()
            self._running.clear()
            self._relieve()
