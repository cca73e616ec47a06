"""Which overloads make a difference, once two trials agree."""

import pytest

from runner.campaigns.gate.comparison.acceptance import proposal
from runner.campaigns.gate.comparison.pooling import pool
from runner.judge.comparison.peaks import peaks
from runner.judge.excuses.host_stalls import HostStalls, Stall
from runner.records.comparison import Examined, Figure, TrialComparison


def compared(raises, *steps, stalls=()):
    events = [
        {
            "raises": raises,
            "baseline": number < len(steps),
            "from": 10 * number,
            "seconds": 7,
            "results": results,
        }
        for number, results in enumerate(steps, 1)
    ]
    found = list(peaks(events, HostStalls(stalls)))
    figures, examined = (tuple(one for one in found if isinstance(one, kind)) for kind in (Figure, Examined))
    trial = TrialComparison(raises, "1.0", "1.1", figures=figures, examined=examined)
    return {one.measure: one for one in pool([("run-1", trial), ("run-2", trial)])}


def peak(rate, limit="node", load="load"):
    return {"load": load, "peak": {"rate": rate, "limit": limit}}


@pytest.mark.parametrize(
    ("results", "status"),
    [
        ([peak(1000), peak(950), peak(700)], "same"),
        ([peak(1000), peak(950), peak(3000)], "same"),
        ([peak(1000), peak(950), peak(500)], "different"),
        ([peak(1000), peak(950), peak(0)], "different"),
        ([peak(1000), peak(600), peak(360)], "same"),  # each overload's data slows the next down
        ([peak(1000), peak(300), peak(200)], "not compared"),
        ([peak(1000), peak(300), peak(80)], "suspected"),
        ([peak(1000), peak(300), peak(20)], "different"),
        ([peak(1000), peak(0), peak(1000)], "not compared"),
        ([peak(1000, "cpu"), peak(950, "cpu"), peak(500)], "different"),
        ([peak(1000), peak(950), peak(500, "cpu")], "not compared"),
    ],
)
def test_peak_is_compared_beyond_the_noise_of_the_previous_version(results, status):
    assert compared("rate", *([one] for one in results))["peak_writes"].status == status


@pytest.mark.parametrize(("rate", "status"), [(500, "suspected"), (100, "different")])
def test_busier_host_casts_doubt_on_the_loss_that_it_explains(rate, status):
    found = compared("rate", [peak(1000)], [peak(1000)], [peak(rate)], stalls=[Stall(30, 37, 3.5, "cpu")])
    assert found["peak_writes"].status == status


@pytest.mark.parametrize(
    ("repeats", "status"),
    [
        ([(19.7, 15.0, 9.7), (23.1, 16.5, 9.9)], "suspected"),
        ([(36.0, 35.0, 14.0), (27.0, 30.0, 11.0)], "same"),
    ],
)
def test_starved_repeats_do_not_refute_a_loss(repeats, status):
    """The starved figures are those of a Pactus build with a small pool, on a saturated host."""
    figures = [
        Figure("peak_writes", "", (old,), (new,), floor) for old, new, floor in [(38.0, 12.1, 19.9), *repeats]
    ]
    (found,) = pool(
        [(str(n), TrialComparison("rate", "1.0", "1.1", (one,))) for n, one in enumerate(figures)]
    )
    assert found.status == status


def test_more_writes_may_take_the_cpu_of_the_reads():
    before = [peak(1000), peak(1000, load="")]
    assert compared("rate", before, before, [peak(1800), peak(500, load="")])["peak_reads"].status == "same"


def test_more_reads_do_not_excuse_a_collapse_of_the_writes():
    """The figures are those of a store whose writes became eight times as slow, on a saturated host."""
    rates = [(105.7, 149.0), (124.5, 258.5), (24.6, 1102.9)]
    found = compared("rate", *([peak(writes), peak(reads, load="")] for writes, reads in rates))
    assert (found["peak_writes"].status, found["peak_writes"].repeat) == ("suspected", "rate")


def test_reads_are_not_compared_if_only_the_candidate_also_served_writes():
    before = [peak(0), peak(1483.4, load="")]
    found = compared("rate", before, before, [peak(150), peak(255.3, load="")])
    assert found["peak_reads"].status == "not compared"


def test_load_that_neither_version_serves_hides_no_loss():
    before = [peak(0, load="dead"), peak(1000), peak(1000, load="")]
    after = [peak(0, load="dead"), peak(1300), peak(100, load="")]
    assert compared("rate", before, before, after)["peak_reads"].status == "different"


@pytest.mark.parametrize(
    ("stored", "up_to"), [([128, 256, 512], None), ([128, 256], "2.5x"), ([128, 512], "5x"), ([], "10x")]
)
def test_candidate_must_store_each_size_that_the_previous_version_stored(stored, up_to):
    before = {"load": "load", "sizes": [128, 256, 512, 1024], "stored": [128, 256, 512]}
    after = {"load": "load", "sizes": before["stored"], "stored": stored}
    found = compared("size", [before], [after])["largest_value"]
    assert (proposal(found, "1.0").up_to if found.status == "different" else None) == up_to
