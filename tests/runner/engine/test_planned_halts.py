"""Upgrades with ``upon``, from the engine to the verdict, on simulated hosts."""

import re

import pytest

from runner.judge.judge import judge
from runner.judge.verdict.outcome import UNMET
from runner.plan.changes import model_at
from runner.plan.edits import cancel_steps
from runner.scenario import load
from tests.builders.simulated_engine import simulated_run

NETWORK = {"driver": "local", "nodes": {"count": 4, "use": "devnet", "versions": {"v2": {}}}}
LINE = "NEEDED at height 9"
NODES = ("n1", "n2", "n3", "n4")


def step(upon, **keys):
    return {
        "name": "up",
        "when": {"log": LINE},
        "within": "30s",
        "upgrade": {"to": "v2", "upon": upon},
        **keys,
    }


def play(monkeypatch, tmp_path, timeline, script):
    """Run a script of (time, node, "log", "exit" or a code). Return the upgrade times and the verdict."""
    expect = [{"always": "no_crash"}, {"after": "up", "within": "2s", "that": "up"}]
    with simulated_run(monkeypatch, tmp_path, network=NETWORK, timeline=timeline, expect=expect) as run:
        hosts, upgraded = run.hosts, {}

        def act(node, what):
            if what != "log":
                hosts.emit("exited", node=node, pid=1, code=2 if what == "exit" else what, expected=False)
            else:
                since = run.clock.to_monotonic(run.clock.t - 0.05)
                hosts.emit("line", node=node, pattern=LINE, text=LINE, **{"from": since})

        def start_new_versions(change, at):
            for node in change.model.describe().get("versions", {}).keys() - upgraded.keys():
                upgraded[node] = at
                hosts.emit("started", node=node, pid=2, why="upgrade", version="v2")

        run.live.scheduler.on_begun.append(start_new_versions)
        for t, node, what in script:
            run.clock.at(t, lambda node=node, what=what: act(node, what))
        run.end()
        assert hosts.state.get("versions", {}).keys() == upgraded.keys(), "the final heal keeps the versions"
        planned = [re.escape(LINE)] if timeline[0]["when"] == {"log": LINE} else []
        for halt in (event for event in run.written if event["event"] == "halted"):
            assert halt["expressions"] == planned, "a halt excuses only the planned panic"
        return upgraded, judge(run.live.scenario_to_judge, run.written)


def crashed(verdict):
    return [node for incident in verdict.incidents for node in incident.nodes]


@pytest.mark.parametrize(("upon", "delay_s"), [("halt", 0), ("exit", 2)])
def test_each_node_is_upgraded_at_its_own_halt(monkeypatch, tmp_path, upon, delay_s):
    halts = dict(zip(NODES, (9.1, 9.1, 12.1, 20.1), strict=True))
    script = [(t, node, "log") for node, t in halts.items()]
    script += [(t + delay_s, node, "exit") for node, t in halts.items() if upon == "exit" or node == "n1"]
    upgraded, verdict = play(monkeypatch, tmp_path, [step(upon)], script)
    assert all(0 < upgraded[node] - t - delay_s < 1 for node, t in halts.items())
    assert crashed(verdict) == []
    assert verdict.expectations[0].verdict == "held"


@pytest.mark.parametrize("exit_at", [6.0, 12.0], ids=["before the condition", "of the new version"])
def test_any_other_exit_is_a_crash(monkeypatch, tmp_path, exit_at):
    script = [(9.1, node, what) for node in NODES for what in ("log", "exit")]
    _, verdict = play(monkeypatch, tmp_path, [step("exit")], [*script, (exit_at, "n2", "exit")])
    assert (crashed(verdict), verdict.verdict) == (["n2"], "violated")


