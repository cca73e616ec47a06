"""Kills, pauses and clock skew on existing nodes, including nodes that are replaced externally."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.agent.host_agent_client import FoundAgent, halves
from tests.builders.agent_lab import alive, cuts, wait_for
from tests.external_network import ExternalNetwork, differences

pytestmark = [pytest.mark.root, pytest.mark.full]

HOUR_NS = 3600 * 10**9


@pytest.fixture
def network() -> Iterator[ExternalNetwork]:
    with ExternalNetwork(3) as external:
        yield external


@pytest.fixture
def agent() -> Iterator[FoundAgent]:
    with FoundAgent() as started:
        yield started


def stopped(pid: int) -> bool:
    return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] in "Tt"


def down(*names: str) -> dict[str, Any]:
    return {"status": {n: {"is": "down", "signal": "kill"} for n in names}}


def paused(*names: str) -> dict[str, Any]:
    return {"status": {n: {"is": "paused"} for n in names}}


def ahead(*names: str) -> dict[str, Any]:
    return {"clocks": {n: {"offset_s": 3600.0} for n in names}}


def run_of(network: ExternalNetwork, name: str) -> list[str]:
    """The node's own command line, as a scenario would give it."""
    line = Path(f"/proc/{network.pids[name]}/cmdline").read_bytes().rstrip(b"\0").split(b"\0")
    return [argument.decode() for argument in line]


# --- kill, restart, start


