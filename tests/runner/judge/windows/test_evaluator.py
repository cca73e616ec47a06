"""The evaluator: brief failures add up, and an excuse covers only its own time."""

import random
from bisect import bisect_right
from functools import partial
from itertools import accumulate

import pytest

from faults.fields import Duration
from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.findings.spans import Spans
from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from runner.judge.signals.signal import Signal
from runner.judge.windows.evaluator import Evaluation
from runner.judge.windows.frame import Frame
from runner.scenario.model import Expectation, Is
from tests.builders.journals import Journal, World, chain, expect, names, scenario

N = names(4)
HEAL = 12.0


def network(fails, failure=None, until=45):
    """Split the network from 8 s to 12 s. n2 fails whenever ``fails(t)``: by default it is not synced."""

    def facts(t, node):
        return (failure or chain(t) | {"synced": False}) if node == "n2" and fails(t) else chain(t)

    return Journal(World(N, facts), until=until).split(8, HEAL, [N[:2], N[2:]])


def after(journal, condition="synced", within="10s", hold="2s"):
    expectation = expect("after", condition, of="split", within=within, hold=hold)
    return judge(scenario(expectation), journal.events()).expectations[0]


def every(period_s, since=HEAL, until=1e9):
    return lambda t: since < t < until and (t - since) % period_s > period_s - 0.7


@pytest.mark.parametrize("period_s", [3.5, 5.0])
@pytest.mark.parametrize(
    ("condition", "failure"), [("synced", None), ("up", "status 503"), ("synced", "timeout")]
)
def test_brief_failures_that_recur_until_the_window_closes_are_no_recovery(condition, failure, period_s):
    found = after(network(every(period_s), failure), condition)
    assert found.verdict == "violated"
    assert [node for node, one in found.nodes.items() if one.verdict == "violated"] == ["n2"]
    assert found.causes


@pytest.mark.parametrize("failure", [None, "status 503"])
@pytest.mark.parametrize("times", [[23.0], [15.0, 23.0], [15.0, 16.0, 17.0]])
def test_brief_failures_that_stop_are_a_caveat(times, failure):
    found = after(network(lambda t: t in times, failure))
    assert (found.verdict, bool(found.caveats)) == ("held", True)


def test_two_brief_failures_are_unknown_if_the_run_ends_before_a_third_is_overdue():
    assert after(network(lambda t: t in (15.0, 23.0), until=25)).verdict == "unknown"


def test_recurring_failures_are_not_yet_a_violation_if_the_run_ends_long_before_the_window():
    assert after(network(every(3.5), until=27), within="40s").verdict == "unknown"


def test_a_recovery_is_unknown_if_the_run_ends_early_during_a_new_failure():
    assert after(network(lambda t: t > 17, until=18)).verdict == "unknown"


def test_a_live_run_waits_to_see_whether_two_brief_failures_recur():
    watch, waits = LiveJudge(scenario(expect("after", "synced", of="split", within="10s", hold="2s"))), {}
    for event in network(lambda t: t in (15.0, 23.0)).events():
        watch.feed(event)
        waits[event["t"]] = watch.awaits_progress
    assert (waits[30.0], waits[35.0]) == (True, False)


@pytest.mark.parametrize("others", [[], ["synced"]])
@pytest.mark.parametrize(("halts", "verdict"), [(1, "held"), (99, "violated")])
def test_brief_halts_add_up_although_they_miss_only_one_block(halts, verdict, others):
    blocks = accumulate([1.0] * 14 + [3.5, 1.0, 1.0, 1.0] * halts + [1.0] * 50)  # one sample shows each halt
    height_at = partial(bisect_right, list(blocks))
    journal = Journal(World(N, lambda t, node: chain(height_at(t))), until=50).split(8, HEAL, [N[:2], N[2:]])
    expectation = expect("after", {"progress": "height"}, *others, of="split", within="20s", hold="2s")
    assert judge(scenario(expectation), journal.events()).expectations[0].verdict == verdict


@pytest.mark.parametrize(("why", "counts"), [("decided", True), ("interrupt", False)])
def test_a_crash_after_an_early_decision_counts(why, counts):
    journal = Journal(World(N), until=20).add("heal", 18.0, why=why)
    journal.add("exited", 19.0, node="n2", pid=7, code=2, expected=False)
    (result,) = judge(scenario(expect("always", "no_crash")), journal.events()).expectations
    assert (result.verdict == "violated") is counts


def test_brief_failures_that_the_steady_state_had_too_do_not_add_up():
    assert after(network(every(3.5, since=1.5))).verdict == "held"


@pytest.mark.parametrize(("options", "verdict"), [({}, "violated"), ({"tolerate": Duration(2)}, "held")])
def test_recurring_brief_silences_violate_up_unless_they_are_tolerated(options, verdict):
    journal = network(every(2.5), "status 503")
    assert (
        judge(scenario(expect("always", "up", **options)), journal.events()).expectations[0].verdict
        == verdict
    )


