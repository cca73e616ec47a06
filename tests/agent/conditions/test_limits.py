"""Resource limits on local nodes, as seen by their programs, and complete removal afterwards."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from runner.networks.orphans import remove_leftover_groups
from tests.agent.resource_hogs import (
    BUSY,
    FORKING,
    GREEDY,
    IDLE,
    STREAMING,
    WRITING,
    group_of,
    log_lines,
    program,
    share,
)
from tests.builders.agent_client import Agent, Refused
from tests.builders.agent_lab import alive, host_pid, started_as, wait_for
from tests.kernel_snapshot import difference, snapshot

PF_EXITING = 4

pytestmark = [pytest.mark.lab, pytest.mark.root]

MIB = 1 << 20


@pytest.fixture
def loaded() -> Iterator[Agent]:
    with Agent() as agent:
        agent.ask("renew", lease=60)
        yield agent


def mark(agent: Agent) -> str:
    """Return the marker in the name of every cgroup of an agent."""
    return f"seatrial.{agent.process.pid}-"


def run(agent: Agent, folder: Path, text: str, **fields: object) -> int:
    """Start node a; returns the host's pid."""
    agent.ask("create", nodes=[program("a", folder, text, **fields)])
    started = agent.ask("start", nodes=["a"])
    assert not started["errors"]
    return host_pid(agent, started["pids"]["a"])


def test_cpu_limit_throttles_a_busy_node_until_healed(loaded: Agent, tmp_path: Path) -> None:
    pid = run(loaded, tmp_path, BUSY)
    before = snapshot({"a": f"/proc/{pid}/ns/net"}, marked=mark(loaded))
    assert wait_for(lambda: share(pid, 0.5) > 0.1, 20)
    assert loaded.change(1, {"limits": {"a": {"cpu": 0.05}}})["problems"] == []
    assert 0.01 < share(pid, 2.0) < 0.065
    first = loaded.ask("usage")["a"]
    time.sleep(1)
    second = loaded.ask("usage")["a"]
    used = (second["cpu_s"] - first["cpu_s"]) / (second["at"] - first["at"])
    assert used < 0.07
    assert second["cpu_periods"] > first["cpu_periods"]
    assert second["cpu_throttled_s"] > first["cpu_throttled_s"]
    assert len(snapshot(marked=mark(loaded)).groups) >= 1
    assert loaded.change(2)["problems"] == []
    assert wait_for(lambda: share(pid, 0.5) > 0.1, 20)
    assert difference(before, snapshot({"a": f"/proc/{pid}/ns/net"}, marked=mark(loaded))) == []


def is_exiting(pid: int) -> bool:
    """The kernel shows such a process in the root cgroup."""
    return bool(int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[6]) & PF_EXITING)


def test_descendant_processes_share_one_cpu_limit(loaded: Agent, tmp_path: Path) -> None:
    home = group_of(run(loaded, tmp_path, FORKING), "memory")
    loaded.change(1, {"limits": {"a": {"cpu": 0.3, "memory": 1 << 30}}})
    first = loaded.ask("usage")["a"]
    time.sleep(2)
    second = loaded.ask("usage")["a"]
    assert 0.05 < (second["cpu_s"] - first["cpu_s"]) / (second["at"] - first["at"]) < 0.36
    for member in loaded.members("a"):
        with contextlib.suppress(OSError, LookupError):  # each lives for a moment only
            pid = host_pid(loaded, member["pid"])
            assert mark(loaded) in group_of(pid, "cpu") or is_exiting(pid)
    assert loaded.change(2)["problems"] == []
    assert snapshot(marked=mark(loaded)).groups == {}
    for member in loaded.members("a"):
        with contextlib.suppress(OSError, LookupError):
            pid = host_pid(loaded, member["pid"])
            assert group_of(pid, "memory") == home or is_exiting(pid)
    assert not [e for e in loaded.events if e["event"] in ("lapsed", "problem")]


def test_active_cpu_limit_applies_to_a_restarted_node(loaded: Agent, tmp_path: Path) -> None:
    run(loaded, tmp_path, BUSY, restarts="always")
    loaded.change(1, {"limits": {"a": {"cpu": 0.2}}})
    loaded.change(2, {"limits": {"a": {"cpu": 0.2}}}, events=[{"do": "restart", "nodes": ["a"]}])
    pid = host_pid(loaded, loaded.event("started", why="restart")["pid"])
    assert wait_for(lambda: mark(loaded) in group_of(pid, "cpu"), 3)
    assert share(pid, 2.0) < 0.24
    loaded.change(3)
    assert mark(loaded) not in group_of(pid, "cpu")


