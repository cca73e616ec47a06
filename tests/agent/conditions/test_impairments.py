"""Link impairments without a kernel: parsing, packet classification and per-packet decisions."""

from __future__ import annotations

import struct
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from faults.agent.conditions.links.impairments import (
    Impairment,
    Key,
    lay_out_all,
    lay_out_of,
    pack,
    read_links,
    reject_indistinguishable,
    reject_mixed_duplication,
)
from faults.agent.conditions.links.packet_model import PacketModel, flip_bit
from faults.agent.conditions.links.qdiscs import leaf_of
from faults.model import LinkCondition, NetworkModel

NAMES = [f"n{i}" for i in range(1, 7)]
ADDRESS = {name: f"10.0.0.{i}" for i, name in enumerate(NAMES, 1)}
TEN_MS = {"delay_s": 0.01}


def addresses(name: str) -> list[bytes]:
    return pack([ADDRESS[name]])


class Numbers:
    """Gives each key a number."""

    def __init__(self) -> None:
        self.of: dict[Key, int] = {}

    def __call__(self, key: Key) -> int:
        return self.of.setdefault(key, len(self.of) + 1)

    def condition(self, number: int) -> Impairment:
        return next(key[0] for key, n in self.of.items() if n == number)


@pytest.mark.parametrize(
    ("raw", "message"),
    [
        ({"blocks": [["a"]], "shaped": [[0, 1, TEN_MS]]}, "not in 'blocks'"),
        ({"blocks": [["a"]], "shaped": [[0, 0, {"loss": 1.5}]]}, "1.5 is not a valid loss"),
        ({"blocks": [["a"]], "shaped": [[0, 0, {"delay_s": -1}]]}, "-1 is not a valid delay_s"),
        ({"blocks": [["a"]], "shaped": [[0, 0, {"smell": 1}]]}, "unknown link impairment: smell"),
    ],
)
def test_invalid_link_impairment_is_rejected_with_a_reason(raw: dict, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        read_links(raw)


def test_no_op_impairment_shapes_no_link() -> None:
    assert not read_links({"blocks": [["a"], ["b"]], "shaped": [[0, 1, {"delay_s": 0}]]}).shaped
    assert not read_links(None).shaped


conditions = st.builds(
    LinkCondition,
    delay_s=st.sampled_from([0, 0.01, 0.02]),
    loss=st.sampled_from([0, 0.1]),
    rate_bit_s=st.sampled_from([None, 1e6]),
)
subsets = st.sets(st.sampled_from(NAMES), min_size=1).map(frozenset)


def model_of(rules: list) -> NetworkModel:
    model = NetworkModel(tuple(NAMES))
    for sources, targets, condition in rules:
        model = model.with_link(sources, targets, condition)
    return model


def expected_impairment(model: NetworkModel, a: str, b: str) -> Impairment:
    return Impairment(**{name: float(value) for name, value in model.link(a, b).describe().items()})


@settings(max_examples=200, deadline=None)
@given(rules=st.lists(st.tuples(subsets, subsets, conditions), max_size=4), by_source=st.booleans())
def test_every_link_maps_to_the_traffic_class_of_its_impairment(rules: list, by_source: bool) -> None:
    model = model_of(rules)
    numbers = Numbers()
    links = read_links(model.describe().get("links"))
    layout = lay_out_all(links, addresses, numbers, by_source=by_source)
    for a in NAMES:
        for b in NAMES:
            if a == b:
                continue
            number = layout.classes.get((layout.groups.get(addresses(a)[0], -1), addresses(b)[0]))
            found = numbers.condition(number) if number else Impairment()
            assert found == expected_impairment(model, a, b)
    if by_source:  # links with a rate of their own, at each receiver
        for (condition, owner), _ in numbers.of.items():
            assert bool(owner) == bool(condition.rate_bit_s)


@settings(max_examples=100, deadline=None)
@given(rules=st.lists(st.tuples(subsets, subsets, conditions), max_size=4), sending=st.booleans())
def test_traffic_classes_built_for_one_node_give_each_of_its_links_the_planned_impairment(
    rules: list, sending: bool
) -> None:
    model = model_of(rules)
    links = read_links(model.describe().get("links"))
    numbers = Numbers()
    for own in NAMES:
        layout = lay_out_of(links, addresses, numbers, [own], sending=sending)
        for other in NAMES:
            a, b = (own, other) if sending else (other, own)
            number = layout.classes.get((addresses(a)[0], addresses(b)[0]))
            found = numbers.condition(number) if number else Impairment()
            assert a == b or found == expected_impairment(model, a, b)


def test_thousand_nodes_in_five_zones_need_few_classifier_entries() -> None:
    names = [f"z{i}" for i in range(1000)]
    model = NetworkModel(tuple(names))
    zones = [frozenset(names[i::5]) for i in range(5)]
    for i, zone in enumerate(zones):
        for j, other in enumerate(zones):
            if i != j:
                model = model.with_link(zone, other, LinkCondition(delay_s=0.01 * (i + j)))
    where = {name: pack([f"10.1.{i // 250}.{i % 250 + 1}"]) for i, name in enumerate(names)}
    links = read_links(model.describe()["links"])
    layout = lay_out_all(links, where.__getitem__, Numbers(), by_source=True)
    assert len(layout.groups) == 1000
    assert len(layout.classes) == 4000


def test_nodes_that_share_a_namespace_or_address_are_rejected() -> None:
    with pytest.raises(ValueError, match="a and b share a network namespace"):
        reject_indistinguishable({"a": 7, "b": 7}, {"a": ["10.0.0.1"], "b": ["10.0.0.2"]})
    with pytest.raises(ValueError, match=r"a and b share the address 10\.0\.0\.1"):
        reject_indistinguishable({"a": 7, "b": 8}, {"a": ["10.0.0.1"], "b": ["10.0.0.1"]})
    reject_indistinguishable({"a": 0, "b": 0}, {"a": [], "b": []})


def test_duplication_mixed_with_other_netem_links_on_one_interface_is_rejected() -> None:
    double = {"duplicate": 0.1}
    blocks = [["a"], ["b"], ["c"]]
    alone = read_links(
        {"blocks": blocks, "shaped": [[0, 1, double], [0, 2, TEN_MS], [1, 2, {"rate_bit_s": 1e6}]]}
    )
    reject_mixed_duplication(alone, by_source=True)
    mixed = read_links({"blocks": blocks, "shaped": [[0, 1, double], [2, 1, TEN_MS]]})
    with pytest.raises(ValueError, match="one interface: b"):
        reject_mixed_duplication(mixed, by_source=True)
    reject_mixed_duplication(mixed, by_source=False)


def test_delays_are_spread_over_the_configured_jitter_range() -> None:
    fate = PacketModel(Impairment(delay_s=0.04, jitter_s=0.01), Random(1).random)
    due = [fate.due(5.0, b"", 100) for _ in range(2000)]
    assert all(d is not None and 5.03 <= d <= 5.05 for d in due)
    assert sum(d < 5.035 for d in due if d) == pytest.approx(500, abs=80)


def test_rate_limit_queues_packets_separately_per_link() -> None:
    fate = PacketModel(Impairment(rate_bit_s=8e5, delay_s=1), Random(1).random)
    assert [fate.due(0.0, b"a", 1000) for _ in range(3)] == pytest.approx([1.01, 1.02, 1.03])
    assert fate.due(0.0, b"b", 1000) == pytest.approx(1.01)
    assert fate.due(5.0, b"a", 1000) == pytest.approx(6.01)


def test_link_with_a_full_backlog_drops_packets() -> None:
    condition = Impairment(rate_bit_s=8e5)
    fate = PacketModel(condition, Random(1).random)
    due = [fate.due(0.0, b"a", 1000) for _ in range(100)]
    passed = [d for d in due if d is not None]
    assert condition.backlog_bytes // 1000 <= len(passed) <= condition.backlog_bytes // 1000 + 1
    assert passed[-1] <= condition.longest_s + 0.011


def test_loss_and_duplication_are_independent() -> None:
    fate = PacketModel(Impairment(loss=0.5, duplicate=0.5), Random(1).random)
    count = [fate.copies() for _ in range(4000)]
    for copies, share in ((0, 0.25), (1, 0.5), (2, 0.25)):
        assert count.count(copies) / 4000 == pytest.approx(share, abs=0.03)


def test_reordered_packets_skip_the_delay() -> None:
    fate = PacketModel(Impairment(delay_s=0.1, reorder=0.25), Random(1).random)
    due = [fate.due(0.0, b"", 1) for _ in range(2000)]
    assert due.count(0.0) == pytest.approx(500, abs=80)
    assert due.count(0.1) == 2000 - due.count(0.0)


@given(size=st.integers(1, 200), seed=st.integers(0, 1000), version=st.sampled_from([4, 6]))
def test_corruption_flips_one_bit_after_the_ip_header(size: int, seed: int, version: int) -> None:
    head = (b"\x45" + bytes(19)) if version == 4 else (b"\x60" + bytes(39))
    packet = head + bytes(size)
    corrupted = flip_bit(packet, Random(seed))
    assert corrupted[: len(head)] == head
    assert sum((a ^ b).bit_count() for a, b in zip(packet, corrupted, strict=True)) == 1


def test_rate_limited_netem_queue_fits_in_flight_packets_plus_backlog() -> None:
    kind, options = leaf_of(Impairment(delay_s=0.1, rate_bit_s=1e7))
    assert kind == "netem"
    _, limit, *_ = struct.unpack_from("=6I", options)
    assert limit == int((0.1 + 0.25) * 1e7 / 8 / 1514) + 1
    assert leaf_of(Impairment(rate_bit_s=1e7))[0] == "bfifo"
