"""The recovery time of ``serves`` is when service resumed, not when its average had caught up."""

import pytest

from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.findings.logic import conjunction
from runner.judge.judge import judge
from tests.builders.journals import Journal, World, expect, names, scenario
from tests.builders.workload_events import Load

pytestmark = pytest.mark.long

NODES = names(3)
HEALED_AT = 35.0
SAMPLE_S = 0.5
OK = "ok", 4.0
FAILURES = {"refused": ("refused", "no leader"), "timeout": ("unknown", "timeout"), "slow": ("ok", 900.0)}
RATES = [1.5, 6.0, 50.0]


def recovery(answer, *, rate, that="serves", within="8s", hold="12s"):
    """Judge a recovery. ``answer(node, t)`` is the outcome of a request that is due ``t`` after the heal."""
    journal = Journal(World(list(NODES)), until=70.0).split(25, HEALED_AT, [NODES[:1], NODES[1:]])
    load = Load(list(NODES), until=68.0, rate=rate)
    load.answer = lambda node, due: OK if due < 25 else answer(node, due - HEALED_AT)
    load.write(journal)
    conditions = that if isinstance(that, list) else [that]
    expectation = expect("after", *conditions, of="split", within=within, hold=hold)
    [result] = judge(scenario(expectation), journal.events()).expectations
    return result


def outage_until(end_s, failure=FAILURES["refused"]):
    return lambda node, t: failure if t < end_s else OK


@pytest.mark.parametrize("rate", RATES)
def test_recovery_is_immediate_if_service_never_stopped(rate):
    result = recovery(lambda node, t: OK, rate=rate, within="1s")
    assert result.verdict == "held", result.reason
    assert result.recovery_s <= SAMPLE_S


@pytest.mark.sampled(9)
@pytest.mark.parametrize("rate", RATES)
@pytest.mark.parametrize("share", ["40%", "90%", "100%"])
@pytest.mark.parametrize("failure", FAILURES)
@pytest.mark.parametrize("outage_s", [2.2, 5.4])
def test_recovery_time_is_the_end_of_the_outage(outage_s, failure, share, rate):
    result = recovery(outage_until(outage_s, FAILURES[failure]), rate=rate, that={"serves": {"share": share}})
    assert result.verdict == "held", result.reason
    request_interval_s = len(NODES) / rate
    assert outage_s <= result.recovery_s <= outage_s + request_interval_s + SAMPLE_S
    assert {node.recovery_s for node in result.nodes.values()} == {result.recovery_s}


@pytest.mark.sampled(4)
@pytest.mark.parametrize("rate", RATES)
@pytest.mark.parametrize("failure", FAILURES)
@pytest.mark.parametrize("outage_s", [9.1, 14.0, 99.0])
def test_outage_that_outlasts_the_deadline_is_violated(outage_s, failure, rate):
    assert recovery(outage_until(outage_s, FAILURES[failure]), rate=rate).verdict == "violated"


@pytest.mark.sampled(2)
@pytest.mark.parametrize("rate", RATES)
@pytest.mark.parametrize(
    "fails",
    [
        lambda node, t: t < 3 or node == "n2",
        lambda node, t: t < 3 or t > 7,
        lambda node, t: t % 1 < 0.5,
        lambda node, t: t % 7 < 4,
    ],
    ids=["one node stays down", "relapse", "fails every half second", "fails every few seconds"],
)
def test_partial_or_temporary_return_of_service_is_violated(fails, rate):
    result = recovery(lambda node, t: FAILURES["refused"] if fails(node, t) else OK, rate=rate)
    assert result.verdict == "violated", result.reason


@pytest.mark.parametrize("rate", RATES)
def test_recovery_time_is_when_a_new_primary_first_accepts_a_write(rate):
    journal = Journal(World(list(NODES)), until=70.0).split(25, HEALED_AT, [NODES[:1], NODES[1:]])

    def answer(node, due):
        primary = "n1" if due < 25 else "n3" if due >= HEALED_AT + 4 else None
        return OK if node == primary else FAILURES["refused"]

    Load(list(NODES), until=68.0, rate=rate, answer=answer).write(journal)
    expectation = expect("after", "serves", of="split", within="8s", hold="12s")
    [result] = judge(scenario(expectation), journal.events()).expectations
    assert result.verdict == "held", result.reason
    assert 4 <= result.recovery_s <= 4 + len(NODES) / rate + SAMPLE_S


