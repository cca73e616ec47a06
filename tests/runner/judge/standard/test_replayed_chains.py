"""Chains without finality or hashes, whose nodes replay their disks after each restart."""

from random import Random

import pytest

from tests.ci.marks import full
from tests.runner.judge.standard.test_roles import HEAL, omitted, verdict_of
from tests.runner.judge.test_standard_checks import failed
from tests.truth.phrases.world import START

pytestmark = [pytest.mark.long, pytest.mark.parametrize("seed", [0, *map(full, range(1, 4))])]

TOP = int(2 * START)


def verdict(seed, step, lost, crash_after_s=None):
    speed, kept = Random(seed).randint(8, 20), TOP - lost
    again = crash_after_s and (HEAL + crash_after_s, HEAL + crash_after_s + 1)

    def replayed(stored, up_s):
        up_s = max(0, up_s - 1)
        return int(min(speed * up_s, stored + 2 * max(0, up_s - stored / speed - 0.5)))

    def facts(t, node):
        if again and t > again[1]:
            height = replayed(max(kept, replayed(kept, crash_after_s)), t - again[1])
        else:
            height = replayed(kept, t - HEAL) if t > HEAL else int(2 * t)
        return {"height": height, "state": [height, "s"], "proposer": "n1"}

    return verdict_of(facts, step=step, second_crash=again)


@pytest.mark.parametrize("lost", [4, full(5), full(8)])
def test_a_fast_replay_does_not_hide_a_lost_tail(seed, lost):
    assert "keeps_chain" in failed(verdict(seed, "restart-all", lost))


@pytest.mark.parametrize("crash_after_s", [1.2, full(2.2), full(3.2), 5.7])
@pytest.mark.parametrize(("step", "lost"), [full("restart-all", 12), ("blackout", TOP)])
def test_a_second_crash_does_not_hide_the_loss(seed, step, lost, crash_after_s):
    assert "keeps_chain" in failed(verdict(seed, step, lost, crash_after_s))


@pytest.mark.parametrize("crash_after_s", [full(None), full(1.2), 2.2, full(3.2)])
@pytest.mark.parametrize(("step", "lost"), [full("restart-all", 0), ("restart-all", 2), ("blackout", 8)])
def test_an_allowed_loss_holds_even_if_the_replay_is_interrupted(seed, step, lost, crash_after_s):
    result = verdict(seed, step, lost, crash_after_s)
    assert "keeps_chain" not in failed(result)
    assert (("last blocks", "") in omitted(result)) == (step == "restart-all")


def test_one_replay_does_not_count_as_the_making_of_the_blocks_that_another_replays(seed):
    def facts(t, node):
        up_s = t - (HEAL + 21 if t > HEAL + 21 else HEAL)
        height = int(min(200 + 2 * min(t, START), (15 + seed) * up_s if t > HEAL else 999))
        return {"height": height, "state": [height, "s"], "proposer": "n1"}

    result = verdict_of(facts, step="restart-all", second_crash=(HEAL + 20, HEAL + 21), until=HEAL + 45)
    assert "keeps_chain" not in failed(result)


def test_a_crash_soon_after_a_graceful_restart_may_take_unflushed_blocks(seed):
    crash = HEAL + 4 + seed / 2  # within the timeout of the graceful stop

    def facts(t, node):
        height = int(2 * t) - (8 + 2 if t > crash + 1 else 0)
        return {"height": height, "state": [height, "s"], "proposer": "n1"}

    result = verdict_of(facts, step="restart-all", second_crash=(crash, crash + 1), until=HEAL + 45)
    assert "keeps_chain" not in failed(result)
