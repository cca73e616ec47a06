"""Failover times, and the bounds of recovery times, on journals in which the true time is known."""

import random
from dataclasses import replace

import pytest

from faults.fields import parse_duration
from runner.campaigns.sweeps.estimates import estimate
from runner.campaigns.sweeps.measurements import measure
from runner.evidence.findings.finding import Answer, Finding
from runner.judge.figures.recovery import timing
from runner.judge.judge import judge
from runner.judge.signals.sample_results import SampleResult
from runner.judge.windows.frame import Frame
from runner.judge.windows.window import Window
from runner.records.verdict import Verdict
from tests.builders import journals
from tests.builders.journals import Journal, World, chain, expect, names, scenario

CRASH, ONSET = 7.0, 7.03


def crashed(facts, *conditions, within="4s", **more):
    """Judge a ``during`` expectation on a crash of n1 from 7 s to 19 s."""
    world = World(names(3), lambda t, node: "refused" if node == "n1" and CRASH < t < 19.2 else facts(t))
    journal = Journal(world, until=22).kill(CRASH, 19, ["n1"])
    expectation = expect("during", *conditions, of="crash", **({"within": within} if within else {}))
    verdict = judge(scenario(replace(expectation, **more)), journal.events())
    assert Verdict.from_json(verdict.to_json()).to_json() == verdict.to_json()
    return verdict.expectations[0]


def failing(*periods):
    return lambda t: {**chain(t), "ok": not any(start < t < end for start, end in periods)}


@pytest.mark.parametrize(
    ("periods", "true_s"),
    [([], 0.0), ([(7, 9.2)], 2.2), ([(10.1, 10.7)], 3.7), ([(7, 7.7), (8.8, 9.2)], 2.2)],
    ids=["unaffected", "outage", "stale-at-first", "second-election"],
)
def test_failover_time_is_the_start_of_the_last_pass(periods, true_s):
    result = crashed(failing(*periods), "ok", "no_crash")
    low, high = result.recovery_range_s
    assert (result.verdict, result.is_timed) == ("held", True)
    assert low <= true_s <= result.recovery_s <= high <= low + 0.54


@pytest.mark.parametrize(("halt_s", "caveats"), [(0, 0), (4, 1)])
def test_a_pass_with_a_failover_beyond_within_has_a_caveat(halt_s, caveats):
    result = crashed(lambda t: chain(min(t, 7) if t < 7 + halt_s else t), {"progress": "height"}, within="2s")
    assert (result.verdict, len(result.caveats)) == ("held", caveats)


@pytest.mark.parametrize("more", [{}, {"rate": "20%"}])
@pytest.mark.parametrize("in_flight_s", [0, 1])
def test_blocks_in_flight_at_the_crash_are_no_failover(in_flight_s, more):
    def facts(t):
        return {"height": int(4 * (min(t, 7 + in_flight_s) if t < 10.2 else t))}

    result = crashed(facts, {"progress": {"fact": "height", **more}}, within="5s")
    assert (result.verdict, result.recovery_s) == ("held", pytest.approx(10.5 - ONSET))


def test_a_tolerated_failure_does_not_move_the_failover():
    result = crashed(failing((7, 9.2), (15, 16.2)), "ok", tolerate=parse_duration("2s"))
    assert (result.verdict, result.recovery_s) == ("held", pytest.approx(9.5 - ONSET))


@pytest.mark.parametrize(("until", "late_s"), [(13.2, pytest.approx(13.5 - ONSET)), (99, None)])
def test_a_missed_failover_is_censored_at_its_deadline(until, late_s):
    result = crashed(failing((7, until)), "ok")
    assert (result.verdict, result.recovery_s, result.recovery_range_s) == ("violated", None, (4, None))
    assert result.late_recovery_s == late_s


def test_a_block_from_before_the_fault_is_no_failover():
    result = crashed(
        lambda t: chain(t - 0.01 if t < 7.6 else max(7, t - 1.8)), {"progress": {"fact": "height"}}
    )
    low, high = result.recovery_range_s
    assert low <= 2.8 <= high <= low + 0.54


@pytest.mark.parametrize(
    ("condition", "within"), [("ok", None), ("no_crash", "4s"), ({"stalled": {"fact": "finalized"}}, "4s")]
)
def test_there_is_no_failover_time_without_a_grace_period_or_anything_to_await(condition, within):
    result = crashed(lambda t: failing()(min(t, CRASH)), condition, within=within)
    assert (result.verdict, result.recovery_s, result.is_timed) == ("held", None, False)


