"""Wherever brief peaks fall before the first fault, they excuse another peak, and never a leak."""

from random import Random

import pytest

from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from tests.builders.journals import EVERY, Journal, World, chain, expect, names, scenario

pytestmark = pytest.mark.long

NODES = names(2)
FIRST_READING = 2.0
LIMITS = {"x <= 150% of before": (100, 700, 500), "x >= 70% of before": (700, 100, 200)}
"""Bound → the usual value, that of a peak, and that after the fault."""


def readings(rng):
    """Return which readings are in a peak. Each peak is shorter than a hold; the last may still go on."""
    peaks = [False] * rng.randint(0, 1) + [True] * rng.randint(2, 5)
    for _ in range(rng.randint(1, 2)):
        peaks += [False] * rng.randint(2, 4) + [True] * rng.randint(2, 5)
    return peaks + [False] * rng.randint(1 if len(peaks) < 7 else 0, 3)


@pytest.mark.full
@pytest.mark.parametrize(("lasts_s", "verdict"), [(1, "held"), (99, "violated")])
@pytest.mark.parametrize("bound", LIMITS)
def test_only_a_brief_excess_passes_as_a_peak(bound, lasts_s, verdict):
    usual, peak, later = LIMITS[bound]
    checked = scenario(expect("after", bound, of="split", within="2s"), steps=("split",))

    def result(rng):
        before = [(peak if is_peak else usual) + rng.random() for is_peak in readings(rng)]
        start = FIRST_READING + EVERY * (len(before) - 0.5)

        def facts(t, node):
            if t < start:
                return chain(t) | {"x": before[max(0, round((t - FIRST_READING) / EVERY))]}
            return chain(t) | {"x": later if 0 < t - start - 3 < lasts_s else usual}

        journal = Journal(World(NODES, facts), start + 16).split(start, start + 1, [NODES[:1], NODES[1:]])
        return judge(checked, journal.events()).expectations[0].verdict

    assert [seed for seed in range(40) if result(Random(seed)) != verdict] == []


def after_two_peaks(value, until):
    """Return a run whose fault ends at 14 s. ``value`` gets the time since then."""

    def facts(t, node):
        return chain(t) | {"x": value(t - 14) if t > 14 else 400 if 5 < t < 6.2 or 9 < t < 10.2 else 100}

    return Journal(World(NODES, facts), until).split(13, 14, [NODES[:1], NODES[1:]])


ALWAYS = scenario(expect("always", "x <= 150% of before"), steps=("split",))


@pytest.mark.parametrize(
    ("excess_s", "dip_s", "verdict"),
    [(4.2, 0.8, "violated"), (5.4, 0.6, "violated"), (1.2, 0.8, "held"), (4.2, 3.8, "held")],
)
def test_brief_dips_do_not_split_an_excess_into_peaks(excess_s, dip_s, verdict):
    period_s = excess_s + dip_s
    journal = after_two_peaks(lambda t: 300 if t % period_s < excess_s else 140, 13.9 + 4 * period_s)
    assert judge(ALWAYS, journal.events()).expectations[0].verdict == verdict


@pytest.mark.parametrize("begins_s", [0, 3.1])
def test_a_lasting_excess_is_dated_by_its_start(begins_s):
    journal = after_two_peaks(lambda t: 300 if t > begins_s else 100, 30)
    (result,) = judge(ALWAYS, journal.events()).expectations
    assert result.failed_s == pytest.approx(14 + begins_s - journal.zero, abs=EVERY)
    assert not result.causes[0].has_ended


@pytest.mark.parametrize(
    ("excess", "until", "is_awaited"),
    [((5, 99), 20.5, True), ((5, 99), 27, False), ((5, 7), 22, False), ((7, 99), 22, False)],
)
def test_a_run_that_is_due_to_end_in_an_excess_awaits_its_outcome(excess, until, is_awaited):
    live = LiveJudge(ALWAYS)
    for event in after_two_peaks(lambda t: 200 if excess[0] < t < excess[1] else 100, until).events():
        if event["event"] not in ("heal", "healed", "end"):
            live.feed(event)
    assert live.awaits_excess(ALWAYS.expect, due_at=20) is is_awaited
