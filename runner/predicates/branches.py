"""The parts of the nodes' chains that no common block links to the highest chain. Pure.

Branches that fill different slots have no height with two hashes, so the absence of a conflict does not
exclude a fork. Only a block that both sides report does, up to its height.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from math import inf
from typing import NamedTuple

from runner.predicates.block_ledger import FORKS, Ledger
from runner.predicates.reorgs import Depth
from runner.predicates.snapshot import EMPTY

LINK_SAMPLES = 10
"""Samples within which nodes on one chain normally report a common block."""
LINK_POLLS = 3
"""Further polls that this takes if the fact has a longer ``every``."""
RIVAL_BLOCKS = 3
"""Heights that other nodes must report within a run of unshared blocks. Fewer may be a node catching up."""
MAX_RUN = 64
"""Reported heights within which two parallel runs are looked for."""


class Branch(NamedTuple):
    """The blocks that a node reported above ``base``, its last height known to be on the highest chain."""

    base: int = -1
    blocks: int = 0
    since: float = inf
    """When the node reported the first of these blocks."""
    rival_blocks: int = 0
    """The blocks of the highest chain that were reported between ``base`` and the node's tip."""


def unlinked_branches(ledger: Ledger, among: Collection[str]) -> dict[str, Branch]:
    """Return the branch of each node that has one, in a single pass down from the highest tip.

    A branch is the part of a node's chain above the last block that it shares with the highest chain. A node
    is ``unlinked`` from its tip down to that shared block, and ``linked`` from there on. Only the nodes in
    ``among`` are compared.
    """
    tips = {node: ledger.tip[node] for node in among if node in ledger.tip}
    highest_tip = max(tips.values(), default=None)
    linked = {node for node, tip in tips.items() if tip == highest_tip}
    not_yet_reached = sorted(tips.keys() - linked, key=tips.__getitem__)  # lowest tip first
    ledger.flush()  # apply any buffered reports
    if not not_yet_reached:
        return {}
    branches: dict[str, Branch] = {}
    unlinked: set[str] = set()
    for height in sorted(ledger.reports, reverse=True):
        # A node joins the search when the scan has come down to its tip, which is (height, hash).
        while not_yet_reached and tips[not_yet_reached[-1]][0] >= height:
            reached_node = not_yet_reached.pop()
            unlinked.add(reached_node)
            branches[reached_node] = Branch()
        if unlinked:
            _visit(ledger, height, linked, unlinked, branches)
        elif not not_yet_reached:
            break  # every node is linked
    return {node: branch for node, branch in branches.items() if branch.blocks}


def _visit(
    ledger: Ledger, height: int, linked: set[str], unlinked: set[str], branches: dict[str, Branch]
) -> None:
    """Process one height of the downward scan, updating ``linked``, ``unlinked`` and ``branches``.

    ``linked`` has the nodes known to be on the highest chain at this height, and ``unlinked`` those still on
    a branch of their own. An unlinked node that shares a block with a linked node becomes linked, and this
    height is the base of its branch. Any other block that it has here lengthens its branch.
    """
    has_linked_block = False
    for digest, reporters in ledger.reports[height].items():
        if digest == EMPTY:
            continue
        # ``reporters`` maps nodes to when they reported the block. The holders have not replaced it since.
        holders = {node for node in reporters if ledger.latest.get(node, {}).get(height) == digest}
        is_linked = not linked.isdisjoint(holders)
        for node in holders & unlinked:
            # ``since`` is the earliest time at which the node reported a block of its branch.
            base, blocks, since, rival_blocks = branches[node]
            if is_linked:
                branches[node] = Branch(height, blocks, since, rival_blocks)
            elif height in ledger.chain[node]:  # the node's current chain still has this height
                branches[node] = Branch(base, blocks + 1, min(since, reporters[node]), rival_blocks)
        if is_linked:
            has_linked_block = True
            linked |= holders & unlinked
            unlinked -= holders
    # A block of the highest chain at this height is a rival for every node that is still unlinked.
    if has_linked_block:
        for node in unlinked:
            branches[node] = branches[node]._replace(rival_blocks=branches[node].rival_blocks + 1)


def possible_fork_depths(ledger: Ledger, among: Collection[str], reported_by: float) -> dict[str, Depth]:
    """Return bounds on each node's fork depth, from the branches first reported by the time ``reported_by``.

    A branch is a run of blocks that no common block links to the highest chain, and its base is the last
    height that it shares with that chain. Only the branches of the nodes in ``among`` count. A branch need
    not be a fork, so the lower bound is always 0.
    """
    bases = {
        node: branch.base
        for node, branch in unlinked_branches(ledger, among).items()
        if branch.since <= reported_by
    }
    if not bases:
        return {}
    # A fork's depth is the length of its shorter side. A node's own side reaches at most from the lowest base
    # to its tip, and the other side is at most the longest branch.
    lowest_base = min(bases.values())
    longest_branch = max(ledger.tip[node][0] - base for node, base in bases.items())
    return {
        node: Depth(least=0, most=max(0, min(longest_branch, tip_height - lowest_base)))
        for node, (tip_height, _) in ledger.tip.items()
    }


class _Run(NamedTuple):
    """Blocks that common heights link with each other. ``nodes`` is a bit set of their reporters."""

    nodes: int
    blocks: int
    first: int
    last: int


