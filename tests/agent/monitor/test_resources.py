"""The memory, open files and threads of a node's processes."""

import contextlib
import os
import signal
import subprocess
import sys

import pytest

from faults.agent.monitor import resources
from faults.agent.monitor.process_state import summarize_processes
from faults.agent.worker.node_registry import WatchedNode

MIB = 2**20
NODE = """
import mmap, os, sys, threading, time
heap = b"x" * 40 * 2**20
with open(sys.argv[1], "rb") as file:
    mapped = mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ)
mapped[::4096]
files = [open(os.devnull) for _ in range(20)]
for _ in range(5):
    threading.Thread(target=time.sleep, args=(100,)).start()
print(os.getpid(), flush=True)
"""


@pytest.fixture
def start(tmp_path, monkeypatch):
    """Start the node under a wrapper shell, and return the PIDs of both."""
    monkeypatch.setattr(resources, "INTERVAL_PER_NODE_S", 0.0)
    (data := tmp_path / "data").write_bytes(b"x" * 40 * MIB)
    with contextlib.ExitStack() as stack:

        def run(*prefix, **env):
            argv = [*prefix, "sh", "-c", '"$@"; true', "sh", sys.executable, "-S", "-c", NODE, data]
            shell = subprocess.Popen(
                argv, stdout=subprocess.PIPE, start_new_session=True, env=os.environ | env
            )
            stack.enter_context(shell)
            stack.callback(os.killpg, shell.pid, signal.SIGKILL)
            return [shell.pid, int(shell.stdout.readline())]

        yield run


@pytest.mark.parametrize("counts_in_stat", [True, False])
def test_a_node_is_its_process_tree_without_mapped_files_or_helpers(start, tmp_path, counts_in_stat):
    node, helper, meter = start(), start(SEATRIAL_BESIDE="1"), resources.ResourceMeter()
    meter._counts_in_stat &= counts_in_stat
    pids = {"n1": [*node, *helper, os.getpid()]}
    used = meter.changes(pids)["n1"]
    assert used.threads == 7
    assert used.open_files == sum(len(os.listdir(f"/proc/{pid}/fd")) for pid in node) > 20
    is_tmpfs = subprocess.check_output(["stat", "-fc", "%T", tmp_path]) == b"tmpfs\n"
    assert 40 < used.memory / MIB - 40 * is_tmpfs < 60
    assert meter.changes(pids) == {}
    assert meter.changes({"n1": []}) == {"n1": None}


@pytest.mark.parametrize(("settled_s", "threads"), [(1000.0, 7), (-1.0, 14)])
def test_a_process_that_the_node_did_not_start_counts_only_if_it_stays(
    start, monkeypatch, settled_s, threads
):
    monkeypatch.setattr(resources, "SETTLED_S", settled_s)
    assert resources.ResourceMeter().changes({"n1": start() + start()})["n1"].threads == threads


@pytest.mark.lab
@pytest.mark.root
@pytest.mark.parametrize("membership", ["namespace", "cgroup", "list"])
def test_all_processes_of_a_node_are_candidates(start, tmp_path, membership):
    pids = start("unshare", "-n")
    (tmp_path / "cgroup.procs").write_text("".join(f"{pid}\n" for pid in pids))
    fields = {"cgroup": {"group": str(tmp_path)}, "list": {"shared": True, "pids": tuple(pids)}}
    identity = (0, os.stat(f"/proc/{pids[0]}/ns/net").st_ino)
    node, found = WatchedNode(membership, 0, "10.0.0.1", -1, identity, **fields.get(membership, {})), {}
    summarize_processes([node], os.stat("/proc/self/ns/net").st_ino, found)
    assert sorted(found[membership]) == sorted(pids)
