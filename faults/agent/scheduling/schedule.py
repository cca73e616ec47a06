"""Changes scheduled in advance: the current generation, its pending changes and their lease.

This module does no I/O. Callers pass in the time.
"""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from typing import Any, NamedTuple


class StaleGeneration(ValueError):
    """A fault schedule's generation (version number) is not newer than the current one."""


class Change(NamedTuple):
    """A timeline change: ``state`` is active from time ``at``, and ``events`` fire once."""

    generation: int
    at: float
    key: str
    state: Mapping[str, Any]
    events: Sequence[Mapping[str, Any]]
    prepared: Mapping[str, Any] | None = None
    """Precomputed data by state section, such as the nftables transaction for ``cuts``."""


_RESEND_TOLERANCE_S = 0.5
"""Tolerance for the time of a resent change, which shifts as the host's clock offset is refined."""
OF_LINKS = ("cuts", "port_cuts", "rejects", "links")
"""State sections that describe links between blocks of nodes. All others are keyed by node."""


def without_nodes(change: Change, names: Container[str]) -> Change:
    """Return the change without the state and events that affect these nodes' processes."""
    # Link sections (``OF_LINKS``) stay as they are. All other sections are keyed by node name.
    state = dict(change.state)
    for part, section in change.state.items():
        if part not in OF_LINKS and section:
            state[part] = {node: entry for node, entry in section.items() if node not in names}
    events = []
    for event in change.events:
        remaining_nodes = (
            {"nodes": [name for name in event["nodes"] if name not in names]} if "nodes" in event else {}
        )
        events.append({**event, **remaining_nodes})
    # ``prepared`` has data that was precomputed from the old state, so it is dropped.
    return change._replace(state=state, events=events, prepared=None)


class Schedule:
    """The pending changes, ordered by scheduled time."""

    def __init__(self) -> None:
        self.generation = -1
        """The version of the list of changes, which rises with each replacement; -1 before the first."""
        self._pending: list[Change] = []
        self._started: dict[str, Change] = {}
        """The started changes of the current generation, by key."""

    def replace(self, generation: int, changes: Sequence[Change]) -> None:
        """Replace all pending changes. Raises StaleGeneration unless ``generation`` is newer than the last.

        A CPU-starved runner may resend changes that have already started. Such repeats are skipped, but only
        up to the first new change. For example, if A and B have started, the schedule A, B, C runs only C.
        The schedule A, X, B runs X and then B again.
        """
        self.check(generation)
        self.generation = generation
        self._pending = sorted(changes, key=lambda change: change.at)
        already_started, self._started = self._started, {}
        while self._pending and _is_same(self._pending[0], already_started.get(self._pending[0].key)):
            repeated = self._pending.pop(0)
            self._started[repeated.key] = repeated

    def check(self, generation: int) -> None:
        """Raise StaleGeneration unless the generation is newer than the current generation."""
        if generation <= self.generation:
            raise StaleGeneration(f"schedule generation {generation} is not newer than {self.generation}")

    @property
    def next_at(self) -> float | None:
        """The scheduled time of the next change."""
        return self._pending[0].at if self._pending else None

    def due(self, now: float) -> Change | None:
        """Remove and return the earliest pending change if it is due at ``now``, and record it as started."""
        if self._pending and self._pending[0].at <= now:
            change = self._pending.pop(0)
            self._started[change.key] = change
            return change
        return None

    def exclude_nodes(self, names: Container[str]) -> None:
        """Exclude the processes of these nodes from all pending changes."""
        self._pending = [without_nodes(change, names) for change in self._pending]

    def clear(self) -> None:
        """Drop the pending changes. Remember the started ones, so that a late resend does not repeat them."""
        self._pending = []


def _is_same(change: Change, started: Change | None) -> bool:
    """Return whether ``change`` is a resent copy of ``started``: equal content, at nearly the same time.

    An immediate change (``at`` 0) is never a copy.
    """
    if started is None or change.at <= 0:
        return False
    is_near = started.at - _RESEND_TOLERANCE_S < change.at < started.at + _RESEND_TOLERANCE_S
    return is_near and (change.state, list(change.events)) == (started.state, list(started.events))


class Lease:
    """The deadline at which active conditions expire unless they are renewed.

    Times are on CLOCK_BOOTTIME, which includes system suspend.
    """

    def __init__(self) -> None:
        self._expires_at: float | None = None

    @property
    def held(self) -> bool:
        """Whether the lease was granted and its expiry has not been detected yet."""
        return self._expires_at is not None

    def renew(self, seconds: float, now: float) -> None:
        """Set the lease to expire ``seconds`` after ``now``."""
        self._expires_at = now + seconds

    def remaining_s(self, now: float) -> float:
        """Return the seconds until expiry, or 0 if the lease has expired or was never granted."""
        return max(0.0, self._expires_at - now) if self._expires_at is not None else 0.0

    def just_expired(self, now: float) -> bool:
        """Return True on the first call after the lease has expired."""
        if self._expires_at is None or now < self._expires_at:
            return False
        self._expires_at = None
        return True