def test_recovery_is_unknown_if_the_window_closes_before_enough_requests_succeed():
    assert recovery(outage_until(6.0), rate=1.5, hold="2s").verdict == "unknown"


@pytest.mark.parametrize(
    ("share", "failure", "fails_from"),
    [("90%", "slow", 4.6), ("50%", "refused", 4.6), ("20%", "refused", 2.6)],
)
def test_failure_that_the_average_shows_late_still_interrupts_the_hold(share, failure, fails_from):
    def answer(node, t):
        return FAILURES["refused"] if t < 1 else FAILURES[failure] if t > fails_from else OK

    result = recovery(answer, rate=2.0, that={"serves": {"share": share}}, within="5s", hold="3s")
    assert result.verdict != "held"
    assert "held" not in {node.verdict for node in result.nodes.values()}


def test_brief_return_of_service_does_not_date_a_recovery_that_missed_its_deadline():
    def answer(node, t):
        return OK if 1 < t < 2.5 or t > 6 else FAILURES["refused"]

    result = recovery(answer, rate=2.0, that={"serves": {"share": "20%"}}, within="5s", hold="3s")
    assert result.verdict != "held"


def test_hold_is_followed_beyond_its_window_if_the_average_passed_late():
    result = recovery(outage_until(2.2), rate=2.0, within="7s", hold="3s")
    assert result.verdict == "held", result.reason
    assert 2.2 <= result.recovery_s <= 4.2


def test_second_outage_between_two_samples_restarts_the_hold():
    def answer(node, t):
        return FAILURES["refused"] if t < 1 or 3.05 < t < 3.35 else OK

    result = recovery(answer, rate=50.0)
    assert result.verdict == "held", result.reason
    assert result.recovery_s >= 3.35


@pytest.mark.sampled(1)
@pytest.mark.parametrize("that", ["serves", ["connected", "serves"]], ids=["alone", "in a list"])
@pytest.mark.parametrize(
    ("rate", "slow_from", "slow_until"), [(1.0, 15.5, 99), (1.5, 16.5, 99), (1.0, 14, 18), (2.0, 12, 15)]
)
def test_slowdown_after_the_deadline_does_not_hold_even_if_the_median_hides_it(
    rate, slow_from, slow_until, that
):
    def answer(node, t):
        return FAILURES["slow"] if slow_from < t <= slow_until else OK

    settings = {"rate": rate, "that": that, "within": f"{min(slow_until - 1, 19)}s", "hold": "1s"}
    assert recovery(lambda node, t: OK, **settings).verdict == "held"
    assert recovery(answer, **settings).verdict != "held"


@pytest.mark.parametrize(("slow_from", "slow_until"), [(10, 13), (18.5, 20)], ids=["ends in time", "brief"])
def test_slowdown_that_is_brief_or_ends_before_the_deadline_holds(slow_from, slow_until):
    def answer(node, t):
        return FAILURES["slow"] if slow_from < t <= slow_until else OK

    assert recovery(answer, rate=2.0, within="18s", hold="3s").verdict == "held"


def test_held_result_has_a_caveat_if_its_average_is_coarse_or_hides_a_slow_node():
    assert not recovery(lambda node, t: OK, rate=50.0).caveats
    [coarse] = recovery(lambda node, t: OK, rate=2.0).caveats
    assert "6.5 s" in coarse
    [slow_node] = recovery(lambda node, t: FAILURES["slow"] if node == "n2" else OK, rate=50.0).caveats
    assert "n2" in slow_node


@pytest.mark.parametrize(("rate", "outage_s"), [(1.5, 7.0), (2.0, 7.4)])
def test_recovery_is_not_violated_if_no_request_failed_after_the_deadline(rate, outage_s):
    assert recovery(outage_until(outage_s), rate=rate).verdict != "violated"


