"""The clock tracer on real processes: observed time, inheritance of the skew, and clean-up."""

from __future__ import annotations

import multiprocessing
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from faults.agent.clock.errors import Refusal
from faults.agent.clock.skew_parameters import Line
from faults.agent.clock.tracer import TracerService
from faults.agent.clock.tracer_client import TracerClient
from faults.agent.clock.undo import undo
from faults.agent.clock.vdso_patch import Target, patch_plan
from faults.agent.kernel.syscalls import setns
from tests.builders.clock_lab import (
    HOUR,
    SECOND,
    Node,
    compiled,
    end,
    members,
    needs_clock,
    start,
    true_ns,
    untouched,
    waited,
)

pytestmark = [needs_clock, pytest.mark.lab]
FREEZE = -(1 << 32)
COARSE = 20_000_000  # the coarse clocks stand still between ticks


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

    def launch(*argv: str, **env: str) -> Node:
        nodes.append(start(argv, env))
        return nodes[-1]

    yield launch
    for node in nodes:
        end(node)


def assert_all_clocks(readings: list[int], line: Line) -> None:
    """Assert that every clock read by ``shows`` matches the skew parameters."""
    before, real, coarse, tai, mono, day, seconds, after, sane = readings
    low, high = sorted((line.fake(before), line.fake(after)))
    assert low <= real <= high
    assert low - COARSE <= coarse <= high
    assert low <= tai - round((tai - real) / SECOND) * SECOND <= high
    assert low - 1000 <= day <= high
    assert (low - COARSE) // SECOND <= seconds <= high // SECOND
    assert -SECOND // 10 < mono <= 0
    assert sane == 1


LINES = {
    "ahead": Line(offset_ns=HOUR),
    "behind": Line(offset_ns=-7 * SECOND - 3),
    "drift": Line(rate_q32=round(0.25 * 2**32), ref_ns=true_ns()),
    "freeze": Line(rate_q32=FREEZE, ref_ns=true_ns(), offset_ns=-SECOND),
    "strobe": Line(strobe_half_ns=SECOND * 100, strobe_ns=HOUR, ref_ns=true_ns() - SECOND * 150),
}


@pytest.mark.parametrize("options", [(), ("-static",)], ids=["dynamic", "static"])
@pytest.mark.parametrize("name", LINES)
def test_every_wall_clock_function_is_skewed_and_restored(
    folder: Path, clock_tracer: TracerClient, run, name: str, options: tuple[str, ...]
) -> None:
    line = LINES[name]
    node = run(compiled(folder, "shows", *options))
    assert_all_clocks(node.ask(), Line())
    done = clock_tracer.set("a", node.inode, line.describe())
    assert done["pids"] == [node.pid]
    assert done["problems"] == []
    ((pid, seen),), ((_, expected),) = done["offset_ns"], done["expected_ns"]
    assert pid == node.pid
    assert abs(seen - expected) < 100_000
    for _ in range(3):
        assert_all_clocks(node.ask(), line)
    healed = clock_tracer.set("a", node.inode, None)
    assert healed["restored"] is True
    assert healed["pids"] == [node.pid]
    assert untouched(node.pid)
    assert_all_clocks(node.ask(), Line())


def test_clock_skew_does_not_affect_an_observer_command_that_runs_alongside_the_node(
    folder: Path, clock_tracer: TracerClient, run
) -> None:
    auxiliary = run(compiled(folder, "shows"), SEATRIAL_BESIDE="1")
    assert clock_tracer.set("a", auxiliary.inode, {"offset_ns": HOUR})["pids"] == []
    assert_all_clocks(auxiliary.ask(), Line())


def test_clock_skew_does_not_affect_an_agent_process_that_visits_the_node(folder, clock_tracer, run):
    node = run(compiled(folder, "shows"))
    fork = multiprocessing.get_context("fork")
    has_entered = fork.Event()

    def visit():
        setns(os.open(f"/proc/{node.pid}/ns/net", os.O_RDONLY))
        has_entered.set()
        time.sleep(30)

    (visitor := fork.Process(target=visit)).start()
    try:
        assert has_entered.wait(10)
        assert clock_tracer.set("a", node.inode, {"offset_ns": HOUR})["pids"] == [node.pid]
    finally:
        visitor.kill()
        visitor.join()


