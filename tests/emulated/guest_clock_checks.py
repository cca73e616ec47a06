"""Checks of the clock tracer against real processes, run inside the emulated aarch64 machine.

They mirror tests/agent/clock. Each check starts and stops its own processes, and prints one line of
observations for pytest to assert on.
"""

from __future__ import annotations

import ctypes
import json
import mmap
import os
import random
import signal
import struct
import subprocess
import sys
import time
import traceback
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

HERE = Path(__file__).parent
sys.path.insert(0, str(HERE))

from faults.agent.clock import ptrace_stops, traced_node, vdso  # noqa: E402
from faults.agent.clock.aarch64.blob import CODE, SYMBOLS  # noqa: E402
from faults.agent.clock.aarch64.relocate import branch  # noqa: E402
from faults.agent.clock.errors import ProcessGone  # noqa: E402
from faults.agent.clock.skew_parameters import SECOND, Line  # noqa: E402
from faults.agent.clock.tracer_client import TracerClient  # noqa: E402
from faults.agent.clock.undo import undo  # noqa: E402
from faults.agent.clock.vdso_patch import (  # noqa: E402
    Target,
    available,
    patch_plan,
)

MARK = "@result "
HOUR = 3600 * SECOND
FREEZE = -(1 << 32)
NEW_NETWORK = 0x40000000
PYTHON = sys.executable
libc = ctypes.CDLL(None)
traced_node.STOP_TIMEOUT_S = ptrace_stops.STOP_TIMEOUT_S = (
    30.0  # an emulated CPU is many times slower, and shared
)


class Node:
    """A running program in a network namespace of its own."""

    def __init__(self, *argv: str) -> None:
        self.process = subprocess.Popen(
            argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, preexec_fn=lambda: libc.unshare(NEW_NETWORK)
        )
        self.pid = self.process.pid
        self.inode = os.stat(f"/proc/{self.pid}/ns/net").st_ino

    def send_input(self, text: str) -> None:
        """Write to its input."""
        assert self.process.stdin
        self.process.stdin.write(text.encode())
        self.process.stdin.flush()

    def line(self) -> str:
        """A line of its output."""
        assert self.process.stdout
        return self.process.stdout.readline().decode().strip()

    def ask(self, text: str = "t") -> list[int]:
        """Send a command and return the numbers in the response."""
        self.send_input(text)
        return [int(field) for field in self.line().split()]

    def finish(self) -> list[int]:
        """Close the input and return the numbers in the last line; empty if the program failed."""
        assert self.process.stdin
        assert self.process.stdout
        self.process.stdin.close()
        rest = self.process.stdout.read().decode()
        return [] if self.process.wait(20) else [int(w) for w in rest.strip().splitlines()[-1].split()]


@contextmanager
def node(*argv: str) -> Iterator[Node]:
    """A node that ends with the block."""
    process = Node(*argv)
    try:
        yield process
    finally:
        with suppress(ProcessLookupError):
            process.process.kill()
        process.process.wait()


@contextmanager
def running_tracer() -> Iterator[TracerClient]:
    """Run a clock tracer for the duration of the block."""
    tracer = TracerClient()
    try:
        yield tracer
    finally:
        tracer.close()


def program(name: str, *rest: str) -> tuple[str, ...]:
    """Return the command line of a program that is shipped with this script."""
    return (str(HERE / name), *rest)


def untouched(pid: int) -> bool:
    """Return whether a process has exited, or is untraced and has the kernel's unmodified vDSO."""
    try:
        with Target(pid) as target:
            same = target.untouched()
        return same and "TracerPid:\t0" in Path(f"/proc/{pid}/status").read_text()
    except (ProcessGone, FileNotFoundError, ProcessLookupError):
        return True


def wait_for(what: Callable[[], bool], seconds: float = 10.0) -> bool:
    """Whether it comes true."""
    limit = time.monotonic() + seconds
    while not what():
        if time.monotonic() > limit:
            return False
        time.sleep(0.005)
    return True


