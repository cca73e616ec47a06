"""A run is extended by the delay with which a supervisor restarts a node."""

import pytest

from runner.engine.journal_entries import header
from runner.networks.base import describe_nodes
from runner.plan.planner import make
from runner.scenario import load
from tests.builders.simulated_engine import simulated_run

KILL = {"name": "crash", "at": "5s", "for": "20s", "kill": "n1"}
RECOVERS = {"after": "crash", "within": "5s", "hold": "3s", "that": "connected"}
CLOSES_S = 34.0
"""From the steady state on, a second after the last window."""


@pytest.fixture
def run(monkeypatch, tmp_path):
    with simulated_run(monkeypatch, tmp_path, timeline=[KILL], expect=[RECOVERS]) as run:
        yield run


def awaited(run, at: float) -> None:
    run.clock.at(at, lambda: run.hosts.emit("awaited", node="n1", why="heal"))


def test_run_is_extended_by_the_delay_of_a_late_restart(run):
    awaited(run, 25.0)
    run.clock.at(65.0, lambda: run.hosts.emit("started", node="n1", pid=9, why="supervisor"))
    assert run.end()[0] == "plan"
    assert run.when("heal") == [pytest.approx(run.when("steady")[0] + CLOSES_S + 40, abs=0.1)]


def test_wait_for_a_node_that_never_restarts_is_bounded(run):
    awaited(run, 25.0)
    assert run.end()[0] == "plan"
    assert run.when("heal") == [pytest.approx(run.when("steady")[0] + CLOSES_S + 360, abs=0.1)]


def test_run_stops_waiting_for_a_restart_if_a_fault_takes_the_node_down_again(run):
    awaited(run, 25.0)
    run.clock.at(26.0, lambda: run.hosts.emit("down", node="n1", gone=[], leaked_s=0.0))
    assert run.end()[0] == "plan"
    assert run.when("heal") == [pytest.approx(run.when("steady")[0] + CLOSES_S, abs=0.1)]


@pytest.mark.parametrize(("back_after_s", "ends_after_s"), [(0.2, 1.0), (4.0, 4.5), (99.0, 13.0)])
def test_run_waits_for_a_restarted_node_to_respond_until_the_startup_grace_period_ends(
    monkeypatch, tmp_path, back_after_s, ends_after_s
):
    """Otherwise ``always: up`` would hold for a node that never responds again."""
    with simulated_run(monkeypatch, tmp_path, timeline=[KILL], expect=[{"always": "up"}]) as run:

        def silence(*nodes):
            run.hosts.silent = frozenset(nodes)

        run.clock.at(10.0, lambda: silence("n1"))
        run.clock.at(11.0, lambda: run.clock.at(run.when("steady")[0] + 25 + back_after_s, silence))
        assert run.end()[0] == "plan"
        assert run.when("heal") == [pytest.approx(run.when("steady")[0] + 25 + ends_after_s, abs=0.7)]


@pytest.mark.parametrize(
    ("within", "grace_s"), [({}, 10.0), ({"within": "3s"}, 10.0), ({"within": "8m"}, 480.0)]
)
def test_startup_grace_period_is_extended_only_by_a_longer_explicit_readiness_timeout(within, grace_s):
    nodes = {"count": 2, "run": ["node"], "ready": {"port": 80, **within}}
    document = {
        "seatrial": 2,
        "name": "s",
        "network": {"driver": "local", "nodes": nodes},
        "timeline": [KILL],
    }
    scenario = load(document | {"limits": {"lose_quorum": True}, "expect": [RECOVERS]}, file="s").scenario
    described = describe_nodes(scenario.network)
    written = header(make(scenario, described, 7), described, "r")["nodes"]
    assert [node["grace_s"] for node in written] == [grace_s, grace_s]