def test_clock_measurement_skips_the_process_of_an_observer_command(folder: Path, run) -> None:
    node, auxiliary = run(compiled(folder, "shows")), run(compiled(folder, "shows"), SEATRIAL_BESIDE="1")
    service = TracerService()
    try:
        rows = service._measure_with_retry([auxiliary.pid, node.pid], Line(offset_ns=HOUR))
    finally:
        service.end()
    assert [row["pid"] for row in rows] == [node.pid]


def test_skew_applies_to_a_musl_program(folder: Path, clock_tracer: TracerClient, run) -> None:
    node = run(compiled(folder, "shows", "-static", compiler="musl-gcc"))
    clock_tracer.set("a", node.inode, {"offset_ns": HOUR})
    assert_all_clocks(node.ask(), Line(HOUR))


def test_skew_updates_apply_immediately_even_when_the_ring_buffer_wraps(
    folder: Path, clock_tracer: TracerClient, run
) -> None:
    node = run(compiled(folder, "shows"))
    for i in range(11):
        clock_tracer.set("a", node.inode, {"offset_ns": i * HOUR})
        assert_all_clocks(node.ask(), Line(i * HOUR))


INTERPRETERS = {
    "python": ["python3", "-uc", "import sys,time\nfor l in sys.stdin: print(time.time_ns())"],
    "perl": ["perl", "-e", '$|=1; use Time::HiRes; while(<STDIN>){printf "%d\\n", Time::HiRes::time()*1e9}'],
    "node": ["node", "-e", "process.stdin.on('data',()=>console.log(Date.now()+'000000'))"],
}


@pytest.mark.parametrize("language", INTERPRETERS)
def test_clock_skew_applies_to_programs_in_interpreted_languages(
    clock_tracer: TracerClient, run, language: str
) -> None:
    argv = INTERPRETERS[language]
    if shutil.which(argv[0]) is None:
        pytest.skip(f"{argv[0]} is not installed")
    node = run(*argv)
    assert abs(node.ask("\n")[0] - true_ns()) < SECOND
    assert clock_tracer.set("a", node.inode, {"offset_ns": HOUR})["problems"] == []
    assert abs(node.ask("\n")[0] - true_ns() - HOUR) < SECOND
    assert clock_tracer.set("a", node.inode, None)["restored"]
    assert abs(node.ask("\n")[0] - true_ns()) < SECOND
    assert untouched(node.pid)


def test_skew_applies_to_a_go_program(tmp_path: Path, clock_tracer: TracerClient, run) -> None:
    go = shutil.which("go") or "/usr/local/go/bin/go"
    if not os.path.exists(go):
        pytest.skip("go is not installed")
    source = tmp_path / "main.go"
    source.write_text(
        'package main\nimport ("bufio";"fmt";"os";"time")\n'
        "func main() { in := bufio.NewScanner(os.Stdin)\n"
        "for in.Scan() { fmt.Println(time.Now().UnixNano()) } }\n"
    )
    env = {"GOCACHE": str(tmp_path / "cache")} if "HOME" not in os.environ else {}
    env |= os.environ | {"CGO_ENABLED": "0", "GOTOOLCHAIN": "local", "GO111MODULE": "off"}
    subprocess.run([go, "build", "-o", tmp_path / "main", source], check=True, env=env, cwd=tmp_path)
    node = run(str(tmp_path / "main"))
    assert clock_tracer.set("a", node.inode, {"offset_ns": HOUR})["problems"] == []
    assert abs(node.ask("\n")[0] - true_ns() - HOUR) < SECOND
    assert clock_tracer.set("a", node.inode, None)["restored"]
    assert untouched(node.pid)


# -- following


