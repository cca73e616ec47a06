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
from runner.scenario.model import Expectation, Is
from tests.builders import journals
from tests.builders.journals import Journal, World, chain, expect, names, scenario, that

CRASH, ONSET, VERIFIED = 7.0, 7.005, 7.03
ONE_LEADER = Is(bound="leads", share="exactly 1")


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
    assert low <= true_s <= high <= low + 0.54
    assert result.recovery_s == pytest.approx(true_s, abs=0.25)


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
    assert (result.verdict, result.recovery_s) == ("held", pytest.approx(10.25 - ONSET))


def test_a_tolerated_failure_does_not_move_the_failover():
    result = crashed(failing((7, 9.2), (15, 16.2)), "ok", tolerate=parse_duration("2s"))
    assert (result.verdict, result.recovery_s) == ("held", pytest.approx(9.25 - ONSET))


@pytest.mark.parametrize(("until", "late_s"), [(13.2, pytest.approx(13.25 - ONSET)), (99, None)])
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
    assert (result.verdict, result.recovery_s) == ("held", pytest.approx(halts[-1][1] + 0.25 - ONSET))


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


def timed(journal, condition, within="4s", until=None):
    """Judge a ``during`` expectation on the journal's step ``crash``."""
    condition = that(condition) if isinstance(condition, str) else condition
    expectation = Expectation("failover", "during", condition, "crash", within=parse_duration(within))
    plan = scenario(expectation, steps=("crash",))
    plan = replace(plan, timeline=(plan.timeline[0].model_copy(update={"until": until and that(until)}),))
    events = journal if isinstance(journal, list) else journal.events()
    return judge(plan, events).expectations[0]


def assert_contains(result, true_s, width_s=0.54):
    low, high = result.recovery_range_s
    assert result.verdict == "held"
    assert low <= true_s <= high <= low + width_s
    assert result.recovery_s == pytest.approx(true_s, abs=0.25)


def survivors(facts, end=19.0):
    return World(
        names(3), lambda t, node: "refused" if node == "n1" and CRASH < t < end + 0.2 else facts(t, node)
    )


def restarted_n3(facts, *, at):
    """A crash of n1 at 7 s. n3 was down before that, and ran again at ``at``."""
    world = survivors(lambda t, node: "refused" if node == "n3" and 5.2 < t < at else facts(t, node))
    return Journal(world, until=22).kill(5.2, at - 0.1, ["n3"], name="earlier").kill(CRASH, 19, ["n1"])


@pytest.mark.parametrize("lacks_from", [0, 7.2], ids=["never-reported", "lost"])
def test_a_restarted_node_that_lacks_the_fact_belongs_to_the_failover(lacks_from):
    def facts(t, node):
        return {} if node == "n3" and max(5.2, lacks_from) < t < 10.2 else {"ok": not 7 < t < 7.7}

    assert_contains(timed(restarted_n3(facts, at=5.7), "ok"), 10.2 - ONSET)


@pytest.mark.parametrize(("lacks_from", "verdict"), [(5.2, "held"), (7.2, "unknown")])
def test_the_grace_ends_for_a_fact_that_the_node_has_reported(lacks_from, verdict):
    def facts(t, node):
        return {} if node == "n3" and lacks_from < t < 14.2 else {"ok": True}

    result = timed(restarted_n3(facts, at=5.7), "ok", within="2s")
    assert result.verdict == verdict
    if verdict == "held":
        assert_contains(result, 14.2 - ONSET)
        assert result.caveats


def test_a_node_counts_from_its_first_response():
    def facts(t, node):
        return {"ok": node != "n3" or not 5.2 < t < 7.7}

    assert_contains(timed(restarted_n3(facts, at=7.4), "ok"), 7.7 - ONSET)


@pytest.mark.parametrize("instead", [{}, "timeout"], ids=["absent", "silent"])
def test_a_brief_lack_of_a_result_after_a_stale_pass_belongs_to_the_failover(instead):
    world = survivors(lambda t, node: instead if node == "n3" and 7.7 < t < 9.2 else {"ok": True})
    assert_contains(timed(Journal(world, until=22).kill(CRASH, 19, ["n1"]), "ok"), 9.2 - ONSET)


