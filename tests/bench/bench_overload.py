"""Benchmark of how much more the generator of ``overload`` can send than real networks can take.

Each network gets one rising load. The figures are the CPU time per request of the generator with its signers,
and of all nodes together, so that other work on the machine does not distort them. Their ratio is how many
times as much the generator sends as the nodes take, on the same cores.

Needs root, and etcd, CometBFT or geth 1.13; name the networks to run. Target: a ratio of 2.
"""

import json
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from eth_account import Account

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT))

from runner.engine.overload.steps import SECONDS  # noqa: E402
from tests.bench.bench_load import cpu_s  # noqa: E402

KEY = ROOT / "scenarios/ethereum/test.key"


def prepare(name: str, folder: Path) -> Path:
    """Copy a shipped network, and return a scenario that overloads it. geth gets signed transactions."""
    shutil.copytree(ROOT / "scenarios" / name, folder)
    scenario = {"seatrial": 2, "network": "network.yaml", "timeline": [{"overload": "rate"}]}
    if name == "etcd":
        scenario["workload"] = "etcd"
    if name == "geth":
        genesis = json.loads((folder / "genesis.json").read_text())
        genesis["alloc"][Account.from_key(KEY.read_text().strip()).address] = {"balance": hex(10**27)}
        (folder / "genesis.json").write_text(json.dumps({**genesis, "gasLimit": "30000000"}))
        scenario["workload"] = {"send": {"use": "evm", "key": {"file": str(KEY)}}}
    (folder / "overload.yaml").write_text(json.dumps(scenario))
    return folder / "overload.yaml"


def descendants(parent: int) -> Iterator[int]:
    for task in Path(f"/proc/{parent}/task").glob("*"):
        with suppress(OSError):
            for pid in map(int, (task / "children").read_text().split()):
                yield from (pid, *descendants(pid))


def used_s(run: int, program: str) -> Counter[str]:
    used = Counter[str]()
    for pid in descendants(run):
        with suppress(OSError):
            name = Path(f"/proc/{pid}/comm").read_text().strip()
            if name == "seatrial-load" or b"EVM_SIGNER" in Path(f"/proc/{pid}/cmdline").read_bytes():
                used["generator"] += cpu_s(pid)
            elif name.startswith(program):
                used["nodes"] += cpu_s(pid)
    return used


def measure(name: str, out: Path) -> None:
    command = [Path(sys.executable).with_name("seatrial"), "run", prepare(name, out / name), "--allow-exec"]
    options = {"stdout": subprocess.DEVNULL, "stderr": subprocess.PIPE, "text": True}
    with subprocess.Popen([*command, "--out", out], **options) as run:
        try:
            assert any(line.rstrip().endswith(": overload") for line in run.stderr)
            before = used_s(run.pid, name)
            time.sleep(SECONDS)
            while not (events := list(overloads(out))) and run.poll() is None:
                time.sleep(0.1)
            used = used_s(run.pid, name) - before
        finally:
            run.send_signal(signal.SIGINT)
            run.communicate()
    results = events[0]["results"]
    count = sum(one["requests"]["succeeded"] + sum(one["requests"]["failed"].values()) for one in results)
    own_us, their_us = (1e6 * used[who] / count for who in ("generator", "nodes"))
    peaks = ", ".join(
        f"{one['peak']['rate']:.0f} {'writes' if one['load'] else 'reads'}/s" for one in results
    )
    print(f"{name:9} {count:6} requests ({peaks}); CPU per request, with its read-back:")
    print(f"{'':9} generator {own_us:.0f} µs, nodes {their_us:.0f} µs, ratio {their_us / own_us:.1f}")


def overloads(out: Path) -> Iterator[dict]:
    for journal in out.glob("2*/journal.jsonl"):
        lines = journal.read_text().splitlines(keepends=True)
        yield from (json.loads(one) for one in lines if '"event":"overload"' in one and one.endswith("\n"))


if __name__ == "__main__":
    for name in sys.argv[1:] or ("etcd", "cometbft", "geth"):
        with tempfile.TemporaryDirectory() as out:
            measure(name, Path(out))
