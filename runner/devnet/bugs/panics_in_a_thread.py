"""A background thread dies, and its process lives on."""

from runner.devnet.bugs import bug
from runner.devnet.core import Core
from runner.devnet.events import Log, Now


@bug(
    name="panics-in-a-thread",
    about="A background thread panics when a node has lost half of its peers. The process lives on.",
    caught_by="scenarios/devnet/halves.yaml",
    expectation="no_crash",
    reason_has="panicked at",
)
class PanicsInAThread(Core):
    """Reports the panic as a Rust program would."""

    _peak_peers = 0
    _has_panicked = False

    def tend(self, now: Now) -> None:
        """Panic once."""
        super().tend(now)
        self._peak_peers = max(self._peak_peers, len(self.ups()))
        if self._peak_peers >= max(3, 2 * len(self.ups())) and not self._has_panicked:
            self._has_panicked = True
            self.out.append(Log("thread 'scorer' panicked at peers.rs:7:5: index out of bounds"))
