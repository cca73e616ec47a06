"""A verdict records the defects that no standard check refuses, so that a gate can."""

import random

import pytest

from runner.campaigns.trials.symptoms import damage_in
from runner.judge.judge import judge
from runner.scenario import load
from tests.builders.journals import Journal, World, names
from tests.builders.workload_events import Load
from tests.recorded import store

pytestmark = pytest.mark.long

NODES = names(3)
STOP, START, END = 30.0, 32.0, 50.0
POINT = ["height", "hash"]


def judged(journal, facts, derived=None, **keys):
    observe = {"http": "/", "ports": {"api": 80}, "facts": facts}
    network = {"driver": "local", "nodes": {"count": 3, "run": ["node"]}, "observe": observe, **keys}
    timeline = [{"for": "2s", "kill": {"of": "nodes", "signal": "term"}, "name": "crash"}]
    loaded = load({"seatrial": 2, "network": network, "timeline": timeline, "limits": {"lose_quorum": True}})
    assert not loaded.problems
    events = [
        one | {"derived": derived or {}} if one["event"] == "steady" else one for one in journal.events()
    ]
    return judge(loaded.scenario, events)


def switched_off(derived=None, journal=None, **keys):
    facts = {"height": "height", "finalized": POINT, "state": "root"}
    verdict = judged(journal or Journal(World(NODES), 12.0), facts, derived, **keys)
    return {(one.check, one.fact) for one in verdict.switched_off}


@pytest.mark.parametrize(
    ("derived", "checks"),
    [
        ({"rest_s": 9.0}, set()),
        ({"idle": True}, {("progress", "height"), ("progress", "finalized")}),
        ({"unconnected": True}, {("connected", "")}),
        ({"unshared": ["state"]}, {("agree", "state")}),
        ({"unreported": ["nodes.finalized"]}, {("agree", "finalized"), ("progress", "finalized")}),
    ],
)
def test_only_a_waiver_for_all_nodes_and_steps_lets_the_steady_state_remove_a_check(derived, checks):
    waivers = [{"check": check, "reason": "normal"} for check, _ in checks]
    assert switched_off(derived) == checks
    assert switched_off(derived, waive=waivers) == set()
    for limit in ({"nodes": "n1"}, {"steps": "crash"}):
        assert switched_off(derived, waive=[one | limit for one in waivers]) == checks


def test_a_preset_may_allow_a_missing_fact_or_a_chain_that_rests_without_writes():
    assert not switched_off({"unreported": ["nodes.finalized"]}, observe="evm")
    assert not switched_off({"idle": True}, observe="etcd")
    assert switched_off({"idle": True}, observe="etcd", workload={"send": "etcd", "rate": "5/s"})


@pytest.mark.parametrize(("waived", "checks"), [("n1", {("serves", "")}), ("n2", set())])
def test_a_node_that_never_served_switches_off_its_check(waived, checks):
    requests = Load(
        NODES,
        12.0,
        at=1.0,
        answer=lambda node, _: ("refused", "nonce too low") if node == "n2" else ("ok", 4),
    )
    workload = {"name": "payments", "rate": "50/s", "send": {"http": "/$key", "ports": {"api": 80}}}
    waiver = {"check": "serves", "nodes": waived, "reason": "a replica"}
    journal = requests.write(Journal(World(NODES), 12.0))
    assert switched_off(journal=journal, workload=workload, waive=waiver) == checks
    reasons = [
        one.reason for one in judged(journal, {"height": "height"}, None, workload=workload).switched_off
    ]
    assert any("nonce too low" in reason for reason in reasons)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize(
    ("resumes_at", "speed", "branch", "nodes", "is_lost"),
    [
        (0, 1, "a", NODES, True),
        (0, 8, "b", NODES, True),
        (15, 1, "a", NODES, True),
        (0, 8, "a", NODES, False),  # a replay from the disk
        (29, 1, "b", NODES, False),  # a reorganisation at the tip
        (0, 1, "a", NODES[1:], False),
    ],
)
def test_a_chain_without_finality_survives_a_graceful_restart(
    seed, resumes_at, speed, branch, nodes, is_lost
):
    block_s = random.Random(seed).uniform(0.6, 2.5)

    def facts(t, node):
        if STOP < t <= START:
            return "refused"
        is_behind = t > START and node in nodes
        height = int((min(t, resumes_at + speed * (t - START)) if is_behind else t) / block_s)
        return {"height": height, "head": [height, f"{branch if is_behind else 'a'}{height}"]}

    journal = Journal(World(NODES, facts), END).kill(STOP, START, NODES, signal="term")
    for node in NODES:
        journal.add("stopping", STOP + 0.006, node=node, signal="term", timeout_s=10)
        journal.add("stopped", STOP + 0.02, node=node, forced=False, code=0, text="")
    verdict = judged(journal, {"height": "height", "head": POINT}, recovery="15s")
    assert [one.kind for one in damage_in(verdict)] == ["lost_chain"] * is_lost


