"""Long lists of names are shortened."""

import pytest

from faults.name_lists import abbreviate, ranges


@pytest.mark.parametrize(("most", "text"), [(3, "a, b, c"), (1, "a and 2 more")])
def test_names_beyond_the_limit_are_replaced_by_their_count(most, text):
    assert abbreviate(["a", "b", "c"], most) == text


def test_names_form_a_range_only_if_at_least_three_share_a_prefix_and_are_consecutive():
    found = ranges(["n9", "n10", "n11", "m12", "m13", "seed", "m14"], "-")
    assert found == [("n9-n11", 3), ("m12", 1), ("m13", 1), ("seed", 1), ("m14", 1)]