def test_skew_and_its_updates_carry_across_fork_and_exec(
    folder: Path, clock_tracer: TracerClient, run
) -> None:
    node = run(compiled(folder, "shows"))
    clock_tracer.set("a", node.inode, {"offset_ns": HOUR})
    assert_all_clocks(node.ask("f"), Line(HOUR))
    node.send_input("e")
    assert_all_clocks(node.ask(), Line(HOUR))
    clock_tracer.set("a", node.inode, {"offset_ns": 2 * HOUR})
    assert_all_clocks(node.ask(), Line(2 * HOUR))
    assert_all_clocks(node.ask("f"), Line(2 * HOUR))
    node.send_input("e")
    assert_all_clocks(node.ask("f"), Line(2 * HOUR))
    assert clock_tracer.set("a", node.inode, None)["restored"]
    assert_all_clocks(node.ask("f"), Line())
    node.send_input("e")
    assert_all_clocks(node.ask(), Line())


def test_short_lived_children_of_a_shell_never_see_the_real_time(clock_tracer: TracerClient, run) -> None:
    node = run("sh", "-c", "echo 1; while read x; do for i in 1 2 3 4 5; do date +%s%N; done; done")
    node.line()
    clock_tracer.set("a", node.inode, {"offset_ns": HOUR})
    for _ in range(8):
        node.send_input("\n")
        for _ in range(5):
            assert abs(int(node.line()) - true_ns() - HOUR) < 5 * SECOND
    assert clock_tracer.set("a", node.inode, None)["restored"]
    node.send_input("\n")
    assert abs(int(node.line()) - true_ns()) < 5 * SECOND


def test_clock_measurement_never_reports_a_process_as_unskewed_while_the_process_calls_exec(
    clock_tracer: TracerClient, run
) -> None:
    node = run("sh", "-c", "echo 1; while :; do /bin/true; done")
    node.line()
    clock_tracer.set("a", node.inode, {"offset_ns": HOUR})
    rows = [row for _ in range(150) for row in clock_tracer.measure("a", node.inode)]
    assert len(rows) >= 150
    assert [r for r in rows if abs(r["offset_ns"] - HOUR) > SECOND] == []


DAEMONS = """
import os, sys, time
for i in range(3):
    if os.fork() == 0:
        os.setsid()
        if os.fork() == 0:
            time.sleep(600)
        os._exit(0)
    os.wait()
print("ready", flush=True)
sys.stdin.read()
"""


def test_double_forked_children_are_found_and_restored(clock_tracer: TracerClient, run) -> None:
    node = run("python3", "-c", DAEMONS)
    assert node.line() == "ready"
    all_pids = sorted(members(node.inode))
    assert len(all_pids) == 4
    try:
        done = clock_tracer.set("a", node.inode, {"offset_ns": HOUR})
        assert sorted(done["pids"]) == all_pids
        assert {p for p, ns in done["offset_ns"] if abs(ns - HOUR) < 100_000} == set(all_pids)
        rows = clock_tracer.measure("a")
        assert sorted(r["pid"] for r in rows if r["covered"]) == all_pids
        assert sorted(clock_tracer.set("a", node.inode, None)["pids"]) == all_pids
        assert all(untouched(p) for p in all_pids)
    finally:
        for pid in all_pids:
            os.kill(pid, signal.SIGKILL)


def test_process_traced_before_it_calls_exec_starts_with_a_skewed_clock(
    folder: Path, clock_tracer: TracerClient
) -> None:
    """Start the process as the agent starts a node: fork, wait on a pipe, exec."""
    program = compiled(folder, "shows")
    gate, out = os.pipe(), os.pipe()
    pid = os.fork()
    if pid == 0:
        os.close(gate[1])
        os.read(gate[0], 1)
        os.dup2(out[1], 1)
        os.execv("/bin/sh", ["sh", "-c", f"echo t | {program}; echo t | {program}"])
    os.close(gate[0])
    os.close(out[1])
    line = Line(offset_ns=-HOUR)
    done = clock_tracer.adopt("a", pid, line.describe())
    assert done["pids"] == [pid]
    assert done["problems"] == []
    os.close(gate[1])
    with os.fdopen(out[0]) as text:
        for _ in range(2):
            assert_all_clocks([int(field) for field in text.readline().split()], line)
    assert os.waitpid(pid, 0) == (pid, 0)


