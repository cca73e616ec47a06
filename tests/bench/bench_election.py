"""etcd's election time as Seatrial measures it, beside the time in etcd's own logs.

In the logs, an election lasts from the first follower's lost connection to the last "became leader".
Usage: bench_election.py [--times 5] [--crashes 20] [--plot FILE] [--out FOLDER | --stored SWEEP].
Exit with 1 if a full study (100 crashes per timeout) misses a target.
"""

from __future__ import annotations

import argparse
import json
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from datetime import datetime
from math import inf
from pathlib import Path

import seatrial

SCENARIO = Path(__file__).parents[2] / "scenarios" / "etcd" / "election.yaml"
MAX_DIFFERENCE_S, MAX_MINUTES, FULL_STUDY = 0.03, 20, 100


def logged_elections(run: Path) -> Iterator[float]:
    """Yield the duration of the election after each crash of a trial; infinity if there was none."""
    events = [json.loads(line) for line in (run / "journal.jsonl").read_text().splitlines()]
    began = datetime.fromisoformat(events[0]["wall"]).timestamp() - events[0]["t"]
    zero = began + next(event["zero"] for event in events if event["event"] == "steady")
    lines = [
        (datetime.fromisoformat(entry["ts"]).timestamp() - zero, entry["msg"])
        for log in (run / "logs").glob("n*.log")
        for line in log.read_text().splitlines()
        if "became leader" in line or "lost TCP streaming connection" in line
        for entry in [json.loads(line)]
    ]
    for fault in json.loads((run / "verdict.json").read_text())["faults"]:
        (crash,) = fault["intervals"]
        during = [(t, text) for t, text in lines if crash["started_s"] - 0.01 <= t <= crash["ended_s"]]
        lost = min((t for t, text in during if "lost TCP" in text), default=crash["started_s"])
        yield max((t for t, text in during if "became leader" in text), default=inf) - lost


def compare(folder: Path) -> tuple[int, float]:
    """Print both medians for each timeout. Return the fewest crashes, and the greatest difference."""
    summary, counts, differences = seatrial.open_sweep(folder).summary, [], []
    print("timeout  crashes  median (95% interval)  etcd's logs  difference")
    for group in summary["groups"]:
        trials = [one for one in summary["trials"] if one["values"] == group["values"]]
        conclusive = [Path(one["folder"]) for one in trials if one["verdict"] != "inconclusive"]
        logged = [seconds for run in conclusive for seconds in logged_elections(run)]
        counts.append(len(logged))
        if measured := group["recoveries"].get("during crash"):
            median, low, high = (measured[key] or inf for key in ("median_s", "low_s", "high_s"))
            differences.append(median - statistics.median(logged))
            print(
                f"{group['values']['timeout_ms']:>4} ms  {len(logged):7}  {1000 * median:5.0f} ms "
                f"({1000 * low:.0f} to {1000 * high:.0f})  {1000 * statistics.median(logged):9.0f} ms  "
                f"{1000 * differences[-1]:+7.0f} ms"
            )
    return min(counts), max(map(abs, differences), default=inf)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--times", type=int, default=5)
    parser.add_argument("--crashes", type=int, default=20, help="per trial")
    parser.add_argument("--plot", type=Path, help="write the cumulative distributions to this SVG file")
    parser.add_argument("--out", type=Path, help="keep the sweep in this folder")
    parser.add_argument("--stored", type=Path, help="analyse this sweep instead of running one")
    args, started = parser.parse_args(), time.monotonic()
    with tempfile.TemporaryDirectory() as scratch:
        folder = args.stored
        if folder is None:
            params = {"crashes": args.crashes}
            folder = seatrial.sweep(SCENARIO, times=args.times, params=params, out=args.out or scratch).folder
        minutes = (time.monotonic() - started) / 60
        crashes, difference_s = compare(folder)
        if args.plot:
            seatrial.open_sweep(folder).cdf("recovery").save(args.plot)
    print(
        f"{minutes:.1f} minutes (target: {MAX_MINUTES}); medians differ by up to {1000 * difference_s:.0f} ms"
    )
    is_met = crashes >= FULL_STUDY and difference_s <= MAX_DIFFERENCE_S and minutes <= MAX_MINUTES
    return int(args.times * args.crashes >= FULL_STUDY and not is_met)


if __name__ == "__main__":
    sys.exit(main())
