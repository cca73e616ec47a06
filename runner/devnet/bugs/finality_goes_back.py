"""After a restart a node reports an old finalized block for a while."""

from typing import Any

from runner.devnet.bugs import bug
from runner.devnet.core import Core
from runner.devnet.events import Action, Event, Now

LAG = 6
WHILE_S = 4.0


@bug(
    name="finality-goes-back",
    about="For a few seconds after a restart, a node reports a lower finalized height than before.",
    caught_by="scenarios/devnet/kill-f.yaml",
    expectation="never_back",
    reason_has="fell from",
)
class FinalityGoesBack(Core):
    """Trusts a stale pointer to the finalized block."""

    _started_at: float | None = None
    _restored_height = 0

    def handle(self, now: Now, event: Event) -> list[Action]:
        """Record the start time and the restored height on the first event."""
        if self._started_at is None:
            self._started_at, self._restored_height = now.mono, self.ledger.finalized.height
        return super().handle(now, event)

    def facts(self, now: Now) -> dict[str, Any]:
        """Report a stale finalized block for ``WHILE_S`` seconds after a restart."""
        facts = super().facts(now)
        if self._started_at is None:  # no event was handled yet, so the ledger is as it was restored
            restored = self.ledger.finalized.height
            has_just_started = True
        else:
            restored = self._restored_height
            has_just_started = now.mono - self._started_at < WHILE_S
        if restored > LAG and has_just_started:
            # Report the 16 finalized blocks that end ``LAG`` blocks below the restored height.
            stale_height = restored - LAG
            stale = self.ledger.final[max(0, stale_height - 15) : stale_height + 1]
            facts["recent"] = [[block.height, block.hash] for block in stale]
            facts["finalized"] = facts["recent"][-1]
        return facts
