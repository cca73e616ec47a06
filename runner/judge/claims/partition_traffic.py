"""Detection of traffic across a partition from repeated connection samples. Pure.

Partitioned nodes keep reconnecting, so connections opened after the first sample count too.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

MAX_SAMPLES = 6
"""The maximum number of connection samples in one phase."""
MIN_INTERVAL_S = 1.5
"""The minimum interval between samples, unless only the first and the last are taken."""
UNIX = "are connected by a Unix socket, which a partition cannot block"
SHARED_NAMESPACE = "share a network namespace, and no connection between them was seen to stall"

Key = tuple[str, str, str]


def sample_times(first: float, last: float) -> list[float]:
    """Return evenly spaced sample times from ``first`` to ``last``."""
    steps = max(1, min(MAX_SAMPLES - 1, int((last - first) / MIN_INTERVAL_S)))
    return [first + (last - first) * i / steps for i in range(steps + 1)]


class PartitionTraffic:
    """Accumulator of ordered samples, each a list of ``[a, b, connection, bytes acknowledged]``."""

    def __init__(self) -> None:
        self._since: float | None = None
        self._last: dict[Key, int] = {}
        self._moved: set[Key] = set()
        self._idle: set[Key] = set()
        self._connected_before: set[tuple[str, str]] = set()
        """The node pairs that had a connection in any sample before the last."""
        self._unix: set[tuple[str, str]] = set()
        self._together: set[tuple[str, str]] = set()

    @property
    def is_empty(self) -> bool:
        """Whether no sample has been recorded."""
        return self._since is None

    def record(
        self,
        at: float,
        streams: Iterable[Sequence[Any]],
        unix: Iterable[Sequence[str]] = (),
        together: Iterable[Sequence[str]] = (),
    ) -> None:
        """Record the sample taken at ``at``.

        ``unix`` lists node pairs connected by a Unix socket, and ``together`` those that share a network
        namespace.
        """
        self._connected_before |= {(a, b) for a, b, _ in self._last}
        self._unix |= {(a, b) for a, b in unix}
        self._together |= {(a, b) for a, b in together}
        acked_bytes = {(a, b, str(key)): acked for a, b, key, acked in streams}
        # A connection carried data if its acknowledged bytes grew since the previous sample.
        for key in acked_bytes.keys() & self._last.keys():
            (self._moved if acked_bytes[key] > self._last[key] else self._idle).add(key)
        self._last = acked_bytes
        self._since = at if self._since is None else self._since
        self._until = at

    def journal_fields(self, through_nat: Sequence[tuple[str, str, str]] = ()) -> dict[str, Any]:
        """Return the pairs with traffic or a bypass, and the count of idle connections."""
        return {
            "moved": sorted({(a, b) for a, b, _ in self._moved}),
            "idle": len(self._idle - self._moved),
            **({"beyond": beyond} if (beyond := [*self._bypasses(), *through_nat]) else {}),
            "from": self._since,
            "to": self._until,
        }

    def _bypasses(self) -> list[tuple[str, str, str]]:
        """Return the pairs whose traffic may bypass the partition, with the reasons.

        In a shared network namespace, a packet may use any local address. Only a stalled connection shows
        that the partition affects the nodes themselves.
        """
        never_connected = {(a, b) for a, b in self._together if not {(a, b), (b, a)} & self._connected_before}
        return [(a, b, UNIX) for a, b in sorted(self._unix)] + [
            (a, b, SHARED_NAMESPACE) for a, b in sorted(never_connected - self._unix)
        ]
