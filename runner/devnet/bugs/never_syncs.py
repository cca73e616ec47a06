"""A node never requests the blocks that it missed."""

from runner.devnet.bugs import bug
from runner.devnet.core import Core
from runner.devnet.events import Now


@bug(
    name="never-syncs",
    about="A node never requests the blocks that it missed, so it cannot catch up.",
    caught_by="scenarios/devnet/alone.yaml",
    expectation="agree",
    reason_has="behind the highest",
)
class NeverSyncs(Core):
    """Receives blocks by gossip only."""

    def catch_up(self, now: Now) -> None:
        """Skip block synchronization."""
