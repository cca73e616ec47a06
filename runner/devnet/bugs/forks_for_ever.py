"""A node rejects deep reorgs, so forks never resolve."""

from runner.devnet.bugs import bug
from runner.devnet.core import Core
from runner.devnet.events import Log, Now
from runner.devnet.frames import Block

DEPTH = 3


@bug(
    name="forks-for-ever",
    about="A node rejects reorgs deeper than three blocks, so forks persist after a partition heals.",
    caught_by="scenarios/devnet/halves.yaml",
    expectation="agree",
    reason_has="differs at height",
)
class ForksForEver(Core):
    """Limits the reorg depth to ``DEPTH`` blocks."""

    def accept(self, block: Block, sender: str, now: Now, *, synced: bool = False) -> bool:
        """Reject a block that forks more than ``DEPTH`` blocks below the head."""
        ledger = self.ledger
        parent = ledger.get(block.parent)
        is_deep_fork = parent is not None and ledger.head.height - parent.height > DEPTH
        if is_deep_fork and not ledger.knows(block.hash):
            self.out.append(
                Log(f"refused block {block.height} from {sender}: it would undo more than {DEPTH} blocks")
            )
            return False
        return super().accept(block, sender, now, synced=synced)
