"""The quorum calculation ignores disconnected nodes."""

from collections.abc import Iterable, Sequence
from typing import Any

from runner.devnet.bugs import bug
from runner.devnet.config import Config
from runner.devnet.core import Core
from runner.devnet.events import Now
from runner.devnet.peering import PeerLink


@bug(
    name="counts-only-the-present",
    about="The two-thirds quorum excludes disconnected nodes, so a partition causes split brain.",
    caught_by="scenarios/devnet/thirds.yaml",
    expectation="no_conflict",
    reason_has="conflict in finalized",
)
class CountsOnlyThePresent(Core):
    """Lets each side of a partition form its own quorum."""

    def __init__(self, config: Config, records: Iterable[Sequence[Any]] = ()) -> None:
        self._away: set[str] = set()
        super().__init__(config, records)

    def on_up(self, link: PeerLink, now: Now) -> None:
        """Count a reconnected peer's stake in the quorum calculation again."""
        super().on_up(link, now)
        self._away.discard(link.name or "")

    def on_closed(
        self, link: PeerLink, now: Now, *, why: str = "the connection ended", quiet: bool = False
    ) -> None:
        """Exclude a disconnected peer's stake from the quorum calculation."""
        super().on_closed(link, now, why=why, quiet=quiet)
        if link.up and link.name is not None:  # the link had completed its handshake
            self._away.add(link.name)

    def has_quorum(self, bits: int) -> bool:
        """Require over two thirds of the stake, excluding disconnected nodes."""
        present = self.config.total - sum(self.config.stakes[name] for name in self._away)
        return 3 * self.config.weight(bits) > 2 * present
