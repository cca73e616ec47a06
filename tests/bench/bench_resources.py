"""Benchmark of the facts ``memory``, ``open_files`` and ``threads``, against one ``ps`` call per second.

Usage: python tests/bench/bench_resources.py [NODES ...] [--seconds N]. Target: 1% of a core for 100 nodes.

Each node is a process with 100 open files. The figure is the CPU time of reading the nodes at two samples per
second, and of encoding, decoding and recording the result as if every node had changed at every reading.
``ps`` reports only memory and threads.
"""

from __future__ import annotations

import argparse
import json
import os
import resource
import subprocess
import time

from faults.agent.monitor.resources import SETTLED_S, ResourceMeter
from runner.evidence.observed.fact_history import FactHistory

SAMPLE_S = 0.5


def meter_load(pids: dict[str, list[int]], seconds: int) -> float:
    meter, history = ResourceMeter(), FactHistory()
    readings = meter.changes(pids)
    assert all(used and used.open_files >= 100 for used in readings.values())
    began = time.process_time()
    for sample in range(int(seconds / SAMPLE_S)):
        time.sleep(SAMPLE_S)
        due_at = meter._due_at
        meter.changes(pids)
        if meter._due_at != due_at:
            changes = {name: [value + sample for value in used] for name, used in readings.items()}
            for _hop in ("agent", "runner", "journal"):
                changes = json.loads(json.dumps(changes))
            history.record_measurements(sample * SAMPLE_S, {"resources": changes})
    return (time.process_time() - began) / seconds


def ps_load(pids: dict[str, list[int]]) -> float:
    listing = ",".join(str(pid) for (pid,) in pids.values())
    began = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    for _ in range(5):
        subprocess.run(["ps", "-o", "pid,rss,nlwp", "-p", listing], check=True, capture_output=True)
    return (sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - began) / 5


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("nodes", nargs="*", type=int, default=[100, 1000])
    parser.add_argument("--seconds", type=int, default=10)
    args = parser.parse_args()
    files = [os.open(os.devnull, os.O_RDONLY) for _ in range(100)]
    for count in args.nodes:
        nodes = [
            subprocess.Popen(["sleep", "600"], pass_fds=files, start_new_session=True) for _ in range(count)
        ]
        try:
            time.sleep(SETTLED_S)
            pids = {f"n{i}": [node.pid] for i, node in enumerate(nodes)}
            print(f"{count} nodes: {meter_load(pids, args.seconds):.2%} of a core; ps: {ps_load(pids):.2%}")
        finally:
            for node in nodes:
                node.kill()
                node.wait()


if __name__ == "__main__":
    main()
