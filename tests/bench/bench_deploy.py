"""Wall time of a gate on Docker Compose with three jobs, beside the same gate with one job.

Each trial deploys three containers and pauses one of them, so it mostly waits.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import tempfile
import time
from pathlib import Path

from runner.campaigns.trials.trial_processes import seatrial
from runner.networks.program_lookup import path
from tests.builders.etcd_image import GOOD, load_into
from tests.dockerd import engine


def write_gate(folder: Path, host: str, trials: int, pause_s: int) -> None:
    """Write the Compose file, the scenario and the gate."""
    service = {"image": GOOD, "command": ["sleep", "3600"], "deploy": {"replicas": 3}}
    network = {"driver": "docker", "engine": host, "deploy": {"compose": "compose.yaml"}}
    files = {
        "compose": {"services": {"node": service}},
        "pause": {
            "seatrial": 1,
            "network": {**network, "nodes": {"find": {"service": "node"}}},
            "timeline": [{"at": "1s", "for": f"{pause_s}s", "pause": {"pick": 1}}],
            "expect": [{"always": "no_crash"}],
        },
        "gate": {"seatrial": 1, "gate": "bench", "scenarios": [{"file": "pause.yaml", "times": trials}]},
    }
    for name, content in files.items():
        (folder / f"{name}.yaml").write_text(json.dumps(content))


def main() -> None:
    """Print both durations and their ratio."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--trials", type=int, default=6)
    parser.add_argument("--pause", type=int, default=30, metavar="SECONDS")
    options = parser.parse_args()
    load_into(engine())
    took = {}
    with tempfile.TemporaryDirectory() as folder:
        write_gate(Path(folder), engine().host, options.trials, options.pause)
        env = {**os.environ, "PATH": path(), "SEATRIAL_STATE": f"{folder}/state"}
        for jobs in (1, 3):
            began = time.monotonic()
            argv = seatrial("gate", f"{folder}/gate.yaml", "--jobs", str(jobs), "--out", f"{folder}/{jobs}")
            subprocess.run(argv, env=env, check=True, stdout=subprocess.DEVNULL)
            took[jobs] = time.monotonic() - began
    print(
        f"1 job {took[1]:.0f} s, 3 jobs {took[3]:.0f} s, {took[1] / took[3]:.1f} times as fast (target: 2.5)"
    )


if __name__ == "__main__":
    main()
