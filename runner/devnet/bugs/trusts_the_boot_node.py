"""Peer discovery is broken, so nodes connect only to the boot node."""

from runner.devnet.bugs import bug
from runner.devnet.core import Core


@bug(
    name="trusts-the-boot-node",
    about="Nodes ignore addresses from peer discovery, so the boot node is a single point of failure.",
    caught_by="scenarios/devnet/boot-loss.yaml",
    expectation="available",
    reason_has="did not pass its highest value",
)
class TrustsTheBootNode(Core):
    """Forms a star topology around the boot node."""

    def learn(self, peers: dict[str, str], *, first_hand: bool = False, store: bool = True) -> None:
        """Ignore gossiped peer addresses, so that the node dials only the peers it was configured with.

        The boot node itself still learns all addresses.
        """
        are_configured_peers = peers == dict(self.config.peers)
        is_boot_node = not self.config.peers  # only the boot node has no configured peers
        if are_configured_peers or is_boot_node:
            super().learn(peers, first_hand=first_hand, store=store)
