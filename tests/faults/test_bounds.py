"""Comparison of a fact's value with a bound."""

import pytest

from faults.bounds import Incomparable, compare
from faults.fields import parse_bound

UNITS = {"layer": 15.0}


@pytest.mark.parametrize(
    ("bound", "value", "holds"),
    [
        ("leader", True, True),
        ("role == 'primary'", "primary", True),
        ('role != "primary"', "primary", False),
        ("leader", 1, True),
        ("leader", 0.0, False),
        ({"not": "leader"}, 0, True),
        ("leader == true", 1, True),
        ("leader != true", 1, False),
        ("leader == 0", False, True),
        ("height >= 5", 5, True),
        ("head >= 5", [7, "ab"], True),
        ("head == AB", [7, "ab"], True),
        ("state == Synced", "synced", True),
        ("state != synced", "Synced", False),
        ("version >= v1.2", "v1.3", True),
        ("peers == true", 5, False),
        ("age > 2 layers", 31, True),
        ("clock_error > 50ms", -0.2, True),
    ],
)
def test_bounds_compare_numbers_booleans_strings_blocks_and_durations(bound, value, holds):
    assert compare(parse_bound(bound), value, UNITS).holds is holds


@pytest.mark.parametrize(
    ("bound", "value", "why"),
    [
        ("leader", 5, "reports leader 5, which is not a boolean"),
        ({"not": "leader"}, "n3", "reports leader n3, which is not a boolean"),
        ("head", [7, "ab"], "not a boolean"),
        ("height != 5", "none", "reports height none, which is not a number"),
        ("leader != n1", True, "not a number"),
        ("age > 2 epochs", 31, "the length of 'epochs' is not known"),
    ],
)
def test_incomparable_value_raises_for_both_a_bound_and_its_negation(bound, value, why):
    with pytest.raises(Incomparable, match=why):
        compare(parse_bound(bound), value, UNITS)


def test_comparison_reports_the_shortfall_of_a_numeric_value():
    assert compare(parse_bound("height >= 9"), 5, UNITS).missing == 4
    assert compare(parse_bound("height >= 9"), 9, UNITS).missing == 0
    assert compare(parse_bound("state == synced"), "behind", UNITS).missing == 0
