"""The survivors of a crash stop working, but not at once."""

from runner.devnet.bugs import bug
from runner.devnet.core import Core
from runner.devnet.events import Now

QUEUE_S = 4.0


@bug(
    name="halts-late",
    about="Four seconds after it has lost a peer, a node stops working until that peer is back.",
    caught_by="scenarios/devnet/kill-f.yaml",
    expectation="available",
    reason_has="did not pass its highest value",
)
class HaltsLate(Core):
    """Simulates a send queue that fills, and then blocks."""

    _peak_peers = 0
    _complete_at = 0.0

    def decide(self, now: Now) -> None:
        """Propose and vote, unless the queue is full."""
        if len(self.ups()) >= self._peak_peers:
            self._peak_peers, self._complete_at = len(self.ups()), now.mono
        if now.mono - self._complete_at < QUEUE_S:
            super().decide(now)
