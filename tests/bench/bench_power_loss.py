"""Time from a scheduled power loss until its nodes have exited, beside a kill of the same nodes."""

import argparse
import os
import select
import statistics
import tempfile
import time
from collections import defaultdict

from faults.agent.kernel.syscalls import pidfd_open
from tests.builders.agent_client import Agent, node
from tests.system.conftest import descendants, inner_pid

STATUSES = {"kill": {"is": "down"}, "power loss": {"is": "down", "disk": [{"do": "power_loss"}]}}
DISK = {"bytes": 16 << 20, "slow": True}


def measure(count: int, rounds: int) -> dict[str, list[float]]:
    """Return the delays in milliseconds with ``count`` targets."""
    delays: dict[str, list[float]] = defaultdict(list)
    names = [f"n{i}" for i in range(count)]
    with tempfile.TemporaryDirectory() as folder, Agent() as agent:
        agent.ask("create", nodes=[node(name, data=f"{folder}/{name}", disk=DISK) for name in names])
        agent.ask("start", nodes=names)
        agent.ask("renew", lease=600)
        for turn, (what, status) in enumerate([*STATUSES.items()] * rounds):
            inner = {agent.event("started", node=name)["pid"] for name in names}
            pidfds = [pidfd_open(pid) for pid in descendants(agent.process.pid) if inner_pid(pid) in inner]
            due = time.monotonic() + 0.1
            change = {"at": due, "key": "down", "state": {"status": dict.fromkeys(names, status)}}
            agent.ask("reconcile", generation=2 * turn, changes=[change])
            for pidfd in pidfds:
                assert select.select([pidfd], [], [], 30)[0], "a node did not exit"
                os.close(pidfd)
            delays[f"{what}, until the exits"].append(1000 * (time.monotonic() - due))
            began = agent.event("began", key="down")
            delays[f"{what}, sending the signals"].append(1000 * (began["done"] - began["at"]))
            agent.change(2 * turn + 1)
    return delays


def main() -> None:
    """Print the median delay for each number of targets."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[1, 10])
    parser.add_argument("--rounds", type=int, default=30)
    options = parser.parse_args()
    for count in options.nodes:
        for what, delays in measure(count, options.rounds).items():
            print(
                f"{count} nodes, {what}: median {statistics.median(delays):.2f} ms, min {min(delays):.2f} ms"
            )


if __name__ == "__main__":
    main()
