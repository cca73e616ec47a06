"""Searching log lines cannot hang the monitor process."""

import pytest

from faults.agent.monitor.logs.line_matching import Block, Interval, Pattern, search


@pytest.mark.quick
def test_a_pattern_that_backtracks_on_a_short_line_leaves_a_gap():
    block = Block(b"a" * 28 + b"!", Interval(0, 1), set())
    assert list(search(block, {"slow": Pattern("(a+)+$")})) == [("slow", None)]