@pytest.mark.parametrize(
    ("fails", "verdict"),
    [
        (lambda t: t > 18.4, "unknown"),  # from just before the later fault
        (lambda t: 20.4 < t < 58, "held"),  # beyond the window, but within 40 s of the later fault
        (lambda t: t > 20.4, "unknown"),
        (every(2.5, since=21), "unknown"),
        (every(3.5, since=36), "unknown"),
        (lambda t: t > 36, "unknown"),  # after the network had recovered from the later fault
        (lambda t: 20.4 < t < 34 or 35 < t < 50, "held"),  # it had not
    ],
)
def test_a_later_fault_excuses_only_the_failures_that_it_can_have_caused(fails, verdict):
    journal = network(fails, until=60).split(20, 22, [N[:1], N[1:]], "later", watched=False)
    journal.beats([("n1", "n2"), ("n2", "n1")], (20.04, False), (22.06, True))
    assert after(journal, within="40s").verdict == verdict


def test_a_later_fault_that_stops_a_failing_node_does_not_hide_its_relapse():
    assert after(network(lambda t: t > 16).kill(18, 21, ["n2"])).verdict == "unknown"


def test_a_later_fault_may_stop_a_failing_node_that_the_share_does_not_need():
    journal = network(lambda t: t > 16).kill(18, 21, ["n2"])
    expectation = Expectation(
        "most", "after", Is(bound="synced", share="most"), "split", within=Duration(10), hold=Duration(2)
    )
    assert judge(scenario(expectation), journal.events()).expectations[0].verdict == "held"


@pytest.mark.parametrize(("length_s", "verdict"), [(12, "violated"), (9, "unknown"), (7, "held")])
def test_a_stall_excuses_only_its_own_part_of_a_failure(length_s, verdict):
    journal = network(lambda t: 14 <= t <= 14 + length_s)
    journal.add("host_stall", 17.8, **{"from": 17.5}, to=17.8, lost_s=0.3, cause="suspended")
    expectation = expect("always", "synced", tolerate=Duration(8))
    assert judge(scenario(expectation), journal.events()).expectations[0].verdict == verdict


FINDINGS = {
    "H": Finding(Answer.HELD, ""),
    "V": Finding(Answer.VIOLATED, ""),
    "U": Finding(Answer.UNKNOWN, ""),
}


def decide(trace, rule):
    spans = ((0.0, (len(trace) - 1) / 2),)
    frame = Frame("x", 0.0, 10.0, 13.0, 3.0, 0.0, spans, tolerate_s=3.0 if rule == "tolerate" else 0.0)
    signal = Signal(0.5, frame.least_hold_s if rule == "recovers" else None)
    for index, letter in enumerate(trace):
        signal.feed(index / 2, FINDINGS[letter])
    evaluation = Evaluation(signal, frame, Spans(spans))
    return evaluation.recovers() if rule == "recovers" else evaluation.throughout()[0]


@pytest.mark.parametrize("rule", ["recovers", "throughout", "tolerate"])
def test_no_way_to_fill_a_long_gap_reverses_a_result(rule):
    rng, decided = random.Random(1), set()
    for _ in range(400):
        trace = "".join(rng.choice("HHHV") * rng.randint(1, 14) for _ in range(40))[:40]
        start, length = rng.randrange(30), rng.randint(6, 10)
        with_gap = decide(trace[:start] + "U" * length + trace[start + length :], rule)
        decided.add(with_gap)
        for letter in "HV":
            filled = decide(trace[:start] + letter * length + trace[start + length :], rule)
            assert {with_gap, filled} != {Answer.HELD, Answer.VIOLATED}, (trace, start, length, letter)
    assert decided >= {Answer.VIOLATED, Answer.UNKNOWN}


@pytest.mark.parametrize(("halts", "verdict"), [(False, "held"), (True, "violated")])
def test_a_live_run_continues_until_available_has_seen_work_after_the_last_fault(halts, verdict):
    def journal(until):
        world = World(N, lambda t, node: chain(min(t, HEAL) if halts else t))
        return Journal(world, until=until).split(8, HEAL, [N[:3], N[3:]])

    checked = scenario(expect("always", {"available": {"within": "6s", "fact": "height"}}))
    watch = LiveJudge(checked)
    for event in journal(40).events():
        watch.feed(event)
        if event["t"] > HEAL + 1 and not watch.awaits_progress:
            break
    assert event["t"] < 25
    assert judge(checked, journal(event["t"]).events()).expectations[0].verdict == verdict
    assert judge(checked, journal(HEAL + 5).events()).expectations[0].verdict == (
        "unknown" if halts else "held"
    )


@pytest.mark.parametrize(("unobserved", "gaps"), [({2}, 0), ({2, 3}, 2), ({1, 3}, 0)])
def test_a_gap_goes_on_from_one_flap_to_the_next(unobserved, gaps):
    flaps = Spans((5.0 * number, 5.0 * number + 1.5) for number in range(5))
    signal = Signal(0.5)
    for number, (start, _) in enumerate(flaps):
        for step in range(0 if number in unobserved else 4):
            signal.feed(start + 0.5 * step, Finding(Answer.HELD, ""))
    assert len(signal.gaps(flaps)) == gaps
