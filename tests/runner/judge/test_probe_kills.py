"""A restart by a liveness probe is no crash if a fault made the probe fail."""

import time
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from runner.judge.judge import judge
from runner.networks.base import NetworkError
from runner.networks.container_exits import ExitAudit
from runner.networks.discovery import discovered_node
from runner.networks.drivers import nodes_of
from runner.networks.kubernetes import pods
from runner.networks.kubernetes.probes import ProbeKills, liveness_label
from runner.plan.planner import make
from runner.plan.validate.warnings import plan_warnings
from runner.scenario import load
from tests.builders.formats import OWN_CHECKS_YAML
from tests.builders.journals import Journal, World, names

SCENARIO = """
seatrial: 2
network: {driver: docker, project: chain, nodes: {find: {service: node}}}
timeline: [{at: 1s, for: %s, pause: n1, name: nap}]
expect: [{always: no_crash}]
"""
CONTAINER = {"name": "node", "livenessProbe": {"periodSeconds": 2}}
POD = pods.read(
    {"metadata": {"name": "n1", "uid": "u", "creationTimestamp": ""}, "spec": {"containers": [CONTAINER]}}
)


def loaded(duration="10s"):
    def survey(network, *, folder):
        group = network.groups[0]
        return {
            group.name: tuple(discovered_node(group, n, labels=liveness_label(group, POD)) for n in names(4))
        }

    return load(SCENARIO % duration + OWN_CHECKS_YAML, survey=survey).scenario


@pytest.mark.parametrize(
    ("node", "killed_at", "fields", "exit_fields", "result"),
    [
        ("n1", 16.0, {}, {}, "held"),
        ("n1", 16.0, {"certain": False}, {}, "held"),
        ("n1", 21.0, {"certain": False}, {}, "unknown"),
        ("n1", 21.0, {}, {"text": "panic: lease lost"}, "violated"),
        ("n1", 10.5, {}, {}, "violated"),  # it failed before the fault
        ("n1", 25.0, {}, {}, "violated"),
        ("n2", 16.0, {}, {}, "violated"),
    ],
)
def test_only_a_restart_that_a_fault_caused_is_no_crash(node, killed_at, fields, exit_fields, result):
    journal = Journal(World(list(names(4))), until=30.0)
    journal.step("nap", "pause", 10.0, 20.0, claims=("paused",), targets=["n1"])
    journal.model(10.0, {"status": {"n1": {"is": "paused"}}}).model(20.0, {})
    journal.add("exited", killed_at, node=node, pid=5, code=None, expected=False, **exit_fields)
    kill = {"probe": "liveness probe", "failing_s": 4.0, "timeout_s": 1.0, "certain": True, **fields}
    journal.add("probe_kill", killed_at, node=node, **kill)
    journal.add("started", killed_at + 1, node=node, pid=6, why="supervisor")
    (expectation,) = judge(loaded(), journal.events()).expectations
    assert expectation.verdict == result
    assert "liveness probe" in " ".join([expectation.reason, *expectation.caveats])


def test_a_plan_knows_the_probe_of_a_pod_whose_node_container_is_ambiguous():
    pod = pods.read(
        {
            "metadata": {"name": "n1", "uid": "u", "creationTimestamp": ""},
            "spec": {"containers": [{"name": "exporter"}, CONTAINER]},
        }
    )
    group = loaded().network.groups[0]
    assert liveness_label(group, pod) == liveness_label(group, POD) != {}


@pytest.mark.parametrize(("node", "result"), [("n1", "held"), ("n2", "unknown")])
def test_a_partition_explains_a_failed_probe_only_where_it_takes_the_quorum(node, result):
    journal = Journal(World(list(names(4))), until=30.0).split(10.0, 20.0, [["n1"], ["n2", "n3", "n4"]])
    journal.add("exited", 16.0, node=node, pid=5, code=None, expected=False)
    journal.add("probe_kill", 16.0, node=node, probe="probe", failing_s=4.0, timeout_s=1.0, certain=True)
    journal.add("started", 17.0, node=node, pid=6, why="supervisor")
    (expectation,) = judge(loaded(), journal.events()).expectations
    assert expectation.verdict == result


@pytest.mark.parametrize(
    ("message", "code", "certain"),
    [
        ("Container node failed liveness probe, will be restarted", 137, [True]),
        ("Container node failed liveness probe, will be restarted", 139, []),
        ("Stopping container node", 137, []),
        (None, 137, [False]),  # events cannot be listed
        (None, 2, []),
    ],
)
def test_the_kubelets_event_explains_an_exit(message, code, certain):
    def events():
        if message is None:
            raise NetworkError("forbidden")
        about = {"uid": "u", "fieldPath": "spec.containers{node}"}
        at = datetime.fromtimestamp(time.monotonic() + 5, UTC).isoformat()
        return [{"involvedObject": about, "reason": "Killing", "message": message, "lastTimestamp": at}]

    emitted = []
    audit = ExitAudit(emitted.append, lambda: None)
    kills = ProbeKills(audit, events, lambda node, at: at)
    audit.forward({"event": "exited", "node": "n1", "pid": 5, "at": time.monotonic() + 7})
    kills.check("n1", POD, "node", code)
    assert [event["certain"] for event in emitted if event["event"] == "probe_kill"] == certain


