"""Target selection: filter order, amounts, stake, busy and waiting nodes, and seeding."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from faults.fault import ChoiceError, Undecided
from faults.fields import Amount, Targets, parse_amount
from faults.select import amount_to_count, by_stake, select, split_proportionally
from tests.faults.pools import nodes, pool


def selector(**fields):
    return Targets.model_validate(fields)


def test_keyword_nodes_selects_all_nodes_even_if_a_group_has_that_name():
    infos = nodes(5, groups={"nodes": 3, "late": 2})
    assert len(select(Targets(of=("nodes",)), pool(infos))) == 5


def test_empty_selector_selects_all_nodes():
    assert select(selector(), pool(3)) == ("n1", "n2", "n3")


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"of": "n2"}, ("n2",)),
        ({"of": ["n3", "n1"]}, ("n1", "n3")),
        ({"of": "n1*"}, ("n1", "n10")),
        ({"of": "boot"}, ("n1", "n2")),
        ({"of": ["boot", "n9"]}, ("n1", "n2", "n9")),
        ({"of": "split"}, ("n4", "n5")),
        ({"of": "split.a"}, ("n4",)),
        ({"zone": "us"}, ("n2", "n5", "n8")),
        ({"of": "boot", "zone": ["us", "ap"]}, ("n2",)),
        ({"host": "h1", "zone": "us"}, ("n2", "n8")),
        ({"label": {"tier": "front"}}, ("n1", "n2")),
        ({"label": {"tier": ["edge", "front"]}}, ("n1", "n2")),
        ({"of": "nodes", "but": ["full", "n1"]}, ("n2",)),
        ({"where": "leader"}, ("n3",)),
        ({"where": {"not": "leader"}}, ("n4",)),
        ({"where": "height >= 5"}, ("n4",)),
        ({"where": "state == Synced"}, ("n3",)),
        ({"where": "age < 1m"}, ("n4",)),
        ({"where": "age > 2 layers", "but": "n4"}, ("n3",)),
    ],
)
def test_each_selector_field_selects_only_the_nodes_that_match_it(fields, expected):
    facts = {
        "n3": {"leader": True, "height": 3, "state": "synced", "age": 90},
        "n4": {"leader": False, "height": [7, "ab"], "state": "behind", "age": 40},
    }
    available = pool(
        nodes(10, groups={"boot": 2, "full": 8}),
        facts=facts,
        hits={"split": ("n4", "n5"), "split.a": ("n4",)},
        units={"layer": 15},
    )
    assert select(selector(**fields), available) == expected


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"of": "n11"}, "nearest: n1"),
        ({"of": "minors"}, "nearest: miners"),
        ({"of": "v*"}, "begins with 'v'"),
        ({"zone": "mars"}, "no node matches"),
        ({"label": {"app": ["x", "y"]}}, r"{label: {app: \[x, y\]}}: no node matches"),
        ({"label": {"app": "x"}}, "{label: {app: x}}: no node matches"),
        ({"of": "n1", "but": "n1"}, "no node matches"),
        ({"pick": 11}, "only 10 nodes to pick from"),
        ({"pick": "1%"}, "1% of 10 nodes rounds to zero"),
        ({"pick": 10}, "selects all 10 nodes"),
        ({"pick": "100%"}, "selects all 10 nodes"),
        ({"of": ["n1", "n2"], "pick": "minority"}, "minority of 2 nodes rounds to zero"),
        ({"of": ["n1", "n2", "n3"], "pick": "f"}, "f of 3 nodes rounds to zero"),
    ],
)
def test_impossible_selection_is_rejected_with_a_reason(fields, message):
    with pytest.raises(ChoiceError, match=message):
        select(selector(**fields), pool(10))


def test_where_filter_is_undecided_without_facts_and_fails_without_a_match():
    with pytest.raises(Undecided):
        select(selector(where="leader"), pool(3))
    with pytest.raises(ChoiceError, match="no node matches"):
        select(selector(where="leader"), pool(3, facts={"n1": {"leader": False}}))


@pytest.mark.parametrize(
    ("where", "expected"),
    [
        ("second", ("n2",)),
        ({"not": "second"}, ("n1",)),
        ("peers", ("n2", "n3")),
        ({"not": "peers"}, ("n1",)),
        ("peers > 4", ("n2",)),
    ],
)
def test_where_filter_treats_zero_as_false_and_other_numbers_as_true(where, expected):
    facts = {"n1": {"second": 0, "peers": 0}, "n2": {"second": 1, "peers": 5}, "n3": {"peers": 2}}
    assert select(selector(where=where), pool(3, facts=facts)) == expected


def test_where_filter_error_explains_incomparable_values():
    facts = {"n1": {"height": "none"}, "n2": {"height": "none"}}
    with pytest.raises(ChoiceError, match="no node matches: n1 reports height none, which is not a number"):
        select(selector(where="height > 3"), pool(2, facts=facts))


def test_selector_can_pick_one_node_from_a_single_candidate():
    assert select(selector(of="n1", pick=1), pool(3)) == ("n1",)


@pytest.mark.parametrize(
    ("amount", "size", "quorum", "expected"),
    [
        ("minority", 9, 2 / 3, 4),
        ("minority", 10, 2 / 3, 4),
        ("majority", 9, 2 / 3, 5),
        ("majority", 10, 2 / 3, 6),
        ("f", 4, 2 / 3, 1),
        ("f", 3, 2 / 3, 0),
        ("f", 6, 2 / 3, 1),
        ("f", 7, 2 / 3, 2),
        ("f+1", 7, 2 / 3, 3),
        ("f", 9, 2 / 3, 2),
        ("f", 5, 0.5, 2),
        ("f", 4, 0.5, 1),
        ("f+1", 5, 0.5, 3),
        ("30%", 10, 2 / 3, 3),
        ("25%", 10, 2 / 3, 3),
        ("24%", 10, 2 / 3, 2),
        ("33.3%", 3, 2 / 3, 1),
        ("3", 9, 2 / 3, 3),
    ],
)
def test_selector_amount_is_converted_to_a_node_count_for_the_network_size_and_quorum(
    amount, size, quorum, expected
):
    assert (
        amount_to_count(parse_amount(int(amount) if amount.isdigit() else amount), size, quorum) == expected
    )


@given(st.integers(1, 200), st.sampled_from([0.5, 2 / 3, 0.75]))
def test_f_is_the_largest_number_of_failures_that_leaves_a_quorum(size, quorum):
    f = amount_to_count(Amount("f"), size, quorum)
    if f:
        assert size - f > size * quorum + 1e-9
    assert not size - (f + 1) > size * quorum + 1e-9
    assert amount_to_count(Amount("f+1"), size, quorum) == f + 1


@given(st.integers(1, 200))
def test_minority_is_just_under_half_of_the_nodes_and_majority_just_over_half(size):
    minority, majority = amount_to_count(Amount("minority"), size), amount_to_count(Amount("majority"), size)
    assert 2 * minority < size <= 2 * (minority + 1)
    assert 2 * (majority - 1) <= size < 2 * majority


stakes = st.lists(st.integers(1, 60), min_size=2, max_size=12)


@given(stakes, st.integers(0, 99), st.sampled_from(["minority", "majority", "f", "f+1", "30%", "60%"]))
def test_amounts_can_be_weighted_by_stake(weights, seed, amount):
    of = pool(nodes(len(weights), stakes=weights), seed)
    order = list(of.nodes)
    of.rng.shuffle(order)
    total, stake = sum(weights), {n.name: n.stake for n in of.nodes}
    chosen = by_stake(parse_amount(amount), order, total)
    weight, least = sum(stake[n] for n in chosen), min((stake[n] for n in chosen), default=0)
    if amount == "minority":
        assert 2 * weight < total
    elif amount == "majority":
        assert 2 * weight > total >= 2 * (weight - least)
    elif amount == "f":
        assert 3 * (total - weight) > 2 * total or not chosen
        rest = [s for n, s in stake.items() if n not in chosen]
        assert not any(3 * (total - weight - s) > 2 * total for s in rest)
    elif amount == "f+1":
        assert 3 * (total - weight) <= 2 * total < 3 * (total - weight + least)
    else:
        target = total * int(amount[:-1]) / 100
        rest = [s for n, s in stake.items() if n not in chosen]
        assert all(abs(weight - target) <= abs(weight + s - target) + 1e-9 for s in rest)


def test_already_faulted_nodes_are_skipped_unless_named():
    busy = frozenset({"n1", "n2"})
    assert select(selector(of="nodes"), pool(4, busy=busy)) == ("n3", "n4")
    assert select(selector(of=["n1", "n3"]), pool(4, busy=busy)) == ("n1", "n3")
    assert select(selector(of="split"), pool(4, busy=busy, hits={"split": ("n1",)})) == ("n1",)
    assert select(selector(zone="eu"), pool(4, busy=busy)) == ("n4",)
    assert select(selector(of="nodes"), pool(4, busy=busy), avoid_busy=False) == ("n1", "n2", "n3", "n4")
    for seed in range(20):
        assert set(select(selector(pick=2), pool(4, seed, busy=busy))) == {"n3", "n4"}
        assert select(selector(of=["n1", "n2", "n3"], pick=1), pool(4, seed, busy=busy)) == ("n3",)
    with pytest.raises(ChoiceError, match="only 2 of 4 nodes are not already targeted"):
        select(selector(pick=3), pool(4, busy=busy))
    with pytest.raises(ChoiceError, match="already targets all matching nodes"):
        select(selector(of="nodes", but=["n3", "n4"]), pool(4, busy=busy))


def test_nodes_waiting_to_start_are_selected_only_if_named():
    absent = frozenset({"n3"})
    assert select(selector(), pool(3, absent=absent)) == ("n1", "n2")
    assert select(selector(of=["n1", "n3"]), pool(3, absent=absent)) == ("n1", "n3")
    with pytest.raises(ChoiceError, match="waiting to be started"):
        select(selector(of="n*", but=["n1", "n2"]), pool(3, absent=absent))


@given(st.integers(2, 30), st.integers(0, 999), st.data())
def test_pick_is_determined_by_the_seed_and_returns_the_requested_count(size, seed, data):
    count = data.draw(st.integers(1, size - 1))
    fields = selector(pick=count)
    chosen = select(fields, pool(size, seed))
    assert chosen == select(fields, pool(size, seed))
    assert len(set(chosen)) == count
    assert list(chosen) == sorted(chosen, key=lambda n: int(n[1:]))


def test_every_node_is_picked_for_some_seed():
    assert {select(selector(pick=1), pool(5, seed))[0] for seed in range(60)} == {
        f"n{i}" for i in range(1, 6)
    }


@given(st.integers(1, 40), st.integers(1, 4), st.integers(0, 99))
def test_even_split_assigns_every_node_and_sizes_differ_by_at_most_one(size, sides, seed):
    from fractions import Fraction

    assigned = split_proportionally(
        [f"n{i}" for i in range(size)], [Fraction(1, sides)] * sides, pool(1, seed).rng
    )
    assert sorted(n for side in assigned for n in side) == sorted(f"n{i}" for i in range(size))
    assert max(map(len, assigned)) - min(map(len, assigned)) <= 1
