"""The engine asks for the recovery directly after each sample, however far apart the samples are."""

import pytest

from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from runner.predicates.standard.recovery import RECOVERY_HOLD_S
from runner.scenario import load
from tests.builders.journals import Journal, World, names

pytestmark = pytest.mark.long

HEAL, END = 32.2, 110


def journal():
    world = World(names(3), lambda t, node: {"height": int(10 * t)})
    return Journal(world, END, zero=25).kill(HEAL - 2, HEAL, ["n2"], "first")


@pytest.mark.parametrize("every_s", [0.5, 1, 2, 5])
def test_the_next_step_waits_for_a_result_but_not_for_the_deadline(monkeypatch, every_s):
    monkeypatch.setattr("tests.builders.journals.EVERY", every_s)
    observe = {"http": "/", "ports": {"api": 80}, "facts": {"height": "height"}, "every": f"{every_s}s"}
    network = {"driver": "local", "nodes": {"count": 3, "run": ["x"]}, "observe": observe, "recovery": "60s"}
    timeline = [{"for": "2s", "kill": "n2", "name": name} for name in ("first", "second")]
    live = LiveJudge(scenario := load({"seatrial": 2, "network": network, "timeline": timeline}).scenario)
    for event in journal().events():
        live.feed(event)
        now = event["t"]
        if event["event"] == "sample" and now > HEAL and live.recoveries.standard_recovery(now).has_recovered:
            break
    assert RECOVERY_HOLD_S < now - HEAL < 2 * RECOVERY_HOLD_S + 4 * every_s
    verdict = judge(scenario, journal().kill(now + 0.02, now + 2, ["n2"], "second").events())
    assert [one.verdict for one in verdict.expectations if one.phase == "after"] == ["held", "held"]
