"""A healthy network reaches its steady state, or gets advice that works when it is applied."""

import random
import re
from bisect import bisect
from itertools import accumulate, combinations
from statistics import fmean, pstdev

import pytest
import yaml

from runner.evidence.observed.block_interval import IntervalEstimator
from runner.judge.excuses import host_stalls
from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from runner.scenario import load
from runner.scenario.standard.deadline import deadline_of
from tests.builders import journals
from tests.builders.journals import Journal, World, chain, names
from tests.builders.simulated_engine import simulated_run

pytestmark = pytest.mark.long

NODES = names(3)
MESH = list(combinations(NODES, 2))
QUERY = {"http": "/", "ports": {"api": 80}, "facts": {"height": "height", "finalized": ["height", "hash"]}}


def document(**keys):
    network = {"driver": "local", "nodes": {"count": 3, "run": ["node"]}, "observe": QUERY, **keys}
    return {"seatrial": 2, "network": network, "timeline": [{"for": "2s", "isolate": "n1"}]}


def settled(world, until=70, **keys):
    loaded = load(document(**keys))
    assert not loaded.problems
    watch = LiveJudge(loaded.scenario, derives=True)
    for event in Journal(world, until, zero=None, ends=False).events():
        watch.feed(event)
        status = watch.steady(event["t"])
        if status.reached or status.failed:
            return watch, status
    raise AssertionError(status.reason)


def suggested_waiver(text):
    return yaml.safe_load(re.search(r"waive: \[.*?\]", text)[0])


@pytest.mark.sampled(5)
@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("share", [0, 0.05, 0.3, 0.5])
def test_a_connection_for_each_request_switches_off_one_check(seed, share):
    world = World(NODES, edges=lambda t: [e for e in MESH if random.Random(f"{seed}{t}{e}").random() < share])
    watch, status = settled(world, until=25)
    assert status.reached
    assert watch.scenario.derived.unconnected
    (obstacle,) = watch.obstacles()
    assert not settled(world, **suggested_waiver(obstacle))[0].obstacles()


@pytest.mark.parametrize(
    "edges", [lambda t: MESH * (t != 2), lambda t: [e for i, e in enumerate(MESH) if i != int(t) % 3]]
)
def test_one_reconnection_or_rotating_peers_keep_the_check(edges):
    watch, status = settled(World(NODES, edges=edges))
    assert (status.reached, watch.obstacles()) == (True, [])


@pytest.mark.parametrize(
    ("world", "checks"),
    [
        (World(NODES, edges=lambda t: MESH[:1]), {"connected"}),
        (World(NODES, lambda t, node: chain(t + 9 * (node != "n1"))), {"agree"}),
    ],
)
def test_a_missed_steady_state_names_only_the_failing_checks(world, checks):
    _, status = settled(world, recovery="9s")
    waiver = suggested_waiver(status.remedy)
    assert {one["check"] for one in waiver["waive"]} == checks
    assert settled(world, **waiver)[1].reached


@pytest.mark.parametrize(
    ("rate", "lead", "every_s", "by_height", "is_obstacle"),
    [
        (8, 1, 0.5, False, True),
        (8, 0, 0.5, False, False),
        (1, 1, 0.5, False, False),
        (8, 1, 0.1, False, False),
        (8, 1, 0.5, True, False),
    ],
)
def test_a_chain_that_outruns_its_polls(monkeypatch, rate, lead, every_s, by_height, is_obstacle):
    monkeypatch.setattr(journals, "EVERY", every_s)
    lookup = QUERY | {"http": "/$height", "facts": {"finalized": ["$height", "hash"]}}
    world = World(NODES, lambda t, node: chain(rate * t + lead * (node == "n1" and t % 1 < 0.5)))
    watch, status = settled(world, until=20, observe=[QUERY, *[lookup] * by_height])
    assert (status.reached, bool(watch.obstacles())) == (True, is_obstacle)


@pytest.mark.parametrize("is_flaky", [False, True])
def test_a_steady_state_that_was_met_briefly_is_worth_a_repeat(is_flaky):
    world = World(NODES, lambda t, node: chain(t - 9 * (node == "n1" and not (is_flaky and t % 4 < 1)) + 9))
    status = settled(world, recovery="9s")[1]
    assert (status.failed, status.was_never_met) == (True, not is_flaky)


def test_adapting_the_checks_does_not_forget_that_they_were_met():
    def facts(t, node):
        return chain(t + 9 * (node != "n1" and t > 4)) | {"state": node if t > 4 else "same"}

    observe = QUERY | {"facts": QUERY["facts"] | {"state": "state"}}
    watch, status = settled(World(NODES, facts), observe=observe, recovery="20s")
    assert (bool(watch.obstacles()), status.failed, status.was_never_met) == (True, True, False)


@pytest.mark.parametrize(("lost_s", "remedy"), [(1, "waive"), (9, host_stalls.REMEDY)])
def test_a_starved_host_is_blamed_before_a_waiver_is_suggested(lost_s, remedy):
    journal = Journal(World(NODES), 20, zero=None, why="abort")
    *events, end = journal.add("host_stall", 18, to=18, lost_s=lost_s, cause="cpu", **{"from": 2}).events()
    (given,) = judge(load(document()).scenario, [*events, end | {"remedy": "waive"}]).remedies
    assert given.startswith(remedy)


@pytest.mark.parametrize("is_gate", [False, True])
def test_only_a_gate_ends_its_trial_before_the_first_fault(monkeypatch, tmp_path, is_gate):
    heights = QUERY | {"facts": {"height": "height"}}
    with simulated_run(monkeypatch, tmp_path, needs_all_checks=is_gate, **document(observe=heights)) as run:
        put = run.hosts.put
        run.hosts.put = lambda event: put(event | {"sockets": {"edges": []}} if "sockets" in event else event)
        run.end()
    assert bool(run.events("step")) != is_gate
    assert run.events("end")[0]["cause"] == "unjudgeable" * is_gate
    assert not is_gate or judge(run.live.watch.scenario, run.written).exit_code == 3


@pytest.mark.parametrize("every_s", [0.05, 0.1, 0.12, 0.25])
def test_the_interval_is_learned_however_fast_the_polls_are(every_s):
    estimator = IntervalEstimator()
    for i in range(int(8 / every_s)):
        estimator.record(i * every_s, i)
        assert i * every_s < 3.5 or estimator.is_established(i * every_s + 0.5)


@pytest.mark.full
def test_deadlines_from_random_blocks_are_close_to_each_other():
    def deadline_s(seed):
        rng = random.Random(seed)
        blocks = list(accumulate(rng.expovariate(1 / 1.5) for _ in range(300)))
        observe = QUERY | {"facts": {"height": "height"}, "random": ["height"]}
        world = World(NODES, lambda t, node: {"height": bisect(blocks, t)})
        return deadline_of(settled(world, until=200, observe=observe)[0].scenario).seconds

    deadlines = [deadline_s(seed) for seed in range(8)]
    assert pstdev(deadlines) < 0.15 * fmean(deadlines)


@pytest.mark.parametrize(("lapse_s", "is_reached"), [(3, True), (200, False)])
def test_the_time_spent_on_timing_blocks_does_not_count_against_the_steady_state(lapse_s, is_reached):
    observe = QUERY | {"facts": {"height": "height"}, "random": ["height"]}

    def facts(t, node):
        return {"height": 20 + int(t / 2.5) - 15 * (node == "n1" and 0 < t - 130 < lapse_s)}

    watch, status = settled(World(NODES, facts), until=300, observe=observe)
    assert (status.reached, watch.history.snapshot.t > 135) == (is_reached, True)
