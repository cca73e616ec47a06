"""A node crashes when its wall clock jumps."""

from runner.devnet.bugs import bug
from runner.devnet.core import Core
from runner.devnet.events import Now


@bug(
    name="crashes-on-clock-jump",
    about="A node whose clock jumps by more than ten seconds fails an assertion and crashes.",
    caught_by="scenarios/devnet/clock-far.yaml",
    expectation="no_crash",
    reason_has="exited unexpectedly",
)
class CrashesOnClockJump(Core):
    """Assumes that the wall clock is monotonic."""

    _last: Now | None = None

    def decide(self, now: Now) -> None:
        """Assert that the wall clock has kept pace with the monotonic clock."""
        if self._last is not None:
            slip = (now.wall - self._last.wall) - (now.mono - self._last.mono)
            assert abs(slip) < 10.0, f"the wall clock jumped by {slip:.1f} s"
        self._last = now
        super().decide(now)
