"""``serves`` for each node by itself, and with a percentile of the latency."""

import pytest
from pydantic import ValidationError

from runner.judge.judge import judge
from runner.predicates.service.serves import Serves
from tests.builders.journals import Journal, World, expect, names, scenario
from tests.builders.workload_events import Load

pytestmark = pytest.mark.long

NODES = names(3)
HEALED_AT = 35.0
OK, SLOW, REFUSED, TIMEOUT = ("ok", 4.0), ("ok", 900.0), ("refused", "no leader"), ("unknown", "timeout")


def result_of(after, *, before=lambda node, t: OK, rate=30.0, phase="after", split_at=25, **fields):
    """``after(node, t)`` is the outcome of a request that is due ``t`` after the heal."""
    journal = Journal(World(list(NODES)), until=70.0).split(split_at, HEALED_AT, [NODES[:1], NODES[1:]])
    load = Load(list(NODES), until=68.0, rate=rate)
    load.answer = lambda node, due: before(node, due) if due < split_at else after(node, due - HEALED_AT)
    load.write(journal)
    window = {"of": "split", "within": "12s", "hold": "6s"} if phase == "after" else {}
    [result] = judge(scenario(expect(phase, {"serves": fields}, **window)), journal.events()).expectations
    return result


def every_nth(n, outcome, rate=10):
    return lambda node, t: outcome if round((t + HEALED_AT) * rate) % n == 0 else OK


@pytest.mark.sampled(2)
@pytest.mark.parametrize("rate", [6.0, 30.0])
@pytest.mark.parametrize("latency", ["300%", "500ms"])
@pytest.mark.parametrize("phase", ["after", "always"])
def test_one_slow_node_passes_only_when_pooled(phase, latency, rate):
    def after(node, t):
        return SLOW if node == "n3" and t > 0 else OK

    assert result_of(after, latency=latency, rate=rate, phase=phase).verdict == "held"
    result = result_of(after, latency=latency, rate=rate, phase=phase, each=True)
    assert result.verdict == "violated", result.reason
    assert [node for node, own in result.nodes.items() if own.verdict == "violated"] == ["n3"]


@pytest.mark.parametrize("rate", [6.0, 30.0])
@pytest.mark.parametrize("failure", [SLOW, REFUSED, TIMEOUT])
def test_recovery_time_is_that_of_the_last_node(failure, rate):
    result = result_of(
        lambda node, t: failure if t < (5.2 if node == "n2" else 1) else OK, rate=rate, each=True
    )
    assert result.verdict == "held", result.reason
    assert 5.2 <= result.recovery_s <= 5.2 + 3 / rate + 0.5


@pytest.mark.parametrize("follower", [REFUSED, ("ok", 80.0)])
@pytest.mark.parametrize(("leaders", "verdict"), [(["n1"], "held"), (["n3"], "held"), ([], "violated")])
def test_another_node_may_take_over_the_role_of_the_leader(follower, leaders, verdict):
    result = result_of(
        lambda node, t: OK if node in leaders else follower,
        before=lambda node, t: OK if node == "n1" else follower,
        each=True,
    )
    assert result.verdict == verdict, result.reason


@pytest.mark.sampled(4)
@pytest.mark.parametrize("percentile", [50, 95])
@pytest.mark.parametrize("phase", ["after", "always"])
@pytest.mark.parametrize("follower", [REFUSED, ("ok", 80.0)])
@pytest.mark.parametrize(("leader", "verdict"), [(OK, "held"), (SLOW, "violated"), (TIMEOUT, "violated")])
def test_a_role_may_move_inside_the_window(leader, verdict, follower, phase, percentile):
    def after(node, t):
        if t < 8:
            return OK if node == "n1" else follower
        return leader if node == "n2" else follower

    result = result_of(
        after, before=lambda node, t: after(node, 0), phase=phase, each=True, percentile=percentile
    )
    assert result.verdict == verdict, result.reason
    assert (result.recovery_s or 0) < 1


def test_the_timeouts_of_a_leader_are_not_passed_to_a_replica():
    def answer(leader):
        return lambda node, t: leader(node, t) if node == "n1" else REFUSED

    after, before = answer(every_nth(12, TIMEOUT)), answer(lambda node, t: OK)
    assert result_of(after, before=before, each=True, share="80%", percentile=95).verdict == "violated"


def test_a_replica_does_not_delay_the_recovery_of_a_percentile():
    def answer(node, t):
        return OK if node == "n1" else REFUSED

    assert result_of(answer, before=answer, rate=9.0, each=True, percentile=95).recovery_s < 1


@pytest.mark.parametrize(("until", "verdict"), [(7, "held"), (14, "violated")])
def test_a_relapse_does_not_linger_in_the_percentile(until, verdict):
    result = result_of(
        lambda node, t: SLOW if node == "n2" and 3 < t < until else OK,
        each=True,
        percentile=99,
        latency="100ms",
    )
    assert result.verdict == verdict, result.reason


def test_a_distant_node_does_not_lend_its_baseline_to_a_node_that_became_slow():
    result = result_of(
        lambda node, t: OK if node == "n2" else SLOW,
        before=lambda node, t: SLOW if node == "n1" else OK,
        each=True,
    )
    assert [node for node, own in result.nodes.items() if own.verdict == "violated"] == ["n3"]


@pytest.mark.sampled(2)
@pytest.mark.parametrize("each", [False, True])
@pytest.mark.parametrize("latency", ["300%", "500ms"])
@pytest.mark.parametrize(
    ("after", "verdict"),
    [(every_nth(7, SLOW), "violated"), (every_nth(12, TIMEOUT), "violated"), (every_nth(60, SLOW), "held")],
)
def test_percentile_limits_the_slowest_requests(after, verdict, latency, each):
    assert result_of(after, latency=latency, each=each, share="80%").verdict == "held"
    result = result_of(after, latency=latency, each=each, share="80%", percentile=95)
    assert result.verdict == verdict, result.reason


@pytest.mark.parametrize("percentile", [90, "p95", "99%"])
def test_the_outage_itself_is_not_part_of_the_percentile(percentile):
    result = result_of(lambda node, t: SLOW if t < 4.2 else OK, percentile=percentile, latency="100ms")
    assert result.verdict == "held", result.reason
    assert 4.2 <= result.recovery_s <= 4.8


def test_a_tail_that_was_as_slow_before_the_faults_holds():
    tail = every_nth(7, SLOW)
    assert result_of(tail, before=tail, percentile=95).verdict == "held"


@pytest.mark.parametrize("fields", [{"rate": 2.0, "latency": "1s"}, {"split_at": 2}])
def test_percentile_of_too_few_requests_is_unknown(fields):
    assert result_of(lambda node, t: OK, percentile=99, **fields).verdict == "unknown"


@pytest.mark.parametrize("percentile", [0.99, 100, "high", True])
def test_invalid_percentile_is_refused(percentile):
    with pytest.raises(ValidationError) as error:
        Serves.model_validate({"percentile": percentile})
    assert error.value.errors()[0]["loc"] == ("percentile",)


@pytest.mark.parametrize(
    ("broken", "failure"), [(["n2"], REFUSED), (["n2"], TIMEOUT), (["n2", "n3"], TIMEOUT)]
)
def test_a_node_that_never_served_does_not_pass(broken, failure):
    def answer(node, t):
        return failure if node in broken else OK

    assert result_of(answer, before=answer, each=True, rate=9.0).verdict == "unknown"
