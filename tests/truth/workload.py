"""The workload events of a simulated run, from the real engine and agent code."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

from runner.engine.workloads import WorkloadController
from runner.scenario.model import Scenario
from tests.truth.scenarios import driver_of
from tests.truth.store import Store
from tests.truth.store_api import StoreApi
from tests.truth.timeline import time_of
from tests.truth.virtual_agent import virtual_agent
from tests.truth.visibility import Visibility


def run_workload(
    scenario: Scenario, store: Store, visibility: Visibility, end: float
) -> list[dict[str, Any]]:
    """Send the scenario's workload to the store until ``end``, read it back, and return the events."""
    return send_workload(scenario, StoreApi(store, visibility), time_of(store.world.script.steady), end)


def send_workload(scenario: Scenario, api: Any, steady: float, end: float) -> list[dict[str, Any]]:
    """Like ``run_workload``, for any ``api`` that can ``serve`` requests. The warm-up ends by ``steady``."""
    events: list[dict[str, Any]] = []
    with virtual_agent(api) as agent:
        loop = agent.loop
        live = SimpleNamespace(
            driver=driver_of(scenario, agent),
            clock=SimpleNamespace(now=lambda: loop.now, to_monotonic=float, from_monotonic=float),
            write=lambda event, **fields: events.append({"t": loop.now, "event": event, **fields}),
            process_events=lambda within_s: None,
            if_reachable=lambda work: work(),
            ended_by="plan",
        )
        loads = WorkloadController(live, scenario, "simulated", 0)
        agent.on_event = loads.handle_event
        loop.advance(0.51)
        loads.begin(loop.now)
        while loads.pending_reason(loop.now, 1.0) and loop.now < steady:
            loop.advance(loop.now + 0.25)
        loop.advance(end)
        loads.finish()
    return events
