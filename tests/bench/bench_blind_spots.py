"""Benchmark of the CPU time of the blind-spot analysis, against judging the same run once.

Usage: python tests/bench/bench_blind_spots.py [--ethereum | RUN] (default: a new run of first.yaml).
Target: 3 s, or 5% of the trial's duration if that is more. ``--ethereum`` measures a recorded run.
"""

from __future__ import annotations

import subprocess
import sys
import tarfile
import tempfile
import time
from pathlib import Path

from runner.judge.blind_spots.analysis import with_blind_spots
from runner.judge.judge import judge
from runner.records.journal import Reader
from runner.scenario import load

ROOT = Path(__file__).resolve().parents[2]
TARGET_S, TARGET_FRACTION = 3.0, 0.05


def measure(run: Path) -> None:
    """Print the figures of one held run."""
    scenario, journal = load(run / "scenario.yaml").scenario, Reader(run / "journal.jsonl")
    began = time.process_time()
    verdict = judge(scenario, journal)
    judged = time.process_time()
    if with_blind_spots(verdict, scenario, journal, requested=True).blind_spot_analysis != "complete":
        sys.exit(f"{run} is {verdict.verdict}, and was not analysed")
    analysis_s, trial_s = time.process_time() - judged, max(event["t"] for event in journal)
    status = "ok" if analysis_s <= max(TARGET_S, TARGET_FRACTION * trial_s) else "SLOW"
    print(
        f"{scenario.name}: analysis {analysis_s:.2f} s  {analysis_s / trial_s:.1%} of {trial_s:.0f} s  "
        f"judging once {judged - began:.2f} s  {status}"
    )


def main() -> None:
    """Measure the given run, a recorded Ethereum run, or a new run."""
    with tempfile.TemporaryDirectory() as out:
        if sys.argv[1:] == ["--ethereum"]:
            with tarfile.open(ROOT / "tests/networks/ethereum_runs.tar.xz") as archive:
                archive.extractall(out)
            measure(Path(out, "halves"))
        elif sys.argv[1:]:
            measure(Path(sys.argv[1]))
        else:
            first = ROOT / "scenarios/devnet/first.yaml"
            subprocess.run(
                [sys.executable, "-m", "seatrial", "run", first, "--out", out, "--quiet"], check=True
            )
            measure(next(Path(out).glob("*/journal.jsonl")).parent)


if __name__ == "__main__":
    main()
