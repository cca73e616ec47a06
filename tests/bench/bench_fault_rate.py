"""How 'seatrial explore' spends its time on five etcd members under a write workload, with one job.

``short`` has only the short default faults, because a workload with ``to`` gets no long outages. ``default``
is the whole default mix. ``baseline`` is ``short`` with a fresh network for each schedule.
The time is wall time from the start of the search to the end of its last trial. A search is stopped when it
begins to shrink. A recovery lasts until the 'after' expectations are met, without their hold.
Targets: 700 verified faults per hour with ``short``. With ``default``, 600 per hour, 80% of the
orderings in one hour, 75% of the time in a fault or a recovery, and at most 10% inconclusive trials.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
from collections import Counter
from math import inf
from pathlib import Path

from runner.campaigns.explore import pace
from runner.campaigns.explore.report import read_search
from runner.campaigns.explore.trials import stored_verdict
from runner.evidence.findings.spans import Spans
from runner.judge.live.early_result import is_proved
from runner.records.journal import Reader
from runner.records.run_directory import RunDirectory
from runner.records.verdict import Verdict
from runner.scenario import load

SCENARIO = """seatrial: 1
network:
  driver: local
  quorum: 1/2
  observe: etcd
  nodes:
    count: 5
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
SHORT = ["--set", "workload.to=nodes"]
MIXES = {"short": SHORT, "default": [], "baseline": [*SHORT, "--per-network", "1"]}


def busy_s(run: Path, verdict: Verdict) -> float:
    """Return how long a trial was in a verified fault or in a recovery."""
    scenario = load(run / "scenario.yaml").scenario
    rounds: list[list] = [[]]
    for step in scenario.timeline:
        rounds += [[]] if step.after_recovery else []
        rounds[-1] += [fault for fault in verdict.faults if fault.name.partition(".")[0] == step.name]
    spans = pace.measure(scenario, Reader(RunDirectory(run).journal), rounds).recoveries
    intervals = (one for fault in verdict.faults if is_proved(fault) for one in fault.intervals)
    spans += [(one.started_s, one.ended_s) for one in intervals if None not in (one.started_s, one.ended_s)]
    last = max((end for _, end in spans), default=0.0)
    return Spans(spans).clip(0.0, last).total


def describe(search: Path) -> str:
    """Describe the finished trials in a search's folder."""
    faults, busy, outcomes, ended = 0, 0.0, Counter(), -inf
    for run in (search / "trials").iterdir():
        verdict = stored_verdict(run)
        if verdict and not verdict.reasons[0].startswith("the run was interrupted"):
            faults += sum(map(is_proved, verdict.faults))
            busy += busy_s(run, verdict)
            outcomes[verdict.verdict] += 1
            ended = max(ended, RunDirectory(run).verdict.stat().st_mtime)
    if not outcomes:
        sys.exit(f"no trial ended in {search}")
    seconds = ended - (search / "schedules" / "1.yaml").stat().st_mtime
    return (
        f"{3600 * faults / seconds:.0f} verified faults per hour ({faults} in {seconds:.0f} s), "
        f"{busy / seconds:.0%} of the time in a fault or a recovery, "
        f"{outcomes['inconclusive']} of {outcomes.total()} trials inconclusive"
        + "".join(f"; {line}" for line in read_search(search, search)["gaps"])
    )


def measure(arguments: list[str]) -> str:
    """Run a search until it ends or begins to shrink, and describe it."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "etcd.yaml").write_text(SCENARIO)
        command = [sys.executable, "-m", "runner.cli.main", "explore", "etcd.yaml", *arguments]
        with subprocess.Popen(
            command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        ) as search:
            assert search.stdout
            if any("shrinking" in line for line in search.stdout):
                search.terminate()
            search.stdout.read()
        [found] = Path(folder, "runs").glob("*-explored")
        return f"{describe(found)}, load average {os.getloadavg()[1]:.1f}"


def main() -> None:
    """Print the figures of each mix, or of an earlier search."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("budget", nargs="?", default="15m")
    parser.add_argument("--seed", default="1")
    parser.add_argument("--members", default="5")
    parser.add_argument("--mix", choices=MIXES, action="append", help="default: all")
    parser.add_argument("--search", type=Path, metavar="FOLDER", help="describe a finished search instead")
    options = parser.parse_args()
    if options.search:
        print(describe(options.search))
        return
    for mix in options.mix or MIXES:
        arguments = ["--budget", options.budget, "--seed", options.seed, *MIXES[mix]]
        print(mix, measure([*arguments, "--set", f"network.nodes.count={options.members}"]), flush=True)


if __name__ == "__main__":
    main()
