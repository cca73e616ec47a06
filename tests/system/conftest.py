"""Fixtures for end-to-end trials: the CLI runs as a subprocess and is observed externally."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

import pytest

from runner.networks.program_lookup import path as program_path
from tests.builders import brief_cli
from tests.builders.etcd_image import load_into
from tests.dockerd import engine

ROOT = Path(__file__).resolve().parents[2]
SCENARIOS = ROOT / "scenarios" / "devnet"
COMMAND = brief_cli.COMMAND
SEED = int(os.environ.get("SEATRIAL_TEST_SEED", "1"))
"""The seed of a test's first shipped scenario. It fixes the victims, which can decide the verdict."""


@dataclass
class CommandResult:
    """A command that is over."""

    code: int
    out: str
    err: str

    @property
    def verdict(self) -> dict:
        """Return the output of ``--json``."""
        return json.loads(self.out)

    def __str__(self) -> str:
        return f"exit {self.code}\n{self.out}\n{self.err}"


def causes(ended: CommandResult) -> list[dict]:
    """Return the typed causes of all violated checks."""
    violated = (one for one in ended.verdict["expectations"] if one["verdict"] == "violated")
    return [cause for one in violated for cause in one.get("causes", ())]


class Trial:
    """A running trial: its run directory and its journal so far."""

    def __init__(self, process: subprocess.Popen[str], out: Path) -> None:
        self.process, self._out = process, out
        self.known_agent = 0
        """The agent's pid as last reported by ``status``."""

    @property
    def directory(self) -> Path:
        """The run directory, waited for."""
        found = wait_for(lambda: list(self._out.glob("*/journal.jsonl")), 90, "a run directory")
        return found[0].parent

    def events(self, name: str | None = None) -> list[dict]:
        """The journal so far."""
        lines = (self.directory / "journal.jsonl").read_text().splitlines()
        events = []
        for line in lines:
            try:
                events.append(json.loads(line))
            except ValueError:
                break
        return [e for e in events if name is None or e["event"] == name]

    def wait_event(self, name: str, within_s: float = 40, **fields: object) -> dict:
        """The first such event."""

        def matching() -> list[dict]:
            return [e for e in self.events(name) if all(e.get(k) == v for k, v in fields.items())]

        return wait_for(matching, within_s, f"{name} {fields}")[0]

    def status(self) -> dict:
        """Query the control socket for the agent, the nodes and their processes."""
        from runner.engine.control.client import request

        status = dict(request(self.directory, {"do": "status"}))
        self.known_agent = status["agent"]
        return status

    def judge(self) -> CommandResult:
        """Run ``seatrial judge`` on this run."""
        return seatrial("judge", str(self.directory), "--json")

    def host_pids(self) -> list[int]:
        """Every process under the agent, as this host numbers them."""
        return descendants(self.status()["agent"])

    def pids_of(self, *nodes: str) -> list[int]:
        """The processes of nodes, as this host numbers them."""
        status = self.status()
        host = {inner_pid(pid): pid for pid in descendants(status["agent"])}
        return [host[p] for n in nodes for p in status["nodes"][n]["pids"] if p in host]

    def at(self, moment_s: float) -> None:
        """Wait until the timeline reaches this time."""
        pause(moment_s - self.timeline_s())

    def timeline_s(self) -> float:
        zero = self.wait_event("steady")
        began = datetime.fromisoformat(zero["wall"]).timestamp() - zero["t"]
        return time.clock_gettime(time.CLOCK_REALTIME) - began - zero["zero"]

    def in_switch(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Run a program of this host inside the network namespace where the cuts are."""
        where = ["nsenter", "-t", str(self.status()["agent"]), "-n"]
        return subprocess.run([*where, *words], text=True, capture_output=True, check=False)

    def end(self, within_s: float = 240) -> CommandResult:
        """Wait for the end."""
        out, err = self.process.communicate(timeout=within_s)
        return CommandResult(self.process.returncode, out, err)


def descendants(pid: int) -> list[int]:
    """The process and all below it."""
    out, queue = [], [pid]
    while queue:
        one = queue.pop()
        try:
            children = Path(f"/proc/{one}/task/{one}/children").read_text().split()
        except OSError:
            continue
        out.append(one)
        queue += map(int, children)
    return out


def inner_pid(pid: int) -> int:
    """A process's number in its own pid namespace; 0 where it is gone."""
    try:
        lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    except OSError:
        return 0
    return int(next(line for line in lines if line.startswith("NSpid:")).split()[-1])


def pause(seconds: float) -> None:
    """Let time pass."""
    time.sleep(max(0.0, seconds))


def started_at(pid: int) -> int | None:
    """Return a process's start time in ticks since boot; None if it has exited."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    except OSError:
        return None
    return None if fields[0] in "ZX" else int(fields[19])


class Footprint:
    """The resources of a live trial on this host: processes, namespaces, mounts and rules."""

    def __init__(self, trial: Trial) -> None:
        pids = [trial.process.pid, *descendants(trial.process.pid)]
        self.processes = {p: s for p in pids if (s := started_at(p)) is not None}
        host = {kind: os.readlink(f"/proc/self/ns/{kind}") for kind in ("net", "mnt", "pid")}
        found = {(k, namespace(p, k)) for p in self.processes for k in host}
        self.namespaces = {(k, name) for k, name in found if name not in (host[k], "")}
        self.host = host_state()
        # Namespace numbers are reused, so a process that acquires one later belongs to another test.
        self.holders = namespace_holders({name for _, name in self.namespaces})

    def left(self) -> list[str]:
        """Describe the resources that still exist."""
        out = [f"process {p}" for p, s in self.processes.items() if started_at(p) == s]
        holders = namespace_holders({name for _, name in self.namespaces}) & self.holders
        out += [f"{name} held by {pid}" for name, pid, _ in sorted(holders)]
        if host_state() != self.host:
            out.append("mounts, rules or links of the host changed")
        return out

    def assert_gone(self, within_s: float) -> None:
        """Nothing of it may be there after so long."""
        assert len(self.namespaces) > 3, "the footprint was taken of nothing"
        deadline = time.monotonic() + within_s
        while (left := self.left()) and time.monotonic() < deadline:
            time.sleep(0.1)
        assert left == []


def namespace_holders(names: set[str]) -> set[tuple[str, int, int]]:
    """Return (namespace, pid, start time) for each process that is in one of the namespaces or has it open."""
    holders = set()
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        if (start_time := started_at(pid)) is not None:
            held = {namespace(pid, kind) for kind in ("net", "mnt", "pid")} | descriptors(pid)
            holders |= {(name, pid, start_time) for name in held & names}
    return holders


def namespace(pid: int, kind: str) -> str:
    """Return a process's namespace; empty if it cannot be read."""
    try:
        return os.readlink(f"/proc/{pid}/ns/{kind}")
    except OSError:
        return ""


def descriptors(pid: int) -> set[str]:
    """Return the targets of a process's file descriptors."""
    found = set()
    with suppress(OSError):
        for fd in os.listdir(f"/proc/{pid}/fd"):
            with suppress(OSError):
                found.add(os.readlink(f"/proc/{pid}/fd/{fd}"))
    return found


OTHERS = ("/run/netns", "/tmp/")
"""Where tests beside this one mount: networks made by hand, small disks."""
CLUSTERS = "seatrial-k8s-"
"""How the links to their Kubernetes clusters are named."""


def host_state() -> tuple[str, ...]:
    """Return the host's mounts, rules and links, except those that concurrent tests manage."""
    mounts = [line.split()[4] for line in Path("/proc/self/mountinfo").read_text().splitlines()]
    commands: list[list[str]] = [["nft", "list", "ruleset"], ["ip", "-o", "-br", "link"]]
    result = [
        subprocess.run(words, text=True, capture_output=True, check=False).stdout
        for words in commands
        if shutil.which(words[0])
    ]
    result = ["\n".join(line for line in text.splitlines() if CLUSTERS not in line) for text in result]
    return (*result, "\n".join(sorted(m for m in mounts if not m.startswith(OTHERS))))


def wait_for(condition: Callable[[], list], within_s: float, what: str) -> list:
    """Poll until the condition returns a non-empty list."""
    deadline = time.monotonic() + within_s
    while time.monotonic() < deadline:
        found = condition()
        if found:
            return found
        time.sleep(0.05)
    raise AssertionError(f"waited {within_s} s in vain for {what}")


def _is_shipped_without_seed(path: Path) -> bool:
    return path.is_relative_to(ROOT / "scenarios") and path.is_file() and "\nseed:" not in path.read_text()


@pytest.fixture
def trial(tmp_path: Path) -> Iterator[Callable[..., Trial]]:
    """Start ``seatrial run`` (or another command) in the background."""
    started: list[subprocess.Popen[str]] = []

    def start(scenario: Path | str, *more: str, command: str = "run", own_group: bool = False) -> Trial:
        out = tmp_path / f"runs{len(started)}"
        words = [*COMMAND, command, str(scenario), "--out", str(out), *more]
        if command == "run" and "--seed" not in more and _is_shipped_without_seed(ROOT / scenario):
            words += ["--seed", str(SEED + len(started))]
        process = subprocess.Popen(
            words,
            cwd=ROOT,
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            stdin=subprocess.DEVNULL,
            process_group=0 if own_group else None,
            start_new_session=not own_group,  # Linux divides the CPU among sessions, and each node has one
        )
        started.append(process)
        return Trial(process, out)

    yield start
    for process in started:
        if process.poll() is None:
            process.send_signal(signal.SIGTERM)
            try:
                process.wait(15)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()


@pytest.fixture
def scenario(tmp_path: Path) -> Callable[..., Path]:
    """Write a scenario of a few devnet nodes (or another network) with this timeline and these
    expectations.
    """

    def write(
        rest: str, *, name: str = "short", network: str = "{count: 4, use: devnet, layer: 500ms}"
    ) -> Path:
        path = tmp_path / f"{name}.yaml"
        head = f"seatrial: 1\nname: {name}\nseed: 5\nnetwork:\n  driver: local\n  nodes: {network}\n"
        path.write_text(head + rest)
        return path

    return write


@pytest.fixture
def docker(tmp_path, monkeypatch):
    """The client of the private Docker engine, which trials use too. Kept deployments are removed afterwards."""
    monkeypatch.setenv("PATH", program_path())
    own = engine()
    load_into(own)
    monkeypatch.setenv("DOCKER_HOST", own.host)
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path / "state"))
    yield own.docker
    if list(tmp_path.glob("state/*.deployment")):
        seatrial("heal", str(tmp_path), within_s=400)


@pytest.fixture
def run(trial: Callable[..., Trial]) -> Callable[..., CommandResult]:
    """Run a scenario to its end with ``--json``."""
    return lambda scenario, *more: trial(scenario, "--json", *more).end()


def seatrial(*words: str, within_s: float = 60) -> CommandResult:
    """Any other command, to its end."""
    done = subprocess.run(
        [*COMMAND, *words],
        cwd=ROOT,
        text=True,
        capture_output=True,
        timeout=within_s,
        env={**os.environ, "NO_COLOR": "1"},
    )
    return CommandResult(done.returncode, done.stdout, done.stderr)
