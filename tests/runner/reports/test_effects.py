"""A sweep suggests an effect only if its intervals show one."""

import pytest

from runner.reports.effects import lacks_effect
from runner.reports.plot import plot
from runner.reports.quantities import Metric
from runner.reports.trials_table import notes
from tests.runner.reports.summary_builders import group

LINE = ' opacity=".6"'


def measured(loss, each):
    slowest = max(filter(None, each), default=1.0)
    suggestion = {
        "within_s": round(2 * slowest),
        "slowest_s": slowest,
        "trials": len(each),
        "not_recovered": 0,
    }
    return group({"loss": loss}, each, violated=0, suggested_within={"after split": suggestion})


@pytest.mark.parametrize(
    ("low", "high", "is_shown"),
    [
        ((1.0, 2.0, 4.0), (3.0, 5.0, 6.0), False),
        ((1.0,), (6.0,), False),
        ((1.0, 2.0, 2.5), (3.0, 5.0, 6.0), True),
        ((1.0, 2.0, 2.5), (3.0, 5.0, None), True),
    ],
)
def test_overlapping_intervals_get_a_note_and_one_suggestion_but_no_line(low, high, is_shown):
    summary = {"groups": [measured("1%", low), measured("5%", high)]}
    lines = notes(summary)
    assert (LINE in plot(summary)) == is_shown
    assert any(line.startswith("no effect of loss") for line in lines) != is_shown
    assert sum(line.startswith("suggested") for line in lines) == (2 if is_shown else 1)


def test_the_effect_of_one_parameter_is_not_credited_to_another():
    groups = [group({"a": str(a), "b": b}, (a, a + 1.0)) for a in (1, 5) for b in "xy"]
    assert [lacks_effect(groups, name, Metric("recovery", "after split")) for name in "ab"] == [False, True]
