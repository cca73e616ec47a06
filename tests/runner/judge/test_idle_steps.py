"""The recovery from a step that lasts long after its last start of a node."""

import pytest

from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from tests.builders.journals import ZERO, Journal, World, chain, expect, names, scenario

STARTED, STEP_END = 12.0, 30.0


def crash_point(journal):
    journal.step("step", "crash_point", 10, STEP_END, targets=["n1"], claims=("log_crash",))
    journal.model(10, {"syscalls": {"n1": [{"do": "kill"}]}}).model(STEP_END, {})
    for t, what in ((STARTED - 0.2, "crash_point"), (STEP_END + 0.01, "crash_point_end")):
        journal.add("storage", t, node="n1", what=what, verified=True, why="")
    journal.add("exited", STARTED - 0.1, node="n1", pid=7, code=-9, expected=True)
    return journal.add("started", STARTED, node="n1", pid=8, why="restart")


def join(journal):
    at = STARTED - 0.1
    journal.step("step", "churn", 10, STEP_END, targets=["n1"], claims=("started",), spans=[[at, at, ["n1"]]])
    return journal.model(at, {}).add("started", STARTED, node="n1", pid=8, why="start")


def recovery(step, is_failing):
    def facts(t, node):
        return {**chain(t), "synced": node != "n1" or not is_failing(t)}

    journal = step(Journal(World(names(3), facts), until=50))
    checked = scenario(expect("after", "synced", of="step", within="5s"))
    return judge(checked, journal.events()).expectations[0]


@pytest.mark.parametrize("step", [crash_point, join])
def test_the_deadline_and_the_recovery_time_count_from_the_last_start(step):
    quick = recovery(step, lambda t: STARTED < t < STARTED + 3)
    assert (quick.verdict, quick.recovery_s) == ("held", pytest.approx(3, abs=0.5))
    assert recovery(step, lambda t: STARTED < t < STARTED + 8).verdict == "violated"


@pytest.mark.parametrize("step", [crash_point, join])
def test_the_network_is_still_watched_after_the_end_of_the_step(step):
    assert recovery(step, lambda t: t > STEP_END + 3).verdict == "violated"


def test_the_request_that_triggers_a_crash_point_excuses_no_relapse():
    def triggered(journal):
        journal.step("ask", "request", STARTED - 0.25, STARTED + 0.1, targets=["n1"], claims=("activity",))
        ended = {"trial": "ask", "status": "succeeded", "from": STARTED - 0.25}
        return crash_point(journal.add("activity", STARTED + 0.1, **ended))

    assert recovery(triggered, lambda t: STARTED + 6 < t < STARTED + 10).verdict == "violated"


@pytest.mark.parametrize("step", [crash_point, join])
def test_a_live_run_knows_from_when_the_step_idles(step):
    live = LiveJudge(scenario())
    for event in step(Journal(World(names(3)), until=50)).events():
        if event["t"] < STARTED + 1:
            live.feed(event)
    assert live.idle_from_s("step") == pytest.approx(STARTED - ZERO, abs=0.2)
