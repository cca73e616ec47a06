"""Discovery of containers, pods and their processes by cgroup."""

from __future__ import annotations

import os
import shlex
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from faults.agent.discovery.container_cgroups import CONTAINER, cgroup_path, container_processes
from faults.agent.discovery.location import NodeLocation
from faults.agent.discovery.lookup import Description, NotFound, find
from faults.agent.kernel.members import ExcludedProcesses
from tests.agent.fake_containers import FakeContainers
from tests.agent.host_agent_client import FoundAgent
from tests.builders.agent_client import Refused
from tests.builders.agent_lab import alive, cuts, wait_for
from tests.external_network import differences

ID, UID = "4f2c" * 16, "0a1b2c3d-1111-2222-3333-444455556666"
UNDERLINED = UID.replace("-", "_")


@pytest.fixture
def agent() -> Iterator[FoundAgent]:
    with FoundAgent() as started:
        yield started


@pytest.fixture
def sleeper() -> Iterator[subprocess.Popen[bytes]]:
    process = subprocess.Popen(["sleep", "1000"], start_new_session=True)
    yield process
    process.kill()
    process.wait()


def described(network: FakeContainers, *names: str, **fields: Any) -> list[dict[str, Any]]:
    return [
        {
            "name": n,
            "find": network.find(n),
            "ports": {"api": network.ports[n]},
            **({"addresses": network.addresses[n]} if n in network.shared else {}),
            **fields,
        }
        for n in names or network.names
    ]


def status(pid: int) -> str:
    return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0]


@pytest.mark.parametrize(
    ("name", "argument", "counts"),
    [("exe", "init", False), ("6", "init", False), ("exe", "serve", True), ("geth", "init", True)],
)
def test_runc_init_process_is_not_counted_as_a_process_of_the_container(tmp_path, name, argument, counts):
    (tmp_path / name).symlink_to("/bin/sh")
    (tmp_path / argument).write_text("echo; read line")
    with subprocess.Popen(
        [tmp_path / name, argument],
        cwd=tmp_path,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        start_new_session=True,
    ) as process:
        process.stdout.readline()
        (tmp_path / "cgroup.procs").write_text(f"{process.pid}\n")
        found = container_processes(CONTAINER, str(tmp_path), ExcludedProcesses())
    assert bool(found.members) == counts


# --- the names of groups


