"""A node accepts blocks from layers (slots) that have not started."""

from runner.devnet.bugs import bug
from runner.devnet.core import Core
from runner.devnet.events import Log, Now
from runner.devnet.frames import Block


@bug(
    name="accepts-the-future",
    about="A node accepts blocks from future layers (slots), and peers with any clock skew.",
    caught_by="scenarios/devnet/clock-far.yaml",
    expectation="available",
    reason_has="did not pass its highest value",
)
class AcceptsTheFuture(Core):
    """Skips all timestamp checks."""

    def is_future(self, layer: int, now: Now) -> bool:
        """Never consider a layer (time slot) to be in the future, so that premature blocks are accepted."""
        return False

    def clock_is_off(self, offset: float, trip: float) -> bool:
        """Tolerate any clock offset."""
        return False

    def log_accepted(self, block: Block, sender: str, now: Now, *, synced: bool) -> None:
        """Log future blocks, which a correct node would have rejected."""
        ahead = self.config.start_of(block.layer) - now.wall
        if ahead > self.config.tolerance_s:
            self.out.append(Log(f"accepted block from the future: layer {block.layer}, {ahead:.1f} s ahead"))
        super().log_accepted(block, sender, now, synced=synced)
