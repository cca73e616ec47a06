"""CPU time of the standard gate until its first etcd member starts, beside another release of Seatrial.

The figure is the sum over the gate's process and all its descendants, and the median of --times gates, each
interrupted at that point. The target is half of the time of 0.6.0. Without --baseline, the baseline is
``seatrial --help``. Both installations need their bytecode, as ``pip install`` writes it.
"""

import argparse
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

import yaml
from bench_cli import cpu_s
from bench_standard_gate import RELEASES, network_of


def family(pid):
    """Return the name and CPU seconds of a process and of each descendant, with their reaped children."""
    found = []
    with suppress(OSError):  # it has exited
        name, _, rest = Path(f"/proc/{pid}/stat").read_text().partition("(")[2].rpartition(")")
        found.append((name, sum(map(int, rest.split()[11:15])) / os.sysconf("SC_CLK_TCK")))
        for task in Path(f"/proc/{pid}/task").iterdir():
            for child in (task / "children").read_text().split():
                found += family(child)
    return found


def first_node(seatrial):
    """Return the CPU seconds and the wall time until a gate's first node runs."""
    network, (old, new) = network_of("etcd"), RELEASES["etcd"]
    del network["skip_if_unsupported"]  # which 0.6.0 does not know
    with tempfile.TemporaryDirectory() as scratch:
        Path(scratch, "network.yaml").write_text(yaml.safe_dump(network, sort_keys=False))
        arguments = ["gate", "--network", "network.yaml", "--param", f"old={old}", "--param", f"new={new}"]
        began, quiet = time.monotonic(), subprocess.DEVNULL
        with subprocess.Popen([*seatrial, *arguments], cwd=scratch, stdout=quiet, stderr=quiet) as gate:
            while gate.poll() is None:
                if any(name.startswith("etcd") for name, _ in family(gate.pid)):
                    figures = sum(seconds for _, seconds in family(gate.pid)), time.monotonic() - began
                    gate.send_signal(signal.SIGINT)
                    return figures
                time.sleep(0.01)
    raise SystemExit(f"the gate ended with {gate.returncode} before any node started")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", metavar="SEATRIAL", help="the command of release 0.6.0")
    parser.add_argument("--times", type=int, default=5)
    args = parser.parse_args()
    commands = {"Seatrial": [sys.executable, "-m", "runner.cli.main"]}
    commands |= {"baseline": [args.baseline]} if args.baseline else {}
    rounds = [[first_node(command) for command in commands.values()] for _ in range(args.times)]
    for label, samples in zip(commands, zip(*rounds, strict=True), strict=True):
        used_s, took_s = map(statistics.median, zip(*samples, strict=True))
        print(f"{label}: first node after {used_s:.2f} s of CPU time, and {took_s:.2f} s")
    if not args.baseline:
        print(f"--help: {cpu_s('-m', 'runner.cli.main', '--help'):.2f} s of CPU time")


if __name__ == "__main__":
    main()
