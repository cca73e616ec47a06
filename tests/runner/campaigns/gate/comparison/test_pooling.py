"""When the trials of a gate confirm a difference, clear it, or leave it open."""

import pytest

from runner.campaigns.gate.comparison.pooling import pool
from runner.records.comparison import ANSWER, Change, Examined, Figure, TrialComparison

FIGURES = {
    "+": {"previous": (10, 11), "candidate": (30, 33)},
    "-": {"previous": (10, 11), "candidate": (11, 12)},
    "?": {"previous": (10, 11), "candidate": (30, 33), "doubt": "a busy host"},
    "~": {"previous": (10, 11), "candidate": (10, 60)},
}


def trials(periods, halves, make):
    designs = [*(("periods", one) for one in periods), *(("halves", one) for one in halves)]
    return [(f"run-{n}", TrialComparison(d, "1.0", "1.1", **make(one))) for n, (d, one) in enumerate(designs)]


def figure(measure):
    return lambda sign: {"figures": (Figure(measure, "", floor=1.0, **FIGURES[sign]),)}


@pytest.mark.parametrize(
    ("starts", "status"),
    [
        # Recorded from etcd, whose members wait for 7 s if their first proposal precedes the election.
        ([((7.3, 0.5), (7.5, 7.3, 7.2)), ((0.5, 0.6, 7.7), (7.6, 7.4, 0.7))], "same"),
        ([((7.3, 0.5), (7.5, 7.3, 7.2))] * 2, "suspected"),
        ([((7.3, 0.5), (5.5, 12.3, 5.6))] * 3, "different"),
        ([((0.6, 0.5), (5.5, 5.6))] * 2, "different"),
    ],
)
def test_restarts_are_compared_by_the_fastest(starts, status):
    found = pool(trials("", starts, lambda pair: {"figures": (Figure("restart_time", "", *pair, floor=2),)}))
    assert [one.status for one in found] == [status]


@pytest.mark.parametrize(
    ("periods", "halves", "status", "repeat"),
    [
        ("-", "-", "same", None),
        ("+", "+", "different", None),
        ("+", "-", "suspected", "periods"),
        ("-", "+", "suspected", "halves"),
        ("++", "-", "different", None),  # only the whole network shows it
        ("+-", "-", "suspected", "periods"),
        ("+--", "-", "same", None),
        ("+-+", "-", "different", None),
        ("+--", "+", "suspected", "halves"),
        ("?", "+", "suspected", "halves"),
        ("??", "-", "suspected", "periods"),
        ("???", "-", "different", None),
        ("?-?-", "-", "same", None),
        ("?-?+", "-", "suspected", None),
        ("+", "~", "suspected", "halves"),  # one odd node
    ],
)
def test_two_trials_must_agree(periods, halves, status, repeat):
    (result,) = pool(trials(periods, halves, figure("cpu")))
    assert (result.status, result.repeat) == (status, repeat)


@pytest.mark.parametrize(("halves", "status"), [("-", "same"), ("+", "different"), ("", "suspected")])
def test_nodes_side_by_side_decide_on_memory(halves, status):
    assert pool(trials("+", halves, figure("memory")))[0].status == status


def test_size_is_not_diluted_by_a_design_that_cannot_see_it():
    (result,) = pool(trials("++", "-", figure("cpu")))
    assert (result.size, result.ratio_range) == (3.0, (2.727, 3.3))


def test_noisy_measure_is_not_called_the_same():
    noisy = Figure("latency", "", (100,), (250,), floor=400)
    assert pool(trials("x", "", lambda _: {"figures": (noisy,)}))[0].status == "not compared"


@pytest.mark.parametrize(
    ("latencies", "status"),
    [([450], "suspected"), ([450] * 3, "different"), ([450, 90, 110], "not compared")],
)
def test_noise_does_not_excuse_a_gross_difference(latencies, status):
    found = pool(trials(latencies, "", lambda ms: {"figures": (Figure("latency", "", (100,), (ms,), 400),)}))
    assert found[0].status == status


def answer(sign):
    change = Change(
        ANSWER, "/status", "removed", "pending", "'pending' is gone", True, is_certain=sign == "!"
    )
    return {
        "changes": (change,) if sign in "+!" else (),
        "examined": (Examined(ANSWER, "/status", problem="timed out"),) if sign == "x" else (),
    }


@pytest.mark.parametrize(
    ("periods", "halves", "statuses"),
    [
        ("!", "", ["different"]),
        ("+", "+", ["different"]),
        ("+", "-", ["suspected"]),
        ("+--", "-", []),
        ("+xx", "-", ["suspected"]),  # a trial that could not ask clears nothing
        ("x", "x", ["not compared"]),
    ],
)
def test_change_needs_certainty_or_a_second_trial(periods, halves, statuses):
    assert [one.status for one in pool(trials(periods, halves, answer))] == statuses


def test_added_field_is_only_listed():
    added = Change(ANSWER, "/status", "added", "queued", "'queued' is new", refuses=False)
    (result,) = pool(trials("xx", "", lambda _: {"changes": (added,)}))
    assert (result.status, result.fields) == ("listed", ())


def test_measure_without_a_ratio_has_the_range_of_its_excess():
    (leak,) = pool(trials("", "++", figure("memory_leak")))
    assert (leak.ratio_range, leak.excess_range) == (None, (19, 23))
