"""Per-pair tolerances of reachability probes under injected latency and packet loss.

With 300 ms of latency every probe misses the default timeout, and with 33% loss one missing datagram does not
indicate a partition. So the runner specifies, for each ordered pair, the extra delay to allow and the number
of consecutive losses that mean unreachable.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from faults.agent.protocol.reply import Refused

_DEFAULT_TOLERANCE = (0.0, 1)


class ProbeTolerances:
    """Tolerances by block: ``{"blocks": [[names]], "pairs": [[i, j, slack_s, row]]}``, or None.

    (i, i) applies between the members of block i. Raises Refused for malformed input.
    """

    def __init__(self, described: Mapping[str, Any] | None = None) -> None:
        """Parse ``blocks`` (groups of node names) and ``pairs`` (the tolerances between two groups).

        A pair is [from block, to block, extra delay in seconds, consecutive losses that mean unreachable].
        """
        self._block_of: dict[str, int] = {}
        self._pairs: dict[tuple[int, int], tuple[float, int]] = {}
        if described is None:
            return
        try:
            blocks = described["blocks"]
            self._block_of = {str(name): i for i, block in enumerate(blocks) for name in block}
            for from_block, to_block, slack_s, loss_streak in described["pairs"]:
                blocks_exist = 0 <= from_block < len(blocks) and 0 <= to_block < len(blocks)
                if not (blocks_exist and 0 <= slack_s <= 600 and loss_streak >= 1):
                    raise ValueError("out of range")
                self._pairs[from_block, to_block] = float(slack_s), int(loss_streak)
        except (KeyError, TypeError, ValueError):
            raise Refused(
                "'patience' must contain 'blocks' of node names and 'pairs' of the form [i, j, slack_s, row]"
            ) from None

    def of(self, a: str, b: str) -> tuple[float, int]:
        """Return the extra delay in seconds and the consecutive-loss threshold from a to b."""
        # A node that is in no block gets the index -1, which has no tolerances.
        return self._pairs.get((self._block_of.get(a, -1), self._block_of.get(b, -1)), _DEFAULT_TOLERANCE)

    def __bool__(self) -> bool:
        """Return whether any pair has a tolerance."""
        return bool(self._pairs)

    def slack(self, names: Iterable[str]) -> float:
        """Return the largest extra delay allowed between any of these nodes, in seconds."""
        # A block is a group of nodes with the same tolerances. -1 stands for no block.
        blocks = {self._block_of.get(name, -1) for name in names}
        return max(
            (slack_s for (i, j), (slack_s, _) in self._pairs.items() if i in blocks and j in blocks),
            default=0.0,
        )
