"""From Docker's events and container states to the container ledger."""

import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from runner.networks.deploy.compose_exits import ExitRecorder
from runner.networks.deploy.compose_model import ORIGIN
from runner.networks.deploy.ledger import ContainerLedger
from runner.networks.docker.engine import HOOK, SERVICE, Container
from runner.networks.docker.sidecars import Sidecars

SERVICES = {
    "node": {},
    "seed": {"restart": "on-failure:3"},
    "migrate": {},
    "db": {"deploy": {"restart_policy": {"condition": "any"}}},
    "exporter": {"network_mode": "service:node"},
    "tracer": {"pid": "service:node"},
}


class Project:
    def __init__(self):
        self.ledger = ContainerLedger()
        self.recorder = ExitRecorder({"services": SERVICES}, {"node"}, self.ledger, lambda *_: "last line")

    def die(self, name, code, /, at_s=1, **labels):
        attributes = {"name": name, SERVICE: name, "exitCode": str(code), **labels}
        event = {"Action": "die", "timeNano": at_s * 10**9, "Actor": {"ID": name, "Attributes": attributes}}
        self.recorder.read(json.dumps(event).encode())

    def finish(self, *containers):
        self.recorder.finish(containers, within_s=0)
        return [(e.get("name", "gap"), e.get("kind"), e.get("code")) for e in self.ledger.drain()]


@pytest.fixture
def project():
    return Project()


def container(name, state, **fields):
    return Container(name, name, {SERVICE: name}, state, **fields)


@pytest.mark.parametrize(
    ("name", "kind"),
    [("migrate", "one_shot"), ("seed", "one_shot"), ("db", "service"), ("exporter", "sidecar")],
)
def test_replayed_exit_event_is_recorded_only_once(project, name, kind):
    for _ in range(2):  # the second is a replay
        project.die(name, 3)
    assert project.finish(container(name, "exited", code=3)) == [(name, kind, 3)]


def test_recorder_ignores_node_exits_successful_exits_and_output_that_is_not_an_event(project):
    project.die("node", 2)
    project.die("migrate", 0)
    project.recorder.read(b"unexpected EOF")
    assert project.finish(container("node", "exited", code=2), container("migrate", "exited")) == []


def test_failure_and_successful_retry_of_a_container_are_both_recorded(project):
    project.die("seed", 1)
    project.die("seed", 0, at_s=2)
    failure, success = project.ledger.drain()
    assert (failure["may_retry"], failure["text"], success["failed"]) == (True, "last line", False)


def test_container_failure_is_recorded_even_if_a_replacement_container_succeeds(project):
    project.die("tracer", 1)
    project.die("new", 0, **{"name": "tracer", SERVICE: "tracer"})
    assert project.finish() == [("tracer", "one_shot", 1)]


def test_exit_code_0_is_a_failure_only_for_a_service_that_always_restarts(project):
    for name in ("db", "exporter", "seed"):
        project.die(name, 0)
    assert project.finish() == [("db", "service", 0)]


@pytest.mark.parametrize("health", ["is_unhealthy", "is_health_pending"])
def test_unhealthy_helper_container_counts_as_failed(project, health):
    found = [container(name, "running", **{health: True}) for name in ("node", "migrate")]
    assert project.finish(*found) == [("migrate", "service", None)]


def test_hooks_and_recreated_replicas_are_named_after_their_service(project):
    project.die("random_name", 1, **{HOOK: "pre_start", SERVICE: "node"})
    project.die("trial-db-2", 1, **{ORIGIN: "db"})
    assert project.finish() == [("node", "init", 1), ("db", "service", 1)]


@pytest.mark.parametrize(
    ("found", "expected"),
    [
        (container("migrate", "exited", code=4), ("migrate", "one_shot", 4)),
        (container("migrate", "created", code=127), ("migrate", "one_shot", None)),
        (container("db", "running", restarts=1), ("gap", None, None)),
    ],
)
def test_missed_docker_event_is_detected_from_the_final_container_state(project, found, expected):
    assert project.finish(found) == [expected]


def test_replaced_sidecar_is_excused_only_for_exits_after_its_replacement_began(project):
    project.die("exporter", 1)
    project.recorder.retire([container("exporter", "running", restarts=1)])
    project.die("exporter", 137, at_s=2)
    assert project.finish() == [("exporter", "sidecar", 1)]


@pytest.mark.parametrize(("code", "node_at_s", "count"), [(137, 2, 0), (137, 60, 1), (1, 2, 1)])
def test_container_killed_with_the_owner_of_its_pid_namespace_is_not_a_failure(
    project, code, node_at_s, count
):
    project.die("tracer", code)
    project.die("node", 137, at_s=node_at_s)
    assert len(project.finish()) == count


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        ("dependency failed to start: container db is unhealthy", [("db", "init", None)]),
        ("no space left", []),
    ],
)
def test_compose_error_is_recorded_as_a_failure_only_if_it_names_a_container(project, error, expected):
    project.recorder.record_failed_start([container("node", "running"), container("db", "running")], error)
    assert project.finish() == expected


@pytest.mark.parametrize("later_exits", [0, 1])
def test_only_the_exit_that_follows_a_nodes_restart_is_no_failure_of_its_sidecar(project, later_exits):
    node, sidecar = container("node", "running", started_ns=2), container("exporter", "running", started_ns=1)
    everyone = [node, replace(sidecar, shares="container:node"), container("db", "running")]
    engine = SimpleNamespace(
        inspect=lambda names: [one for one in everyone if one.name in names],
        run=lambda *words: project.die(words[-1], 137),
    )
    sidecars = Sidecars(engine, {"n1": node}, everyone, project.recorder.expect_exit)
    sidecars.record({"event": "started", "node": "n1"})
    sidecars.close()
    for _ in range(later_exits):
        project.die("exporter", 3, at_s=2)
    assert project.finish(sidecar) == [("exporter", "sidecar", 3)] * later_exits
