"""Local networks that run at the same time share no new temporary file, IPC object or process ID."""

from __future__ import annotations

import os
import socket
import tempfile
import uuid
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from faults.agent.host import temp_folders
from tests.builders.agent_client import node
from tests.builders.agent_lab import started_as, wait_for

pytestmark = pytest.mark.lab

type Start = Callable[..., str]


@pytest.fixture(params=["root", "nobody"])
def start(request: pytest.FixtureRequest) -> Iterator[Start]:
    """Start a network whose node runs a script and stays, and return the script's output."""
    with ExitStack() as stack:

        def run(script: str, project: str = "/") -> str:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/tmp")))
            folder.chmod(0o777)
            stack.callback(lambda: (folder / temp_folders.STORE).exists() and pytest.fail("files are left"))
            arguments = ["--within", str(folder), *(["--project", project] if project else [])]
            agent = stack.enter_context(started_as(request.param, arguments))
            command = f"({script}) >{folder}/part 2>&1; mv {folder}/part {folder}/out; exec sleep 1000"
            agent.ask("create", nodes=[node("n1", "sh", "-c", command, env={"PATH": os.defpath})])
            agent.ask("start", nodes=["n1"])
            assert wait_for((folder / "out").exists, 30)
            return (folder / "out").read_text().strip()

        yield run


@pytest.fixture
def path() -> Iterator[Path]:
    """An unused name in /tmp."""
    unused = Path("/tmp", uuid.uuid4().hex)
    yield unused
    unused.unlink(missing_ok=True)


def test_new_files_and_ipc_objects_are_private(start: Start, path: Path) -> None:
    names = [f"{folder}/{path.name}" for folder in ("/tmp", "/var/tmp", "/dev/shm")]
    script = f"mkdir {' '.join(names)} && ipcmk -Q >/dev/null && ipcs -q | grep -c ^0x"
    assert [start(script), start(script)] == ["1", "1"]
    assert not any(map(os.path.exists, names))


@pytest.mark.skipif(not os.path.exists("/proc/sys/kernel/ns_last_pid"), reason="needs ns_last_pid")
def test_process_ids_start_at_random(start: Start) -> None:
    pids = [int(start("echo $$")) for _ in range(3)]
    assert max(pids) > 100


def test_a_program_of_the_host_runs_and_can_be_replaced(start: Start, path: Path) -> None:
    path.write_text("#!/bin/sh\necho old\n")
    path.chmod(0o755)
    assert start(f"{path} && rm {path} && echo new >{path} && cat {path}") == "old\nnew"
    assert path.read_text().endswith("old\n")


def test_a_socket_of_the_host_is_reachable(start: Start, path: Path) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as server:
        server.bind(str(path))
        path.chmod(0o777)
        assert start(f"logger --socket-errors=on -d -u {path} hello") == ""
        assert server.recv(200, socket.MSG_DONTWAIT).endswith(b"hello")


def test_a_trial_that_runs_alone_keeps_its_files(start: Start, path: Path) -> None:
    start(f"touch {path}", project="")
    assert path.exists()


def test_a_project_in_tmp_itself_keeps_its_files(start: Start, path: Path) -> None:
    start(f"touch {path}", project="/tmp")
    assert path.exists()
    assert not temp_folders.is_private(path, "/tmp")


def test_the_runner_looks_into_the_agents_mounts_only_for_private_paths(path: Path) -> None:
    with tempfile.TemporaryDirectory(dir="/tmp") as shared:
        paths = [path, path / "key", Path(shared, "key"), Path("/etc/key")]
        assert [temp_folders.is_private(one, "/") for one in paths] == [True, True, False, False]
