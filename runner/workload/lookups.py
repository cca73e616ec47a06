"""The results of a workload's lookups: self-tests, and reads of newly acknowledged writes."""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from dataclasses import dataclass, field

_BUCKET_S = 0.1


@dataclass
class Controls:
    """Self-test results of a key lookup: whether it finds written keys and rejects unsent ones."""

    compares_values: bool = False
    finds_written: bool = False
    """Whether the lookup has found a written key, at any node and at any time."""
    failure: str = ""
    """The latest response for a written key that was not found."""
    rejects_unsent: dict[str, bool] = field(default_factory=dict)
    """Node → whether a key that was never sent was not found."""
    mismatches: dict[str, str] = field(default_factory=dict)
    """Node → the first other value that the lookup returned, quoted with its key."""


class ReadTimes:
    """The times at which one node was queried for another node's writes, in buckets of 0.1 s."""

    def __init__(self) -> None:
        self._times, self._counts = array("d"), array("I")

    def add(self, t: float, count: int = 1) -> None:
        """Record answered reads sent at ``t``: in the preceding bucket if it is recent, else in a new one."""
        index = bisect_right(self._times, t)
        if index and t - self._times[index - 1] < _BUCKET_S:
            self._counts[index - 1] += count
        else:
            self._times.insert(index, t)
            self._counts.insert(index, count)

    def count(self, start: float, end: float) -> int:
        """Count the reads in an interval."""
        return sum(self._counts[self._slice(start, end)])

    def times(self, start: float, end: float) -> array[float]:
        """Return the times of the buckets in an interval."""
        return self._times[self._slice(start, end)]

    def _slice(self, start: float, end: float) -> slice:
        return slice(bisect_left(self._times, start), bisect_right(self._times, end))


@dataclass(frozen=True, order=True)
class StaleRead:
    """A read that did not return an acknowledged write. ``count`` includes the reads grouped with it."""

    t: float
    reader: str
    stream: int
    number: int
    wrong_value: bool
    count: int


@dataclass
class Reads:
    """All reads of a workload's ``read`` request."""

    readers: tuple[str, ...] = ()
    """The nodes that are to be read; empty in journals without controls."""
    fanout: int = 1
    """The number of readers, taken round-robin, at which each write is read."""
    rotation_s: float = 0.0
    """The time needed to visit all readers on other hosts, where keys are relayed by the runner."""
    times_by_reader: dict[str, dict[str, ReadTimes]] = field(default_factory=dict)
    """Reader → writer → the reads with a definite response, stale or not."""
    stale: list[StaleRead] = field(default_factory=list)
    """In order of time."""
    failures: dict[str, str] = field(default_factory=dict)
    """Reader → the latest reason why a read had no definite response."""

    def count(self, start: float, end: float) -> int:
        """Count the answered reads in an interval."""
        return sum(
            times.count(start, end) for pairs in self.times_by_reader.values() for times in pairs.values()
        )
