"""A node hangs when a peer reconnects after a network partition."""

from typing import Any

from runner.devnet.bugs import bug
from runner.devnet.core import Core
from runner.devnet.events import Action, Event, Now, Unanswered
from runner.devnet.peering import PeerLink


@bug(
    name="hangs-after-heal",
    about="A node that lost a third of its peers hangs permanently when one of them reconnects.",
    caught_by="scenarios/devnet/halves.yaml",
    expectation="up",
    reason_has="does not respond",
)
class HangsAfterHeal(Core):
    """Simulates a deadlock in the reconnect path."""

    _peak_peers = 0
    _fewest_since_peak = 0
    _hung = False

    def on_up(self, link: PeerLink, now: Now) -> None:
        """Hang if a peer connects after a third of the peers were lost.

        ``ups`` returns the links that are currently established.
        """
        super().on_up(link, now)
        peers = len(self.ups())
        if peers > self._peak_peers:
            self._peak_peers = self._fewest_since_peak = peers
        # A third was lost if at most two thirds of the peak remained.
        if self._peak_peers >= 3 and self._fewest_since_peak * 3 <= self._peak_peers * 2:
            self._hung = True

    def handle(self, now: Now, event: Event) -> list[Action]:
        """Process an event, unless the node has hung."""
        actions = [] if self._hung else super().handle(now, event)
        # Track the lowest number of established links (``ups``) since the peak.
        self._fewest_since_peak = min(self._fewest_since_peak, len(self.ups()))
        return actions

    def facts(self, now: Now) -> dict[str, Any]:
        """Return the status. Raises ``Unanswered`` once the node has hung."""
        if self._hung:
            raise Unanswered
        return super().facts(now)
