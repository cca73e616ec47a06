"""The stakes that nodes may have, given the requests that change the membership. Times: the run clock.

A request may take effect at any time from being sent until it succeeds. If it never succeeds, it may take
effect at any later time, even after another request.

A change affects the quorum of ``seatrial plan``, ``limits.lose_quorum``, ``available`` and the workload
checks, whereas ``pick`` still counts the declared nodes and stakes. After a failed request, no verdict is
held.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from collections.abc import Mapping
from dataclasses import dataclass
from math import inf
from typing import NamedTuple

from faults.participants import Participants
from runner.records.events.run import MembershipEvent


@dataclass
class _Change:
    nodes: frozenset[str]
    stake: float
    leaves: bool
    sent: float
    done: float = inf


class Members(NamedTuple):
    """The possible membership at one time. Nodes that no request has touched are omitted."""

    lowest: Mapping[str, float]
    highest: Mapping[str, float]
    away: frozenset[str]
    """The nodes that may have left."""


class Membership:
    """The membership changes of a run. A change applies to all clients of a target's participant."""

    def __init__(self, participants: Participants | None = None) -> None:
        self._participants = participants or Participants()
        self._changes: dict[int, _Change] = {}
        self._cache: dict[tuple[int, int], Members] = {}
        self.times: list[float] = []
        """The times at which the possible membership changes, in ascending order."""
        self.occurrences: set[str] = set()
        """The fault occurrences that change the membership."""

    def record(self, event: MembershipEvent) -> None:
        """Record that a request to change some nodes' stake was sent or has succeeded (``done``).

        Both events of a request have the same ID, ``change``. ``trial`` names the fault occurrence.
        """
        t, nodes = float(event["t"]), frozenset(self._participants.whole(event["nodes"]))
        new_change = _Change(nodes, stake=float(event["stake"]), leaves=bool(event["leaves"]), sent=t)
        change = self._changes.setdefault(event["change"], new_change)
        if event["done"]:
            change.done = t
        insort(self.times, t)
        self.occurrences.add(event["trial"])

    def since(self, t: float) -> float:
        """Return when the possible membership last changed, up to ``t``."""
        index = bisect_right(self.times, t)
        return self.times[index - 1] if index else -inf

    def at(self, t: float) -> Members:
        """Return the range of stakes that nodes may have at ``t``, and the nodes that may have left."""
        # The result changes only at a membership event, so cache it by the number of events up to ``t``.
        # The key also has the total number, so that recording another event invalidates the cache.
        events_so_far = bisect_right(self.times, t)
        key = events_so_far, len(self.times)
        if key not in self._cache:
            self._cache[key] = self._members(t)
        return self._cache[key]

    def away(self, start: float, end: float) -> set[str]:
        """Return the nodes that may have left at some time in ``[start, end]``."""
        times = self.times[bisect_right(self.times, start) : bisect_right(self.times, end)]
        return {node for t in (start, *times) for node in self.at(t).away}

    def _members(self, t: float) -> Members:
        """Compute the lowest and highest stake that each node may have at ``t``, and which may have left.

        A request to change a stake takes effect at some unknown time between being sent and succeeding. For
        example, while a request to raise a stake from 1 to 3 is pending, the lowest stake is 1 and the
        highest is 3. Nodes that no request has touched are omitted.
        """
        sent = [change for change in self._changes.values() if change.sent <= t]
        lowest, highest, away = {}, {}, set()
        for node in {node for change in sent for node in change.nodes}:
            node_changes = [change for change in sent if node in change.nodes]
            succeeded = [change for change in node_changes if change.done <= t]
            # Any change may be in effect, unless the latest successful one has overridden it.
            last_success_sent = max((change.sent for change in succeeded), default=-inf)
            possible = [change for change in node_changes if not _is_overridden(change, last_success_sent)]
            stakes = [change.stake for change in possible]
            # Until a change has succeeded, the node may still have its original stake.
            if last_success_sent == -inf:
                stakes.append(self._participants.stake([node]))
            lowest[node], highest[node] = min(stakes), max(stakes)
            if any(change.leaves for change in possible):
                away.add(node)
        return Members(lowest, highest, frozenset(away))


def _is_overridden(change: _Change, success_sent: float) -> bool:
    """Return whether a change was complete when a later, successful one was sent, at ``success_sent``."""
    return change.done <= success_sent and change.sent < success_sent
