"""Node programs are identified by content hash."""

import hashlib
import os
import queue
import subprocess
import sys
import time
from pathlib import Path

import pytest

from runner.networks import fingerprints
from runner.networks.fingerprints import NodeProgram, behind_wrappers, of_command, of_image, of_process


def journalled_programs(programs):
    events = queue.SimpleQueue()
    fingerprints.emit_programs(programs, events.put)
    event = events.get(timeout=20)
    assert event["event"] == "programs"
    return event["programs"]


def sha256(path):
    return hashlib.sha256(Path(path).read_bytes()).hexdigest()


@pytest.fixture
def folder(tmp_path):
    for name, mode in {"node": 0o755, "node.py": 0o644, "password": 0o600}.items():
        (tmp_path / name).write_text(name)
        (tmp_path / name).chmod(mode)
    return tmp_path


def files(folder, *argv):
    return [p.name for p in of_command("g", argv, folder=str(folder), path=f"{folder}:/nowhere")]


def test_command_fingerprint_covers_the_executable_and_its_script(folder):
    node, script = str(folder / "node"), str(folder / "node.py")
    assert files(folder, "node", "--listen", "7000") == [node]
    assert files(folder, "./node") == [node]
    assert files(folder, "node", "-u", "node.py", "./node") == [node, script]
    assert files(folder, "elsewhere", "./node") == ["elsewhere", node]


def test_secret_files_named_in_a_command_are_not_hashed(folder):
    assert files(folder, "node", "--password", "password") == [str(folder / "node")]


def test_each_program_is_listed_once_with_its_sha256(folder):
    programs = [p for _ in range(3) for p in of_command("g", ["./node"], folder=str(folder), path="")]
    assert journalled_programs(programs) == [
        {"group": "g", "program": str(folder / "node"), "sha256": sha256(folder / "node")}
    ]


def test_unreadable_executable_is_listed_with_the_reason():
    (one,) = journalled_programs([NodeProgram("g", "/nowhere/node", "/nowhere/node", version="v2")])
    assert (one["sha256"], one["version"]) == (None, "v2")
    assert one["why"] == "cannot read the executable: No such file or directory"


def test_process_fingerprint_hashes_the_running_binary_even_if_the_file_was_replaced_on_disk(folder):
    copy, before = folder / "sleep", sha256("/bin/sleep")
    copy.write_bytes(Path("/bin/sleep").read_bytes())
    copy.chmod(0o755)
    with subprocess.Popen([copy, "20"]) as process:
        while os.readlink(f"/proc/{process.pid}/exe") != str(copy):
            time.sleep(0.01)
        copy.unlink()
        copy.write_text("another")
        found = journalled_programs(of_process("g", process.pid))
        process.kill()
    assert [p["sha256"] for p in found] == [before]


def test_interpreter_process_fingerprint_includes_its_script(folder):
    (folder / "node.py").write_text("print(flush=True); input()")
    with subprocess.Popen(
        [sys.executable, "node.py"], cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as process:
        process.stdout.readline()
        found = journalled_programs(of_process("g", process.pid))
        process.kill()
    assert [p["program"] for p in found] == [os.path.realpath(sys.executable), str(folder / "node.py")]
    assert found[1]["sha256"] == sha256(folder / "node.py")
    assert list(of_process("g", process.pid)) == []


def test_images_are_identified_by_digest():
    assert of_image("g", "geth:1", "docker.io/geth@sha256:abc").sha256 == "abc"
    assert of_image("g", "geth:1", "sha256:abc").sha256 == "abc"
    assert of_image("g", "geth:1", "").sha256 is None


@pytest.mark.parametrize(
    ("program", "is_kept"),
    [
        ("/usr/bin/sleep", False),
        ("/home/a/.pyenv/libexec/pyenv-which", False),
        ("/opt/asdf/shims/node", False),
        ("/home/a/.venv/bin/chain", True),
        ("/usr/libexec/chain", True),
    ],
)
def test_the_passing_tools_of_a_wrapper_are_no_node_programs(program, is_kept):
    assert bool(list(behind_wrappers([], [NodeProgram("nodes", program, child=True)]))) == is_kept