@pytest.mark.full
@pytest.mark.long
@pytest.mark.parametrize("every_s", [0.01, 0.1, 0.5, 2.0])
@pytest.mark.parametrize("phase", ["during", "after"])
def test_95_percent_intervals_contain_the_true_median_at_least_93_times_in_100(phase, every_s, monkeypatch):
    """Each study draws its trials from a judged population, whose median is known exactly."""
    monkeypatch.setattr(journals, "EVERY", every_s)
    rng, scale_s = random.Random(55), max(0.1, every_s)
    expectation = expect(phase, "ok", of="crash", within=f"{4 * scale_s}s", hold=f"{scale_s}s")

    def trial(true_s, offset_s):
        start = 1.2 + 2 * scale_s + offset_s
        end = start + (7 if phase == "during" else 3) * scale_s
        origin = start + 0.02 if phase == "during" else end + 0.1

        def facts(t, node):
            return (
                "refused"
                if node == "n1" and start < t < end + 0.1
                else {"ok": not start < t < origin + true_s}
            )

        until = end + 0.2 + (2 if phase == "during" else 7) * scale_s
        journal = Journal(World(names(2), facts), until=until, zero=1.1).kill(start, end, ["n1"])
        return measure(judge(scenario(expectation), journal.events(), stages=phase == "during"))

    for spread, offset in ((0.0, lambda: 0.0), (0.0, rng.random), (0.9, rng.random)):
        median_s = 1.37 * scale_s
        times = [median_s * (1 + spread * (n - 9.5) / 10) for n in range(20)]
        population = [trial(true_s, offset() * every_s) for true_s in times]
        assert all(population)
        population = [{metric: [one] for metric, one in measured.items()} for measured in population]
        studies = [estimate(rng.choices(population, k=rng.choice([6, 9, 17])))[0] for _ in range(200)]
        assert sum(one["low"] <= median_s <= one["high"] for one in studies) >= 186
        assert spread or max(one["high"] - one["low"] for one in studies) <= 2 * every_s + 0.04


@pytest.mark.parametrize("condition", ["height < 5", {"never_back": {"fact": "height"}}])
def test_a_reason_gives_every_digit_of_a_height(condition):
    result = crashed(lambda t: {"height": 21_000_123.0 - (t > 14)}, condition)
    assert "21000123" in result.reason


def test_waiting_for_enough_requests_is_no_evidence_of_a_failure():
    window = Window(expect("after", "serves", of="crash"), Frame("crash", 0, 5, 8, 3, 0, ((0, 8),)))
    early = Finding(Answer.UNKNOWN, "", neutral=True, early=True)
    samples = [SampleResult(n / 2, early if n < 6 else Finding(Answer.HELD, "")) for n in range(9)]
    assert timing(window, samples, 3.0) == (3.0, 0.0, 3.0)


def judged(phase, facts, *conditions, within="4s", took_s=0.0, crash_at=None):
    """Judge an expectation on a crash of n1 from 7 s to about 13 s; each response takes ``took_s``."""
    world = World(
        names(3), lambda t, node: "refused" if node == "n1" and CRASH < t < 13.2 else facts(t + took_s)
    )
    journal = Journal(world, until=24).kill(CRASH, 13.4 if phase == "during" else 13, ["n1"])
    if crash_at:
        journal.add("exited", crash_at, node="n2", pid=7, code=2, expected=False)
        journal.add("started", crash_at + 0.1, node="n2", pid=9, why="restart")
    events = [{**e, "took_s": took_s} if e["event"] == "sample" else e for e in journal.events()]
    verdict = judge(scenario(expect(phase, *conditions, of="crash", within=within)), events)
    return Verdict.from_json(verdict.to_json())


@pytest.mark.parametrize(("phase", "origin"), [("during", ONSET), ("after", 13.1)])
@pytest.mark.parametrize("true_s", [1.05, 1.25, 1.45])
def test_the_bounds_allow_for_a_slow_response(phase, origin, true_s):
    [result] = judged(phase, failing((origin, origin + true_s)), "ok", took_s=0.35).expectations
    low, high = result.recovery_range_s
    assert low <= true_s <= high


@pytest.mark.parametrize(("fails_at", "verdict"), [(13.41, "held"), (12.9, "violated")])
def test_a_response_from_after_the_heal_does_not_count_during_the_fault(fails_at, verdict):
    assert judged("during", failing((fails_at, 99)), "ok", took_s=0.44).verdict == verdict


@pytest.mark.parametrize(("phase", "origin"), [("during", ONSET), ("after", 13.1)])
@pytest.mark.parametrize(("outage_s", "is_censored"), [(1.2, False), (99, True)])
def test_a_crash_does_not_show_that_a_deadline_was_missed(phase, origin, outage_s, is_censored):
    verdict = judged(phase, failing((origin, origin + outage_s)), "ok", "no_crash", crash_at=origin + 5.1)
    assert verdict.verdict == "violated"
    assert [one.limit for one in measure(verdict).values()] == [4] * is_censored
    assert verdict.expectations[0].is_unmeasured is not is_censored


def halting(*halts):
    return lambda t: {
        "height": int(2 * (t - sum(min(max(t - start, 0), end - start) for start, end in halts)))
    }


@pytest.mark.parametrize("halts", [[(9.5, 14)], [(11, 15.5)], [(7, 9), (11, 15)]])
def test_a_halt_after_the_first_pass_belongs_to_the_failover(halts):
    result = crashed(halting(*halts), {"progress": "height"}, within="3s")
    assert (result.verdict, result.recovery_s) == ("held", pytest.approx(halts[-1][1] + 0.5 - ONSET))


def test_a_longer_halt_never_gives_a_shorter_failover():
    results = [crashed(halting((9, end)), {"progress": "height"}, within="3s") for end in (9, 11, 12.5, 14)]
    times = [result.recovery_s for result in results]
    assert times == sorted(set(times))


def test_a_halt_that_lasts_to_the_end_of_the_fault_has_no_failover_time():
    assert crashed(halting((14.5, 20)), {"progress": "height"}).recovery_s is None


@pytest.mark.parametrize("phase_s", [0.0, 0.5, 1.0])
def test_the_usual_wait_for_a_block_is_no_failover(phase_s):
    result = crashed(lambda t: {"height": (t + phase_s) // 1.5}, {"progress": "height"}, within="1s")
    assert (result.verdict, result.recovery_range_s[0]) == ("held", 0)
    assert result.recovery_s <= 0.5
