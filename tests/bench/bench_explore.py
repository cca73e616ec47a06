"""Benchmark of 'seatrial explore' finding the devnet's known bugs, given only the expectations.

It reports the time, trials and schedule steps per bug. The healthy devnet is the control and must yield no
finding. Root is optional. All bugs take one hour, or two on a busy machine.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from runner.devnet.bugs import catalogue

SCENARIO = "scenarios/devnet/explore.yaml"


def main() -> None:
    """Print a line a bug."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bugs", nargs="*", metavar="BUG")
    parser.add_argument("--budget", default="15")
    parser.add_argument("--jobs", default="3")
    parser.add_argument("--out", help="keep the trials in this folder")
    options = parser.parse_args()
    for bug in options.bugs or ["", *catalogue()]:
        start = time.monotonic()
        with tempfile.TemporaryDirectory() as thrown_away:
            out = str(Path(options.out, bug or "none")) if options.out else thrown_away
            words = ["--budget", options.budget, "--jobs", options.jobs, "--seed", "3", "--json", "--quiet"]
            words += ["--set", f"network.nodes.bugs=[{bug}]"] if bug else []
            done = subprocess.run(
                [sys.executable, "-m", "runner.cli.main", "explore", SCENARIO, *words, "--out", out],
                capture_output=True,
                text=True,
            )
        took = f"{bug or 'none':28} {time.monotonic() - start:5.0f} s"
        try:
            told = json.loads(done.stdout)
        except ValueError:
            sys.exit(f"{took} exit {done.returncode}: {done.stderr.strip()}")
        found = told["found"]
        if found is None:
            print(took, f"{told['trials']:3} trials  nothing", flush=True)
            continue
        again = "{broke} of {tried}".format(**found["confirmed"])
        steps = "; ".join(json.dumps(step) for step in found["timeline"])
        print(took, f"{told['trials']:3} trials  {again}  {steps}  {found['reason'][:90]}", flush=True)


if __name__ == "__main__":
    main()
