"""A few dozen attempts of the chaos harness. ``python -m tests.chaos`` runs any number."""

import pytest

from tests.chaos.failure_modes import INJURIES
from tests.chaos.harness import run_many
from tests.chaos.networks import GROUNDS

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.root, pytest.mark.timeout(400)]
TRIES = {"runner": 6, "agent": 6, "everything": 4, "interrupt": 5, "clock": 2}
KINDS = [(g, i) for i, injury in sorted(INJURIES.items()) for g in sorted(GROUNDS) if g in injury.grounds]


@pytest.mark.parametrize(
    ("ground", "injury"),
    KINDS,
)
def test_disrupting_seatrial_during_a_run_leaves_nothing_behind(ground, injury):
    count = TRIES.get(injury, 3)
    results = run_many(ground, injury, 11, range(count), jobs=3)
    assert len(results) == count
    assert [f"{r}: {p}" for r in results for p in r.problems] == []
