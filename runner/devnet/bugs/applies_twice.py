"""A transaction that is replayed after ten blocks is applied again."""

from runner.devnet.bugs import bug
from runner.devnet.core import Core
from runner.devnet.frames import Block
from runner.devnet.ledger import Ledger

BLOCKS = 10


class Forgetful(Ledger):
    """A ledger that detects duplicates only within the last ``BLOCKS`` blocks."""

    def apply(self, block: Block) -> None:
        """Apply a block, and evict the oldest block's transactions from the duplicate filter."""
        super().apply(block)
        if len(self.contents) > BLOCKS:
            self.applied.difference_update(self.contents[-BLOCKS - 1])


@bug(
    name="applies-twice",
    about="Old transactions are applied again after a restart: deduplication covers only ten blocks.",
    caught_by="scenarios/devnet/payments.yaml",
    expectation="nothing_twice",
    reason_has="is stored twice",
)
class AppliesTwice(Core):
    """Treats old transactions as new."""

    ledger_type = Forgetful
