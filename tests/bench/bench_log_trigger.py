"""Time from a log line to the exit of its node, beside a direct SIGKILL of the same node."""

import argparse
import os
import select
import signal
import statistics
import tempfile
import time
from pathlib import Path

from faults.agent.kernel.syscalls import pidfd_open, pidfd_send_signal
from tests.builders.agent_client import Agent, node
from tests.system.conftest import descendants, inner_pid


def exit_delay_ms(agent: Agent, log: Path | None) -> float:
    """Append the trigger line to n0's log, or kill n0 if there is no log, and time its exit."""
    inner = agent.event("started", node="n0")["pid"]
    pidfd = pidfd_open(next(p for p in descendants(agent.process.pid) if inner_pid(p) == inner))
    with open(log or os.devnull, "ab", buffering=0) as file:
        time.sleep(0.05)
        began = time.monotonic()
        if log:
            file.write(b"saving snapshot\n")
        else:
            pidfd_send_signal(pidfd, signal.SIGKILL)
        assert select.select([pidfd], [], [], 30)[0], "the node did not exit"
        delay = time.monotonic() - began
    os.close(pidfd)
    return delay * 1000


def measure(count: int, rounds: int) -> dict[str, list[float]]:
    """Return the delays with ``count`` armed nodes."""
    delays: dict[str, list[float]] = {"log trigger": [], "direct SIGKILL": []}
    names = [f"n{i}" for i in range(count)]
    with tempfile.TemporaryDirectory() as folder, Agent() as agent:
        agent.ask("create", nodes=[node(name, log=f"{folder}/{name}") for name in names])
        agent.ask("start", nodes=names)
        agent.ask("renew", lease=600)
        for turn in range(rounds):
            rule = {"do": "kill", "call": "log", "text": "snapshot", "id": turn}
            agent.change(2 * turn, {"syscalls": {name: [rule] for name in names}})
            delays["log trigger"].append(exit_delay_ms(agent, Path(folder, "n0")))
            delays["direct SIGKILL"].append(exit_delay_ms(agent, None))
            agent.change(2 * turn + 1, events=[{"do": "restart", "nodes": ["n0"]}])
    return delays


def main() -> None:
    """Print the median and maximum delay for each network size."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[5, 50])
    parser.add_argument("--rounds", type=int, default=30)
    options = parser.parse_args()
    for count in options.nodes:
        for what, delays in measure(count, options.rounds).items():
            print(
                f"{count} nodes, {what}: median {statistics.median(delays):.1f} ms, max {max(delays):.1f} ms"
            )


if __name__ == "__main__":
    main()
