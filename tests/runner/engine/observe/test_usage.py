"""Counters that continue when another agent reports a node."""

from runner.engine.observe.usage import UsageTotals


def test_a_counter_continues_from_its_last_value_after_a_reset():
    totals = UsageTotals()
    reports = [[5.0, 900, 70, None, 10], [None] * 5, [2.0, 0, 30, None, 10], [3.0, 50, 20, None, 15]]
    assert [totals.update({"n1": row})["n1"] for row in reports] == [
        *reports[:2],
        [5.0, 900, 30, None, 10],
        [6.0, 950, 20, None, 15],
    ]
