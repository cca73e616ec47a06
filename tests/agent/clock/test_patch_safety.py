"""Skewing, tracing, restoring or abandoning a process causes no crash, interruption or torn clock read."""

from __future__ import annotations

import contextlib
import os
import random
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from faults.agent.clock.errors import ProcessGone
from faults.agent.clock.tracer_client import TracerClient
from faults.agent.clock.vdso_patch import Target, patch_plan
from tests import world_readable_checkout
from tests.builders.clock_lab import HOUR, Node, compiled, end, members, needs_clock, start, untouched, waited

pytestmark = [pytest.mark.full, needs_clock, pytest.mark.lab]


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("clock")


@pytest.fixture
def clock_tracer() -> Iterator[TracerClient]:
    clock_tracer = TracerClient()
    yield clock_tracer
    clock_tracer.close()


@pytest.fixture
def run() -> Iterator[object]:
    nodes: list[Node] = []

    def launch(*argv: str) -> Node:
        nodes.append(start(argv))
        return nodes[-1]

    yield launch
    for node in nodes:
        end(node)


@pytest.mark.parametrize("signals", ["0", "1"], ids=["quiet", "pelted-with-signals"])
def test_threads_that_read_the_clock_continuously_survive_patching_and_never_see_a_torn_time(
    folder: Path, clock_tracer: TracerClient, run, signals: str
) -> None:
    node = run(compiled(folder, "hammer"), "4", signals)
    assert node.line() == "ready"
    for _ in range(25):
        done = clock_tracer.set("a", node.inode, {"offset_ns": HOUR})
        assert done["problems"] == []
        for _ in range(5):
            clock_tracer.set("a", node.inode, {"offset_ns": 0})
            clock_tracer.set("a", node.inode, {"offset_ns": HOUR})
        assert clock_tracer.set("a", node.inode, None) | {"took_s": 0, "pids": []} == {
            "put_back": [],
            "restored": True,
            "problems": [],
            "pids": [],
            "offset_ns": [],
            "took_s": 0,
        }
        assert untouched(node.pid)
    honest, skewed, wrong = map(int, node.finish().split())
    assert honest > 0
    assert skewed > 0
    assert wrong == 0


def test_patching_never_interrupts_sleeping_threads(folder: Path, clock_tracer: TracerClient, run) -> None:
    node = run(compiled(folder, "sleepers"))
    assert node.line() == "ready"
    for _ in range(60):
        assert clock_tracer.set("a", node.inode, {"offset_ns": HOUR})["problems"] == []
        assert clock_tracer.set("a", node.inode, None)["restored"]
    woken, interrupted = map(int, node.finish().split())
    assert woken > 100
    assert interrupted == 0


def test_process_stopped_during_a_clock_read_is_restored_and_stays_stopped(
    folder: Path, clock_tracer: TracerClient, run
) -> None:
    """Most threads are stopped inside the injected code; they are single-stepped out of it."""
    node = run(compiled(folder, "hammer"), "4", "0")
    assert node.line() == "ready"
    for _ in range(15):
        clock_tracer.set("a", node.inode, {"offset_ns": HOUR})
        os.kill(node.pid, signal.SIGSTOP)
        time.sleep(0.005)
        done = clock_tracer.set("a", node.inode, None)
        assert done["problems"] == []
        assert untouched(node.pid)
        for _ in range(2):  # the process stops again when its tracer detaches, and stays stopped
            waited(iter(lambda: "State:\tT" in Path(f"/proc/{node.pid}/status").read_text(), None))
            time.sleep(0.01)
        clock_tracer.set("a", node.inode, {"offset_ns": HOUR})
        os.kill(node.pid, signal.SIGCONT)
        time.sleep(0.005)
    assert node.finish().split()[2] == "0"


FORKS = """
import os, time
true = time.clock_gettime(time.CLOCK_MONOTONIC) - time.time()
while True:
    pid = os.fork()
    if pid == 0:
        error = time.time() + true - time.clock_gettime(time.CLOCK_MONOTONIC)
        os._exit(0 if abs(error) < 60 else 1 if abs(error - 3600) < 60 else 2)
    print(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]), flush=True)
"""


def test_children_forked_during_patching_neither_crash_nor_keep_the_skew(
    clock_tracer: TracerClient, run
) -> None:
    node = run("python3", "-c", FORKS)
    node.line()
    for _ in range(15):
        for line, shown in (({"offset_ns": HOUR}, "1"), (None, "0")):
            assert clock_tracer.set("a", node.inode, line)["problems"] == []
            if line is None:
                assert all(untouched(p) for p in members(node.inode))
            codes = [node.line()]
            while codes[-1] != shown:  # those that were forked, or printed, before
                codes.append(node.line())
            assert set(codes) <= {"0", "1"}
            assert {node.line() for _ in range(5)} == {shown}


ABANDON = """
import sys
from faults.agent.clock.tracer_client import TracerClient
tracer = TracerClient()
print(tracer.pid, flush=True)
while True:
    tracer.set("a", int(sys.argv[1]), {"offset_ns": 3600 * 10**9})
    tracer.set("a", int(sys.argv[1]), None)
"""


