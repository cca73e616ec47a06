"""Agent deployment, tested without a container: the archive, its extraction and the main process."""

from __future__ import annotations

import glob
import json
import os
import re
import shlex
import signal
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from runner.networks.agents import deployment

pytestmark = pytest.mark.long

OLD = [
    path
    for version in ("3.8", "3.7")
    for path in glob.glob(os.path.expanduser(f"~/.pyenv/versions/{version}.*/bin/python3"))
]


def unpacked(python: str, folder: Path) -> subprocess.Popen[bytes]:
    """Run the command that unpacks, and leave its input open."""
    _, *arguments, _, length = deployment.unpack()
    pipe = subprocess.PIPE
    process = subprocess.Popen([python, *arguments, str(folder), length], stdin=pipe, stderr=pipe)
    assert process.stdin
    try:
        process.stdin.write(deployment.archive())
        process.stdin.flush()
    except BrokenPipeError:
        pass
    process.wait(60)
    return process


def stderr_of(process: subprocess.Popen[bytes]) -> str:
    assert process.stderr
    return process.stderr.read().decode()


def test_agent_archive_is_reproducible() -> None:
    first = deployment.archive()
    deployment.archive.cache_clear()
    assert deployment.archive() == first


def test_archive_unpacks_idempotently_to_a_working_agent(tmp_path: Path) -> None:
    for _ in range(2):  # again: it is there already
        process = unpacked(sys.executable, tmp_path / "code")
        assert (process.returncode, stderr_of(process)) == (0, "")
    assert os.listdir(tmp_path) == ["code"]
    arguments = [
        w.replace(deployment.folder(), str(tmp_path / "code")) for w in deployment.heal(str(tmp_path / "x"))
    ]
    done = subprocess.run([sys.executable, *arguments[1:]], capture_output=True, check=True)
    assert json.loads(done.stdout) == {"undone": [], "left": [], "holder": None}


@pytest.mark.skipif(not OLD, reason="no Python 3.8 here (pyenv install 3.8)")
def test_outdated_python_in_a_container_gives_a_one_line_error(tmp_path: Path) -> None:
    process = unpacked(OLD[0], tmp_path / "code")
    assert process.returncode == 1
    text = (
        r"seatrial: the agent needs Python 3.9 or newer, and this container has 3.\d+.\d+: use another .*\n"
    )
    assert re.fullmatch(text, stderr_of(process))
    assert os.listdir(tmp_path) == []


# --- on a host


def run_piped(argv: Sequence[str], python: str = sys.executable) -> subprocess.CompletedProcess[bytes]:
    """Run the agent's command as a login shell would. Its input stays open after the initial data."""
    command = shlex.join([python, *deployment.bootstrap_command(argv)[1:]])
    env = {**os.environ, "SUDO_UID": "0"}  # keep the current user
    return subprocess.run(
        ["sh", "-c", command], input=deployment.bootstrap_payload(), capture_output=True, env=env
    )


def test_agent_on_a_host_runs_from_memory_without_writing_files(tmp_path: Path) -> None:
    done = run_piped(["heal", "--state", str(tmp_path / "x")])
    assert (json.loads(done.stdout), done.stderr) == ({"undone": [], "left": [], "holder": None}, b"")
    assert os.listdir(tmp_path) == []


@pytest.mark.skipif(not OLD, reason="no Python 3.8 here (pyenv install 3.8)")
def test_outdated_python_on_a_host_gives_a_one_line_error(tmp_path: Path) -> None:
    done = run_piped(["heal", "--state", str(tmp_path / "x")], OLD[0])
    assert done.returncode == 1
    text = rb"seatrial: the agent needs Python 3.9 or newer, and this host has 3.\d+.\d+\n"
    assert re.fullmatch(text, done.stderr)


# --- the main process


@pytest.fixture
def state(tmp_path: Path) -> Iterator[Path]:
    """A folder with a lock that names a process which holds it."""
    holder = subprocess.Popen(["sleep", "1000"])
    hold(tmp_path, holder.pid)
    yield tmp_path
    holder.kill()
    holder.wait()


def hold(folder: Path, pid: int) -> None:
    started = int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[19])
    (folder / "lock").write_text(json.dumps({"pid": pid, "started": started}) + "\n")


def pid_of(folder: Path) -> int:
    return int(json.loads((folder / "lock").read_text())["pid"])


def guard(state: Path, python: str = sys.executable, **times: float) -> subprocess.Popen[bytes]:
    argv: Sequence[str] = deployment.guard(str(state), **times)
    return subprocess.Popen([python, *argv[1:]])


@pytest.mark.parametrize("python", [sys.executable, *OLD[:1]])
def test_container_main_process_exits_after_the_agent_daemon_releases_the_state_directory(
    state: Path, python: str
) -> None:
    process = guard(state, python, patience_s=0.5, first_s=0.1)
    with pytest.raises(subprocess.TimeoutExpired):
        process.wait(2)
    os.kill(pid_of(state), signal.SIGKILL)
    assert process.wait(30) == 0


def test_container_main_process_exits_if_no_agent_daemon_ever_starts(tmp_path: Path) -> None:
    assert guard(tmp_path / "nowhere", patience_s=100, first_s=0.1).wait(60) == 0


def test_container_main_process_terminates_the_agent_daemon_on_sigterm(state: Path) -> None:
    process = guard(state)
    with pytest.raises(subprocess.TimeoutExpired):
        process.wait(1)
    process.terminate()
    assert process.wait(30) == 0
    assert os.waitpid(pid_of(state), os.WNOHANG)[1] == signal.SIGTERM
    (state / "lock").write_text("")
