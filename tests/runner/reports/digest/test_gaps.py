"""An inconclusive verdict has one remedy, which belongs to its first item."""

import pytest

from runner.judge.verdict.outcome import LET_FINISH, UNMET
from runner.reports.digest.gaps import inconclusive_items


@pytest.mark.parametrize(
    ("gap", "own", "shown"),
    [
        ("early_end", "add CPUs", "add CPUs"),
        ("early_end", LET_FINISH, UNMET),
        ("expectation", "poll", "poll"),
    ],
)
def test_the_remedy_is_that_of_the_root_cause(gap, own, shown):
    row = {
        "name": "a",
        "phase": "after",
        "verdict": "unknown",
        "reason": "b",
        "remedy": own,
        "nodes": {"n1": {}},
    }
    verdict = {"verdict": "inconclusive", "gaps": [gap], "expectations": [row], "remedies": [UNMET, own]}
    first, *_ = inconclusive_items(verdict | {"reasons": ["aborted"] * (gap == "early_end")})
    assert list(first.details[-1].lines) == [shown]
