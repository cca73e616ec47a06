"""Planning of link measurements: node pairs, packet counts, durations and probe tolerances."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from faults.model import LinkCondition, NetworkModel
from runner.measurements.link_sampling import (
    FALSE_ALARM,
    MAX_PAIRS,
    MAX_TOTAL_PPS,
    MIN_PACKETS,
    PACKETS,
    chosen_pairs,
    link_tolerances,
    requests,
)

NAMES = tuple(f"n{i}" for i in range(1, 21))
LEFT, RIGHT = NAMES[:10], NAMES[10:]
SLOW = LinkCondition(delay_s=0.1)
CONDITIONS = st.builds(
    LinkCondition,
    delay_s=st.sampled_from([0.0, 0.05, 2.0]),
    loss=st.sampled_from([0.0, 0.1]),
    rate_bit_s=st.sampled_from([None, 64e3, 1e6, 100e6]),
)


def everywhere(a, b):
    return True


def one_host(name):
    return "here"


def halves(condition=SLOW):
    return NetworkModel(NAMES).with_link(LEFT, RIGHT, condition)


def test_two_node_pairs_are_measured_in_each_direction_of_a_link_between_two_node_sets():
    own = halves().with_link(RIGHT, LEFT, LinkCondition(loss=0.1))
    pairs = chosen_pairs(own, own, 1, everywhere)
    assert sum(a in LEFT and b in RIGHT for a, b in pairs) == 2
    assert sum(a in RIGHT and b in LEFT for a, b in pairs) == 2
    assert len(pairs) == 4


def test_only_links_that_the_fault_changes_are_measured():
    total = halves().with_link(RIGHT, LEFT, LinkCondition(loss=0.1))
    assert all(a in LEFT and b in RIGHT for a, b in chosen_pairs(halves(), total, 1, everywhere))


def test_the_same_seed_measures_the_same_pairs():
    assert chosen_pairs(halves(), halves(), 3, everywhere) == chosen_pairs(halves(), halves(), 3, everywhere)
    assert chosen_pairs(halves(), halves(), 3, everywhere) != chosen_pairs(halves(), halves(), 4, everywhere)


def test_pairs_on_different_hosts_are_not_measured():
    pairs = chosen_pairs(halves(), halves(), 1, lambda a, b: a in NAMES[5:15] and b in NAMES[5:15])
    assert pairs
    assert all(set(p) <= set(NAMES[5:15]) for p in pairs)
    assert chosen_pairs(halves(), halves(), 1, lambda a, b: False) == []


def test_number_of_measured_pairs_is_capped_if_many_links_have_different_conditions():
    own = NetworkModel(NAMES)
    for i, name in enumerate(NAMES):
        own = own.with_link([name], NAMES, LinkCondition(delay_s=0.01 * (i + 1)))
    pairs = chosen_pairs(own, own, 1, everywhere)
    assert MAX_PAIRS / 2 < len(pairs) <= MAX_PAIRS
    assert len({a for a, _ in pairs}) > 5


@given(
    st.dictionaries(
        st.tuples(st.sampled_from(LEFT), st.sampled_from(RIGHT)), CONDITIONS, min_size=1, max_size=16
    ),
    st.floats(0, 60),
)
def test_measurement_requests_fit_the_phase_duration_and_packet_limits(conditions, room):
    planned = requests(conditions, room, one_host)
    measured = [p for r in planned for p in r.pairs]
    assert len(set(measured)) == len(measured)
    assert set(measured) <= set(conditions)
    for one in planned:
        late = max(conditions[p].delay_s for p in one.pairs)
        assert one.over_s + late <= room
        assert MIN_PACKETS <= one.count <= PACKETS
        assert one.count * len(one.pairs) / one.over_s <= MAX_TOTAL_PPS + 1
        assert one.wait_s > late
        assert {conditions[p].rate_bit_s for p in one.pairs} == {one.rate}
        assert one.within_s > one.over_s + one.wait_s


def test_every_pair_is_measured_with_400_packets_in_a_long_phase():
    conditions = {("n1", "n11"): SLOW, ("n2", "n12"): LinkCondition(rate_bit_s=1e6)}
    planned = requests(conditions, float("inf"), one_host)
    assert [(r.pairs, r.count, r.rate) for r in planned] == [
        ((("n1", "n11"),), 400, None),
        ((("n2", "n12"),), 400, 1e6),
    ]


def test_short_phase_uses_fewer_packets_or_skips_the_measurement():
    conditions = {("n1", "n11"): LinkCondition(loss=0.3)}
    (one,) = requests(conditions, 0.5, one_host)
    assert one.count == 100
    assert requests(conditions, 0.1, one_host) == []
    assert requests({("n1", "n11"): LinkCondition(rate_bit_s=1e6)}, 0.5, one_host) == []


def against_no_fault(room_s=float("inf"), pairs=1, host_of=one_host, **parts):
    conditions = {("n1", f"n{i + 2}"): LinkCondition(**parts) for i in range(pairs)}
    contrasts = {pair: (condition, LinkCondition()) for pair, condition in conditions.items()}
    (one,) = requests(conditions, room_s, host_of, contrasts)
    return one


@pytest.mark.parametrize("part", ["loss", "duplicate", "corrupt"])
@pytest.mark.parametrize("pairs", [1, 2, 16])
def test_a_rare_impairment_gets_enough_small_packets_over_all_pairs(part, pairs):
    one = against_no_fault(pairs=pairs, **{part: 0.001})
    assert one.count * pairs == pytest.approx(25_000, abs=pairs)
    assert one.over_s <= 3.2
    assert one.size <= 500


def test_a_dense_stream_stays_within_the_time_the_packet_rate_and_the_bandwidth():
    assert against_no_fault(1.0, loss=0.001).count == 10_000
    limited = against_no_fault(loss=0.001, rate_bit_s=10e6)
    assert limited.count >= 25_000
    assert limited.count * (limited.size + 48) * 8 / limited.over_s <= 5e6


@pytest.mark.parametrize("loss", [0.3, 1e-6])
def test_no_more_packets_are_sent_if_they_are_needless_or_hopeless(loss):
    one = against_no_fault(loss=loss)
    assert (one.count, one.size) == (PACKETS, None)


def test_reordering_under_a_short_delay_gets_packets_that_can_overtake_each_other():
    one = against_no_fault(delay_s=0.001, reorder=0.25)
    assert one.over_s / one.count <= 0.001 / 4


def test_a_high_limit_is_saturated_only_within_a_host_and_if_nothing_else_verifies_the_fault():
    assert against_no_fault(rate_bit_s=1e9).rate == 1e9
    assert against_no_fault(rate_bit_s=1e9, delay_s=0.01).rate is None
    assert against_no_fault(rate_bit_s=1e9, host_of=str).rate is None


def test_measurement_requests_are_grouped_by_host():
    conditions = {("n1", "n2"): SLOW, ("n3", "n4"): SLOW}
    planned = requests(conditions, 5.0, lambda n: "a" if n in ("n1", "n2") else "b")
    assert [r.pairs for r in planned] == [(("n1", "n2"),), (("n3", "n4"),)]


def allowed(found, a, b):
    block = {n: i for i, members in enumerate(found["blocks"]) for n in members}
    return next(((s, r) for i, j, s, r in found["pairs"] if (i, j) == (block[a], block[b])), (0.0, 1))


def test_unimpaired_links_need_no_probe_tolerance():
    assert link_tolerances([NetworkModel(NAMES), NetworkModel(NAMES).with_cut(LEFT, RIGHT)], NAMES) is None


def test_probe_timeout_and_loss_tolerance_follow_the_worst_planned_delay_and_loss_in_each_link_direction():
    lossy = NetworkModel(NAMES).with_link(["n1"], RIGHT, LinkCondition(loss=0.3, delay_s=0.02, jitter_s=0.01))
    found = link_tolerances([NetworkModel(NAMES), halves(), lossy], NAMES)
    assert allowed(found, "n1", "n11") == (0.1, 12)
    assert allowed(found, "n2", "n11") == (0.1, 1)
    assert allowed(found, "n11", "n1") == (0.0, 1)
    assert sorted(n for b in found["blocks"] for n in b) == sorted(NAMES)


@pytest.mark.parametrize(("loss", "corrupt"), [(0.02, 0.0), (0.3, 0.0), (0.0, 0.2), (0.5, 0.5), (0.9, 0.0)])
def test_lost_probe_threshold_is_the_smallest_that_keeps_the_false_alarm_probability_within_the_limit(
    loss, corrupt
):
    found = link_tolerances([halves(LinkCondition(loss=loss, corrupt=corrupt))], NAMES)
    _, row = allowed(found, "n1", "n11")
    lost = 1 - (1 - loss) * (1 - corrupt)
    assert lost**row <= FALSE_ALARM < lost ** (row - 1)


def test_probe_tolerance_grows_for_low_bandwidth_and_is_capped_for_total_loss():
    narrow = link_tolerances([halves(LinkCondition(rate_bit_s=64e3))], NAMES)
    slack, row = allowed(narrow, "n1", "n11")
    assert (slack > 0.2, row > 5) == (True, True)
    _, most = allowed(link_tolerances([halves(LinkCondition(loss=1.0))], NAMES), "n1", "n11")
    assert most == 200


def test_the_only_pair_that_shares_a_host_is_measured_with_every_seed():
    def together(sender, receiver):
        return {sender, receiver} == {"n7", "n15"}

    for seed in range(50):
        assert chosen_pairs(halves(), halves(), seed, together) == [("n7", "n15")]


@pytest.mark.parametrize(("rate", "room", "trains"), [(1e8, 60, 4), (1e8, 2, 1), (1e8, 0.8, 0), (1e9, 60, 0)])
def test_a_bandwidth_test_never_crowds_out_the_other_measurements(rate, room, trains):
    conditions = {(a, "n11"): LinkCondition(delay_s=0.05, rate_bit_s=rate) for a in LEFT[:4]}
    (one,) = requests(conditions, room, one_host)
    assert (len(one.pairs), one.trains) == (4, trains)
