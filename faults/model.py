"""The network model: nodes, rules for directed links, and the conditions on both.

A fault is a pure function from model to model. Conditions (``faults/conditions``) combine commutatively, so
the order of overlapping faults does not matter. Link rules refer to sets of nodes, not pairs. Nodes that all
rules treat identically form a *block*, and reachability is computed on the small graph of blocks. Times are
seconds on the trial's timeline (0 = steady state).
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import reduce
from operator import or_
from typing import TYPE_CHECKING, Any, cast

from faults.conditions.clocks import ClockCondition
from faults.conditions.condition import OnLinks, OnNodes, kinds, link_condition_kinds, node_condition_kinds
from faults.conditions.cuts import LinkCut
from faults.conditions.dns import DnsFailure
from faults.conditions.limits import ResourceLimits
from faults.conditions.links import LinkCondition
from faults.conditions.rejections import Rejection
from faults.conditions.status import NodeStatus, Status
from faults.conditions.versions import Version
from faults.node_blocks import bits, closure, group_by_cuts, group_by_links, mask

if TYPE_CHECKING:
    import networkx as nx

__all__ = [
    "ClockCondition",
    "LinkCondition",
    "LinkRule",
    "NetworkModel",
    "NodeStatus",
    "ResourceLimits",
    "Status",
]
"""The names needed to implement a fault, including re-exports."""


Blocks = tuple[frozenset[str], ...]
Pair = tuple[int, int]
"""The indexes of two blocks. (i, i) denotes the links between the members of block i."""


@dataclass(frozen=True)
class LinkRule:
    """A condition on every directed link from a node of ``sources`` to another node of ``targets``."""

    sources: frozenset[str]
    targets: frozenset[str]
    condition: OnLinks


@dataclass(frozen=True)
class NetworkModel:
    """Nodes and the conditions on them and on their links; immutable, changed by the ``with_`` methods."""

    nodes: tuple[str, ...]
    rules: tuple[LinkRule, ...] = ()
    conditions: Mapping[str, Mapping[str, OnNodes]] = field(default_factory=dict)
    """Key of a kind of condition → node → its condition."""

    # -- generic conditions

    def with_nodes(self, nodes: Iterable[str], condition: OnNodes) -> NetworkModel:
        """Return a copy with ``condition`` added to each of the nodes."""
        changed = dict(self.conditions.get(condition.key, {}))
        for node in nodes:
            before = changed.get(node)
            changed[node] = condition if before is None else before | condition
        return replace(self, conditions={**self.conditions, condition.key: changed}) if changed else self

    def with_links(self, sources: Iterable[str], targets: Iterable[str], condition: OnLinks) -> NetworkModel:
        """Return a copy with ``condition`` added to every link from ``sources`` to ``targets``.

        The model is unchanged if the rule has no effect, or repeats a condition that applies only ``once``,
        such as a cut.
        """
        rule = LinkRule(frozenset(sources), frozenset(targets), condition)
        is_duplicate = condition.once and rule in self.rules
        if is_duplicate or not rule.sources or not rule.targets or not condition:
            return self
        return replace(self, rules=(*self.rules, rule))

    def on_nodes[AtNode: OnNodes](self, kind: type[AtNode]) -> Mapping[str, AtNode]:
        """Return the conditions of this kind by node."""
        return cast(Mapping[str, AtNode], self.conditions.get(kind.key, {}))

    def on_link[AtLink: OnLinks](self, source: str, target: str, kind: type[AtLink]) -> AtLink | None:
        """Return a link's combined condition of this kind, or None."""
        on_this_link = [
            rule.condition for rule in self.rules if source in rule.sources and target in rule.targets
        ]
        of_kind = [c for c in on_this_link if isinstance(c, kind)]
        return _combine(of_kind) if of_kind and source != target else None

    def on_links[AtLink: OnLinks](self, kind: type[AtLink]) -> tuple[Blocks, dict[Pair, AtLink]]:
        """Return where one kind of link condition applies, as (blocks, condition by pair of block indexes).

        A block is a set of nodes whose links all have the same condition. The pair (i, j) stands for the
        links from block i to block j. Unaffected pairs are omitted, and blocks are ordered by their first
        node.

        The result depends only on the links' conditions, not on the rules that produced them.
        """
        rules = tuple(rule for rule in self.rules if isinstance(rule.condition, kind))
        only_this_kind = replace(self, rules=rules)
        return only_this_kind._link_blocks(lambda conditions: _combine(cast(list[AtLink], conditions)))

    # -- shortcuts for specific conditions

    def with_status(self, nodes: Iterable[str], status: NodeStatus) -> NetworkModel:
        """Return a copy with ``status`` merged into each node's status."""
        return self.with_nodes(nodes, status)

    def with_cut(self, sources: Iterable[str], targets: Iterable[str]) -> NetworkModel:
        """Return a copy with every link from ``sources`` to ``targets`` cut in that direction."""
        return self.with_links(sources, targets, LinkCut())

    def with_link(
        self, sources: Iterable[str], targets: Iterable[str], condition: LinkCondition
    ) -> NetworkModel:
        """Return a copy with traffic shaping added to every link from ``sources`` to ``targets``.

        Unlike cuts, repeated identical conditions accumulate.
        """
        return self.with_links(sources, targets, condition)

    def with_limits(self, nodes: Iterable[str], limits: ResourceLimits) -> NetworkModel:
        """Return a copy with ``limits`` merged into each node's resource limits."""
        return self.with_nodes(nodes, limits)

    def with_unresolved(self, nodes: Iterable[str], hosts: Iterable[str]) -> NetworkModel:
        """Return a copy in which the nodes cannot resolve these host names."""
        return self.with_nodes(nodes, DnsFailure(frozenset(hosts)))

    def with_version(self, nodes: Iterable[str], version: str) -> NetworkModel:
        """Return a copy in which the nodes run ``version``."""
        return self.with_nodes(nodes, Version(version))

    def with_clock(self, node: str, clock: ClockCondition) -> NetworkModel:
        """Return a copy with ``clock`` added to the node's clock skew."""
        return self.with_nodes([node], clock)

    # -- status and reachability

    def status_of(self, node: str) -> NodeStatus:
        """Return a node's status, which defaults to running."""
        return self.on_nodes(NodeStatus).get(node, NodeStatus())

    def running(self) -> tuple[str, ...]:
        """Return the nodes that should be running, in order."""
        return tuple(n for n in self.nodes if self.status_of(n).status is Status.RUNNING)

    def is_cut(self, source: str, target: str) -> bool:
        """Return whether packets from ``source`` to ``target`` are dropped."""
        return source != target and any(
            isinstance(r.condition, LinkCut) and source in r.sources and target in r.targets
            for r in self.rules
        )

    def link(self, source: str, target: str) -> LinkCondition:
        """Return the traffic shaping from ``source`` to ``target``, ignoring cuts."""
        return self.on_link(source, target, LinkCondition) or LinkCondition()

    def felt_blocks(self) -> tuple[Blocks, dict[Pair, tuple[OnLinks, ...]]]:
        """Return the node groups and all link conditions between them. A cut hides other conditions.

        Models that treat packets identically give the same result.
        """
        return self._link_blocks(_effective_conditions)

    def _link_blocks[LinkValue: Hashable](
        self, combine: Callable[[list[OnLinks]], LinkValue]
    ) -> tuple[Blocks, dict[Pair, LinkValue]]:
        """Describe all links compactly, by grouping the nodes whose links are alike into blocks.

        ``combine`` reduces the conditions on one link to a value. Return the blocks, and the value for each
        pair (i, j) of block indexes that has conditions. That value applies to every link from block i to
        block j. For example, a delay between two data centres gives two blocks, and values for (0, 1) and (1,
        0).
        """
        # Start from fine blocks, the node sets that all rules treat alike.
        fine_blocks = self.blocks()
        conditions = self._conditions_between(fine_blocks)
        combined = {pair: combine(on_link) for pair, on_link in conditions.items()}
        value_matrix = [
            [combined.get((i, j)) for j in range(len(fine_blocks))] for i in range(len(fine_blocks))
        ]
        # Merge the fine blocks with equal link values, and read each merged pair's value from one link.
        groups = group_by_links([len(b) for b in fine_blocks], value_matrix)
        blocks = tuple(frozenset().union(*(fine_blocks[i] for i in group)) for group in groups)
        values = {}
        for i, from_group in enumerate(groups):
            for j, to_group in enumerate(groups):
                if i == j and len(blocks[i]) <= 1:  # a single node has no link to itself
                    continue
                # Any link will do. Read from the first fine block to the last, so that if i == j, the link
                # does not lead from a single node to itself.
                value = value_matrix[from_group[0]][to_group[-1]]
                if value is not None:
                    values[i, j] = value
        return blocks, values

    def _conditions_between(self, blocks: Sequence[frozenset[str]]) -> dict[Pair, list[OnLinks]]:
        """Return the rules' conditions for each (source, target) pair of indexes into the node ``blocks``."""
        block_of = {node: i for i, block in enumerate(blocks) for node in block}
        conditions: dict[Pair, list[OnLinks]] = {}
        for rule in self.rules:
            sources = {block_of[node] for node in rule.sources if node in block_of}
            targets = {block_of[node] for node in rule.targets if node in block_of}
            for i in sources:
                for j in targets:
                    if i != j or len(blocks[i]) > 1:  # a single node has no link to itself
                        conditions.setdefault((i, j), []).append(rule.condition)
        return conditions

    def blocks(self) -> tuple[frozenset[str], ...]:
        """Return the node sets that all link rules treat identically, ordered by their first node."""
        # A node's signature has two bits per rule: whether it is among the sources, and among the targets.
        signatures = dict.fromkeys(self.nodes, 0)
        for rule_index, rule in enumerate(self.rules):
            source_bit = 1 << (2 * rule_index)
            target_bit = source_bit << 1
            for bit, members in ((source_bit, rule.sources), (target_bit, rule.targets)):
                for node in members:
                    if node in signatures:
                        signatures[node] |= bit
        nodes_by_signature: dict[int, list[str]] = {}
        for node, signature in signatures.items():
            nodes_by_signature.setdefault(signature, []).append(node)
        return tuple(frozenset(members) for members in nodes_by_signature.values())

    def cut_blocks(self) -> tuple[tuple[frozenset[str], ...], frozenset[tuple[int, int]]]:
        """Group the nodes into the largest sets (blocks) with identical cuts; return them and their cuts.

        A cut (i, j) means that the nodes of ``blocks[i]`` cannot send to those of ``blocks[j]``. (i, i) means
        that the members of a block are cut from each other; it never appears for a single node. Blocks are
        ordered by their first node. Models that cut the same links give the same result, regardless of their
        rules.
        """
        blocks, rows = self._cut_rows()
        pairs = frozenset((i, j) for i, row in enumerate(rows) for j in bits(row))
        return blocks, pairs

    def _cut_rows(self) -> tuple[tuple[frozenset[str], ...], list[int]]:
        """Describe all cuts compactly, by grouping the nodes with identical cuts into blocks.

        Return the blocks, and one bitset (row) per block. Bit j of row i is set if block i cannot send to
        block j. For example, a partition into two sides gives two blocks and the rows 0b10 and 0b01.
        """
        # Start from fine blocks, the node sets that all rules treat alike.
        fine_blocks = self.blocks()
        fine_rows = self._cuts_between(fine_blocks)
        # Merge the fine blocks that have identical cuts, and renumber the bitsets for the merged blocks.
        groups = group_by_cuts([len(b) for b in fine_blocks], fine_rows)
        representatives = [group[0] for group in groups]
        blocks = tuple(frozenset().union(*(fine_blocks[i] for i in group)) for group in groups)
        merged_rows: list[int] = []
        for group, block in zip(groups, blocks, strict=True):
            # The fine blocks of a group have identical cuts, so the first one represents them all.
            representative = group[0]
            fine_row = fine_rows[representative]
            cut_merged_blocks = [
                merged_index
                for merged_index, other in enumerate(representatives)
                if other != representative and (fine_row >> other) & 1  # is ``other`` in the bitset?
            ]
            # The link from the group's first fine block to its last stands for all links within the group.
            is_cut_within = (fine_row >> group[-1]) & 1
            if is_cut_within and len(block) > 1:  # a single node has no link to itself
                own_index = len(merged_rows)
                cut_merged_blocks.append(own_index)
            row = mask(cut_merged_blocks)
            merged_rows.append(row)
        return blocks, merged_rows

    def _cuts_between(self, blocks: Sequence[frozenset[str]]) -> list[int]:
        """Return one bitset per block of nodes. Bit j of bitset i is set if a rule cuts block i from j."""
        rows = [0] * len(blocks)
        block_of = {node: i for i, block in enumerate(blocks) for node in block}
        for rule in self.rules:
            if isinstance(rule.condition, LinkCut):
                cut_targets = mask(block_of[node] for node in rule.targets if node in block_of)
                for source in {block_of[node] for node in rule.sources if node in block_of}:
                    rows[source] |= cut_targets
        return rows

    def reach(self) -> nx.DiGraph[int]:
        """Return a directed graph of which nodes can send to which, with one vertex per block.

        A block is a set of nodes with identical cuts. Its vertex is its index, and has the node names in the
        attribute ``members``. It has a self-loop only if it has several members and they reach each other.
        """
        import networkx as nx

        blocks, cut = self.cut_blocks()
        graph: nx.DiGraph[int] = nx.DiGraph()
        for i, members in enumerate(blocks):
            graph.add_node(i, members=members)
        for i in graph:
            for j in graph:
                if (i, j) not in cut and (i != j or len(blocks[i]) > 1):
                    graph.add_edge(i, j)
        return graph

    def components(self, among: Iterable[str] | None = None) -> list[frozenset[str]]:
        """Return the strongly connected components of ``among`` (default: the running nodes).

        They are sorted by descending size, then by their first node in network order.
        """
        included = frozenset(self.running() if among is None else among)
        blocks, cut_rows = self._cut_rows()
        # A block is a set of nodes with identical cuts. Sets of blocks are bitsets, in which bit i stands for
        # blocks[i]. cut_rows[i] is the set of blocks to which block i cannot send.
        block_indexes = [i for i, block in enumerate(blocks) if block & included]
        components: list[frozenset[str]] = []
        for first_index, component in _block_components(block_indexes, cut_rows):
            members = frozenset().union(*(blocks[j] & included for j in bits(component)))
            block_bit = 1 << first_index
            if component == block_bit and cut_rows[first_index] & block_bit:
                # The component is one block whose members are cut from each other, with no block to relay.
                components.extend(frozenset({member}) for member in members)
            else:
                components.append(members)
        order = {node: i for i, node in enumerate(self.nodes)}
        return sorted(components, key=lambda nodes: (-len(nodes), min(order[node] for node in nodes)))

    # -- serialisation

    def describe(self) -> dict[str, Any]:
        """Serialise the model for the journal and the agents (*state* in the agent protocol).

        Each kind of condition has a section under its key. For a node condition, that is
        ``{node: condition}``. For a link condition, it has ``blocks``, which are lists of nodes with equal
        links, and a list of the affected pairs of blocks. Healthy nodes and links are omitted, so a network
        without conditions is ``{}``.
        """
        state: dict[str, Any] = {}
        for key in kinds():
            if key in node_condition_kinds():
                section = {
                    node: description
                    for node, condition in self.conditions.get(key, {}).items()
                    if (description := condition.describe())
                }
            else:
                section = self._link_fields(link_condition_kinds()[key])
            if section:
                state[key] = section
        return state

    def _link_fields(self, kind: type[OnLinks]) -> dict[str, Any]:
        """Serialise one kind of link condition as blocks and block pairs; empty if no link has it.

        A block is a set of nodes whose links all have the same conditions.
        """
        if not any(isinstance(rule.condition, kind) for rule in self.rules):
            return {}
        if kind is LinkCut:  # fast path: there may be thousands of pairs, and they have no value
            blocks, rows = self._cut_rows()
            pairs = [[i, j] for i, row in enumerate(rows) for j in bits(row)]
        else:
            blocks, conditions = self.on_links(kind)
            pairs = [[i, j, condition.describe()] for (i, j), condition in conditions.items()]
        order = {n: i for i, n in enumerate(self.nodes)}
        block_members = [sorted(block, key=order.__getitem__) for block in blocks]
        return {"blocks": block_members, kind.pairs: pairs} if pairs else {}

    @classmethod
    def from_description(cls, nodes: Iterable[str], described: Mapping[str, Any]) -> NetworkModel:
        """Rebuild a model from the result of ``describe()``.

        A link condition is described by ``blocks``, which are lists of nodes, and by rows of [source block,
        target block, *fields] under the key ``link_kind.pairs``. Rows with the same source block and fields
        become one rule.
        """
        model = cls(tuple(nodes))
        for key, node_kind in node_condition_kinds().items():
            for node, fields in (described.get(key) or {}).items():
                model = model.with_nodes([node], node_kind.read(fields))
        for key, link_kind in link_condition_kinds().items():
            links = described.get(key) or {"blocks": [], link_kind.pairs: []}
            blocks: list[list[str]] = links["blocks"]
            # (source block, condition as text) → (the condition's fields, the target nodes)
            targets_by_source: dict[tuple[int, str], tuple[list[Any], list[str]]] = {}
            for source_block, target_block, *fields in links[link_kind.pairs]:
                _, targets = targets_by_source.setdefault((source_block, repr(fields)), (fields, []))
                targets.extend(blocks[target_block])
            for (source_block, _), (fields, targets) in targets_by_source.items():
                model = model.with_links(blocks[source_block], targets, link_kind.read(*fields))
        return model


