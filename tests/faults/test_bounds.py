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
        ("version >= v1.9", "v1.10", True),
        ("version >= 1.10.0", "1.10.0-rc1", False),
        ("version >= 1.10.0", "1.10.0-stable", True),
        ("version > '1.9'", "1.10", True),
        ("version > 1.9", "1.10", True),
        ("version > 1.10", "1.10.0+abc", False),
        ("version != 1.10.0", "v1.10", False),
        ("version >= 2", "1.10.3", False),
        ("agent >= 1.10", "1.9.3", False),
        ("ratio >= 0.50", 0.6, True),
        ("memory < 1Gi", "900Mi", True),
        ("memory < 900MB", "900Mi", False),
        ("tip_age == 123s", "2m3s", True),
        ("ratio == '1.10'", 1.1, True),
        ("version >= 2.0.0", "v1.0.0", False),
        ("memory < 512MiB", 4_000_000_000, False),
        ("memory < 512MiB", 99_000_000, True),
        ("memory <= 1.5GB", 1_500_000_001, False),
        ("memory < 2 GiB", "900MiB", True),
        ("memory < 1e9", 900_000_000, True),
        ("limit == 512MiB", "512MiB", True),
        ("written > 1MiB/s", 900_000, False),
        ("took < 2m", "900ms", True),
        ("offset > -200ms", -0.3, False),
        ("chain == 0x29", 41, True),
        ("head >= 0x10", [9, "ff"], False),
        ("head == 0xAB", [7, "ab"], True),
        ("root == 12e4", "120e3", False),
        ("balance > 5", str(2**70), True),
        ("synced == True", "true", True),
        ("leader != null", 7, True),
        ("leader == null", "n1", False),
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
        ("leader != n1", True, "not a text"),
        ("state != syncing", 3, "not a text"),
        ("memory < lots", 3, "not a text"),
        ("memory < 512MiB", "200ms", "not a size"),
        ("memory != 512MiB", "unknown", "not a size"),
        ("peers != true", 5, "not a boolean"),
        ("synced != false", "syncing", "not a boolean"),
        ("synced < 5", True, "not a number"),
        ("head < 2m", [7, "ab"], "not a duration"),
        ("head > ab", [7, "ac"], "not a text"),
        ("tip_age < 5s", -3600, "in the future"),
        ("app >= 1.10", 1.9, "as a number and as a version"),
        ("protocol >= 1.12", 1.9, "as a number and as a version"),
        ("version > v1.9", "unknown", "not a text of the form"),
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
