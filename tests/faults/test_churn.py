"""Churn schedules (leaves, joins and replacements) and upgrade versions."""

import itertools
from fractions import Fraction

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from pydantic import ValidationError
from pydantic_core import PydanticCustomError

from faults.churn import parse_rate
from faults.fault import ChoiceError, Chosen, Hit, Undecided
from faults.model import NetworkModel, NodeStatus, Status
from tests.faults.pools import effect, fault, nodes, pool

NAMES = ["n1", "n2", "n3"]


def history(chosen: Chosen) -> list[tuple[float, str, str]]:
    """Return the changes in order, as (time, leave or join, node)."""
    found = [(at, name.split()[0], node) for name, of in chosen.draws.items() for node, at in of.items()]
    return sorted(found)


def played(chosen: Chosen, present: set[str], free: set[str]) -> int:
    """Replay the schedule, checking that only present nodes leave and only absent ones join.

    Return the lowest node count.
    """
    fewest = len(present)
    for _, what, node in history(chosen):
        assert node in (present if what == "leave" else free)
        (present if what == "leave" else free).remove(node)
        (free if what == "leave" else present).add(node)
        fewest = min(fewest, len(present))
    return fewest


@pytest.mark.parametrize(
    ("written", "size", "seconds", "count"),
    [
        ("10%/m", 10, 60, 1),
        ("10%/m", 10, 90, 2),
        ("10%/m", 15, 60, 2),
        ("2/m", 100, 90, 3),
        ("1/s", 5, 3, 3),
        ("0.5%/s", 100, 10, 5),
        ("30/h", 9, 120, 1),
        ("30%", 9, 5, 3),
        (3, 9, 5, 3),
        ("f", 10, 5, 3),
    ],
)
def test_churn_rate_converts_to_a_node_count_for_a_duration(written, size, seconds, count):
    rate = parse_rate(written)
    assert rate.count(size, seconds, 2 / 3) == count
    assert rate.per == "" or parse_rate(str(rate)) == rate
    assert parse_rate(rate) is rate


@pytest.mark.parametrize(
    "written",
    ["10", "10%/", "/m", "10%/min", "-1/m", "minority/m", "0", 0, "0%/m", True, None, 1.5, "rest", ""],
)
def test_invalid_churn_rate_is_rejected(written):
    with pytest.raises(PydanticCustomError, match=r"not a rate|selects no nodes|not an amount"):
        parse_rate(written)


def test_single_rate_is_shorthand_for_both_leave_and_join():
    assert fault("churn", "10%/m") == fault("churn", {"leave": "10%/m", "join": "10%/m"})


@pytest.mark.parametrize("written", [{}, {"wipe": True}, {"leave": "10"}, {"leave": "soon"}, {"of": "n1"}])
def test_churn_without_a_valid_leave_or_join_is_rejected(written):
    with pytest.raises(ValidationError):
        fault("churn", written)


@given(st.integers(0, 200), st.integers(1, 12), st.sampled_from([9, 10, 13, 20]))
def test_churn_schedule_is_determined_by_the_seed_and_preserves_the_quorum(seed, a_minute, size):
    one = fault("churn", f"{a_minute}/m")
    chosen = one.choose(pool(size, seed, lasting_s=60.0))
    assert chosen == one.choose(pool(size, seed, lasting_s=60.0))
    moves = history(chosen)
    assert [what for _, what, _ in moves].count("leave") == a_minute
    assert [what for _, what, _ in moves].count("join") == a_minute
    times = [at for at, _, _ in moves]
    assert all(0 < at < 60 for at in times)
    assert all(b - a > 60 / len(moves) * 0.19 for a, b in itertools.pairwise(times))
    fewest = played(chosen, {f"n{i + 1}" for i in range(size)}, set())
    assert Fraction(fewest, size) > Fraction(2, 3)
    assert set(chosen.targets) == {node for _, _, node in moves}
    assert [n for _, what, n in moves if what == "join"] == [n for _, what, n in moves if what == "leave"]


def test_different_seeds_give_different_churn_schedules():
    choices = {str(fault("churn", "3/m").choose(pool(20, seed, lasting_s=60.0))) for seed in range(10)}
    assert len(choices) == 10


@given(st.integers(0, 50))
def test_churn_never_removes_a_node_whose_stake_is_needed_for_the_quorum(seed):
    """One node has a third of the stake, so it must never leave."""
    heavy = nodes(7, stakes=[3, 1, 1, 1, 1, 1, 1])
    chosen = fault("churn", {"leave": 1, "join": 1}).choose(pool(heavy, seed, lasting_s=5.0))
    assert "n1" not in chosen.targets


@given(st.integers(0, 50))
def test_joins_restart_departed_nodes_and_then_start_nodes_that_have_never_run(seed):
    wait = frozenset({"n9", "n10"})
    chosen = fault("churn", {"leave": 2, "join": 4}).choose(pool(10, seed, absent=wait, lasting_s=8.0))
    moves = history(chosen)
    assert [(at, what) for at, what, _ in moves] == [(0.0, "leave")] * 2 + [(8.0, "join")] * 4
    assert {n for at, what, n in moves if what == "join"} == {n for at, _, n in moves if at == 0} | wait
    assert not {n for at, _, n in moves if at == 0} & wait
    intervals = fault("churn", {"leave": 2, "join": 4}).moments(chosen)
    assert sorted((a, b) for n, a, b in intervals if n in wait) == [(8.0, 8.0)] * 2
    assert sorted((a, b) for n, a, b in intervals if n not in wait) == [(0.0, 8.0)] * 2 + [(8.0, 8.0)] * 2