def stopped(pid: int) -> bool:
    """Whether it is stopped by a signal."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] in "Tt"


# -- checks


def machine() -> dict[str, Any]:
    """Describe this machine and its patched functions."""
    with open("/proc/cpuinfo") as rows:
        features = next(row for row in rows if row.startswith("Features")).split()
    recipe_ = patch_plan()
    return {
        "available": available(),
        "kernel": os.uname().release,
        "pac": "paca" in features,
        "cave": recipe_.blob_offset,
        "size": len(recipe_.image),
        "patches": [(p.at, p.original.hex(), p.jumping.hex()) for p in recipe_.patches],
        "functions": vdso.parse(recipe_.image).functions,
    }


def formula() -> dict[str, Any]:
    """Compare the blob, run in this process over a fixed time source, with the Python formula."""
    memory = mmap.mmap(-1, mmap.PAGESIZE, prot=mmap.PROT_READ | mmap.PROT_WRITE | mmap.PROT_EXEC)
    base = ctypes.addressof(ctypes.c_char.from_buffer(memory))
    memory[: len(CODE)] = CODE
    original, body, fixed = SYMBOLS["original_clock_gettime"], 2048, 2048 + 64
    memory[original : original + 4] = branch(original, body)
    # adr x9, fixed; ldp x10, x11, [x9]; stp x10, x11, [x1]; mov w0, 0; ret
    words = (0x10000209, 0xA9402D2A, 0xA9002C2A, 0x52800000, 0xD65F03C0)
    memory[body : body + 20] = struct.pack("<5I", *words)
    numbered = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_int, ctypes.c_void_p)
    pointed = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_void_p)
    clock, day = numbered(base + SYMBOLS["stub_clock_gettime"]), pointed(base + SYMBOLS["stub_gettimeofday"])
    out = (ctypes.c_int64 * 2)()
    rng, year = random.Random(11), 365 * 86400 * SECOND
    wrong: list[Any] = []
    for i in range(2500):
        now = 56 * year + rng.randint(-year, year)
        line = Line(
            offset_ns=rng.choice((0, -1, rng.randint(-year, year))),
            rate_q32=rng.choice((0, FREEZE, rng.randint(FREEZE, -FREEZE))),
            ref_ns=rng.choice((now, now + 1, 56 * year + rng.randint(-year, year))),
            strobe_half_ns=rng.choice((0, rng.randint(1, 10 * SECOND))),
            strobe_ns=rng.choice((SECOND, rng.randint(-year, year))),
        )
        slot, tai = i % 4, 37 * SECOND
        ring = SYMBOLS["ring"] + 64 * slot
        memory[ring : ring + 64] = line.pack(tai)
        memory[SYMBOLS["index"]] = slot
        want = line.fake(now)
        for which, true, fake in (
            (0, now, want),
            (5, now, want),
            (11, now + tai, want + tai),
            (1, now, now),
            (-6, now, now),
            (12, now, now),
        ):
            memory[fixed : fixed + 16] = struct.pack("<qq", *divmod(true, SECOND))
            if clock(which, ctypes.addressof(out)) or out[0] * SECOND + out[1] != fake:
                wrong.append((which, line.describe(), true, out[0], out[1], fake))
        memory[fixed : fixed + 16] = struct.pack("<qq", *divmod(now, SECOND))
        if day(ctypes.addressof(out), None) or tuple(out) != (want // SECOND, want % SECOND // 1000):
            wrong.append(("gettimeofday", line.describe(), now, out[0], out[1], want))
    return {"wrong": wrong[:3]}


def lines() -> dict[str, Any]:
    """Every kind of line, in a program with its libraries and in one without."""
    now = time.time_ns()
    cases = {
        "ahead": Line(offset_ns=HOUR),
        "behind": Line(offset_ns=-7 * SECOND - 3),
        "drift": Line(rate_q32=round(0.25 * 2**32), ref_ns=now),
        "freeze": Line(rate_q32=FREEZE, ref_ns=now, offset_ns=-SECOND),
        "strobe": Line(strobe_half_ns=SECOND * 1000, strobe_ns=HOUR, ref_ns=now - SECOND * 1500),
    }
    found: dict[str, Any] = {}
    with running_tracer() as k:
        for name, line in cases.items():
            for which in ("shows", "shows-static"):
                with node(*program(which)) as n:
                    before = n.ask()
                    done = k.set("a", n.inode, line.describe())
                    skewed = [n.ask() for _ in range(3)]
                    healed = k.set("a", n.inode, None)
                    clean = untouched(n.pid)
                    found[f"{name} {which}"] = {
                        "line": line.describe(),
                        "pid": n.pid,
                        "before": before,
                        "set": done,
                        "bent": skewed,
                        "healed": healed,
                        "untouched": clean,
                        "after": n.ask(),
                    }
    return found


def updates() -> dict[str, Any]:
    """Eleven lines, one after the other: the ring goes round."""
    with running_tracer() as k, node(*program("shows")) as n:
        seen = []
        for i in range(11):
            k.set("a", n.inode, {"offset_ns": i * HOUR})
            seen.append(n.ask())
        return {"seen": seen}


def python() -> dict[str, Any]:
    """An interpreter."""
    code = "import sys,time\nfor l in sys.stdin: print(time.time_ns(), flush=True)"
    with running_tracer() as k, node(PYTHON, "-ESsBc", code) as n:
        differences = [n.ask("\n")[0] - time.time_ns()]
        problems = k.set("a", n.inode, {"offset_ns": HOUR})["problems"]
        differences.append(n.ask("\n")[0] - time.time_ns())
        restored = k.set("a", n.inode, None)["restored"]
        differences.append(n.ask("\n")[0] - time.time_ns())
        return {"off": differences, "problems": problems, "restored": restored, "untouched": untouched(n.pid)}


def following() -> dict[str, Any]:
    """Forks and execs come under the line, and updates reach them."""
    with running_tracer() as k, node(*program("shows")) as n:
        seen: list[tuple[int, list[int]]] = []
        k.set("a", n.inode, {"offset_ns": HOUR})
        seen.append((HOUR, n.ask("f")))
        n.send_input("e")
        seen.append((HOUR, n.ask()))
        k.set("a", n.inode, {"offset_ns": 2 * HOUR})
        seen += [(2 * HOUR, n.ask()), (2 * HOUR, n.ask("f"))]
        n.send_input("e")
        seen.append((2 * HOUR, n.ask("f")))
        restored = k.set("a", n.inode, None)["restored"]
        seen.append((0, n.ask("f")))
        n.send_input("e")
        seen.append((0, n.ask()))
        return {"seen": seen, "restored": restored}


def adopting() -> dict[str, Any]:
    """A process that waits before its exec wakes up in the other time."""
    gate, out = os.pipe(), os.pipe()
    pid = os.fork()
    if pid == 0:
        os.close(gate[1])
        os.read(gate[0], 1)
        os.dup2(out[1], 1)
        shows = program("shows")[0]
        os.execv("/bin/busybox", ["sh", "-c", f"echo t | {shows}; echo t | {shows}"])
    os.close(gate[0])
    os.close(out[1])
    with running_tracer() as k:
        done = k.adopt("a", pid, {"offset_ns": -HOUR})
        os.close(gate[1])
        with os.fdopen(out[0]) as text:
            seen = [[int(w) for w in text.readline().split()] for _ in range(2)]
        ended = os.waitpid(pid, 0)[1]
    return {"pids": done["pids"] == [pid], "problems": done["problems"], "seen": seen, "ended": ended}


DAEMON = """
import os, sys, time
for i in range(2):
    if os.fork() == 0:
        os.setsid()
        if os.fork() == 0:
            time.sleep(600)
        os._exit(0)
    os.wait()
