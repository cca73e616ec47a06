"""Steps that select their targets from the live graph, in a simulated run."""

import pytest

from faults.fault import ChoiceError
from runner.engine.replay import recorded_choices
from runner.judge.live.live_judge import LiveJudge
from runner.plan.planner import make
from tests.builders.journals import Journal, World, names, scenario
from tests.builders.simulated_engine import simulated_run

STEP = {"name": "hub", "at": "3s", "for": "1s", "isolate": {"pick": 1, "by": "degree"}}


def observe_star(run, hub_at):
    """Make the samples show a star around ``hub_at(timeline time)``, or no graph if that is None."""
    emit = run.hosts.emit

    def with_star(event, **fields):
        if event == "sample":
            hub = hub_at(run.clock.timeline() if run.clock.zero else 0.0)
            fields["sockets"] = hub and {"edges": [e for e in fields["sockets"]["edges"] if hub in e]}
            if hub is None:
                fields["unread_s"] = 2.0
        emit(event, **fields)

    run.hosts.emit = with_star


def test_repeated_step_reselects_targets_from_the_live_graph_and_a_replay_reuses_them(monkeypatch, tmp_path):
    step = {**STEP, "repeat": {"times": 2, "every": "6s", "redraw": True}}
    with simulated_run(monkeypatch, tmp_path, timeline=[step]) as run:
        observe_star(run, lambda t: "n2" if t < 5 else "n4")
        run.end()
    plan = run.live.scheduler.plan
    replay = make(plan.scenario, plan.nodes, 99, recorded_choices(run.written, plan.scenario))
    assert [t.chosen.targets for t in replay.occurrences] == [("n2",), ("n4",)]
    assert not replay.open_steps


def test_step_is_postponed_until_the_graph_is_known(monkeypatch, tmp_path):
    with simulated_run(monkeypatch, tmp_path, timeline=[STEP]) as run:
        observe_star(run, lambda t: "n1" if t < 1 else None if t < 6 else "n3")
        run.end()
    assert [list(e["targets"]) for e in run.events("step")] == [["n3"]]


def test_a_graph_that_stays_unknown_ends_the_run(monkeypatch, tmp_path):
    with simulated_run(monkeypatch, tmp_path, timeline=[STEP]) as run:
        observe_star(run, lambda t: "n1" if t < 1 else None)
        assert "the graph 'overlay' is unknown" in run.end()[1]
    assert not run.events("step")


def test_slow_graph_analysis_does_not_shorten_the_fault(monkeypatch, tmp_path):
    def slow_scores(adjacency, measure):
        run.clock.t += 0.7
        return {"n2": 1}

    monkeypatch.setattr("faults.graph_targets._scores", slow_scores)
    with simulated_run(monkeypatch, tmp_path, timeline=[STEP]) as run:
        run.end()
    start, end = run.events("model")[:2]
    assert end["at"] - start["at"] == pytest.approx(1.0, abs=0.01)


def test_graph_based_target_selection_fails_if_a_node_has_not_reported_its_peer_list():
    def graph(lists):
        judge = LiveJudge(scenario())
        world = World(names(3), lambda t, n: {"graph:mesh": lists[n]} if n in lists else {})
        for event in Journal(world, 10).events():
            judge.feed(event)
        return judge.graph("mesh")

    assert graph({"n1": "n2", "n2": "n1 n3", "n3": "n2"})["n2"] == {"n1", "n3"}
    with pytest.raises(ChoiceError, match="no current peer list of n3"):
        graph({"n1": "n2", "n2": "n1 n3"})
