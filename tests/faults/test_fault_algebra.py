"""Laws of all faults: effects commute, healing one keeps the others, and targets are independent."""

from functools import reduce
from operator import or_

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from faults.conditions.condition import node_condition_kinds
from faults.fault import Hit, catalogue
from faults.model import LinkCondition, NetworkModel, Status
from tests.faults.pools import fault, pool

pytestmark = pytest.mark.long

SIZE = 8
NAMES = tuple(f"n{i + 1}" for i in range(SIZE))
WRITTEN = [
    ("partition", "halves"),
    ("partition", "thirds"),
    ("partition", "majorities_ring"),
    ("partition", {"shape": "bridge", "over": "n3"}),
    ("partition", {"sides": ["30%", "rest"], "of": ["n1", "n2", "n3", "n4"], "others": "spread"}),
    ("isolate", {"pick": 2}),
    ("isolate", "n1"),
    ("eclipse", {"of": "n7", "peers": ["n1", "n2"]}),
    ("cut", {"from": "n1", "to": {"zone": "us"}}),
    ("cut", {"between": [["n1", "n2"], "nodes"]}),
    ("cut", {"between": ["n1", "nodes"], "ports": ["p2p", 26657]}),
    ("cut", {"from": ["n1", "n2"], "to": "n3", "ports": 7000}),
    ("kill", {"pick": "minority", "signal": "term"}),
    ("kill", {"of": "n1", "wipe": True}),
    ("power_loss", {"pick": 3}),
    ("interrupt_start", {"pick": 2}),
    ("crash_point", {"pick": 3, "nth": 2, "then": "power_loss"}),
    ("fsync", {"pick": 3, "delay": "20ms"}),
    ("backup", "n1"),
    ("damage", {"pick": 3, "flip": 2}),
    ("pause", {"pick": 3}),
    ("clock", {"offset": "-2s..+2s"}),
    ("clock", {"of": ["n1", "n2"], "drift": "+500ppm"}),
    ("clock", {"of": "n2", "freeze": True}),
    ("clock", {"of": "n1", "strobe": "200ms", "every": "100ms"}),
    ("link", {"of": ["n1", "n2", "n5"], "delay": "40ms", "jitter": "4ms", "loss": "1%"}),
    ("link", {"delay": "10ms", "reorder": "25%", "rate": "10mbit"}),
    ("link", {"from": "n2", "to": {"zone": "eu"}, "corrupt": "0.1%", "rate": "1gbit"}),
    ("link", {"between": [["n1", "n2", "n3"], ["n2", "n3", "n4"]], "loss": "5%", "duplicate": "2%"}),
    ("starve", {"pick": 3, "cpu": "10%..30%", "memory": "64MiB"}),
    ("starve", {"of": ["n1", "n2"], "disk": "1MiB/s", "cpu": "20%"}),
    ("starve", {"of": "n2", "disk": "full"}),
    ("dns", {"of": ["n1", "n3"], "fail": ["a.example", "b.example"]}),
    ("dns", {"fail": "b.example"}),
    ("reset", {"between": [["n1", "n2"], "nodes"]}),
    ("restart", {"pick": 2}),
    ("start", "n5"),
    ("churn", {"leave": 2}),
    ("upgrade", {"pick": 2, "to": "v2"}),
    ("request", {"of": "n1", "http": "/compact"}),
    ("byzantine", {"of": "n4"}),
    ("twins", {"of": ["n4"], "spares": "miners", "keys": ["key"]}),
    ("overload", "rate"),
    ("activity", {"provider": {"type": "process", "path": "true"}}),
]


@st.composite
def hits(draw):
    """A fault, and an instant of it with all or some of its units in."""
    one = fault(*draw(st.sampled_from(WRITTEN)))
    chosen = one.choose(pool(SIZE, draw(st.integers(0, 5))))
    units = one.units(chosen)
    some = draw(st.none() | st.frozensets(st.sampled_from(units))) if units else None
    return one, Hit(chosen, draw(st.integers(0, 9)) / 2, some)


def folded(faults):
    model = NetworkModel(NAMES)
    for one, hit in faults:
        model = one.effect(model, hit)
    return model


def test_example_faults_of_the_property_tests_cover_every_fault_kind():
    assert {kind for kind, _ in WRITTEN} == set(catalogue())


@given(st.lists(hits(), max_size=5), st.randoms())
def test_the_order_of_applying_faults_does_not_change_the_model(faults, random):
    other = list(faults)
    random.shuffle(other)
    assert folded(other).describe() == folded(faults).describe()


@given(st.lists(hits(), min_size=1, max_size=5), st.data())
def test_healing_one_fault_leaves_exactly_the_effects_of_the_others(faults, data):
    ended = data.draw(st.integers(0, len(faults) - 1))
    left = faults[:ended] + faults[ended + 1 :]
    model = folded(left)
    alone = [folded([f]) for f in left]
    for a in NAMES:
        worst = max((m.status_of(a).status for m in alone), default=Status.RUNNING)
        assert model.status_of(a).status is worst
        for kind in node_condition_kinds().values():
            parts = [on[a] for m in alone if a in (on := m.on_nodes(kind))]
            assert model.on_nodes(kind).get(a) == (reduce(or_, parts) if parts else None)
        for b in NAMES:
            assert model.is_cut(a, b) == any(m.is_cut(a, b) for m in alone)
            parts = [m.link(a, b) for m in alone]
            assert model.link(a, b) == reduce(or_, sorted(parts, key=repr), LinkCondition())


@given(st.lists(hits(), max_size=5))
def test_model_round_trips_through_its_description(faults):
    model = folded(faults)
    back = NetworkModel.from_description(NAMES, model.describe())
    assert back.describe() == model.describe()
    assert all(back.link(a, b) == model.link(a, b) for a in NAMES for b in NAMES if a != b)


@settings(max_examples=60)
@given(
    st.sampled_from([w for w in WRITTEN if w[0] not in ("activity", "overload")]),
    st.integers(0, 5),
    st.data(),
)
def test_model_is_the_same_whether_a_fault_reaches_its_targets_in_two_batches_or_all_at_once(
    written, seed, data
):
    one = fault(*written)
    chosen = one.choose(pool(SIZE, seed))
    units = list(one.units(chosen))
    half = frozenset(data.draw(st.lists(st.sampled_from(units), unique=True)))
    apart = [(one, Hit(chosen, 1.0, half)), (one, Hit(chosen, 1.0, frozenset(units) - half))]
    assert folded(apart).describe() == folded([(one, Hit(chosen, 1.0, frozenset(units)))]).describe()
    assert folded(apart).describe() == folded([(one, Hit(chosen, 1.0))]).describe()


@pytest.mark.parametrize("written", WRITTEN, ids=str)
def test_target_choice_depends_only_on_the_seed(written):
    one, again = fault(*written), fault(*written)
    assert one == again
    chosen = one.choose(pool(SIZE, 3))
    assert chosen == again.choose(pool(SIZE, 3))
    assert one.claims()
    assert set(one.harmed(chosen)) <= set(NAMES)
    sides = one.side_names()
    assert sides is None or set(chosen.sides) <= sides
