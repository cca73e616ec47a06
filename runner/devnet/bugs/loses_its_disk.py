"""A restarted node ignores its persisted state."""

from collections.abc import Iterable, Sequence
from typing import Any

from runner.devnet.bugs import bug
from runner.devnet.core import Core


@bug(
    name="loses-its-disk",
    about="A node restarts with an empty chain, so restarting all nodes loses finalized blocks.",
    caught_by="scenarios/devnet/blackout.yaml",
    expectation="never_back",
    reason_has="fell from",
)
class LosesItsDisk(Core):
    """Writes disk records but never replays them."""

    def restore(self, records: Iterable[Sequence[Any]]) -> None:
        """Ignore the persisted chain, so that the restarted node begins with no state."""
