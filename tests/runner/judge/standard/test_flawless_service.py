"""The standard recovery waits for a node's average only if a request has failed."""

import pytest

from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from runner.scenario import load
from tests.builders.journals import Journal, World, names
from tests.builders.workload_events import Load

pytestmark = pytest.mark.long

NODES, HEAL, SERVED, REFUSED = names(4), 32.2, ("ok", 4.0), ("refused", "503")


def scenario(rate):
    observe = {"http": "/", "ports": {"api": 80}, "facts": {"height": "height"}}
    workload = {"name": "payments", "rate": f"{rate}/s", "send": {"http": "/$key", "ports": {"api": 80}}}
    network = {"driver": "local", "nodes": {"count": 4, "run": ["x"]}, "observe": observe, "recovery": "30s"}
    timeline = [{"for": "2s", "kill": "n2", "name": name} for name in ("first", "second")]
    return load({"seatrial": 2, "network": network, "workload": workload, "timeline": timeline}).scenario


def journal(rate, answer, end=100):
    world = World(NODES, lambda t, node: {"height": int(10 * t)})
    faulted = Journal(world, end, zero=25).kill(HEAL - 2, HEAL, ["n2"], "first")
    faulted.add("load_control", 2.0, load="payments", request="send")
    return Load(NODES, end, at=1.0, rate=rate, answer=answer, seeks=False).write(faulted)


def recovered_at(rate, answer):
    live = LiveJudge(scenario(rate))
    for event in journal(rate, answer).events():
        live.feed(event)
        now = event["t"]
        if event["event"] == "sample" and now > HEAL and live.recoveries.standard_recovery(now).has_recovered:
            return now
    return None


def first_recovery(rate, events):
    return next(one.verdict for one in judge(scenario(rate), events).expectations if one.phase == "after")


def healthy(node, due):
    return REFUSED if node == "n2" and HEAL - 2 <= due < HEAL + 0.3 else SERVED


def with_replicas(node, due):
    return SERVED if node == "n1" else REFUSED


@pytest.mark.sampled(1)
@pytest.mark.parametrize("answer", [healthy, with_replicas])
@pytest.mark.parametrize(("rate", "most_s"), [(1, 17), (3, 8.5), (10, 8)])
def test_the_next_step_follows_a_hold_without_a_failed_request(rate, most_s, answer):
    now = recovered_at(rate, answer)
    assert 5 < now - HEAL < most_s
    followed = journal(rate, answer).kill(now + 0.02, now + 2, ["n2"], "second")
    assert first_recovery(rate, followed.events()) == "held"


@pytest.mark.sampled(1)
@pytest.mark.parametrize("rate", [1, 10])
@pytest.mark.parametrize("failure", [REFUSED, ("unknown", "timeout")])
def test_a_node_that_fails_every_other_request_has_not_recovered(rate, failure):
    def answer(node, due):
        return failure if node == "n3" and due > HEAL and int(due * rate / 4) % 2 else SERVED

    assert recovered_at(rate, answer) is None
    assert first_recovery(rate, journal(rate, answer).events()) == "violated"


@pytest.mark.parametrize("lasts_s", [16, 20])
def test_a_relapse_shows_before_a_node_has_had_ten_requests(lasts_s):
    def answer(node, due):
        return REFUSED if node == "n3" and due > HEAL + lasts_s else SERVED

    assert first_recovery(1, journal(1, answer, end=HEAL + 34).events()) == "violated"


def test_replicas_alone_are_no_service():
    def answer(node, due):
        return with_replicas(node, due) if due < HEAL else REFUSED

    assert recovered_at(10, answer) is None
    assert first_recovery(10, journal(10, answer).events()) == "violated"


@pytest.mark.parametrize("rate", [1, 2])
def test_a_lucky_hold_does_not_clear_a_node_that_failed_after_it_had_served(rate):
    def answer(node, due):
        is_failing = int((due - HEAL) * rate / 4) % 10 in (1, 8, 9)
        return REFUSED if node == "n3" and due > HEAL and is_failing else SERVED

    assert recovered_at(rate, answer) is None
