"""Faults are undone when the daemon, watchdog, clock tracer or proxy is killed at any time."""

from __future__ import annotations

import contextlib
import json
import os
import random
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from faults.agent.host import heal as heal_module
from faults.agent.host.state_folder import EVENTS, StateFolder
from faults.agent.processes.pause_records import undo as undo_stopped
from faults.agent.server.undo_handlers import undo_all
from faults.agent.undo import UndoLog, read_open, start_ticks
from tests.agent.daemon_fixtures import RUN, Client, Host, kill, wait_for
from tests.builders.agent_client import AGENT
from tests.builders.clock_lab import compiled, end, needs_clock, start, untouched

pytestmark = [pytest.mark.root, needs_clock]

KILLS = int(os.environ.get("SEATRIAL_KILLS", "50"))
SEED = int(os.environ.get("SEATRIAL_SEED", "1"))
HOUR = 3_600_000_000_000


class Victims:
    """Three external programs: one with glibc, one static with musl, and one with a child process."""

    def __init__(self, folder: Path) -> None:
        child = "import os, time; os.fork(); time.sleep(1000)"
        self.nodes = {
            "a": start([compiled(folder, "shows")]),
            "b": start([compiled(folder, "shows", "-static", compiler="musl-gcc")]),
            "c": start(["/usr/bin/python3", "-I", "-S", "-c", child]),
        }
        self.began = {n: start_ticks(v.pid) for n, v in self.nodes.items()}
        self.files = {n: folder / f"{n}.pid" for n in self.nodes}
        for name, file in self.files.items():
            file.write_text(str(self.nodes[name].pid))

    def attach(self, client: Client) -> None:
        """Attach the agent to the programs."""
        rows = [
            {
                "name": name,
                "find": {"pidfile": str(file)},
                "ports": {},
                "addresses": [f"192.0.2.{i}"],
                "run": [],
                "env": {},
            }
            for i, (name, file) in enumerate(self.files.items(), 1)
        ]
        client.ask("attach", nodes=rows)

    def pids(self) -> list[int]:
        """Return all PIDs, including the child's."""
        found = []
        for name in filter(str.isdecimal, os.listdir("/proc")):
            try:
                inode = os.stat(f"/proc/{name}/ns/net").st_ino
            except OSError:
                continue
            if inode in {n.inode for n in self.nodes.values()}:
                found.append(int(name))
        return found

    def tables(self, of: str = "abc") -> str:
        """Return the nftables rules of the nodes' namespaces.

        A command run inside a paused node is paused too.
        """
        return "".join(
            subprocess.run(
                ["nsenter", f"--net=/proc/{n.pid}/ns/net", "nft", "list", "ruleset"],
                capture_output=True,
                text=True,
            ).stdout
            for n in map(self.nodes.__getitem__, of)
        )

    def spoilt(self) -> list[str]:
        """Return the differences from the state before the agent attached."""
        found = [f"{n} was killed" for n, v in self.nodes.items() if start_ticks(v.pid) != self.began[n]]
        found += [f"{p} is stopped" for p in self.pids() if state(p) in "Tt"]
        found += [f"{p} has another vDSO, or is traced" for p in self.pids() if not untouched(p)]
        return found

    def close(self) -> None:
        """End them."""
        pids = self.pids()
        for node in self.nodes.values():
            end(node)
        kill(*pids)


def state(pid: int) -> str:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0]
    except OSError:
        return "X"


@pytest.fixture(scope="module")
def victims(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Victims]:
    instance = Victims(tmp_path_factory.mktemp("victims"))
    assert wait_for(lambda: len(instance.pids()) == 4)
    yield instance
    instance.close()


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Host]:
    with Host(tmp_path / "state") as instance:
        yield instance


