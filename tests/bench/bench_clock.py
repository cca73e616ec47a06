"""Benchmark of clock skew: installation time, overhead per call and error.

The baselines are the unskewed program and libfaketime.

Usage: python tests/bench/bench_clock.py.
Targets: installation ≤ 2 ms, overhead ≤ 5 ns per call, error ≤ 100 ns.
"""

from __future__ import annotations

import os
import shutil
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

from faults.agent.clock.tracer_client import TracerClient
from tests.builders.clock_lab import HOUR, compiled, end, start, true_ns

DRIFT = {"rate_q32": round(200e-6 * 2**32), "ref_ns": true_ns()}
LINES = {
    "offset": {"offset_ns": HOUR},
    "offset and drift": {"offset_ns": HOUR} | DRIFT,
    "strobe": {"strobe_ns": HOUR, "strobe_half_ns": 10**12, "ref_ns": true_ns() - 1500 * 10**9},
}


def costs(folder: Path, tracer: TracerClient) -> None:
    """Cost of a call and error, per kind of line, against the same process before."""
    node = start([compiled(folder, "costs")])
    try:
        cost, bias = node.ask()
        print(f"{'a call, unbent (baseline)':32} {cost / 1000:8.1f} ns")
        for name, line in LINES.items():
            tracer.set("a", node.inode, line)
            skewed, offset = node.ask()
            text = f"{'a call, ' + name:32} {skewed / 1000:8.1f} ns"
            text += f"  {(skewed - cost) / 1000:+6.1f} ns  × {skewed / cost:.2f}"
            if "drift" not in name:
                text += f"   error of the offset {offset - bias - HOUR:+d} ns"
            print(text)
        tracer.set("a", node.inode, None)
        again, _ = node.ask()
        print(f"{'a call, restored':32} {again / 1000:8.1f} ns  × {again / cost:.2f}")
    finally:
        end(node)


def libfaketime(folder: Path) -> None:
    """The same program under libfaketime, whose baseline is the unbent call above."""
    if shutil.which("faketime") is None:
        print("libfaketime: not compared, the program faketime is missing (apt-get install faketime)")
        return
    with subprocess.Popen(
        ["faketime", "-f", "+3600s", compiled(folder, "costs")], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as process:
        out, _ = process.communicate(b"t")
    cost, _ = map(int, out.split())
    print(f"{'a call, libfaketime +3600s':32} {cost / 1000:8.1f} ns")


def installs(tracer: TracerClient, argv: list[str], what: str, rounds: int = 50) -> None:
    """Measure the latency of a clock request, including process search and verification, and the tracer's
    share.
    """
    node = start(argv)
    try:
        time.sleep(0.3)
        whole: dict[str, list[float]] = {"install": [], "update": [], "restore": []}
        for _ in range(rounds):
            for step, line in (("install", HOUR), ("update", 0), ("restore", None)):
                begin = time.perf_counter()
                tracer.set("a", node.inode, None if line is None else {"offset_ns": line})
                whole[step].append(time.perf_counter() - begin)
        for step, took in whole.items():
            ranked = sorted(took)
            print(
                f"{step + ', ' + what:32} {statistics.median(took) * 1e3:8.2f} ms median"
                f"  {ranked[int(len(ranked) * 0.95)] * 1e3:6.2f} ms p95"
            )
    finally:
        end(node)


def execs(tracer: TracerClient) -> None:
    """Measure the tracing overhead for a shell that only runs programs."""
    node = start(["sh", "-c", "while read x; do for i in $(seq 100); do /bin/true; done; echo done; done"])
    try:
        took = [1e9, 1e9]
        for _ in range(5):  # in turn, and the least of each: whatever else the machine does hits both
            for i, line in enumerate((None, {"offset_ns": HOUR})):
                tracer.set("a", node.inode, line)
                begin = time.perf_counter()
                node.send_input("x\n")
                node.line()
                took[i] = min(took[i], (time.perf_counter() - begin) / 100)
        print(f"{'fork + exec (baseline)':32} {took[0] * 1e3:8.2f} ms")
        print(f"{'fork + exec, followed':32} {took[1] * 1e3:8.2f} ms  × {took[1] / took[0]:.2f}")
    finally:
        tracer.set("a", node.inode, None)
        end(node)


def main() -> None:
    """Run all measurements."""
    tracer = TracerClient()
    try:
        with tempfile.TemporaryDirectory() as name:
            folder = Path(name)
            costs(folder, tracer)
            libfaketime(folder)
            installs(tracer, ["sleep", "60"], "one thread asleep")
            installs(tracer, [compiled(folder, "hammer"), "8", "0"], "8 threads hammering")
            execs(tracer)
    finally:
        tracer.close()
    print(f"{os.cpu_count()} cores, load {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    main()
