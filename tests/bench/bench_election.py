"""etcd's election time as Seatrial measures it, beside the time in etcd's own logs.

In the logs, an election lasts from the SIGKILL until every survivor has named the same new leader.
Usage: bench_election.py [--times 2] [--crashes 50] [--busy N] [--plot FILE] [--out FOLDER | --stored SWEEP].
Exit with 1 if a full study (200 elections) misses a target. With --busy, the rate is no target.
"""

from __future__ import annotations

import argparse
import json
import re
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from datetime import datetime
from math import inf
from pathlib import Path
from statistics import fmean
from typing import Any, NamedTuple

import seatrial

SCENARIO = Path(__file__).parents[2] / "scenarios" / "etcd" / "election.yaml"
FULL_STUDY, MIN_CONTAINED, MAX_ERROR_S, MIN_PER_HOUR = 200, 0.99, 0.005, 2000
DISSERTATION_MS = {1: 475, 2: 650}
NEW_LEADER = re.compile(r'"ts":"([^"]+)".*(?:elected|changed) leader .*term (\d+)')
TRUNCATED_S = 0.0005
"""etcd cuts its timestamps off at the millisecond."""


class Election(NamedTuple):
    """One crash: the time in the logs, and Seatrial's figure, which is None if it has none."""

    down: int
    logged_s: float
    measured_s: float | None
    range_s: Sequence[float]

    @property
    def is_contained(self) -> bool:
        low, high = self.range_s
        return self.measured_s is not None and low - TRUNCATED_S <= self.logged_s <= high + TRUNCATED_S


def unix(timestamp: str) -> float:
    return datetime.fromisoformat(timestamp).timestamp()


def elections(run: Path, verdict: Mapping[str, Any]) -> Iterator[Election]:
    """Yield the election after each crash of a trial."""
    logs = sorted((run / "logs").glob("n*.log"))
    heard: dict[int, dict[str, float]] = defaultdict(dict)  # term → member → when it learned of the leader
    for log in logs:
        for match in NEW_LEADER.finditer(log.read_text()):
            heard[int(match[2])].setdefault(log.stem, unix(match[1]) + TRUNCATED_S)
    events = map(json.loads, (run / "journal.jsonl").read_text().splitlines())
    states = [event for event in events if event["event"] == "model"]
    followers = {
        node for fault in verdict["faults"] if fault["name"] == "follower" for node in fault["targets"]
    }
    kills = (state for state in states if state["state"].get("status", {}).keys() - followers)
    results = (one for one in verdict["expectations"] if one["name"].startswith("election"))
    for kill, result in zip(kills, results, strict=True):
        killed_at, down = unix(kill["wall"]) - kill["t"] + kill["at"], kill["state"]["status"]
        survivors = [log.stem for log in logs if log.stem not in down]
        known = (max(members.get(one, inf) for one in survivors) for members in heard.values())
        logged_s = min((t for t in known if t > killed_at), default=inf) - killed_at
        yield Election(len(down), logged_s, result["recovery_s"], result.get("recovery_range_s") or (0, 0))


def report(name: str, group: Sequence[Election]) -> float:
    """Print one row, and return the mean error."""
    timed = [(one.measured_s, one) for one in group if one.measured_s is not None]
    measured, logged = fmean(seconds for seconds, _ in timed), fmean(one.logged_s for _, one in timed)
    width = fmean(one.range_s[1] - one.range_s[0] for _, one in timed)
    print(
        f"{name:>4} {len(group):10} {sum(one.is_contained for one in group):9} {1000 * measured:6.0f} ms"
        f" {1000 * logged:4.0f} ms {1000 * (measured - logged):+5.1f} ms {1000 * width:4.0f} ms"
    )
    return measured - logged


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--times", type=int, default=2)
    parser.add_argument("--crashes", type=int, default=50, help="per trial")
    parser.add_argument("--busy", type=int, default=0, help="keep this many cores busy meanwhile")
    parser.add_argument("--plot", type=Path, help="write the cumulative distributions to this SVG file")
    parser.add_argument("--out", type=Path, help="keep the sweep in this folder")
    parser.add_argument("--stored", type=Path, help="analyse this sweep instead of running one")
    args, started = parser.parse_args(), time.monotonic()
    with ExitStack() as stack:
        for _ in range(args.busy):
            stack.callback(
                stack.enter_context(subprocess.Popen([sys.executable, "-c", "while 1: pass"])).kill
            )
        out = args.out or stack.enter_context(tempfile.TemporaryDirectory())
        params = {"crashes": args.crashes}
        folder = (
            args.stored
            or seatrial.sweep(SCENARIO, times=args.times, params=params, out=out, brief=True).folder
        )
        hours = (time.monotonic() - started) / 3600
        sweep = seatrial.open_sweep(folder)
        runs = (Path(trial["folder"]) for trial in sweep.summary["trials"])
        found = [
            one for run in runs for one in elections(run, json.loads((run / "verdict.json").read_text()))
        ]
        if args.plot:
            sweep.cdf("recovery").save(args.plot)
    print("down  elections  in range      mean    logs    error   range")
    for down in DISSERTATION_MS:
        report(str(down), [one for one in found if one.down == down])
    is_met = abs(report("all", found)) <= MAX_ERROR_S
    is_met &= len(found) >= FULL_STUDY and fmean(one.is_contained for one in found) >= MIN_CONTAINED
    print("the dissertation's means:", " and ".join(f"{ms} ms" for ms in DISSERTATION_MS.values()))
    if not args.stored:
        print(f"{len(found) / hours:.0f} elections an hour (target: {MIN_PER_HOUR})")
        is_met &= bool(args.busy) or len(found) / hours >= MIN_PER_HOUR
    return int(len(DISSERTATION_MS) * args.times * args.crashes >= FULL_STUDY and not is_met)


if __name__ == "__main__":
    sys.exit(main())
