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
        self._first_sample_at: float | None = None
        self._last_acked_bytes: dict[Key, int] = {}
        self._carried_data: set[Key] = set()
        self._idle: set[Key] = set()
        self._connected_before: set[tuple[str, str]] = set()
        """The node pairs that had a connection in any sample before the last."""
        self._unix_socket_pairs: set[tuple[str, str]] = set()
        self._same_namespace_pairs: set[tuple[str, str]] = set()

    @property
    def is_empty(self) -> bool:
        """Whether no sample has been recorded."""
        return self._first_sample_at is None

    def record(
        self,
        at: float,
        streams: Iterable[Sequence[Any]],
        unix: Iterable[Sequence[str]] = (),
        together: Iterable[Sequence[str]] = (),
    ) -> None:
        """Add the sample taken at ``at``, and note which connections carried data since the previous one.

        Each item of ``streams`` is a connection across the partition: [node, node, connection ID, bytes
        acknowledged so far]. ``unix`` lists the node pairs that are connected by a Unix socket, and
        ``together`` those that share a network namespace.
        """
        self._connected_before |= {(a, b) for a, b, _ in self._last_acked_bytes}
        self._unix_socket_pairs |= {(a, b) for a, b in unix}
        self._same_namespace_pairs |= {(a, b) for a, b in together}
        acked_bytes = {(a, b, str(key)): acked for a, b, key, acked in streams}
        for key in acked_bytes.keys() & self._last_acked_bytes.keys():
            if acked_bytes[key] > self._last_acked_bytes[key]:
                self._carried_data.add(key)
            else:
                self._idle.add(key)
        self._last_acked_bytes = acked_bytes
        if self._first_sample_at is None:
            self._first_sample_at = at
        self._last_sample_at = at

    def journal_fields(self, through_nat: Sequence[tuple[str, str, str]] = ()) -> dict[str, Any]:
        """Return the pairs with traffic (``moved``) or a bypass (``beyond``), and the idle connection count.

        ``through_nat`` lists further bypasses, each as two nodes and a reason.
        """
        bypasses = [*self._bypasses(), *through_nat]
        return {
            "moved": sorted({(a, b) for a, b, _ in self._carried_data}),
            "idle": len(self._idle - self._carried_data),
            **({"beyond": bypasses} if bypasses else {}),
            "from": self._first_sample_at,
            "to": self._last_sample_at,
        }

    def _bypasses(self) -> list[tuple[str, str, str]]:
        """Return (node, node, reason) for each pair whose traffic may bypass the partition.

        A partition cannot block a Unix socket. It may also miss two nodes that share a network namespace,
        because they can use any local address. Such a pair is listed unless a connection between its nodes
        was sampled, since the samples then show whether the partition stopped its traffic.
        """
        never_connected = {
            (a, b)
            for a, b in self._same_namespace_pairs
            if (a, b) not in self._connected_before and (b, a) not in self._connected_before
        }
        bypasses = [(a, b, UNIX) for a, b in sorted(self._unix_socket_pairs)]
        bypasses += [(a, b, SHARED_NAMESPACE) for a, b in sorted(never_connected - self._unix_socket_pairs)]
        return bypasses
