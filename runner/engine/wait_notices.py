"""Rate limiting of the messages that say what a run is waiting for. Pure."""

from __future__ import annotations

ANNOUNCE_AFTER_S = 3.0
"""A shorter wait is not announced."""
REPEAT_S = 15.0
"""The time between two announcements, even if the reason changes, as it may at every block."""


class WaitNotices:
    """Decides when to announce each wait."""

    def __init__(self, after_s: float = ANNOUNCE_AFTER_S) -> None:
        self._after_s = after_s
        self._due_at: dict[str, float] = {}

    def is_due(self, wait: str, reason: str, now: float) -> bool:
        """Return whether to announce a wait with this ``reason`` now. The wait starts with the first call."""
        if now < self._due_at.setdefault(wait, now + self._after_s) or not reason:
            return False
        self._due_at[wait] = now + REPEAT_S
        return True
