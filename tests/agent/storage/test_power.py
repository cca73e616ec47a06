"""Power loss through a real agent, as the node itself sees it."""

import os
import select
import socket
import sys
from pathlib import Path

import pytest

from faults.agent.storage.power import require_own_device
from tests.builders.agent_client import Agent, Refused, node
from tests.builders.agent_lab import Lab, wait_for

pytestmark = [pytest.mark.lab, pytest.mark.root]

DISK = {"bytes": 64 << 20, "slow": True}
OFF = {"status": {"a": {"is": "down", "disk": [{"do": "power_loss"}]}}}
WRITER = """
import os, sys, time
os.chdir(sys.argv[1])
found = {name: open(name).read(99) for name in sorted(os.listdir())}
wal = os.open("wal", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
os.write(wal, b"S")
os.fsync(wal)
os.write(wal, b"u")
with open("unsynced", "w") as file:
    file.write("u")
print(found, flush=True)
time.sleep(1000)
"""
SYNC_WHEN_FULL = """
while os.statvfs(".").f_bavail:
    time.sleep(0.02)
time.sleep(0.3)
os.fsync(os.open(".", os.O_RDONLY))
print("synced", flush=True)
time.sleep(1000)
"""


def start(agent, folder: Path, program: str = WRITER, **fields) -> Path:
    data, log = str(folder / "data"), folder / "log"
    fields = {"data": data, "log": str(log), "disk": DISK, "files": {"key": "k"}, **fields}
    agent.ask("create", nodes=[node("a", sys.executable, "-Sc", program, data, **fields)])
    assert agent.ask("start", nodes=["a"])["errors"] == {}
    line(log, 1)
    return log


def line(log: Path, number: int) -> str:
    assert wait_for(lambda: log.read_text().count("\n") >= number, 30)
    return log.read_text().splitlines()[number - 1]


def test_brief_power_loss_keeps_only_synced_data_and_setup_files(agent, tmp_path):
    log = start(agent, tmp_path)
    for cut in (1, 2):
        agent.change(2 * cut, OFF)
        agent.change(2 * cut + 1)
        assert agent.event("storage")["verified"] is True
        assert line(log, cut + 1) == str({"key": "k", "wal": "S" * cut})


def test_unsynced_data_survives_a_kill_but_not_a_power_loss(agent, tmp_path):
    log = start(agent, tmp_path)
    agent.change(1, events=[{"do": "restart", "nodes": ["a"]}])
    assert "'wal': 'Su'" in line(log, 2)
    agent.change(2, {"status": {"a": {"is": "down"}}})
    agent.event("down")
    agent.change(3, OFF)
    agent.change(4)
    assert "'wal': 'SuS'" in line(log, 3)


def test_a_power_loss_does_not_restore_the_file_that_filled_the_disk_during_an_already_healed_fault(
    agent, tmp_path
):
    log = start(agent, tmp_path, WRITER.replace("time.sleep(1000)", SYNC_WHEN_FULL))
    agent.change(1, {"limits": {"a": {"disk_full": True}}})
    assert line(log, 2) == "synced"
    agent.change(2)
    agent.change(3, OFF)
    agent.change(4)
    assert agent.event("storage")["what"] == "power_loss"
    assert "ballast" not in line(log, 3)


def test_a_power_loss_on_a_full_disk_is_verified_and_keeps_the_synced_data(agent, tmp_path):
    log = start(agent, tmp_path, WRITER.replace("time.sleep(1000)", SYNC_WHEN_FULL))
    full = {"limits": {"a": {"disk_full": True}}}
    agent.change(1, full)
    assert line(log, 2) == "synced"
    agent.change(2, {**full, **OFF})
    assert agent.event("storage")["verified"] is True
    agent.change(3)
    assert "'key': 'k'" in line(log, 3)


@pytest.mark.parametrize(("opens", "verified"), [("0", None), ("open(sys.argv[1] + '.db', 'w')", False)])
def test_power_loss_is_not_verified_if_the_node_has_no_data_on_the_volume(agent, tmp_path, opens, verified):
    start(agent, tmp_path, f"import sys, time; f = {opens}; print(flush=True); time.sleep(1000)")
    agent.change(1, OFF)
    assert agent.event("storage")["verified"] is verified


def test_power_loss_is_refused_for_a_data_folder_without_a_loop_device(agent, tmp_path):
    log = start(agent, tmp_path, disk=None)
    with pytest.raises(Refused, match="not on a loop device"):
        agent.change(1, OFF)
    with log.open() as file, pytest.raises(OSError, match="not on a loop device"):
        require_own_device(os.stat(tmp_path), file.fileno())


SERVER = """
import socket, sys, time
open(sys.argv[1] + "/wal", "w").close()
server = socket.socket()
server.bind(("", 7000))
server.listen()
print(flush=True)
peers = [server.accept() for _ in range(2)]
print(flush=True)
time.sleep(1000)
"""
AT_LOG_LINE = {"syscalls": {"a": [{"do": "power_loss", "call": "log", "text": "now"}]}}


@pytest.mark.parametrize("state", [OFF, AT_LOG_LINE], ids=["step", "crash point"])
def test_peers_learn_of_a_power_loss_only_by_sending_to_the_restarted_node(agent, tmp_path, state):
    lab, server = Lab(agent, 1), ("10.77.0.2", 7000)
    log = start(agent, tmp_path, SERVER)
    agent.ask("renew", lease=60)
    with (
        lab.socket("n1", socket.SOCK_STREAM) as idle,
        lab.socket("n1", socket.SOCK_STREAM) as unread,
        lab.socket("n1", socket.SOCK_DGRAM) as datagrams,
    ):
        for peer in (idle, unread, datagrams):
            peer.settimeout(10)
            peer.connect(server)
        line(log, 2)
        unread.send(b"closing a socket with unread data sends an RST")
        agent.change(1, state)
        with log.open("a") as file:
            file.write("now\n")
        assert agent.event("storage", what="power_loss")["verified"] is True
        if state is OFF:
            datagrams.send(b"x")
        agent.change(2)
        assert line(log, 4) == ""
        assert select.select([idle, unread, datagrams], [], [], 1)[0] == []
        idle.send(b"x")
        with pytest.raises(ConnectionResetError):
            idle.recv(1)
    lab.close()


def test_a_power_loss_is_disproved_if_the_node_still_answers(agent, tmp_path):
    start(agent, tmp_path)
    assert agent.ask("command", argv=["nft", "flush", "ruleset"], env=dict(os.environ))["code"] == 0
    agent.change(1, OFF)
    assert agent.event("storage")["verified"] is False


@pytest.mark.skipif(not os.access("/dev/loop-control", os.W_OK), reason="needs loop devices")
def test_power_loss_works_in_a_container_whose_dev_lacks_the_loop_device(tmp_path):
    copy_of_dev = (
        f"mkdir {tmp_path}/dev && cd {tmp_path} && mount -t tmpfs copy dev"
        ' && cp -a /dev/null /dev/urandom /dev/loop-control dev && mount --move dev /dev && exec "$@"'
    )
    with Agent(prefix=["unshare", "--mount", "sh", "-c", copy_of_dev, "sh"]) as agent:
        start(agent, tmp_path)
        agent.change(1, OFF)
        assert agent.event("storage")["verified"] is True
        assert sorted(os.listdir(f"/proc/{agent.process.pid}/root/dev")) == [
            "loop-control",
            "null",
            "urandom",
        ]
