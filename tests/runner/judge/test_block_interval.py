"""Learning the block interval before progress is judged, and the time from which progress counts."""

import pytest

from runner.evidence.observed.block_interval import IntervalEstimator
from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from tests.builders.journals import Journal, World, chain, expect, names, scenario

N = names(4)
SIDES = [["n1", "n2"], ["n3", "n4"]]


def blocks(*times):
    """A chain with a block at each of these instants."""
    return lambda t, n: chain(sum(at <= t for at in times) + 2)


def split(facts, *, until=40, end=30, learnt=None):
    journal = Journal(World(list(N), facts), until=until).split(10, end, SIDES)
    journal.learnt = learnt or {"hold_s": 3.0}
    return journal


def verdicts(journal, *expectations):
    verdict = judge(scenario(*expectations), journal.events())
    return {e.name: e.verdict for e in verdict.expectations}


DURING = expect("during", {"progress": "height"}, of="split", within="5s")
AFTER = expect("after", {"progress": "height"}, of="split", within="25s", hold="3s")
PROGRESS = expect("before", {"progress": "height"}, of="faults")


def test_progress_holds_on_a_slow_chain_that_produces_a_block_every_eleven_seconds():
    slow = blocks(2, 13, 24, 35, 46, 57)
    assert verdicts(split(slow, until=60), DURING, AFTER) == {"during split": "held", "after split": "held"}


def test_idle_chain_is_unknown_if_the_block_interval_is_unknown():
    assert verdicts(split(blocks(2)), DURING) == {"during split": "unknown"}
    stands = expect("during", {"stalled": "height"}, of="split")
    assert verdicts(split(blocks(2)), stands) == {"during split": "unknown"}
    assert verdicts(split(blocks(2, 13, 31), end=20), stands) == {"during split": "violated"}


def test_chain_that_halts_when_the_fault_starts_violates_progress():
    """A block shortly before the fault does not count as progress during it."""
    quick = [1, 2, 3, 4, 5, 6, 7, 8, 9]
    for end, answer in ((30, "violated"), (16, "violated"), (13, "unknown")):
        short = expect("during", {"progress": "height"}, of="split", within="2s")
        assert verdicts(split(blocks(*quick), end=end), short) == {"during split": answer}, end


def test_stalled_predicate_is_unknown_if_its_window_is_shorter_than_the_block_interval():
    slow = blocks(1, 5, 9, 13, 17, 21, 25, 29, 33)
    brief = expect("during", {"stalled": "height"}, of="split")
    assert verdicts(split(slow, end=12.5), brief) == {"during split": "unknown"}


def test_steady_state_waits_until_the_block_interval_is_learned():
    def reached(*expectations, facts):
        watch = LiveJudge(scenario(*expectations))
        for event in Journal(World(list(N), facts), until=70, zero=None).events():
            watch.feed(event)
            if watch.steady(event["t"]).reached:
                return event["t"], watch.learnt()
        return None

    slow = blocks(2, 13, 24, 35, 46, 57)
    assert reached(DURING, facts=slow)[0] == 35.0
    assert reached(expect("during", "connected", of="split"), facts=slow)[0] == 1.0
    at, learnt = reached(PROGRESS, facts=slow)
    assert learnt == {"hold_s": pytest.approx(33), "interval_s": pytest.approx(11)}
    assert 33 <= at <= 47
    assert reached(PROGRESS, facts=lambda t, n: chain(t))[0] <= 6, "quick chains wait for nothing"
    assert reached(DURING, facts=blocks(2))[0] == pytest.approx(61, abs=1), "the wait is bounded"


def test_isolated_height_jump_does_not_affect_the_block_interval_estimate():
    pace = IntervalEstimator()
    for t, height in ((0, 8), (10, 9), (130, 30), (142, 31), (154, 32)):
        pace.record(t, height)
    assert pace.interval() == (12, 12)
    fast = IntervalEstimator()
    for sample in range(10):
        fast.record(sample / 2, sample * 5)
    assert fast.interval() == (0.5, 0.1)


@pytest.mark.parametrize("within", ["1s", "8s", "17s"])
def test_required_log_lines_and_progress_count_from_the_fault_start_even_with_a_grace_period(within):
    line = expect("during", {"log": "lost"}, name="line", of="split", within=within)
    gain = expect(
        "during", {"progress": {"fact": "height", "gain": 2}}, name="gain", of="split", within=within
    )
    journal = split(blocks(2, 7, 12, 15)).add("log", 11.0, node="n1", pattern="lost", text="lost")
    assert verdicts(journal, line, gain) == {"line": "held", "gain": "held"}
    early = split(blocks(2, 7, 8, 9)).add("log", 9.0, node="n1", pattern="lost", text="lost")
    assert verdicts(early, line, gain) == {"line": "violated", "gain": "violated"}


def test_forbidden_log_line_is_ignored_during_the_grace_period_after_the_fault_starts():
    journal = split(lambda t, n: chain(t)).add("log", 11.0, node="n1", pattern="lost", text="x")
    for within, answer in (("0s", "violated"), ("5s", "held")):
        never = expect("during", {"not": {"log": "lost"}}, of="split", within=within)
        assert verdicts(journal, never) == {"during split": answer}


def test_partition_stays_verified_if_a_later_sample_reuses_an_old_reachability_scan_timestamp():
    """Older runners wrote such samples for networks that are not scanned with every sample."""
    many = names(20)
    sides = [many[:10], many[10:]]
    cut = {"blocks": sides, "cut": [[0, 1], [1, 0]]}
    whole = {"blocks": [many], "cut": []}
    journal = Journal(World(many), until=30).split(10, 20, sides)
    journal.add("sweep", 15.3, at=15.0, reach=cut)
    events = journal.events()
    for event in events:
        if event["event"] == "sample" and event["t"] == 20.5:
            event |= {"reach": whole, "swept": 15.0}
    (fault,) = judge(scenario(), events).faults
    assert (fault.effective, fault.reason) == (True, "")