@pytest.mark.parametrize("is_found_first", [True, False])
def test_the_wait_for_a_probes_restart_ends_when_the_agent_finds_the_new_process(is_found_first):
    emitted = []
    audit = ExitAudit(emitted.append, lambda: None)
    audit.forward({"event": "place", "node": "n1", "pids": [5], "at": 1.0})
    audit.forward({"event": "exited", "node": "n1", "pid": 5, "at": 7.0})
    steps = [
        lambda: audit.report_probe_kill("n1", 6.0),
        lambda: audit.forward({"event": "place", "node": "n1", "pids": [6], "at": 8.0}),
    ]
    for step in reversed(steps) if is_found_first else steps:
        step()
    awaited, started = (event for event in emitted if event["event"] in ("awaited", "started"))
    assert (awaited["event"], started["at"], started["pid"]) == ("awaited", 8.0, 6)


def test_a_run_cannot_end_while_a_probe_may_yet_explain_a_failure(monkeypatch):
    clock, events = [100.0], []
    monkeypatch.setattr("runner.networks.kubernetes.probes.time", SimpleNamespace(monotonic=lambda: clock[0]))
    audit = ExitAudit(lambda event: None, lambda: None)
    kills = ProbeKills(audit, lambda: events, lambda node, at: at)

    def is_pending(at, container="node"):
        clock[0] = at
        return kills.is_pending([("n1", POD, container)])

    assert not is_pending(105)
    about, at = (
        {"uid": "u", "fieldPath": "spec.containers{node}"},
        datetime.fromtimestamp(110, UTC).isoformat(),
    )
    events.append(
        {"involvedObject": about, "reason": "Killing", "message": "liveness probe", "lastTimestamp": at}
    )
    assert is_pending(130)  # the grace period
    assert not is_pending(130, "exporter")
    audit.forward({"event": "exited", "node": "n1", "pid": 5, "at": 131.0})
    kills.check("n1", POD, "node", 137)
    assert not is_pending(135)
    audit.forward({"event": "exited", "node": "n1", "pid": 6, "at": 140.0})
    assert is_pending(141)  # the pod's status does not show the exit yet
    assert not is_pending(160)


@pytest.mark.parametrize(("duration", "count"), [("4s", 0), ("6s", 1)])
def test_a_plan_warns_about_a_fault_that_outlasts_a_probe(duration, count):
    scenario = loaded(duration)
    warnings = plan_warnings(make(scenario, nodes_of(scenario.network), seed=1))
    assert sum("liveness probe" in warning for warning in warnings) == count


def test_a_sample_from_just_before_the_restart_does_not_disprove_the_pause():
    def state(t, node):
        return "running" if node != "n1" or not 10 < t < 20 else "none" if 15 <= t <= 16 else "stopped"

    journal = Journal(World(list(names(4)), process_state=state), until=30.0)
    journal.step("nap", "pause", 10.0, 20.0, claims=("paused",), targets=["n1"])
    journal.model(10.0, {"status": {"n1": {"is": "paused"}}}).model(20.0, {})
    journal.add("paused", 10.01, node="n1", pids=[5]).add("resumed", 20.01, node="n1", pids=[6])
    journal.add("exited", 14.9, node="n1", pid=5, code=None, expected=False)
    journal.add("started", 16.1, node="n1", pid=6, why="supervisor")
    assert judge(loaded(), journal.events()).faults[0].effective


def test_a_finished_upgrade_explains_no_failed_probe():
    journal = Journal(World(list(names(4))), until=30.0)
    journal.step(
        "upgrade", "upgrade", 6.0, 6.0, claims=("version",), targets=["n1"], spans=[[6.0, None, None]]
    )
    journal.model(6.0, {"versions": {"n1": "v2"}})
    journal.add("exited", 6.1, node="n1", pid=4, code=0, expected=True)
    journal.add("started", 6.2, node="n1", pid=5, why="upgrade", version="v2")
    journal.add("exited", 16.0, node="n1", pid=5, code=None, expected=False)
    journal.add("probe_kill", 16.0, node="n1", probe="probe", failing_s=4.0, timeout_s=1.0, certain=True)
    journal.add("started", 17.0, node="n1", pid=6, why="supervisor")
    verdict = judge(loaded(), journal.events())
    assert (verdict.verdict, verdict.faults[0].effective) == ("violated", True)
