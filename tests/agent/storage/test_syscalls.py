"""Crash points and fsync faults through a real agent, as the node itself sees them."""

import pytest

from tests.agent.storage.test_power import line, start
from tests.builders.agent_client import Refused

pytestmark = pytest.mark.lab

COMMITTER = """
import os, sys, time
os.chdir(sys.argv[1])
found = {name: open(name).read() for name in sorted(os.listdir()) if name not in ("key", "other")}
print(found, flush=True)
while found or not os.path.exists(sys.argv[1] + ".go"):
    time.sleep(0.02)
os.fsync(os.open(sys.argv[1] + ".wal", os.O_WRONLY | os.O_CREAT | os.O_APPEND))
os.fsync(os.open("other", os.O_WRONLY | os.O_CREAT))
wal = os.open("a.wal", os.O_WRONLY | os.O_CREAT)
for digit in "123":
    os.write(wal, digit.encode())
    try:
        os.fdatasync(wal)
    except OSError as error:
        print(digit, error.strerror, flush=True)
os.rename("a.wal", "b")
os.rename("b", "c", src_dir_fd=os.open(".", os.O_RDONLY))
print("done", flush=True)
time.sleep(1000)
"""


def run_under(agent, folder, **rule):
    disk = {} if rule["do"] == "power_loss" else {"disk": None}
    log = start(agent, folder, COMMITTER, intercept=True, **disk)
    agent.change(1, {"syscalls": {"a": [{"files": "*.wal", **rule}]}})
    (folder / "data.go").touch()
    return log


@pytest.mark.parametrize(
    ("rule", "file", "left"),
    [
        ({"do": "kill", "nth": 2}, "a.wal", {"a.wal": "12"}),
        pytest.param({"do": "power_loss", "nth": 2}, "a.wal", {"a.wal": "1"}, marks=pytest.mark.root),
        ({"do": "kill", "call": "rename"}, "a.wal", {"a.wal": "123"}),
        ({"do": "kill", "call": "rename", "files": "c"}, "c", {"b": "123"}),
    ],
)
def test_a_crash_point_kills_the_node_just_before_the_matching_system_call(agent, tmp_path, rule, file, left):
    log = run_under(agent, tmp_path, **rule)
    assert agent.event("storage", what="crash_point")["file"] == file
    assert line(log, 2) == str(left)


def test_pausing_crash_point_stops_the_node_at_the_matching_system_call_until_healed(agent, tmp_path):
    rule = {"do": "pause", "files": "*.wal", "nth": 2}
    log = run_under(agent, tmp_path, **rule)
    agent.event("paused")
    agent.change(2, {"syscalls": {"a": [rule, {"do": "fail", "files": "absent"}]}})
    assert agent.members("a")
    assert (tmp_path / "data/a.wal").read_text() == "12"
    agent.change(3)
    agent.event("resumed")
    assert line(log, 2) == "done"


def test_fsync_failure_fault_makes_the_nth_and_all_later_sync_calls_fail(agent, tmp_path):
    log = run_under(agent, tmp_path, do="fail", nth=2)
    assert [line(log, n) for n in (2, 3, 4)] == ["2 Input/output error", "3 Input/output error", "done"]


@pytest.mark.parametrize("rule", [{"do": "stall"}, {"do": "delay", "delay_s": 1000}])
def test_healing_releases_a_stalled_or_delayed_fsync(agent, tmp_path, rule):
    log = run_under(agent, tmp_path, **rule)
    agent.event("storage", what="fsync")
    assert (tmp_path / "data/a.wal").read_text() == "1"
    agent.change(2)
    assert agent.event("storage", what="fsync_end")["why"].startswith("1 fsync")
    assert line(log, 2) == "done"


WRITER = """
import ctypes, mmap, os, sys, time
os.chdir(sys.argv[1])
wal = os.open("a.wal", os.O_RDWR | os.O_CREAT)
os.write(wal, b"0")
synchronous = os.open("b.wal", os.O_WRONLY | os.O_CREAT | os.O_DSYNC)
print("ready", flush=True)
while not os.path.exists(sys.argv[1] + ".go"):
    time.sleep(0.02)
WRITE
print("done", flush=True)
time.sleep(1000)
"""


def write_under(agent, folder, write, **rule):
    log = start(agent, folder, WRITER.replace("WRITE", write), intercept=True, disk=None)
    agent.change(1, {"syscalls": {"a": [{"files": "*.wal", **rule}]}})
    (folder / "data.go").touch()
    return log


@pytest.mark.parametrize(
    "write",
    [
        "ctypes.CDLL(None).syncfs(wal)",
        "os.sync()",
        "mmap.mmap(wal, 1).flush()",
        "ctypes.CDLL(None).pwritev2(wal, None, 0, ctypes.c_long(0), 2)",  # RWF_DSYNC, not in every Python
        "ctypes.CDLL(None).sync_file_range(wal, ctypes.c_long(0), ctypes.c_long(0), 7)",
    ],
)
def test_fsync_stall_fault_blocks_every_kind_of_sync_call(agent, tmp_path, write):
    log = write_under(agent, tmp_path, write, do="stall")
    assert agent.event("storage", what="fsync")["verified"]
    assert "done" not in log.read_text()


@pytest.mark.parametrize(
    ("write", "bypassed"),
    [
        ("os.write(synchronous, b'1'); os.fsync(wal)", ["b.wal"]),
        ("os.write(os.open('c.wal', os.O_WRONLY | os.O_CREAT | os.O_SYNC), b'1')", ["c.wal"]),
        ("os.write(os.open('other', os.O_WRONLY | os.O_CREAT | os.O_SYNC), b'1')", []),
        ("os.write(synchronous, b'1'); os.fsync(synchronous)", []),
        ("os.write(wal, b'1'); os.fsync(wal)", []),
    ],
)
def test_synchronous_writes_that_bypass_a_fault_are_reported(agent, tmp_path, write, bypassed):
    assert line(write_under(agent, tmp_path, write, do="delay", delay_s=0.01), 2) == "done"
    agent.change(2)
    agent.event("storage", what="fsync_end")
    assert [e["file"] for e in agent.events if e["event"] == "storage" and not e["verified"]] == bypassed


def test_delayed_sync_calls_eventually_complete(agent, tmp_path):
    assert line(run_under(agent, tmp_path, do="delay", delay_s=0.01), 2) == "done"


def test_a_system_call_fault_is_refused_for_a_node_started_without_interception(agent, tmp_path):
    start(agent, tmp_path, disk=None)
    with pytest.raises(Refused, match="interception"):
        agent.change(1, {"syscalls": {"a": [{"do": "stall"}]}})


def test_a_log_trigger_counts_only_new_lines_even_if_written_in_parts(agent, tmp_path):
    log = start(agent, tmp_path, "import time; print('saved', flush=True); time.sleep(1000)", disk=None)
    agent.change(1, {"syscalls": {"a": [{"do": "kill", "call": "log", "text": "saved", "nth": 2}]}})
    with log.open("ab", buffering=0) as file:
        file.write(b"saved saved\n" + b"noise\n" * 30_000 + b"sa")
        assert agent.members("a")
        assert not [e for e in agent.events if e["event"] == "storage"]
        file.write(b"ved\n")
    agent.event("storage", what="crash_point")
    agent.event("started", why="restart")