def _combine[AtLink: OnLinks](conditions: Sequence[AtLink]) -> AtLink:
    """Combine conditions of one kind, sorting them to make the result independent of order."""
    return reduce(or_, sorted(conditions, key=repr)) if len(conditions) > 1 else conditions[0]


def _block_components(block_indexes: Sequence[int], cut_rows: Sequence[int]) -> Iterator[tuple[int, int]]:
    """Yield the first index and the bitset of each strongly connected component of these node blocks.

    Bit i of a bitset stands for block i. ``cut_rows[i]`` is the bitset of blocks to which i cannot send.
    """
    all_blocks = mask(block_indexes)
    successors = {i: all_blocks & ~cut_rows[i] for i in block_indexes}
    predecessors = {i: mask(j for j in block_indexes if successors[j] & (1 << i)) for i in block_indexes}
    unassigned = all_blocks
    for i in block_indexes:
        if unassigned & (1 << i):
            # The component has the blocks that block i can reach, and that can reach block i.
            component = closure(i, successors) & closure(i, predecessors)
            unassigned &= ~component
            yield i, component


def _effective_conditions(conditions: list[OnLinks]) -> tuple[OnLinks, ...]:
    """Combine a link's conditions by kind. A cut hides all others, except a rejection."""
    by_kind: dict[str, list[OnLinks]] = {}
    for condition in conditions:
        by_kind.setdefault(condition.key, []).append(condition)
    if LinkCut.key in by_kind:
        by_kind = {key: by_kind[key] for key in by_kind.keys() & {LinkCut.key, Rejection.key}}
    return tuple(_combine(by_kind[key]) for key in sorted(by_kind))
