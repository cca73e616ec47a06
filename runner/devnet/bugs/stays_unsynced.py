"""A restarted node follows the chain, but never takes part again."""

from collections.abc import Iterable, Sequence
from typing import Any

from runner.devnet.bugs import bug
from runner.devnet.core import Core


@bug(
    name="stays-unsynced",
    about="A restarted node copies blocks, but never reports that it is synced, and never votes again.",
    caught_by="scenarios/devnet/kill-f.yaml",
    expectation="healthy",
    reason_has="synced is false",
)
class StaysUnsynced(Core):
    """Never leaves the sync mode in which a node with a disk starts."""

    _is_restarted = False

    def restore(self, records: Iterable[Sequence[Any]]) -> None:
        """Enter the sync mode if the disk has any record."""
        stored = list(records)
        self._is_restarted = bool(stored)
        super().restore(stored)

    def synced(self) -> bool:
        """Report the sync mode."""
        return super().synced() and not self._is_restarted

    def vote(self) -> None:
        """Cast no vote in the sync mode."""
        if not self._is_restarted:
            super().vote()
