"""Restarted nodes that report no final block until they have passed their former height."""

from random import Random

import pytest

from tests.ci.marks import full
from tests.runner.judge.standard.test_roles import HEAL, omitted, verdict_of
from tests.runner.judge.test_standard_checks import failed
from tests.truth.phrases.world import START

pytestmark = [pytest.mark.long, pytest.mark.parametrize("seed", [0, *map(full, range(1, 3))])]

WITH_HASH = {"both": ("head", "finalized"), "head": ("head",), "final": ("finalized",), "neither": ()}


def verdict(seed, behaviour, hashes="both"):
    rng = Random(seed)
    step, lag, top = rng.choice(["blackout", "restart-all"]), rng.randint(4, 7), int(2 * START)
    kept = top - lag if behaviour == "loses its tip" else rng.randint(1, 18)
    speed = 8 if behaviour == "replays" else 2

    def facts(t, node):
        is_hit = t > HEAL and (behaviour != "one strays" or (node == "n3" and t < HEAL + 4))
        height = int(min(2 * t, kept + speed * (t - HEAL)) if is_hit else 2 * t)

        def block(at, fact):
            is_new = is_hit and not behaviour.startswith("replays") and at > kept
            return [at, f"{at}{is_new}"] if fact in WITH_HASH[hashes] else at

        final = None if is_hit and height <= top else block(max(0, height - lag), "finalized")
        if behaviour == "replays slowly, with its final block":
            final = block(max(0, (max(height, top) if is_hit else height) - lag), "finalized")
        own = {"height": height, "finalized": final, "state": [height, "s"], "proposer": "n1"}
        return own | ({"head": block(height, "head")} if "head" in WITH_HASH[hashes] else {})

    return verdict_of(facts, step=step)


@pytest.mark.parametrize("hashes", WITH_HASH)
def test_a_new_chain_is_a_rollback(seed, hashes):
    assert "never_back" in failed(verdict(seed, "starts anew", hashes))


def test_a_new_chain_is_a_conflict_too_so_that_the_waiver_of_a_power_loss_does_not_hide_it(seed):
    assert "no_conflict" in failed(verdict(seed, "starts anew"))


def test_one_node_that_builds_below_its_final_block_and_returns_causes_no_conflict(seed):
    assert failed(verdict(seed, "one strays")) == {"never_back"}


@pytest.mark.parametrize("hashes", ["both", full("head"), full("final"), "neither"])
@pytest.mark.parametrize("behaviour", ["replays", "loses its tip"])
def test_final_blocks_that_survive_hold_with_a_note_that_they_were_not_read_again(seed, behaviour, hashes):
    result = verdict(seed, behaviour, hashes)
    assert result.verdict == "held", result.reasons
    assert ("older final blocks", "") in omitted(result)


def test_a_slow_replay_is_no_rollback_if_the_nodes_keep_reporting_their_final_block(seed):
    assert "never_back" not in failed(verdict(seed, "replays slowly, with its final block"))
