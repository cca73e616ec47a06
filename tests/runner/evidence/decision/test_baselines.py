"""Baselines are taken just before the judged fault, and an empty one proves nothing."""

import pytest

from runner.evidence.findings.finding import Answer
from runner.judge.judge import judge
from runner.scenario.model import Is
from tests.builders.journals import Journal, World, chain, expect, found, names, scenario

HELD, VIOLATED, UNKNOWN = Answer.HELD, Answer.VIOLATED, Answer.UNKNOWN
RECOVERS = {"degree_recovers": {"of": "n1"}}


def star(degrees):
    """Return a run in which the degree of n1 changes at the given times."""

    def edges(t):
        degree = degrees[max(at for at in degrees if at <= t)]
        return [("n6", "n7"), *(("n1", peer) for peer in names(1 + degree)[1:])]

    return Journal(World(names(7), edges=edges), 30).step("hit", "link", 15, 18)


def after_hit(journal, check):
    return found(journal, check, phase="after", since=18, begun=15).answer


@pytest.mark.parametrize(
    ("degrees", "expected"),
    [
        pytest.param({0: 2, 15.2: 1}, VIOLATED, id="rounded up"),
        pytest.param({0: 4, 15.2: 3}, HELD, id="exact"),
        pytest.param({0: 1, 10: 4, 15.2: 1}, VIOLATED, id="grown since the steady state"),
        pytest.param({0: 4, 10: 2}, HELD, id="shrunk since the steady state"),
        pytest.param({0: 4, 15: 1}, VIOLATED, id="one outlier"),
        pytest.param({0: 4, 10: 0}, VIOLATED, id="lost before the fault"),
        pytest.param({0: 0}, UNKNOWN, id="never connected"),
    ],
)
def test_the_baseline_for_node_degree_is_taken_just_before_the_fault(degrees, expected):
    assert after_hit(star(degrees), RECOVERS) is expected


@pytest.mark.parametrize(("other_ends", "expected"), [(14, VIOLATED), (17, VIOLATED), (None, HELD)])
def test_earlier_fault_that_has_ended_does_not_lower_the_node_degree_baseline(other_ends, expected):
    assert after_hit(star({0: 4, 10.2: 2}).step("other", "link", 10, other_ends), RECOVERS) is expected


def test_samples_from_before_a_sampling_gap_are_not_used_as_the_baseline():
    journal = star({0: 4, 6.2: 2, 12: 4, 15.2: 2}).step("other", "link", 6, 9)
    journal.world.missed = lambda t: 8 < t <= 15
    assert after_hit(journal, RECOVERS) is VIOLATED


def mesh(lists, outbound=False):
    def facts(t, node):
        peers = [n for n in names(4) if n > node or (n < node and not outbound)]
        return {"graph:mesh": lists(t).get(node, " ".join(peers))}

    return Journal(World(names(4), facts), 30).step("hit", "link", 15, 18)


@pytest.mark.parametrize(
    "check",
    [
        {"connected": {"graph": "mesh"}},
        {"degree_recovers": {"graph": "mesh"}},
        Is(bound="degree >= 2", graph="mesh"),
        Is(bound="components == 1", graph="mesh"),
        {"not": {"isolated": {"graph": "mesh", "of": "n4"}}},
    ],
)
def test_link_counts_as_restored_only_if_both_nodes_list_it_when_all_links_were_mutual_before_the_fault(
    check,
):
    assert after_hit(mesh(lambda t: {"n4": ""} if t > 15 else {}), check) is VIOLATED
    assert after_hit(mesh(lambda t: {}, outbound=True), check) is HELD


def test_node_does_not_count_as_isolated_while_other_nodes_list_it_as_a_peer():
    journal = mesh(lambda t: {"n4": ""} if t > 15 else {})
    assert after_hit(journal, {"isolated": {"graph": "mesh", "of": "n4"}}) is VIOLATED


@pytest.mark.parametrize(("since", "expected"), [(29, HELD), (25, VIOLATED)])
def test_connected_predicate_tolerates_a_brief_mismatch_between_peer_lists_polled_at_different_times(
    since, expected
):
    journal = mesh(lambda t: {"n4": ""} if t > since else {})
    assert found(journal, {"connected": {"graph": "mesh"}}).answer is expected


def test_wipe_excuses_a_rollback_even_if_a_pre_wipe_sample_is_journalled_after_it():
    def facts(t, node):
        return chain(t) if node != "n1" or t <= 10 else "refused" if t < 13 else chain(t - 11)

    events = Journal(World(names(3), facts), 20).kill(10.1, 12, ["n1"], wipe=True).events()
    sample = next(e for e in events if e["event"] == "sample" and e["t"] == 10)
    events.remove(sample)
    events.insert(next(i for i, e in enumerate(events) if e["event"] == "model") + 1, sample)
    verdict = judge(scenario(expect("always", {"never_back": "finalized"})), events)
    assert verdict.expectations[0].verdict == "held"
