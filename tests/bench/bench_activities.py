"""Benchmark of fault timing accuracy with and without concurrent Chaos Toolkit activities and probes.

The load is a slow activity, one that hangs until its deadline, one busy loop per CPU, and two probes per
second. Runs with and without the load alternate. The deviation is the time from a change's scheduled time to
its first and last kernel update.

Usage: python tests/bench/bench_activities.py [rounds]. Needs root.
Target: under 1 ms of added deviation, both in the median and in the worst case.
"""

from __future__ import annotations

import json
import os
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
ROUNDS = 3
NETWORK = """seatrial: 1
name: NAME
seed: 5
limits: {lose_quorum: true}
network: {driver: local, nodes: {count: 10, use: devnet, layer: 500ms}}
timeline:
  - {at: 2s, for: 20s, partition: halves, flap: {every: 400ms, for: 200ms}, name: split}
"""
STEPS = f"""
  - at: 1s
    name: slow
    activity: {{timeout: 30, provider: {{type: process, path: sleep, arguments: ["15"]}}}}
  - at: 1s
    name: hangs
    activity: {{timeout: 20, provider: {{type: process, path: sleep, arguments: ["300"]}}}}
  - at: 1s
    name: busy
    repeat: {{times: {os.cpu_count()}, every: 100ms}}
    activity: {{timeout: 20, provider: {{type: process, path: sh, arguments: [-c, "while :; do :; done"]}}}}
expect:
  - always:
      - probe: {{name: program, tolerance: 0, provider: {{type: process, path: "true"}}}}
      - probe:
          name: function
          tolerance: "3"
          provider: {{type: python, module: json, func: dumps, arguments: {{obj: 3}}}}
"""


def deviations(folder: Path, name: str, more: str) -> list[tuple[float, float]]:
    """Milliseconds from each planned change to the first and the last of what the kernel did for it."""
    (folder / f"{name}.yaml").write_text(NETWORK.replace("NAME", name) + more)
    out = folder / "runs"
    arguments = ["run", str(folder / f"{name}.yaml"), "--out", str(out), "--quiet", "--allow-exec"]
    done = subprocess.run(
        [sys.executable, "-m", "runner.cli.main", *arguments], cwd=ROOT, text=True, capture_output=True
    )
    journal = max(out.glob(f"*-{name}*/journal.jsonl"), default=None, key=os.path.getmtime)
    assert journal is not None, done.stderr
    events = [json.loads(line) for line in journal.read_text().splitlines()]
    planned = [e for e in events if e["event"] == "model" and e["key"].startswith("t")]
    assert len(planned) >= 100, f"only {len(planned)} changes\n{done.stderr}"
    if more:
        ended = {e["status"] for e in events if e["event"] == "activity"}
        assert ended == {"succeeded", "timeout"}, f"the activities did not run: {ended}\n{done.stderr}"
    return [(1e3 * (e["at"] - e["asked"]), 1e3 * (e["done"] - e["asked"])) for e in planned]


def print_figures(name: str, values: list[tuple[float, float]]) -> tuple[float, float]:
    """Print the figures of one kind of run; median and worst until the last change in the kernel."""
    first, last = (sorted(side) for side in zip(*values, strict=True))
    median, worst = statistics.median(last), last[-1]
    print(f"{name}: {len(last)} changes")
    for what, side in (("first", first), ("last", last)):
        p99 = side[int(len(side) * 0.99) - 1]
        figures = f"median {statistics.median(side):.2f}, p99 {p99:.2f}, worst {side[-1]:.2f} ms"
        print(f"  {what} of a change in the kernel: {figures}")
    return median, worst


def main() -> None:
    """Print both and their ratio."""
    rounds = int(sys.argv[1]) if len(sys.argv) > 1 else ROUNDS
    found: dict[str, list[tuple[float, float]]] = {"without": [], "with": []}
    with tempfile.TemporaryDirectory() as folder:
        for _ in range(rounds):
            for name, more in (("without", ""), ("with", STEPS)):
                found[name] += deviations(Path(folder), name, more)
    alone, with_activities = (print_figures(name, values) for name, values in found.items())
    print(
        f"with / without: median {with_activities[0] / alone[0]:.2f}, worst "
        f"{with_activities[1] / alone[1]:.2f}"
    )
    print(
        f"with - without: median {with_activities[0] - alone[0]:+.2f} ms, worst "
        f"{with_activities[1] - alone[1]:+.2f} ms"
    )


if __name__ == "__main__":
    main()
