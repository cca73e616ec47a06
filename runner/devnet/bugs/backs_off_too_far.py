"""The reconnect backoff grows far too quickly."""

from runner.devnet.bugs import bug
from runner.devnet.core import Core


@bug(
    name="backs-off-too-far",
    about="The reconnect backoff is 30 s after one failed attempt, 2 min after the next, and so on.",
    caught_by="scenarios/devnet/halves.yaml",
    expectation="connected",
    reason_has="components of",
)
class BacksOffTooFar(Core):
    """Takes minutes to reconnect after a network partition."""

    def backoff(self, name: str) -> float:
        """Return the next redial delay: 0.5 s, 30 s, 2 min, 8 min and so on."""
        failures = self.failures.get(name, 0)
        self.failures[name] = failures + 1
        # The delay quadruples with each failure, up to the sixth.
        return 0.5 if failures == 0 else 7.5 * float(4 ** min(failures, 6))
