"""The failures that the chaos harness injects into Seatrial, each with its allowed outcomes."""

from __future__ import annotations

import contextlib
import os
import random
import signal
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from tests.chaos.networks import LEASE_S, marked

BOTH = frozenset({"local", "attach"})
HELD, VIOLATED, BAD_INPUT, INCONCLUSIVE, ABORTED, NOT_HEALED = range(6)
KILLED = -signal.SIGKILL
ENDED = frozenset({HELD, VIOLATED, INCONCLUSIVE, ABORTED})


@dataclass
class Victim:
    """A run to be disrupted. ``mark`` is in the environment of every Seatrial process."""

    ground: str
    process: subprocess.Popen[str]
    mark: str
    out: Path
    rng: random.Random
    struck: Callable[[], None] = lambda: None
    """To be called at the instant."""

    @property
    def runs(self) -> bool:
        """Whether the runner has not ended."""
        return self.process.poll() is None

    def ours(self) -> dict[int, str]:
        """Return every Seatrial process except the runner."""
        return {p: c for p, c in marked(self.mark).items() if p != self.process.pid}

    def journal(self) -> str:
        """Return the events journalled so far."""
        with contextlib.suppress(OSError, StopIteration):
            return next(self.out.glob("*/journal.jsonl")).read_text(errors="replace")
        return ""

    def phase(self) -> str:
        """Return the run's current phase."""
        text = self.journal()
        if not self.runs:
            return "over"
        if '"event":"heal"' in text:
            return "healing"
        if '"event":"model"' in text:
            return "in the faults"
        if '"event":"steady"' in text:
            return "before the faults"
        return "starting" if text else "before the journal"

    def wait(self, most_s: float) -> None:
        """Wait for a random time, usually counted from the start of the journal.

        The runner may exit meanwhile.
        """
        if self.rng.random() < 0.85:
            deadline = time.monotonic() + 20
            while self.runs and not self.journal() and time.monotonic() < deadline:
                self.sleep(0.02)
        self.sleep(self.rng.uniform(0.0, most_s))
        self.struck()

    def sleep(self, seconds: float) -> None:
        """Sleep, or return early if the runner exits."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(seconds)

    def kill(self, pid: int, number: int = signal.SIGKILL) -> None:
        """Send a signal to a Seatrial process."""
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


@dataclass(frozen=True)
class FailureMode:
    """``strike`` returns the acceptable exit codes.

    With ``heals``, ``seatrial heal`` runs afterwards. A trial that must hold (``undisturbed``) runs alone and
    with the default lease, since parallel attempts and a short lease would disturb it.
    """

    strike: Callable[[Victim], frozenset[int]]
    grounds: frozenset[str] = BOTH
    heals: bool = False
    small_disk: bool = False
    undisturbed: bool = False


SPAN_S = 5.0
"""The instants lie in so many seconds, which hold all phases of a run."""


def runner(victim: Victim) -> frozenset[int]:
    """SIGKILL of the runner."""
    victim.wait(SPAN_S)
    victim.kill(victim.process.pid)
    return ENDED | {KILLED}


def agent(victim: Victim) -> frozenset[int]:
    """Send SIGKILL to the agent, its watcher, or a subset of Seatrial's processes."""
    victim.wait(SPAN_S)
    pids = victim.ours()
    agents = [p for p, c in pids.items() if c in ("seatrial-agent", "seatrial-watch")] or list(pids)
    many = victim.rng.choice([1, 1, 2, len(agents)])
    for pid in victim.rng.sample(sorted(agents), min(many, len(agents))):
        victim.kill(pid)
    return ENDED | {NOT_HEALED}


def anything(victim: Victim) -> frozenset[int]:
    """Send SIGKILL to one process: the monitor, the clock tracer, the delay engine, PID 1 or the proxy."""
    victim.wait(SPAN_S)
    pids = sorted(victim.ours())
    if pids:
        victim.kill(victim.rng.choice(pids))
    return ENDED | {NOT_HEALED}


def everything(victim: Victim) -> frozenset[int]:
    """Send SIGKILL to the runner and all other Seatrial processes at once."""
    victim.wait(SPAN_S)
    for pid in [victim.process.pid, *victim.ours()]:
        victim.kill(pid)
    return ENDED | {KILLED}


def interrupt(victim: Victim) -> frozenset[int]:
    """Ctrl-C, SIGTERM, or Ctrl-C twice."""
    victim.wait(SPAN_S)
    first = victim.rng.choice([signal.SIGINT, signal.SIGTERM])
    if victim.runs:
        victim.process.send_signal(first)
    if victim.rng.random() < 0.5:
        victim.sleep(victim.rng.uniform(0, 0.6))
        if victim.runs:
            victim.process.send_signal(victim.rng.choice([signal.SIGINT, signal.SIGTERM]))
    # Python itself ends by the signal while it has hardly begun.
    return ENDED | {NOT_HEALED, 130, -signal.SIGINT, -signal.SIGTERM}


def disk(victim: Victim) -> frozenset[int]:
    """A disk under the run directory that is full from some time on (made by the harness)."""
    victim.sleep(60)
    return frozenset({ABORTED, NOT_HEALED, INCONCLUSIVE, HELD, VIOLATED, BAD_INPUT})


def clock(victim: Victim) -> frozenset[int]:
    """Skew the runner's wall clock. No lease, schedule or verdict may depend on it."""
    from faults.agent.clock.tracer_client import TracerClient

    while victim.runs and not victim.journal():
        victim.sleep(0.02)  # a child started during the skew would be traced and skewed too
    victim.wait(3.0)
    tracer = TracerClient()
    try:
        hour_ns = victim.rng.choice([-1, 1]) * 3_600_000_000_000
        still = {"rate_q32": 0, "ref_ns": 0, "strobe_half_ns": 0, "strobe_ns": 0}
        line = {"offset_ns": hour_ns, **still}
        if victim.runs:
            tracer.set("runner", 0, line, pids=[victim.process.pid])
        victim.sleep(30)
    finally:
        tracer.close()
    return frozenset({HELD})


def pipe_short(victim: Victim) -> frozenset[int]:
    """Kill the proxy. The connection is restored within the lease."""
    victim.wait(SPAN_S)
    for pid in _proxies(victim):
        victim.kill(pid)
    return frozenset({HELD, INCONCLUSIVE, ABORTED})


def pipe_long(victim: Victim) -> frozenset[int]:
    """Nothing passes for longer than the lease: the agent heals alone."""
    victim.wait(SPAN_S)
    stopped = _proxies(victim)
    for pid in stopped:
        victim.kill(pid, signal.SIGSTOP)
    victim.sleep(LEASE_S[victim.ground] + 2.5)
    for pid in stopped:
        victim.kill(pid, signal.SIGCONT)
    return ENDED


def _proxies(victim: Victim) -> list[int]:
    """Return the Seatrial processes that are direct children of the runner."""
    found = []
    for pid in victim.ours():
        with contextlib.suppress(OSError):
            if int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1]) == victim.process.pid:
                found.append(pid)
    return found


INJURIES = {
    "runner": FailureMode(runner),
    "agent": FailureMode(agent, heals=True),
    "anything": FailureMode(anything, heals=True),
    "everything": FailureMode(everything, heals=True),
    "interrupt": FailureMode(interrupt),
    "disk": FailureMode(disk, small_disk=True),
    "clock": FailureMode(clock, undisturbed=True),
    "pipe_short": FailureMode(pipe_short, frozenset({"attach"})),
    "pipe_long": FailureMode(pipe_long, frozenset({"attach"})),
}
