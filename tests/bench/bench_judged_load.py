"""Benchmark of the CPU time and peak memory to judge a large workload, against only parsing its journal.

Nine nodes get 5000 requests per second for ten minutes (see ``--minutes``). Every write is acknowledged and
read back from all nodes.

Needs no root. Targets: five times the parsing time, and under 200 MB for one hour of requests.
"""

from __future__ import annotations

import argparse
import json
import random
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

NAMES = [f"n{i}" for i in range(1, 10)]
RATE = 5000
PER = RATE // len(NAMES)
"""Requests a second and node."""
ALONE = "import json\nfor line in open(path, 'rb'): json.loads(line)"
JUDGED = """
from runner.judge.judge import judge
from runner.records.journal import Reader
from runner.scenario import load
network = {"driver": "local", "nodes": {"count": 9, "use": "devnet"}}
expect = [{"always": ["nothing_lost", "serves"]}]
given = load({"seatrial": 1, "network": network, "workload": "transactions", "expect": expect}).scenario
[found] = judge(given, Reader(path)).expectations
assert found.verdict == "held", found
"""
MEASURED = "import resource, sys, time\npath = sys.argv[1]\n{}\nprint(time.process_time(), peak())"
PEAK = "peak = lambda: resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024"


def events(seconds: int) -> Iterator[dict[str, Any]]:
    """The journal of a run in which nothing goes wrong."""
    lognormal = random.Random(1).lognormvariate
    nodes = [{"name": n, "group": "nodes", "index": i} for i, n in enumerate(NAMES, 1)]
    yield {"t": 0.0, "event": "run", "schema": 0, "nodes": nodes}
    yield {"t": 1.0, "event": "steady", "zero": 1.0}
    about = {"load": "transactions", "prefix": "st000000", "at": 1.0, "every": 1 / PER, "timeout": 5.0}
    streams = {name: [i, 0.0] for i, name in enumerate(NAMES)}
    yield {"t": 1.0, "event": "workload", **about, "streams": streams, "readers": NAMES, "walks": False}
    for second in range(1, seconds + 1):
        streams_data = {}
        for name in NAMES:
            ms = [round(lognormal(1, 0.5), 3) for _ in range(PER)]
            streams_data[name] = {
                "sent": second * PER,
                "acked": f"{(second - 1) * PER}-{second * PER - 1}",
                "ms": ms,
            }
        yield {
            "t": second + 1.0,
            "event": "load",
            "load": "transactions",
            "late_s": 0.001,
            "nodes": streams_data,
        }
        facts = {name: {"answers": True, "facts": {"height": second}} for name in NAMES}
        yield {"t": second + 1.0, "event": "sample", "n": second, "nodes": facts}
    end = seconds + 1.1
    found_ranges = {str(i): f"0-{seconds * PER - 1}" for i in range(len(NAMES))}
    yield {"t": end, "event": "heal", "why": "plan"}
    for name in NAMES:
        yield {
            "t": end,
            "event": "found",
            "load": "transactions",
            "node": name,
            "of": found_ranges,
            "twice": {},
        }
    yield {"t": end, "event": "sought", "load": "transactions", "nodes": dict.fromkeys(NAMES, True)}
    yield {"t": end, "event": "end", "why": "plan", "over": end}


def measured(program: str, path: Path) -> tuple[float, float]:
    """Measure the CPU seconds and megabytes of a subprocess."""
    argv = [sys.executable, "-c", MEASURED.format(f"{PEAK}\n{program}"), str(path)]
    seconds, peak = subprocess.run(argv, check=True, capture_output=True, text=True).stdout.split()
    return float(seconds), float(peak)


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=int, default=10)
    minutes = parser.parse_args().minutes
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "journal.jsonl"
        with path.open("w") as file:
            file.writelines(json.dumps(event, separators=(",", ":")) + "\n" for event in events(60 * minutes))
        alone, judged = measured(ALONE, path), measured(JUDGED, path)
    print(f"{minutes} min of {RATE} requests a second, {minutes * 60 * PER * len(NAMES)} in all")
    print(f"judged:       {judged[0]:6.1f} s of CPU time, {judged[1]:4.0f} MB")
    print(f"read as JSON: {alone[0]:6.1f} s of CPU time, {alone[1]:4.0f} MB")


if __name__ == "__main__":
    main()
