"""Converts a network's baseline link conditions (``links``) to model rules.

Items that apply to the same link are additive, and faults add to the baseline.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from faults.fault import ChoiceError, NodeInfo, Pool
from faults.link_selection import links_between
from faults.model import LinkCondition, LinkRule
from faults.select import select
from runner.networks.description import Links
from runner.networks.regions import RegionSet, region_sets


class LinksError(ValueError):
    """An item of ``links`` does not match the nodes; ``index`` is its position in the list."""

    def __init__(self, index: int, text: str) -> None:
        super().__init__(text)
        self.index = index


def baseline_rules(links: Sequence[Links], nodes: Sequence[NodeInfo]) -> tuple[LinkRule, ...]:
    """Convert the network's ``links`` setting to the link rules that apply even without faults.

    Raises LinksError if a selector matches no node or a node's zone is not in the region set.
    """
    rules: list[LinkRule] = []
    for index, item in enumerate(links):
        try:
            rules += _rules_for_item(item, nodes)
        except ChoiceError as error:
            raise LinksError(index, str(error)) from None
    return tuple(rules)


def _rules_for_item(item: Links, nodes: Sequence[NodeInfo]) -> list[LinkRule]:
    """Return the rules for one item of ``links``: a region set, or a condition between two selections."""
    if item.use is not None:  # the name of a region set
        return _rules_for_regions(region_sets()[item.use], nodes)
    assert item.between is not None
    pool = Pool(tuple(nodes), Random(0))  # a fixed seed, so that a selector always picks the same nodes
    first_side, second_side = (select(side, pool) for side in item.between)
    condition = item.condition()
    links = links_between(first_side, second_side, pool.participants, both_ways=True)
    return [LinkRule(sources, targets, condition) for sources, targets in links if condition]


def _rules_for_regions(regions: RegionSet, nodes: Sequence[NodeInfo]) -> list[LinkRule]:
    """Return a delay rule for each ordered pair of zones. Raises ChoiceError if a zone is not a region."""
    zones: dict[str, list[str]] = {}
    for node in nodes:
        zones.setdefault(node.zone, []).append(node.name)
    for zone, members in zones.items():
        if zone not in regions.places:  # ``places`` is keyed by region name
            listing = ", ".join(members[:3]) + (f" and {len(members) - 3} more" if len(members) > 3 else "")
            problem = (
                f"zone '{zone}' ({listing}) is not a region"
                if zone
                else f"{listing}: no zone is set; expected a region"
            )
            raise ChoiceError(f"{problem} of '{regions.name}', which has {', '.join(regions.places)}")
    members_of = {zone: frozenset(members) for zone, members in zones.items()}
    return [
        LinkRule(
            members_of[source], members_of[target], LinkCondition(delay_s=regions.one_way_s(source, target))
        )
        for source in zones
        for target in zones
        if source != target
    ]
