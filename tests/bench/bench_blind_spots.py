"""Benchmark of the CPU time of the blind-spot analysis, against judging the same run once.

Usage: python tests/bench/bench_blind_spots.py [RUN] (default: a new run of scenarios/devnet/first.yaml).
Target for that scenario: 2 s.
"""

from __future__ import annotations

import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from runner.judge.blind_spots.analysis import with_blind_spots
from runner.judge.judge import judge
from runner.records.journal import Reader
from runner.scenario import load

FIRST = Path(__file__).resolve().parents[2] / "scenarios/devnet/first.yaml"
ROUNDS = 3
TARGET_S = 2.0


def cpu_s(work: Callable[[], object]) -> float:
    """Return the least CPU time of several calls."""
    times = []
    for _ in range(ROUNDS):
        began = time.process_time()
        work()
        times.append(time.process_time() - began)
    return min(times)


def measure(run: Path) -> None:
    """Print the figures of one held run."""
    scenario, journal = load(run / "scenario.yaml").scenario, Reader(run / "journal.jsonl")
    verdict = judge(scenario, journal)
    if with_blind_spots(verdict, scenario, journal).blind_spot_analysis != "complete":
        sys.exit(f"{run} is {verdict.verdict}, and was not analysed")
    once = cpu_s(lambda: judge(scenario, journal))
    analysis = cpu_s(lambda: with_blind_spots(verdict, scenario, journal))
    status = "ok" if analysis <= TARGET_S else "SLOW"
    print(f"analysis {analysis:.2f} s  judging once {once:.3f} s  {analysis / once:.0f} x  {status}")


def main() -> None:
    """Measure the given run, or a new one."""
    if sys.argv[1:]:
        measure(Path(sys.argv[1]))
        return
    with tempfile.TemporaryDirectory() as out:
        subprocess.run([sys.executable, "-m", "seatrial", "run", FIRST, "--out", out, "--quiet"], check=True)
        measure(next(Path(out).glob("*/journal.jsonl")).parent)


if __name__ == "__main__":
    main()
