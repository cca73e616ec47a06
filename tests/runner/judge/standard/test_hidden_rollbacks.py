"""Restarted nodes that report no final block until they have passed their former height."""

from random import Random

import pytest

from tests.ci.marks import full
from tests.runner.judge.standard.test_roles import HEAL, omitted, verdict_of
from tests.runner.judge.test_standard_checks import failed
from tests.truth.phrases.world import START

pytestmark = [pytest.mark.long, pytest.mark.parametrize("seed", [0, *map(full, range(1, 3))])]

WITH_HASH = {"both": ("head", "finalized"), "head": ("head",), "final": ("finalized",), "neither": ()}


def verdict(
    seed, behaviour, hashes="both", epoch=1, placeholder=None, crashes_again="", number=int, keys=None
):
    rng = Random(seed)
    step, lag, top = rng.choice(["blackout", "restart-all"]), rng.randint(4, 7), int(2 * START)
    kept = {"loses its tip": top - lag, "loses its tail": top - lag - 7}.get(behaviour, rng.randint(1, 18))
    speed = 8 if behaviour in ("replays", "replays after orphans", "races ahead") else 2

    def facts(t, node):
        is_hit = t > HEAL and (behaviour != "one strays" or (node == "n3" and t < HEAL + 4))
        height = int(min(2 * t, kept + speed * (t - HEAL)) if is_hit else 2 * t)
        if behaviour == "loses its tail" and is_hit:
            height = 0 if t < HEAL + 2 else int(kept + 2 * (t - HEAL - 2))
        if epoch > 1 and is_hit:
            height -= height % epoch == 0  # the polls miss every checkpoint

        def block(at, fact):
            is_new = is_hit and not behaviour.startswith("replays") and at > kept
            is_orphan = "orphans" in behaviour and fact == "head" and not is_hit and kept < at <= kept + 9
            reported = number(at) if fact == "finalized" else at
            return [reported, f"{at}{is_new}{is_orphan}"] if fact in WITH_HASH[hashes] else reported

        final = (
            placeholder
            if is_hit and height < top + 2 * epoch - 1
            else block(max(0, height - lag) // epoch * epoch, "finalized")
        )
        if behaviour == "replays slowly, with its final block":
            final = block(max(0, (max(height, top) if is_hit else height) - lag), "finalized")
        own = {"height": height, "finalized": final, "state": [height, "s"], "proposer": "n1"}
        return own | ({"head": block(height, "head")} if "head" in WITH_HASH[hashes] else {})

    again = HEAL + (0.7 if crashes_again == "at once" else (top - lag - kept) / speed)
    return verdict_of(
        facts, step=step, second_crash=(again, again + 0.3) if crashes_again else None, keys=keys
    )


def outcomes(result):
    found = {one.name: one.verdict for one in result.expectations}
    both = found.get("no rollback"), found.get("no conflict")
    assert any(one.cause == "suspected" for one in result.not_checked) is ("unknown" in both)
    return both


@pytest.mark.parametrize("hashes", WITH_HASH)
@pytest.mark.parametrize("behaviour", [full("starts again"), "loses its tail"])
def test_a_new_chain_is_a_rollback_if_heads_prove_it_and_otherwise_undecided(seed, behaviour, hashes):
    rollback, _ = outcomes(verdict(seed, behaviour, hashes))
    assert rollback == ("violated" if "head" in WITH_HASH[hashes] else "unknown")


@pytest.mark.parametrize("hashes", ["both", "final"])
def test_a_new_chain_is_a_conflict_too_so_that_no_waiver_of_rollbacks_hides_it(seed, hashes):
    waive = {"check": "never_back", "steps": "fault", "reason": "unflushed blocks"}
    result = verdict(seed, "starts again", hashes, epoch=8, keys={"waive": [waive]})
    assert "never_back" not in failed(result)
    assert outcomes(result)[1] == ("violated" if hashes == "both" else "unknown")


def test_one_node_that_builds_below_its_final_block_and_returns_causes_no_conflict(seed):
    assert failed(verdict(seed, "one strays")) == {"never_back"}


@pytest.mark.parametrize("hashes", ["both", full("head"), full("final"), "neither"])
@pytest.mark.parametrize("behaviour", [full("replays"), "replays after orphans", "loses its tip"])
def test_final_blocks_that_survive_hold_with_a_note_that_they_were_not_read_again(seed, behaviour, hashes):
    result = verdict(seed, behaviour, hashes)
    assert result.verdict == "held", result.reasons
    assert ("older final blocks", "") in omitted(result)


def test_a_slow_replay_is_no_rollback_if_the_nodes_keep_reporting_their_final_block(seed):
    assert "never_back" not in failed(verdict(seed, "replays slowly, with its final block"))


def test_hashes_show_a_new_chain_that_grows_as_fast_as_a_replay(seed):
    assert "no_conflict" in failed(verdict(seed, "races ahead"))


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    "variant", [{"placeholder": 0}, {"crashes_again": "late"}, {"crashes_again": "at once"}], ids=str
)
def test_neither_height_0_nor_a_second_crash_hides_the_conflict(seed, variant):
    assert outcomes(verdict(seed, "starts again", "final", epoch=8, **variant))[1] == "unknown"


