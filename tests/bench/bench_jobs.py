"""A gate of etcd trials with ``--jobs auto``, beside the same gate with one job. It needs a quiet machine.

Target: at least 3 times as fast, with the same decision and at most one inconclusive trial.
"""

from __future__ import annotations

import argparse
import json
import os
import tempfile
import time
from pathlib import Path

import seatrial

ETCD = Path(__file__).resolve().parents[2] / "scenarios" / "etcd"
SCENARIOS = ("leader.yaml", "f.yaml", "halves.yaml")


def main() -> None:
    """Print each gate's duration, decision and inconclusive trials, and the speed-up."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--trials", type=int, default=12)
    parser.add_argument("--only", choices=["auto", "1"], help="run only this gate")
    options = parser.parse_args()
    shares = {name: len(range(index, options.trials, len(SCENARIOS))) for index, name in enumerate(SCENARIOS)}
    series = [{"file": str(ETCD / name), "times": times} for name, times in shares.items() if times]
    definition = {"seatrial": 1, "gate": "jobs", "scenarios": series, "pass": {"inconclusive": 1}}
    seconds = {}
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "gate.yaml")
        file.write_text(json.dumps(definition))
        for jobs in [options.only] if options.only else ["auto", "1"]:
            began = time.monotonic()
            gate = seatrial.gate(file, jobs="auto" if jobs == "auto" else 1, out=folder, allow_exec=True)
            seconds[jobs] = time.monotonic() - began
            verdicts = [trial["verdict"] for trial in gate.data["trials"]]
            print(
                f"--jobs {jobs}: {seconds[jobs]:.0f} s, {gate.decision}, {len(verdicts)} trials, "
                f"{verdicts.count('inconclusive')} inconclusive (starved ones included)"
            )
    if not options.only:
        print(f"speed-up: {seconds['1'] / seconds['auto']:.1f} (target: 3); load {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    main()
