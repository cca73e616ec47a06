"""Resource limits on existing nodes: the original state is restored, whichever process is killed."""

from __future__ import annotations

import os
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from faults.agent.disks.disk_full import Ballast
from faults.agent.event_loop import Loop
from tests.agent.host_agent_client import FoundAgent
from tests.agent.resource_hogs import group_of
from tests.builders.agent_client import Refused
from tests.builders.agent_lab import wait_for
from tests.builders.cgroups import groups
from tests.external_network import ExternalNetwork, differences
from tests.kernel_snapshot import snapshot

pytestmark = [pytest.mark.root, pytest.mark.full]

LIMITS = {"n1": {"cpu": 0.2, "memory": 1 << 28}}
MARK = "seatrial."


@pytest.fixture
def network() -> Iterator[ExternalNetwork]:
    with ExternalNetwork(2) as external:
        yield external


@pytest.fixture
def alone(network: ExternalNetwork) -> Iterator[FoundAgent]:
    """An agent that has attached nothing yet."""
    one = FoundAgent()
    try:
        yield one
    finally:
        one.close()


@pytest.fixture
def agent(network: ExternalNetwork, alone: FoundAgent) -> FoundAgent:
    alone.attach(network, data=str(network.folder))
    return alone


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Path]:
    """An external file system on a loop device."""
    image, folder = tmp_path / "image", tmp_path / "disk"
    folder.mkdir()
    with image.open("wb") as file:
        file.truncate(64 << 20)
    subprocess.run(["mkfs.ext4", "-q", "-F", str(image)], check=True)
    subprocess.run(["mount", "-o", "loop,nosuid", str(image), str(folder)], check=True)
    try:
        yield folder
    finally:
        subprocess.run(["umount", str(folder)], check=True)


def groups_of(agent: FoundAgent) -> list[str]:
    return sorted(map(str, groups(f"{MARK}{agent.pid}-")))


