"""The ``reported_peers`` section of a verdict. Times are seconds on the timeline."""

from collections.abc import Mapping, Sequence
from typing import Literal, TypedDict

StaleOutcome = Literal["dropped", "reconnected", "still listed", "unobserved"]


class StalePeer(TypedDict):
    """An interval in which a node listed a peer with which it had no live connection.

    Intervals of up to 2 s or two polls are ignored. An idle TCP connection whose ends can reach each other
    counts as live.
    """

    node: str
    peer: str
    from_s: float
    duration_s: float
    lost: bool
    """Whether the two had a live connection just before."""
    outcome: StaleOutcome


class LossDetection(TypedDict):
    """How many peers a node lost, and how long it took to drop them from its list.

    Times count from when the observed connection ended, or a fault stopped the peer. A time of 0 is below the
    resolution.
    """

    lost: int
    noticed: int
    median_s: float | None
    max_s: float | None
    unnoticed_s: float | None
    """The longest loss during which the node was never seen to drop the peer."""


class PeerComparison(TypedDict):
    """The nodes' own peer lists, compared with their observed connections."""

    compared: int
    """The number of nodes whose list was compared at least once."""
    not_compared: Sequence[str]
    """The names of the other nodes."""
    resolution_s: float
    """The polling interval, or the longest time between two comparisons if that is greater."""
    without_traffic_count: int
    """The number of intervals in which a node listed a peer without a live connection."""
    without_traffic: Sequence[StalePeer]
    """The 100 longest of these intervals."""
    detection: Mapping[str, LossDetection]
    """How quickly each node noticed its lost peers."""
