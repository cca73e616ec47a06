"""Benchmark of the CPU and memory that the runner and agent use to sample 100 nodes twice per second.

The figures are compared with one busy core and with the nodes' own usage.

Target: at most 5% of a core and 150 MB, excluding the nodes' processes.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
NODES = 100
WATCH_S = 20.0
TICK = os.sysconf("SC_CLK_TCK")
SCENARIO = f"""
seatrial: 1
name: watch
network:
  driver: local
  nodes: {{count: {NODES}, use: devnet, layer: 2s}}
timeline:
  - {{at: 60s, for: 5s, partition: halves}}
"""


def below(pid: int) -> list[int]:
    """The process and all its descendants."""
    out, queue = [], [pid]
    while queue:
        one = queue.pop()
        try:
            children = Path(f"/proc/{one}/task/{one}/children").read_text().split()
        except OSError:
            continue
        out.append(one)
        queue += map(int, children)
    return out


def cpu_s(pid: int) -> float:
    """User and system time of a process so far."""
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / TICK


def pss_mb(pid: int) -> float:
    """Memory of a process, shared pages counted in part."""
    lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("Pss:")) / 1024


def wait_for_steady_state(runs: Path) -> None:
    """Wait until the timeline has started and the start-up work is over."""
    while not any('"event":"steady"' in p.read_text() for p in runs.glob("*/journal.jsonl")):
        time.sleep(0.5)
    time.sleep(2)


def main() -> None:
    """Start a trial of a hundred nodes, watch the watchers, end it."""
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / "watch.yaml"
        file.write_text(SCENARIO)
        argv = [
            sys.executable,
            "-m",
            "runner.cli.main",
            "run",
            str(file),
            "--out",
            folder,
            "--quiet",
            "--lease",
            "60s",
        ]
        trial = subprocess.Popen(argv, cwd=ROOT, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            wait_for_steady_state(Path(folder))
            all_pids = below(trial.pid)
            nodes = {p for p in all_pids if b"devnet.spawner" in Path(f"/proc/{p}/cmdline").read_bytes()}
            seatrial_result = {p: pss_mb(p) for p in all_pids if p not in nodes}
            began, before = time.monotonic(), {p: cpu_s(p) for p in all_pids}
            time.sleep(WATCH_S)
            lasted = time.monotonic() - began
            used = {p: (cpu_s(p) - before[p]) / lasted for p in all_pids}
            watchers, watched = sum(used[p] for p in seatrial_result), sum(used[p] for p in nodes)
            memory = sum(seatrial_result.values())
            print(
                f"{NODES} nodes at 2 Hz: runner and agent {watchers:.1%} of a core, {memory:.0f} MB in "
                f"{len(seatrial_result)} processes; the nodes themselves {watched:.1%}, ratio "
                f"{watchers / watched:.2f}"
            )
            for pid in sorted(seatrial_result, key=lambda p: -used[p])[:4]:
                command = Path(f"/proc/{pid}/cmdline").read_bytes()[-60:]
                print(f"  {used[pid]:6.2%}  {seatrial_result[pid]:5.0f} MB  {command!r}")
        finally:
            trial.terminate()
            trial.wait(30)


if __name__ == "__main__":
    main()