@pytest.mark.parametrize("tree", ["", "pids"], ids=["version2", "version1"])
@pytest.mark.parametrize(
    "path",
    [
        f"docker/{ID}",
        f"system.slice/docker-{ID}.scope",
        f"kubepods/burstable/pod{UID}/{ID}",
        f"kubepods.slice/kubepods-pod{UNDERLINED}.slice/cri-containerd-{ID}.scope",
        f"kubelet.slice/kubelet-kubepods.slice/kubelet-kubepods-besteffort.slice"
        f"/kubelet-kubepods-besteffort-pod{UNDERLINED}.slice/crio-{ID}.scope",
        f"docker/{'7' * 64}/kubepods/besteffort/pod{UID}/{ID}",
    ],
)
def test_containers_are_found_under_the_cgroup_names_of_each_runtime(
    path: str, tree: str, sleeper: subprocess.Popen[bytes], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A temporary directory imitates the cgroup v1 or v2 hierarchy."""
    monkeypatch.setattr("faults.agent.discovery.container_cgroups._GROUPS", str(tmp_path))
    top = tmp_path / tree
    group = top / path
    group.mkdir(parents=True)
    (top / "cgroup.procs").touch()
    (tmp_path / ("pids/x" if tree else "cgroup.controllers")).touch()
    (group / "cgroup.procs").write_text(f"{sleeper.pid}\n")
    sibling = group.parent / f"crio-conmon-{ID}.scope"
    sibling.mkdir()
    (sibling / "cgroup.procs").write_text(f"{os.getppid()}\n")
    lookups = [("container", ID, group)] + ([("pod", UID, group.parent)] if "pod" in path else [])
    for method, name, folder in lookups:
        found = find(Description(method, name), ExcludedProcesses())
        assert found.main
        assert (found.main.pid, found.group) == (sleeper.pid, str(folder))
        with pytest.raises(NotFound, match=f"no {method} {name[::-1]} runs on this host"):
            find(Description(method, name[::-1]), ExcludedProcesses())


# --- real groups


@pytest.mark.root
@pytest.mark.parametrize("pods", [False, True], ids=["containers", "pods"])
def test_kill_pause_and_skew_do_not_affect_the_sandbox_process(agent: FoundAgent, pods: bool) -> None:
    with FakeContainers(2, pods=pods) as network:
        aside = subprocess.Popen(
            ["nsenter", f"--net=/run/netns/{network.netns['n1']}", "sleep", "100"], start_new_session=True
        )
        others = [aside, *network.sandboxes.values()]
        try:
            found = agent.ask("attach", nodes=described(network))["nodes"]
            assert found["n1"]["pids"] == [network.pids["n1"]]
            assert found["n1"]["addresses"] == network.addresses["n1"]
            state: dict[str, Any] = {"clocks": {"n1": {"offset_s": 3600.0}}}
            assert agent.change(1, state | {"status": {"n1": {"is": "paused"}}})["problems"] == []
            agent.event("paused", node="n1")
            assert agent.event("clock", node="n1")["pids"] == [network.pids["n1"]]
            assert status(network.pids["n1"]) in "Tt"
            assert [status(p.pid) for p in others] == ["S"] * len(others)
            assert observed_states(agent) == {"n1": "stopped", "n2": "running"}
            agent.change(2, {"status": {"n1": {"is": "down", "signal": "kill"}}})
            assert agent.event("down", node="n1")["gone"] == [network.pids["n1"]]
            assert [alive(p.pid) for p in others] == [True] * len(others)
            assert observed_states(agent) == {"n1": "none", "n2": "running"}
        finally:
            aside.kill()
            aside.wait()


@pytest.mark.root
def test_the_time_as_runc_init_is_no_escape_from_a_fault(agent: FoundAgent) -> None:
    with FakeContainers(1) as network:
        agent.ask("attach", nodes=described(network))
        agent.change(1, {"status": {"n1": {"is": "paused"}}})
        agent.event("paused", node="n1")
        join = f"echo $$ > {cgroup_path(CONTAINER, network.ids['n1'])}/cgroup.procs"
        script = f"printf 'runc:[2:INIT]' > /proc/$$/comm; {join}; read -t 1.5; exec sleep 100"
        with subprocess.Popen(["bash", "-c", script], stdin=subprocess.PIPE, start_new_session=True) as init:
            try:
                assert 0 < agent.event("place", why="a new process appeared")["leaked_s"] < 1.4
            finally:
                init.kill()


def observed_states(agent: FoundAgent) -> dict[str, str]:
    """Return the nodes' process states as the monitor reports them."""
    return dict(agent.ask("processes", monitor=True)["nodes"])


@pytest.mark.root
def test_pod_without_containers_is_down_but_keeps_its_namespace_and_faults(agent: FoundAgent) -> None:
    with FakeContainers(2, pods=True) as network:
        network.end("n1")
        found = agent.ask("attach", nodes=described(network))["nodes"]["n1"]
        inode = os.stat(f"/run/netns/{network.netns['n1']}").st_ino
        no_processes = {"pids": [], "since": None}
        assert found == {
            "addresses": network.addresses["n1"],
            "netns": inode,
            "shared": False,
            **no_processes,
        }
        assert observed_states(agent) == {"n1": "none", "n2": "running"}
        agent.change(1, cuts([["n1"], ["n2"]], (0, 1)) | {"status": {"n1": {"is": "paused"}}})
        assert network.reach() == {("n2", "n1")}
        network.start("n1", wait=False)
        location = agent.event("place", node="n1")
        assert (location["pids"], location["netns"]) == ([network.pids["n1"]], inode)
        assert 0 < location["leaked_s"] < 1.5
        assert status(network.pids["n1"]) in "Tt"
        assert network.reach() == {("n2", "n1")}


@pytest.mark.root
def test_containers_that_share_a_namespace_are_distinguished_by_cgroup(agent: FoundAgent) -> None:
    with FakeContainers(2, shared=True) as network:
        found = agent.ask("attach", nodes=described(network))["nodes"]
        assert {n: p["pids"] for n, p in found.items()} == {n: [network.pids[n]] for n in network.names}
        agent.change(1, {"status": {"n1": {"is": "down", "signal": "kill"}}})
        agent.event("down", node="n1")
        assert alive(network.pids["n2"])
        assert observed_states(agent) == {"n1": "none", "n2": "running"}


@pytest.mark.root
def test_stopped_container_is_reported_as_missing(agent: FoundAgent) -> None:
    with FakeContainers(1) as network:
        network.end("n1")
        for find_by in (network.find("n1"), {"pod": UID}):
            with pytest.raises(Refused, match=r"n1: no (process|pod)") as refused:
                agent.ask("attach", nodes=[{"name": "n1", "find": find_by}])
            assert refused.value.kind == "missing"


def test_rediscovery_does_not_rescan_the_hosts_cgroups(
    sleeper: subprocess.Popen[bytes], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("faults.agent.discovery.container_cgroups._GROUPS", str(tmp_path))
    (tmp_path / "cgroup.controllers").touch()
    (tmp_path / ID).mkdir()
    (tmp_path / ID / "cgroup.procs").write_text(f"{sleeper.pid}\n")
    location = NodeLocation("n1", Description("container", ID))
    location.update(find(location.what, ExcludedProcesses()))
    monkeypatch.setattr("faults.agent.discovery.lookup.cgroup_path", None)
    again = location.discover(ExcludedProcesses())
    assert again
    assert again.main.pid == location.main.pid
    location.leave()


# --- replaced by others


@pytest.mark.root
@pytest.mark.parametrize("pods", [False, True], ids=["containers", "pods"])
def test_active_faults_are_reapplied_to_a_replacement_container(agent: FoundAgent, pods: bool) -> None:
    with FakeContainers(3, pods=pods) as network:
        agent.ask("attach", nodes=described(network))
        agent.ask("watch", monitor=True, pairs=[["n1", "n2"], ["n2", "n1"]])
        state = cuts([["n1"], ["n2"]], (0, 1), (1, 0)) | {"clocks": {"n1": {"offset_s": 3600.0}}}
        agent.change(1, state | {"status": {"n1": {"is": "paused"}}})
        agent.event("paused", node="n1")
        before = network.ids["n1"]
        network.replace("n1", wait=False)
        agent.ask("refind", nodes={"n1": network.find("n1")})
        location = agent.event("place", node="n1", pids=[network.pids["n1"]])
        assert before != network.ids["n1"]
        assert location["netns"] == os.stat(f"/run/netns/{network.netns['n1']}").st_ino
        assert 0 < location["leaked_s"] < 2.0
        assert status(network.pids["n1"]) in "Tt"
        assert observed_states(agent)["n1"] == "stopped"
        assert network.reach() == network.everything() - {("n1", "n2"), ("n2", "n1")}
        agent.change(2, {"clocks": {"n1": {"offset_s": 3600.0}}})
        agent.event("resumed", node="n1")
        assert wait_for(lambda: network.ask("n3", "n1"))  # it was stopped while it began
        assert abs(ahead_s(network, "n1") - 3600) < 5
        agent.change(3)
        assert abs(ahead_s(network, "n1")) < 5
        assert network.reach() == network.everything()


def ahead_s(network: FakeContainers, name: str) -> float:
    response = network.ask("n3", name)
    assert response
    return (int(response["clock_ns"]) - time.time_ns()) / 1e9


@pytest.mark.root
def test_partition_survives_the_replacement_of_all_containers_at_once(agent: FoundAgent) -> None:
    with FakeContainers(3) as network:
        agent.ask("attach", nodes=described(network))
        agent.change(1, cuts([["n1"], ["n2"]], (0, 1), (1, 0)))
        agent.ask("watch", monitor=True, pairs=[["n1", "n2"], ["n2", "n1"]])
        for pair in (["n1", "n2"], ["n2", "n1"]):
            agent.event("beat", pair=pair, through=False)
        agent.ask("refind", nodes=dict.fromkeys(network.names))
        agent.event("place", node="n3", netns=0)
        assert network.reach() == network.everything()
        addresses = network.addresses
        network.addresses = {"n1": addresses["n2"], "n2": addresses["n1"], "n3": addresses["n3"]}
        for name in network.names:  # n2 has its former address until it is found: that is n1's by now
            network.replace(name)
            agent.ask("refind", nodes={name: network.find(name)})
            agent.event("place", node=name, pids=[network.pids[name]])
        assert network.reach() == network.everything() - {("n1", "n2"), ("n2", "n1")}
        assert not [e for e in agent.events if e["event"] == "problem" and "partitions" in e["text"]]
        assert not [e for e in agent.events if e["event"] == "beat" and e["through"]], "it reached another"


@pytest.mark.root
def test_faults_are_removed_from_a_container_that_no_longer_belongs_to_a_node(agent: FoundAgent) -> None:
    """The container of n1 keeps running while detached, and is then attached to the node again."""
    with FakeContainers(3) as network:
        before = network.snapshot()
        agent.ask("attach", nodes=described(network))
        state: dict[str, Any] = {"status": {"n1": {"is": "paused"}}, "clocks": {"n1": {"offset_s": 3600.0}}}
        agent.change(1, cuts([["n1"], ["n2"]], (0, 1), (1, 0)) | state)
        agent.event("paused", node="n1")
        agent.ask("refind", nodes={"n1": None})
        location = agent.event("place", node="n1")
        assert (location["pids"], location["netns"], location["leaked_s"]) == ([], 0, 0.0)
        assert wait_for(lambda: network.ask("n3", "n1") is not None and abs(ahead_s(network, "n1")) < 5)
        assert observed_states(agent)["n1"] == "none"
        spaces = lambda: network.snapshot()["namespaces"][network.netns["n1"]]  # noqa: E731
        assert spaces() == before["namespaces"][network.netns["n1"]]
        agent.ask("refind", nodes={"n1": network.find("n1")})
        agent.event("place", node="n1", pids=[network.pids["n1"]])
        assert status(network.pids["n1"]) in "Tt"
        assert agent.ask("bye") == {"left": []}
        assert differences(before, network.snapshot()) == []


@pytest.mark.root
def test_invalid_rediscovery_request_changes_no_node(agent: FoundAgent) -> None:
    with FakeContainers(1) as network:
        agent.ask("attach", nodes=described(network))
        for nodes, why in (({"n1": {"pid": "7"}}, "needs exactly one of"), ({"n9": None}, "no node 'n9'")):
            with pytest.raises(Refused, match=why):
                agent.ask("refind", nodes={"n1": None} | nodes)
        assert agent.members("n1")


# --- brought back by others

DOWN = {"status": {"n1": {"is": "down", "signal": "kill"}}}


@pytest.mark.root
def test_host_command_restarts_a_killed_container(agent: FoundAgent) -> None:
    with FakeContainers(2) as network:
        agent.ask("attach", nodes=described(network, "n1", back=network.back("n1")))
        for generation in (1, 3):
            agent.change(generation, DOWN)
            agent.event("down", node="n1")
            agent.listen(0.3)
            assert agent.members("n1") == []
            agent.change(generation + 1)
            pid = agent.event("started", node="n1", why="heal")["pid"]
            assert wait_for(lambda pid=pid: (network.ask("n2", "n1", 0.3) or {}).get("pid") == pid)
        agent.change(5, {}, events=[{"do": "restart", "nodes": ["n1"], "signal": "kill"}])
        assert agent.event("started", node="n1", why="restart")["pid"] != pid
        assert agent.ask("bye") == {"left": []}
        assert wait_for(lambda: network.ask("n2", "n1", 0.3))


@pytest.mark.root
def test_undo_record_restarts_the_container_after_the_agent_is_killed(agent: FoundAgent) -> None:
    with FakeContainers(2) as network:
        agent.ask("attach", nodes=described(network, "n1", back=network.back("n1")))
        agent.change(1, DOWN)
        agent.event("down", node="n1")
        agent.ask("refind", nodes={"n1": {"container": "e" * 64}})  # others have made another, not yet begun
        agent.ask("refind", nodes={"n1": network.find("n1")})
        os.kill(agent.pid, signal.SIGKILL)
        assert wait_for(lambda: network.ask("n2", "n1", 0.3) is not None)
        assert agent.heal()["left"] == []


@pytest.mark.root
@pytest.mark.parametrize(("error", "is_left"), [("the engine is down", True), ("No such container", False)])
def test_failed_restart_command_is_reported_and_listed_as_a_leftover_if_the_node_stays_down(
    agent: FoundAgent, error, is_left
) -> None:
    with FakeContainers(1) as network:
        back = ["sh", "-c", f"echo first; echo {error} >&2; exit 1"]
        agent.ask("attach", nodes=described(network, "n1", back=back))
        agent.change(1, DOWN)
        agent.event("down", node="n1")
        agent.change(2)
        problem = agent.event("problem", command="start")
        assert problem["text"].endswith(f"exit 1: {error}")
        assert [error in text for text in agent.ask("bye")["left"]] == [True] * is_left


@pytest.mark.root
def test_a_stop_command_that_fails_is_reported(agent: FoundAgent) -> None:
    with FakeContainers(1) as network:
        agent.ask("attach", nodes=described(network, "n1", down=["false"], back=network.back("n1")))
        agent.change(1, DOWN)
        agent.event("problem", node="n1", command="stop")
        agent.change(2)
        agent.event("started", node="n1")


@pytest.mark.root
def test_restart_command_runs_only_after_the_stop_command_finishes(agent: FoundAgent, tmp_path: Path) -> None:
    left = tmp_path / "left"
    with FakeContainers(2) as network:
        down = ["sh", "-c", f"sleep 0.5; touch {left}"]
        back = ["sh", "-c", f"test -e {left} && {shlex.join(network.back('n1'))}"]
        agent.ask("attach", nodes=described(network, "n1", down=down, back=back))
        agent.change(1, DOWN)
        agent.event("down", node="n1")
        agent.change(2)
        agent.event("started", node="n1", why="heal")
        assert not [e for e in agent.events if e["event"] == "problem"]


@pytest.mark.root
@pytest.mark.parametrize("pods", [False, True], ids=["containers", "pods"])
def test_a_supervised_node_stays_down_during_a_kill_and_its_supervisor_restarts_it_afterwards(
    agent: FoundAgent, pods: bool
) -> None:
    with FakeContainers(2, pods=pods) as network:
        agent.ask("attach", nodes=described(network, supervised=True))
        network.supervise("n1")
        agent.change(1, DOWN)
        for _ in range(3):
            agent.event("down", node="n1")
        agent.change(2)
        agent.event("started", node="n1", why="supervisor")
        assert wait_for(lambda: network.ask("n2", "n1", 0.3))
        agent.change(3, {}, events=[{"do": "restart", "nodes": ["n1"], "signal": "kill"}])
        agent.event("exited", node="n1", pid=network.pids["n1"])
        agent.event("started", node="n1", why="supervisor")
        assert not [e for e in agent.events if e["event"] in ("problem", "lapsed")]


@pytest.mark.root
def test_node_with_both_a_restart_command_and_a_supervisor_is_rejected(agent: FoundAgent) -> None:
    with FakeContainers(1) as network, pytest.raises(Refused, match="n1: 'run', 'back' and 'supervised'"):
        agent.ask("attach", nodes=described(network, back=["true"], supervised=True))
