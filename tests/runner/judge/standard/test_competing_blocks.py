"""Two miners that find a block at once have not split the chain. Any other fork still fails the recovery."""

from math import inf

import pytest

from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from runner.scenario import load
from tests.builders.journals import Journal, World, names

pytestmark = pytest.mark.long

NODES = names(3)
BLOCK_S, HEAL, END = 4, 22, 47.5
TIP = int(END / BLOCK_S)


def scenario_of(*, is_random=True, recovery="4s"):
    observe = {"http": "/", "ports": {"api": 80}, "facts": {"head": ["height", "hash"]}}
    observe |= {"random": ["head"]} if is_random else {}
    network = {
        "driver": "local",
        "nodes": {"count": 3, "run": ["x"]},
        "observe": observe,
        "recovery": recovery,
    }
    timeline = [{"for": "2s", "kill": "n2", "name": "crash"}]
    waiver = {"check": "progress", "reason": "not the subject"}
    return load({"seatrial": 2, "network": network, "timeline": timeline, "waive": waiver}).scenario


def events_of(forked, end, heal=HEAL, last_height=inf, **journal):
    def facts(t, node):
        height = min(last_height, int(t / BLOCK_S))
        return {"head": [height, f"{'b' if node == 'n1' and height in forked else 'a'}{height}"]}

    return Journal(World(NODES, facts), end, **journal).kill(heal - 2, heal, ["n2"]).events()


@pytest.mark.parametrize(
    ("fork", "heal", "is_random", "agrees"),
    [
        (TIP, HEAL, True, True),
        (TIP, HEAL, False, False),
        (TIP - 1, HEAL, True, True),
        (TIP - 2, HEAL, True, False),
        (TIP, BLOCK_S * TIP - 2, True, False),
    ],
    ids=["tie", "regular blocks", "two blocks deep", "three blocks deep", "no common block since the fault"],
)
def test_only_a_tie_on_a_new_common_block_agrees(fork, heal, is_random, agrees):
    verdict = judge(scenario_of(is_random=is_random), events_of(range(fork, 99), END, heal))
    assert {one.verdict == "held" for one in verdict.expectations if one.phase == "after"} == {agrees}


def end_of_run(scenario, events):
    watch = LiveJudge(scenario)
    for event in events:
        watch.feed(event)
        if event["t"] >= END and watch.recoveries.standard_recovery(event["t"]).has_recovered:
            return event["t"]
    raise AssertionError("the run never ends")


@pytest.mark.sampled(3)
@pytest.mark.parametrize("fork", [TIP - 1, TIP])
@pytest.mark.parametrize(("depth", "result"), [(0, "held"), (1, "held"), (2, "held"), (99, "violated")])
def test_the_run_outlasts_a_tie(fork, depth, result):
    scenario, forked = scenario_of(recovery="12s"), range(fork, fork + depth)
    verdict = judge(scenario, events_of(forked, end_of_run(scenario, events_of(forked, 90))))
    (recovery,) = (one for one in verdict.expectations if one.phase == "after")
    assert (recovery.verdict, bool(recovery.causes)) == (result, result == "violated")


def test_a_tie_on_a_chain_that_may_rest_is_awaited_for_one_deadline():
    assert END + 8 < end_of_run(scenario_of(recovery="12s"), events_of([TIP], 90, last_height=TIP)) < END + 20


@pytest.mark.parametrize(("fork", "result"), [(TIP, "held"), (TIP - 2, "unknown")])
def test_a_tie_in_the_steady_state_needs_no_new_common_block(fork, result):
    verdict = judge(scenario_of(), events_of(range(fork, TIP + 1), 70, heal=54, zero=END))
    assert [one.verdict for one in verdict.expectations if one.phase == "before"] == [result]


@pytest.mark.parametrize(("forked", "is_finished"), [([], True), ([TIP], False)])
@pytest.mark.parametrize("recovery", ["12s", "60s"])
def test_a_tie_keeps_the_window_open_that_a_brief_run_ends_with(forked, is_finished, recovery):
    watch = LiveJudge(scenario_of(recovery=recovery))
    for event in events_of(forked, END, ends=False):
        watch.feed(event)
    (window,) = (one for one in watch.pending(END) if one.phase == "after")
    assert (window.state in ("held", "closed")) == is_finished
