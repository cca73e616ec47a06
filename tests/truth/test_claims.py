"""A defect that a held run claims to catch is violated when the simulated devnet really has it."""

import pytest

from tests.truth.claims.trials import trials

pytestmark = pytest.mark.long


@pytest.mark.full
@pytest.mark.parametrize("seed", [0, 1])
def test_claimed_defects_are_violated(seed):
    results = list(trials(seed))
    assert results
    assert [trial for trial in results if trial.verdict != "violated"] == []
