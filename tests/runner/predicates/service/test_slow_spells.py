"""``serves`` and the outage figure tell a usual wait for a block from a slowdown."""

from bisect import bisect_right
from itertools import accumulate
from random import Random

import pytest

from runner.judge.judge import judge
from tests.builders.journals import Journal, World, expect, names, scenario
from tests.builders.workload_events import Load

NODES = names(3)
START = 25.0


def judged(delay_s, serves=None, *, end=45.0, phase="during", height=int, rate=9.0, **load):
    journal = Journal(World(NODES, lambda t, node: {"height": height(t)}), until=end + 12)
    journal.split(START, end, [NODES[:1], NODES[1:]])
    Load(NODES, end + 12, rate=rate, answer=lambda _, t: ("ok", 1000 * delay_s(t)), **load).write(journal)
    within = {"within": "5s"} if phase == "after" else {}
    expectation = expect(phase, {"serves": serves or {}}, of="split", **within)
    return judge(scenario(expectation), journal.events(), stages=False)


def result(*args, **kwargs):
    return judged(*args, **kwargs).expectations[0].verdict


def gaps(t, every=8.0, long_s=2.2):
    return max(0.1, long_s - t % every)


@pytest.mark.parametrize("phase", ["during", "after"])
@pytest.mark.parametrize(
    ("later", "verdict"),
    [(gaps, "held"), (lambda t: 1.0, "violated"), (lambda t: gaps(t, 12, 11), "violated")],
    ids=["the same gaps", "a lasting slowdown", "longer gaps"],
)
def test_only_gaps_like_those_before_the_faults_are_allowed(later, verdict, phase):
    assert result(lambda t: gaps(t) if t < START else later(t), phase=phase) == verdict


def test_gaps_violate_a_limit_in_seconds_and_a_baseline_without_gaps():
    assert result(gaps, {"latency": "500ms"}) == "violated"
    assert result(lambda t: 0.1 if t < START else gaps(t)) == "violated"


def test_a_slowdown_at_the_end_of_the_window_does_not_pass_as_a_gap():
    assert result(lambda t: gaps(t) if t < 44 else 1.0, end=48.0) != "held"


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("late_s", [0.001, 0.06])
def test_irregular_blocks_hold_even_on_a_busy_host_unless_they_slow_down(late_s, seed):
    rng = Random(seed)
    blocks = list(accumulate(rng.expovariate(1.5) for _ in range(200)))

    def with_delay(added_s):
        return result(
            lambda t: blocks[bisect_right(blocks, t)] - t + 0.01 + added_s * (t > START),
            height=lambda t: bisect_right(blocks, t),
            late_s=lambda t: late_s,
        )

    assert (with_delay(0), with_delay(3)) == ("held", "violated")


@pytest.mark.parametrize("each", [False, True])
@pytest.mark.parametrize(("slow_s", "verdict"), [(1.5, "held"), (4.5, "violated")])
@pytest.mark.parametrize("start", [27.2, 50.7])
def test_a_low_rate_does_not_hide_a_slowdown(start, slow_s, verdict, each):
    assert (
        result(lambda t: 0.9 if 0 < t - start < slow_s else 0.004, {"each": each}, rate=1.0, end=65.0)
        == verdict
    )


@pytest.mark.parametrize("slow_from", [27.5, 29.0, 30.2])
def test_a_slow_tail_after_the_first_pass_does_not_hold(slow_from):
    def delay_s(t):
        return 1.0 if t > slow_from and round(9 * t) % 4 == 0 else 0.004

    assert result(delay_s, {"percentile": 95, "latency": "500ms"}, end=32.05) != "held"


@pytest.mark.parametrize("block_s", [1.0, 2.0])
def test_only_a_gap_beyond_the_usual_ones_is_an_outage(block_s):
    def outage(halt_s):
        [load] = judged(
            lambda t: max(block_s - t % block_s, (30 + halt_s - t) * (t > 29.99))
        ).workload.values()
        return load.outage or load.node_outage

    assert outage(0) is None
    assert (long := outage(4)).to_s - long.from_s == pytest.approx(4, abs=0.3)
