"""A fixed subset of the runs in continuous time."""

from dataclasses import replace
from math import ceil, inf
from random import Random

import pytest

from tests.truth.edges.generator import random_script
from tests.truth.edges.properties import broken_properties, simulate
from tests.truth.edges.scripts import NODES, Fault, Script, Spells
from tests.truth.properties import INDECISIVE, WORSE_IS_BETTER
from tests.truth.tally import edge_seeds

pytestmark = pytest.mark.long

FAST, SLOW = dict.fromkeys(NODES, 0.004), dict.fromkeys(NODES, 0.44)
BASE = Script(0, "rollback", "kill", 3.1, FAST, {"n1": 0.1, "n2": 0.1, "n3": 2.0}, 0.01, 0.0, 0.5, 0.0)
CASES = {
    "crash just before the heal": ({"topic": "crash", "at": 6.97}, {"during", "always"}),
    "line across the heal": ({"topic": "line", "at": 6.99, "zero": 3.12}, {"after", "always"}),
    "line in a request": ({"topic": "line", "step": "leave", "at": 2.0}, {"after", "always"}),
    "crash of an early batch": ({"topic": "crash", "step": "roll", "at": 2.0}, {"during", "after", "always"}),
    "late id of an early batch": (
        {"topic": "change", "step": "roll", "at": 2.5},
        {"during", "after", "always"},
    ),
    "start-up line of an early node": ({"topic": "banner", "step": "restart two"}, set()),
    "change in a stop of a roll": (
        {"topic": "change", "step": "roll", "node": "n3", "at": 9.5},
        {"during", "after", "always"},
    ),
    "change that ends with the stop of an early batch": (
        {"topic": "change", "step": "roll", "at": 1.3, "lasts_s": 1.7, "stop_s": dict.fromkeys(NODES, 2.0)},
        {"during", "after", "always"},
    ),
    "rise early in a stop": (
        {"topic": "change", "step": "drain", "node": "n3", "at": 1.35, "seed": 1},
        {"during", "always"},
    ),
    "change in the poll across the steady state": (
        {"topic": "change", "at": 0.02, "zero": 3.02, "poll_s": SLOW, "seed": 1},
        {"always"},
    ),
    "first response after the connections were read": (
        {"topic": "isolation", "step": "roll", "poll_s": SLOW, "boot_s": 0.35},
        set(),
    ),
    **{
        f"leak with a stall from {start} s": (
            {"topic": "leak", "gauge": "memory", "at": at, "size": 40, "stall": (start, start + 1.9)}
            | {"later": Fault("later", "link", "n2", 15, 17)},
            {"always", "after"},
        )
        for at, start in ((7.0, 8.2), (2.0, 10.8))
    },
    "leak beneath recurring peaks": (
        {"topic": "leak", "gauge": "memory", "at": 12.0, "size": 40, "spells": Spells(-7, 1.7, 0.55, inf)}
        | {"later": Fault("later", "link", "n2", 9, 11), "zero": 4.4},
        {"always", "after"},
    ),
    "peak that a pause prolongs": (
        {"topic": "leak", "gauge": "memory", "node": "n2", "at": 8.3, "size": 40, "lasts_s": 8.7, "zero": 4.4}
        | {"later": Fault("later", "pause", "n2", 9, 16), "spells": Spells(-1.8, 2, 0.75, 0.95)},
        set(),
    ),
    "peak in a slow poll before the fault": (
        {"topic": "leak", "gauge": "x", "spells": Spells(0.1, 9, 0.85, 1), "zero": 4.35}
        | {"poll_s": FAST | {"n2": 0.8}},
        set(),
    ),
    "back-off": ({"step": "restart", "back_off_s": 40.0}, set()),
    "late host": ({"step": "pause", "lag_s": 1.5, "seed": 4}, set()),
    **{f"poll across a wipe {n}": ({"step": "wipe", "poll_s": SLOW, "seed": n}, set()) for n in range(3)},
}


@pytest.mark.parametrize(("fields", "violated"), CASES.values(), ids=CASES)
def test_a_defect_fails_exactly_the_windows_that_claim_it(fields, violated):
    verdict = simulate(replace(BASE, **fields)).verdict
    assert verdict.verdict == ("violated" if violated else "held")
    failed = {one.phase: one.verdict for one in verdict.expectations if one.verdict != "held"}
    assert failed == dict.fromkeys(violated, "violated")


