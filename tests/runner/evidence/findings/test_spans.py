"""Sets of time intervals behave like sets of instants."""

from hypothesis import given, settings
from hypothesis import strategies as st

from runner.evidence.findings.spans import Spans

spans = st.lists(st.tuples(st.integers(0, 20), st.integers(0, 20)), max_size=5).map(Spans)
MIDPOINTS = [n + 0.5 for n in range(20)]


def instants(intervals):
    return {t for t in MIDPOINTS if any(start <= t <= end for start, end in intervals)}


@settings(derandomize=True, max_examples=200, deadline=None)
@given(spans, spans)
def test_operators_agree_with_those_of_sets(a, b):
    assert instants(a | b) == instants(a) | instants(b)
    assert instants(a & b) == instants(a) & instants(b)
    assert instants(a - b) == instants(a) - instants(b)
    assert {t for t in MIDPOINTS if t in a} == instants(a)
    assert a.total == len(instants(a))


def test_a_single_instant_is_removed_only_by_an_interval_that_contains_it():
    assert Spans([(1, 1), (5, 5)]) - Spans([(0, 1)]) == Spans([(5, 5)])


def test_intervals_form_one_episode_until_the_other_set_separates_them():
    episodes = Spans([(0, 1), (2, 3), (6, 7)]).split_by(Spans([(4, 5)]))
    assert episodes == [Spans([(0, 1), (2, 3)]), Spans([(6, 7)])]
