"""Parsing of the desired state's link impairments, and their packet classification per namespace. No I/O.

A table that sees all nodes' packets classifies them in two steps, as for partitions: source to group, then
(group, destination) to class. 1,000 nodes in five zones thus need a few thousand elements instead of a
million. In a node's own namespace, (source, destination) maps directly to a class.
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

BACKLOG_S = 0.25
"""Maximum queueing delay on a rate-limited link. Excess packets are dropped, as in a router."""
_LEAST_BACKLOG = 16_000
"""Minimum queue capacity in bytes."""


class Impairment(NamedTuple):
    """The impairments of a link: the fields of the model's LinkCondition, 0 if unset."""

    delay_s: float = 0.0
    jitter_s: float = 0.0
    loss: float = 0.0
    duplicate: float = 0.0
    reorder: float = 0.0
    corrupt: float = 0.0
    rate_bit_s: float = 0.0

    @property
    def per_packet(self) -> bool:
        """Whether decisions are made per packet, so that GSO packets must be segmented first."""
        return bool(self.loss or self.duplicate or self.reorder or self.corrupt)

    @property
    def backlog_bytes(self) -> int:
        """The queue capacity of the rate limiter."""
        return max(_LEAST_BACKLOG, int(self.rate_bit_s * BACKLOG_S / 8))

    @property
    def longest_s(self) -> float:
        """The maximum time for which a packet can be held."""
        waits = self.backlog_bytes * 8 / self.rate_bit_s if self.rate_bit_s else 0.0
        return self.delay_s + self.jitter_s + waits


class Links(NamedTuple):
    """The desired link impairments: groups of nodes, and (group, group, condition) triples."""

    blocks: Sequence[Sequence[str]]
    shaped: Sequence[tuple[int, int, Impairment]]

    @property
    def receivers(self) -> list[str]:
        """The destination nodes of shaped links, without duplicates."""
        return list(dict.fromkeys(name for _, j, _ in self.shaped for name in self.blocks[j]))

    @property
    def names(self) -> list[str]:
        """The nodes at either end of a shaped link, each once."""
        used = {i for one in self.shaped for i in one[:2]}
        return list(dict.fromkeys(name for i in sorted(used) for name in self.blocks[i]))


def read_links(raw: Mapping[str, Any] | None) -> Links:
    """Parse ``links`` of the desired state. Raises ValueError if it is invalid."""
    if not raw:
        return Links((), ())
    blocks = [list(map(str, b)) for b in raw.get("blocks") or ()]
    shaped = []
    for i, j, parts in raw.get("shaped") or ():
        if not (0 <= i < len(blocks) and 0 <= j < len(blocks)):
            raise ValueError("a link condition refers to a node group that is not in 'blocks'")
        shaped.append((int(i), int(j), _condition(parts)))
    return Links(blocks, [one for one in shaped if any(one[2])])


def _condition(parts: Mapping[str, Any]) -> Impairment:
    unknown = set(parts) - set(Impairment._fields)
    if unknown:
        raise ValueError(f"unknown link impairment: {', '.join(sorted(unknown))}")
    read = Impairment(**{name: float(value or 0.0) for name, value in parts.items()})
    for name, value in read._asdict().items():
        maximum = 1.0 if name in ("loss", "duplicate", "reorder", "corrupt") else 1e15
        if not 0 <= value <= maximum:
            raise ValueError(f"{value:g} is not a valid {name} for a link")
    return read


Key = tuple[Impairment, str]
"""A traffic class's identity: its impairment and the node it is reserved for (empty if shared)."""


class Layout(NamedTuple):
    """The packet classification maps of one namespace, with packed addresses.

    ``groups`` maps source address → group, and ``classes`` maps (group, destination address) → class. Without
    groups, ``classes`` maps (source address, destination address) → class.
    """

    groups: dict[bytes, int]
    classes: dict[tuple[int | bytes, bytes], int]


