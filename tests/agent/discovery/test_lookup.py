"""Every discovery method for existing nodes, and its error messages."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from faults.agent.discovery.location import NodeLocation, namespace_of
from faults.agent.discovery.lookup import Description, NotFound, find, read_description
from faults.agent.kernel.members import ExcludedProcesses, all_processes
from tests.agent.host_agent_client import FoundAgent
from tests.builders.agent_client import Refused
from tests.builders.agent_lab import wait_for
from tests.external_network import ExternalNetwork, differences

pytestmark = [pytest.mark.root, pytest.mark.full]


@pytest.fixture(scope="module")
def network() -> Iterator[ExternalNetwork]:
    with ExternalNetwork(3, ipv6=True) as external:
        yield external


@pytest.fixture
def agent() -> Iterator[FoundAgent]:
    with FoundAgent() as started:
        yield started


def no_foreign_session() -> ExcludedProcesses:
    """Exclude no session from the lookup."""
    return ExcludedProcesses()


def command_of(network: ExternalNetwork, name: str) -> str:
    return rf"external_network\.py {name} .* {network.mark}$"


def test_node_is_found_by_pid_file(network: ExternalNetwork) -> None:
    found = find(Description("pidfile", str(network.pidfiles["n1"])), no_foreign_session())
    assert found.main
    assert found.main.pid == network.pids["n1"]


def test_node_is_found_by_full_or_relative_cgroup_path(network: ExternalNetwork) -> None:
    folder = network.group("n2")
    for name in (folder, "/" + os.path.basename(folder), os.path.basename(folder)):
        found = find(Description("cgroup", name), no_foreign_session())
        assert found.main
        assert (found.main.pid, found.group) == (network.pids["n2"], folder)


def test_node_is_found_by_network_namespace_name(network: ExternalNetwork) -> None:
    name = network.netns["n3"]
    assert find(Description("netns", name), no_foreign_session()).namespace == f"/run/netns/{name}"
    assert find(Description("netns", f"/run/netns/{name}"), no_foreign_session()).main is None


def test_lookup_by_command_returns_the_root_of_the_matching_process_tree() -> None:
    """A shell and its child both match the pattern; the shell is the main process."""
    mark = f"seatrial-tree-{os.getpid()}"
    script = f"{sys.executable} -c 'import time; time.sleep(100)  # {mark}' & wait  # {mark}"
    shell = subprocess.Popen(["sh", "-c", script], start_new_session=True)
    try:
        assert wait_for(
            lambda: len(Path(f"/proc/{shell.pid}/task/{shell.pid}/children").read_text().split()) == 1
        )
        found = find(Description("command", mark), no_foreign_session())
        assert found.main
        assert found.main.pid == shell.pid
    finally:
        os.killpg(shell.pid, 9)
        shell.wait()


def test_ambiguous_command_pattern_is_rejected_with_the_matching_pids(network: ExternalNetwork) -> None:
    with pytest.raises(ValueError, match="matches 3 processes") as refused:
        find(Description("command", rf"external_network\.py n\d .* {network.mark}$"), no_foreign_session())
    assert all(str(pid) in str(refused.value) for pid in network.pids.values())


@pytest.mark.parametrize(
    ("method", "value", "text"),
    [
        ("pidfile", "/nonexistent/x.pid", "pid file /nonexistent/x.pid cannot be read: No such file"),
        ("cgroup", "/no/such/group", "there is no cgroup /no/such/group"),
        ("cgroup", "../../etc", "there is no cgroup"),
        ("command", "no process is called like this, ever$", "no process has a command line that matches"),
        ("netns", "no-such-name", "no network namespace /run/netns/no-such-name"),
    ],
)
def test_lookup_of_a_missing_target_raises_not_found(method: str, value: str, text: str) -> None:
    with pytest.raises(NotFound, match=text):
        find(Description(method, value), no_foreign_session())


@pytest.mark.skipif(os.path.isdir("/run/systemd/system"), reason="systemd runs here")
def test_unit_lookup_reports_that_systemd_is_not_running() -> None:
    with pytest.raises(NotFound, match=r"unit geth.service cannot be looked up: systemd is not running"):
        find(Description("unit", "geth.service"), no_foreign_session())


def test_stale_or_invalid_pid_file_raises_not_found(tmp_path: Path) -> None:
    ended = subprocess.Popen(["true"])
    ended.wait()
    file = tmp_path / "x.pid"
    for text, why in (
        (str(ended.pid), "which is not running"),
        ("", "no process ID"),
        ("x1", "no process ID"),
    ):
        file.write_text(text)
        with pytest.raises(NotFound, match=why):
            find(Description("pidfile", str(file)), no_foreign_session())


def test_fifo_oversized_and_binary_pid_files_raise_not_found(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    (tmp_path / "huge").write_text("9" * 40)
    (tmp_path / "bytes").write_bytes(bytes(range(256)))
    for name in ("pipe", "huge", "bytes", "/dev/zero"):
        with pytest.raises(NotFound, match="contains no process ID"):
            find(Description("pidfile", str(tmp_path / name)), no_foreign_session())


def test_catastrophically_slow_command_pattern_times_out() -> None:
    sleeper = subprocess.Popen(
        [sys.executable, "-c", "import time; time.sleep(1000)", "a" * 60], start_new_session=True
    )
    try:
        assert wait_for(lambda: "a" * 60 in Path(f"/proc/{sleeper.pid}/cmdline").read_text()), "not begun"
        with pytest.raises(ValueError, match="takes more than 2 s; simplify"):
            find(Description("command", r"a(a|a)*\$"), no_foreign_session())
    finally:
        sleeper.kill()
        sleeper.wait()


def test_root_cgroup_is_rejected_as_a_node() -> None:
    for name in (".", "/sys/fs/cgroup/pids", "/sys/fs/cgroup/pids/"):
        with pytest.raises(ValueError, match="contains every process"):
            find(Description("cgroup", name), no_foreign_session())


@pytest.mark.parametrize(
    "raw", [{}, {"pidfile": "a", "netns": "b"}, {"pid": "7"}, {"netns": ""}, {"pidfile": 7}, {"command": "("}]
)
def test_invalid_find_descriptions_are_rejected(raw: dict[str, object]) -> None:
    with pytest.raises(ValueError):
        read_description(raw)


@pytest.mark.parametrize("value", ["a/b", ".."])
def test_namespace_names_with_path_components_are_rejected(value: str) -> None:
    with pytest.raises(ValueError, match="is not a valid network namespace name"):
        find(Description("netns", value), no_foreign_session())


# --- attach


def test_attach_returns_the_addresses_pids_and_namespace_of_each_node(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    before = network.snapshot()
    by_netns = agent.attach(network, "n1", by="netns")
    by_pid = agent.attach(network, "n2")
    nodes = [{"name": "n3", "find": {"command": command_of(network, "n3")}}]
    by_command = agent.ask("attach", nodes=nodes)["nodes"]
    for name, found in (("n1", by_netns), ("n2", by_pid), ("n3", by_command)):
        assert found[name].pop("since") < time.monotonic()
        assert found[name] == {
            "addresses": network.addresses[name],
            "pids": [network.pids[name]],
            "netns": os.stat(f"/proc/{network.pids[name]}/ns/net").st_ino,
            "shared": False,
        }
    assert [m["pid"] for m in agent.members("n1")] == [network.pids["n1"]]
    assert differences(before, network.snapshot()) == []


def test_attach_lists_all_missing_nodes_and_attaches_none(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    lookups = [{"netns": "nowhere"}, {"pidfile": str(network.pidfiles["n2"])}, {"pidfile": "/nowhere"}]
    nodes = [{"name": f"a{i}", "find": lookup} for i, lookup in enumerate(lookups)]
    with pytest.raises(Refused, match=r"a0: .*nowhere.*; a2: ") as refused:
        agent.ask("attach", nodes=nodes)
    assert refused.value.kind == "missing"
    assert agent.ask("members") == {}


def test_two_nodes_cannot_refer_to_the_same_processes(network: ExternalNetwork, agent: FoundAgent) -> None:
    agent.attach(network, "n1")
    same = [{"name": "again", "find": {"pidfile": str(network.pidfiles["n1"])}, "ports": {"api": 7000}}]
    with pytest.raises(Refused, match="n1 and again are the same processes"):
        agent.ask("attach", nodes=same)
    with pytest.raises(Refused, match="does not identify its processes"):
        agent.ask("attach", nodes=[{"name": "again", "find": {"netns": network.netns["n1"]}}])
    assert not agent.ask("attach", nodes=[])["nodes"]


@pytest.mark.parametrize(
    ("fields", "text"),
    [
        ({"find": {"pid": "7"}}, "needs exactly one of"),
        ({"ports": {"api": 70000}}, "is not a valid port"),
        ({"addresses": ["10.0.0"]}, "is not an IP address"),
        ({"name": "@x"}, "not a valid node name"),
    ],
)
def test_invalid_attach_request_is_rejected_with_a_reason(
    network: ExternalNetwork, agent: FoundAgent, fields: dict[str, object], text: str
) -> None:
    node = {"name": "n1", "find": {"pidfile": str(network.pidfiles["n1"])}, **fields}
    with pytest.raises(Refused, match=text):
        agent.ask("attach", nodes=[node])
    with pytest.raises(Refused, match="does not support 'create'"):
        agent.ask("create", nodes=[{"name": "n1"}])


def test_namespace_with_an_unusual_name_is_found_by_inode() -> None:
    name = f"{os.getpid()} odd\\ n\u00e4me"
    subprocess.run(["ip", "netns", "add", name], check=True)
    try:
        inode = os.stat(f"/run/netns/{name}").st_ino
        found = namespace_of(inode)
        assert found is not None
        assert os.fstat(found).st_ino == inode
        os.close(found)
    finally:
        subprocess.run(["ip", "netns", "del", name], check=True)


def test_path_that_is_not_a_network_namespace_is_named_in_the_error(
    agent: FoundAgent, tmp_path: Path
) -> None:
    os.mkfifo(tmp_path / "pipe")
    for path in (tmp_path / "pipe", Path("/proc/self/ns/uts"), tmp_path):
        with pytest.raises(Refused, match=f"x: .*{path}"):
            agent.ask("attach", nodes=[{"name": "x", "find": {"netns": str(path)}}])


def test_a_process_that_connects_to_the_agent_is_not_counted_as_a_node(
    agent: FoundAgent, tmp_path: Path
) -> None:
    (tmp_path / "us").write_text(str(os.getpid()))
    with pytest.raises(Refused, match="belongs to Seatrial") as refused:
        agent.ask("attach", nodes=[{"name": "x", "find": {"pidfile": str(tmp_path / "us")}}])
    assert refused.value.kind == "missing"
    sleeper = subprocess.Popen(["sleep", "1000"], start_new_session=True)
    try:
        foreign = no_foreign_session()
        foreign.serve(sleeper.pid)
        known = all_processes(foreign)
        assert not {sleeper.pid, os.getpid(), os.getppid()} & known.keys()
        foreign.serve(os.getpid())
        assert sleeper.pid in all_processes(foreign)
    finally:
        sleeper.kill()
        sleeper.wait()


def test_node_cannot_be_a_descendant_of_another_node(agent: FoundAgent, tmp_path: Path) -> None:
    parent = subprocess.Popen(
        ["sh", "-c", "sleep 1000 & echo $!; wait"], stdout=subprocess.PIPE, text=True, start_new_session=True
    )
    assert parent.stdout
    pids = {"above": parent.pid, "below": int(parent.stdout.readline())}
    try:
        nodes = []
        for name, pid in pids.items():
            (tmp_path / name).write_text(str(pid))
            nodes.append(
                {"name": name, "find": {"pidfile": str(tmp_path / name)}, "addresses": ["192.0.2.1"]}
            )
        for order in (nodes, nodes[::-1]):
            with pytest.raises(Refused, match=f"have process {pids['below']} .*in common"):
                agent.ask("attach", nodes=order)
    finally:
        os.killpg(parent.pid, 9)
        parent.wait()


def test_processes_in_a_shared_namespace_are_assigned_by_ancestry_or_cgroup(agent: FoundAgent) -> None:
    with ExternalNetwork(3, shared=True) as network:
        child = subprocess.Popen(
            ["nsenter", f"--net=/run/netns/{network.netns['n1']}", "sleep", "100"], start_new_session=True
        )
        try:
            group = network.group("n2")
            Path(group, "cgroup.procs").write_text(str(child.pid))
            agent.attach(network, "n1")
            node = {"name": "n2", "find": {"cgroup": group}, "addresses": network.addresses["n2"]}
            found = agent.ask("attach", nodes=[node])["nodes"]
            assert found["n2"]["pids"] == sorted([network.pids["n2"], child.pid])
            assert [m["pid"] for m in agent.members("n1")] == [network.pids["n1"]]
        finally:
            child.kill()
            child.wait()


def test_systemd_unit_is_resolved_to_its_cgroup_once(
    network: ExternalNetwork, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A script imitates systemctl."""
    group = network.group("n1", "freezer")
    systemctl = tmp_path / "systemctl"
    systemctl.write_text(f'#!/bin/sh\ntest "$5" = geth.service && echo /{os.path.basename(group)} || echo\n')
    systemctl.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr("faults.agent.discovery.lookup._SYSTEMD", str(tmp_path))
    found = find(Description("unit", "geth.service"), no_foreign_session())
    assert found.main
    assert (found.main.pid, found.group) == (network.pids["n1"], group)
    with pytest.raises(NotFound, match=r"unit other\.service is not running"):
        find(Description("unit", "other.service"), no_foreign_session())
    location = NodeLocation("n1", Description("unit", "geth.service"))
    location.update(found)
    systemctl.unlink()  # it is not asked again
    again = location.discover(no_foreign_session())
    assert again
    assert again.main == found.main
    location.leave()
