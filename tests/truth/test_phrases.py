"""Each phrase of a held verdict is true, and a healthy network gets every phrase that it has earned.

Each run has one step and at most one defect, and ``phrases.world`` says which phrases are true of it. Every
phrase in the table of checks must be known there. Set ``SEATRIAL_PHRASE_ROUNDS`` for more runs.
"""

import os
from functools import cache

import pytest

from runner.judge.judge import judge
from runner.reports.digest import wording
from tests.truth.phrases.recording import events_of, journal_of, scenario_of
from tests.truth.phrases.world import DEFECTS, LIMIT_S, Script

pytestmark = pytest.mark.long
ROUNDS = int(os.environ.get("SEATRIAL_PHRASE_ROUNDS", "2"))
HEALTHY = range(0, 5 * ROUNDS * len(DEFECTS), len(DEFECTS))


@cache
def verdict_of(script):
    scenario = scenario_of(script)
    return judge(scenario, events_of(scenario, journal_of(script), script.node, script.log), stages=False)


def phrases(verdict):
    results = [one for one in verdict.expectations if one.phase != "before" and verdict.verdict == "held"]
    recovered = {"recovered" for one in results if one.phase == "after"}
    return recovered | {wording.words(text).name for one in results for text in one.conditions}


def test_the_ground_truth_knows_every_phrase():
    """``test_registers.py`` has that of linearizability, and ``test_execution.py`` that of EVMs."""
    printable = {one.name for one in wording._CONDITIONS.values()} | {"recovered"}
    assert printable == {*Script.of(0).truth(), "linearizable", "same execution", "no dropped transaction"}


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    "seed",
    range(ROUNDS * len(DEFECTS)),
    ids=lambda seed: f"{seed} {Script.of(seed).defect}",
)
def test_a_held_verdict_says_nothing_untrue(seed):
    script = Script.of(seed)
    verdict = verdict_of(script)
    assert verdict.verdict != "inconclusive", verdict.reasons
    assert not [phrase for phrase in phrases(verdict) if not script.truth()[phrase]], script
    if script.defect == "cured":
        (recovery,) = (one for one in verdict.expectations if one.phase == "after")
        assert recovery.recovery_s == pytest.approx(script.cure[0] - script.heal, abs=1)
        assert recovery.shared_with == ("fault",)
    if script.has_quorum and script.heal - script.halted > LIMIT_S:
        assert verdict.verdict == "violated"


@pytest.mark.full
def test_healthy_networks_hold_and_earn_every_phrase():
    earned = set()
    for script in map(Script.of, HEALTHY):
        verdict = verdict_of(script)
        assert verdict.verdict == "held", (script, verdict.reasons)
        assert ("quorum available" in phrases(verdict)) == script.has_quorum, script
        assert all(map(script.truth().get, phrases(verdict))), script
        earned |= phrases(verdict)
    assert earned == set(Script.of(0).truth())
