"""Link faults: link selection, effects and invalid settings."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import ValidationError

from faults.conditions.cuts import LinkCut
from faults.fault import ChoiceError, Hit
from faults.link_selection import bidirectional_links
from faults.model import LinkCondition, NetworkModel
from tests.faults.pools import effect, fault, parts, pool

NAMES = [f"n{i}" for i in range(1, 7)]
SLOW = LinkCondition(delay_s=0.1)


def shaped(model):
    """The directed links that suffer anything."""
    return {(a, b) for a in model.nodes for b in model.nodes if a != b and model.link(a, b)}


def test_link_fault_shapes_each_link_of_its_targets_once():
    one = fault("link", {"of": ["n1", "n2"], "delay": "100ms"})
    chosen = one.choose(pool(6))
    model = effect(one, chosen, NAMES)
    assert shaped(model) == {(a, b) for a in NAMES for b in NAMES if a != b and {a, b} & {"n1", "n2"}}
    assert {model.link(*pair) for pair in shaped(model)} == {SLOW}
    assert (one.units(chosen), one.harmed(chosen), one.side_names()) == (("n1", "n2"), ("n1", "n2"), set())


def test_link_fault_without_targets_shapes_every_link():
    one = fault("link", {"delay": "100ms"})
    assert len(shaped(effect(one, one.choose(pool(6)), NAMES))) == 30


def test_link_fault_is_one_way_with_from_and_to_but_bidirectional_with_between():
    one = fault("link", {"from": "n1", "to": {"zone": "us"}, "loss": "5%"})
    assert shaped(effect(one, one.choose(pool(6)), NAMES)) == {("n1", "n2"), ("n1", "n5")}
    two = fault("link", {"between": ["n1", {"zone": "us"}], "loss": "5%"})
    model = effect(two, two.choose(pool(6)), NAMES)
    assert shaped(model) == {("n1", "n2"), ("n1", "n5"), ("n2", "n1"), ("n5", "n1")}
    assert model.link("n1", "n2") == LinkCondition(loss=0.05)
    assert two.side_names() == {"a", "b"}


def test_overlapping_node_sets_shape_each_link_once():
    one = fault("link", {"between": [["n1", "n2", "n3"], ["n2", "n3", "n4"]], "delay": "100ms"})
    model = effect(one, one.choose(pool(6)), NAMES)
    meant = {
        (a, b) for x in ("n1", "n2", "n3") for y in ("n2", "n3", "n4") for a, b in ((x, y), (y, x)) if x != y
    }
    assert shaped(model) == meant
    assert {model.link(*pair) for pair in meant} == {SLOW}


@given(st.frozensets(st.sampled_from(NAMES)), st.frozensets(st.sampled_from(NAMES)))
def test_links_between_two_node_sets_are_listed_once_in_each_direction(one, two):
    found = [(a, b) for sources, targets in bidirectional_links(one, two) for a in sources for b in targets]
    assert sorted(found) == sorted({(a, b) for x in one for y in two for a, b in ((x, y), (y, x))})


def test_link_fault_applied_to_one_target_shapes_all_its_outgoing_links():
    one = fault("link", {"of": ["n1", "n2"], "delay": "100ms"})
    chosen = one.choose(pool(3))
    model = one.effect(NetworkModel(("n1", "n2", "n3")), Hit(chosen, 0, frozenset({"n1"})))
    assert shaped(model) == {("n1", "n2"), ("n1", "n3"), ("n3", "n1")}


def test_every_link_setting_appears_in_the_models_link_condition():
    written = {"delay": "50ms", "jitter": "5ms", "loss": "1%", "rate": "10mbit"}
    more = {"duplicate": "2%", "reorder": "25%", "corrupt": "0.1%"}
    one = fault("link", {"of": "n1", **written, **more})
    assert effect(one, one.choose(pool(2)), NAMES[:2]).link("n1", "n2") == LinkCondition(
        0.05, 0.005, 0.01, 0.02, 0.25, 0.001, 10_000_000
    )


def test_shaped_links_still_count_as_connected():
    one = fault("link", {"loss": "99%", "delay": "10s"})
    assert parts(effect(one, one.choose(pool(6)), NAMES)) == [NAMES]
    assert one.claims() == {"shaped"}


@pytest.mark.parametrize(
    ("written", "message"),
    [
        ({}, "at least one of delay, jitter, loss, rate, duplicate, reorder, corrupt"),
        ({"of": "n1"}, "at least one of"),
        ({"jitter": "5ms"}, "give 'delay' as well"),
        ({"delay": "20ms", "jitter": "30ms"}, "a jitter of 30ms is more than the delay of 20ms"),
        ({"reorder": "5%"}, "give 'delay' as well"),
        ({"delay": "0ms", "reorder": "5%"}, "give 'delay' as well"),
        ({"delay": "2m"}, "at most 60s"),
        ({"delay": 40}, "did you mean 40s"),
        ({"delay": "1 layer"}, "protocol time"),
        ({"delay": "10ms..20ms"}, "use 'jitter' to vary it"),
        ({"loss": "100%"}, "use the fault 'cut'"),
        ({"from": "n1", "delay": "1ms"}, "give both 'from' and 'to'"),
        ({"from": "n1", "to": "n2", "between": ["n1", "n2"], "delay": "1ms"}, "do not combine them"),
        ({"of": "n1", "between": ["n1", "n2"], "delay": "1ms"}, "'of' selects all links of those nodes"),
        ({"pick": 1, "from": "n1", "to": "n2", "delay": "1ms"}, "'pick' selects all links"),
        ({"of": "n1", "latency": "1ms"}, "latency"),
    ],
)
def test_invalid_link_settings_are_rejected(written, message):
    with pytest.raises(ValidationError, match=message):
        fault("link", written)


def test_jitter_equal_to_the_delay_is_accepted():
    assert fault("link", {"delay": "20ms", "jitter": "20ms"}).condition().jitter_s == 0.02


def test_link_fault_is_rejected_in_a_single_node_network():
    with pytest.raises(ChoiceError, match="no link"):
        fault("link", {"delay": "1ms"}).choose(pool(1))


def test_equivalent_shaping_rules_give_the_same_description():
    whole = NetworkModel(tuple(NAMES)).with_link(NAMES, NAMES, SLOW)
    pieces = NetworkModel(tuple(NAMES))
    for node in NAMES:
        pieces = pieces.with_link([node], NAMES, SLOW)
    assert pieces.describe() == whole.describe()
    assert len(pieces.on_links(LinkCondition)[0]) == 1


conditions = st.just(LinkCut()) | st.builds(
    LinkCondition, st.sampled_from([0, 0.1]), loss=st.sampled_from([0, 0.5])
)
rules = st.lists(st.tuples(*[st.frozensets(st.sampled_from(NAMES), min_size=1)] * 2, conditions), max_size=5)


@given(rules, st.permutations(NAMES))
def test_grouping_nodes_with_identical_links_preserves_the_condition_of_every_link(rules, order):
    model = NetworkModel(tuple(NAMES))
    apart = NetworkModel(tuple(NAMES))
    for sources, targets, condition in rules:
        model = model.with_links(sources, targets, condition)
        for node in order:
            if node in sources:
                apart = apart.with_links([node], targets, condition)
    blocks, felt = model.felt_blocks()
    assert (blocks, felt) == apart.felt_blocks()
    at = {node: i for i, block in enumerate(blocks) for node in block}
    for a in NAMES:
        for b in NAMES:
            if a != b:
                link = model.link(a, b)
                impairments = (link,) if link else ()
                assert felt.get((at[a], at[b]), ()) == ((LinkCut(),) if model.is_cut(a, b) else impairments)


def test_thousands_of_identically_shaped_links_are_described_by_a_single_rule():
    names = tuple(f"n{i}" for i in range(120))
    model = NetworkModel(names)
    for i, node in enumerate(names):
        model = model.with_link([node], names[i + 1 :], SLOW).with_link(names[i + 1 :], [node], SLOW)
    assert model.describe()["links"] == {"blocks": [list(names)], "shaped": [[0, 0, {"delay_s": 0.1}]]}
