"""CPU time and peak memory of comparing two versions, for ten times the nodes and ten times the read calls.

Usage: ``bench_comparison.py [NODES [CALLS]]``. Needs no root. All nodes answer here, although a run
asks at most eight of each version. Target: at most ten times the time and memory.
"""

import sys
import time
import tracemalloc
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from runner.judge.comparison.compare import compare
from runner.judge.judge import gc_disabled
from tests.builders.compared_trials import Trial
from tests.builders.read_calls import CallTrial

ROUNDS = 3


def renamed(query, status, document):
    return (status, {"txs": document["txs"], "id": 1}) if query.route == "block" and status == 200 else None


def measure(design: str, nodes: int, calls: int) -> tuple[float, float]:
    scenario, index, events = Trial(design, count=nodes).inputs()
    for step, period in zip(
        ("first", "second"), (one for one in events if one["event"] == "period"), strict=True
    ):
        period["step"] = step
    answers = CallTrial(design, renamed, count=nodes).events
    copies = range(max(calls * 3 // len(answers), 1))
    events += [{**event, "call": f"{event['call']} {copy}"} for event in answers for copy in copies]
    seconds = []
    for _ in range(ROUNDS):
        with gc_disabled():
            began = time.process_time()
            assert compare(scenario, index, events).changes
            seconds.append(time.process_time() - began)
    tracemalloc.start()
    compare(scenario, index, events)
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    return min(seconds), peak / 1e6


def main(nodes: int = 4, calls: int = 70) -> None:
    for design in ("periods", "halves"):
        base = None
        for size in ((nodes, calls), (10 * nodes, calls), (nodes, 10 * calls)):
            seconds, peak_mb = measure(design, *size)
            base = base or (seconds, peak_mb)
            print(
                f"{design}, {size[0]} nodes, {size[1]} calls: "
                f"{seconds:.3f} s ({seconds / base[0]:.1f} times), "
                f"{peak_mb:.1f} MB ({peak_mb / base[1]:.1f} times)",
                flush=True,
            )


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