def parallel_runs(ledger: Ledger, among: Collection[str], longest: int) -> dict[str, tuple[int, int]]:
    """Find nodes that reported more than ``longest`` blocks in a row while others reported other heights.

    Return the first such range of heights by node. A later common block does not close the gap, because one
    side may have abandoned its blocks in between.
    """
    bits = {node: 1 << i for i, node in enumerate(sorted(ledger.latest.keys() & among))}
    all_bits = (1 << len(bits)) - 1  # sets of nodes are bit masks, for speed
    heights = _reporters_by_height(ledger, bits, all_bits)
    runs_by_node: dict[str, tuple[int, int]] = {}
    recorded_bits = 0
    # From each height, search the next ``MAX_RUN`` heights for two runs of blocks without a common reporter.
    for start, (_, reporter_bits) in enumerate(heights):
        # A height that all nodes reported cannot start parallel runs.
        if reporter_bits == all_bits:
            continue
        for run in _parallel(heights[start : start + MAX_RUN], longest):
            new_bits = run.nodes & ~recorded_bits  # the run's nodes that have no range yet
            if new_bits:
                runs_by_node |= {node: (run.first, run.last) for node, bit in bits.items() if bit & new_bits}
                recorded_bits |= new_bits
    return runs_by_node


def _reporters_by_height(ledger: Ledger, bits: dict[str, int], all_bits: int) -> list[tuple[int, int]]:
    """Return (height, bit mask of the nodes that reported its first block), in ascending order.

    ``bits`` has each node's bit. An empty slot is not a block.
    """
    heights = []
    for height in sorted(ledger.reports):
        reporters = next((nodes for digest, nodes in ledger.reports[height].items() if digest != EMPTY), {})
        if reporters.keys() >= bits.keys():
            heights.append((height, all_bits))
        elif reporter_bits := sum(bits.get(node, 0) for node in reporters):
            heights.append((height, reporter_bits))
    return heights


def _parallel(heights: Sequence[tuple[int, int]], longest: int) -> tuple[_Run, ...]:
    """Return two interleaved runs of blocks without a common reporter, or an empty tuple.

    A run is a set of blocks that common reporters link together. ``heights`` has (height, bit set of the
    nodes that reported it), in ascending order. One run must have more than ``longest`` blocks, and the other
    at least ``RIVAL_BLOCKS``. The search ends early once a single long run remains.
    """
    runs: list[_Run] = []
    for height, reporter_bits in heights:
        # Merge this block with all runs that share a reporter with it.
        linked = [earlier for earlier in runs if earlier.nodes & reporter_bits]
        runs = [earlier for earlier in runs if not earlier.nodes & reporter_bits]
        run = _Run(nodes=reporter_bits, blocks=1, first=height, last=height)
        for linked_run in linked:
            run = _Run(
                nodes=run.nodes | linked_run.nodes,
                blocks=run.blocks + linked_run.blocks,
                first=min(run.first, linked_run.first),
                last=height,
            )
        if not runs and run.blocks > longest:
            break  # all blocks so far form one long run
        # Look for a long run beside the one that has just grown.
        for other in runs:
            is_other_long = other.blocks > longest and other.blocks >= run.blocks
            overlaps_in_height = run.first < other.last
            if is_other_long and run.blocks >= RIVAL_BLOCKS and overlaps_in_height:
                return run, other
        runs.append(run)
    return ()


def rejoined_forks(ledger: Ledger, since: float, fallen: Collection[str]) -> Iterator[tuple[str, int]]:
    """Yield (node, height) for nodes that reported different blocks at a height, but share a later block.

    A shared block implies shared ancestors, so some of these nodes must have had a reorg that was never
    observed. Conflicts that were known before the time ``since`` are ignored. The nodes in ``fallen`` are
    already known to have replaced blocks, so only their replacements are compared.
    """
    # ``unchained`` marks a chain whose hashes do not commit to their ancestors, so the rule does not hold.
    if ledger.unchained or not ledger.forked:
        return
    ledger.flush()  # apply any buffered reports
    # ``forked`` lists the heights with conflicting hashes. Check only the most recent ones.
    for height in ledger.forked[-FORKS:]:
        by_hash = ledger.reports[height]  # hash → node → the time of its report
        hash_by_node = _latest_hashes(ledger, height, fallen)
        is_old_conflict = all(by_hash[digest][node] < since for node, digest in hash_by_node.items())
        if not is_old_conflict:
            yield from ((node, height) for node in _rejoined_nodes(ledger, height, hash_by_node))


def _latest_hashes(ledger: Ledger, height: int, fallen: Collection[str]) -> dict[str, str]:
    """Return each node's latest block at a height, without empty slots.

    The nodes in ``fallen`` are known to have replaced blocks. Such a node is included only if it has reported
    more than one hash at this height, so that its latest is the replacement.
    """
    report_counts = Counter(node for reporters in ledger.reports[height].values() for node in reporters)
    latest = {node: ledger.latest.get(node, {}).get(height, EMPTY) for node in report_counts}
    return {
        node: digest
        for node, digest in latest.items()
        if digest != EMPTY and (node not in fallen or report_counts[node] > 1)
    }


def _rejoined_nodes(ledger: Ledger, forked_height: int, forked_hashes: dict[str, str]) -> Iterator[str]:
    """Yield the reporters of each later block whose reporters differ at ``forked_height``.

    ``forked_hashes`` has each node's hash at that height. Only the last ``FORKS`` heights are searched.
    """
    first_height = max(forked_height, ledger.max_height - FORKS) + 1
    for height in range(first_height, ledger.max_height + 1):
        for digest, reporters in ledger.reports.get(height, {}).items():
            sharing_nodes = [node for node in reporters if node in forked_hashes]
            if digest != EMPTY and len({forked_hashes[node] for node in sharing_nodes}) > 1:
                yield from sharing_nodes
