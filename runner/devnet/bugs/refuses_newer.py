"""A node rejects peers that run a newer version."""

import re

from runner.devnet.bugs import bug
from runner.devnet.core import Core
from runner.devnet.events import Now
from runner.devnet.frames import Hello
from runner.devnet.peering import PeerLink


def version_key(version: str) -> list[int]:
    """Return a version's sort key, so that v0_38 precedes v1_0 and v9 precedes v10."""
    return [int(number) for number in re.findall(r"\d+", version)]


@bug(
    name="refuses-newer",
    about="A node rejects peers with a newer version, so a rolling upgrade splits the network.",
    caught_by="scenarios/devnet/upgrade.yaml",
    expectation="available",
    reason_has="did not pass its highest value",
)
class RefusesNewer(Core):
    """Lacks forward compatibility."""

    def on_hello(self, link: PeerLink, hello: Hello, now: Now) -> bool:
        """Reject the handshake of a peer with a newer version."""
        if version_key(hello.version) > version_key(self.config.version):
            return self.refuse(link, hello.name, f"unsupported version {hello.version}", now)
        return super().on_hello(link, hello, now)
