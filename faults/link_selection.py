"""The base of faults on links between two node sets: ``from`` and ``to``, or ``between``.

This module selects the nodes and links. Each fault defines its own effect on them.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import ClassVar

from pydantic import Field

from faults.fault import ChoiceError, Chosen, Fault, Hit, Pool, Unit
from faults.fields import SetField
from faults.participants import Links, Participants
from faults.select import describe, select

_MAX_DRAWS = 40


class LinkSetFault(Fault):
    """Base of faults on the links from one set of nodes to another, or between two in both directions.

    Each set is a name, a list or a mapping of target fields. Sides: ``from`` and ``to``, or ``a`` and ``b``.
    Links inside a participant are affected only if the two sets have no layer in common.
    """

    undated: ClassVar[bool] = True
    from_: SetField | None = Field(default=None, alias="from")
    """Nodes at the sending end of the links. Requires ``to``."""
    to: SetField | None = None
    """Nodes at the receiving end of the links. Requires ``from``."""
    between: tuple[SetField, SetField] | None = None
    """Two sets of nodes whose links are affected in both directions. Replaces ``from`` and ``to``."""

    def choose(self, pool: Pool) -> Chosen:
        """Select the node sets at the two ends of the links, as the sides. The targets are their union."""
        (first_name, second_name), first, second = self._sets()
        # Only a side that is chosen with ``pick`` avoids the targets of overlapping steps (busy nodes).
        for _ in range(_MAX_DRAWS if first.pick or second.pick else 1):
            first_nodes, second_nodes = (
                select(selector, pool, avoid_busy=selector.pick is not None) for selector in (first, second)
            )
            if first_nodes != second_nodes or len(first_nodes) > 1:
                break
        else:
            raise ChoiceError(
                f"{describe(first)} and {describe(second)} are one node, which has no link to itself"
            )
        selected = {*first_nodes, *second_nodes}
        return Chosen(
            tuple(n for n in pool.names if n in selected),
            {first_name: first_nodes, second_name: second_nodes},
        )

    def _sets(self) -> tuple[tuple[str, str], SetField, SetField]:
        """Return the names of the two sides, followed by their two node selectors."""
        if self.between is not None:
            return ("a", "b"), *self.between
        assert self.from_ is not None
        assert self.to is not None
        return ("from", "to"), self.from_, self.to

    def units(self, chosen: Chosen) -> Sequence[Unit]:
        """List the individual links that the fault affects, as (from, to).

        With ``between``, a link stands for both directions, so each pair of nodes appears once.
        """
        first_side, second_side = chosen.sides.values()
        participants = chosen.participants
        spares_internal_links = participants.spares_internal_links(first_side, second_side)

        def is_spared(source: str, target: str) -> bool:
            """Return whether a link leads from a node to itself, or stays inside a spared participant."""
            if spares_internal_links:
                return participants.key(source) == participants.key(target)
            return source == target

        links: dict[Unit, None] = {}  # an ordered set
        for source in first_side:
            for target in second_side:
                reverse_is_listed = self.between is not None and (target, source) in links
                if not is_spared(source, target) and not reverse_is_listed:
                    links[(source, target)] = None
        return tuple(links)

    def links(self, hit: Hit) -> list[Links]:
        """Return the currently faulted links as non-overlapping entries.

        Each entry is (sources, targets). ``hit.units`` has the active links, or is None if all are active.
        """
        first_side, second_side = (frozenset(side) for side in hit.chosen.sides.values())
        if hit.units is None:
            return links_between(
                first_side, second_side, hit.chosen.participants, both_ways=self.between is not None
            )
        by_source: dict[str, set[str]] = {}
        for source, target in (unit for unit in hit.units if isinstance(unit, tuple)):
            by_source.setdefault(source, set()).add(target)
            if self.between is not None:
                by_source.setdefault(target, set()).add(source)
        return [(frozenset({source}), frozenset(by_source[source])) for source in sorted(by_source)]

    def harmed(self, chosen: Chosen) -> tuple[str, ...]:
        """Return the nodes that count towards the blast radius: the smaller of the two node sets."""
        return min(chosen.sides.values(), key=chosen.participants.count)

    def selects_link_sets(self) -> bool:
        """Return whether ``between`` or ``from`` is set."""
        return self.between is not None or self.from_ is not None

    def side_names(self) -> frozenset[str]:
        """Return the names by which other steps refer to the fault's two node sets."""
        return frozenset({"a", "b"} if self.between is not None else {"from", "to"})


def links_between(
    one: Iterable[str], two: Iterable[str], participants: Participants, *, both_ways: bool
) -> list[Links]:
    """Return the links from the node set ``one`` to ``two``, and back if ``both_ways``.

    Links inside a participant are left out if ``Participants.spares_internal_links`` says so.
    """
    first, second = frozenset(one), frozenset(two)
    links = bidirectional_links(first, second) if both_ways else [(first, second)]
    if not participants.spares_internal_links(first, second):
        return links
    return [external for pair in links for external in participants.external_links(*pair)]


def bidirectional_links(one: Iterable[str], two: Iterable[str]) -> list[Links]:
    """Return the links between two node sets in both directions, as (sources, targets) entries.

    An entry stands for the links from each of its sources to each of its targets. No link is in two entries,
    even if the sets overlap.
    """
    first, second = frozenset(one), frozenset(two)
    overlap = first & second
    # The forward direction already has the links within the overlap, so the reverse direction omits them.
    forward = [(first, second)]
    reverse = [(second - overlap, first), (overlap, first - overlap)]
    pairs = forward + reverse
    return [(sources, targets) for sources, targets in pairs if sources and targets]


def check_sets(fault: LinkSetFault) -> None:
    """Raise ValueError unless the fault has either ``from`` and ``to``, or ``between``."""
    if fault.between is not None:
        if fault.from_ is not None or fault.to is not None:
            raise ValueError(
                "give 'from' and 'to' (one way) or 'between' (both directions), but do not combine them"
            )
    elif fault.from_ is None or fault.to is None:
        raise ValueError("give both 'from' and 'to' (one way), or 'between: [X, Y]' (both directions)")
