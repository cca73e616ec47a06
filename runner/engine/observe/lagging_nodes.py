"""Chooses the heights at which a lagging node is compared with the nodes ahead. Pure.

The others passed its heights long ago, so it shares none with them unless one side is asked. The lagging node
is asked where possible: the load then grows with the number of such nodes, and nobody needs old blocks.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict, deque
from collections.abc import Collection, Iterator, Mapping
from itertools import islice

from runner.engine.observe.node_chain import NodeChain
from runner.evidence.finality.blocks.branches import RIVAL_BLOCKS

MAX_QUEUED = 16
"""Heights that wait for one node's query. Beyond that, the oldest is dropped."""
TIPS_KEPT = 256
"""Tips that are remembered per node. It may be asked again for an older one."""
GRACE_TIPS = 2
"""Further tips for which a node that keeps up is left to the common heights."""


class LaggingNodes:
    """Links each node's tips by a shared block to the *front*, which is the highest tip of each round."""

    def __init__(self) -> None:
        self._front: list[tuple[int, str]] = []
        """The front's heights in ascending order, each with a node that had it."""
        self._tips: dict[str, int] = {}
        self._reported: Mapping[str, dict[int, str]] = {}
        self._tip_blocks: defaultdict[str, set[int]] = defaultdict(set)
        """Node → the tips for which it reported a hash."""
        self._unlinked: defaultdict[str, list[int]] = defaultdict(list)
        self._queued: defaultdict[str, deque[int]] = defaultdict(lambda: deque(maxlen=MAX_QUEUED))

    def choose(
        self,
        chains: Mapping[str, NodeChain],
        tips: Mapping[str, int],
        reported: Mapping[str, dict[int, str]],
    ) -> dict[str, int]:
        """Return node → the height to request. It is repeated until that request has been made.

        ``tips`` has each node's current height, and ``reported`` the hashes that it has given besides.
        """
        self._reported = reported
        moved = {node: tip for node, tip in tips.items() if tip != self._tips.get(node)}
        self._tips |= moved
        if moved:
            leader = max(moved, key=moved.__getitem__)
            if not self._front or moved[leader] > self._front[-1][0]:
                self._front.append((moved[leader], leader))
        for node, tip in moved.items():
            if chains[node].has_tip_query:
                blocks = self._tip_blocks[node]
                blocks.add(tip)
                if len(blocks) > 2 * TIPS_KEPT:
                    self._tip_blocks[node] = set(sorted(blocks)[-TIPS_KEPT:])
        for node in moved:
            for height, witness in self._links(node, tips):
                for asked in (node, witness):
                    if not self._has_block(asked, height) and height not in self._queued[asked]:
                        self._queued[asked].append(height)
        chosen = {}
        for node, queue in self._queued.items():
            while queue and node in tips and (lookup := chains[node].lookup):
                height = queue[0]
                if (
                    height <= tips[node]
                    and height != lookup.requested_height
                    and not self._has_block(node, height)
                ):
                    chosen[node] = height
                    break
                queue.popleft()
        return chosen

    def _has_block(self, node: str, height: int) -> bool:
        return height in self._tip_blocks[node] or height in self._reported.get(node, ())

    def _links(self, node: str, running: Collection[str]) -> Iterator[tuple[int, str]]:
        """Note a node's new tip, and yield each height that it must share, with the node to share it with.

        The judge doubts ``RIVAL_BLOCKS`` unshared blocks in a row, so a lagging node is linked before that.
        """
        tip, unlinked = self._tips[node], self._unlinked[node]
        unlinked[bisect_left(unlinked, tip) :] = [tip]
        former_front, _ = self._front[-2:][0]
        is_lagging = tip < former_front
        while len(unlinked) >= (RIVAL_BLOCKS - 1 if is_lagging else RIVAL_BLOCKS + GRACE_TIPS):
            low, high = unlinked[0], unlinked[RIVAL_BLOCKS - 1 - is_lagging]
            height, witness = self._front[max(0, bisect_left(self._front, (high + 1,)) - 1)]
            if not low <= height <= high:  # the front skipped these heights, so a node ahead is asked
                ahead = [other for other in running if self._tips[other] >= former_front and other != node]
                if ahead and len(unlinked) < RIVAL_BLOCKS:
                    return
                height, witness = high, min(ahead, key=lambda other: len(self._queued[other]), default=node)
            recent = (*unlinked, *islice(reversed(self._reported[node]), MAX_QUEUED))
            shared = [
                one
                for one in recent
                if low <= one <= high and self._has_block(node, one) and self._has_block(witness, one)
            ]
            if not shared and witness != node:
                yield height, witness
            del unlinked[: bisect_right(unlinked, high if is_lagging else max(shared, default=height))]