def test_clearing_a_nodes_skew_also_restores_the_clock_of_its_adopted_process(
    clock_tracer: TracerClient, folder: Path, run
) -> None:
    node = run(compiled(folder, "shows"))
    clock_tracer.adopt("a", node.pid, {"offset_ns": HOUR})
    assert_all_clocks(node.ask(), Line(HOUR))
    assert clock_tracer.set("a", node.inode, None)["pids"] == [node.pid]
    assert untouched(node.pid)


def test_two_nodes_are_skewed_independently(folder: Path, clock_tracer: TracerClient, run) -> None:
    a, b = run(compiled(folder, "shows")), run(compiled(folder, "shows"))
    clock_tracer.set("a", a.inode, {"offset_ns": HOUR})
    clock_tracer.set("b", b.inode, {"offset_ns": -HOUR})
    assert_all_clocks(a.ask(), Line(HOUR))
    assert_all_clocks(b.ask(), Line(-HOUR))
    clock_tracer.set("a", a.inode, None)
    assert_all_clocks(a.ask(), Line())
    assert_all_clocks(b.ask(), Line(-HOUR))


# -- signals, stops, ends


def state(pid: int) -> str:
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]


def test_sigstop_and_sigcont_work_normally_under_skew(folder: Path, clock_tracer: TracerClient, run) -> None:
    node = run(compiled(folder, "shows"))
    clock_tracer.set("a", node.inode, {"offset_ns": HOUR})
    for _ in range(3):
        os.kill(node.pid, signal.SIGSTOP)
        assert os.waitid(os.P_PID, node.pid, os.WSTOPPED) is not None
        time.sleep(0.05)
        assert state(node.pid) in "Tt"
        node.send_input("t")
        os.kill(node.pid, signal.SIGCONT)
        assert os.waitid(os.P_PID, node.pid, os.WCONTINUED) is not None
        assert_all_clocks([int(w) for w in node.line().split()], Line(HOUR))


def test_stopped_process_stays_stopped_when_skewed_and_restored(
    folder: Path, clock_tracer: TracerClient, run
) -> None:
    node = run(compiled(folder, "shows"))
    os.kill(node.pid, signal.SIGSTOP)
    waited(iter(lambda: state(node.pid) in "Tt", None))
    assert clock_tracer.set("a", node.inode, {"offset_ns": HOUR})["problems"] == []
    time.sleep(0.05)
    assert state(node.pid) in "Tt"
    os.kill(node.pid, signal.SIGCONT)
    assert_all_clocks(node.ask(), Line(HOUR))
    os.kill(node.pid, signal.SIGSTOP)
    waited(iter(lambda: state(node.pid) in "Tt", None))
    assert clock_tracer.set("a", node.inode, None)["restored"]
    time.sleep(0.05)
    assert state(node.pid) == "T"
    assert untouched(node.pid)
    os.kill(node.pid, signal.SIGCONT)
    assert_all_clocks(node.ask(), Line())


def test_traced_process_receives_signals_and_its_parent_gets_the_exit_status(
    clock_tracer: TracerClient, run
) -> None:
    code = (
        "import signal,sys,time\nsignal.signal(signal.SIGUSR1, lambda *a: print('usr1', flush=True))\n"
        "signal.signal(signal.SIGTERM, lambda *a: sys.exit(7))\nprint('ready', flush=True)\n"
        "while 1: time.sleep(60)"
    )
    node = run("python3", "-c", code)
    node.line()
    clock_tracer.set("a", node.inode, {"offset_ns": HOUR})
    os.kill(node.pid, signal.SIGUSR1)
    assert node.line() == "usr1"
    os.kill(node.pid, signal.SIGTERM)
    assert node.process.wait(10) == 7
    other = run("sleep", "60")
    clock_tracer.set("b", other.inode, {"offset_ns": HOUR})
    other.process.kill()
    assert other.process.wait(10) == -signal.SIGKILL
    assert clock_tracer.measure("b") == []


# -- unsupported cases are reported


