"""CPU per poll of a ``program`` query, for the monitor process and the client together.

The baseline is the same Python client as a ``command``. It reads its status from a file, so no node's CPU
is counted. The program's start is included.

Target: at most a fifth of the baseline.
"""

from __future__ import annotations

import argparse
import resource
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[2]))

from tests.builders.monitor_lab import Lab, MonitorClient

STATUS = "json.dumps({'uptime': open('/proc/uptime').read().split()[0]})"
CLIENTS = {
    "command": f"import json\nprint({STATUS})",
    "program": f"import json, sys\nfor line in sys.stdin: print(line.split()[1], 'ok', {STATUS})",
}


def cpu_ms_per_poll(lab, nodes, kind, polls):
    query = {"command": [sys.executable, "-S", "-c", CLIENTS[kind]], "persistent": kind == "program"}
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    monitor = MonitorClient(lab)
    try:
        for _ in range(polls):
            replies = monitor.ask(
                "fetch", gets=[{"node": f"n{i}", **query} for i in range(nodes)], timeout=60
            )
            assert all("uptime" in reply["body"] for reply in replies.values())
    finally:
        monitor.close()
    return 1000 * (sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before) / (nodes * polls)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("nodes", nargs="*", type=int, default=[4, 40])
    parser.add_argument("--polls", type=int, default=60)
    options = parser.parse_args()
    for nodes in options.nodes:
        lab = Lab(nodes)
        try:
            command, program = (cpu_ms_per_poll(lab, nodes, kind, options.polls) for kind in CLIENTS)
        finally:
            lab.close()
        print(f"{nodes} nodes: program {program:.2f} ms, command {command:.2f} ms ({program / command:.1%})")


if __name__ == "__main__":
    main()