def test_active_cpu_limit_can_be_changed(loaded: Agent, tmp_path: Path) -> None:
    pid = run(loaded, tmp_path, BUSY)
    for number, cpu in enumerate((0.5, 0.1, 0.004), 1):
        assert loaded.change(number, {"limits": {"a": {"cpu": cpu}}})["problems"] == []
        group = "/sys/fs/cgroup/cpu" + group_of(pid, "cpu")
        quota, period = (int(Path(group, f"cpu.cfs_{f}_us").read_text()) for f in ("quota", "period"))
        assert quota / period == pytest.approx(cpu)
    loaded.change(9)


def test_memory_limit_counts_memory_allocated_before_the_fault(loaded: Agent, tmp_path: Path) -> None:
    run(loaded, tmp_path, GREEDY)
    assert wait_for(lambda: len(log_lines(tmp_path, "a")) > 20)
    assert loaded.change(1, {"limits": {"a": {"memory": 64 << 20}}})["problems"] == []
    exited = loaded.event("exited", node="a")
    assert exited["code"] == -signal.SIGKILL
    assert exited["expected"] is False
    held = int(log_lines(tmp_path, "a")[-1])
    assert 40 < held <= 64
    usage = loaded.ask("usage")["a"]
    assert usage["memory_failures"] > 0
    assert 0 < usage["memory_peak"] < 64 << 20
    assert loaded.change(2)["problems"] == []
    assert snapshot(marked=mark(loaded)).groups == {}


def test_idle_process_already_above_the_memory_limit_is_killed(loaded: Agent, tmp_path: Path) -> None:
    run(loaded, tmp_path, IDLE.replace("CHILDREN", "0"), restarts="always")
    assert wait_for(lambda: log_lines(tmp_path, "a") == ["full"])
    assert loaded.change(1, {"limits": {"a": {"memory": 40 << 20}}})["problems"] == []
    exited = loaded.event("exited", node="a")
    assert (exited["code"], exited["expected"]) == (-signal.SIGKILL, False)
    for _ in range(2):  # who is started again finds the limit there
        loaded.event("started", node="a", why="supervisor")
        assert loaded.event("exited", node="a")["code"] == -signal.SIGKILL
    usage = loaded.ask("usage")["a"]
    assert usage["memory_limit"] <= 40 << 20
    assert log_lines(tmp_path, "a") == ["full"]
    assert loaded.change(2)["problems"] == []
    assert wait_for(lambda: log_lines(tmp_path, "a") == ["full"] * 2, 15)


def test_lowering_the_memory_limit_kills_a_process_that_exceeds_it(loaded: Agent, tmp_path: Path) -> None:
    run(loaded, tmp_path, IDLE.replace("CHILDREN", "0"))
    assert wait_for(lambda: log_lines(tmp_path, "a") == ["full"])
    assert loaded.change(1, {"limits": {"a": {"memory": 200 << 20}}})["problems"] == []
    loaded.listen(0.5)
    assert loaded.members("a")
    assert loaded.change(2, {"limits": {"a": {"memory": 40 << 20}}})["problems"] == []
    assert loaded.event("exited", node="a")["code"] == -signal.SIGKILL


def test_memory_shared_by_several_processes_counts_once_towards_the_memory_limit(
    loaded: Agent, tmp_path: Path
) -> None:
    run(loaded, tmp_path, IDLE.replace("CHILDREN", "4"))
    assert wait_for(lambda: log_lines(tmp_path, "a") == ["full"] * 5)
    assert loaded.change(1, {"limits": {"a": {"memory": 200 << 20}}})["problems"] == []
    loaded.listen(0.7)
    assert len(loaded.members("a")) == 5
    assert loaded.ask("usage")["a"]["memory"] < 200 << 20


@pytest.fixture
def anyones_folder() -> Iterator[Path]:
    """A folder that every user reaches and may write to."""
    with tempfile.TemporaryDirectory(prefix="load-") as folder:
        os.chmod(folder, 0o777)
        yield Path(folder)


