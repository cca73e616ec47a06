"""The quorum threshold is one third of the stake instead of two thirds."""

from runner.devnet.bugs import bug
from runner.devnet.core import Core


@bug(
    name="finalizes-without-quorum",
    about="One third of the stake counts as a quorum, so both sides of a partition finalize blocks.",
    caught_by="scenarios/devnet/halves.yaml",
    expectation="no_conflict",
    reason_has="conflict in finalized",
)
class FinalizesWithoutQuorum(Core):
    """Confuses the fault tolerance (1/3) with the quorum (2/3)."""

    def has_quorum(self, bits: int) -> bool:
        """Return whether the nodes in the bitmap ``bits`` hold over one third of the stake, not two thirds.

        Until the first block is finalized, the correct rule applies.
        """
        if not self.ledger.finalized.height:
            return super().has_quorum(bits)
        return 3 * self.config.weight(bits) > self.config.total
