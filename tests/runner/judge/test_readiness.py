"""A restarted node with a readiness check is up once the check passes, not when its process starts."""

import pytest

from runner.evidence.findings.finding import Answer
from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from tests.builders.journals import Journal, World, chain, expect, found, names, scenario, that
from tests.builders.simulated_engine import simulated_run

N = names(4)


class Checked(Journal):
    """A network whose nodes have a check; ``passed``: when it did after the kill."""

    def events(self):
        events = super().events()
        events[0] |= {"nodes": [{**n, "ready": True} for n in events[0]["nodes"]]}
        return events


def killed(ready_after, *, until=40):
    journal = Checked(World(list(N), lambda t, n: chain(t)), until=until).kill(10, 12, ["n1"])
    for n in N:
        journal.add("ready", 0.9, node=n, up=True, why="")
    return journal.add("ready", 12.1 + ready_after, node="n1", up=True, why="") if ready_after else journal


def up(journal, within):
    verdict = judge(scenario(expect("after", "up", of="crash", within=within, hold="1s")), journal.events())
    return verdict.expectations[0]


def test_running_node_is_not_up_until_its_readiness_check_passes():
    assert up(killed(6), "3s").verdict == "violated"
    assert "n1 is not ready" in up(killed(6), "3s").reason
    late = up(killed(6), "10s")
    assert (late.verdict, late.recovery_s > 5.5) == ("held", True)
    assert up(killed(None), "10s").verdict == "violated"


def test_live_up_condition_holds_only_once_the_node_is_ready():
    """A rolling fault waits for this condition (``next: up``)."""
    watch = LiveJudge(scenario())
    answers = {}
    for event in killed(6).events():
        watch.feed(event)
        if event["event"] == "sample":
            answers[event["t"]] = watch.evaluate(that({"up": {"of": ["n1"]}}), since=7.0).answer
    assert {a for t, a in answers.items() if 12.5 < t < 18} == {Answer.VIOLATED}
    assert answers[18.5] is Answer.HELD


def test_node_is_no_longer_up_when_its_readiness_check_starts_failing():
    journal = killed(1).add("ready", 20.0, node="n2", up=False, why="port 8000 is closed")
    finding = found(journal, "up")
    assert (finding.answer, finding.reason) == (Answer.VIOLATED, "n2 is not ready (port 8000 is closed)")


def test_node_without_a_readiness_check_is_up_when_it_responds():
    journal = Journal(World(list(N), lambda t, n: chain(t)), until=40).kill(10, 12, ["n1"])
    assert up(journal, "3s").verdict == "held"


def test_response_sampled_before_an_exit_does_not_mark_the_node_as_recovered():
    """A sample is journalled after it is taken, so it can follow an exit that happened later."""
    world = World(list(N), lambda t, n: "refused" if n == "n1" and 20 < t < 22 else chain(t))
    journal = Journal(world, until=40).step("again", "restart", 18, 26, targets=["n1"], claims=("restarted",))
    journal.add("started", 22.1, node="n1", pid=8, why="supervisor")
    events = journal.events()
    ended = {"t": 20.02, "event": "exited", "node": "n1", "pid": 7, "code": None, "expected": True}
    events.insert(next(i for i, e in enumerate(events) if e["event"] == "sample" and e["t"] == 20.0), ended)
    (awaited,) = judge(scenario(expect("always", "up")), events).expectations
    assert (awaited.verdict, awaited.reason) == ("held", "up")


def test_a_run_that_ends_during_the_start_up_grace_has_a_caveat():
    always_up = scenario(expect("always", "up"))
    (short,) = judge(always_up, killed(None, until=15).events()).expectations
    assert "the run ended during the start-up grace of n1" in short.caveats
    assert judge(always_up, killed(None).events()).verdict == "violated"
    assert not judge(always_up, killed(1, until=15).events()).expectations[0].caveats


@pytest.mark.parametrize("late_s", [0, 8])
def test_a_readiness_check_that_begins_late_is_a_stall(monkeypatch, tmp_path, late_s):
    network = {"driver": "local", "nodes": {"count": 4, "run": ["x"], "ready": {"port": 80}}}
    timeline = [{"at": "20s", "for": "1s", "pause": "n2"}]
    with simulated_run(monkeypatch, tmp_path, network=network, timeline=timeline) as run:
        monkeypatch.setattr(run.live.readiness, "poll", lambda: None)
        started = {"node": "n1", "pid": 2, "why": "supervisor", "at": run.clock.to_monotonic(15 - late_s)}
        run.clock.at(6, lambda: run.hosts.emit("exited", node="n1", pid=1, code=0, expected=True))
        run.clock.at(15, lambda: run.hosts.emit("started", **started))
        run.end()
    assert sum(one["lost_s"] for one in run.events("host_stall")) == pytest.approx(late_s, abs=0.2)
