"""A node never measures a rejected peer's clock offset again."""

from runner.devnet.bugs import bug
from runner.devnet.core import Core
from runner.devnet.events import Now
from runner.devnet.peering import PeerLink


@bug(
    name="keeps-skewed-clock",
    about="A peer that was rejected for clock skew stays rejected after its clock is corrected.",
    caught_by="scenarios/devnet/clock-far.yaml",
    expectation="agree",
    reason_has="behind the highest",
)
class KeepsSkewedClock(Core):
    """Caches clock rejections without expiry."""

    def on_pong(self, link: PeerLink, pong: tuple[float, float], now: Now) -> None:
        """Reject a previously rejected peer without measuring its clock."""
        if link.name in self.refused:
            self.refuse(link, link.name, "its clock was off", now)
        else:
            super().on_pong(link, pong, now)