def test_nodes_that_left_in_an_earlier_step_rejoin_first():
    join = fault("churn", {"join": 2})
    chosen = join.choose(
        pool(10, absent=frozenset({"n3", "n9", "n10"}), left=frozenset({"n3"}), lasting_s=5.0)
    )
    assert history(chosen) == [(0.0, "join", "n3"), (0.0, "join", "n9")]
    assert join.event(chosen) == {"do": "start", "nodes": ["n3", "n9"]}


def test_departed_nodes_stay_down_if_the_churn_has_no_join():
    leave = fault("churn", {"leave": 2, "wipe": False})
    chosen = leave.choose(pool(9, lasting_s=5.0))
    assert [(a, b) for _, a, b in leave.moments(chosen)] == [(0.0, None)] * 2
    model = effect(leave, chosen, [f"n{i}" for i in range(1, 10)])
    assert {model.status_of(n) for n in chosen.targets} == {NodeStatus(Status.DOWN)}
    assert len(model.running()) == 7


def test_a_node_may_leave_more_than_once():
    one = fault("churn", {"of": ["n1", "n2"], "leave": "4/m", "join": "4/m"})
    chosen = one.choose(pool(9, lasting_s=60.0))
    played(chosen, {"n1", "n2"}, set())
    for node in ("n1", "n2"):
        of = [(a, b) for n, a, b in one.moments(chosen) if n == node]
        assert len([1 for a, b in of if a != b]) == len([1 for a, b in of if a == b])
        assert [a for a, _ in of] == sorted(a for a, _ in of)


@pytest.mark.parametrize(
    ("written", "rest", "message"),
    [
        ({"leave": 10}, {}, "10 nodes would leave, but only 9 are present"),
        ({"of": ["n1", "n2"], "leave": 3}, {}, "3 nodes would leave, but only 2 are present"),
        ({"join": 1}, {"left": frozenset()}, "1 nodes would join, but there is room for 0"),
        ({"leave": "1%/m"}, {}, "1%/m of 9 nodes in 20s rounds to zero"),
        ({"leave": "5%"}, {}, "5% of 9 nodes rounds to zero"),
        ({"leave": "1/s"}, {"lasting_s": None}, "needs a finite duration in 'for'"),
        ({"leave": 1, "join": 1}, {"lasting_s": None}, "comes at the end of the step"),
    ],
)
def test_churn_count_that_the_network_cannot_satisfy_is_rejected(written, rest, message):
    with pytest.raises(ChoiceError, match=message):
        fault("churn", written).choose(pool(9, **{"lasting_s": 20.0, **rest}))


def test_join_targets_are_undecided_while_the_departed_nodes_are_unknown():
    with pytest.raises(Undecided):
        fault("churn", {"join": 1}).choose(pool(9, lasting_s=20.0))


def test_churn_and_upgrade_declare_the_effects_that_must_be_verified():
    assert fault("churn", "1/s").claims() == {"down", "started"}
    assert fault("churn", {"leave": 1}).claims() == {"down"}
    assert fault("churn", {"join": 1}).claims() == {"started"}
    assert fault("upgrade", {"to": "v2"}).claims() == {"version"}


def test_upgrade_sets_the_version_of_its_targets_in_the_model():
    one = fault("upgrade", {"of": ["n1", "n3"], "to": "v2"})
    model = effect(one, one.choose(pool(3)), NAMES)
    assert model.describe() == {"versions": {"n1": "v2", "n3": "v2"}}
    some = one.effect(NetworkModel(tuple(NAMES)), Hit(one.choose(pool(3)), 0.0, frozenset({"n3"})))
    assert some.describe() == {"versions": {"n3": "v2"}}


def test_simultaneous_upgrades_of_one_node_conflict():
    one, two = fault("upgrade", {"to": "v2"}), fault("upgrade", {"to": "v3"})
    assert one.conflict(two, ["n1", "n2"]) == "two upgrades at once of n1, n2"
    assert one.conflict(two, []) is None


@pytest.mark.parametrize("written", ["v2", {"of": "n1"}, {"to": ".2"}, {"to": "v 2"}])
def test_upgrade_requires_a_valid_target_version(written):
    with pytest.raises(ValidationError):
        fault("upgrade", written)


@settings(max_examples=30)
@given(st.integers(0, 20), st.sampled_from([{"leave": "6/m"}, {"leave": "6/m", "join": "3/m"}]))
def test_number_of_permanently_removed_nodes_equals_departures_minus_joins(seed, written):
    one = fault("churn", written)
    chosen = one.choose(pool(20, seed, lasting_s=60.0))
    for_good = [n for n, _, until in one.moments(chosen) if until is None]
    assert len(for_good) == 6 - ("join" in written) * 3
    assert len(set(for_good)) == len(for_good)
