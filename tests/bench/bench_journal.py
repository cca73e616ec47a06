"""Benchmark of the CPU time and peak memory to judge a long journal, against only parsing its JSON.

The run has 100 nodes (see ``--nodes``), 600 samples and a partition. It is judged for agreement, progress,
``no_conflict`` and ``never_back``. ``--keep FOLDER`` keeps the runs for profiling.

Needs no root. Target: 1000 nodes in 2.5 times the baseline and 200 MB; ``facts()`` no slower than judging.
"""

from __future__ import annotations

import argparse
import hashlib
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]

from runner.records.journal import Writer  # noqa: E402
from runner.records.migration.journals import REVISION  # noqa: E402

SAMPLES, EVERY_S = 600, 0.5
STEADY_S, BEGINS_S, ENDS_S = 10.0, 60.0, 120.0
PEERS = 8
SCENARIO = """\
seatrial: 1
name: long
network:
  driver: local
  nodes: {{count: {count}, use: devnet}}
timeline:
- {{at: 50s, for: 60s, partition: halves, name: split}}
expect:
- {{before: faults, that: [connected, {{agree: head}}]}}
- {{during: split, within: 5s, that: components == 2}}
- {{after: split, within: 30s, hold: 5s, that: [connected, {{agree: head}}, {{progress: height}}]}}
- {{always: [{{no_conflict: finalized}}, {{never_back: finalized}}]}}
"""
JSON_ALONE = "import json, sys\nfor line in open(sys.argv[1], 'rb'): json.loads(line)"
FACTS = "import seatrial, sys\nseatrial.open_run(sys.argv[1]).facts()"


def write_run(folder: Path, count: int) -> None:
    """A run as the engine would have written it: a height a sample, two chains while the network is split."""
    folder.mkdir(parents=True)
    (folder / "scenario.yaml").write_text(SCENARIO.format(count=count))
    names = [f"n{i}" for i in range(1, count + 1)]
    with Writer(folder / "journal.jsonl") as journal:
        for event in events(names):
            journal.write({**event, "wall": "2026-12-18T15:06:55.117335+00:00"})


def events(names: list[str]) -> Iterator[dict[str, Any]]:
    """Yield all events in order."""
    sides = [names[::2], names[1::2]]
    nodes = [{"name": n, "group": "nodes", "index": i} for i, n in enumerate(names, 1)]
    about = {"schema": 0, "seatrial": "0", "run": "long", "scenario": {"name": "long"}, "seed": 7}
    yield {"t": 0.0, "event": "run", "revision": REVISION, **about, "nodes": nodes}
    a, b = sides[0][0], sides[1][0]
    yield from (
        {"t": 0.6, "event": "beat", "pair": p, "through": True, "since": 0.5} for p in ([a, b], [b, a])
    )
    model = {"events": [], "problems": []}
    trial = {"step": "split", "trial": "split", "kind": "partition", "targets": names, "claims": ["cut"]}
    cuts = {"cuts": {"blocks": sides, "cut": [[0, 1], [1, 0]]}}
    for number in range(1, SAMPLES + 1):
        t = number * EVERY_S
        yield sample(number, t, names)
        if t == STEADY_S:
            yield {"t": t + 0.01, "event": "steady", "zero": t, "learnt": {"hold_s": 3.0, "interval_s": 0.5}}
            times = {"start": BEGINS_S, "end": ENDS_S, "spans": [[BEGINS_S, ENDS_S, None]]}
            yield {
                "t": t + 0.02,
                "event": "step",
                **trial,
                "sides": dict(zip("ab", sides, strict=True)),
                **times,
            }
        for at, state, through in ((BEGINS_S, cuts, False), (ENDS_S, {}, True)):
            if t == at:
                when = {"asked": at, "at": at + 0.001, "done": at + 0.002}
                yield {"t": at + 0.02, "event": "model", "state": state, **when, **model}
                for pair in ([a, b], [b, a]):
                    beat = {"pair": pair, "through": through, "since": at + 0.05}
                    yield {"t": at + 0.3, "event": "beat", **beat}
    end = SAMPLES * EVERY_S + 0.1
    yield {"t": end, "event": "heal", "why": "plan"}
    yield {"t": end, "event": "healed", "left": []}
    yield {"t": end, "event": "end", "why": "plan", "detail": "", "kept": False, "over": end}