print("ready", flush=True)
sys.stdin.read()
"""


def children() -> dict[str, Any]:
    """Check that double-forked processes are found and restored."""
    with running_tracer() as k, node(PYTHON, "-ESsBc", DAEMON) as n:
        n.line()
        done = k.set("a", n.inode, {"offset_ns": HOUR})
        pids = done["pids"]
        try:
            rows = k.measure("a")
            healed = k.set("a", n.inode, None)
            return {
                "set": done,
                "rows": rows,
                "healed": healed,
                "untouched": [untouched(p) for p in pids],
            }
        finally:
            for pid in pids:
                os.kill(pid, signal.SIGKILL)


def hammering() -> dict[str, Any]:
    """Threads that only read the clock, left alone and pelted with signals, while lines come and go."""
    found: dict[str, Any] = {}
    for name, signals in (("quiet", "0"), ("pelted", "1")):
        with running_tracer() as k, node(*program("hammer", "2", signals, "50000")) as n:
            n.line()
            start = time.monotonic()
            problems: list[str] = []
            clean = []
            for _ in range(6):
                problems += k.set("a", n.inode, {"offset_ns": HOUR})["problems"]
                for offset in (0, HOUR):
                    problems += k.set("a", n.inode, {"offset_ns": offset})["problems"]
                problems += k.set("a", n.inode, None)["problems"]
                clean.append(untouched(n.pid))
            took = time.monotonic() - start
            found[name] = {"problems": problems, "untouched": clean, "said": n.finish(), "within_s": took}
    return found


def sleeping() -> dict[str, Any]:
    """Threads in calls that a stop would interrupt."""
    with running_tracer() as k, node(*program("sleepers")) as n:
        n.line()
        problems = []
        for _ in range(30):
            problems += k.set("a", n.inode, {"offset_ns": HOUR})["problems"]
            problems += k.set("a", n.inode, None)["problems"]
        return {"problems": problems, "said": n.finish()}


def stopping() -> dict[str, Any]:
    """Check that a stopped process is restored in place, with most of its threads inside the blob."""
    with running_tracer() as k, node(*program("hammer", "2", "0", "50000")) as n:
        n.line()
        problems, clean, still = [], [], []
        for _ in range(5):
            problems += k.set("a", n.inode, {"offset_ns": HOUR})["problems"]
            os.kill(n.pid, signal.SIGSTOP)
            time.sleep(0.01)
            problems += k.set("a", n.inode, None)["problems"]
            clean.append(untouched(n.pid))
            still.append(wait_for(lambda: stopped(n.pid)))
            problems += k.set("a", n.inode, {"offset_ns": HOUR})["problems"]
            os.kill(n.pid, signal.SIGCONT)
            time.sleep(0.01)
        problems += k.set("a", n.inode, None)["problems"]
        return {"problems": problems, "untouched": clean, "stopped": still, "said": n.finish()}


def killed() -> dict[str, Any]:
    """Kill a tracer.

    Targets keep their skew; a new tracer measures and restores it, as does an undo record.
    """
    found: dict[str, Any] = {}
    with node(*program("shows")) as n:
        first = TracerClient()
        first.set("a", n.inode, {"offset_ns": HOUR})
        first.kill()
        found["dead"] = wait_for(lambda: not first.alive())
        found["says"] = first.close()["restored"]
        found["bent"] = n.ask()
        with running_tracer() as second:
            found["measured"] = second.measure("a", n.inode)
            second.set("a", n.inode, {"offset_ns": 2 * HOUR})
            found["updated"] = n.ask("f")
            found["restored"] = second.set("a", n.inode, None)["restored"]
        found["untouched"] = untouched(n.pid)
        third = TracerClient()
        third.set("a", n.inode, {"offset_ns": HOUR})
        third.kill()
        wait_for(lambda: not third.alive())
        third.close()
        record = {"node": "a", "inode": n.inode, "tracer": third.pid}
        found["undone"] = [undo(record), undo(record)]
        found["undone_untouched"] = untouched(n.pid)
        found["after"] = n.ask()
    return found


ABANDON = f"""
import sys
sys.path.insert(0, {str(HERE)!r})
from faults.agent.clock.tracer_client import TracerClient
tracer = TracerClient()
print(tracer.pid, flush=True)
while True:
    tracer.set("a", int(sys.argv[1]), {{"offset_ns": 3600 * 10**9}})
    tracer.set("a", int(sys.argv[1]), None)
