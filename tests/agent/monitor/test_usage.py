"""Each node's usage, against processes that burn, write, log and send known amounts."""

import contextlib
import os
import signal
import socket
import struct
import subprocess
import sys
import time

import pytest

from faults.agent.kernel.syscalls import is_in_memory
from faults.agent.monitor.usage import folder_sizes
from faults.agent.monitor.usage.meter import Usage
from faults.agent.monitor.usage.process_counters import ProcessCounters
from tests.builders.monitor_lab import Lab, address, possible

KIB = 2**10
PORT = 7000
NODE = """
import os, signal, sys, time
def burn(seconds):
    until = time.process_time() + seconds
    while time.process_time() < until: pass
def write(path, size):
    with open(path, "ab") as file: file.write(b"x" * size)
def child(work):
    if not os.fork():
        work(); print(flush=True); time.sleep(100)
def end_child():
    os.kill(int(open(f"/proc/self/task/{os.getpid()}/children").read()), signal.SIGKILL)
    try: os.wait()
    except ChildProcessError: pass
for line in sys.stdin:
    exec(line)
    if not line.startswith("child"): print(flush=True)
"""
lab_test = pytest.mark.skipif(not possible(), reason="network namespaces cannot be created here")


class Node(subprocess.Popen):
    """A process that executes the statements that it is sent."""

    def __init__(self, log=None):
        argv, pipe = [sys.executable, "-ISB", "-c", NODE], subprocess.PIPE
        super().__init__(argv, stdin=pipe, stdout=pipe, stderr=log, bufsize=0, start_new_session=True)
        self.do("pass")

    def do(self, statement):
        self.stdin.write(f"{statement}\n".encode())
        assert self.stdout.readline()

    def family(self):
        with open(f"/proc/{self.pid}/task/{self.pid}/children") as children:
            return [self.pid, *map(int, children.read().split())]

    def __exit__(self, *_):
        os.killpg(self.pid, signal.SIGKILL)
        super().__exit__(None, None, None)


@pytest.fixture
def disk(tmp_path):
    if is_in_memory(str(tmp_path)):
        pytest.skip("the kernel counts no writes to a tmpfs")
    return tmp_path


@pytest.mark.parametrize("sigchld", ["SIG_DFL", "SIG_IGN"])
@pytest.mark.parametrize("is_seen", [True, False])
def test_a_child_counts_once_however_it_ends(disk, sigchld, is_seen):
    counters = ProcessCounters()
    with Node() as node:
        node.do(f"signal.signal(signal.SIGCHLD, signal.{sigchld})")
        counters.update(node.family())
        cpu_s, written = counters.cpu_s, counters.written
        node.do(f"child(lambda: (burn(0.1), write('{disk}/data', {256 * KIB})))")
        counters.update(node.family() if is_seen else [node.pid])
        node.do("end_child()")
        counters.update(node.family())
    counted = is_seen or sigchld == "SIG_DFL"  # the kernel forgets a child that nobody waits for
    assert counters.cpu_s - cpu_s == pytest.approx(0.1 * counted, abs=0.045)
    assert counters.written - written == pytest.approx(256 * KIB * counted, abs=64 * KIB)


def test_a_node_without_a_process_so_far_has_no_counters():
    counters = ProcessCounters()
    counters.update([])
    assert (counters.cpu_s, counters.written) == (None, None)


def test_a_folder_counts_without_holes_and_links(tmp_path, monkeypatch):
    (data := tmp_path / "data" / "db").mkdir(parents=True)
    (data / "blocks").write_bytes(b"x" * 5000)
    (tmp_path / "outside").write_bytes(b"x" * 5000)
    os.link(data / "blocks", data / "snapshot")
    (data / "link").symlink_to(tmp_path)
    with open(data / "sparse", "wb") as sparse:
        sparse.truncate(2**30)
    assert folder_sizes.folder_bytes([str(data.parent)]) == 5000
    assert folder_sizes.folder_bytes([str(tmp_path / "missing")]) is None
    assert folder_sizes.folder_bytes([]) is None
    monkeypatch.setattr(folder_sizes, "MAX_WALK_S", -1)
    assert folder_sizes.folder_bytes([str(data.parent)]) is None


@pytest.fixture
def lab():
    instance = Lab(3)
    yield instance
    instance.close()


