"""Renews the agents' lease during a run. An agent heals its host when the lease expires."""

from __future__ import annotations

from collections.abc import Callable

from runner.engine.clock import RunClock

RENEWALS_PER_LEASE = 4
"""Number of renewals per lease period."""


class LeaseRenewal:
    """Schedules renewals. The ``renew`` callback takes a duration in seconds and raises LinkError."""

    def __init__(self, lasts_s: float, clock: RunClock, renew: Callable[[float], object]) -> None:
        self.lasts_s = lasts_s
        self._clock, self._send_renewal = clock, renew
        self._renewed_at: float | None = None

    @property
    def is_active(self) -> bool:
        """Whether the agents have been given a lease."""
        return self._renewed_at is not None

    @property
    def due_in_s(self) -> float:
        """The seconds until the next renewal; negative if it is overdue."""
        if self._renewed_at is None:
            return float("inf")
        return self._renewed_at + self.lasts_s / RENEWALS_PER_LEASE - self._clock.now()

    def renew_if_due(self) -> None:
        """Renew the lease if a renewal is due. Raises LinkError."""
        if self.due_in_s < 0:
            self.renew()

    def renew(self) -> None:
        """Renew the lease now. Raises LinkError."""
        self._renewed_at = self._clock.now()
        self._send_renewal(self.lasts_s)

    def postpone(self) -> None:
        """Wait a whole interval before the next renewal, so that timeouts do not follow each other."""
        self._renewed_at = self._clock.now()

    def renew_soon(self) -> None:
        """Force a renewal at the next ``renew_if_due``, because an agent may have missed the last one."""
        self._renewed_at = float("-inf")