def test_only_the_nodes_at_which_requests_fail_have_not_recovered():
    def answer(node, t):
        return FAILURES["refused"] if node == "n2" else ("ok", 400.0) if t % 1 < 0.2 else OK

    result = recovery(answer, rate=50.0)
    assert [node for node, found in result.nodes.items() if found.verdict == "violated"] == ["n2"]


@pytest.mark.parametrize(("header", "verdict"), [({}, "unknown"), ({"records_effects": True}, "violated")])
def test_cpu_pressure_excuses_timeouts_only_in_a_journal_without_host_stalls(header, verdict):
    journal = Journal(World(list(NODES)), until=40.0)
    answers = outage_until(5, FAILURES["timeout"])
    journal.split(25, HEALED_AT, [NODES[:1], NODES[1:]])
    Load(NODES, 39.0, answer=lambda n, t: answers(n, abs(t - 30)), busy=lambda t: float(t > 24)).write(
        journal
    )
    events = journal.events()
    events[0] |= header
    assert judge(scenario(expect("always", "serves")), events).expectations[0].verdict == verdict


@pytest.mark.parametrize(("rate", "outage_s"), [(1.5, 7.4), (2.0, 7.9), (6.0, 7.9)])
def test_failure_is_known_only_up_to_the_last_failed_request(rate, outage_s):
    assert recovery(outage_until(outage_s), rate=rate, hold="3s").verdict != "violated"
    assert recovery(outage_until(outage_s + 1.3), rate=rate, hold="3s").verdict == "violated"


def test_list_keeps_its_longest_failing_period_so_that_a_brief_earlier_one_hides_nothing():
    periods = [(10.0, 10.0), None, (10.5, 14.0), (13.0, 14.0)]
    parts = [Finding(Answer.HELD, "", failing_period=period) for period in periods]
    assert conjunction(parts).failing_period == (10.5, 14.0)


def test_one_slow_response_in_steady_service_does_not_move_the_recovery():
    result = recovery(
        lambda node, t: FAILURES["slow"] if 2.4 < t < 2.9 else OK, rate=6.0, that={"serves": {"each": True}}
    )
    assert (result.verdict, result.recovery_s <= SAMPLE_S) == ("held", True)


def test_the_window_stays_open_until_a_restarted_node_has_had_enough_requests():
    journal = Journal(World(list(NODES)), until=70.0).kill(25, HEALED_AT, ["n1"])
    Load(list(NODES), until=68.0, rate=3.0).write(journal)
    expectation = expect("after", {"serves": {"each": True}}, of="crash", within="3s", hold="3s")
    [result] = judge(scenario(expectation), journal.events()).expectations
    assert (result.verdict, result.recovery_s < 3) == ("held", True)


def test_a_failure_at_the_only_target_blames_no_other_node():
    found = recovery(outage_until(99), rate=30.0, that={"serves": {"of": "n2"}})
    assert {node: own.verdict for node, own in found.nodes.items()} == {"n2": "violated"}


@pytest.mark.parametrize(
    ("failure", "lead_s", "verdict"),
    [
        (FAILURES["timeout"], 7.0, "held"),
        (("ok", 40_000.0), 7.0, "held"),
        (FAILURES["timeout"], 14.0, "violated"),
        (FAILURES["refused"], 7.0, "violated"),
    ],
)
def test_requests_in_flight_at_the_next_fault_are_no_relapse(failure, lead_s, verdict):
    """A write usually takes 7 s. Those that are due from ``lead_s`` before the second split on fail."""
    sides = [NODES[:1], NODES[1:]]
    journal = Journal(World(list(NODES)), until=120.0).split(25, 26, sides).split(60, 70, sides, name="next")
    load = Load(list(NODES), until=118.0, rate=6.0, timeout=45.0)
    load.answer = lambda node, due: failure if 60 - lead_s < due < 70 else ("ok", 7000.0)
    load.write(journal)
    expectation = expect("after", "serves", of="split", within="40s", hold="5s")
    [result] = judge(scenario(expectation, steps=("split", "next")), journal.events()).expectations
    assert result.verdict == verdict, result.reason
