"""A claim about what survives a fault needs an observation from after it, and the run waits for one."""

import pytest

from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from tests.builders.journals import Journal, World, chain, expect, names, scenario

N = names(4)
SIDES = [N[:2], N[2:]]


def verdict(expectation, journal):
    events = journal.events()
    (result,) = judge(scenario(expectation, steps=("split",)), events).expectations
    return result.verdict


def is_awaited(expectation, journal):
    live = LiveJudge(scenario(expectation, steps=("split",)))
    for event in journal.events():
        if event["event"] not in ("heal", "healed", "end"):
            live.feed(event)
    return live.awaits_observation([expectation])


def restarted(facts, until):
    """Return a run in which n2 is killed from 20 s to 22 s, and then reports ``facts(t)``."""
    world = World(N, lambda t, node: facts(t) if node == "n2" and t > 21 else chain(t))
    return Journal(world, until=until).kill(20, 22, ["n2"])


@pytest.mark.parametrize(
    "that", [{"never_back": "finalized"}, {"no_conflict": "finalized"}, "prefix_intact"], ids=str
)
@pytest.mark.parametrize(("until", "result", "waits"), [(23, "unknown", True), (28, "held", False)])
def test_a_restarted_node_must_report_the_fact_again(that, until, result, waits):
    journal = restarted(lambda t: chain(t) | ({"finalized": None} if t < 23.4 else {}), until)
    assert verdict(expect("always", that), journal) == result
    assert is_awaited(expect("always", that), journal) is waits


def test_the_wait_for_a_fact_is_bounded():
    journal = restarted(lambda t: chain(t) | {"finalized": None}, until=36)
    assert not is_awaited(expect("always", {"never_back": "finalized"}), journal)


@pytest.mark.parametrize(
    "that",
    [
        {"never_back": {"fact": "finalized", "share": "most"}},
        {"never_back": {"fact": "finalized", "of": "n1"}},
    ],
)
def test_a_node_that_the_claim_does_not_need_is_not_awaited(that):
    journal = restarted(lambda t: chain(t) | {"finalized": None}, until=24)
    assert verdict(expect("always", that), journal) == "held"


@pytest.mark.parametrize(
    ("facts", "until", "result"),
    [
        (lambda t: chain(min(t, 5 * (t - 21))), 30, "held"),
        (lambda t: chain(min(t, 1.2 * (t - 21))), 45, "held"),
        (lambda t: chain(min(t, 5 * (t - 21))), 24, "unknown"),
        (lambda t: chain(3), 24, "unknown"),
        (lambda t: chain(3), 40, "violated"),
        (lambda t: chain(1 + t % 4), 50, "violated"),
    ],
)
def test_a_restarted_node_may_catch_up_under_always(facts, until, result):
    journal = restarted(facts, until)
    assert verdict(expect("always", "prefix_intact"), journal) == result
    assert is_awaited(expect("always", "prefix_intact"), journal) is (result == "unknown")


def test_a_second_fault_does_not_lower_the_prefix_of_a_node_that_is_catching_up():
    journal = restarted(lambda t: chain(3), 45).split(25, 27, SIDES)
    assert verdict(expect("always", "prefix_intact"), journal) == "violated"


@pytest.mark.parametrize(
    ("caught_up_at", "until", "result"), [(29, 40, "held"), (99, 30, "unknown"), (99, 40, "violated")]
)
def test_a_node_that_a_later_fault_restarts_must_regain_its_prefix(caught_up_at, until, result):
    journal = restarted(lambda t: chain(3 if t < caught_up_at else t), until).split(10, 15, SIDES)
    assert verdict(expect("after", "prefix_intact", of="split", within="8s", hold="2s"), journal) == result


def test_another_block_in_a_first_response_counts_although_the_window_opens_later():
    world = World(N, lambda t, node: chain(9, "x") if node == "n2" and 14 <= t < 15.5 else chain(min(t, 9)))
    journal = Journal(world, until=30).kill(12, 14, ["n2"], "split.1").kill(13, 18, ["n3"], "split.2")
    assert verdict(expect("after", "prefix_intact", of="faults", within="5s"), journal) == "violated"


def test_a_node_that_is_being_stopped_must_keep_its_prefix():
    world = World(N, lambda t, node: chain(9, "x") if node == "n2" and 14 <= t < 16 else chain(min(t, 9)))
    journal = Journal(world, until=35).kill(12, 30, ["n2"], "split", signal="term")
    assert verdict(expect("during", "prefix_intact", of="split"), journal) == "violated"
