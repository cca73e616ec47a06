"""The base of faults on links between two node sets: ``from`` and ``to``, or ``between``.

This module selects the nodes and links. Each fault defines its own effect on them.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import ClassVar

from pydantic import Field

from faults.fault import ChoiceError, Chosen, Fault, Hit, Pool, Unit
from faults.fields import SetField
from faults.participants import Links as Links
from faults.participants import Participants
from faults.select import describe, select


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
        """Select both sets. The targets are their union."""
        names, first, second = self._sets()
        one, two = (select(s, pool, avoid_busy=s.pick is not None) for s in (first, second))
        if one == two and len(one) == 1:
            raise ChoiceError(
                f"{describe(first)} and {describe(second)} are one node, which has no link to itself"
            )
        hit = {*one, *two}
        return Chosen(tuple(n for n in pool.names if n in hit), {names[0]: one, names[1]: two})

    def _sets(self) -> tuple[tuple[str, str], SetField, SetField]:
        if self.between is not None:
            return ("a", "b"), *self.between
        assert self.from_ is not None
        assert self.to is not None
        return ("from", "to"), self.from_, self.to

    def units(self, chosen: Chosen) -> Sequence[Unit]:
        """Return the links as (from, to). With ``between``, each pair appears once."""
        one, two = chosen.sides.values()
        links: dict[Unit, None] = {}
        key = chosen.participants.key if chosen.participants.spares_internal_links(one, two) else str
        for a in one:
            for b in two:
                if key(a) != key(b) and not (self.between is not None and (b, a) in links):
                    links[(a, b)] = None
        return tuple(links)

    def links(self, hit: Hit) -> list[Links]:
        """Return the currently faulted links as non-overlapping entries."""
        one, two = (frozenset(side) for side in hit.chosen.sides.values())
        if hit.units is None:
            return links_between(one, two, hit.chosen.participants, both_ways=self.between is not None)
        by_source: dict[str, set[str]] = {}
        for a, b in (u for u in hit.units if isinstance(u, tuple)):
            by_source.setdefault(a, set()).add(b)
            if self.between is not None:
                by_source.setdefault(b, set()).add(a)
        return [(frozenset({a}), frozenset(by_source[a])) for a in sorted(by_source)]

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
    """Return the links between two sets. Those inside a participant are included only if the sets ask."""
    a, b = frozenset(one), frozenset(two)
    links = bidirectional_links(a, b) if both_ways else [(a, b)]
    if not participants.spares_internal_links(a, b):
        return links
    return [external for pair in links for external in participants.external_links(*pair)]


def bidirectional_links(one: Iterable[str], two: Iterable[str]) -> list[Links]:
    """Return the links between two sets in both directions, without duplicates if the sets overlap."""
    a, b = frozenset(one), frozenset(two)
    pairs = [(a, b), (b - a, a), (a & b, a - b)]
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
