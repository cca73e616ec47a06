"""Resolution of the impairments of single ports to port numbers. No I/O."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import reduce
from itertools import product

from faults.agent.conditions.links.impairments import Impairment, Links, PortMatch, PortRules
from faults.agent.protocol.ports import Ports, numbers


def resolve_ports(links: Links, ports_of: Callable[[str], Ports]) -> Links:
    """Return the links with a row of their own for each impaired port, after the row for all other traffic.

    Blocks are split until their nodes declare the same ports. Raises ValueError for an undeclared port.
    """
    if not links.port_rules:
        return links
    blocks: list[Sequence[str]] = []
    parts_of: list[range] = []
    for block in links.blocks:
        alike: dict[frozenset[tuple[str, int]], list[str]] = {}
        for name in block:
            alike.setdefault(frozenset(ports_of(name).items()), []).append(name)
        parts_of.append(range(len(blocks), len(blocks) + len(alike)))
        blocks += alike.values()
    shaped: list[tuple[int, int, Impairment]] = []
    matches: dict[int, PortMatch] = {}
    for from_block, to_block, common in links.shaped:
        rules = links.port_rules.get((from_block, to_block), ())
        for i, j in product(parts_of[from_block], parts_of[to_block]):
            if any(common):
                shaped.append((i, j, common))
            for side, block_index in (("from", i), ("to", j)):
                for port, impairment in _by_number(common, rules, ports_of(blocks[block_index][0])).items():
                    matches[len(shaped)] = PortMatch(side, port)
                    shaped.append((i, j, impairment))
    if not matches:
        raise ValueError("none of the nodes has the ports whose traffic is to be shaped")
    return Links(blocks, shaped, matches=matches)


def _by_number(common: Impairment, rules: PortRules, declared: Ports) -> dict[int, Impairment]:
    added: dict[int, list[Impairment]] = {}
    for ports, impairment in rules:
        for number in sorted(numbers(declared, ports)):
            added.setdefault(number, []).append(impairment)
    return {number: reduce(Impairment.plus, impairments, common) for number, impairments in added.items()}
