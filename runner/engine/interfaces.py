"""The parts of a running trial that the engine's components may use.

``LiveRun`` implements these protocols. A component that needs more extends one of them in its own module.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from runner.engine.clock import RunClock
from runner.engine.lease import LeaseRenewal
from runner.engine.scheduler import Scheduler
from runner.engine.stop_signals import Stop
from runner.networks.base import Driver
from runner.plan.model import Plan
from runner.records.events.writing import Write


class EventLoop(Protocol):
    """Lets a component wait while events are processed and the lease is renewed."""

    clock: RunClock
    driver: Driver
    lease: LeaseRenewal
    stop: Stop
    write: Write

    @property
    def agent_lost(self) -> bool:
        """Whether an agent is permanently lost."""

    def process_events(self, wait_s: float = ...) -> None:
        """Process all events that are queued now, waiting up to ``wait_s`` for the first."""

    def if_reachable(self, work: Callable[[], None]) -> None:
        """Run ``work`` if an agent is reachable."""


class Timeline(Protocol):
    """Lets a component read and replace the plan, or end the run."""

    clock: RunClock
    scheduler: Scheduler
    write: Write

    def switch_plan(self, plan: Plan) -> None:
        """Switch to a new plan."""

    def end(self, why: str, detail: str) -> None:
        """Mark the run as ended; the first reason wins."""
