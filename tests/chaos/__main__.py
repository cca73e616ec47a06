"""The chaos harness: ``python -m tests.chaos [--count N] [--seed N] [--ground …] [--injury …] [--jobs N]``.

Each attempt runs a scenario with many faults and disrupts Seatrial itself at a random time: it kills the
runner or agents, sends signals, fills the run directory's disk, skews the runner's clock or cuts the agent
connection. Afterwards the host must be in its original state, the exit code correct, and the journal readable
to its last complete line. Otherwise the harness exits with 1 and prints how to reproduce the failure.
"""

from __future__ import annotations

import argparse
import collections
import sys
import time

from tests.chaos.failure_modes import INJURIES
from tests.chaos.harness import Result, run_many
from tests.chaos.networks import GROUNDS


def main(argv: list[str]) -> int:
    """The command; returns its exit code."""
    parser = argparse.ArgumentParser(
        prog="python -m tests.chaos",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--count", type=int, default=20, help="attempts per network kind and failure mode")
    parser.add_argument("--first", type=int, default=0, help="number of the first try")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--ground", choices=sorted(GROUNDS), action="append", help="only this one")
    parser.add_argument("--injury", choices=sorted(INJURIES), action="append", help="only this one")
    parser.add_argument("--jobs", type=int, default=4, help="tries at the same time")
    args = parser.parse_args(argv)
    bad: list[Result] = []
    tried = 0
    for ground in args.ground or sorted(GROUNDS):
        for injury in args.injury or sorted(INJURIES):
            if ground not in INJURIES[injury].grounds:
                continue
            began = time.monotonic()
            numbers = range(args.first, args.first + args.count)
            results = run_many(ground, injury, args.seed, numbers, args.jobs)
            bad += [r for r in results if r.problems]
            tried += len(results)
            phases = collections.Counter(r.phase for r in results)
            codes = collections.Counter(r.code for r in results)
            summary = ", ".join(f"{n} {what}" for what, n in phases.most_common())
            ended = ", ".join(f"{n}× {code}" for code, n in codes.most_common())
            wrong = sum(bool(r.problems) for r in results)
            outcome = f"{wrong} WRONG" if wrong else "nothing left"
            took = f"{len(results)} tried in {time.monotonic() - began:.0f} s"
            print(f"{ground}/{injury}: {took} ({summary}; exit {ended}): {outcome}", flush=True)
            for result in results:
                for problem in result.problems:
                    print(f"  {result}: {problem}", flush=True)
    print(f"{tried} tried with seed {args.seed}, {len(bad)} wrong", flush=True)
    return 1 if bad else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
