"""A child process that exits with code 0 while its node is starting is no crash."""

from types import SimpleNamespace

import pytest

from runner.engine.start_up_helpers import MAX_HELPERS, StartUpHelpers
from tests.builders.simulated_engine import simulated_run


@pytest.mark.parametrize(
    ("times", "code", "crashes"),
    [([2], 0, 0), ([2], 1, 1), ([2], None, 1), ([7], 0, 1), ([2, 7], 0, 1), ([1, 2, 3, 4], 0, 1)],
)
def test_only_a_few_successful_exits_before_the_first_response_are_accepted(
    monkeypatch, tmp_path, times, code, crashes
):
    network = {"driver": "local", "nodes": {"count": 2, "run": ["node"]}, "observe": "devnet"}
    timeline = [{"at": "5s", "for": "1s", "partition": "halves"}]
    with simulated_run(monkeypatch, tmp_path, network=network, timeline=timeline) as run:
        run.hosts.silent = frozenset({"n1"})
        run.hosts.emit("started", node="n1", pid=5, why="first")
        run.clock.at(5, lambda: setattr(run.hosts, "silent", frozenset()))
        for t in times:
            run.clock.at(
                t,
                lambda: run.hosts.emit("crashed", node="n1", pid=6, code=code, program="beam", certain=True),
            )
        run.end()
        assert len(run.live.watch.history.index.processes.crashes) == crashes


def test_a_node_starts_until_it_is_ready_and_responds_and_each_start_has_its_own_limit():
    helpers = StartUpHelpers()
    for t in range(MAX_HELPERS + 1):
        helpers.on_start("n1", t)
        assert helpers.accepts_exit("n1", is_ready=True)  # the helper itself listened on the port
        helpers.on_sample(SimpleNamespace(t=t + 0.5, nodes={"n1": SimpleNamespace(answers=True)}))
        assert helpers.accepts_exit("n1", is_ready=False)
        assert not helpers.accepts_exit("n1", is_ready=True)
