"""Parameter values as text, for commands, tables and the identity of a trial."""

import pytest

from runner.scenario.document.parameters import format_scalar


@pytest.mark.parametrize(
    ("value", "text"),
    [(0.1234567, "0.1234567"), (1234567.0, "1234567"), (0.1 + 0.2, "0.3"), (2.0, "2"), (1e6, "1e+06")],
)
def test_float_is_formatted_with_all_its_significant_digits_but_without_rounding_error(value, text):
    assert format_scalar(value) == text
