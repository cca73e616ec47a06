"""A node's start-up configuration: its identity, the validator set and the layer (slot) timing.

The node order, and so each node's bit in vote bitmaps, depends only on the names, so all nodes agree on it.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any


class BadConfig(ValueError):
    """The configuration cannot be used; the message says which field and why."""


@dataclass(frozen=True)
class Config:
    """A node's settings. Durations are in seconds, ``genesis`` is Unix time, stakes are 0 or more.

    ``version`` is a label that is reported to peers and in the status; all versions are compatible. ``peers``
    holds the bootstrap addresses; others are learned by gossip. ``stakes`` lists every node of the network.
    """

    name: str
    address: str
    peers: Mapping[str, str]
    stakes: Mapping[str, float]
    genesis: float
    layer_s: float
    data: str
    port: int = 7000
    status_host: str = "0.0.0.0"
    status_port: int = 7001
    bugs: tuple[str, ...] = ()
    bugs_path: str | None = None
    version: str = "v1"
    tolerance_s: float = 0.5
    max_peers: int = 8

    @cached_property
    def names(self) -> tuple[str, ...]:
        """All nodes in the network's order: v2 before v10."""
        return tuple(sorted(self.stakes, key=lambda name: (len(name), name)))

    @cached_property
    def number(self) -> int:
        """This node's index in ``names``."""
        return self.names.index(self.name)

    @cached_property
    def total(self) -> float:
        """The total stake of all nodes."""
        return sum(self.stakes.values())

    def weight(self, bits: int) -> float:
        """Return the combined stake of the nodes in a bitmap."""
        if self._uniform_stake is not None:
            return bits.bit_count() * self._uniform_stake
        return sum(self.stakes[name] for position, name in enumerate(self.names) if bits >> position & 1)

    @cached_property
    def _uniform_stake(self) -> float | None:
        """The stake per node if all are equal, so that ``weight`` can count bits; otherwise None."""
        stakes = set(self.stakes.values())
        return stakes.pop() if len(stakes) == 1 else None

    def layer_at(self, wall: float) -> int:
        """Return the layer at a wall-clock time. Layer 0 holds the genesis block."""
        return math.floor((wall - self.genesis) / self.layer_s)

    def start_of(self, layer: int) -> float:
        """Return the wall-clock time at which a layer begins."""
        return self.genesis + layer * self.layer_s


def read(settings: Mapping[str, Any]) -> Config:
    """Parse a configuration from the spawner's socket or a file. Raises ``BadConfig``."""
    try:
        name, address = str(settings["name"]), str(settings["address"])
        peers = {str(key): str(value) for key, value in dict(settings.get("peers") or {}).items()}
        nodes = settings.get("nodes") or {key: {} for key in [name, *peers]}
        stakes = {str(key): float(value.get("stake", 1)) for key, value in nodes.items()}
        config = Config(
            name=name,
            address=address,
            peers={key: value for key, value in peers.items() if key != name},
            stakes=stakes,
            genesis=float(settings["genesis"]),
            layer_s=float(settings.get("layer", 1.0)),
            data=str(settings["data"]),
            port=int(settings.get("port", 7000)),
            status_host=str(settings.get("status_host", "0.0.0.0")),
            status_port=int(settings.get("status_port", 7001)),
            bugs=tuple(str(bug) for bug in settings.get("bugs") or ()),
            bugs_path=str(settings["bugs_path"]) if settings.get("bugs_path") else None,
            version=str(settings.get("version") or "v1"),
            tolerance_s=float(settings.get("tolerance", 0.5)),
            max_peers=int(settings.get("max_peers", 8)),
        )
    except KeyError as missing:
        raise BadConfig(f"the node's configuration lacks the key {missing}") from None
    except (TypeError, ValueError, AttributeError) as error:
        raise BadConfig(f"the node's configuration cannot be read: {error}") from None
    if name not in stakes:
        raise BadConfig(f"{name} is not among the nodes of the network")
    if not 0.05 <= config.layer_s < math.inf or not math.isfinite(config.genesis):
        raise BadConfig("'layer' must be at least 0.05 seconds, and 'genesis' must be a Unix timestamp")
    if len(config.version) > 64 or not config.version.isprintable():
        raise BadConfig("'version' must have at most 64 printable characters")
    if not all(0 <= stake < math.inf for stake in stakes.values()) or not any(stakes.values()):
        raise BadConfig("every stake must be a finite number, 0 or more, and one must be positive")
    return config