def test_killed_node_without_a_start_command_or_supervisor_stays_down(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(network)
    agent.change(1, down("n1"))
    gone = agent.event("down", node="n1")
    assert network.pids["n1"] in gone["gone"]
    assert not alive(network.pids["n1"])
    assert agent.event("exited", node="n1")["expected"]
    agent.change(2)
    agent.listen(0.5)
    assert agent.members("n1") == []
    assert not [e for e in agent.events if e["event"] in ("started", "lapsed", "problem")]


def test_node_restarted_by_its_supervisor_during_a_kill_fault_is_killed_again(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(network)
    network.supervise("n1")
    agent.change(1, down("n1"))
    agent.event("down", node="n1")
    location = agent.event("place", node="n1")
    assert 0 <= location["leaked_s"] < 1.0
    agent.event("down", node="n1")  # down again, possibly before the previous event was emitted
    agent.change(2)
    assert wait_for(lambda: network.ask("n2", "n1", 0.3) is not None)
    assert not [e for e in agent.events if e["event"] == "started"]


def test_killed_node_is_restarted_by_its_supervisor_not_by_the_agent_even_if_it_has_a_run_command(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(network, "n1", run=run_of(network, "n1"))
    network.supervise("n1")
    agent.change(1, down("n1"))
    for _ in range(3):
        agent.event("down", node="n1")
    assert agent.event("place", node="n1")["leaked_s"] < 1.0
    agent.change(2)
    again = agent.event("started", node="n1", why="supervisor")["pid"]
    assert wait_for(lambda: (network.ask("n2", "n1", 0.3) or {}).get("pid") == again)
    agent.listen(0.5)
    assert [m["pid"] for m in agent.members("n1")] == [again] == [network.pids["n1"]]
    assert not [e for e in agent.events if e["event"] in ("lapsed", "problem")]


def test_node_restarted_by_the_agent_is_stopped_when_its_supervisor_starts_a_replacement(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(network, "n1", run=run_of(network, "n1"))
    agent.change(1, down("n1"))
    agent.event("down", node="n1")
    agent.change(2)
    restarted_pid = agent.event("started", node="n1", why="heal")["pid"]
    assert wait_for(lambda: (network.ask("n2", "n1", 0.3) or {}).get("pid") == restarted_pid)
    network.supervise("n1")  # it finds the port taken as long as ours lives
    assert wait_for(lambda: not alive(restarted_pid))
    assert wait_for(lambda: (network.ask("n2", "n1", 0.3) or {}).get("pid") == network.pids["n1"])
    assert wait_for(lambda: [m["pid"] for m in agent.members("n1")] == [network.pids["n1"]])


def test_unrelated_child_of_the_nodes_launcher_is_not_mistaken_for_a_restart(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    """An example is a script that starts the nodes and then inspects them from inside their namespaces."""
    agent.attach(network, "n1", run=run_of(network, "n1"))
    agent.change(1, down("n1"))
    agent.event("down", node="n1")
    agent.change(2)
    restarted_pid = agent.event("started", node="n1", why="heal")["pid"]
    bystander = subprocess.Popen(["ip", "netns", "exec", network.netns["n1"], "sleep", "1000"])
    try:
        assert wait_for(lambda: bystander.pid in [m["pid"] for m in agent.members("n1")])
        agent.listen(1.0)
        assert alive(restarted_pid)
    finally:
        bystander.kill()
        bystander.wait()


def test_supervisor_restart_outside_a_fault_is_reported(network: ExternalNetwork, agent: FoundAgent) -> None:
    """Otherwise the node would count as permanently down."""
    agent.attach(network, "n1", run=run_of(network, "n1"))
    agent.attach(network, "n2", by="netns")
    network.supervise("n1", "n2")
    for name in ("n1", "n2"):
        os.kill(network.pids[name], signal.SIGKILL)
        agent.event("exited", node=name)
        assert agent.event("place", node=name)["pids"]


def test_restart_with_wipe_leaves_no_process_running_on_the_old_data(
    network: ExternalNetwork, agent: FoundAgent, tmp_path: Path
) -> None:
    """A process that the supervisor starts before the wipe is killed too."""
    (tmp_path / "old").write_text("x" * 1000)
    agent.attach(network, "n1", data=str(tmp_path))
    network.supervise("n1")
    event = {"do": "restart", "nodes": ["n1"], "signal": "kill", "wipe": True}
    agent.change(1, {}, events=[event])
    assert agent.event("place", node="n1")["pids"]
    assert not (tmp_path / "old").exists()


def test_start_fails_for_an_attached_node_without_a_run_command(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(network, "n1")
    assert "not started by Seatrial" in agent.ask("start", nodes=["n1"])["errors"]["n1"]


def test_killed_node_is_restarted_with_its_original_process_attributes(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    group = network.group("n1")
    before = network.snapshot()
    agent.attach(network, "n1", run=run_of(network, "n1"), log=str(network.folder / "again.log"))
    agent.change(1, down("n1"))
    agent.event("down", node="n1")
    agent.change(2)
    again = agent.event("started", node="n1", why="heal")["pid"]
    assert wait_for(lambda: (network.ask("n2", "n1", 0.3) or {}).get("pid") == again)
    assert os.getsid(again) == again
    assert str(again) in Path(group, "cgroup.procs").read_text().split()
    assert agent.ask("bye") == {"left": []}
    assert wait_for(lambda: not alive(agent.pid))
    assert alive(again)  # it is not ours to end
    network.pids["n1"] = again
    (was,), (now,) = before["processes"]["n1"], network.snapshot()["processes"]["n1"]
    assert {k: v for k, v in was.items() if k not in ("pid", "started")} == {
        k: v for k, v in now.items() if k not in ("pid", "started")
    }


def test_node_is_restarted_with_its_original_user_and_groups(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    prefix = ["setpriv", "--reuid", "65534", "--regid", "65533", "--groups", "65532"]
    argv = ["nsenter", f"--net=/run/netns/{network.netns['n1']}", *prefix, "sleep", "1000"]
    network.end("n1")
    process = subprocess.Popen(argv, start_new_session=True)
    try:
        network.pidfiles["n1"].write_text(str(process.pid))
        assert wait_for(lambda: Path(f"/proc/{process.pid}/comm").read_text() == "sleep\n")
        agent.attach(network, "n1", run=["sleep", "2000"])
        agent.change(1, [], events=[{"do": "restart", "nodes": ["n1"], "signal": "kill"}])
        again = agent.event("started", node="n1", why="restart")["pid"]
        status = Path(f"/proc/{again}/status").read_text().splitlines()
        status_fields = {k: v.split() for k, v in (line.split(":", 1) for line in status)}
        assert (status_fields["Uid"][1], status_fields["Gid"][1], status_fields["Groups"]) == (
            "65534",
            "65533",
            ["65532"],
        )
        os.kill(again, signal.SIGKILL)
    finally:
        process.kill()
        process.wait()


def test_restart_of_a_supervised_node_kills_only_the_old_process(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(network)
    network.supervise("n1")
    old = network.pids["n1"]
    agent.change(1, {}, events=[{"do": "restart", "nodes": ["n1"], "signal": "kill"}])
    location = agent.event("place", node="n1")
    new = location["pids"][0]
    assert new != old
    assert location["leaked_s"] == 0.0  # nothing holds for it
    agent.listen(0.5)
    assert alive(new)
    assert [e for e in agent.events if e["event"] == "exited" and e["pid"] == old]


def test_undo_record_restarts_the_node_after_the_agent_is_killed(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(network, "n1", run=run_of(network, "n1"))
    agent.change(1, down("n1"))
    agent.event("down", node="n1")
    os.kill(agent.pid, signal.SIGKILL)
    assert wait_for(lambda: network.ask("n2", "n1", 0.3) is not None)
    assert agent.heal()["left"] == []
    assert wait_for(lambda: len(network.snapshot()["processes"]["n1"]) == 1, 2)


def test_node_in_a_shared_namespace_is_restarted_from_the_undo_record_after_the_agent_is_killed(
    agent: FoundAgent,
) -> None:
    with ExternalNetwork(3, shared=2) as network:
        agent.attach(network, "n1", run=run_of(network, "n1"))
        agent.attach(network, "n2", "n3")
        agent.change(1, down("n1"))
        agent.event("down", node="n1")
        os.kill(agent.pid, signal.SIGKILL)
        assert wait_for(lambda: network.ask("n3", "n1", 0.3) is not None)
        assert agent.heal()["left"] == []


# --- pause


def test_attached_node_is_paused_and_resumed_without_leftovers(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    before = network.snapshot()
    agent.attach(network)
    agent.change(1, paused("n1"))
    assert agent.event("paused", node="n1")["leaked_s"] < 0.5
    assert stopped(network.pids["n1"])
    agent.change(2)
    agent.event("resumed", node="n1")
    assert network.ask("n2", "n1")
    assert differences(before, network.snapshot()) == []


def test_node_started_during_a_pause_is_resumed_after_the_agent_is_killed(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(network, "n1", run=run_of(network, "n1"))
    agent.change(1, down("n1"))
    agent.event("down", node="n1")
    agent.change(2, paused("n1"))
    pid = agent.event("started", node="n1")["pid"]
    assert wait_for(lambda: stopped(pid))
    os.kill(agent.pid, signal.SIGKILL)
    assert wait_for(lambda: network.ask("n2", "n1", 0.3) is not None)


def test_process_already_stopped_before_a_pause_stays_stopped_after_heal(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(network)
    os.kill(network.pids["n1"], signal.SIGSTOP)
    assert wait_for(lambda: stopped(network.pids["n1"]))
    for begin in (1, 3):
        agent.change(begin, paused("n1", "n2"))
        agent.event("paused", node="n1")
        agent.event("paused", node="n2")
        agent.change(begin + 1)
        agent.event("resumed", node="n1")
        agent.event("resumed", node="n2")
        agent.events.clear()
        assert stopped(network.pids["n1"])
        assert not stopped(network.pids["n2"])


def test_process_that_replaces_a_paused_node_is_also_paused_within_two_seconds(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(network)
    agent.change(1, paused("n1"))
    agent.event("paused", node="n1")
    network.end("n1")
    new = network.start("n1", wait=False)
    began = time.monotonic()
    location = agent.event("place", node="n1", within=3)
    assert time.monotonic() - began < 2.0
    assert stopped(new)
    assert location["pids"] == [new]
    assert 0 < location["leaked_s"] < 2.0
    agent.listen(0.6)
    assert not [e for e in agent.events if e["event"] == "lapsed"]


def test_externally_resumed_node_is_reported_and_not_paused_again(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(network)
    agent.change(1, paused("n1"))
    agent.event("paused", node="n1")
    agent.listen(0.5)
    os.kill(network.pids["n1"], signal.SIGCONT)
    assert str(network.pids["n1"]) in agent.event("lapsed", what="paused", node="n1")["detail"]
    assert not stopped(network.pids["n1"])


# --- clocks


def skew_s(network: ExternalNetwork, name: str) -> float:
    other = (
        next(n for n in network.names if n != name and n not in network.shared) if network.shared else "n3"
    )
    response = network.ask(other if other != name else "n2", name)
    assert response
    return (int(response["clock_ns"]) - time.time_ns()) / 1e9


@pytest.mark.parametrize("shared", [0, 2], ids=["own", "shared"])
def test_clock_skew_on_an_attached_node_is_applied_and_fully_removed(agent: FoundAgent, shared: int) -> None:
    with ExternalNetwork(3, shared=shared) as network:
        before = network.snapshot()
        agent.attach(network)
        began = agent.change(1, ahead("n1"))
        assert began["problems"] == []
        assert abs(skew_s(network, "n1") - 3600) < 5
        assert abs(skew_s(network, "n2")) < 5
        measured = agent.ask("clock", nodes=["n1", "n2"])
        assert [round(row["offset_ns"] / HOUR_NS) for row in measured["n1"]] == [1]
        assert [row["pid"] for row in measured["n2"]] == [network.pids["n2"]]
        network.end("n1")
        network.start("n1")
        location = agent.event("place", node="n1")
        assert 0 < location["leaked_s"] < 2.0
        assert abs(skew_s(network, "n1") - 3600) < 5
        agent.change(2)
        assert abs(skew_s(network, "n1")) < 5
        agent.ask("bye")
        after = network.snapshot()
        for part in (before, after):
            for rows in part["processes"].values():
                rows[:] = [{k: v for k, v in r.items() if k not in ("pid", "started")} for r in rows]
        assert differences(before, after) == []


# --- places


def test_partition_is_promptly_reapplied_in_a_replaced_namespace(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(network)
    agent.ask("watch", monitor=True, pairs=[["n1", "n2"], ["n2", "n1"], ["n2", "n3"]])
    agent.change(1, cuts([["n1"], ["n2"]], (0, 1), (1, 0)))
    agent.event("beat", pair=["n1", "n2"], through=False)
    network.replace_namespace("n1")
    location = agent.event("place", node="n1", netns=os.stat(f"/proc/{network.pids['n1']}/ns/net").st_ino)
    assert "another network namespace" in location["why"]
    assert 0 < location["leaked_s"] < 1.5
    assert network.reach() == network.everything() - {("n1", "n2"), ("n2", "n1")}
    agent.change(2)
    assert network.reach() == network.everything()
    for pair in (["n1", "n2"], ["n2", "n1"]):
        agent.event("beat", pair=pair, through=True)
    swept = agent.ask("sweep", monitor=True)
    assert swept["reach"]["cut"] == []


@pytest.mark.parametrize("new", ["10.88.7.77", "fd88:77::7"])
def test_new_address_of_a_partitioned_node_is_blocked_at_its_peers(
    network: ExternalNetwork, agent: FoundAgent, new: str
) -> None:
    agent.attach(network)
    agent.change(1, cuts([["n1"], ["n2"]], (0, 1)))
    space, link = network.netns["n1"], network.link_of("n1")
    net = "/64" if ":" in new else "/16"
    for name, address in (("n1", new), ("n2", new[:-1] + "8")):
        more = ["nodad"] if ":" in new else []
        os.system(
            " ".join(["ip", "-n", network.netns[name], "addr", "add", address + net, "dev", link, *more])
        )
    network.addresses["n2"].append(new[:-1] + "8")
    location = agent.event("place", node="n1", why="its addresses have changed")
    assert new in location["addresses"]
    assert location["leaked_s"] < 1.5
    agent.event("place", node="n2")
    network.addresses["n1"].append(new)
    assert network.reach() == network.everything() - {("n1", "n2")}
    assert space in network.snapshot()["namespaces"]


def test_agent_keeps_no_reference_to_a_deleted_network_namespace(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    """The agent keeps no reference to the namespace, so its links are destroyed with it."""
    agent.attach(network, by="netns")
    agent.ask("watch", monitor=True, pairs=[["n1", "n2"], ["n2", "n1"]])
    for pair in (["n1", "n2"], ["n2", "n1"]):
        agent.event("beat", pair=pair, through=True)
    agent.change(1, halves(network.names))
    network.end("n1")
    os.system(f"ip netns del {network.netns['n1']}")
    location = agent.event("place", node="n1")
    assert location["why"] == "it has left its network namespace"
    assert location["netns"] == 0
    links = lambda: os.popen(f"ip -n {network.switch} -br link").read()  # noqa: E731
    assert wait_for(lambda: "v1@" not in links() and "v1 " not in links(), 5), links()
    swept = agent.ask("sweep", monitor=True)["reach"]
    assert {n for b in swept["blocks"] for n in b} == set(network.names)
    assert (
        agent.ask("fetch", monitor=True, gets=[{"key": "a", "node": "n1", "port": 7000}])["a"]["status"] == 0
    )
    agent.change(2)
    network.replace_namespace("n1")
    agent.event("place", node="n1", why="it is in another network namespace")  # perhaps before its process
    assert wait_for(lambda: agent.members("n1"))
    for pair in (["n1", "n2"], ["n2", "n1"]):
        agent.event("beat", pair=pair, through=False)
        agent.event("beat", pair=pair, through=True)


def test_child_processes_of_a_node_are_not_reported_as_a_relocation_of_the_node(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(network)
    agent.change(1, halves(network.names))
    agent.listen(0.5)
    assert not [e for e in agent.events if e["event"] == "place"]


def test_tracking_nodes_uses_little_cpu(network: ExternalNetwork, agent: FoundAgent) -> None:
    agent.attach(network)

    def used() -> int:
        fields = Path(f"/proc/{agent.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return int(fields[11]) + int(fields[12])

    before = used()
    agent.listen(2.0)
    share = (used() - before) / os.sysconf("SC_CLK_TCK") / 2.0
    print(f"following three nodes takes {share:.1%} of a core")
    assert share < 0.2


# --- nodes in the agent's own namespace, and started again by us


def test_temporary_namespace_of_a_starting_process_is_ignored(
    network: ExternalNetwork, agent: FoundAgent
) -> None:
    agent.attach(network)
    agent.change(1, cuts([["n1"], ["n2"]], (0, 1), (1, 0)))
    argv = run_of(network, "n1")
    network.end("n1")
    enter = ["nsenter", f"--net=/run/netns/{network.netns['n1']}", *argv]
    process = subprocess.Popen(["sh", "-c", 'sleep 0.3; exec "$@"', "sh", *enter], start_new_session=True)
    try:
        network.pids["n1"] = process.pid
        network.pidfiles["n1"].write_text(str(process.pid))
        assert wait_for(lambda: network.ask("n3", "n1", 0.3) is not None)
        agent.listen(0.5)
        namespaces = {e["netns"] for e in agent.events if e["event"] == "place"}
        assert namespaces <= {os.stat(f"/proc/{process.pid}/ns/net").st_ino}
        assert network.reach() == network.everything() - {("n1", "n2"), ("n2", "n1")}
    finally:
        process.kill()
        process.wait()


def test_nodes_in_the_agents_own_namespace_can_be_partitioned_and_observed(tmp_path: Path) -> None:
    """This models a host whose nodes are plain processes, each with its own address and port."""
    with ExternalNetwork(3, shared=2) as network:
        before = network.snapshot()
        with FoundAgent(prefix=["nsenter", f"--net=/run/netns/{network.netns['n1']}"]) as agent:
            found = agent.attach(network)
            assert (found["n1"]["shared"], found["n3"]["shared"]) == (True, False)
            assert found["n1"]["pids"] == [network.pids["n1"]]
            agent.ask("watch", monitor=True, pairs=[["n1", "n3"], ["n3", "n2"], ["n2", "n3"]])
            agent.event("beat", pair=["n3", "n2"], through=True)
            state = {**cuts([["n2"], ["n3"]], (1, 0)), **paused("n1")}
            assert agent.change(1, {**state, **ahead("n2")})["problems"] == []
            agent.event("beat", pair=["n3", "n2"], through=False)
            assert stopped(network.pids["n1"])
            assert not stopped(network.pids["n2"])
            measured = agent.ask("clock", nodes=["n2"])["n2"]
            assert [(r["pid"], round(r["offset_ns"] / HOUR_NS)) for r in measured] == [
                (network.pids["n2"], 1)
            ]
            swept = agent.ask("sweep", monitor=True)["reach"]
            blocks = swept["blocks"]
            missing = {(a, b) for i, j in swept["cut"] for a in blocks[i] for b in blocks[j] if a != b}
            assert missing == {("n3", "n2")}
            agent.change(2)
            agent.event("beat", pair=["n3", "n2"], through=True)
        assert differences(before, network.snapshot()) == []


def test_restarted_node_in_a_shared_namespace_is_tracked_by_its_new_process(agent: FoundAgent) -> None:
    with ExternalNetwork(3, shared=2) as network:
        agent.attach(network, "n1", run=run_of(network, "n1"))
        agent.attach(network, "n2", "n3")
        agent.change(1, {}, events=[{"do": "restart", "nodes": ["n1"], "signal": "kill"}])
        again = agent.event("started", node="n1")["pid"]
        agent.listen(0.5)
        assert [m["pid"] for m in agent.members("n1")] == [again]
        agent.change(2, paused("n1"))
        agent.event("paused", node="n1")
        assert stopped(again)
        agent.change(3, down("n1"))
        agent.event("down", node="n1")
        assert not alive(again)
        agent.change(4)
        agent.event("started", node="n1", why="heal")


def test_two_nodes_at_one_address_are_both_observed(agent: FoundAgent) -> None:
    with ExternalNetwork(3, shared=2) as network:
        same = network.addresses["n1"]
        agent.attach(network, "n1", "n2", addresses=same)
        agent.attach(network, "n3")
        pairs = [[a, b] for a, b in sorted(network.everything())]
        assert agent.ask("watch", monitor=True, pairs=pairs) == {"pairs": 6}
        for pair in pairs:
            agent.event("beat", pair=pair, through=True)
        assert agent.ask("sweep", monitor=True)["reach"]["cut"] == []


def test_ipv6_only_nodes_can_be_partitioned_and_observed(agent: FoundAgent) -> None:
    with ExternalNetwork(3, ipv6="only") as network:
        agent.attach(network)
        assert agent.ask("sweep", monitor=True)["reach"]["cut"] == []
        client = network.inside(
            "n1", lambda: socket.create_connection((network.addresses["n2"][0], network.ports["n2"]), 2)
        )
        with client:
            edges = agent.ask("sockets", monitor=True)["edges"]
            assert [e[:2] for e in edges] == [["n1", "n2"]]
        agent.ask("watch", monitor=True, pairs=[["n1", "n2"], ["n2", "n1"]])
        agent.event("beat", pair=["n1", "n2"], through=True)
        agent.change(1, cuts([["n1"], ["n2"]], (0, 1)))
        agent.event("beat", pair=["n1", "n2"], through=False)
        agent.change(2)
        agent.event("beat", pair=["n1", "n2"], through=True)
        assert not [e for e in agent.events if e["event"] == "beat" and e["pair"] == ["n2", "n1"]][1:]
