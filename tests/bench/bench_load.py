"""Benchmark of the CPU cost of sending 5,000 requests per second in an open loop, against vegeta and wrk.

The server responds immediately. vegeta is also open-loop and may use all CPUs. wrk is closed-loop, so its CPU
time is scaled to the same number of requests. Both tools and the server run at raised priority, like
Seatrial.

Needs gcc, ``wrk`` (Debian) and ``vegeta`` (``go install github.com/tsenart/vegeta/v12@latest``); missing
tools are skipped. Target: a quarter of a core, also with ten times the nodes.
"""

from __future__ import annotations

import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from faults.agent.kernel.scheduling_priority import raise_priority
from tests.agent.workload.mock_servers import PORT, PREFIX, WorkloadEvents
from tests.builders.monitor_lab import Lab, MonitorClient

RATE = 5000
LONG_S = 10
NODES = (10, 100)
BODY = '{"key": "%s", "value": "some words"}'
TICK = os.sysconf("SC_CLK_TCK")


def cpu_s(pid: int) -> float:
    """User and system time of a process so far."""
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / TICK


def listening(port: int) -> socket.socket:
    """Listen on loopback, with a backlog large enough that no connection attempt is lost."""
    return socket.create_server(("127.0.0.1", port), backlog=4096)


def serve(folder: str, sockets: list[socket.socket]) -> subprocess.Popen[bytes]:
    """The quick server, on these listening sockets."""
    program = f"{folder}/quick_server"
    source = Path(__file__).with_name("quick_server.c")
    subprocess.run(["gcc", "-O2", "-o", program, str(source)], check=True)

    def in_order() -> None:
        moved = [os.dup(sock.fileno()) for sock in sockets]
        for fd, now in enumerate(moved, 3):
            os.dup2(now, fd)
        raise_priority()

    return subprocess.Popen([program, str(len(sockets))], close_fds=False, preexec_fn=in_order)


def measure_seatrial(folder: str, nodes: int) -> None:
    """Measure the agent's workload against this many nodes, each in its own namespace."""
    lab = Lab(nodes)
    sockets = [lab.inside(i, lambda: listening(PORT)) for i in range(nodes)]
    server = serve(folder, sockets)
    monitor = MonitorClient(lab)
    try:
        request = {"port": PORT, "path": "/put", "post": {"key": "$key", "value": "some words"}}
        streams = [{"node": f"n{i}", "stream": i, "phase": i / RATE, **request} for i in range(nodes)]
        how = {"prefix": PREFIX, "seed": 1, "every": nodes / RATE, "timeout": 5}
        monitor.ask("load", load="it", at=time.monotonic() + 0.2, streams=streams, **how)
        children = Path(f"/proc/{monitor.pid}/task/{monitor.pid}/children").read_text().split()
        time.sleep(1)
        began, before, other_cpu_s = time.monotonic(), cpu_s(int(children[0])), cpu_s(monitor.pid)
        time.sleep(LONG_S)
        lasted = time.monotonic() - began
        used, monitor_s = cpu_s(int(children[0])) - before, cpu_s(monitor.pid) - other_cpu_s
        monitor.ask("unload", load="it")
        recorded = WorkloadEvents(monitor.events)
        late = max(e["late_s"] for e in monitor.events if e["event"] == "load")
        ms = sorted(ms for acked in recorded.acked.values() for ms in acked.values())
        others = sum(map(len, (*recorded.refused.values(), *recorded.unknown.values())))
        print(
            f"{nodes} nodes: {len(ms) / (lasted + 1):.0f} requests/s for {used / lasted:.1%} of a core "
            f"(monitor {monitor_s / lasted:.1%}); median {ms[len(ms) // 2]} ms, "
            f"p99 {ms[len(ms) * 99 // 100]} ms; "
            f"{others} without success; maximum send lag {late * 1000:.1f} ms"
        )
    finally:
        monitor.close()
        server.kill()
        server.wait()
        lab.close()


def measured(argv: list[str], stdin: str = "") -> tuple[float, str]:
    """Return a program's CPU time and output."""
    with tempfile.TemporaryFile("w+") as out:
        child = subprocess.Popen(
            argv, stdin=subprocess.PIPE, stdout=out, text=True, preexec_fn=raise_priority
        )
        assert child.stdin is not None
        child.stdin.write(stdin)
        child.stdin.close()
        _, _, usage = os.wait4(child.pid, 0)
        child.returncode = 0
        out.seek(0)
        return usage.ru_utime + usage.ru_stime, out.read()


def tools(folder: str, connections: int) -> None:
    """The same requests by load tools, over the loopback."""
    sock = listening(0)
    server = serve(folder, [sock])
    url = f"http://127.0.0.1:{sock.getsockname()[1]}/put"
    body = Path(folder) / "body"
    body.write_text(BODY % f"{PREFIX}s0000n000000000")
    vegeta = shutil.which("vegeta") or shutil.which("vegeta", path=str(Path.home() / "go/bin"))
    try:
        if vegeta:
            how = [f"-rate={RATE}", f"-duration={LONG_S}s", f"-body={body}", "-format=http"]
            used, output = measured([vegeta, "attack", *how, f"-output={folder}/results"], f"POST {url}\n")
            output = subprocess.run(
                [vegeta, "report", f"{folder}/results"], capture_output=True, text=True
            ).stdout
            latency = re.search(r"Latencies.*", output)
            print(f"vegeta: {RATE} requests/s for {used / LONG_S:.1%} of a core; {latency and latency[0]}")
        if shutil.which("wrk"):
            script = Path(folder) / "post.lua"
            script.write_text(f"wrk.method, wrk.body = 'POST', [[{body.read_text()}]]\n")
            how = ["-t1", f"-c{connections}", f"-d{LONG_S}s", "-s", str(script)]
            used, output = measured(["wrk", *how, url])
            count = int(re.search(r"(\d+) requests in", output)[1])  # type: ignore[index]
            print(
                f"wrk: {count / LONG_S:.0f} requests/s as fast as it gets answers; {RATE} of them take "
                f"{used / count * RATE:.1%} of a core"
            )
    finally:
        server.kill()
        server.wait()


def main() -> None:
    """Ours for the usual and ten times the usual number of nodes, and the tools."""
    with tempfile.TemporaryDirectory() as folder:
        for nodes in NODES:
            measure_seatrial(folder, nodes)
        tools(folder, NODES[0])


if __name__ == "__main__":
    main()
