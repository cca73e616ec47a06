"""Benchmark of the time from starting ``seatrial inject isolate=n1`` until all packets of n1 are dropped.

The network has nine running nodes. The baselines are ``nft -f`` in the node's namespace and a Python program
that only writes to a socket. Figures are medians of 15 alternating rounds.

Needs root. Target: 100 ms on idle CPUs.
"""

from __future__ import annotations

import json
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import suppress
from pathlib import Path

from bench_watch import below

from faults.agent.kernel.syscalls import net_namespace, setns
from runner.engine.control.client import newest_live_run, request

ROOT = Path(__file__).resolve().parents[2]
TIMES = 15
EVERY_S = 0.0005
PORT = 5
AIM_S = 0.1
SCENARIO = """
seatrial: 1
name: inject
network: {driver: local, nodes: {count: 9, use: devnet}}
"""
TABLE = "table ip bench { chain o { type filter hook output priority 0; udp dport 5 drop; }; }\n"
FLOOR = "import socket; a, b = socket.socketpair(socket.AF_UNIX); a.send(b'1'); b.recv(1)"


def host_pids(agent: int) -> dict[int, int]:
    """The agent's processes, which have a numbering of their own: their number there → here."""
    out = {}
    for pid in below(agent):
        status = Path(f"/proc/{pid}/status").read_text()
        out[int(next(line for line in status.splitlines() if line.startswith("NSpid:")).split()[-1])] = pid
    return out


class Crossing:
    """Sends packets continuously from one node to all others, and records the last arrival."""

    def __init__(self, nodes: dict[str, dict], pids: dict[str, int], source: str) -> None:
        home = net_namespace()
        self._sockets = {}
        for name, node in nodes.items():
            fd = os.open(f"/proc/{pids[name]}/ns/net", os.O_RDONLY)
            setns(fd)
            one = self._sockets[name] = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
            one.bind((node["address"], PORT))
            os.close(fd)
        setns(home)
        self._from = self._sockets.pop(source)
        self._to = [(nodes[name]["address"], PORT) for name in self._sockets]
        self.last = 0.0
        threading.Thread(target=self._send, daemon=True).start()
        for one in self._sockets.values():
            threading.Thread(target=self._receive, args=(one,), daemon=True).start()

    def _send(self) -> None:
        while True:
            for address in self._to:
                with suppress(OSError):  # dropped on its way out
                    self._from.sendto(b"", address)
            time.sleep(EVERY_S)

    def _receive(self, one: socket.socket) -> None:
        while True:
            one.recv(1)
            self.last = time.monotonic()

    def until(self, passes: bool) -> None:
        """Wait until packets pass, or do not, for a while."""
        since = time.monotonic()
        while time.monotonic() - since < 0.2:
            time.sleep(0.01)
            if (time.monotonic() - self.last < 0.05) != passes:
                since = time.monotonic()


def seconds(crossing: Crossing, argv: list[str], given: str | None = None) -> float:
    """Measure the time from the start of a command to the last packet that arrived."""
    crossing.until(True)
    began = time.monotonic()
    subprocess.run(argv, input=given, text=True, cwd=ROOT, check=True, stdout=subprocess.DEVNULL)
    crossing.until(False)
    return crossing.last - began


def command_duration(argv: list[str]) -> float:
    """Measure the duration of a command."""
    began = time.monotonic()
    subprocess.run(argv, check=True)
    return time.monotonic() - began


def measure(run: Path) -> None:
    """Print the medians and their ratio."""
    status = request(run, {"do": "status"})
    nodes, here = status["nodes"], host_pids(status["agent"])
    pids = {name: here[node["pids"][0]] for name, node in nodes.items()}
    crossing = Crossing(nodes, pids, "n1")
    inside = ["nsenter", f"--net=/proc/{pids['n1']}/ns/net", "nft"]
    command = Path(sys.executable).with_name("seatrial")
    inject = [str(command), "inject", "isolate=n1", "for=1s", "--run", str(run)]
    seatrial_result, baseline, floor = [], [], []
    for _ in range(TIMES):
        seatrial_result.append(seconds(crossing, inject))
        baseline.append(seconds(crossing, [*inside, "-f", "-"], TABLE))
        subprocess.run([*inside, "delete", "table", "ip", "bench"], check=True)
        floor.append(command_duration([sys.executable, "-c", FLOOR]))
    median, best, worst = (f(seatrial_result) * 1e3 for f in (statistics.median, min, max))
    print(f"{'inject until nothing crosses':<30} {median:5.0f} ms  (best {best:.0f}, worst {worst:.0f})")
    for name, times in (("nft -f until nothing crosses", baseline), ("an empty Python with a socket", floor)):
        base = statistics.median(times) * 1e3
        print(f"{name:<30} {base:5.0f} ms  ratio {median / base:.1f}")
    events = map(json.loads, (run / "journal.jsonl").read_text().splitlines())
    cuts = [e["done"] - e["asked"] for e in events if e["event"] == "model" and e["state"].get("cuts")]
    print(f"{'of which after its moment':<30} {statistics.median(cuts) * 1e3:5.1f} ms")


def main() -> None:
    """Start a network, measure on it, take it down."""
    if os.geteuid() != 0:
        sys.exit("bench_inject: needs root")
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "inject.yaml")
        file.write_text(SCENARIO)
        argv = [sys.executable, "-m", "runner.cli.main", "up", str(file), "--out", folder]
        up = subprocess.Popen(argv, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        try:
            assert up.stdout is not None
            if not up.stdout.readline():  # it lists the nodes as soon as it can be asked
                sys.exit("bench_inject: the network did not come up")
            run = newest_live_run(folder)
            assert run is not None
            measure(Path(run))
        finally:
            up.terminate()
            up.wait(30)


if __name__ == "__main__":
    main()
