"""Running chaos harness attempts in parallel, each through to the check for leftovers."""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import queue
import random
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

from runner.records.journal import JournalError, Reader
from tests.chaos.failure_modes import INJURIES, Victim
from tests.chaos.networks import AFTER_S, GROUNDS, LEASE_S, TargetNetwork, marked
from tests.kernel_snapshot import Snapshot, difference, snapshot

ROOT = Path(__file__).resolve().parents[2]
COMMAND = [sys.executable, "-m", "runner.cli.main"]
END_WITHIN_S = 60.0
_count = itertools.count(1)


@dataclass
class Result:
    """One attempt: when it struck, how the runner exited, and the problems found afterwards."""

    ground: str
    injury: str
    seed: int
    number: int
    phase: str = ""
    code: int | None = None
    problems: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        return (
            f"--ground {self.ground} --injury {self.injury} --seed {self.seed} --first {self.number} "
            f"--count 1 (struck {self.phase}, exit {self.code})"
        )


def run_many(ground: str, injury: str, seed: int, numbers: Iterable[int], jobs: int = 4) -> list[Result]:
    """Run all attempts of one kind, and compare the host's state before and after them."""
    todo: queue.SimpleQueue[int] = queue.SimpleQueue()
    for number in numbers:
        todo.put(number)
    results: list[Result] = []
    before = snapshot()
    threads = [
        threading.Thread(target=_worker, args=(ground, injury, seed, todo, results))
        for _ in range(1 if INJURIES[injury].undisturbed else max(1, min(jobs, todo.qsize())))
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    results.sort(key=lambda r: r.number)
    if (left := _left_on_host(before)) and results:
        results[-1].problems.append(f"after all of them the host has: {left}")
    return results


def _left_on_host(before: Snapshot) -> list[str]:
    """Wait for the host's leftovers to disappear, and return the rest.

    Objects of live processes are ignored.
    """
    deadline = time.monotonic() + AFTER_S
    while True:
        left = [
            text
            for text in difference(before, snapshot())
            if " is new " in text
            and not any(Path(f"/proc/{pid}").exists() for pid in re.findall(r"seatrial\.(\d+)-", text))
        ]
        if not left or time.monotonic() > deadline:
            return left
        time.sleep(0.3)


def _worker(ground: str, injury: str, seed: int, todo: queue.SimpleQueue[int], results: list[Result]) -> None:
    folder = Path(tempfile.mkdtemp(prefix="chaos-"))
    try:
        with GROUNDS[ground](folder) as network:
            while True:
                try:
                    number = todo.get_nowait()
                except queue.Empty:
                    return
                result = Result(ground, injury, seed, number)
                try:
                    _try(network, result, folder / f"{number}")
                except Exception as error:
                    result.problems.append(f"the harness itself: {error!r}")
                results.append(result)
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def _try(network: TargetNetwork, result: Result, out: Path) -> None:
    injury = INJURIES[result.injury]
    rng = random.Random(f"{result.seed}/{result.ground}/{result.injury}/{result.number}")
    mark = f"chaos-{os.getpid()}-{next(_count)}-"
    out = out.with_name(mark + out.name)
    out.mkdir()
    before = network.take_snapshot()
    with _small_disk(out, rng) if injury.small_disk else contextlib.nullcontext():
        scenario = network.with_long_faults() if injury.undisturbed else network.scenario
        arguments = ["run", str(scenario), "--out", str(out)]
        if not injury.undisturbed:
            arguments += ["--lease", f"{LEASE_S[network.kind]:g}s"]
        environment = {**os.environ, "SEATRIAL_CHAOS": mark, "NO_COLOR": "1"}
        with open(out.with_suffix(".said"), "w+") as log:
            process = subprocess.Popen(
                [*COMMAND, *arguments], cwd=ROOT, env=environment, text=True, stdin=subprocess.DEVNULL,
                stdout=log, stderr=subprocess.STDOUT,
            )  # fmt: skip
            victim = Victim(network.kind, process, mark, out, rng)
            victim.struck = lambda: setattr(result, "phase", victim.phase())
            allowed = injury.strike(victim)
            result.phase = result.phase or "from the start"
            try:
                result.code = process.wait(END_WITHIN_S)
            except subprocess.TimeoutExpired:
                result.problems.append(f"the runner did not end within {END_WITHIN_S:g} s")
                process.kill()
                process.wait()
            log.seek(0)
            text = log.read()
        if result.code is not None and result.code not in allowed:
            result.problems.append(f"exit code {result.code}; output: {text[-600:]!r}")
        if "Traceback" in text:
            result.problems.append(f"a traceback: {text[-1500:]!r}")
        if injury.heals:
            _heal(result)
        _check_cleanup(network, result, before, mark)
        _read_journal(out, result)


def _heal(result: Result) -> None:
    done = subprocess.run(
        [*COMMAND, "heal", "--json"], cwd=ROOT, capture_output=True, text=True, timeout=90, check=False
    )
    output = done.stdout + done.stderr
    with contextlib.suppress(ValueError):
        report = json.loads(done.stdout)
        folders = {k: v for k, v in report.get("folders", {}).items() if v.get("left")}
        output = json.dumps({**report, "folders": folders})
    if done.returncode or "Traceback" in done.stderr:
        result.problems.append(f"heal ended with {done.returncode}: {output[-1500:]}")


def _check_cleanup(network: TargetNetwork, result: Result, before: object, mark: str) -> None:
    deadline = time.monotonic() + LEASE_S[network.kind] + AFTER_S
    while (left := marked(mark)) and time.monotonic() < deadline:
        time.sleep(0.1)
    if left:
        result.problems.append(f"processes of ours are left: {left}")
        for pid in left:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, 9)
    result.problems += network.changed(before, max(0.5, deadline - time.monotonic()))  # type: ignore[arg-type]


def _read_journal(out: Path, result: Result) -> None:
    for journal in out.glob("*/journal.jsonl"):
        whole = journal.read_bytes().count(b"\n")
        if not whole:
            continue  # it was killed before the first line
        try:
            read = sum(1 for _ in Reader(journal).events())
        except JournalError as error:
            result.problems.append(f"the journal cannot be read: {error}")
        else:
            if read < whole:
                result.problems.append(f"{whole} whole lines in the journal, {read} read")


@contextlib.contextmanager
def _small_disk(folder: Path, rng: random.Random):
    size = rng.choice([16, 48, 96, 160, 256])
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}k", "chaos", str(folder)], check=True)
    try:
        yield
    finally:
        deadline = time.monotonic() + 10
        while subprocess.run(["umount", str(folder)], capture_output=True, check=False).returncode:
            if time.monotonic() > deadline:
                subprocess.run(["umount", "-l", str(folder)], check=False)
                break
            time.sleep(0.2)
