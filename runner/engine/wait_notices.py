"""Rate limiting of the messages that say what a run is waiting for. Pure."""

from __future__ import annotations

import re

ANNOUNCE_AFTER_S = 3.0
"""A shorter wait is not announced, and announcements are at least this far apart."""
REPEAT_S = 15.0
"""The interval at which an unchanged reason is repeated."""
_VALUES = re.compile(r"(?<![\w-])(?:0x)?[0-9a-fA-F.]*[0-9][0-9a-fA-F.]*")


class WaitNotices:
    """Decides when to announce each wait. Changing heights and hashes are no news, but other nodes are.

    With ``repeat`` false, each reason is announced only once.
    """

    def __init__(self, *, repeat: bool = True) -> None:
        self._repeat = repeat
        self._announced: set[tuple[str, str]] = set()
        self._last: dict[str, tuple[float, str | None]] = {}

    def is_due(self, wait: str, reason: str, now: float) -> bool:
        """Return whether to print now that the run is still waiting, and if so, record the announcement.

        ``wait`` names the wait, which starts with the first call. A new ``reason`` is due
        ``ANNOUNCE_AFTER_S`` after that start, or after the previous announcement. An unchanged reason is due
        only after ``REPEAT_S``, and never again if repeats are turned off.
        """
        # Strip numbers and hashes, so that a reason that differs only in those counts as unchanged.
        subject = _VALUES.sub("", reason)
        last_at, last_subject = self._last.setdefault(wait, (now, None))
        min_interval_s = REPEAT_S if subject == last_subject else ANNOUNCE_AFTER_S
        if now - last_at < min_interval_s:
            return False
        if not self._repeat:
            if (wait, subject) in self._announced:
                return False
            self._announced.add((wait, subject))
        self._last[wait] = now, subject
        return True
