"""Benchmark of the CPU time of ``seatrial check`` and ``plan`` for N, 2N and 4N steps, against one step.

Usage: python tests/bench/bench_steps.py [N] (default 500).
Targets: 2000 steps checked in 2 s, and linear rather than quadratic growth.
"""

from __future__ import annotations

import sys
import tempfile
from pathlib import Path

from bench_cli import cpu_s

FAULTS = ("partition: halves", "pause: {pick: 1}", "clock: {pick: 1, offset: +30s}", "kill: {pick: 1}")
AIM_S = 2.0
"""For 2000 steps."""


def scenario(count: int) -> str:
    """A scenario in which one fault follows the other."""
    steps = (
        f"  - {{at: {1 + 3 * i}s, for: 1500ms, {FAULTS[i % len(FAULTS)]}, name: s{i}}}" for i in range(count)
    )
    return "\n".join(
        (
            "seatrial: 1",
            "seed: 7",
            "network: {driver: local, nodes: {count: 9, use: devnet}}",
            "timeline:",
            *steps,
            "expect:",
            "  - {after: faults, within: 20s, that: [connected, {agree: head}]}",
            "  - {always: {no_conflict: finalized}}",
            "limits: {lose_quorum: true}",
        )
    )


def main() -> None:
    """Print a line for each number of steps."""
    first = int(sys.argv[1]) if len(sys.argv) > 1 else 500
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / "steps.yaml"
        base: dict[str, float] = {}
        for count in (1, first, 2 * first, 4 * first):
            file.write_text(scenario(count), encoding="utf-8")
            for command in ("check", "plan"):
                used = cpu_s("-m", "runner.cli.main", command, str(file))
                more = used - base.setdefault(command, used)
                each = f"  {1000 * more / count:6.2f} ms a step" if count > 1 else ""
                status = "" if command != "check" or count != 2000 else "  ok" if used <= AIM_S else "  OVER"
                print(f"{command:<6} {count:>6} steps {used:7.2f} s{each}{status}")


if __name__ == "__main__":
    main()
