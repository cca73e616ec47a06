"""``summary`` suggests a ``within`` that the slowest recovery would have met with a margin."""

from dataclasses import replace

import pytest

from runner.campaigns.sweeps.suggested_deadlines import suggest
from runner.records.verdict import ExpectationVerdict, Verdict

MISSED = ExpectationVerdict("heals", "after", "violated", "", within_s=10.0, of="split")


def held(seconds, **more):
    return replace(MISSED, verdict="held", recovery_s=seconds - 1, recovery_range_s=(0, seconds), **more)


def trials(*rows):
    return [Verdict("", "", {}, 1, "held", 0, expectations=tuple(row)) for row in rows]


@pytest.mark.parametrize(
    ("results", "within_s"),
    [
        ([held(4.2)], 9),
        ([held(2)] * 4 + [held(4.2)], 7),
        ([held(2), replace(MISSED, late_recovery_s=21.0)], 45),
        ([held(2), MISSED], None),
    ],
)
def test_the_slowest_recovery_decides_even_if_it_was_late(results, within_s):
    suggestion = suggest(trials(*([result] for result in results)))["heals"]
    assert (suggestion["within_s"], suggestion["trials"]) == (within_s, len(results))


def test_occurrences_of_a_step_are_one_trial_and_unknown_results_are_none():
    occurrences = [held(n, name=f"heals (split.{n})", of=f"split.{n}") for n in (1, 3)]
    assert suggest(trials(occurrences, [replace(MISSED, verdict="unknown")])) == {
        "heals": {"within_s": 6, "slowest_s": 3.0, "trials": 1, "not_recovered": 0}
    }
