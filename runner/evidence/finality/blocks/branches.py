"""The parts of the nodes' chains that no common block links to the highest chain. Pure.

Branches that fill different slots have no height with two hashes, so the absence of a conflict does not
exclude a fork. Only a block that both sides report does, up to its height.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from math import inf
from typing import NamedTuple

from runner.evidence.finality.blocks.block_ledger import FORKS, Ledger
from runner.evidence.finality.blocks.depth import Depth
from runner.evidence.finality.blocks.points import EMPTY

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
    """Find the blocks of each node that are not known to be on the highest chain.

    These blocks are the node's branch. For example, if n1's tip is at height 12, and the last block that it
    shares with the highest chain is at 9, its branch is its blocks above 9. Nodes without a branch are left
    out. Only the nodes in ``among`` are compared.

    The scan goes down from the highest tip. A node is ``unlinked`` from its own tip down to the shared block,
    and ``linked`` from there on.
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
    """Compare the nodes' blocks at one height, while scanning down from the highest tip.

    ``linked`` has the nodes that are known to be on the highest chain at this height. ``unlinked`` has the
    nodes that are not, and ``branches`` describes their blocks so far. All three are updated in place.

    If an unlinked node has the same block here as a linked node, it becomes linked, and its branch has its
    base here. If it has another block, its branch grows by one.
    """
    has_linked_block = False
    for digest, reporters in ledger.reports[height].items():
        if digest == EMPTY:
            continue
        # ``reporters`` maps nodes to when they reported the block. The holders have not replaced it since.
        holders = {node for node in reporters if ledger.latest.get(node, {}).get(height) == digest}
        is_linked = not linked.isdisjoint(holders)
        for node in holders & unlinked:
            base, block_count, first_reported_at, rival_blocks = branches[node]
            if is_linked:
                branches[node] = Branch(height, block_count, first_reported_at, rival_blocks)
            elif height in ledger.chain[node]:  # the node's current chain still has this height
                first_reported_at = min(first_reported_at, reporters[node])
                branches[node] = Branch(base, block_count + 1, first_reported_at, rival_blocks)
        if is_linked:
            has_linked_block = True
            linked |= holders & unlinked
            unlinked -= holders
    # Each node that is still unlinked lacks this block of the highest chain, so count it as a rival block.
    if has_linked_block:
        for node in unlinked:
            branches[node] = branches[node]._replace(rival_blocks=branches[node].rival_blocks + 1)


def possible_fork_depths(ledger: Ledger, among: Collection[str], reported_by: float) -> dict[str, Depth]:
    """Estimate, for each node, how deep a fork could be that no conflicting hashes have revealed.

    Such a fork can hide in a branch: the blocks of a node above the last block (the base) that it shares with
    the highest chain. A branch may also be harmless, so the lower bound of each depth is 0.

    A branch counts only if its node is in ``among``, and reported its first block by the time
    ``reported_by``. Without such a branch, the result is empty.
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
    """Find ranges of heights in which two sets of nodes may have been on different forks.

    For example, n1 reports only the even heights from 10 to 30, and n2 only the odd ones. Their hashes never
    conflict, but nothing shows that they were on one chain. Each node's blocks form a "run". A pair of runs
    counts if one of them has more than ``longest`` blocks.

    Return the (first, last) heights of each node's earliest such run. A later common block does not rule out
    the fork, because one side may have abandoned its blocks in between.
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
    """List which nodes reported a block at each height, as (height, node mask), from the lowest height up.

    ``bits`` has each node's bit in the mask, and ``all_bits`` is the mask of all these nodes. If a height has
    conflicting blocks, only the first one counts. Heights at which none of the nodes reported that block are
    left out, and so are empty slots.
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
    """Find two sets of nodes that reported blocks over overlapping heights, but never the same block.

    ``heights`` has (height, bit mask of the nodes that reported it), in ascending order. The blocks are
    grouped into runs: two blocks are in the same run if some node reported both. For example, if only n1
    reports 10, 12 and 14, and only n2 reports 11, 13 and 15, there are two runs.

    Return the first two overlapping runs of which one has more than ``longest`` blocks, and the other at
    least ``RIVAL_BLOCKS``. Return an empty tuple if there are none.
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
    """Yield (node, height) for each node that may have replaced its block at that height unobserved.

    For example, n1 and n2 report different blocks at height 5, and later the same block at height 8. That
    block has only one ancestor at height 5, so one of them must have had a reorg. Both nodes are yielded.

    Conflicts that were known before the time ``since`` are ignored. ``fallen`` has the nodes that were seen
    to roll back. Their abandoned blocks are already explained, so only their replacement blocks are compared.
    """
    hashes_imply_ancestors = not ledger.unchained
    if not hashes_imply_ancestors or not ledger.forked:
        return
    ledger.flush()  # apply any buffered reports
    recent_conflict_heights = ledger.forked[-FORKS:]
    for height in recent_conflict_heights:
        report_times = ledger.reports[height]  # by hash and node
        hash_by_node = _latest_hashes(ledger, height, fallen)
        is_old_conflict = all(report_times[digest][node] < since for node, digest in hash_by_node.items())
        if not is_old_conflict:
            yield from ((node, height) for node in _rejoined_nodes(ledger, height, hash_by_node))


def _latest_hashes(ledger: Ledger, height: int, fallen: Collection[str]) -> dict[str, str]:
    """Return the hash that each node last reported at a height. Empty slots are left out.

    ``fallen`` has the nodes that were seen to roll back. If such a node reported only one hash here, it may
    have abandoned that block since, so the node is left out. If it reported several, its last hash is the
    replacement, and counts.
    """
    report_counts = Counter(node for reporters in ledger.reports[height].values() for node in reporters)
    latest = {node: ledger.latest.get(node, {}).get(height, EMPTY) for node in report_counts}
    return {
        node: digest
        for node, digest in latest.items()
        if digest != EMPTY and (node not in fallen or report_counts[node] > 1)
    }


def _rejoined_nodes(ledger: Ledger, forked_height: int, forked_hashes: dict[str, str]) -> Iterator[str]:
    """Yield the nodes that disagreed at ``forked_height``, but reported the same block at a later height.

    ``forked_hashes`` has each node's hash at ``forked_height``. Only the last ``FORKS`` heights are searched.
    A node is yielded once for each such later block.
    """
    first_height = max(forked_height, ledger.max_height - FORKS) + 1
    for height in range(first_height, ledger.max_height + 1):
        for digest, reporters in ledger.reports.get(height, {}).items():
            sharing_nodes = [node for node in reporters if node in forked_hashes]
            if digest != EMPTY and len({forked_hashes[node] for node in sharing_nodes}) > 1:
                yield from sharing_nodes
