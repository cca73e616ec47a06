"""The quorum threshold, and amounts in a network with nodes that do not vote."""

import pytest

from faults.fields import Targets
from faults.quorum import is_quorum, parse_quorum, tolerated
from faults.select import select
from runner.state.index import node_of
from tests.faults.pools import fault, nodes, pool

VOTERS = {"n1", "n2", "n3", "n4"}
MIXED = nodes(9, [1] * 4 + [0] * 5, {"validators": 4, "rpc": 5})


@pytest.mark.parametrize(
    ("text", "size", "f"),
    [
        *[("2/3", 3, 0), ("2/3", 4, 1), ("1/2", 4, 1), ("3/4", 7, 1), ("3/4", 4, 0), ("at least 3/4", 4, 1)],
        *[("80%", 10, 1), ("at least 0.8", 10, 2), ("at least 2/3", 3, 1), ("at least 100%", 5, 0)],
        *[("more than 0.7", 10, 2), ("66.67%", 10000, 3332), ("1/3", 6, 3)],
    ],
)
def test_f_is_the_most_failures_that_leave_a_quorum(text, size, f):
    quorum = parse_quorum(text)
    assert tolerated(size, quorum) == f
    for stake in (1, 0.1, 0.7, 32e9):
        assert is_quorum((size - f) * stake, size * stake, quorum)
        assert not is_quorum((size - f - 1) * stake, size * stake, quorum)


@pytest.mark.parametrize("text", ["0/3", "1/0", "3/3", "4/3", "100%", "3", "1", "0,75", "-1/2", "most"])
def test_impossible_or_ambiguous_quorum_is_refused(text):
    assert parse_quorum(text) is None


def test_network_without_stake_has_no_quorum():
    assert not is_quorum(0, 0, parse_quorum("at least 1/2"))


def test_journal_keeps_a_stake_of_zero():
    assert node_of({"name": "rpc", "stake": 0.0}).stake == 0


@pytest.mark.parametrize("by", [None, "stake"])
@pytest.mark.parametrize(("amount", "count"), [("f", 1), ("f+1", 2), ("minority", 1), ("majority", 3)])
def test_keywords_count_and_choose_only_voters(amount, count, by):
    for seed in range(5):
        chosen = select(Targets.model_validate({"pick": amount, "by": by}), pool(MIXED, seed))
        assert len(chosen) == count
        assert set(chosen) <= VOTERS


def test_keyword_counts_nodes_if_none_of_them_votes():
    assert len(select(Targets.model_validate({"of": "rpc", "pick": "majority"}), pool(MIXED))) == 3


@pytest.mark.parametrize(("shape", "voters"), [("halves", [2, 2]), ("minority", [1, 3])])
def test_partition_shapes_divide_the_voters(shape, voters):
    for seed in range(5):
        sides = fault("partition", {"shape": shape}).choose(pool(MIXED, seed)).sides.values()
        assert [len(VOTERS.intersection(side)) for side in sides] == voters
        assert sum(map(len, sides)) == len(MIXED)


def test_churn_wave_of_f_plus_one_breaks_the_quorum():
    left = fault("churn", {"leave": "f+1"}).choose(pool(MIXED, lasting_s=10)).targets
    assert len(left) == 2
    assert set(left) <= VOTERS


def test_ring_of_majorities_consists_of_the_voters():
    sides = fault("partition", {"shape": "majorities_ring"}).choose(pool(MIXED)).sides
    assert set(sides["ring"]) == VOTERS
    assert len(sides["bridge"]) == len(MIXED) - len(VOTERS)
