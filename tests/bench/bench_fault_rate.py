"""Faults per hour and job that 'seatrial explore' injects into three etcd members under a write workload.

The baseline starts a fresh network for each schedule, or is the 'seatrial' program of another release.
The time is wall time from the start of the search to the end of its last trial without a violation.
Target: three times the rate of version 0.1.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
from pathlib import Path

SCENARIO = """seatrial: 1
network:
  driver: local
  quorum: 1/2
  observe: etcd
  nodes:
    count: 3
    lists: {cluster: {of: nodes, each: "$name=http://$address:2380"}}
    run: [etcd, --name, $name, --data-dir, $data, --listen-peer-urls, "http://$address:2380",
          --initial-advertise-peer-urls, "http://$address:2380", --initial-cluster, $cluster]
    ready: {port: 2379}
limits: {hit: 100%}
workload: {send: etcd, rate: 10/s}
timeline: [{at: 0s, for: 5s, kill: {pick: 1}}]
expect:
  - {before: faults, that: [connected, {is: leader, share: exactly 1}]}
  - {after: faults, within: 25s, that: [up, {agree: leader_id}]}
  - {always: [no_crash, nothing_lost, no_stale_read]}
"""


def measure(command: list[str]) -> str:
    """Run a search until it ends or finds a failure, and describe its rate."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "etcd.yaml").write_text(SCENARIO)
        started = Path(folder, "etcd.yaml").stat().st_mtime
        with subprocess.Popen(
            [*command, "etcd.yaml"], cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        ) as search:
            assert search.stdout
            if any("violated:" in line for line in search.stdout):
                search.terminate()  # shrinking is not searching
            search.stdout.read()
        faults, seconds = 0, 0.0
        for file in sorted(
            Path(folder).glob("runs/*/trials/*/verdict.json"), key=lambda f: f.stat().st_mtime
        ):
            verdict = json.loads(file.read_text())
            if verdict["verdict"] == "violated":
                break
            faults += sum(bool(fault["effective"]) for fault in verdict["faults"])
            seconds = file.stat().st_mtime - started
    if not seconds:
        sys.exit(f"no trial of {' '.join(command)} ended without a violation; try another --seed")
    return f"{3600 * faults / seconds:5.0f} faults per hour ({faults} verified faults in {seconds:.0f} s)"


def main() -> None:
    """Print the rate and its baseline."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("budget", nargs="?", default="5m")
    parser.add_argument("--seed", default="1")
    parser.add_argument("--baseline", metavar="PROGRAM", help="absolute path of another release's seatrial")
    options = parser.parse_args()
    words = ["explore", "--budget", options.budget, "--seed", options.seed]
    current = [sys.executable, "-m", "runner.cli.main", *words]
    baseline = [options.baseline, *words] if options.baseline else [*current, "--per-network", "1"]
    print("warm network", measure(current), flush=True)
    print("baseline    ", measure(baseline))


if __name__ == "__main__":
    main()
