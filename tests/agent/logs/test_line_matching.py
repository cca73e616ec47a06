"""Searching log lines cannot hang the monitor process."""

import pytest

from faults.agent.logs.line_matching import Block, Interval, Pattern, search


@pytest.mark.quick
def test_search_with_a_catastrophically_backtracking_pattern_is_abandoned():
    block = Block(b"a" * 28 + b"!", Interval(0, 1), set())
    assert list(search(block, {"slow": Pattern("(a+)+$")})) == [("slow", None)]
