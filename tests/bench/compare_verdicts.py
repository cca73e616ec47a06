"""Compare two Seatrial versions' verdicts byte for byte, on stored runs and random journals.

Usage: ``python -m tests.bench.compare_verdicts OTHER``, where OTHER is a checkout (``git worktree add OTHER
COMMIT``). ``--seeds 300`` sets the number of generated journals.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
STORED = sorted((ROOT / "tests/released").glob("*/runs.tar.xz"))

SCENARIO = """\
seatrial: 1
name: random
network: {{driver: local, nodes: {{count: {count}, use: devnet}}}}
timeline:
- {{at: 10s, for: 10s, partition: halves, name: split}}
- {{at: 14s, for: 5s, kill: {{pick: 2}}, name: crash}}
expect:
- {{before: faults, that: [connected, {{agree: head}}]}}
- {{during: split, within: 2s, that: [components == 2, {{stalled: finalized}}], missing: 20%}}
- {{during: crash, that: [{{progress: {{fact: height, gain: 2}}}}, {{agree: version}}]}}
- {{after: split, within: 9s, hold: 2s, that: [{{agree: head}}, {{progress: height}}]}}
- {{after: crash, within: 9s, hold: 1s, that: [height > 3, {{agree: {{fact: peers, lag: 3}}}}]}}
- {{after: faults, within: 9s, that: [fresh_final, prefix_intact, lag <= 2]}}
- {{after: faults, within: 9s, that: {{progress: {{fact: height, rate: 50%}}}}}}
- {{always: {{never_back: finalized}}}}
- {{always: [{{no_conflict: finalized}}, {{never_back: finalized}}, {{never_back: height}}, restarts <= 1]}}
- {{always: [{{not: {{no_conflict: head}}}}, {{is: fork_depth < 3, share: most}}, finality_age < 9s]}}
- {{always: [{{agree: {{fact: version, per: height}}}}, {{is: clock_error < 5s, share: 80%}}, synced]}}
"""


def main() -> None:
    """Compare the verdicts, and print those that differ."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("other", type=Path)
    parser.add_argument("--seeds", type=int, default=300)
    parser.add_argument("--judge", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.judge:
        judge_all(options.judge, options.other)
        return
    with tempfile.TemporaryDirectory() as temporary:
        runs = Path(temporary)
        for archive in STORED:
            with tarfile.open(archive) as tar:
                tar.extractall(runs / archive.parent.name)
        for seed in range(options.seeds):
            write_random(runs / f"random-{seed}", random.Random(seed))
        mine, others = (verdicts(source, runs) for source in (ROOT, options.other.resolve()))
    differ = [name for name in sorted(mine.keys() | others.keys()) if mine.get(name) != others.get(name)]
    print(f"{len(mine)} runs judged, {len(set(mine.values()))} different verdicts")
    for name in differ[:10]:
        print(f"{name}:\n  here  {mine.get(name)}\n  other {others.get(name)}")
    sys.exit(f"{len(differ)} differ" if differ else 0)


def verdicts(source: Path, runs: Path) -> dict[str, str]:
    """Run → its verdict by the source in a folder, or why there is none."""
    verdicts_file = runs / "verdicts.json"
    command = [sys.executable, str(Path(__file__).resolve()), str(verdicts_file), "--judge", str(runs)]
    subprocess.run(command, check=True, cwd=source, env={**os.environ, "PYTHONPATH": str(source)})
    found: dict[str, str] = json.loads(verdicts_file.read_text())
    return found


def judge_all(runs: Path, verdicts_file: Path) -> None:
    """Judge all runs below a folder, each by the scenario that lies in it."""
    from runner.judge.judge import judge
    from runner.records.journal import JournalError, Reader
    from runner.scenario import load

    found = {}
    for journal in sorted(runs.rglob("journal.jsonl")):
        loaded = load(journal.parent / "scenario.yaml")
        assert loaded.scenario, loaded.problems
        try:
            verdict = json.dumps(judge(loaded.scenario, Reader(journal)).to_json())
        except JournalError as error:
            verdict = str(error)
        found[str(journal.parent.relative_to(runs))] = verdict
    verdicts_file.write_text(json.dumps(found))


def write_random(folder: Path, rng: random.Random) -> None:
    """A run in which anything may happen."""
    from runner.records.journal import Writer

    folder.mkdir(parents=True)
    names = [f"n{i}" for i in range(1, rng.choice((3, 5, 8, 20)) + 1)]
    (folder / "scenario.yaml").write_text(SCENARIO.format(count=len(names)))
    with Writer(folder / "journal.jsonl") as journal:
        for event in sorted(events(names, rng), key=lambda event: event["t"]):
            journal.write(event)
    if rng.random() < 0.1:  # killed while it wrote
        path = folder / "journal.jsonl"
        path.write_bytes(path.read_bytes()[: -rng.randrange(1, 400)])


def events(names: list[str], rng: random.Random) -> Iterator[dict[str, Any]]:
    """The events of a run, in any order."""
    checked = rng.random() < 0.3
    nodes = [{"name": n, "group": "nodes", "index": i, "ready": checked} for i, n in enumerate(names, 1)]
    about = {"schema": 0, "seatrial": "0", "run": "random", "scenario": {"name": "random"}, "seed": 7}
    yield {"t": 0.0, "event": "run", **about, "nodes": nodes}
    for name in names if rng.random() < 0.7 else ():
        yield {"t": 0.1, "event": "started", "node": name, "why": "first"}
        if checked:
            yield {"t": 1.0, "event": "ready", "node": name, "up": rng.random() < 0.95}
    yield {"t": 5.01, "event": "steady", "zero": 5.0, "learnt": {"hold_s": 2.0, "interval_s": 1.0}}
    half = len(names) // 2
    sides, hit = [names[:half], names[half:]], rng.sample(names, 2)
    cuts = {"cuts": {"blocks": sides, "cut": [[0, 1], [1, 0]]}}
    down = {"status": {n: {"is": "down", "wipe": rng.random() < 0.3} for n in hit}}
    late = {"clocks": {rng.choice(names): {"offset_s": -10.0}}} if rng.random() < 0.5 else {}
    yield from step("split", "partition", names, "cut", 15.0, 25.0, sides={"a": sides[0], "b": sides[1]})
    yield from step("crash", "kill", hit, "down", 19.0, 24.0)
    for at, state in ((15.0, cuts), (19.0, cuts | down | late), (24.0, cuts | late), (25.0, {})):
        times = {"asked": at, "at": at + 0.001, "done": at + 0.002}
        yield {"t": at + 0.02, "event": "model", "state": state, **times, "events": [], "problems": []}
    for pair in ([sides[0][0], sides[1][0]], [sides[1][0], sides[0][0]]):
        for since, through in ((0.5, True), (15.05, False), (25.05, True)):
            yield {"t": since + 0.2, "event": "beat", "pair": pair, "through": through, "since": since}
    for name in hit:
        yield {"t": 19.01, "event": "exited", "node": name, "expected": True}
        yield {"t": 19.02, "event": "down", "node": name, "gone": [7]}
        yield {"t": 24.1, "event": "started", "node": name, "why": "heal"}
        if checked:
            yield {"t": 25.0, "event": "ready", "node": name, "up": True}
    yield from samples(names, sides, hit, rng)
    yield {"t": 45.0, "event": "heal", "why": "plan"}
    yield {"t": 45.1, "event": "end", "why": "plan", "detail": "", "kept": False}


def step(
    name: str, kind: str, targets: list[str], claim: str, start: float, end: float, **more: Any
) -> Iterator[dict[str, Any]]:
    """Build the event of a planned occurrence."""
    about = {"step": name, "trial": name, "kind": kind, "targets": targets, "claims": [claim], **more}
    yield {"t": 5.02, "event": "step", **about, "start": start, "end": end, "spans": [[start, end, None]]}


def samples(
    names: list[str], sides: list[list[str]], hit: list[str], rng: random.Random
) -> Iterator[dict[str, Any]]:
    """Generate samples in which nodes mostly agree, with every kind of divergence."""
    odd = rng.choice((0.0, 0.0, 0.01, 0.1))
    reported: dict[str, dict[str, Any]] = {name: {} for name in names}
    for number in range(1, 90):
        t, key = number * 0.5, number % 30 == 1
        if rng.random() < odd / 2:
            yield {"t": t, "event": "missed", "why": "late"}
            continue
        entries = {}
        for name in names:
            if rng.random() < odd:
                continue
            entry: dict[str, Any] = {}
            gone = name in hit and 19 <= t < 24 + rng.random()
            silent = gone or rng.random() < odd
            if key or silent or number == 1 or rng.random() < 0.1:
                entry = {"answers": False if gone else None if silent else True}
                entry |= {"why": "refused"} if silent else {}
            if not silent:
                fork = "b" if 15 < t < 25 and name in sides[1] else "a"
                facts = facts_at(t, fork, odd, rng)
                before = reported[name]
                changed = {k: v for k, v in facts.items() if key or before.get(k) != v}
                changed |= dict.fromkeys(before.keys() - facts.keys())
                reported[name] = facts
                if changed:
                    entry["facts"] = changed
                if "finalized" in changed and rng.random() < 0.8 and changed["finalized"]:
                    height = changed["finalized"][0]
                    past = [[h, f"{fork}{h:09}"] for h in range(max(0, height - 2), height)]
                    entry["points"] = {"finalized": [*past, changed["finalized"]][rng.randrange(3) :]}
            if entry:
                entries[name] = entry
        event = {"t": t, "event": "sample", "n": number, "key": key, "nodes": entries}
        if key or t in (15.5, 25.5):
            cut = 15 < t < 25
            near = [[a, b] for a in names for b in names if a < b and not (cut and apart(a, b, sides))]
            event["graph"] = {"overlay": near, "sockets": near}
            event["reach"] = (
                {"blocks": sides, "cut": [[0, 1], [1, 0]]} if cut else {"blocks": [names], "cut": []}
            )
            event["processes"] = {n: "none" if n in hit and 19 <= t < 24 else "running" for n in names}
            event["born"] = {n: 24.1 if n in hit and t >= 24 else 0.1 for n in names}
        yield event


def facts_at(t: float, fork: str, odd: float, rng: random.Random) -> dict[str, Any]:
    """Return all facts of a node at one time."""
    height = int(t) - (rng.random() < 0.3) - (rng.randrange(4) if rng.random() < odd else 0)
    height, other = max(0, height), "c" if rng.random() < odd / 2 else fork
    final = max(0, height - 2)
    facts: dict[str, Any] = {"height": height, "head": [height, f"{other}{height:09}"], "version": "v1"}
    facts |= {"peers": rng.choice((7, 8)), "synced": rng.random() > odd}
    facts["clock_error"] = round(rng.gauss(0, 0.01), 3) - (5 if rng.random() < odd else 0)
    if fork == "a" or rng.random() < 0.5:
        facts["finalized"] = [final, f"{other}{final:09}"]
    if rng.random() < odd:
        del facts[rng.choice(sorted(facts))]
    if rng.random() < odd:
        facts["version"] = "v2"
    return facts


def apart(a: str, b: str, sides: list[list[str]]) -> bool:
    """Whether two nodes are on different sides."""
    return (a in sides[0]) != (b in sides[0])


if __name__ == "__main__":
    main()
