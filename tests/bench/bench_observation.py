"""CPU that Seatrial's runner and agent use to observe a network without faults.

The baseline is the CPU of the nodes. The default network is the Ethereum example, which needs its clients.

Target: under 5% of the nodes' CPU.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from bench_watch import ROOT, below, cpu_s

SCENARIO = """
seatrial: 1
name: observation
network: {network}
timeline:
  - {{at: 1h, for: 5s, partition: halves}}
"""


def is_seatrial(pid):
    command = Path(f"/proc/{pid}/cmdline").read_bytes()
    return b"runner.cli.main" in command or b"faults/agent" in command


def measure(network, folder, warm_up_s, seconds):
    """Return the CPU-seconds per minute of Seatrial and of the nodes."""
    scenario = folder / "observation.yaml"
    scenario.write_text(SCENARIO.format(network=json.dumps(str(network.resolve()))))
    options = ["--out", str(folder), "--quiet", "--allow-exec"]
    command = [sys.executable, "-m", "runner.cli.main", "run", str(scenario), *options]
    trial = subprocess.Popen(command, cwd=ROOT, stdout=subprocess.DEVNULL)
    try:
        time.sleep(warm_up_s)
        if trial.poll() is not None:
            sys.exit("the trial ended during the warm-up")
        before = {pid: cpu_s(pid) for pid in below(trial.pid)}
        time.sleep(seconds)
        used = {pid: (cpu_s(pid) - start) * 60 / seconds for pid, start in before.items()}
        own = sum(cost for pid, cost in used.items() if is_seatrial(pid))
        return own, sum(used.values()) - own
    finally:
        trial.terminate()
        trial.wait(60)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("network", nargs="?", type=Path, default=ROOT / "scenarios/ethereum/network.yaml")
    parser.add_argument("--warm-up", type=float, default=100.0, help="seconds before the measurement")
    parser.add_argument("--seconds", type=float, default=64.0, help="length of the measurement")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        own, nodes = measure(options.network, Path(folder), options.warm_up, options.seconds)
    print(f"CPU-seconds per minute: Seatrial {own:.2f}, the nodes {nodes:.2f} ({own / nodes:.1%})")


if __name__ == "__main__":
    main()