@pytest.mark.parametrize(("outage", "met_at", "high"), [((7, 7.7), 7.75, 8), ((0, 0), 7.2525, 9.5)])
def test_a_missed_sample_raises_the_upper_bound_if_it_may_hide_the_only_failure(outage, met_at, high):
    world = replace(survivors(lambda t, node: failing(outage)(t)), missed=lambda t: t == 9)
    result = timed(Journal(world, until=22).kill(CRASH, 19, ["n1"]), "ok")
    assert (result.recovery_s, result.recovery_range_s[1]) == pytest.approx((met_at - ONSET, high - ONSET))


@pytest.mark.parametrize(("kind", "width_s"), [("kill", 1.4), ("partition", 0.54)])
def test_a_late_verification_does_not_shorten_the_failover(kind, width_s):
    def facts(t, node):
        return failing((7, 9.2))(t)

    if kind == "kill":
        journal = Journal(survivors(facts), until=22).kill(CRASH, 19, ["n1"])
    else:
        journal = Journal(World(names(3), facts), until=22).split(CRASH, 19, [["n1"], ["n2", "n3"]], "crash")
    for event in journal.extra:
        if event["event"] == "down":
            event["t"] += 0.8
        elif event["event"] == "beat" and not event["through"]:
            event["since"] += 0.1
    result = timed(journal, "ok")
    assert_contains(result, 9.2 - ONSET, width_s)
    assert result.recovery_s == pytest.approx(9.25 - ONSET)


def test_the_range_begins_at_the_last_poll_of_a_node_that_responds_late():
    """n2 leads from 8.2 s, but its response to the poll at 8.5 s arrives only in the sample at 9.5 s."""
    world = survivors(lambda t, node: {"leads": node == ("n1" if t < 7.1 else "n2" if t > 9.2 else "")})
    events = Journal(world, until=22).kill(CRASH, 19, ["n1"]).events()
    for event in events:
        if event["event"] == "sample" and (polled := {8.5: 8.0, 9.5: 8.5, 10: None}.get(event["t"], 0)) != 0:
            event["nodes"]["n2"]["observed"] = {"leads": polled}
    low, high = timed(events, ONE_LEADER).recovery_range_s
    assert (low, high) == pytest.approx((8 - VERIFIED, 9.5 - ONSET))


@pytest.mark.parametrize(
    ("outage", "until", "verdict"),
    [
        ((7, 8.2), "ok", "held"),
        ((7, 8.2), None, "unknown"),
        ((0, 0), "ok", "unknown"),
        ((7, 99), "ok", "unknown"),
    ],
    ids=["failover", "no-until", "never-failed", "still-failing"],
)
def test_a_fault_that_until_ends_before_within_holds_only_after_a_failover(outage, until, verdict):
    journal = Journal(survivors(lambda t, node: failing(outage)(t), 8.6), until=14).kill(CRASH, 8.6, ["n1"])
    events = journal.add("trigger", 8.55, step="crash", when="", met=True).events()
    for event in events:
        if event["event"] == "sample" and event["t"] == 8.5:  # a late response to the previous poll
            event["nodes"]["n3"]["observed"] = {"ok": 8.3}
    result = timed(events, "ok", until=until)
    assert (result.verdict, result.recovery_s is None) == (verdict, verdict != "held")
    if verdict == "held":
        assert_contains(result, 8.2 - ONSET)


def test_a_sample_just_after_a_start_is_no_recovery_while_the_node_is_silent():
    world = World(names(3), lambda t, node: "refused" if node == "n1" and 12.6 < t < 14.2 else chain(t))
    events = Journal(world, until=24).kill(12.6, 12.8, ["n1"]).events()  # n1 starts at 12.9 s
    [result] = judge(scenario(expect("after", "up", of="crash", within="4s")), events).expectations
    assert result.recovery_range_s == pytest.approx((14 - 12.9, 14.5 - 12.9))


def test_the_leader_that_the_next_fault_hits_counts_until_then():
    def facts(t, node):
        return "refused" if node == "n2" and 8.9 < t < 12.2 else {"leads": node == ("n2" if t > 8.2 else "")}

    journal = Journal(survivors(facts, 8.6), until=16).kill(CRASH, 8.6, ["n1"]).kill(8.9, 12, ["n2"], "next")
    journal.add("trigger", 8.55, step="crash", when="", met=True)
    assert_contains(timed(journal, ONE_LEADER, until="leads"), 8.2 - ONSET)
