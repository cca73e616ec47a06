"""Fault changes scheduled in advance: generations, timing and lease expiry."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.builders.agent_client import Agent, Refused, node
from tests.builders.agent_lab import Lab, cuts, host_pid, process_tree

pytestmark = pytest.mark.lab

RR = os.SCHED_RR
DOWN = {"status": {"a": {"is": "down", "signal": "kill", "wipe": False}}}


@pytest.fixture
def ready(agent: Agent) -> Agent:
    agent.ask("create", nodes=[node("a"), node("b")])
    agent.ask("start", nodes=["a", "b"])
    agent.ask("renew", lease=30)
    return agent


def test_timeline_update_is_refused_and_changes_nothing_unless_its_generation_number_is_higher(
    ready: Agent,
) -> None:
    ready.change(5)
    for generation in (5, 4, 0):
        with pytest.raises(Refused, match="is not newer than 5") as refused:
            ready.ask("reconcile", generation=generation, changes=[{"at": 0, "state": DOWN}])
        assert refused.value.kind == "refused"
    ready.listen(0.2)
    assert len(ready.members("a")) == 1


def test_changes_begin_in_order_and_never_before_their_scheduled_time(ready: Agent) -> None:
    start = ready.ask("hello")["now"]
    changes = [
        {"at": start + s, "key": str(s), "state": DOWN if i % 2 else {}}
        for i, s in enumerate((0.1, 0.2, 0.3))
    ]
    ready.ask("reconcile", generation=1, changes=changes[::-1])
    began = [ready.event("began", key=c["key"]) for c in changes]
    assert [b["asked"] for b in began] == [c["at"] for c in changes]
    assert all(b["asked"] <= b["at"] <= b["done"] for b in began)
    assert sorted(b["at"] for b in began) == [b["at"] for b in began]


def test_timeline_update_with_a_higher_generation_number_replaces_pending_changes(ready: Agent) -> None:
    start = ready.ask("hello")["now"]
    ready.ask("reconcile", generation=1, changes=[{"at": start + 0.3, "key": "old", "state": DOWN}])
    ready.ask("reconcile", generation=2, changes=[{"at": 0, "key": "abort", "state": {}}])
    ready.event("began", key="abort")
    ready.listen(0.6)
    assert not [e for e in ready.events if e["event"] == "began"]
    assert len(ready.members("a")) == 1


def test_resent_change_that_has_already_begun_is_not_repeated(ready: Agent) -> None:
    start = ready.ask("hello")["now"]
    first = {"at": start + 0.1, "key": "first", "events": [{"do": "restart", "nodes": ["a"]}]}
    cut = {"at": start + 0.2, "key": "cut", "state": DOWN}
    later = {"at": start + 1.5, "key": "later", "state": {}}
    ready.ask("reconcile", generation=1, changes=[first, cut])
    ready.event("began", key="first")
    ready.event("began", key="cut")
    for generation in (2, 3):
        ready.ask("reconcile", generation=generation, changes=[first, cut, later])
    ready.event("began", key="later")
    assert not [e for e in ready.events if e["event"] == "began"]
    other = {**cut, "state": {"status": {"b": {"is": "down", "signal": "kill", "wipe": False}}}}
    ready.ask("reconcile", generation=4, changes=[first, other])
    assert ready.event("began", key="cut")["generation"] == 4


def test_change_that_is_resent_after_the_lease_has_expired_is_not_repeated(ready: Agent) -> None:
    """A request can be stuck in a stalled connection for longer than the lease."""
    start = ready.ask("hello")["now"]
    down = {"at": start + 0.1, "key": "down", "state": DOWN}
    ready.ask("reconcile", generation=1, changes=[down])
    ready.event("began", key="down")
    ready.ask("renew", lease=0.1)
    ready.event("lease")
    ready.ask("reconcile", generation=2, changes=[down, {"at": start + 0.2, "key": "up", "state": {}}])
    ready.event("began", key="up")
    assert [e["key"] for e in ready.events if e["event"] == "began"] == ["lease"]


def test_invalid_change_is_rejected_and_pending_changes_are_kept(ready: Agent) -> None:
    start = ready.ask("hello")["now"]
    ready.ask("reconcile", generation=1, changes=[{"at": start + 0.3, "key": "kept", "state": {}}])
    bad = [
        ({"status": {"z": {"is": "down"}}}, "no node 'z'"),
        ({"status": {"a": {"is": "tired"}}}, "'down' or 'paused'"),
        ({"status": {"a": {"is": "down", "signal": "nudge"}}}, "no signal 'nudge'"),
        ({"cuts": {"blocks": [["z"]], "cut": [[0, 0]]}}, "no node 'z'"),
        ({"cuts": {"blocks": [["a"]], "cut": [[0, 1]]}}, "not in 'blocks'"),
        ({"clocks": {"z": {}}}, "no node 'z'"),
    ]
    for state, message in bad:
        with pytest.raises(Refused, match=message):
            ready.ask("reconcile", generation=2, changes=[{"at": 0, "state": state}])
    with pytest.raises(Refused, match="unknown event 'dance'"):
        ready.ask("reconcile", generation=2, changes=[{"at": 0, "events": [{"do": "dance", "nodes": ["a"]}]}])
    with pytest.raises(Refused, match="'at' is missing"):
        ready.ask("reconcile", generation=2, changes=[{"state": {}}])
    ready.event("began", key="kept")


def test_lease_expiry_heals_faults_and_cancels_pending_changes(lab: Lab) -> None:
    agent = lab.agent
    start = agent.ask("hello")["now"]
    until = agent.ask("renew", lease=0.5)["until"]
    assert start + 0.4 < until < start + 1.5
    state = cuts([lab.names[:3], lab.names[3:]], (0, 1), (1, 0)) | {
        "status": {"n1": {"is": "down", "signal": "kill", "wipe": False}}
    }
    later = {"at": start + 1.2, "key": "never", "state": state}
    agent.ask("reconcile", generation=1, changes=[{"at": 0, "key": "now", "state": state}, later])
    agent.event("began", key="now")
    lease = agent.event("lease")
    assert lease["at"] >= until
    assert lease["left"] == []
    assert agent.event("began", key="lease")
    agent.event("started", node="n1", why="heal")
    assert lab.reach(lab.everything()) == lab.everything()
    agent.listen(1.0)
    assert not [e for e in agent.events if e["event"] in ("began", "lapsed")]
    agent.ask("renew", lease=30)  # it goes on from here as if nothing had been
    agent.change(2, cuts([["n1"], ["n2"]], (0, 1)))
    assert ("n1", "n2") not in lab.reach()


def test_lease_expires_even_while_the_agent_is_applying_a_rapid_series_of_changes(ready: Agent) -> None:
    start = ready.ask("hello")["now"]
    changes = [{"at": start + i * 0.02, "key": str(i), "state": {}} for i in range(250)]
    ready.ask("reconcile", generation=1, changes=changes)
    ready.ask("renew", lease=0.3)
    ready.event("lease", within=20)
    assert changes[-1]["key"] not in [e["key"] for e in ready.events if e["event"] == "began"]


def test_renewing_the_lease_keeps_faults_active(lab: Lab) -> None:
    lab.agent.ask("renew", lease=0.5)
    lab.agent.change(1, cuts([["n1"], ["n2"]], (0, 1)))
    for _ in range(6):
        lab.agent.listen(0.2)
        lab.agent.ask("renew", lease=0.5)
    assert lab.reach() == lab.everything() - {("n1", "n2")}
    assert not [e for e in lab.agent.events if e["event"] in ("lease", "lapsed")]


def test_faults_without_an_explicit_lease_expire_by_default(ready: Agent) -> None:
    """A runner that reconciles but never renews gets the shortest lease."""
    with Agent() as agent:
        agent.ask("create", nodes=[node("a"), node("b")])
        agent.change(1, cuts([["a"], ["b"]], (0, 1)))
        agent.event("lease", within=8)


def test_invalid_requests_get_an_error_message_and_the_agent_keeps_running(agent: Agent) -> None:
    with pytest.raises(Refused, match="unknown request 'dance'") as refused:
        agent.ask("dance")
    assert refused.value.kind == "missing"
    with pytest.raises(Refused, match="'generation' is missing"):
        agent.ask("reconcile")
    with pytest.raises(Refused, match="at most an hour"):
        agent.ask("renew", lease=-1)
    agent.process.stdin.write(b"no json\n[1]\n{}\n\n")
    agent.process.stdin.flush()
    for _ in range(3):
        agent.event("problem")
    assert agent.ask("hello")["pid"]


@pytest.mark.root
def test_agent_has_realtime_priority_that_its_nodes_do_not_inherit(ready: Agent) -> None:
    """The priority keeps changes on schedule when all cores are busy."""
    try:
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(1))
        os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
    except PermissionError:
        pytest.skip("the scheduling priority cannot be raised here")
    first = [p for p in process_tree(ready) if os.sched_getscheduler(p) in (RR, RR | os.SCHED_RESET_ON_FORK)]
    assert len(first) == 1, "the agent alone, none of its helpers"
    own_priority = os.getpriority(os.PRIO_PROCESS, 0)
    for (member,) in (ready.members("a"), ready.members("b")):
        pid = host_pid(ready, member["pid"])
        assert os.sched_getscheduler(pid) == os.SCHED_OTHER
        assert os.getpriority(os.PRIO_PROCESS, pid) == own_priority


@pytest.mark.root
def test_the_agent_s_autogroup_runs_ahead_of_those_of_its_nodes(ready: Agent) -> None:
    if not Path("/proc/self/autogroup").exists():
        pytest.skip("the kernel has no autogroups")
    node = host_pid(ready, ready.members("a")[0]["pid"])
    nice = {pid: int(Path(f"/proc/{pid}/autogroup").read_text().split()[-1]) for pid in process_tree(ready)}
    assert min(nice.values()) < nice[node] == 0