@pytest.mark.parametrize(("at", "verdict"), [(1.0, "inconclusive"), (inf, "held")])
def test_a_wiped_node_must_regain_its_prefix(at, verdict):
    assert simulate(replace(BASE, topic="stuck", step="wipe", node="n3", at=at)).verdict.verdict == verdict


@pytest.mark.parametrize("lasts_s", [14, 22])
def test_an_amount_that_is_released_after_a_pause_across_the_deadline_is_undecided(lasts_s):
    leak = replace(BASE, topic="leak", gauge="memory", node="n2", at=2.0, size=40, lasts_s=lasts_s)
    verdict = simulate(replace(leak, later=Fault("later", "pause", "n2", 9, 14))).verdict
    assert {one.phase: one.verdict for one in verdict.expectations} == {
        "always": "violated",
        "after": "unknown",
    }


def test_the_extra_poll_at_a_restart_does_not_shorten_the_stated_interval():
    always, *_ = simulate(replace(BASE, step="roll", every_s=30)).verdict.expectations
    assert any("30 s" in caveat for caveat in always.caveats)


def test_a_crash_is_dated_by_its_own_time():
    always, *_ = simulate(replace(BASE, topic="crash", at=4.17)).verdict.expectations
    assert always.failed_s == pytest.approx(4.17)


def test_a_better_verdict_of_a_larger_leak_is_reported():
    small = replace(BASE, topic="leak", gauge="memory", at=2.0, size=1)
    misjudged = simulate(replace(small, size=40))._replace(script=small)
    assert WORSE_IS_BETTER in dict(broken_properties(misjudged))


@pytest.mark.full
def test_random_runs_give_no_wrong_result():
    assert [one for one in edge_seeds(range(60)).failures if one.broken != INDECISIVE] == []


def test_most_runs_have_the_standard_checks():
    assert sum(random_script(seed).has_standard for seed in range(100)) > 50


@pytest.mark.sampled(4)
@pytest.mark.parametrize("seed", range(24))
def test_a_pause_does_not_hide_a_missed_deadline(seed):
    rng = Random(seed)
    script = replace(BASE, topic=("flag", "silence", "isolation", "lag")[seed % 4], step="link", within_s=6)
    start = ceil(script.ended) + rng.choice((1, 2, 4))
    later = Fault("later", "pause", "n2", start, start + rng.choice((1, 2, 4)))
    script = replace(script, node="n2", at=2.0, lasts_s=rng.uniform(12, 19), later=later)
    assert not list(broken_properties(simulate(script)))


FOUND = {
    "rewrite in a slow poll across the end of a request": 11862,
    "leak below start-up peaks, with a stall at the deadline": 12796,
    "leak below start-up peaks, with a stall before it is certain": 13028,
    "late host and slow polls, which delay reading a block again": 2813,
    "late host of a restarted node": 12987,
    "leak below start-up peaks at a node that is then paused": 23047,
    "leak at a node that is paused as the window closes": 25355,
    "leak with a stall, and then a pause": 22981,
    "leak beneath recurring peaks, with a stall": 24150,
    "leak with a stall that moves the deadline past a later fault": 35305,
    "healthy roll with rare polls": 13688,
    "block from before a kill": 11633,
    "connections read just after a fast restart": 9433,
    "connections read just after a slow stop and a fast start": 32090,
    "baseline that begins inside a usual gap": 4640,
    "slowdown that begins like a usual gap, and then grows": 39346,
    "healthy roll whose last sample has only a restarted node": 28624,
    "change in the last response of a stopping node": 17292,
    "halt of one sample more than the limit": 41009,
    "relapse that two rare polls show before the run ends": 48228,
    "extra poll at a restart, which postpones the next one": 46644,
}


@pytest.mark.sampled(6)
@pytest.mark.parametrize("seed", FOUND.values(), ids=FOUND)
def test_runs_that_were_once_misjudged(seed):
    assert not list(broken_properties(simulate(random_script(seed, "own"))))


def test_a_halt_whose_length_rare_polls_leave_open_is_unknown():
    script = replace(BASE, topic="halt", step="link", every_s=2, block_s=0.3, zero=11.1, fault_s=14)
    always, *_ = simulate(replace(script, at=4.0, lasts_s=7.5, within_s=6.5)).verdict.expectations
    assert always.verdict == "unknown"
