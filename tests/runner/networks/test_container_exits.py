"""Exits in a container runtime's record, compared with those that the agent reported."""

import json
from types import SimpleNamespace

import pytest

from runner.networks.container_exits import ContainerExit, ExitAudit
from runner.networks.docker.engine import Container
from runner.networks.docker.watcher import ExitEvents
from runner.networks.kubernetes.pod_exits import PodExits
from runner.networks.kubernetes.pods import read

EXITED = {"event": "exited", "node": "n", "pid": 5, "at": 1.0}


class Audited:
    """An audit whose agent delivers ``late`` events only when it gets a request."""

    def __init__(self, late=(), reachable=True):
        self.events, self.late, self.reachable = [], list(late), reachable
        self.audit = ExitAudit(self.events.append, lambda: SimpleNamespace(request=self.request))

    def request(self, do, within_s):
        while self.late:
            self.audit.forward(self.late.pop())
        return {"nodes": ["n"] if self.reachable else []}

    def crashes(self):
        return [(e["code"], e["certain"]) for e in self.events if e["event"] == "crashed"]


@pytest.mark.parametrize(
    ("ended", "crashes"),
    [
        (ContainerExit(7), [(7, True)]),
        (ContainerExit(0), [(0, False)]),
        (ContainerExit(None), [(None, False)]),
        (ContainerExit(137), [(137, False)]),
        (ContainerExit(137, is_oom=True), [(137, True)]),
        (ContainerExit(137, is_requested=True), []),
        (ContainerExit(0, is_requested=True), []),
        (ContainerExit(2, is_requested=True), [(2, False)]),
    ],
)
def test_container_exit_missed_by_the_agent_is_a_crash_only_for_an_unrequested_error_or_oom_kill(
    ended, crashes
):
    run = Audited()
    run.audit.check("n", ended)
    assert run.crashes() == crashes


def test_late_exit_report_from_the_agent_does_not_hide_a_later_container_crash():
    run = Audited(late=[EXITED])
    run.audit.check("n", ContainerExit(2))
    assert run.crashes() == []
    run.audit.forward({"event": "started", "node": "n", "pid": 6, "at": 3.0})
    run.audit.check("n", ContainerExit(7))
    assert (run.crashes(), run.events[-1]["at"]) == ([(7, True)], 3.0)


@pytest.mark.parametrize(
    ("codes", "is_started_between", "crashes"),
    [((137, 1), False, [(1, False)]), ((137, 137), False, []), ((2, 2), False, []), ((137, 2), True, [])],
)
def test_container_exit_during_a_fault_is_a_possible_crash_unless_the_fault_killed_it(
    codes, is_started_between, crashes
):
    run = Audited()
    for code in codes:
        run.audit.forward({**EXITED, "expected": True})
        run.audit.check("n", ContainerExit(code))
        if is_started_between:
            run.audit.forward({"event": "started", "node": "n", "pid": 6, "at": 3.0})
    assert run.crashes() == crashes


def test_exit_while_the_agent_is_unreachable_is_not_a_definite_crash():
    run = Audited(reachable=False)
    run.audit.check("n", ContainerExit(137))
    run.audit.check("n", ContainerExit(2))
    assert run.crashes() == [(2, False)]


@pytest.mark.parametrize(("later", "crashes"), [("down", []), ("awaited", [(137, False)])])
def test_sigkill_exit_that_the_agent_missed_is_a_possible_crash_unless_a_fault_keeps_the_node_down(
    later, crashes
):
    run = Audited()
    run.audit.forward({**EXITED, "expected": True})
    run.audit.check("n", ContainerExit(137))
    run.audit.forward({"event": later, "node": "n"})
    run.audit.check("n", ContainerExit(137))
    assert run.crashes() == crashes


def test_crash_is_recorded_even_if_the_agent_reported_the_previous_expected_exit_late():
    run = Audited(reachable=False)
    run.audit.check("n", ContainerExit(137))
    run.reachable = True
    run.audit.forward({**EXITED, "expected": True})
    run.audit.check("n", ContainerExit(2))
    assert run.crashes() == [(2, True)]


@pytest.mark.parametrize(("code", "crashes"), [(137, []), (2, [(2, True)])])
def test_exit_code_distinguishes_a_crash_from_a_late_stop_command(code, crashes):
    run = Audited()
    run.audit.forward({"event": "problem", "node": "n", "command": "stop"})
    run.audit.forward(EXITED)
    run.audit.check("n", ContainerExit(code))
    assert run.crashes() == crashes


def test_docker_events_are_read_once_and_only_for_nodes():
    seen = []
    events = ExitEvents([Container("id", "n", {}, "running", started_ns=10)], lambda *exit: seen.append(exit))
    history = [("n", "die", 9, 1), ("n", "kill", 11, 0), ("n", "die", 12, 2), ("n", "start", 13, 0)]
    history += [("other", "die", 14, 3), ("n", "die", 15, 7)]
    for name, action, at, code in history * 2:
        actor = {"Attributes": {"name": name, "exitCode": str(code)}}
        events.read(json.dumps({"Action": action, "Actor": actor, "timeNano": at}).encode())
    events.read(b"not JSON")
    assert seen == [("n", ContainerExit(2, is_requested=True)), ("n", ContainerExit(7))]


def pod(restarts, state, last=None, uid="a", names=("node",)):
    status = {"restartCount": restarts, "state": {state: {"reason": "x"}}}
    if last is not None:
        status["state" if state == "terminated" else "lastState"] = {"terminated": {"exitCode": last}}
    meta = {"name": "n", "uid": uid, "creationTimestamp": ""}
    statuses = [{**status, "name": name} for name in names]
    return read({"metadata": meta, "spec": {}, "status": {"phase": "Running", "containerStatuses": statuses}})


POD_HISTORIES = {
    "restart": ([pod(0, "terminated", 2), pod(0, "waiting", 2), pod(1, "running", 2)], []),
    "crash": ([pod(1, "terminated", 7), pod(1, "waiting", 7), pod(2, "running", 7)], [(7, True)]),
    "skipped statuses": ([pod(2, "running", 7)], [(7, True)]),
    "new pod": ([pod(0, "waiting", uid="b"), pod(1, "running", 7, uid="b")], [(7, True)]),
    "sidecar": ([pod(2, "running", 7, names=("node", "proxy"))], []),
}


@pytest.mark.parametrize(("statuses", "crashes"), POD_HISTORIES.values(), ids=POD_HISTORIES)
def test_pod_status_reveals_container_exits_that_the_agent_did_not_report(statuses, crashes):
    run = Audited()
    exits = PodExits(run.audit, {"n": pod(0, "running")}, {"n": None})
    run.audit.forward(EXITED)
    for status in statuses:
        exits.update("n", status)
    assert run.crashes() == crashes


def test_the_runtime_supplies_the_exit_code_of_a_graceful_stop_only():
    run = Audited()
    run.audit.forward({"event": "stopping", "node": "n"})
    for code in (139, 137):
        run.audit.forward({**EXITED, "expected": True})
        run.audit.check("n", ContainerExit(code))
        run.audit.forward({"event": "started", "node": "n", "pid": 6, "at": 3.0})
    assert [event["code"] for event in run.events if event["event"] == "stop_code"] == [139]
