"""A node on an overlay of existing data, through a real agent."""

import sys

import pytest

from tests.agent.storage.test_power import DISK, OFF, line
from tests.builders.agent_client import node

pytestmark = [pytest.mark.lab, pytest.mark.root]

WRITER = """
import os, sys, time
os.chdir(sys.argv[1])
found = {name: open(name).read() for name in sorted(os.listdir()) if os.path.isfile(name)}
found["source"] = os.access(sys.argv[2], os.W_OK)
if os.path.exists("old"):
    os.rename("old", "new")
wal = os.open("wal", os.O_WRONLY | os.O_APPEND)
os.write(wal, b"S")
os.fsync(wal)
os.write(wal, b"u")
print(found, flush=True)
time.sleep(1000)
"""


@pytest.fixture
def snapshot(tmp_path):
    folder = tmp_path / "snap:shot,1"
    (folder / "old").mkdir(parents=True)
    (folder / "wal").write_text("0")
    yield folder
    assert {path.name for path in folder.iterdir()} == {"old", "wal"}
    assert (folder / "wal").read_text() == "0"


def start(agent, snapshot, disk):
    data, log = str(snapshot.parent / "data"), snapshot.parent / "log"
    argv = sys.executable, "-Sc", WRITER, data, str(snapshot)
    agent.ask("create", nodes=[node("a", *argv, data=data, log=str(log), disk=disk)])
    agent.ask("protect", folder=str(snapshot))
    agent.ask("share", node="a", snapshot=str(snapshot), upper=str(snapshot.parent / "set-up"))
    agent.ask("command", argv=["/bin/sh", "-c", f"printf k > {data}/key"], timeout=30)
    assert agent.ask("start", nodes=["a"])["errors"] == {}
    assert line(log, 1) == seen("0")
    return log


def seen(wal):
    return str({"key": "k", "wal": wal, "source": False})


@pytest.mark.parametrize("disk", [None, DISK, {"bytes": 16 << 20}], ids=["plain", "ext4", "tmpfs"])
def test_a_wipe_returns_to_the_snapshot_and_its_set_up(agent, snapshot, disk):
    log = start(agent, snapshot, disk)
    agent.change(1, events=[{"do": "restart", "nodes": ["a"], "wipe": True}])
    assert agent.event("wiped")["gone"] is True
    assert line(log, 2) == seen("0")
    agent.ask("bye")
    assert (snapshot.parent / "data/wal").read_text() == "0Su"


def test_a_power_loss_discards_only_the_unsynced_changes(agent, snapshot):
    log = start(agent, snapshot, DISK)
    for cut in (1, 2):
        agent.change(2 * cut, OFF)
        agent.change(2 * cut + 1)
        assert agent.event("storage")["verified"] is True
        assert line(log, cut + 1) == seen("0" + "S" * cut)
