"""The test cluster itself: what other tests rely on."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.cluster import layout, lifecycle

if TYPE_CHECKING:
    from tests.cluster.client import Cluster

pytestmark = [pytest.mark.full, pytest.mark.cluster, pytest.mark.root, pytest.mark.timeout(400)]
ROOT = Path(__file__).resolve().parents[2]
USE = "from tests.cluster import lifecycle as using\nwith using.used(): input()"


def wait_until(true: Callable[[], object], within_s: float = 60) -> None:
    end = time.monotonic() + within_s
    while not true():
        assert time.monotonic() < end
        time.sleep(0.05)


def reachable(machine: layout.Machine) -> bool:
    """Return whether a host responds on the switch."""
    script = f"import socket; socket.create_connection(('{machine.address}', 10250), 1)"
    return subprocess.run([sys.executable, "-c", script], capture_output=True, check=False).returncode == 0


@pytest.mark.timeout(1200)  # others may have to end first
def test_cluster_machine_recovers_from_network_loss_and_power_loss(lone_cluster: Cluster) -> None:
    first, second = layout.MACHINES
    lifecycle.plug(second, into=False)
    assert (reachable(first), reachable(second)) == (True, False)
    lifecycle.plug(second, into=True)
    wait_until(lambda: reachable(second))
    lifecycle.cut_power(second)
    assert (reachable(first), reachable(second)) == (True, False)
    lifecycle.restore_power(second)
    assert reachable(second)


# -- how it ends: tried on another cluster --


class Other:
    """A second cluster with its own number, started by a separate process."""

    def __init__(self) -> None:
        self.env = {**os.environ, "SEATRIAL_CLUSTER_NUMBER": "9"}
        self.folder = Path(tempfile.gettempdir()) / "seatrial-kubernetes-9"
        self.user = subprocess.Popen(
            [sys.executable, "-c", USE], cwd=ROOT, env=self.env, stdin=subprocess.PIPE, stderr=subprocess.PIPE
        )
        wait_until(lambda: self.left() == {"link", "groups", "room", "node-1", "node-2"})

    def left(self) -> set[str]:
        """Return the cluster's leftovers on this machine."""
        found = {"link"} if Path("/sys/class/net/seatrial-k8s-9").exists() else set()
        groups = Path("/sys/fs/cgroup")
        if [*groups.glob("seatrial-kubernetes-9"), *groups.glob("*/seatrial-kubernetes-9")]:
            found.add("groups")
        pids = {path.name: path.read_text() for path in (self.folder / "pids").glob("*")}
        return found | {name for name, pid in pids.items() if pid and Path("/proc", pid).exists()}


@pytest.fixture
def other() -> Iterator[Other]:
    if why := lifecycle.unavailable_reason():
        pytest.skip(why)
    one = Other()
    yield one
    one.user.kill()
    one.user.communicate()


def test_cluster_is_torn_down_when_its_only_user_is_killed(other: Other) -> None:
    other.user.send_signal(signal.SIGKILL)
    wait_until(lambda: not other.left())


def test_down_command_removes_the_leftovers_of_a_killed_cluster(other: Other) -> None:
    os.kill(int((other.folder / "pids/room").read_text()), signal.SIGKILL)
    _, output = other.user.communicate(timeout=60)
    assert b"the cluster ended" in output
    wait_until(lambda: other.left() == {"groups"})
    subprocess.run([sys.executable, "-m", "tests.cluster", "down"], cwd=ROOT, env=other.env, check=True)
    assert not other.left()
