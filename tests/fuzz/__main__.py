"""The fuzzing harness: ``python -m tests.fuzz [--count N] [--seed N] [--target NAME]``.

It prints each target's input count and outcomes. If an invariant fails, it prints the input and how to
reproduce it, and exits with 1. ``tests.fuzz.guided`` is the coverage-guided variant.
"""

from __future__ import annotations

import argparse
import collections
import random
import resource
import signal
import sys
import time
import traceback
from typing import Any

from tests.fuzz import documents
from tests.fuzz.agents import hostile_requests
from tests.fuzz.targets import TARGETS, Broken

MAKERS = {
    "scenario": documents.scenario,
    "reading": documents.body,
    "answer": documents.http,
    "journal": documents.journal,
}
LONGEST_S = 20
LONGEST_WAIT_S = 300
"""A busy machine lets others go first."""
MOST_MEMORY = 3 << 30
MOST_GROWTH = 400 << 20
AGENT = "agent"


def generate_input(target: str, seed: int, number: int) -> bytes:
    """The input with this number."""
    return MAKERS[target](random.Random(f"{seed}/{target}/{number}"))


def tried(target: str, data: bytes) -> str:
    """Return the outcome of one input. A hang also raises an exception."""

    def hangs(*_: Any) -> None:
        raise Broken(f"timed out after {LONGEST_S} s of CPU time or {LONGEST_WAIT_S} s of wall time")

    signal.signal(signal.SIGALRM, hangs)
    signal.signal(signal.SIGVTALRM, hangs)
    signal.alarm(LONGEST_WAIT_S)
    signal.setitimer(signal.ITIMER_VIRTUAL, LONGEST_S)
    try:
        return TARGETS[target](data)
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        signal.alarm(0)


def run(target: str, seed: int, count: int) -> collections.Counter[str]:
    """Try this many inputs. Raises the first violation, with the input in a note."""
    found: collections.Counter[str] = collections.Counter()
    for number in range(count):
        data = generate_input(target, seed, number)
        try:
            found[tried(target, data)] += 1
        except Exception as error:
            error.add_note(f"target {target}, seed {seed}, number {number}: {data[:2000]!r}")
            raise
    return found


def main(argv: list[str]) -> int:
    """The command; returns its exit code."""
    parser = argparse.ArgumentParser(
        prog="python -m tests.fuzz", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--count", type=int, default=1000, help="inputs of each target")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--target", choices=[*MAKERS, AGENT], help="only this one")
    args = parser.parse_args(argv)
    resource.setrlimit(resource.RLIMIT_AS, (MOST_MEMORY, resource.getrlimit(resource.RLIMIT_AS)[1]))
    for target in [args.target] if args.target else [*MAKERS, AGENT]:
        began, before = time.monotonic(), _peak()
        try:
            found = (
                hostile_requests(args.seed, args.count)
                if target == AGENT
                else run(target, args.seed, args.count)
            )
        except Exception:
            traceback.print_exc()
            return 1
        if _peak() - before > MOST_GROWTH:
            print(f"{target}: memory grew by {(_peak() - before) >> 20} MiB")
            return 1
        summary = ", ".join(f"{n} {what}" for what, n in found.most_common())
        print(
            f"{target}: {sum(found.values())} tried in {time.monotonic() - began:.1f} s, none broke a promise: {summary}",
            flush=True,
        )
    return 0


def _peak() -> int:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