def test_program_that_reads_the_clock_by_raw_system_call_is_reported(
    folder: Path, clock_tracer: TracerClient, run
) -> None:
    node = run(compiled(folder, "rawly", "-static", "-nostdlib", "-fno-stack-protector"))
    done = clock_tracer.set("a", node.inode, {"offset_ns": HOUR})
    assert len(done["problems"]) == 1
    assert "reads the clock by system call" in done["problems"][0]
    (row,) = clock_tracer.measure("a")
    assert (row["covered"], row["offset_ns"]) == (False, 0)


def test_vdso_patched_by_another_tool_is_refused_and_left_unchanged(clock_tracer: TracerClient, run) -> None:
    node = run("sleep", "60")
    offset = patch_plan().patches[0].at
    with Target(node.pid) as target:
        target.write(offset, b"\xcc")
        done = clock_tracer.set("a", node.inode, {"offset_ns": HOUR})
        assert len(done["problems"]) == 1
        assert f"differs from the kernel's at {offset:#x}" in done["problems"][0]
        assert "(sleep)" in done["problems"][0]
        assert done["offset_ns"] == []
        assert not target.patched()
        clock_tracer.set("a", node.inode, None)
        assert target.read(offset, 1) == b"\xcc"


@pytest.mark.parametrize("line", [None, {"offset_ns": -HOUR}], ids=["restored", "bent anew"])
def test_tracer_reports_a_process_whose_clock_patch_was_removed_by_another_program(
    clock_tracer: TracerClient, run, line: dict[str, int] | None
) -> None:
    node, other = run("sleep", "60"), run("sleep", "60")
    for name, one in (("a", node), ("b", other)):
        assert clock_tracer.set(name, one.inode, {"offset_ns": HOUR})["put_back"] == []
    with Target(node.pid) as target:
        target.write(0, patch_plan().image)
    assert clock_tracer.set("b", other.inode, line)["put_back"] == []
    assert clock_tracer.set("a", node.inode, line)["put_back"] == [node.pid]
    assert clock_tracer.set("a", node.inode, None)["put_back"] == []
    assert untouched(node.pid)


def test_already_traced_process_is_refused(clock_tracer: TracerClient, run) -> None:
    from faults.agent.clock.ptrace_stops import Tracer, seize

    node = run("sleep", "60")
    tracer = Tracer()
    assert tracer.call(lambda: seize(node.pid))
    try:
        (text,) = clock_tracer.set("a", node.inode, {"offset_ns": HOUR})["problems"]
        assert "is already being traced" in text
        assert not Target(node.pid).patched()
    finally:
        tracer.end()
    assert clock_tracer.set("a", node.inode, {"offset_ns": HOUR})["problems"] == []


def test_tracer_rejects_invalid_requests_and_keeps_running(clock_tracer: TracerClient) -> None:
    with pytest.raises(Refusal, match="unknown clock skew parameter 'offset'"):
        clock_tracer.set("a", 1, {"offset": 3})
    with pytest.raises(Refusal, match="a shares the agent's own network namespace"):
        clock_tracer.set("a", os.stat("/proc/self/ns/net").st_ino, {"offset_ns": 3})
    assert clock_tracer.set("a", 1, {"offset_ns": 3})["pids"] == []
    assert clock_tracer.measure("nobody") == []
    assert clock_tracer.adopt("a", 2**22 - 1, {"offset_ns": 3})["problems"]
    assert clock_tracer.alive()


# -- tracer start and exit


def test_new_tracer_restores_the_clock_after_the_previous_one_is_killed(folder: Path, run) -> None:
    node = run(compiled(folder, "shows"))
    first = TracerClient()
    first.set("a", node.inode, {"offset_ns": HOUR})
    first.kill()
    waited(iter(lambda: not first.alive(), None))
    with pytest.raises(Refusal, match="clock tracer has exited"):
        first.set("a", node.inode, None)
    assert first.close()["restored"] is False
    assert_all_clocks(node.ask(), Line(HOUR))
    second = TracerClient()
    try:
        (row,) = second.measure("a", node.inode)
        assert abs(row["offset_ns"] - HOUR) < 100_000
        assert second.set("a", node.inode, {"offset_ns": 2 * HOUR})["problems"] == []
        assert_all_clocks(node.ask("f"), Line(2 * HOUR))
        assert second.set("a", node.inode, None)["restored"]
        assert untouched(node.pid)
    finally:
        second.close()