@pytest.mark.parametrize("who", ["root", "nobody"])
def test_full_disk_makes_the_nodes_own_writes_fail(who: str, anyones_folder: Path) -> None:
    tmp_path = anyones_folder
    with started_as(who) as agent:
        agent.ask("renew", lease=60)
        agent.ask("create", nodes=[program("a", tmp_path, WRITING, disk={"bytes": 256 << 20})])
        os.chmod(tmp_path / "a", 0o777)
        (tmp_path / "a" / "before").write_text("set up")
        agent.ask("start", nodes=["a"])
        assert wait_for(
            lambda: log_lines(tmp_path, "a")[-1:] and log_lines(tmp_path, "a")[-1].startswith("ok")
        )
        assert agent.ask("usage")["a"]["disk"]["written"] is True
        assert agent.change(1, {"limits": {"a": {"disk_full": True}}})["problems"] == []
        full = "No space left on device"
        assert wait_for(lambda: log_lines(tmp_path, "a")[-1] == full)
        time.sleep(0.5)
        usage = agent.ask("usage")["a"]["disk"]
        assert (usage["written"], usage["why"], usage["free"]) == (False, full, 0)
        assert agent.change(2)["problems"] == []
        assert wait_for(lambda: log_lines(tmp_path, "a")[-1].startswith("ok"))
        assert agent.ask("usage")["a"]["disk"]["written"] is True
        assert agent.ask("bye") == {"left": []}
        agent.process.wait(10)
    assert sorted(os.listdir(tmp_path / "a")) == ["before", "data"]
    assert (tmp_path / "a" / "before").read_text() == "set up"
    assert (tmp_path / "a" / "data").stat().st_size >= 1 << 17
    assert snapshot(marked=str(tmp_path)).mounts == {}


def test_slow_disk_throttles_the_nodes_own_writes(loaded: Agent, tmp_path: Path) -> None:
    run(loaded, tmp_path, WRITING, disk={"bytes": 256 << 20, "slow": True})
    assert wait_for(lambda: len(log_lines(tmp_path, "a")) > 3)
    assert loaded.change(1, {"limits": {"a": {"disk_bytes_s": 200_000}}})["problems"] == []
    seen = len(log_lines(tmp_path, "a"))
    assert wait_for(lambda: len(log_lines(tmp_path, "a")) > seen + 3, 20)
    took = [float(line.split()[1]) for line in log_lines(tmp_path, "a")[seen + 1 :]]
    assert min(took) > 0.4  # 131072 bytes
    assert (speeds(loaded, 200_000)[1] or 1 << 30) < 240_000  # together with the node's own
    assert loaded.change(2)["problems"] == []
    seen = len(log_lines(tmp_path, "a"))
    assert wait_for(lambda: len(log_lines(tmp_path, "a")) > seen + 8, 20)
    assert float(log_lines(tmp_path, "a")[-1].split()[1]) < 0.4
    loaded.change(3, {"limits": {"a": {"disk_full": True}}})
    assert wait_for(lambda: log_lines(tmp_path, "a")[-1] == "No space left on device")
    loaded.change(4)
    assert wait_for(lambda: log_lines(tmp_path, "a")[-1].startswith("ok"))
    loaded.close()
    assert wait_for(lambda: not any(str(tmp_path) in line for line in _loops()))


def speeds(agent: Agent, speed: int) -> tuple[int | None, int | None, str | None]:
    """Return the disk speeds that ``usage`` measures for node a: flushed, as a program sees it, and any
    failure.
    """
    disk = agent.ask("usage", speeds={"a": speed})["a"]["disk"]
    return disk["bytes_s"], disk["accepts_bytes_s"], disk["why"]


