"""The full and port-specific partitions that the desired state requests. No I/O.

Each section of the state has ``blocks``, which are lists of node names, and ``cut``:

- In ``cuts``, ``[i, j]`` drops the packets from block i to block j.
- In ``port_cuts``, ``[i, j, ports]`` drops those whose destination is a listed port of the receiver, or whose
  source is a listed port of the sender, also on established connections. A port is a number or a declared
  name.
- In ``rejects``, ``[i, j, {"ports": ports}]`` makes a cut answer with a TCP RST or an ICMP error. An empty
  list stands for all ports.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple, Protocol

from faults.agent.protocol.ports import Port, Ports, read_port_references

PARTS = ("cuts", "port_cuts", "rejects")
"""The STATE keys that describe partitions."""
Blocks = Sequence[Sequence[str]]


class DesiredPartitions(NamedTuple):
    """Blocks of nodes and the directed cuts between them.

    ``cut`` holds (from, to) indices into ``blocks``; ``port_cut`` holds (from, to, ports) for
    ``port_blocks``.
    """

    blocks: Blocks = ()
    cut: Sequence[Sequence[int]] = ()
    port_blocks: Blocks = ()
    port_cut: Sequence[tuple[int, int, tuple[Port, ...]]] = ()
    rejected: DesiredPartitions | None = None
    """The part of the cuts that answers packets instead of only dropping them."""

    def reversed(self) -> DesiredPartitions:
        """Return the cuts in the opposite direction, which replies take."""
        return self._replace(
            cut=[(j, i) for i, j in self.cut], port_cut=[(j, i, ports) for i, j, ports in self.port_cut]
        )

    def __bool__(self) -> bool:
        """Return whether any link is cut."""
        return bool(self.cut or self.port_cut)

    def names(self) -> Iterator[str]:
        """Yield the node names of all blocks."""
        for blocks in (self.blocks, self.port_blocks):
            for block in blocks:
                yield from block


class HasPorts(Protocol):
    """A node location that has declared ports."""

    @property
    def ports(self) -> Ports:
        """The port numbers by name."""


def read(state: Mapping[str, Any]) -> DesiredPartitions:
    """Parse the full (``cuts``) and port-specific partitions of the desired state. Raises ValueError.

    Each has ``blocks``, which are groups of node names, and ``cut``, whose entries start with the indices of
    a sending and a receiving block.
    """
    cuts, port_cuts, rejects = (state.get(part) or {} for part in PARTS)
    port_cut = [
        (int(from_block), int(to_block), read_port_references(ports))
        for from_block, to_block, ports in port_cuts.get("cut") or ()
    ]
    desired = DesiredPartitions(
        blocks=cuts.get("blocks") or (),
        cut=cuts.get("cut") or (),
        port_blocks=port_cuts.get("blocks") or (),
        port_cut=port_cut,
        rejected=_read_rejected(rejects["blocks"], rejects["cut"]) if rejects else None,
    )
    _require_known_blocks(desired.blocks, desired.cut)
    _require_known_blocks(desired.port_blocks, port_cut)
    return desired


def _read_rejected(blocks: Blocks, rows: Sequence[Sequence[Any]]) -> DesiredPartitions:
    _require_known_blocks(blocks, rows)
    return DesiredPartitions(
        blocks=blocks,
        cut=[(i, j) for i, j, how in rows if not how["ports"]],
        port_blocks=blocks,
        port_cut=[(i, j, read_port_references(how["ports"])) for i, j, how in rows if how["ports"]],
    )


def _require_known_blocks(blocks: Sequence[object], cut: Sequence[Sequence[Any]]) -> None:
    """Raise ValueError unless each entry of ``cut`` starts with two indices of ``blocks``."""
    if any(not 0 <= index < len(blocks) for entry in cut for index in entry[:2]):
        raise ValueError("a partition refers to a node group that is not in 'blocks'")


def refuse_unknown(wanted: DesiredPartitions, places: Mapping[str, HasPorts]) -> None:
    """Raise ValueError if a cut names a port, such as ``p2p``, that none of its nodes declares.

    ``places`` has the nodes by name. A port that is given as a number needs no declaration.
    """
    node_groups = wanted.port_blocks
    for sender_index, receiver_index, cut_ports in wanted.port_cut:
        names = [*node_groups[sender_index], *node_groups[receiver_index]]
        for port in cut_ports:
            if isinstance(port, str) and not any(port in places[name].ports for name in names):
                raise ValueError(f"none of {', '.join(names[:5])} has a port {port!r}")