def test_undo_waits_for_a_dying_tracer_to_let_go_of_its_processes(folder: Path, run) -> None:
    """The kernel closes a killed tracer's socket, which reports its end, before it detaches the tracer."""
    node, tracer = run(compiled(folder, "shows")), TracerClient()
    tracer.set("a", node.inode, {"offset_ns": HOUR})
    with subprocess.Popen(["sh", "-c", f"sleep 0.5; kill -KILL {tracer.pid}"]):
        problem = undo({"node": "a", "inode": node.inode, "tracer": tracer.pid})
    tracer.close()
    assert (problem, untouched(node.pid)) == (None, True)


@pytest.mark.parametrize("jumps", [0, 1, 2])
def test_partial_patch_of_a_killed_tracer_is_completed_or_removed(
    folder: Path, clock_tracer: TracerClient, run, jumps: int
) -> None:
    node = run(compiled(folder, "shows"))
    with Target(node.pid) as target:
        target.write_blob(Line(5 * HOUR))
        for patch in patch_plan().patches[:jumps]:
            target.write(patch.at, patch.jumping)
    clock_tracer.set("a", node.inode, {"offset_ns": HOUR})
    assert_all_clocks(node.ask(), Line(HOUR))
    with Target(node.pid) as target:
        for patch in patch_plan().patches[jumps:]:
            target.write(patch.at, patch.original)
    assert clock_tracer.set("a", node.inode, None)["restored"]
    assert untouched(node.pid)


def test_closing_the_tracer_restores_all_clocks(folder: Path, run) -> None:
    nodes = [run(compiled(folder, "shows")) for _ in range(3)]
    clock_tracer = TracerClient()
    for i, node in enumerate(nodes):
        clock_tracer.set(f"n{i}", node.inode, {"offset_ns": HOUR})
    done = clock_tracer.close()
    assert done["restored"]
    assert sorted(done["pids"]) == sorted(n.pid for n in nodes)
    assert all(untouched(n.pid) for n in nodes)
    assert not clock_tracer.alive()
    assert clock_tracer.close()["restored"]


HOLDER = """
import os, sys
from faults.agent.clock.tracer_client import TracerClient
tracer = TracerClient()
print(tracer.set("a", int(sys.argv[1]), {"offset_ns": 3600 * 10**9})["pids"], tracer.pid, flush=True)
sys.stdin.read()
"""


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_tracer_restores_clocks_and_exits_when_its_parent_dies(folder: Path, run, number: int) -> None:
    node = run(compiled(folder, "shows"))
    import sys

    holder = subprocess.Popen(
        [sys.executable, "-c", HOLDER, str(node.inode)], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    )
    assert holder.stdout
    assert holder.stdin
    clock_tracer = int(holder.stdout.readline().split()[-1])
    assert_all_clocks(node.ask(), Line(HOUR))
    holder.send_signal(number)
    holder.wait()
    holder.stdin.close()
    holder.stdout.close()
    waited(iter(lambda: not os.path.exists(f"/proc/{clock_tracer}") or state(clock_tracer) == "Z", None))
    assert untouched(node.pid)
    assert_all_clocks(node.ask(), Line())


def test_idle_tracer_never_wakes_up(folder: Path, clock_tracer: TracerClient, run) -> None:
    node = run(compiled(folder, "shows"))
    clock_tracer.set("a", node.inode, {"offset_ns": HOUR})

    def switches() -> int:
        rows = Path(f"/proc/{clock_tracer.pid}/status").read_text().splitlines()
        return sum(int(r.split()[1]) for r in rows if "ctxt_switches" in r)

    time.sleep(0.1)
    before = switches()
    for _ in range(5):
        node.ask()
    time.sleep(0.5)
    assert switches() == before
