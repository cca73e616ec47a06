"""Benchmark of the time from a graceful stop's scheduled start until the last local node's program has ended.

Usage: bench_stop.py [N …] (default 5 50). The baseline is SIGKILL of the same nodes. Medians of 15 rounds.
"""

from __future__ import annotations

import shutil
import statistics
import sys
import tempfile

from tests.builders.agent_client import Agent, node

ROUNDS = 15
SCRIPTS = {"plain": "exec {} 1000", "under a shell, with a pipe": "{} 1000 | cat"}


def measure(count: int, script: str) -> dict[str, float]:
    """Return signal → milliseconds."""
    names = [f"n{i}" for i in range(count)]
    times: dict[str, list[float]] = {"term": [], "kill": []}
    with Agent() as agent:
        agent.ask("create", nodes=[node(name, "sh", "-c", script) for name in names])
        agent.ask("start", nodes=names)
        for turn, signal in enumerate([*times] * ROUNDS):
            for name in names:
                agent.event("started", node=name)
            agent.listen(0.2)
            agent.events.clear()
            agent.change(2 * turn + 1, {"status": {name: {"is": "down", "signal": signal} for name in names}})
            times[signal].append(max(agent.event("down", node=name)["leaked_s"] for name in names))
            agent.change(2 * turn + 2)
    return {signal: 1000 * statistics.median(values) for signal, values in times.items()}


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        program = shutil.copy("/bin/sleep", f"{folder}/node")  # under its own name, it counts as a utility
        for size in map(int, sys.argv[1:] or (5, 50)):
            for title, template in SCRIPTS.items():
                ms = measure(size, template.format(program))
                print(f"{size} nodes, {title}: stop {ms['term']:.1f} ms, SIGKILL {ms['kill']:.1f} ms")
