"""The results derived from a workload's read-back: missing writes and inclusion counts."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from runner.workload.bitset import Bitset

WritesByStream = Mapping[int, Bitset]
"""Stream number → request numbers."""


@dataclass(frozen=True)
class MissingWrites:
    """The acknowledged writes that were not read back."""

    lost: Mapping[str, WritesByStream] = field(default_factory=dict)
    """Reader → the writes that it definitely lacks."""
    pending: Mapping[str, WritesByStream] = field(default_factory=dict)
    """Reader → the writes that its chain has not advanced far enough to include."""
    unread: Mapping[str, str] = field(default_factory=dict)
    """Reader → the reason why its read-back is incomplete."""
    wrong: Mapping[str, WritesByStream] = field(default_factory=dict)
    """Reader → the lost writes whose key is present with another value."""


@dataclass(frozen=True)
class InterimReadBack:
    """A read-back between two steps, of the writes in ``of``. It began at the time ``at``."""

    at: float
    of: WritesByStream
    missing: Mapping[str, WritesByStream]
    """Each reader whose read-back was complete → the writes that it lacked."""
    twice: Mapping[str, WritesByStream]
    unconfirmed: Mapping[str, WritesByStream]


@dataclass(frozen=True)
class Inclusion:
    """Cumulative write counts for each whole second since the workload started.

    ``surely`` and ``maybe`` are the lower and upper bound on acknowledged writes included in time.
    ``unheard`` counts writes without a recorded response.
    """

    acknowledged: Sequence[int]
    surely: Sequence[int]
    maybe: Sequence[int]
    unheard: Sequence[int]

    def between(self, start: int, end: int) -> tuple[int, int, int, int]:
        """Count the writes scheduled in seconds ``[start, end)``, from the cumulative counts.

        Returns (acknowledged, certainly included in time, possibly included in time, without a response).
        """
        # Clamp both seconds to the recorded range. All four sequences have the same length.
        last_second = len(self.maybe) - 1
        first = min(max(start, 0), last_second)
        last = min(max(end, 0), last_second)
        acknowledged = self.acknowledged[last] - self.acknowledged[first]
        certainly_included = self.surely[last] - self.surely[first]
        possibly_included = self.maybe[last] - self.maybe[first]
        without_response = self.unheard[last] - self.unheard[first]
        return acknowledged, certainly_included, possibly_included, without_response
