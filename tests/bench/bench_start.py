"""Benchmark of the start delay of 100 fault changes in 10 s while the runner is busy.

It compares sending the changes to the agent in advance with sending each when it is due.

Usage: bench_start.py. Targets: p99 of at most 5 ms, and no drift from the first change to the last.
"""

from __future__ import annotations

import statistics
import threading
import time
from typing import Any

from tests.builders.agent_client import Agent, node

COUNT, SPAN_S = 100, 10.0
NAMES = [f"n{i}" for i in range(100)]


def state(i: int) -> dict[str, Any]:
    """Every other change cuts the halves."""
    if i % 2:
        return {}
    return {"cuts": {"blocks": [NAMES[:50], NAMES[50:]], "cut": [[0, 1], [1, 0]]}}


def busy(stop: threading.Event) -> None:
    """Hold the interpreter's lock as a runner at work does."""
    while not stop.is_set():
        sum(range(20000))


def ahead(agent: Agent) -> list[float]:
    """Send all changes in advance."""
    start = agent.ask("hello")["now"] + 0.5
    times = [start + SPAN_S * i / COUNT for i in range(COUNT)]
    changes = [{"at": at, "key": str(i), "state": state(i)} for i, at in enumerate(times)]
    agent.ask("reconcile", generation=1, changes=changes)
    return [
        began["at"] - began["asked"] for began in (agent.event("began", key=str(i)) for i in range(COUNT))
    ]


def when_due(agent: Agent) -> list[float]:
    """Send each change at its scheduled time."""
    offset = agent.ask("hello")["now"] - time.monotonic()
    start = time.monotonic() + 0.5
    late = []
    for i in range(COUNT):
        at = start + SPAN_S * i / COUNT
        time.sleep(max(0.0, at - time.monotonic()))
        agent.ask("reconcile", generation=i + 2, changes=[{"at": 0, "key": f"d{i}", "state": state(i)}])
        late.append(agent.event("began", key=f"d{i}")["at"] - offset - at)
    return late


def lateness_summary(late: list[float]) -> tuple[float, str]:
    """p99 in ms, and a line of figures."""
    ms = sorted(x * 1e3 for x in late)
    p99 = ms[int(len(ms) * 0.99) - 1]
    drift = (statistics.median(late[-20:]) - statistics.median(late[:20])) * 1e3
    return (
        p99,
        f"median {statistics.median(ms):.2f}, p99 {p99:.2f}, worst {ms[-1]:.2f} ms, drift {drift:+.2f} ms",
    )


def main() -> None:
    """Print both ways and their ratio."""
    with Agent() as agent:
        agent.ask("create", nodes=[node(n) for n in NAMES])
        agent.ask("renew", lease=600)
        stop = threading.Event()
        threads = [threading.Thread(target=busy, args=(stop,)) for _ in range(2)]
        for thread in threads:
            thread.start()
        try:
            seatrial_result, line = lateness_summary(ahead(agent))
            print(f"sent ahead: {line}")
            baseline, line = lateness_summary(when_due(agent))
            print(f"sent when due: {line}; ratio of p99 {seatrial_result / baseline:.3f}")
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        agent.ask("bye")


if __name__ == "__main__":
    main()
