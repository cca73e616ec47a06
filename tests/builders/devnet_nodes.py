"""Configuration of devnet nodes that are started outside Seatrial."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

PEERS, STATUS = 7000, 7001


def config_of(
    name: str, addresses: Mapping[str, str], *, genesis: float, layer_s: float, data: str
) -> dict[str, Any]:
    """The configuration of a node among all those of ``addresses``."""
    return {
        "name": name,
        "index": list(addresses).index(name) + 1,
        "address": addresses[name],
        "port": PEERS,
        "status_port": STATUS,
        "peers": {n: a for n, a in addresses.items() if n != name},
        "nodes": {n: {"address": a, "stake": 1.0} for n, a in addresses.items()},
        "genesis": genesis,
        "layer": layer_s,
        "bugs": [],
        "bugs_path": None,
        "data": data,
    }
