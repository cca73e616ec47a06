"""Reads keys back from one node, with one lookup per key.

Missing keys are retried until the deadline, then once more. Only a response after the deadline counts as
evidence that a key is missing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import chain
from time import monotonic

from faults.agent.monitor.event_loop import MonitorLoop, MonitorTimer
from faults.agent.workload.found_keys import FoundKeys
from faults.agent.workload.keys import Key, stream_prefix
from faults.agent.workload.outcomes import ACKED, REFUSED, TWICE, UNKNOWN, UNSENT, WRONG, Outcome
from faults.agent.workload.transports import Transport

_LAST_S = 1.0
"""The last round may take this long, or as long as the wait before it."""
_GIVE_UP_S = 5.0
"""The last round ends early if the node gives no definite response for this long."""
_LATE = "not all keys could be read back in time"
_AT_ONCE = 16
_PAUSE_S = 0.3


class KeyReadBack:
    """Looks up every key in ``of`` (stream → numbers) at one node.

    ``done`` receives True, or the reason why some keys could not be looked up.
    """

    def __init__(
        self,
        loop: MonitorLoop,
        prefix: str,
        of: Mapping[int, Sequence[range]],
        finds: FoundKeys,
        *,
        until: float,
        timeout: float,
        done: Callable[[bool | str], None],
    ) -> None:
        self._loop, self._finds, self._until, self._timeout = loop, finds, until, timeout
        self._end_by = until + max(_LAST_S, until - monotonic())
        self._done, self.node = done, finds.node
        self._beginning = {stream: stream_prefix(prefix, stream) for stream in of}
        self._left: Iterator[Key] = ((s, n) for s, parts in of.items() for numbers in parts for n in numbers)
        self._retries: list[Key] = []
        self._in_flight = 0
        self._last = self._ended = False  # _last: the final round has begun
        self._failure = ""  # why the latest lookup failed
        self._last_response_at = until
        self._stuck = False  # a lookup failed, so the remaining keys wait for the next round
        self._timer: MonitorTimer | None = None
        self._deadline_timer = loop.at(self._end_by, lambda: self._end(self._failure or _LATE))
        self.way: Transport

    def advance(self) -> None:
        """Send lookups up to the concurrency limit."""
        if self._ended:
            return
        self._timer = None
        now = monotonic()
        if not self._last and now >= self._until:
            self._last, self._left = True, chain(self._retries, self._left)
            self._retries = []
        while not self._stuck and self._in_flight < _AT_ONCE:
            key = next(self._left, None)
            if key is None:
                self._left = iter(())
                break
            self._in_flight += 1
            self.way.ask(key, self._beginning[key[0]] + b"%09d" % key[1], now + self._timeout)
        if not self._in_flight:
            self._pause(now)

    def _pause(self, now: float) -> None:
        """End a round: finish the search or schedule a retry."""
        if not self._stuck and not self._retries:
            self._end(True)
        elif now > self._last_response_at + _GIVE_UP_S:
            self._end(self._failure or _LATE)
        else:  # keys that keep failing go last, so that they do not hide the others
            self._left, self._retries, self._stuck = chain(self._left, self._retries), [], False
            at = now + _PAUSE_S if self._last else min(now + _PAUSE_S, self._until)
            self._timer = self._loop.at(at, self.advance)

    def settled(self, key: Key, at: float, outcome: Outcome) -> None:
        """Record the outcome of one lookup."""
        self._in_flight -= 1
        kind, why = outcome
        self._stuck = self._stuck or kind in (UNKNOWN, UNSENT)
        self._failure = why if kind in (UNKNOWN, UNSENT) else ""
        if not self._failure:
            self._last_response_at = max(self._last_response_at, at)
        if kind in (ACKED, TWICE):
            self._finds.record_found(key, twice=kind == TWICE)
        elif kind in (REFUSED, WRONG) and self._last:
            self._finds.note("missing", key)
            if kind == WRONG:
                self._finds.note("wrong", key)
        else:
            self._retries.append(key)
        if self._timer is None:
            self._timer = self._loop.at(0.0, self.advance)

    def _end(self, result: bool | str) -> None:
        self.close()
        self._done(result)

    def close(self) -> None:
        """Stop the search and close its transport."""
        self._ended = True
        self._deadline_timer.cancel()
        if self._timer is not None:
            self._timer.cancel()
        self.way.close()