Addresses = Callable[[str], Collection[bytes]]
Number = Callable[[Key], int]


def lay_out_all(links: Links, addresses: Addresses, number: Number, *, by_source: bool) -> Layout:
    """Compute the packet classification maps for the namespace that routes between all local nodes.

    ``number`` returns a key's class number. With ``by_source``, each source of a rate-limited link gets its
    own class, so that links do not share bandwidth.
    """
    groups: dict[bytes, int] = {}
    classes: dict[tuple[int | bytes, bytes], int] = {}
    apart = {i for i, _, c in links.shaped if by_source and c.rate_bit_s}
    numbers: dict[tuple[int, str], int] = {}
    for i, j, condition in links.shaped:
        owners = links.blocks[i] if i in apart else [""]
        for owner in owners:
            group = numbers.setdefault((i, owner), len(numbers))
            for name in [owner] if owner else links.blocks[i]:
                groups.update(dict.fromkeys(addresses(name), group))
            chosen = number((condition, owner if condition.rate_bit_s else ""))
            for target in links.blocks[j]:
                classes.update({(group, address): chosen for address in addresses(target)})
    return Layout(groups, classes)


def lay_out_of(
    links: Links, addresses: Addresses, number: Number, own: Collection[str], *, sending: bool
) -> Layout:
    """Compute the classification maps for packets that the nodes ``own`` send (if ``sending``) or receive.

    When sending, each destination of a rate-limited link gets its own class.
    """
    classes: dict[tuple[int | bytes, bytes], int] = {}
    for i, j, condition in links.shaped:
        sources, targets = links.blocks[i], links.blocks[j]
        for source in [n for n in sources if n in own] if sending else sources:
            for target in targets if sending else [n for n in targets if n in own]:
                if source == target:
                    continue
                chosen = number((condition, target if sending and condition.rate_bit_s else ""))
                for a in addresses(source):
                    classes.update({(a, b): chosen for b in addresses(target) if len(a) == len(b)})
    return Layout({}, classes)


def pack(addresses: Iterable[str]) -> list[bytes]:
    """Pack IP addresses into 4 or 16 bytes each. Raises OSError for an invalid address."""
    return [
        socket.inet_pton(socket.AF_INET6 if ":" in one else socket.AF_INET, one.partition("%")[0])
        for one in addresses
    ]


def reject_indistinguishable(namespaces: Mapping[str, int], addresses: Mapping[str, Iterable[str]]) -> None:
    """Raise ValueError if two nodes share a network namespace or an address.

    Both mappings are keyed by node name. A namespace is given by its inode, or 0 if the node has none now.
    """
    first: dict[int | str, str] = {}
    for name, inode in namespaces.items():
        if inode and first.setdefault(inode, name) != name:
            raise ValueError(
                f"{first[inode]} and {name} share a network namespace, so the traffic between them cannot be"
                " shaped"
            )
        for address in addresses[name]:
            if first.setdefault(address, name) != name:
                both = f"{first[address]} and {name}"
                raise ValueError(f"{both} share the address {address}: their traffic cannot be distinguished")


def reject_mixed_duplication(links: Links, *, by_source: bool) -> None:
    """Raise ValueError if a duplicating netem would share an interface with another netem.

    Some kernels forbid that. The interface is the receiver's with ``by_source``, otherwise the sender's.
    """
    at: dict[int, list[tuple[Impairment, int]]] = {}
    for i, j, condition in links.shaped:
        here, others = (j, i) if by_source else (i, j)
        classes = len(links.blocks[others]) if condition.rate_bit_s else 1
        if any(condition[:6]):
            at.setdefault(here, []).append((condition, classes))
    for block, classes_ in at.items():
        if any(c.duplicate for c, _ in classes_) and (len(classes_) > 1 or classes_[0][1] > 1):
            raise ValueError(
                "this kernel's netem cannot combine packet duplication with other link faults on one "
                f"interface: {', '.join(links.blocks[block])}"
            )
