"""A local agent uses undo records to revert changes that outlive its namespaces."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from faults.agent.host.local_startup import _lock_folder
from faults.agent.host.state_folder import StateFolder
from faults.agent.undo import start_ticks
from runner.networks.agents import state_directories
from tests.agent.daemon_fixtures import kill, wait_for
from tests.builders.agent_client import AGENT, Agent, node

pytestmark = pytest.mark.lab


@pytest.fixture
def sleeper() -> Iterator[int]:
    """A process outside that is stopped."""
    process = subprocess.Popen(["sleep", "1000"])
    os.kill(process.pid, signal.SIGSTOP)
    assert wait_for(lambda: state(process.pid) == "T")
    yield process.pid
    process.kill()
    process.wait()


def state(pid: int) -> str:
    return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0]


def recorded(folder: Path, pid: int) -> None:
    folder.mkdir(mode=0o700)
    record = {"n": 1, "what": "stopped", "node": "x", "pid": pid, "started": start_ticks(pid)}
    (folder / "undo.jsonl").write_text(json.dumps(record) + "\n")


def lab(folder: Path) -> Agent:
    return Agent(arguments=["--state", str(folder)])


@pytest.mark.parametrize("how", ["bye", "end of input", "the agent is killed"])
def test_agent_undoes_recorded_faults_and_removes_its_state_folder_when_it_exits(
    tmp_path: Path, sleeper: int, how: str
) -> None:
    recorded(tmp_path / "s", sleeper)
    with lab(tmp_path / "s") as agent:
        agent.ask("create", nodes=[node("a")])
        agent.ask("start", nodes=["a"])
        assert state(sleeper) == "T"
        if how == "bye":
            assert agent.ask("bye") == {"left": []}
        elif how == "the agent is killed":
            inner = Path(f"/proc/{agent.process.pid}/task/{agent.process.pid}/children").read_text().split()
            kill(int(inner[0]))
    assert wait_for(lambda: state(sleeper) == "S")
    assert not (tmp_path / "s").exists()


def test_pausing_a_lab_node_writes_no_undo_record(tmp_path: Path) -> None:
    with lab(tmp_path / "s") as agent:
        agent.ask("create", nodes=[node("a")])
        agent.ask("start", nodes=["a"])
        agent.change(1, {"status": {"a": {"is": "paused", "signal": "kill", "wipe": False}}})
        agent.event("paused", node="a")
        assert (tmp_path / "s" / "undo.jsonl").read_text() == ""


def test_state_folder_in_use_is_refused_to_a_second_agent_and_skipped_by_heal(
    tmp_path: Path, sleeper: int
) -> None:
    recorded(tmp_path / "s", sleeper)
    with lab(tmp_path / "s") as first:
        first.ask("hello")
        second = lab(tmp_path / "s")
        assert second.process.wait(10) == 69
        assert second.process.stderr
        assert b"is in use by another agent" in second.process.stderr.read()
        second.close()
        done = subprocess.run(
            [sys.executable, "-I", "-S", str(AGENT), "heal", "--state", str(tmp_path / "s")],
            capture_output=True,
            check=True,
        )
        assert json.loads(done.stdout)["holder"]["run"] == "lab"
        assert state(sleeper) == "T"


def test_heal_command_applies_the_undo_records_after_the_agent_is_killed(
    tmp_path: Path, sleeper: int
) -> None:
    recorded(tmp_path / "s", sleeper)
    agent = lab(tmp_path / "s")
    agent.ask("hello")
    agent.process.kill()
    agent.close()
    assert state(sleeper) == "T"
    done = subprocess.run(
        [sys.executable, "-I", "-S", str(AGENT), "heal", "--state", str(tmp_path / "s")],
        capture_output=True,
        check=True,
    )
    assert [r["what"] for r in json.loads(done.stdout)["undone"]] == ["stopped"]
    assert wait_for(lambda: state(sleeper) == "S")


def test_lab_recreates_a_state_folder_that_is_removed_during_startup(tmp_path: Path) -> None:
    folder = StateFolder(str(tmp_path / "s"))
    healer = StateFolder(str(tmp_path / "s"))
    held = healer.lock({"run": "heal"})  # the folder is empty: its end removes it
    timer = threading.Timer(0.3, held.release)
    timer.start()
    lock = _lock_folder(folder)
    timer.join()
    assert [f.name for f in (tmp_path / "s").iterdir()] == ["lock"]
    assert folder.holder()["run"] == "lab"  # type: ignore[index]
    lock.release()
    assert not (tmp_path / "s").exists()


def test_heal_all_skips_the_state_folders_of_running_labs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path))
    (tmp_path / "lab-dead-a1b2c3").mkdir(mode=0o700)
    with lab(tmp_path / "lab-lives-a1b2c3") as agent:
        agent.ask("hello")
        assert [row for row in state_directories.heal_all() if row[1].left or row[1].holder] == []
        assert state_directories.heal_and_remove(tmp_path / "lab-lives-a1b2c3") == []
        assert (tmp_path / "lab-lives-a1b2c3" / "lock").exists()
        assert not (tmp_path / "lab-dead-a1b2c3").exists()
    assert wait_for(lambda: not (tmp_path / "lab-lives-a1b2c3").exists())


def test_heal_all_does_not_modify_unrelated_folders(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path))
    for name in ("lab-results", "lab-results-a1b2c3", "mine"):
        (tmp_path / name).mkdir(mode=0o755)
        (tmp_path / name / "precious").write_text("as it was")
    (tmp_path / "empty").mkdir(mode=0o755)
    (tmp_path / "0123456789abcdef").symlink_to(tmp_path / "mine")
    assert list(state_directories.heal_all()) == []
    for name in ("lab-results", "lab-results-a1b2c3", "mine"):
        assert (tmp_path / name / "precious").read_text() == "as it was"
    for name in ("lab-results", "mine", "empty"):
        assert (tmp_path / name).stat().st_mode & 0o777 == 0o755
    assert list((tmp_path / "mine").iterdir()) == [tmp_path / "mine" / "precious"]
