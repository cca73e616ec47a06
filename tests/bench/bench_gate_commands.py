"""CPU and wall time of the commands on a finished gate, and on a copy that has each trial --times times.

The copy repeats the recorded trials under further numbers. FOLDER is not changed, and its inputs must be as
they were. Without FOLDER, the gate is one scenario of the standard gate on etcd. The baseline is ``--help``.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from bench_standard_gate import RELEASES, SCENARIOS

SEATRIAL = [sys.executable, "-m", "runner.cli.main"]


def multiplied(source, copy, times):
    """Copy a gate without its manifest, and record each trial ``times`` times."""
    shutil.copytree(source, copy, ignore=shutil.ignore_patterns("evidence.json*"))
    records = [json.loads(file.read_text()) for file in sorted((copy / "attempts").glob("[0-9]*.json"))]
    last_number = max(record["trial"]["number"] for record in records)
    for repeat in range(1, times):
        for record in records:
            run, sequence = f"{record['run']}-{repeat}", record["sequence"] + repeat * len(records)
            trial = record["trial"] | {"number": record["trial"]["number"] + repeat * last_number}
            shutil.copytree(copy / "trials" / record["run"], copy / "trials" / run, copy_function=os.link)
            text = json.dumps(record | {"sequence": sequence, "run": run, "trial": trial})
            (copy / "attempts" / f"{sequence:05}.json").write_text(text)
    return len(records) * times


def measure(label, *arguments):
    before, began = os.times(), time.monotonic()
    done = subprocess.run([*SEATRIAL, *arguments], capture_output=True, text=True, check=False)
    used_s, took_s = sum(os.times()[2:4]) - sum(before[2:4]), time.monotonic() - began
    if done.returncode in (2, 4):
        raise SystemExit(f"{label}: {done.stderr}")
    print(f"  {label:<18} {used_s:6.2f} s of CPU time, {took_s:6.2f} s, exit {done.returncode}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", nargs="?", type=Path)
    parser.add_argument("--times", type=int, nargs="+", default=[1, 10])
    args = parser.parse_args()
    old, new = RELEASES["etcd"]
    network = [
        "--network",
        SCENARIOS / "etcd/release-network.yaml",
        f"--param=old={old}",
        f"--param=new={new}",
    ]
    with tempfile.TemporaryDirectory() as scratch:
        measure("--help", "--help")
        if not (source := args.folder):
            measure("a new gate", "gate", *network, "--only", "crash-f", "--out", f"{scratch}/runs")
            (source,) = Path(scratch, "runs").iterdir()
        for times in args.times:
            copy = Path(scratch, f"gate-{times}")
            print(f"{multiplied(source, copy, times)} trials")
            measure("gate FOLDER", "gate", copy)
            measure("report", "report", copy, "--out", f"{scratch}/report.html")
            measure("summary", "summary", copy)
            measure("verify --no-judge", "verify", copy, "--no-judge")
            measure("verify", "verify", copy)


if __name__ == "__main__":
    main()