"""


def abandoned() -> dict[str, Any]:
    """Kill clock tracers mid-operation, while threads read the clock in a loop and signals arrive."""
    rng = random.Random(7)
    with running_tracer() as k, node(*program("hammer", "2", "1", "50000")) as n:
        n.line()
        problems, clean = [], []
        for _ in range(3):
            holder = subprocess.Popen(
                [PYTHON, "-ESsBc", ABANDON, str(n.inode)], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
            )
            assert holder.stdout
            victim = int(holder.stdout.readline())
            time.sleep(0.3 + rng.random() / 5)
            os.kill(victim, signal.SIGKILL)
            holder.wait()
            problems += k.set("a", n.inode, {"offset_ns": HOUR})["problems"]
            problems += k.set("a", n.inode, None)["problems"]
            clean.append(untouched(n.pid))
        return {"problems": problems, "untouched": clean, "said": n.finish()}


def half_done() -> dict[str, Any]:
    """Check that a partial patch is completed or removed."""
    found: dict[str, Any] = {}
    with running_tracer() as k:
        for jumps in (0, 1):
            with node(*program("shows")) as n:
                with Target(n.pid) as target:
                    target.write_blob(Line(5 * HOUR))
                    for patch in patch_plan().patches[:jumps]:
                        target.write(patch.at, patch.jumping)
                k.set("a", n.inode, {"offset_ns": HOUR})
                skewed = n.ask()
                with Target(n.pid) as target:
                    for patch in patch_plan().patches[jumps:]:
                        target.write(patch.at, patch.original)
                restored = k.set("a", n.inode, None)["restored"]
                found[str(jumps)] = {"bent": skewed, "restored": restored, "untouched": untouched(n.pid)}
    return found


def refusing() -> dict[str, Any]:
    """Check that unsupported cases are reported: raw system calls, foreign patches and debuggers."""
    found: dict[str, Any] = {}
    with running_tracer() as k:
        with node(*program("rawly")) as n:
            found["raw"] = k.set("a", n.inode, {"offset_ns": HOUR})["problems"]
            found["raw_row"] = k.measure("a")
        with node(*program("shows")) as n, Target(n.pid) as target:
            offset = patch_plan().patches[0].at
            target.write(offset, b"\xcc")
            found["foreign"] = k.set("b", n.inode, {"offset_ns": HOUR})["problems"]
            k.set("b", n.inode, None)
            found["left_alone"] = target.read(offset, 1) == b"\xcc" and not target.patched()
        with node(*program("shows")) as n:
            tracer = ptrace_stops.Tracer()
            tracer.call(lambda: ptrace_stops.seize(n.pid))
            found["debugged"] = k.set("c", n.inode, {"offset_ns": HOUR})["problems"]
            tracer.end()
            found["let_go"] = k.set("c", n.inode, {"offset_ns": HOUR})["problems"]
            found["bent"] = n.ask()
    return found


def two_nodes() -> dict[str, Any]:
    """Check that two nodes have independent clocks, and that closing the tracer restores both."""
    with node(*program("shows")) as a, node(*program("shows")) as b:
        k = TracerClient()
        k.set("a", a.inode, {"offset_ns": HOUR})
        k.set("b", b.inode, {"offset_ns": -HOUR})
        both = [a.ask(), b.ask()]
        done = k.close()
        both_after = [a.ask(), b.ask()]
        clean = [untouched(a.pid), untouched(b.pid)]
        return {"both": both, "after": both_after, "restored": done["restored"], "untouched": clean}


CHECKS: Sequence[Callable[[], dict[str, Any]]] = (
    machine, formula, lines, updates, python, following, adopting, children, two_nodes, hammering, sleeping,
    stopping, killed, abandoned, half_done, refusing,
)  # fmt: skip


def main() -> None:
    """Run all checks. An exception is recorded as a result."""
    only = os.environ.get("SEATRIAL_CHECKS", "").split(",")
    for check in [c for c in CHECKS if only == [""] or c.__name__ in only]:
        start = time.monotonic()
        try:
            result: dict[str, Any] = check()
        except BaseException:
            result = {"error": traceback.format_exc()}
        result["took_s"] = round(time.monotonic() - start, 2)
        print(MARK + check.__name__, json.dumps(result), flush=True)


if __name__ == "__main__":
    main()
