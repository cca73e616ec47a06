"""A disk operation is verified only by evidence from every target, during that downtime."""

import pytest

from tests.builders.journals import Journal, World
from tests.runner.verification.test_fault_verification import N, fault


@pytest.mark.parametrize(
    ("t", "what", "verified", "effective"),
    [
        (11, "power_loss", True, True),
        (11, "power_loss", False, False),
        (11, "power_loss", None, None),
        (11, "backup", True, None),
        (20, "power_loss", True, None),
    ],
)
def test_power_loss_is_verified_only_if_canary_files_confirm_it_on_every_target(t, what, verified, effective):
    journal = Journal(World(list(N)), until=30).kill(10, 14, ["n1", "n2"])
    journal.extra[0].update(kind="power_loss", claims=["down", "power_loss"])
    journal.add("storage", 10.5, node="n1", what="power_loss", verified=True, why="canaries")
    journal.add("storage", t, node="n2", what=what, verified=verified, why="canaries")
    assert fault(journal, "crash")[0].effective is effective
