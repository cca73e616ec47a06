"""Benchmark of the transactions per CPU-second of the workload ``evm``, with contracts and without.

Four geth signers get 4 and 40 writes a second. The CPU time is that of the load generator and its signers,
including the read-back, and the transactions are counted in the nodes' logs.

Needs root and geth 1.13.15. Target: with contracts, half as many as without.
"""

import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT))

from tests.bench.bench_load import cpu_s  # noqa: E402

SECONDS = 20


def load_processes(parent: int) -> Iterator[int]:
    for task in Path(f"/proc/{parent}/task").glob("*"):
        with suppress(OSError):
            for pid in map(int, (task / "children").read_text().split()):
                is_signer = b"EVM_SIGNER" in Path(f"/proc/{pid}/cmdline").read_bytes()
                yield from (parent, pid) if is_signer else load_processes(pid)


def measure(rate: int, contracts: str) -> float:
    sets = (f"workload.rate={rate}/s", f"workload.contracts={contracts}", "timeline.0.at=5m")
    with tempfile.TemporaryDirectory() as out:
        command = [
            Path(sys.executable).with_name("seatrial"),
            "run",
            ROOT / "scenarios/geth/load.yaml",
            "--out",
            out,
            *(f"--set={one}" for one in sets),
        ]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as run:
            try:
                assert any("the timeline begins" in line for line in run.stderr)
                pids, totals = set(load_processes(run.pid)), []
                for wait_s in (0, SECONDS):
                    time.sleep(wait_s)
                    sent = sum(
                        log.read_text().count("Submitted ") for log in Path(out).glob("2*/logs/g?.log")
                    )
                    totals.append((sent, sum(map(cpu_s, pids))))
            finally:
                run.send_signal(signal.SIGINT)
                run.communicate()
    sent, used_s = (after - before for before, after in zip(*totals, strict=True))
    print(f"{rate:3}/s  contracts: {contracts:5}  {sent:4} sent in {used_s:.2f} CPU-s: {sent / used_s:.0f}")
    return sent / used_s


if __name__ == "__main__":
    for rate in map(int, sys.argv[1:] or (4, 40)):
        print(f"       ratio {measure(rate, 'true') / measure(rate, 'false'):.2f}")