def test_traced_process_survives_if_its_tracer_is_repeatedly_killed_while_patching(
    folder: Path, clock_tracer: TracerClient, run
) -> None:
    node = run(compiled(folder, "hammer"), "3", "1")
    assert node.line() == "ready"
    rng = random.Random(7)
    for _ in range(8):
        holder = subprocess.Popen(
            [sys.executable, "-c", ABANDON, str(node.inode)],
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        )
        assert holder.stdout
        victim = int(holder.stdout.readline())
        time.sleep(0.15 + rng.random() / 20)
        os.kill(victim, signal.SIGKILL)
        holder.wait()
        holder.stdout.close()
        assert clock_tracer.set("a", node.inode, {"offset_ns": HOUR})["problems"] == []
        assert clock_tracer.set("a", node.inode, None)["restored"]
        assert untouched(node.pid)
    assert node.finish().split()[2] == "0"


INSIDE = """
import os, subprocess, sys, time
sys.path.insert(0, {root!r})
from faults.agent.clock.tracer_client import TracerClient
tracer = TracerClient()
node = subprocess.Popen(["unshare", "-n", "sh", "-c", "while read x; do date +%s; done"],
                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
def ask():
    node.stdin.write("x\\n"); node.stdin.flush()
    return int(node.stdout.readline())
ask()
inode = os.stat(f"/proc/{{node.pid}}/ns/net").st_ino
done = tracer.set("a", inode, {{"offset_ns": 3600 * 10**9}})
assert done["problems"] == [], done
assert abs(ask() - time.time() - 3600) < 5
assert tracer.set("a", inode, None)["restored"]
assert abs(ask() - time.time()) < 5
tracer.close()
node.stdin.close(); node.wait()
print("good", os.getuid())
"""


@pytest.mark.skipif(os.geteuid() != 0, reason="switching to user nobody requires root")
def test_clock_skew_works_unprivileged_inside_a_user_namespace() -> None:
    root = world_readable_checkout.checkout()
    python = os.path.realpath("/usr/bin/python3")
    outcome = subprocess.run(
        [
            "setpriv",
            "--reuid=65534",
            "--regid=65534",
            "--clear-groups",
            "unshare",
            "-Urpf",
            "--mount-proc",
            python,
            "-c",
            INSIDE.format(root=str(root)),
        ],
        capture_output=True,
        text=True,
        timeout=60,
        cwd="/",
        env={"PATH": os.environ["PATH"], "PYTHONDONTWRITEBYTECODE": "1"},
    )
    if "unshare failed" in outcome.stderr or "Operation not permitted" in outcome.stderr:
        pytest.skip("user namespaces are not allowed here")
    assert outcome.stdout.split() == ["good", "0"], outcome.stderr


def test_thread_stopped_inside_the_patched_bytes_is_relocated(
    folder: Path, clock_tracer: TracerClient, run
) -> None:
    """The test stops the thread at the second instruction, which almost never happens by chance."""
    from faults.agent.clock import ptrace_stops

    inside = [at for at, new in patch_plan().relocated_boundaries.items() if new is not None]
    if not inside:
        pytest.skip("this kernel's functions begin with long instructions")
    node = run(compiled(folder, "hammer"), "1", "0")
    assert node.line() == "ready"
    with Target(node.pid) as target:
        addresses = {target.base + at for at in inside}
    tracer = ptrace_stops.Tracer()

    def stand_there() -> bool:
        for tid in ptrace_stops.tasks(node.pid):
            if tid == node.pid:  # it waits for input, or is about to
                continue
            ptrace_stops.ptrace(ptrace_stops.SEIZE, tid)
            ptrace_stops.ptrace(ptrace_stops.INTERRUPT, tid)
            os.waitpid(tid, ptrace_stops.WALL)
            for _ in range(5000):
                if ptrace_stops.registers(tid).rip in addresses:
                    os.kill(node.pid, signal.SIGSTOP)
                    return True
                ptrace_stops.ptrace(ptrace_stops.SINGLESTEP, tid)
                os.waitpid(tid, ptrace_stops.WALL)
        return False

    assert tracer.call(stand_there)
    tracer.end()
    waited(iter(lambda: "State:\tT" in Path(f"/proc/{node.pid}/status").read_text(), None))
    assert clock_tracer.set("a", node.inode, {"offset_ns": HOUR})["problems"] == []
    os.kill(node.pid, signal.SIGCONT)
    time.sleep(0.02)
    assert clock_tracer.set("a", node.inode, None)["restored"]
    _, skewed, wrong = map(int, node.finish().split())
    assert skewed > 0
    assert wrong == 0


def test_inspecting_a_process_during_exec_does_not_report_a_missing_vdso(run) -> None:
    node = run("sh", "-c", 'exec sh -c "$0" "$0"', 'exec sh -c "$0" "$0"')
    until = time.monotonic() + 1
    while time.monotonic() < until:
        with contextlib.suppress(ProcessGone), Target(node.pid):
            pass