@pytest.mark.parametrize(
    ("timeout", "lost_s", "overdue"), [("2s", 0, True), (None, 0, False), ("2s", 1.5, False)]
)
def test_a_forced_stop_is_overdue_if_its_timeout_was_declared_and_the_host_ran(timeout, lost_s, overdue):
    journal = Journal(World(NODES), 20.0).add("stopping", 12.0, node="n1", signal="term", timeout_s=2.0)
    journal.add("stopped", 14.0, node="n1", code=-9, forced=True, took_s=2.0)
    if lost_s:
        journal.add("host_stall", 14.0, to=14.0, lost_s=lost_s, cause="cpu", host="local", **{"from": 12.0})
    nodes = {"count": 3, "run": ["node"], "version": "v1", "stop": {"timeout": timeout} if timeout else {}}
    (stop,) = judged(journal, {"height": "height"}, nodes=nodes).stops
    assert (stop.overdue, stop.version) == (overdue, "v1")


@pytest.mark.parametrize(
    ("previous_s", "version", "overdue"), [(2, "v2", True), (7, "v2", False), (2, "v1", False)]
)
def test_the_default_stop_timeout_binds_a_version_whose_predecessor_stopped_quickly(
    previous_s, version, overdue
):
    """Pactus stops in 2 s. A build that deadlocked on SIGTERM got only 'cannot tell'."""
    journal = Journal(World(NODES), 45.0).model(11.0, {"versions": {"n1": version}})
    journal.add("started", 1.0, node="n1", pid=8).add("started", 20.0, node="n1", pid=9, why="upgrade")
    for began, took_s, code in ((11.0, previous_s, 0), (30.0, 10, -9)):
        journal.add("stopping", began, node="n1", signal="term", timeout_s=10.0)
        journal.add("stopped", began + took_s, node="n1", code=code, forced=bool(code), took_s=took_s)
    nodes = {"count": 3, "run": ["node"], "version": "v1", "versions": {"v2": {"run": ["node2"]}}}
    stops = judged(journal, {"height": "height"}, nodes=nodes).stops
    assert [(stop.outcome, stop.overdue) for stop in stops] == [("clean", False), ("forced", overdue)]


@pytest.mark.parametrize(
    ("scope", "is_accepted"),
    [
        ({"steps": "crash"}, True),
        ({}, False),
        ({"steps": "upgrade"}, False),
        ({"steps": "crash", "nodes": "n2"}, False),
    ],
)
def test_only_a_waiver_of_its_step_accepts_a_forced_stop(scope, is_accepted):
    journal = Journal(World(NODES), 25.0).kill(12.0, 15.0, ["n1"], signal="term")
    journal.add("stopping", 12.0, node="n1", signal="term", timeout_s=2.0)
    journal.add("stopped", 14.0, node="n1", code=-9, forced=True, took_s=2.0)
    nodes = {"count": 3, "run": ["node"], "stop": {"timeout": "2s"}}
    verdict = judged(
        journal, {"height": "height"}, nodes=nodes, waive={"check": "graceful_stop", "reason": "old", **scope}
    )
    assert ("forced_stop" in verdict.gaps) == verdict.stops[0].overdue != is_accepted


@pytest.mark.full
def test_real_monero_nodes_that_start_with_an_empty_chain_have_lost_it():
    verdict = store.judged(store.files_of("recorded/candidates::monero-without-its-chain", 0))
    causes = (cause for one in verdict["expectations"] for cause in one.get("causes", ()))
    assert [(one["condition"], len(one["nodes"])) for one in causes] == [("keeps_chain", 4)]
