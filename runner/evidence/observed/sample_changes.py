"""The changes in one sample, grouped by value because most nodes report the same values."""

from __future__ import annotations

import marshal
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import chain
from operator import itemgetter
from typing import Any

from faults.bounds import is_point
from runner.evidence.finality.blocks.hashes import canonical
from runner.evidence.finality.blocks.points import Point, point_of

Change = tuple[str, Mapping[str, Any], Mapping[str, Sequence[Sequence[Any]]]]
"""A node, its changed facts (None: no longer reported) and its new points by fact, as journaled."""
_Identity = tuple[int, int]
Parts = list[Sequence[str]]
"""A list of node groups."""


@dataclass(frozen=True)
class PointGroup:
    """Nodes that report the same chain tip and the same additional blocks for a fact."""

    name: str
    tip: Point | None
    more: Sequence[Sequence[Any]]
    nodes: Sequence[str]

    def points(self) -> list[Point]:
        """Return all reported (height, hash) pairs, with the tip last."""
        other_blocks = [point for point in map(point_of, self.more) if point != self.tip]
        return [*other_blocks, self.tip] if self.tip else other_blocks


class SampleChanges:
    """A sample's changes by fact, with the nodes in the order of ``changes``.

    ``about`` names the facts to keep (None: all).
    """

    def __init__(self, changes: Sequence[Change], about: frozenset[str] | None) -> None:
        self._changes = changes
        self._numbers: dict[tuple[str, float], Parts] = {}
        """(Fact, number) → the groups of nodes that report that number."""
        self._texts: dict[str, list[tuple[Sequence[str], str]]] = {}
        """Fact → each group of nodes with the text that it reports."""
        self._points: dict[tuple[Any, ...], tuple[Point | None, Sequence[Sequence[Any]], Parts]] = {}
        """A fact with its reported blocks → the tip, the other blocks, and the groups that report them."""
        self.gone: list[tuple[str, str]] = []
        """The (fact, node) pairs that are no longer reported."""
        _, all_facts, all_points = zip(*changes, strict=True) if changes else ((), (), ())
        identities = list(zip(map(id, all_facts), map(id, all_points), strict=True))
        self.distinct = dict(zip(identities, changes, strict=True))
        """One change of each set of nodes whose changes are the very same objects."""
        for nodes, facts, points in _group_changes(changes, identities, self.distinct, about):
            self._classify_facts(nodes, facts, points, retained_facts=about)

    @cached_property
    def order(self) -> dict[str, int]:
        """The index of each node in ``changes``."""
        return {node: i for i, (node, _, _) in enumerate(self._changes)}

    def numbers(self) -> dict[tuple[str, float], Sequence[str]]:
        """Map each (fact, numeric value) to the nodes that report it."""
        return {key: self._joined(parts) for key, parts in self._numbers.items()}

    def texts(self) -> Iterator[tuple[str, str, str]]:
        """Yield (fact, node, value) for text and boolean facts."""
        for name, groups in self._texts.items():
            pairs = [(node, text) for nodes, text in groups for node in nodes]
            if len(groups) > 1:
                pairs.sort(key=lambda pair: self.order[pair[0]])
            yield from ((name, node, text) for node, text in pairs)

    def points(self) -> Iterator[PointGroup]:
        """Yield each group of nodes with the same report for a (height, hash) fact."""
        for (name, *_), (tip, other_blocks, parts) in self._points.items():
            yield PointGroup(name, tip, other_blocks, self._joined(parts))

    def _classify_facts(
        self,
        nodes: Sequence[str],
        facts: Mapping[str, Any],
        points: Mapping[str, Sequence[Sequence[Any]]],
        retained_facts: frozenset[str] | None,
    ) -> None:
        """Record the changed ``facts`` of a group of nodes by type of value: absent, number, block or text.

        A point is a block's (height, hash). A fact whose value is a point gives a chain's tip, and ``points``
        has further blocks by fact. Only ``retained_facts`` are recorded; None means all.
        """
        for name, value in facts.items():
            if retained_facts is not None and name not in retained_facts:
                continue
            if value is None:
                self.gone += [(name, node) for node in nodes]
            elif type(value) is float or type(value) is int:
                self._numbers.setdefault((name, value), []).append(nodes)
            elif is_point(value):
                self._add_blocks(nodes, name, value, points.get(name) or ())
            elif isinstance(value, str | bool):
                self._texts.setdefault(name, []).append((nodes, canonical(str(value))))
        # Blocks can also be reported without a new tip, for example by a query by height.
        for name, fact_points in points.items():
            if (
                fact_points
                and (retained_facts is None or name in retained_facts)
                and not is_point(facts.get(name))
            ):
                self._add_blocks(nodes, name, None, fact_points)

    def _add_blocks(
        self,
        nodes: Sequence[str],
        name: str,
        tip: Sequence[Any] | None,
        other_blocks: Sequence[Sequence[Any]],
    ) -> None:
        """Record that ``nodes`` reported a chain tip and other blocks for the fact ``name``.

        Each block is (height, hash). Nodes that reported exactly the same blocks share one entry in
        ``_points``.
        """
        if len(other_blocks) == 1 and other_blocks[0] == tip:
            other_blocks = ()  # it only repeats the tip
        pairs = [(height, str(digest)) for height, digest in other_blocks]
        tip_pair = None if tip is None else (tip[0], str(tip[1]))
        key = (name, tip_pair, *pairs)
        group = self._points.get(key)
        if group is None:
            tip_point = None if tip is None else point_of(tip)
            group = self._points[key] = (tip_point, other_blocks, [])
        _, _, node_groups = group
        node_groups.append(nodes)

    def _joined(self, parts: Parts) -> Sequence[str]:
        """Concatenate groups of nodes, in the order of the sample."""
        if len(parts) == 1:
            return parts[0]
        return sorted(chain.from_iterable(parts), key=self.order.__getitem__)


def _group_changes(
    changes: Sequence[Change],
    identities: Sequence[_Identity],
    distinct: Mapping[_Identity, Change],
    retained_facts: frozenset[str] | None,
) -> Iterable[tuple[list[str], Any, Any]]:
    """Return (nodes, facts, points) for each set of nodes with equal ``retained_facts`` (None: all)."""
    fact_names = None if retained_facts is None else tuple(retained_facts)
    unchanged = (...,) * len(fact_names or ())  # None means that a fact is no longer reported
    groups: dict[object, tuple[list[str], Any, Any]] = {}
    members: dict[_Identity, list[str]] = {}
    for identity, (_, facts, points) in distinct.items():
        values: Any = (facts or None) if fact_names is None else [*map(facts.get, fact_names, unchanged)]
        new_points: Any = points or None
        try:
            # marshal is the fastest way to make nested lists hashable. Its version 2 emits no object
            # references, which would give equal values different keys.
            key: object = marshal.dumps((values, new_points), 2)
        except ValueError:  # a value that no stored journal can contain
            key = identity
        members[identity], _, _ = groups.setdefault(key, ([], facts, points))
    deque(map(list.append, map(members.__getitem__, identities), map(itemgetter(0), changes)), maxlen=0)
    return groups.values()
