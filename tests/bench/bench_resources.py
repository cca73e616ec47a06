"""Benchmark of recording all measured facts, against one ``ps`` call per second.

Usage: python tests/bench/bench_resources.py [NODES ...] [--seconds N]. Target: 2% of a core for 100 nodes.

Each node is a process with 100 open files in a namespace of its own. It has 8 peers, 20 data files and a log,
and sends and logs something at every sample. The figure is the CPU time of reading the nodes at two samples
per second, and of encoding, decoding and recording the result as if every value had changed. It leaves out
the socket tables, which the peer graph needs anyway. ``ps`` reports only CPU time, memory and threads.
"""

from __future__ import annotations

import argparse
import json
import os
import resource
import socket
import subprocess
import tempfile
import time
from contextlib import ExitStack, closing
from pathlib import Path

from faults.agent.monitor.connections.socket_table import Sockets
from faults.agent.monitor.connections.udp_flows import UdpFlows
from faults.agent.monitor.resources import SETTLED_S, ResourceMeter
from faults.agent.monitor.usage.meter import Running, Usage, UsageMeter
from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.worker.node_registry import WatchedNodes
from runner.engine.observe.usage import UsageTotals
from runner.evidence.observed.fact_history import FactHistory
from runner.state.costs import Costs
from tests.builders.monitor_lab import Lab, address

SAMPLE_S = 0.5
PORT, DIALS, FILES = 7000, 4, 20


def finish(task):
    try:
        while True:
            next(task)
    except StopIteration as stop:
        return stop.value


class Network:
    def __init__(self, count: int, stack: ExitStack) -> None:
        lab = stack.enter_context(closing(Lab(count)))
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        files = [stack.enter_context(open(os.devnull)).fileno() for _ in range(100)]  # noqa: SIM115
        self.pids, self.logs, self.ends, self.described = {}, [], [], lab.described()
        for i, node in enumerate(self.described):
            (data := folder / node["name"]).mkdir()
            for number in range(FILES):
                (data / str(number)).write_text("block")
            node |= {"data": str(data), "log": f"{data}.log"}
            self.logs.append(log := stack.enter_context(open(node["log"], "ab", buffering=0)))  # noqa: SIM115
            options = {"pass_fds": files, "stdout": log, "start_new_session": True}
            process = lab.inside(i, lambda options=options: subprocess.Popen(["sleep", "600"], **options))
            stack.enter_context(process)
            stack.callback(process.kill)
            self.pids[node["name"]] = [process.pid]
            with lab.inside(i, lambda: socket.create_server(("", PORT))) as server:
                for peer in range(i + 1, i + 1 + DIALS):
                    client = lab.inside(
                        peer % count, lambda i=i: socket.create_connection((address(i), PORT))
                    )
                    self.ends += map(stack.enter_context, (client, server.accept()[0]))

    def work(self) -> None:
        for end in self.ends:
            end.send(b"vote")
        for log in self.logs:
            log.write(b"committed a block\n")


def recording_load(network: Network, seconds: int, stack: ExitStack) -> float:
    nodes = stack.enter_context(closing(WatchedNodes()))
    nodes.put(network.described)
    sockets, resources = stack.enter_context(closing(Sockets(nodes))), ResourceMeter()
    meter = UsageMeter(MonitorLoop(), nodes, sockets, UdpFlows(nodes), lambda node: None)
    stack.callback(meter.close)
    totals, history, costs, spent_s = UsageTotals(), FactHistory(), Costs(), 0.0
    readings = resources.changes(network.pids)
    for number in range(-int(SETTLED_S / SAMPLE_S), int(seconds / SAMPLE_S)):
        network.work()
        table, due_at = finish(sockets.table(None)), resources._due_at
        began = time.process_time()
        resources.changes(network.pids)
        finish(meter.read(table, lambda node: Running(resources.members(network.pids[node]), 1)))
        sample = {"usage": meter.take_changes(), "resources": readings if resources._due_at != due_at else {}}
        for key, rows in sample.items():
            sample[key] = {name: [one and one + abs(number) for one in row] for name, row in rows.items()}
        for _hop in ("agent", "runner", "journal"):
            sample = json.loads(json.dumps(sample))
        totals.update(sample["usage"])
        history.record_measurements(number * SAMPLE_S, sample)
        costs.record(number * SAMPLE_S, sample, ())
        time.sleep(SAMPLE_S)  # while a thread measures the folders
        spent_s += (time.process_time() - began) * (number >= 0)
    assert all(used and used.open_files >= 100 for used in readings.values())
    assert all(Usage(*row).bytes_sent and Usage(*row).log_size for row in totals.latest.values())
    return spent_s / seconds


def ps_load(pids: dict[str, list[int]]) -> float:
    listing = ",".join(str(pid) for (pid,) in pids.values())
    began = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    for _ in range(5):
        subprocess.run(["ps", "-o", "pid,time,rss,nlwp", "-p", listing], check=True, capture_output=True)
    return (sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - began) / 5


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("nodes", nargs="*", type=int, default=[100])
    parser.add_argument("--seconds", type=int, default=30)
    args = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    for count in args.nodes:
        with ExitStack() as stack:
            network = Network(count, stack)
            load = recording_load(network, args.seconds, stack)
            print(f"{count} nodes: {load:.2%} of a core; ps: {ps_load(network.pids):.2%}")


if __name__ == "__main__":
    main()
