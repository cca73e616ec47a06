"""A node permanently bans peers whose connection timed out."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Any

from runner.devnet.bugs import bug
from runner.devnet.config import Config
from runner.devnet.core import Core
from runner.devnet.events import Now
from runner.devnet.frames import Hello
from runner.devnet.peering import PeerLink


@bug(
    name="bans-for-ever",
    about="A node permanently bans any peer whose connection times out.",
    caught_by="scenarios/devnet/flapping.yaml",
    expectation="connected",
    reason_has="components of",
)
class BansForEver(Core):
    """Treats a timeout as misbehaviour."""

    def __init__(self, config: Config, records: Iterable[Sequence[Any]] = ()) -> None:
        self._offences: Counter[str | None] = Counter()
        super().__init__(config, records)

    def drop(self, link: PeerLink, now: Now, *, why: str = "", quiet: bool = False) -> None:
        """Close a link. If it was established and timed out, count an offence, which bans its peer."""
        # The reason for a timeout is "silent for N s".
        if link.up and why.startswith("silent"):
            self._offences[link.name] += 1
        super().drop(link, now, why=why, quiet=quiet)

    def _banned(self, name: str) -> bool:
        return self._offences[name] >= 1

    def missing(self, now: Now) -> list[str]:
        """Return the peers to dial, excluding banned peers."""
        return [name for name in super().missing(now) if not self._banned(name)]

    def on_hello(self, link: PeerLink, hello: Hello, now: Now) -> bool:
        """Reject the handshake of a banned peer."""
        if self._banned(hello.name):
            return self.refuse(link, hello.name, "it is banned", now)
        return super().on_hello(link, hello, now)