@pytest.mark.parametrize("busy", [0, 4])
@pytest.mark.full
def test_measured_disk_speed_matches_the_speed_that_a_program_gets(
    loaded: Agent, tmp_path: Path, busy: int
) -> None:
    """This is true regardless of burst credit saved while idle, and of other load on the machine."""
    others = [subprocess.Popen([sys.executable, "-c", BUSY]) for _ in range(busy)]
    try:
        run(loaded, tmp_path, STREAMING, disk={"bytes": 256 << 20, "slow": True})
        assert wait_for(lambda: len(log_lines(tmp_path, "a")) > 0, 20)
        assert int(log_lines(tmp_path, "a")[-1]) > 4 * MIB
        before, _, _ = speeds(loaded, MIB)
        assert before is not None
        assert before > 1.5 * MIB
        assert loaded.ask("usage", speeds={"a": MIB})["a"]["disk_limit"] is None
        assert loaded.change(1, {"limits": {"a": {"disk_bytes_s": MIB}}})["problems"] == []
        seen = len(log_lines(tmp_path, "a"))
        for _ in range(3):
            _, accepted, why = speeds(loaded, MIB)
            assert accepted is not None, why
            assert accepted <= 1.2 * MIB
            time.sleep(1)
        assert loaded.ask("usage")["a"]["disk_limit"] == MIB
        assert wait_for(lambda: len(log_lines(tmp_path, "a")) > seen + 2, 30)
        assert max(map(int, log_lines(tmp_path, "a")[seen + 1 :])) <= 1.2 * MIB
        assert loaded.change(2)["problems"] == []
        assert max(speeds(loaded, MIB)[0] or 0 for _ in range(2)) > 1.5 * MIB
        seen = len(log_lines(tmp_path, "a"))
        assert wait_for(lambda: len(log_lines(tmp_path, "a")) > seen + 2, 30)
        assert int(log_lines(tmp_path, "a")[-1]) > 4 * MIB
    finally:
        for other in others:
            other.kill()
            other.wait()


def test_disk_speed_is_not_measured_if_the_test_write_would_be_too_large(
    loaded: Agent, tmp_path: Path
) -> None:
    run(loaded, tmp_path, "import time; time.sleep(100)", disk={"bytes": 16 << 20, "slow": True})
    assert speeds(loaded, MIB)[0]
    for speed, message in ((16 << 20, "too little free space"), (1 << 30, "above 128 MiB/s")):
        flushed, accepted, why = speeds(loaded, speed)
        assert (flushed, accepted) == (None, None)
        assert message in (why or "")
    assert loaded.ask("usage")["a"]["disk"]["bytes_s"] is None


def test_disk_too_slow_to_measure_reports_an_upper_bound(loaded: Agent, tmp_path: Path) -> None:
    run(loaded, tmp_path, "import time; time.sleep(100)", disk={"bytes": 64 << 20, "slow": True})
    loaded.change(1, {"limits": {"a": {"disk_bytes_s": 800}}})
    disk = loaded.ask("usage", speeds={"a": 800})["a"]["disk"]
    assert (disk["bytes_s"], disk["accepts_bytes_s"]) == (None, None)
    assert disk["most_bytes_s"] <= 8192 / 4
    assert disk["why"] == "the test write took more than 4 s"
    loaded.change(2)


def test_remounting_a_throttled_disk_as_async_is_reported_as_a_lapse_of_the_fault(
    loaded: Agent, tmp_path: Path
) -> None:
    """Without 'sync', writes complete at page cache speed, and the measurement shows it."""
    run(loaded, tmp_path, "import time; time.sleep(100)", disk={"bytes": 64 << 20, "slow": True})
    loaded.change(1, {"limits": {"a": {"disk_bytes_s": MIB}}})
    folder = f"/proc/{host_pid(loaded, loaded.members('a')[0]['pid'])}/cwd"
    pid = host_pid(loaded, loaded.members("a")[0]["pid"])
    argv = ["nsenter", f"--mount=/proc/{pid}/ns/mnt", "mount", "-o", "remount,async", os.readlink(folder)]
    subprocess.run(argv, check=True)
    flushed, accepted, _ = speeds(loaded, MIB)
    assert (flushed or 0) < 1.2 * MIB < 4 * MIB < (accepted or 0)
    assert "is no longer mounted with 'sync'" in loaded.event("lapsed", what="limits", node="a")["detail"]
    loaded.change(2)


def _loops() -> list[str]:
    return subprocess.run(
        ["losetup", "-l", "-n"], capture_output=True, text=True, check=True
    ).stdout.splitlines()


def test_usage_is_measured_again_if_limits_change_during_the_measurement(
    loaded: Agent, tmp_path: Path
) -> None:
    """Otherwise a write that sped up after the heal would be reported as fast during the fault."""
    run(loaded, tmp_path, "import time; time.sleep(100)", disk={"bytes": 64 << 20, "slow": True})
    loaded.change(1, {"limits": {"a": {"disk_bytes_s": 50_000}}})
    request_id = loaded.send("usage", speeds={"a": 50_000})
    time.sleep(0.1)
    began = loaded.change(2)
    usage = loaded.reply(request_id)["a"]
    assert usage["at"] > began["at"]
    assert usage["disk"]["bytes_s"] > 60_000