def bad() -> dict[str, Any]:
    """Apply a pause, a clock skew and a partition."""
    clock = {"offset_s": 3600.0, "drifts": [], "strobes": [], "frozen_since": None}
    return {
        "status": {"c": {"is": "paused", "signal": "kill", "wipe": False}},
        "clocks": {"a": clock, "b": clock},
        "cuts": {"blocks": [["a"], ["b"], ["c"]], "cut": [[0, 1], [1, 0]]},
    }


def hurt(host: Host, victims: Victims, lease: float = 60) -> Client:
    """A client whose nodes are in a bad state; returns when it holds."""
    client = host.client()
    victims.attach(client)
    client.ask("renew", lease=lease)
    began = client.change(1, bad())
    assert began["problems"] == []
    client.event("paused", node="c")
    assert all(abs(victims.nodes[n].ask()[1] - victims.nodes[n].ask()[0] - HOUR) < HOUR // 10 for n in "ab")
    assert "seatrial" in victims.tables("ab")
    return client


def test_watchdog_undoes_faults_when_the_daemon_is_killed(host: Host, victims: Victims) -> None:
    client = hurt(host, victims)
    assert {r["what"] for r in read_open(str(host.state))} >= {"stopped", "clock", "table"}
    kill(host.processes()["daemon"])
    assert wait_for(lambda: victims.spoilt() == []), victims.spoilt()
    assert host.ended()
    assert "seatrial" not in victims.tables()
    client.process.wait(10)
    again = host.client()
    assert again.greeting["resumed"] is False
    undone = {(r["what"], r["by"]) for r in again.greeting["undone"]}
    assert {("stopped", "watcher"), ("clock", "watcher"), ("table", "watcher")} <= undone
    assert again.ask("bye") == {"left": []}
    assert host.ended()


def test_watchdog_restores_clocks_when_the_tracer_is_killed_with_the_daemon(
    host: Host, victims: Victims
) -> None:
    hurt(host, victims)
    found = host.processes()
    os.kill(found["daemon"], signal.SIGSTOP)  # so that it does not notice
    kill(found["tracer"], found["daemon"])
    assert wait_for(lambda: victims.spoilt() == []), victims.spoilt()
    assert host.ended()


def test_killed_watchdog_is_reported_and_replaced(host: Host, victims: Victims) -> None:
    client = hurt(host, victims)
    first = host.processes()["watcher"]
    kill(first)
    assert client.event("watcher")["pid"] == first
    assert wait_for(lambda: host.processes().get("watcher", first) != first)
    kill(host.daemon())
    assert wait_for(lambda: victims.spoilt() == []), victims.spoilt()
    assert host.ended()


def kill_all(host: Host) -> None:
    """Kill the daemon, watcher, clock tracer and monitor before any of them can react."""
    found = host.processes()
    for pid in found.values():
        os.kill(pid, signal.SIGSTOP)
    kill(*found.values())
    assert host.ended()


def test_heal_undoes_faults_after_all_agent_processes_are_killed(host: Host, victims: Victims) -> None:
    hurt(host, victims)
    kill_all(host)
    assert len(victims.spoilt()) >= 4
    result = host.heal()
    assert (result["left"], result["holder"]) == ([], None)
    assert {r["what"] for r in result["undone"]} >= {"stopped", "clock", "table"}
    assert victims.spoilt() == []
    assert "seatrial" not in victims.tables()
    assert host.heal() == {"undone": [], "left": [], "holder": None}


def test_new_daemon_undoes_leftover_faults_before_it_answers_hello(host: Host, victims: Victims) -> None:
    hurt(host, victims)
    kill_all(host)
    other = host.client("run-2")
    assert victims.spoilt() == []
    assert {(r["what"], r["by"]) for r in other.greeting["undone"]} >= {
        ("stopped", "agent"),
        ("clock", "agent"),
    }
    assert other.ask("bye") == {"left": []}


def test_clocks_are_restored_when_only_the_tracer_is_killed(host: Host, victims: Victims) -> None:
    client = hurt(host, victims)
    kill(host.processes()["tracer"])
    client.change(2)
    for name in "ab":
        assert client.event("clock", node=name, expected_ns=0)["restored"] is True
    assert wait_for(lambda: victims.spoilt() == []), victims.spoilt()
    assert client.ask("bye") == {"left": []}


def test_faults_survive_a_timely_reconnect_and_heal_when_the_lease_expires(
    host: Host, victims: Victims
) -> None:
    hurt(host, victims, lease=6).cut()
    client = host.client()
    assert client.greeting["resumed"] is True
    assert client.ask("renew", lease=6)["until"]
    assert "c" in client.ask("members", nodes=["c"])
    assert victims.spoilt() != []
    last = client.greeting["seq"]
    client.cut()
    assert wait_for(lambda: victims.spoilt() == [], 20), victims.spoilt()
    assert host.ended(20)
    again = host.client(seen=last)
    assert again.greeting["resumed"] is False
    assert again.event("lease")["left"] == []


def test_idle_daemon_does_not_exit_until_a_slow_heal_after_lease_expiry_has_finished(
    host: Host, victims: Victims
) -> None:
    client = hurt(host, victims)
    clock_tracer = host.processes()["tracer"]
    os.kill(clock_tracer, signal.SIGSTOP)  # the heal waits for it
    try:
        client.ask("renew", lease=4.5)
        client.cut()
        time.sleep(6.5)  # both the lease and the wait for a reconnect end meanwhile
    finally:
        os.kill(clock_tracer, signal.SIGCONT)
    assert host.ended(20)
    assert victims.spoilt() == []
    assert host.client().event("lease")["left"] == []


def test_heal_skips_a_daemon_with_a_connected_client(host: Host, victims: Victims) -> None:
    client = hurt(host, victims)
    result = host.heal()
    assert result["holder"]["run"] == RUN
    assert result["holder"]["client"] is True
    assert result["undone"] == []
    assert victims.spoilt() != []
    client.cut()
    assert wait_for(lambda: host.heal()["holder"] is None)
    assert host.ended()
    assert victims.spoilt() == []


def test_heal_skips_a_daemon_whose_client_is_reconnecting(host: Host, victims: Victims) -> None:
    hurt(host, victims).cut()
    daemon = host.daemon()
    healing = subprocess.Popen(
        [sys.executable, "-I", "-S", str(AGENT), "heal", "--state", str(host.state)], stdout=subprocess.PIPE
    )
    time.sleep(1.5)
    client = host.client()
    output, _ = healing.communicate(timeout=60)
    assert json.loads(output)["holder"]["client"] is True
    assert client.greeting["pid"] == daemon == host.daemon()
    assert victims.spoilt() != []


def test_heal_kills_an_unresponsive_daemon_and_undoes_its_faults(host: Host, victims: Victims) -> None:
    hurt(host, victims)
    os.kill(host.daemon(), signal.SIGSTOP)
    result = host.heal()
    assert (result["left"], result["holder"]) == ([], None)
    assert host.ended()
    assert victims.spoilt() == []


def test_heal_succeeds_if_the_lock_holder_concurrently_removes_the_state_folder(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    holder = StateFolder(str(tmp_path / "s")).lock({"run": RUN, "owner": "watcher"})
    lock = StateFolder.lock

    def late(folder: StateFolder, lock_owner: dict[str, Any]) -> Any:
        holder.release()  # it has opened the folder, and not yet the lock
        return lock(folder, lock_owner)

    monkeypatch.setattr(StateFolder, "lock", late)
    monkeypatch.setattr(heal_module, "_LOCK_S", 2.0)
    assert heal_module.heal(str(tmp_path / "s")) == {"undone": [], "left": [], "holder": None}
    assert not (tmp_path / "s").exists()


def test_heal_deletes_undelivered_events(tmp_path: Path) -> None:
    StateFolder(str(tmp_path / "s")).write(EVENTS, [{"run": RUN}])
    heal_module.heal(str(tmp_path / "s"))
    assert not (tmp_path / "s").exists()


def test_daemon_undoes_all_faults_on_a_bye_request_or_sigterm(host: Host, victims: Victims) -> None:
    assert hurt(host, victims).ask("bye") == {"left": []}
    assert victims.spoilt() == []
    assert host.ended()
    hurt(host, victims)
    os.kill(host.daemon(), signal.SIGTERM)
    assert host.ended()
    assert victims.spoilt() == []
    assert "seatrial" not in victims.tables()


def test_faults_are_refused_without_side_effects_when_the_state_disk_is_full(
    tmp_path: Path, victims: Victims
) -> None:
    disk = tmp_path / "small"
    disk.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=256k", "none", str(disk)], check=True)
    try:
        with Host(disk / "state") as host:
            client = host.client()
            victims.attach(client)
            client.ask("renew", lease=60)
            fill(disk / "filler")
            began = client.change(1, {part: bad()[part] for part in ("status", "clocks")})
            text = "; ".join(began["problems"])
            assert "the clock of a: the undo record cannot be written" in text
            event = client.event("problem", node="c")
            assert "c was not paused: the undo record cannot be written" in event["text"]
            assert victims.spoilt() == []
            assert "seatrial" not in victims.tables()
            (disk / "filler").unlink()
            assert client.ask("bye") == {"left": []}
            assert host.ended()
    finally:
        subprocess.run(["umount", "-l", str(disk)], check=True)


def fill(path: Path) -> None:
    """Write until the disk is full."""
    with path.open("wb", 0) as file, contextlib.suppress(OSError):
        while True:
            file.write(b"x" * 512)


def one_kill(host: Host, victims: Victims, rng: random.Random) -> str:
    """Apply a fault, kill an agent process at a random time, and wait for the cleanup."""
    client = host.client()
    victims.attach(client)
    client.ask("renew", lease=60)
    if not rng.getrandbits(2):
        client.change(1, bad())
    else:
        client.send("reconcile", generation=1, changes=[{"at": 0.0, "key": "", "state": bad(), "events": []}])
    if not rng.getrandbits(2):
        client.send("reconcile", generation=2, changes=[{"at": 0.0, "key": "", "state": {}, "events": []}])
    found = host.processes()
    kinds = {
        "daemon": ["daemon"],
        "watcher": ["watcher"],
        "both": ["watcher", "daemon"],
        "both the other way": ["daemon", "watcher"],
        "with the tracer": ["tracer", "daemon"],
        "everything": ["watcher", "tracer", "daemon", "monitor"],
        "proxy": [],
    }
    kind = rng.choice(list(kinds))
    time.sleep(rng.choice([0.0, rng.uniform(0, 0.004), rng.uniform(0, 0.06)]))
    kill(*(found[k] for k in kinds[kind] if k in found))
    if kind == "proxy":
        client.cut()
    host.processes()
    if kind in ("watcher", "proxy"):
        assert host.client().ask("bye") == {"left": []}
    elif kind.startswith(("both", "everything")) and rng.getrandbits(1):
        assert host.client("run-2").ask("bye") == {"left": []}
    elif kind.startswith(("both", "everything")):
        assert host.heal()["left"] == []
    else:
        assert host.ended()
    client.process.wait(20)
    client.close()
    return kind


@pytest.mark.full
@pytest.mark.timeout(400)
def test_killing_agent_processes_at_random_times_leaves_no_fault_behind(host: Host, victims: Victims) -> None:
    rng = random.Random(SEED)
    for number in range(KILLS):
        kind = one_kill(host, victims, rng)
        where = f"kill {number} of seed {SEED}: {kind}"
        assert host.ended(), where
        assert wait_for(lambda: victims.spoilt() == [], 5), f"{where}: {victims.spoilt()}"
        assert "seatrial" not in victims.tables(), where
        assert read_open(str(host.state)) == [], where


# --- the functions themselves


def test_undo_does_not_signal_a_process_that_reused_the_recorded_pid(victims: Victims) -> None:
    sleeper = subprocess.Popen(["sleep", "100"])
    try:
        os.kill(sleeper.pid, signal.SIGSTOP)
        assert wait_for(lambda: state(sleeper.pid) == "T")
        record = {"pid": sleeper.pid, "started": start_ticks(sleeper.pid) - 1}
        assert undo_stopped(record) is None
        assert state(sleeper.pid) == "T"
        assert undo_stopped({**record, "started": start_ticks(sleeper.pid)}) is None
        assert wait_for(lambda: state(sleeper.pid) == "S")
    finally:
        sleeper.kill()
        sleeper.wait()
    assert undo_stopped({"pid": sleeper.pid, "started": 1}) is None


def test_corrupt_undo_records_do_not_block_the_valid_ones(tmp_path: Path) -> None:
    odd = [
        '{"n": 1e400, "what": "stopped"}',
        '{"n": "7", "what": "enchanted"}',
        "[1]",
        '{"done": [1]}',
        "\xff",
    ]
    sleeper = subprocess.Popen(["sleep", "1000"])
    try:
        os.kill(sleeper.pid, signal.SIGSTOP)
        record = {
            "n": 8,
            "what": "stopped",
            "node": "a",
            "pid": sleeper.pid,
            "started": start_ticks(sleeper.pid),
        }
        (tmp_path / "undo.jsonl").write_text("\n".join([*odd, json.dumps(record), ""]))
        undo = UndoLog(str(tmp_path))
        undone, left = undo_all(undo.open(), undo.done)
        undo.close()
        assert [r["n"] for r in undone] == [8]
        assert [r["what"] for r in left] == ["enchanted"]
    finally:
        sleeper.kill()
        sleeper.wait()


def test_undo_log_stays_consistent_after_a_kill_during_a_write(tmp_path: Path) -> None:
    rng = random.Random(SEED)
    for _ in range(30):
        read_fd, write_fd = os.pipe()
        pid = os.fork()
        if pid == 0:
            undo = UndoLog(str(tmp_path))
            while True:
                number = undo.record_undo("stopped", filler="x" * 3000)
                os.write(write_fd, b"%d\n" % number)
        os.close(write_fd)
        time.sleep(rng.uniform(0.001, 0.02))
        kill(pid)
        os.waitpid(pid, 0)
        with open(read_fd, "rb") as pipe:
            numbers = [int(line) for line in pipe.read().splitlines()]
        rows = read_open(str(tmp_path))
        assert {r["n"] for r in rows} >= set(numbers)
        assert all(len(r["filler"]) == 3000 for r in rows)
        with open(tmp_path / "undo.jsonl", "ab") as file:
            file.write(json.dumps({"n": 10**9, "what": "half"}).encode()[:-2])
        assert len(read_open(str(tmp_path))) == len(rows)
        again = UndoLog(str(tmp_path))
        for row in rows:
            again.done(row["n"])
        assert again.open() == read_open(str(tmp_path)) == []
        again.close()


@pytest.mark.parametrize("stays_up", [True, False])
def test_heal_reports_a_node_that_is_still_down(tmp_path: Path, monkeypatch: Any, stays_up: bool) -> None:
    monkeypatch.setattr("faults.agent.discovery.restart_records._SETTLE_S", 0.05)
    pid_file, folder = tmp_path / "pid", StateFolder(str(tmp_path / "s"))
    with subprocess.Popen(["sleep", "60"], start_new_session=True) as node:
        start_command = ["/bin/sh", "-c", f"echo {node.pid if stays_up else ''} >{pid_file}"]
        UndoLog(folder.path).record_undo(
            "down", node="n1", find=["pidfile", str(pid_file)], back=start_command
        )
        result = heal_module.heal(str(tmp_path / "s"))
        node.kill()
    assert (len(result["undone"]), len(result["left"])) == (stays_up, not stays_up)
