"""The monitor process's samples of a node's processes, stored as changes."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from math import inf
from typing import NamedTuple


class ProcessSample(NamedTuple):
    """A sample of a node's processes at ``t``.

    ``state`` is running, stopped or none. ``born`` is the start time of the oldest process, or None if that
    is unknown or there is no process.
    """

    t: float
    state: str
    born: float | None


@dataclass
class ProcessSamples:
    """One node's process samples. All nodes on a host share ``times``, the host's sample times."""

    times: Sequence[float]
    until: float = inf
    """The time from which samples are invalid."""
    _changes: list[tuple[int, ProcessSample]] = field(default_factory=list)
    """Each change, with the index into ``times`` at which it was first seen."""

    def add(self, state: str | None, born: float | None) -> None:
        """Record a change at the latest sample.

        ``born`` is the start time of the oldest process. If ``state`` is None, only ``born`` changed.
        """
        last_state = self._changes[-1][1].state if self._changes else ""
        sample = ProcessSample(self.times[-1], last_state if state is None else state, born)
        self._changes.append((len(self.times) - 1, sample))

    @property
    def born(self) -> float | None:
        """The start time of the oldest process in the latest sample."""
        return self._changes[-1][1].born if self._changes else None

    def __iter__(self) -> Iterator[ProcessSample]:
        return self.between(-inf, inf)

    def between(self, since: float, until: float) -> Iterator[ProcessSample]:
        """Yield a sample for each of the host's sample times, repeating each change until the next one."""
        first, last = bisect_left(self.times, since), bisect_right(self.times, until)
        ends = [index for index, _ in self._changes[1:]] + [len(self.times)]
        for (start, sample), end in zip(self._changes, ends, strict=True):
            for t in self.times[max(start, first) : min(end, last)]:
                if t < self.until:
                    yield sample._replace(t=t)
