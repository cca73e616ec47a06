"""Pause between two trials of a sweep (three trivial nodes), beside separate ``seatrial run`` commands.

A pause lasts from the last event in one journal to the first event in the next.
Usage: bench_trial_gap.py [TRIALS].
"""

from __future__ import annotations

import itertools
import json
import os
import statistics
import subprocess
import sys
import tempfile
from datetime import datetime
from pathlib import Path

import seatrial
from runner.campaigns.trials.trial_processes import seatrial as command

SCENARIO = {
    "seatrial": 1,
    "parameters": {"lasting": "1s"},
    "network": {"driver": "local", "nodes": {"count": 3, "run": ["sleep", "600"]}},
    "timeline": [{"at": "0s", "for": "$lasting", "pause": {"pick": 1}}],
    "expect": [{"always": "no_crash"}],
}


def pauses(folder: Path) -> list[float]:
    """Return the seconds between consecutive runs in a folder."""
    spans = []
    for journal in folder.glob("*/journal.jsonl"):
        lines = journal.read_text().splitlines()
        spans.append([datetime.fromisoformat(json.loads(lines[at])["wall"]) for at in (0, -1)])
    return [(later[0] - earlier[1]).total_seconds() for earlier, later in itertools.pairwise(sorted(spans))]


def main(trials: int) -> None:
    """Print the median and the longest pause of both ways."""
    with tempfile.TemporaryDirectory() as folder:
        file, separate = Path(folder, "trivial.yaml"), Path(folder, "separate")
        file.write_text(json.dumps(SCENARIO))
        sweep = seatrial.sweep(file, {"lasting": ["1s"]}, times=trials, out=folder, progress=False)
        for _ in range(min(trials, 4)):
            subprocess.run(command("run", str(file), "--out", str(separate)), capture_output=True, check=True)
        for name, found in (("sweep", pauses(sweep.folder / "trials")), ("separate", pauses(separate))):
            print(f"{name}: median {statistics.median(found):.2f} s, longest {max(found):.2f} s")
    print(f"target: 1 s in a sweep; load {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    main(int(sys.argv[1]) if sys.argv[1:] else 10)