def sample(number: int, t: float, names: list[str]) -> dict[str, Any]:
    """Build a sample of all nodes. During the partition their chains diverge and finality stalls."""
    split = BEGINS_S < t <= ENDS_S
    stalled = int(BEGINS_S / EVERY_S)
    missed = [point(h, "a") for h in range(stalled - 1, number - 2)] if t == ENDS_S + EVERY_S else []
    nodes = {}
    for i, name in enumerate(names):
        head = point(number, "b" if split and i % 2 else "a")
        facts: dict[str, Any] = {"height": number, "head": head, "clock_error": round(i % 37 / 1000, 3)}
        entry: dict[str, Any] = {"facts": facts}
        if number == 1:
            entry["answers"] = True
        if not split:
            final = point(max(0, number - 2), "a")
            facts["finalized"] = final
            entry["points"] = {"finalized": [*missed, final]}
        nodes[name] = entry
    event = {"t": t, "event": "sample", "n": number, "key": number == 1, "nodes": nodes}
    if number == 1 or t in (BEGINS_S + EVERY_S, ENDS_S + EVERY_S):
        edges = [
            [a, names[(i + d) % len(names)]] for i, a in enumerate(names) for d in range(1, PEERS // 2 + 1)
        ]
        near = [[a, b] for a, b in edges if not split or int(a[1:]) % 2 == int(b[1:]) % 2]
        event["graph"] = {"overlay": near, "sockets": near}
        sides = [names[::2], names[1::2]] if split else [names]
        event["reach"] = {"blocks": sides, "cut": [[0, 1], [1, 0]] if split else []}
    return event


@cache
def point(height: int, chain: str) -> list[Any]:
    """Return a height and its hash. Both chains share the blocks from before the partition."""
    return [height, hashlib.sha256(f"{chain}{height}".encode()).hexdigest()[:20]]


def cost(*arguments: str) -> tuple[float, float]:
    """Return the CPU time (s) and peak memory (MB) of one Python process."""
    child = subprocess.Popen([sys.executable, *arguments], stdout=subprocess.DEVNULL, cwd=ROOT)
    _, status, usage = os.wait4(child.pid, 0)
    child.returncode = os.waitstatus_to_exitcode(status)
    if child.returncode:
        raise SystemExit(f"{arguments} ended with {child.returncode}")
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024


def main() -> None:
    """Print a line for each reading method."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=100)
    parser.add_argument("--keep", type=Path)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as temporary:
        run = (options.keep or Path(temporary)) / f"nodes-{options.nodes}"
        if not run.exists():
            write_run(run, options.nodes)
        journal = run / "journal.jsonl"
        print(f"{options.nodes} nodes, {SAMPLES} samples, {journal.stat().st_size / 1e6:.0f} MB of journal")
        base, peak = cost("-c", JSON_ALONE, str(journal))
        print(f"  json alone      {base:6.1f} s  x 1.0  {peak:6.0f} MB")
        cpu_s, peak = cost("-m", "runner.cli.main", "judge", str(run), "--json")
        print(f"  seatrial judge  {cpu_s:6.1f} s  x{cpu_s / base:4.1f}  {peak:6.0f} MB")
        cpu_s, peak = cost("-c", FACTS, str(run))
        print(f"  run.facts()     {cpu_s:6.1f} s  x{cpu_s / base:4.1f}  {peak:6.0f} MB")


if __name__ == "__main__":
    main()