def test_a_hash_gives_the_height_of_a_final_block_that_is_numbered_by_epoch(seed):
    result = verdict(seed, "loses its tail", epoch=4, number=lambda height: height // 4)
    assert failed(result) >= {"never_back", "no_conflict"}


@pytest.mark.parametrize("hashes", ["both", full("neither")])
def test_a_lost_tip_is_not_final_because_final_blocks_have_higher_numbers(seed, hashes):
    result = verdict(seed, "loses its tip", hashes, number=lambda height: 1000 + height)
    assert not failed(result) & {"never_back", "no_conflict"}


@pytest.mark.parametrize(
    ("behaviour", "hashes", "outcome"),
    [
        ("starts again", "both", "violated"),
        ("starts again", "final", "unknown"),
        full("replays", "final", "held"),
    ],
)
def test_conditions_in_expect_find_the_same_losses(seed, behaviour, hashes, outcome):
    expect = [{"name": name, "always": {name: "finalized"}} for name in ("never_back", "no_conflict")]
    result = verdict(seed, behaviour, hashes, epoch=8, keys={"expect": expect})
    found = {one.name: one.verdict for one in result.expectations}
    assert found["never_back"] == found["no_conflict"] == outcome


@pytest.mark.parametrize("step", ["blackout", "kill"])
def test_the_note_needs_neither_a_height_nor_a_restart_of_all_nodes(seed, step):
    def facts(t, node):
        return {"height": ..., "finalized": [int(2 * t) + seed, f"{int(2 * t)}"]}

    assert ("older final blocks", "") in omitted(verdict_of(facts, step=step))


def test_nodes_without_a_final_block_do_not_agree_on_one(seed):
    def facts(t, node):
        return {"finalized": 0 if t > HEAL else [int(2 * t) + seed, f"{int(2 * t)}"]}

    expect = [{"name": "same", "after": "fault", "within": "5s", "that": {"agree": "finalized"}}]
    result = verdict_of(facts, step="blackout", keys={"expect": expect})
    assert [one.verdict for one in result.expectations if one.name == "same"] == ["unknown"]


def test_a_single_final_block_that_every_node_replaces_is_a_conflict(seed):
    top = int(2 * START) - 4 - seed

    def facts(t, node):
        height = top + int(2 * max(0, t - HEAL - 2)) if t > HEAL else min(top, int(2 * t))
        block = [height, f"{height}{t > HEAL}"]
        final = None if t > HEAL and height == top else block
        return {"height": height + (t < HEAL), "head": block, "finalized": final, "state": [height, "s"]}

    assert failed(verdict_of(facts, step="blackout")) >= {"never_back", "no_conflict"}


@pytest.mark.parametrize(("shown", "outcome"), [(0, "held"), (1, "unknown")])
def test_a_slow_replay_is_no_loss_if_the_last_final_block_returns(seed, shown, outcome):
    top = int(2 * START) - 1

    def facts(t, node):
        height = seed + int(2 * (t - HEAL)) if t > HEAL else min(top, int(2 * t))
        is_hidden = t > HEAL and height <= top and height != top + shown
        return {"height": height, "finalized": None if is_hidden else [height, f"{height}"], "state": ...}

    assert outcomes(verdict_of(facts, step="blackout")) == (outcome, outcome)


@pytest.mark.parametrize("check", ["never_back", "no_conflict"])
def test_a_condition_in_expect_lists_its_suspicion_without_the_standard_checks(seed, check):
    timeline = [{"at": "2s", "for": "4s", "kill": "nodes", "name": "fault"}]
    keys = {"seatrial": 1, "timeline": timeline, "expect": [{"always": {check: "finalized"}}]}
    result = verdict(seed, "starts again", "final", epoch=8, keys=keys)
    assert (result.verdict, [one.cause for one in result.not_checked]) == ("inconclusive", ["suspected"])
