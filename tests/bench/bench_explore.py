"""Benchmark of 'seatrial explore' finding the devnet's planted bugs, given only the expectations.

It reports the time, trials and schedule steps per bug. The healthy devnet is the control and must yield no
finding. Root is optional. All bugs take one hour, or two on a busy machine. With --simulated, it only
counts the schedules that the simulation stage needs, which takes minutes.
"""

from __future__ import annotations

import argparse
import json
import random
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from runner.campaigns.explore.documents import plan_timeline
from runner.campaigns.explore.hazards import hazardous_defaults
from runner.campaigns.explore.inputs import load_space
from runner.campaigns.explore.schedule_queue import HAZARDS_FROM
from runner.campaigns.explore.simulate import fails_in_simulation
from runner.devnet.bugs import catalogue
from runner.scenario import load

SCENARIO = "scenarios/devnet/explore.yaml"


def first_simulated_failure(bug: str, seed: int, most: int) -> int | None:
    """Return the number of the first schedule that fails in simulation, or None."""
    scenario = load(Path(SCENARIO), sets=[f"network.nodes.bugs=[{bug}]"]).scenario
    assert scenario
    space, rng = load_space(None, 3, scenario), random.Random(seed)
    for number in range(1, most + 1):
        schedule = space.generate(rng, hazardous_defaults(space, HAZARDS_FROM))
        plan, _ = plan_timeline(scenario, space.timeline(schedule), seed)
        if plan and fails_in_simulation(plan):
            return number
    return None


def main() -> None:
    """Print one line per bug."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bugs", nargs="*", metavar="BUG")
    parser.add_argument("--budget", default="15")
    parser.add_argument("--jobs", default="3")
    parser.add_argument("--out", help="keep the trials in this folder")
    parser.add_argument("--simulated", action="store_true", help="run no live trials")
    options = parser.parse_args()
    for bug in options.bugs or ["", *catalogue()]:
        if options.simulated:
            print(f"{bug or 'none':28}", first_simulated_failure(bug, 3, int(options.budget)), flush=True)
            continue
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
            report = json.loads(done.stdout)
        except ValueError:
            sys.exit(f"{took} exit {done.returncode}: {done.stderr.strip()}")
        found = report["found"]
        if found is None:
            print(took, f"{report['trials']:3} trials  nothing", flush=True)
            continue
        again = "{broke} of {tried}".format(**found["confirmed"])
        steps = "; ".join(json.dumps(step) for step in found["timeline"])
        print(took, f"{report['trials']:3} trials  {again}  {steps}  {found['reason'][:90]}", flush=True)


if __name__ == "__main__":
    main()
