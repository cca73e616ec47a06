"""A paused node stops taking part in consensus, even after it resumes."""

from runner.devnet.bugs import bug
from runner.devnet.core import Core
from runner.devnet.events import Now

GAP_S = 3.0


@bug(
    name="stalls-when-paused",
    about="A node that was paused for three seconds never proposes or votes again.",
    caught_by="scenarios/devnet/pause.yaml",
    expectation="progress",
    reason_has="finalized did not rise",
)
class StallsWhenPaused(Core):
    """Simulates timers that expire during a pause and are never rearmed."""

    _last_tick = 0.0
    _stalled = False

    def tend(self, now: Now) -> None:
        """Maintain the peer connections, and stall if over ``GAP_S`` seconds passed since the last tick."""
        self._stalled = self._stalled or (self._last_tick > 0 and now.mono - self._last_tick > GAP_S)
        self._last_tick = now.mono
        super().tend(now)

    def decide(self, now: Now) -> None:
        """Propose and vote, unless the node has stalled."""
        if not self._stalled:
            super().decide(now)
