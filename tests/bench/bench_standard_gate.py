"""The standard gate on five etcd members, beside the time that its faults are active. Target: 10 minutes."""

from __future__ import annotations

import argparse
import json
import os
import tempfile
import time
from pathlib import Path

import seatrial

SCENARIOS = Path(__file__).resolve().parents[2] / "scenarios"


def main() -> None:
    """Print the gate's decision and duration."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--jobs", type=int, default=1)
    jobs = parser.parse_args().jobs
    with tempfile.TemporaryDirectory() as folder:
        began, network = time.monotonic(), SCENARIOS / "etcd/network.yaml"
        gate = seatrial.gate(SCENARIOS / "standard/gate.yaml", network=network, jobs=jobs, out=folder)
        print(f"{gate.decision} after {len(gate.data['trials'])} trials in {time.monotonic() - began:.0f} s")
        verdicts = (json.loads(file.read_text()) for file in Path(folder).rglob("verdict.json"))
        spans = [span for verdict in verdicts for fault in verdict["faults"] for span in fault["intervals"]]
    active_s = sum(span["ended_s"] - span["started_s"] for span in spans if span["ended_s"])
    print(f"the faults took {active_s:.0f} s; load over five minutes: {os.getloadavg()[1]:.1f}")


if __name__ == "__main__":
    main()