@pytest.mark.parametrize("exit_at", [9.1, 9.9], ids=["before the halt is journaled", "after"])
@pytest.mark.parametrize(("code", "nodes"), [(-11, ["n1"]), (139, ["n1"]), (-6, [])])
def test_a_segmentation_fault_is_never_a_planned_exit(monkeypatch, tmp_path, exit_at, code, nodes):
    script = [(9.1, node, "log") for node in NODES] + [(9.2, node, "exit") for node in NODES[1:]]
    _, verdict = play(monkeypatch, tmp_path, [step("exit")], [*script, (exit_at, "n1", code)])
    assert crashed(verdict) == nodes


def test_a_missing_halt_quotes_the_fatal_line_of_a_running_node(monkeypatch, tmp_path):
    expect = [{"always": "no_crash"}]
    with simulated_run(monkeypatch, tmp_path, network=NETWORK, timeline=[step("halt")], expect=expect) as run:
        monkeypatch.setattr(run.live.driver, "log_of", lambda node: tmp_path / node)
        run.hosts._crash_line = lambda node, **_: {"text": "wrong AppHash" * (node == "n3")}
        run.end()
        verdict = judge(run.live.scenario_to_judge, run.written)
    assert "wrong AppHash" in verdict.reasons[-1]
    assert verdict.remedies[0] == UNMET


def test_a_missing_exit_ends_the_run_without_a_recovery_window(monkeypatch, tmp_path):
    script = [(9.1, node, "log") for node in NODES] + [(9.2, node, "exit") for node in NODES[:3]]
    upgraded, verdict = play(monkeypatch, tmp_path, [step("exit")], script)
    assert upgraded.keys() == set(NODES[:3])
    assert (verdict.exit_code, verdict.expectations[1].verdict) == (3, "unknown")
    assert "n4" in verdict.reasons[0]
    assert verdict.remedies == (UNMET,)


def test_a_bound_that_was_met_makes_the_next_exit_planned(monkeypatch, tmp_path):
    script = [(11.1, node, "exit") for node in NODES]
    upgraded, verdict = play(monkeypatch, tmp_path, [step("exit", when="height >= 8")], script)
    assert min(upgraded.values()) > 11.1
    assert crashed(verdict) == []


@pytest.mark.parametrize(
    "keys", [{"roll": "2s"}, {"for": "5s"}, {"when": {"log": {"text": LINE, "of": "n1"}}}]
)
def test_keys_that_do_not_fit_a_planned_halt_are_rejected(keys):
    loaded = load({"seatrial": 2, "network": NETWORK, "timeline": [step("halt", **keys)]}, file="halt")
    assert ["'upon'" in problem.message for problem in loaded.problems] == [True]


def test_upgrades_stay_when_their_step_is_cancelled_and_on_a_kept_network(monkeypatch, tmp_path):
    roll = {
        "name": "up",
        "at": "1s",
        "upgrade": {"to": "v2"},
        "roll": {"next": "height >= 900", "within": "4s"},
    }
    with simulated_run(monkeypatch, tmp_path, network=NETWORK, timeline=[roll]) as run:
        scheduler, upgraded = run.live.scheduler, {"versions": {"n1": "v2"}}
        assert model_at(cancel_steps(scheduler.plan, ["up"], 2.0), 3.0).describe() == upgraded
        run.end()
        run.clock.at(run.clock.t + 1, lambda: run.hosts.emit("gone"))
        run.live.keep_network()
        assert run.hosts.state == model_at(scheduler.plan, 100.0).describe() == upgraded


def test_a_stop_request_just_before_a_network_is_kept_ends_it(monkeypatch, tmp_path):
    with simulated_run(monkeypatch, tmp_path, network=NETWORK, timeline=[]) as run:
        run.end()
        run.clock.at(run.clock.t + 60, lambda: run.hosts.emit("gone"))
        run.live.stop.ask("Ctrl-C")
        run.live.keep_network()
        assert not run.live.agent_lost


def test_a_halt_that_precedes_the_wait_counts(monkeypatch, tmp_path):
    upgraded, _ = play(
        monkeypatch, tmp_path, [step("halt", at="15s")], [(9.1, node, "log") for node in NODES]
    )
    assert upgraded.keys() == set(NODES)
