"""A node never reconnects to a lost peer."""

from collections.abc import Iterable, Sequence
from typing import Any

from runner.devnet.bugs import bug
from runner.devnet.config import Config
from runner.devnet.core import Core
from runner.devnet.events import Now


@bug(
    name="forgets-peers",
    about="A node never reconnects to a peer after losing the connection.",
    caught_by="scenarios/devnet/halves.yaml",
    expectation="connected",
    reason_has="components of",
)
class ForgetsPeers(Core):
    """Dials only nodes that it has never been connected to."""

    def __init__(self, config: Config, records: Iterable[Sequence[Any]] = ()) -> None:
        self._former_peers: set[str | None] = set()
        super().__init__(config, records)

    def missing(self, now: Now) -> list[str]:
        """Return the peers to dial, excluding former peers."""
        # ``ups`` returns the links that are currently established.
        self._former_peers.update(link.name for link in self.ups())
        return [name for name in super().missing(now) if name not in self._former_peers]
