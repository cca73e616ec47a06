"""The choice of heartbeat pairs, and the reachability inferred from them."""

from hypothesis import given
from hypothesis import strategies as st

from faults.model import NetworkModel
from runner.engine.observe.reachability import ALL_PAIRS_LIMIT, MAX_PAIRS, infer_reachability, watched_pairs

NAMES = tuple(f"n{i}" for i in range(1, 21))


def halves():
    healthy = NetworkModel(NAMES)
    return healthy.with_cut(NAMES[:10], NAMES[10:]).with_cut(NAMES[10:], NAMES[:10])


def test_heartbeats_cover_at_least_two_pairs_within_each_partition_side_and_in_each_direction():
    pairs = watched_pairs([halves()], NAMES, seed=1)
    left = set(NAMES[:10])
    for sources in (left, set(NAMES) - left):
        for targets in (left, set(NAMES) - left):
            assert sum(a in sources and b in targets for a, b in pairs) >= 2


def test_all_pairs_are_watched_in_a_small_network():
    names = NAMES[:7]
    assert len(watched_pairs([NetworkModel(names)], names, seed=1)) == 42 <= ALL_PAIRS_LIMIT


def test_the_same_seed_watches_the_same_pairs():
    assert watched_pairs([halves()], NAMES, 3) == watched_pairs([halves()], NAMES, 3)
    assert watched_pairs([halves()], NAMES, 3) != watched_pairs([halves()], NAMES, 4)


@given(st.lists(st.tuples(st.sets(st.sampled_from(NAMES)), st.sets(st.sampled_from(NAMES))), max_size=6))
def test_heartbeat_pairs_never_pair_a_node_with_itself_and_their_number_is_limited(rules):
    model = NetworkModel(NAMES)
    for a, b in rules:
        model = model.with_cut(a, b)
    pairs = watched_pairs([model], NAMES, seed=1)
    assert len(pairs) <= max(MAX_PAIRS, ALL_PAIRS_LIMIT)
    assert all(a != b for a, b in pairs)


def test_node_sets_count_as_cut_only_if_all_heartbeats_between_them_are_lost():
    model = halves()
    pairs = watched_pairs([model], NAMES, seed=1)
    beats = {(a, b): not model.is_cut(a, b) for a, b in pairs}
    observed = infer_reachability(model, beats)
    assert observed == {"blocks": [list(NAMES[:10]), list(NAMES[10:])], "cut": [[0, 1], [1, 0]]}
    crossing = next(p for p in pairs if model.is_cut(*p))
    assert infer_reachability(model, {**beats, crossing: True}) is None


def test_reachability_is_unknown_without_heartbeats():
    assert infer_reachability(halves(), {}) is None
    assert infer_reachability(NetworkModel(NAMES), {}) is None


def test_reachability_is_unknown_if_one_pair_loses_its_heartbeats_in_an_unpartitioned_network():
    healthy = NetworkModel(NAMES)
    beats = dict.fromkeys(watched_pairs([halves()], NAMES, seed=1), True)
    assert infer_reachability(healthy, beats) == {"blocks": [list(NAMES)], "cut": []}
    assert infer_reachability(healthy, {**beats, next(iter(beats)): False}) is None