class Readings:
    """The latest usage that a monitor process has reported."""

    def __init__(self, monitor):
        self._monitor, self._latest = monitor, {}
        monitor.ask("observe", every=0.05, sockets=True, processes=True)
        self.settle()

    def __getitem__(self, node):
        return Usage(*self._latest[node])

    def settle(self, until=lambda: True):
        """Read until a condition holds, and then some more samples, in which nothing may count twice."""
        began, samples = time.monotonic(), 0
        while samples < 4 and time.monotonic() < began + 15:
            sample = self._monitor.event("sample")
            self._latest |= sample.get("usage", {})
            samples += bool(sample["at"] > began and self._latest and until())
        return self


@pytest.mark.lab
@lab_test
def test_counters_continue_across_a_restart_and_writes_leave_out_the_log(lab, monitor, disk):
    (data := disk / "data").mkdir()
    own, _, shared = lab.described()
    monitor.ask("nodes", nodes=[{**own, "data": str(data), "log": str(disk / "log")}, {**shared, "pids": []}])
    readings = Readings(monitor)
    for life in (1, 2):
        with open(disk / "log", "ab") as log, lab.inside(0, lambda log=log: Node(log)) as node:
            node.do(f"burn(0.2 - time.process_time()); write('{data}/db', {512 * KIB})")
            node.do(f"os.write(2, b'x' * {1024 * KIB})")
            used = readings.settle(lambda life=life: readings["n0"].disk_usage == life * 512 * KIB)["n0"]
        assert used.cpu_time == pytest.approx(0.2 * life, abs=0.04 * life)
        assert (used.disk_usage, used.log_size) == (life * 512 * KIB, life * 1024 * KIB)
        assert used.disk_written == pytest.approx(life * 512 * KIB, rel=0.25)
        assert readings.settle()["n0"] == used._replace(disk_usage=None), "a stopped node keeps its counters"
    assert readings["n1"] == Usage(bytes_sent=0), "no process, folder or log gives no value, rather than 0"
    assert readings["n2"] == Usage(), "a shared namespace hides short connections"


@contextlib.contextmanager
def connection(lab, source, target):
    with (
        lab.inside(target, lambda: socket.create_server((address(target), PORT))) as server,
        lab.inside(source, lambda: socket.create_connection((address(target), PORT), 10)) as client,
        server.accept()[0] as accepted,
    ):
        yield client, accepted


def transfer(sender, receiver, size):
    sender.sendall(b"x" * size)
    receiver.recv(size, socket.MSG_WAITALL)
    receiver.sendall(b"!")  # which acknowledges the bytes at once
    sender.recv(1)


@pytest.mark.lab
@lab_test
def test_tcp_bytes_to_other_nodes_count_once_however_a_connection_ends(lab, monitor):
    readings, expected = Readings(monitor), 0

    def check(size):
        nonlocal expected
        expected += size
        readings.settle(lambda: readings["n0"].bytes_sent >= expected)
        assert expected <= readings["n0"].bytes_sent < expected + 100  # a SYN or FIN counts as a byte
        assert readings["n1"].bytes_sent < 100

    with connection(lab, 0, 1) as (client, server):
        transfer(client, server, 10_000)
        check(10_000)
        transfer(client, server, 5000)
    check(5000)
    for is_reset in (False, True) * 5:  # too short for any socket table
        with connection(lab, 1, 0) as (client, server):
            transfer(server, client, 1000)
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", is_reset, 0))
    with connection(lab, 0, 0) as (client, server):  # as polls and workloads connect
        transfer(server, client, 7000)
        check(10_000)
    lab.renew(0)  # as when a container is replaced
    monitor.ask("nodes", nodes=lab.described(0))
    readings.settle()
    with connection(lab, 0, 2) as (client, server):
        transfer(client, server, 3000)
    check(3000)


@pytest.mark.lab
@lab_test
def test_udp_payload_to_other_nodes_counts_and_starts_again_after_a_move(lab, monitor):
    def bound():
        sock = socket.socket(type=socket.SOCK_DGRAM)
        sock.bind(("", PORT))
        return sock

    with lab.inside(0, bound) as sock:
        readings = Readings(monitor)
        monitor.ask("sweep")
        for target, size in ((1, 1000), (2, 1200), (2, 3), (0, 500)):
            sock.sendto(b"x" * size, (address(target), PORT))
        readings.settle(lambda: readings["n0"].bytes_sent)
        assert [readings[name].bytes_sent for name in lab.names] == [2203, 0, 0]
    monitor.ask("nodes", nodes=[{"name": "n0", "ns": None}])
    assert readings.settle()["n0"] == Usage()
    monitor.ask("nodes", nodes=lab.described(0))
    assert readings.settle()["n0"].bytes_sent == 0, "the runner adds what it was told before"
