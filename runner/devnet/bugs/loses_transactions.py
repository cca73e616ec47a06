"""A deep reorg loses some transactions of the dropped blocks."""

from runner.devnet.bugs import bug
from runner.devnet.core import Core
from runner.devnet.frames import Block

SHORT = 3
BATCH = 500


@bug(
    name="loses-transactions",
    about="The reorg after a partition heals loses every 500th transaction of the dropped blocks.",
    caught_by="scenarios/devnet/payments.yaml",
    expectation="nothing_lost",
    reason_has="lost: ",
)
class LosesTransactions(Core):
    """Has an off-by-one error when it returns batches of transactions to the mempool."""

    def on_dropped(self, blocks: list[Block]) -> None:
        """Return transactions to the mempool, skipping the first of each batch in a deep reorg."""
        if len(blocks) <= SHORT:
            super().on_dropped(blocks)
            return
        keys = [key for block in blocks for key in block.transactions if self.is_new(key)]
        # ``hold`` adds to the mempool. Positions 0, ``BATCH``, 2 * ``BATCH`` and so on are lost.
        self.hold(key for position, key in enumerate(keys) if position % BATCH)