def test_invalid_or_impossible_limits_are_rejected_with_a_reason(loaded: Agent, tmp_path: Path) -> None:
    run(loaded, tmp_path, BUSY)
    for limits, why in (
        ({"disk_full": True}, "is not a mount point"),
        ({"disk_bytes_s": 5}, "is not a mount point"),
        ({"cpu": 0}, "a CPU limit must be"),
        ({"memory": -4}, "a limit in bytes must be"),
        ({"sleep": 1}, "unknown resource limit 'sleep'"),
    ):
        with pytest.raises(Refused, match=why):
            loaded.change(1, {"limits": {"a": limits}})
    with pytest.raises(Refused, match="no node 'b'"):
        loaded.change(1, {"limits": {"b": {"cpu": 0.1}}})
    loaded.ask("create", nodes=[program("c", tmp_path, BUSY, disk={"bytes": 4 << 20})])
    with pytest.raises(Refused, match="which cannot be throttled"):
        loaded.change(1, {"limits": {"c": {"disk_bytes_s": 5}}})
    with pytest.raises(Refused, match="a disk needs 'bytes'"):
        loaded.ask("create", nodes=[program("d", tmp_path, BUSY, disk={"size": 4})])


def test_cpu_limit_error_for_an_unprivileged_user_gives_the_cause_and_fix() -> None:
    with started_as("nobody") as agent:
        can = agent.ask("hello")["capabilities"]
        assert "Permission denied" in can["cgroup_cpu"]
        agent.ask("create", nodes=[{"name": "a", "run": ["sleep", "100"]}])
        with pytest.raises(Refused, match=r"cpu cannot be limited: .*Permission denied; run as root"):
            agent.change(1, {"limits": {"a": {"cpu": 0.1}}})


def test_external_cgroup_changes_are_reported_and_not_repaired(loaded: Agent, tmp_path: Path) -> None:
    pid = run(loaded, tmp_path, BUSY)
    loaded.change(1, {"limits": {"a": {"cpu": 0.2}}})
    group = Path("/sys/fs/cgroup/cpu" + group_of(pid, "cpu"))
    (group / "cpu.cfs_quota_us").write_text("-1")
    lapsed = loaded.event("lapsed", what="limits", node="a")
    assert "cpu.cfs_quota_us is -1, not 20000" in lapsed["detail"]
    assert (group / "cpu.cfs_quota_us").read_text().strip() == "-1"
    (group / "cpu.cfs_quota_us").write_text("20000")
    assert loaded.event("lapsed", what="limits", node="a")["to"] is not None
    (group.parent / "cgroup.procs").write_text(str(pid))
    assert "moved out" in loaded.event("lapsed", what="limits", node="a")["detail"]
    time.sleep(0.5)
    assert mark(loaded) not in group_of(pid, "cpu")
    assert loaded.change(2)["problems"] == []
    assert snapshot(marked=mark(loaded)).groups == {}


def test_killed_agent_leaves_no_cgroup(loaded: Agent, tmp_path: Path) -> None:
    run(loaded, tmp_path, BUSY)
    loaded.change(1, {"limits": {"a": {"cpu": 0.2, "memory": 1 << 28}}})
    assert len(snapshot(marked=mark(loaded)).groups) == 3
    os.kill(host_pid(loaded, loaded.ask("hello")["pid"]), signal.SIGKILL)
    loaded.process.wait(10)
    assert snapshot(marked=mark(loaded)).groups == {}


def test_leftover_cgroups_of_a_killed_lab_can_be_removed(loaded: Agent, tmp_path: Path) -> None:
    """The outermost process is killed too, so no process remains to remove the cgroups."""
    pid = run(loaded, tmp_path, BUSY)
    loaded.change(1, {"limits": {"a": {"cpu": 0.2}}})
    groups = snapshot(marked=mark(loaded)).groups
    assert groups
    os.kill(loaded.process.pid, signal.SIGKILL)
    loaded.process.wait(10)
    assert wait_for(lambda: not alive(pid))
    removed = remove_leftover_groups()
    assert {group: removed.get(group, "not found") for group in groups} == dict.fromkeys(groups)
    assert snapshot(marked=mark(loaded)).groups == {}
