"""A restarted node may report its stored final block at once, and serve that block only after a replay."""

from random import Random

import pytest

from runner.judge.judge import judge
from tests.builders.journals import Journal, World, expect, scenario
from tests.builders.polled_chains import PolledChains

pytestmark = pytest.mark.long

KILLED, BACK, OLD_TIP = 15.1, 17.1, 30


def replay(rng, defect):
    speed, lag, hole = OLD_TIP / rng.uniform(2, 18), rng.randint(1, 4), rng.randint(0, 3)
    stored = OLD_TIP - lag

    def tip(node, t):
        if node != "n1" or t < KILLED:
            return int(2 * t)
        if t < BACK:
            return None
        replayed = int(speed * (t - BACK))
        if defect == "stuck":
            return min(replayed, 20)
        if defect == "starts over":
            return replayed % 20
        return replayed if replayed < OLD_TIP else int(2 * t)

    def final(node, t):
        height = max(tip(node, t) - lag, stored if t > KILLED else 0)
        return height, f"main{height}"

    def block(node, height, t):
        is_lost = (defect, node) == ("hole", "n1") and t > BACK and stored - hole <= height <= stored
        return None if is_lost and height != tip(node, t) else f"main{height}"

    chains = PolledChains(block, tip, final=final, expect=[{"always": "prefix_intact"}])
    return chains.follow(Journal(World(list(chains.names)), 55).kill(KILLED, BACK, ["n1"]).events())


@pytest.mark.sampled(1)
@pytest.mark.parametrize("defect", [None, "hole", "stuck", "starts over"])
def test_only_a_block_that_never_returns_is_lost(defect):
    checks = expect("always", "prefix_intact"), expect("after", "prefix_intact", of="crash", within="25s")
    for seed in range(6):
        verdict = judge(scenario(*checks, steps=("crash",)), replay(Random(seed), defect))
        assert [one.verdict for one in verdict.expectations] == ["violated" if defect else "held"] * 2, seed


@pytest.mark.parametrize(("bound", "blamed"), [("head < 5", ["bound"]), ("head > 5", [])])
def test_a_loss_that_only_the_end_shows_is_a_cause_whatever_failed_before(bound, blamed):
    check = expect("after", "prefix_intact", bound, of="crash", within="1s", hold="0s")
    (result,) = judge(scenario(check, steps=("crash",)), replay(Random(1), "stuck")).expectations
    assert [cause.condition for cause in result.causes] == [*blamed, "prefix_intact"]
