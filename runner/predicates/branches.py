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
    """Return the branch of each node that has one, in a single pass down from the highest tip."""
    tips = {node: ledger.tip[node] for node in among if node in ledger.tip}
    top = max(tips.values(), default=None)
    linked = {node for node, tip in tips.items() if tip == top}
    waiting = sorted(tips.keys() - linked, key=tips.__getitem__)
    ledger.flush()
    branches: dict[str, Branch] = {}
    active: set[str] = set()
    for height in sorted(ledger.reports, reverse=True) if waiting else ():
        while waiting and tips[waiting[-1]][0] >= height:
            active.add(waiting[-1])
            branches[waiting.pop()] = Branch()
        if active:
            _visit(ledger, height, linked, active, branches)
        elif not waiting:
            break
    return {node: branch for node, branch in branches.items() if branch.blocks}


def _visit(
    ledger: Ledger, height: int, linked: set[str], active: set[str], branches: dict[str, Branch]
) -> None:
    """Link the active nodes that share a block with a linked node here, and extend the others' branches."""
    rival = False
    for digest, reporters in ledger.reports[height].items():
        if digest == EMPTY:
            continue
        holders = {node for node in reporters if ledger.latest.get(node, {}).get(height) == digest}
        is_linked = not linked.isdisjoint(holders)
        for node in holders & active:
            base, blocks, since, rivals = branches[node]
            if is_linked:
                branches[node] = Branch(height, blocks, since, rivals)
            elif height in ledger.chain[node]:
                branches[node] = Branch(base, blocks + 1, min(since, reporters[node]), rivals)
        if is_linked:
            rival = True
            linked |= holders & active
            active -= holders
    for node in active if rival else ():
        branches[node] = branches[node]._replace(rival_blocks=branches[node].rival_blocks + 1)


def possible_fork_depths(ledger: Ledger, among: Collection[str], reported_by: float) -> dict[str, Depth]:
    """Return bounds on each node's fork depth, from the chain branches reported up to a given time."""
    bases = {n: b.base for n, b in unlinked_branches(ledger, among).items() if b.since <= reported_by}
    if not bases:
        return {}
    lowest, longest = min(bases.values()), max(ledger.tip[node][0] - base for node, base in bases.items())
    return {node: Depth(0, max(0, min(longest, tip[0] - lowest))) for node, tip in ledger.tip.items()}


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
    all_bits, heights = (1 << len(bits)) - 1, []
    for height in sorted(ledger.reports):
        reporters = next((by for digest, by in ledger.reports[height].items() if digest != EMPTY), {})
        if reporters.keys() >= bits.keys():
            heights.append((height, all_bits))
        elif nodes := sum(bits.get(node, 0) for node in reporters):
            heights.append((height, nodes))
    runs_by_node: dict[str, tuple[int, int]] = {}
    known = 0
    for start, (_, nodes) in enumerate(heights):
        for run in () if nodes == all_bits else _parallel(heights[start : start + MAX_RUN], longest):
            if new := run.nodes & ~known:
                runs_by_node |= {node: (run.first, run.last) for node, bit in bits.items() if bit & new}
                known |= new
    return runs_by_node


def _parallel(heights: Sequence[tuple[int, int]], longest: int) -> tuple[_Run, ...]:
    """Return two long runs that overlap, if the heights begin with such."""
    runs: list[_Run] = []
    for height, nodes in heights:
        linked, runs = [r for r in runs if r.nodes & nodes], [r for r in runs if not r.nodes & nodes]
        run = _Run(nodes, 1, height, height)
        for one in linked:
            run = _Run(run.nodes | one.nodes, run.blocks + one.blocks, min(run.first, one.first), height)
        if not runs and run.blocks > longest:
            break
        for other in runs:
            few, many = sorted((run.blocks, other.blocks))
            if many > longest and few >= RIVAL_BLOCKS and run.first < other.last and run.blocks == few:
                return run, other
        runs.append(run)
    return ()


def rejoined_forks(ledger: Ledger, since: float, fallen: Collection[str]) -> Iterator[tuple[str, int]]:
    """Yield the nodes that last reported different blocks at a height, and share a later block.

    Equal hashes imply equal ancestors, so some of them replaced that block, although none was read again.
    Conflicts that were known before ``since`` are ignored. The nodes in ``fallen`` are known to have replaced
    blocks, so only their replacements are compared.
    """
    if ledger.unchained or not ledger.forked:
        return
    ledger.flush()
    for height in ledger.forked[-FORKS:]:
        by_hash = ledger.reports[height]
        reports = Counter(node for reporters in by_hash.values() for node in reporters)
        latest = {n: ledger.latest.get(n, {}).get(height, EMPTY) for n in reports}
        blocks = {n: d for n, d in latest.items() if d != EMPTY and (n not in fallen or reports[n] > 1)}
        if all(by_hash[digest][node] < since for node, digest in blocks.items()):
            continue
        for later in range(max(height, ledger.top - FORKS) + 1, ledger.top + 1):
            for digest, reporters in ledger.reports.get(later, {}).items():
                joined = [node for node in reporters if node in blocks]
                if digest != EMPTY and len({blocks[node] for node in joined}) > 1:
                    yield from ((node, height) for node in joined)