def test_healing_returns_processes_to_their_original_cgroups(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    network.group("n1", "cpu")
    network.group("n1", "memory")
    before = network.snapshot()
    assert agent.change(1, {"limits": LIMITS})["problems"] == []
    assert f"{MARK}{agent.pid}-" in group_of(network.pids["n1"], "cpu")
    assert f"{MARK}{agent.pid}-" in group_of(network.pids["n1"], "memory")
    assert f"{MARK}{agent.pid}-" not in group_of(network.pids["n2"], "cpu")
    assert agent.change(2)["problems"] == []
    assert differences(before, network.snapshot()) == []
    assert groups_of(agent) == []
    assert agent.ask("bye") == {"left": []}


def test_resource_fault_does_not_relax_a_stricter_cgroup_limit_that_the_node_already_has(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    cpu, memory = (Path(network.group("n1", one)) for one in ("cpu", "memory"))
    (cpu / "cpu.cfs_quota_us").write_text("5000")
    (memory / "memory.limit_in_bytes").write_text(str(100 << 20))
    assert agent.change(1, {"limits": LIMITS})["problems"] == []
    inner = [Path("/sys/fs/cgroup", one + group_of(network.pids["n1"], one)) for one in ("cpu", "memory")]
    assert inner[0].parent == cpu
    assert (inner[0] / "cpu.cfs_quota_us").read_text().strip() == "5000"
    assert int((inner[1] / "memory.limit_in_bytes").read_text()) <= 100 << 20
    agent.change(2)
    assert (cpu / "cpu.cfs_quota_us").read_text().strip() == "5000"


@pytest.mark.parametrize("also", ["daemon", "everybody"])
def test_killed_agent_leaves_no_cgroups_files_or_mount_changes(
    network: ExternalNetwork, alone: FoundAgent, also: str, disk: Path
) -> None:
    agent = alone
    network.group("n1", "cpu")
    before, mounts = network.snapshot(), snapshot(marked=str(disk))
    agent.attach(network, "n1", data=str(disk))
    limits = {"n1": {**LIMITS["n1"], "disk_full": True, "disk_bytes_s": 1 << 20}}
    assert agent.change(1, {"limits": limits})["problems"] == []
    assert groups_of(agent)
    assert any(name.startswith(".seatrial") for name in os.listdir(disk))
    if also == "everybody":
        for pid in _of_session(agent.pid):
            os.kill(pid, signal.SIGKILL)
        assert not wait_for(lambda: not groups_of(agent), 0.5)
        assert agent.heal()["left"] == []
    else:
        os.kill(agent.pid, signal.SIGKILL)
    assert wait_for(lambda: not groups_of(agent), 10)
    assert wait_for(lambda: os.listdir(disk) == ["lost+found"], 10)
    assert differences(before, network.snapshot()) == []
    assert snapshot(marked=str(disk)) == mounts
    assert agent.heal()["left"] == []


def _of_session(leader: int) -> list[int]:
    """Return the daemon and all processes that it started, including its watcher."""
    found = [leader]
    for name in filter(str.isdecimal, os.listdir("/proc")):
        try:
            stat = Path(f"/proc/{name}/stat").read_text().rpartition(")")[2].split()
        except OSError:
            continue
        if int(stat[1]) == leader:
            found.insert(0, int(name))
    return found


def test_dedicated_disk_is_filled_throttled_and_restored(
    network: ExternalNetwork, alone: FoundAgent, disk: Path
) -> None:
    agent = alone
    agent.attach(network, "n1", data=str(disk))
    before, free = snapshot(marked=str(disk)), os.statvfs(disk).f_bfree
    assert agent.change(1, {"limits": {"n1": {"disk_full": True}}})["problems"] == []
    with pytest.raises(OSError, match="No space left"):
        (disk / "more").write_bytes(bytes(1 << 16))
    (disk / "more").unlink()
    usage = agent.ask("usage", nodes=["n1"])["n1"]["disk"]
    assert usage["written"] is False
    assert agent.change(2, {"limits": {"n1": {"disk_bytes_s": 100_000}}})["problems"] == []
    slow = agent.ask("usage", nodes=["n1"], speeds={"n1": 100_000})["n1"]["disk"]
    assert slow["written"] is True
    assert slow["accepts_bytes_s"] < 120_000
    assert "sync" in snapshot(marked=str(disk)).mounts[str(disk)]
    assert agent.change(3)["problems"] == []
    assert agent.ask("usage", nodes=["n1"], speeds={"n1": 100_000})["n1"]["disk"]["bytes_s"] > 200_000
    assert snapshot(marked=str(disk)) == before
    assert os.statvfs(disk).f_bfree == free
    assert groups_of(agent) == []


def test_disk_full_fault_is_not_reported_as_interrupted_if_the_disk_was_already_full(
    network: ExternalNetwork, alone: FoundAgent, disk: Path
) -> None:
    alone.attach(network, "n1", data=str(disk))
    with (disk / "own data").open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, os.statvfs(disk).f_bavail * os.statvfs(disk).f_frsize)
    assert alone.change(1, {"limits": {"n1": {"disk_full": True}}})["problems"] == []
    time.sleep(1)  # the agent checks its faults four times per second
    assert alone.change(2)["problems"] == []
    assert [event for event in alone.events if event["event"] == "lapsed"] == []


def test_disk_filler_file_is_not_reported_as_deleted_before_it_has_been_written(disk: Path) -> None:
    loop, errors = Loop(), []
    ballast = Ballast(loop, str(disk), "test")
    assert not ballast.was_deleted()
    ballast.fill(errors.append)
    while not errors:
        assert not ballast.was_deleted()
        loop.step()
    assert (errors, ballast.full(), ballast.was_deleted()) == ([None], True, False)
    os.unlink(ballast.path)
    assert ballast.was_deleted()


def test_the_disk_beneath_a_volume_is_not_filled_while_the_volume_is_unmounted(disk, tmp_path) -> None:
    loop, errors = Loop(), []
    ballast = Ballast(loop, str(disk), "test", os.stat(tmp_path.parent))
    ballast.fill(errors.append)
    while not errors:
        loop.step()
    assert (errors, ballast.full(), os.path.exists(ballast.path)) == ([None], False, False)


def test_externally_raised_disk_limit_is_reported_as_a_lapse(
    network: ExternalNetwork, alone: FoundAgent, disk: Path
) -> None:
    agent = alone
    agent.attach(network, "n1", data=str(disk))
    assert agent.change(1, {"limits": {"n1": {"disk_bytes_s": 100_000}}})["problems"] == []
    group = group_of(network.pids["n1"], "blkio")
    limit = Path(f"/sys/fs/cgroup/blkio{group}/blkio.throttle.write_bps_device")
    limit.write_text(limit.read_text().replace(" 100000", " 900000000"))
    assert "900000000" in agent.event("lapsed", node="n1")["detail"]
    assert agent.change(2)["problems"] == []


def test_disk_fault_that_would_affect_the_host_is_refused(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    for limits in ({"disk_full": True}, {"disk_bytes_s": 1000}):
        with pytest.raises(Refused, match="is not a mount point"):
            agent.change(1, {"limits": {"n1": limits}})


def test_limits_apply_to_an_externally_restarted_node(network: ExternalNetwork, agent: FoundAgent) -> None:
    agent.change(1, {"limits": LIMITS})
    network.end("n1")
    network.start("n1")
    for controller in ("cpu", "memory"):
        assert wait_for(lambda c=controller: MARK in group_of(network.pids["n1"], c), 5), controller
    assert agent.change(2)["problems"] == []
    assert MARK not in group_of(network.pids["n1"], "cpu")
    assert groups_of(agent) == []
