"""Reads keys back from one node, with one lookup per key.

Missing keys are retried until the deadline, then once more. Only a response after the deadline counts as
evidence that a key is missing.

Optional keys need not exist, so their first definite response is final. They come last: by then the node has
caught up with the acknowledged writes, and their lookups cannot take time from those writes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import chain
from time import monotonic
from types import MappingProxyType

from faults.agent.worker.event_loop import MonitorLoop, MonitorTimer
from faults.agent.workload.found_keys import FoundKeys
from faults.agent.workload.keys import Key, stream_prefix
from faults.agent.workload.outcomes import ACKED, REFUSED, TWICE, UNKNOWN, UNSENT, WRONG, Outcome
from faults.agent.workload.transports import Transport

OPTIONAL_S = 120.0
"""The further time for optional keys. Most are absent, which many stores are slow to establish."""
_FINAL_ROUND_S = 1.0
"""The last round may take this long, or as long as the wait before it."""
_PER_KEY_S, MANY_KEYS_S = 0.2, 300.0
"""With many keys, it may instead take the first time for each key, up to the second in total."""
_LEAST_PER_KEY_S = 0.005
_GIVE_UP_S = 5.0
"""The last round ends early if the node gives no definite response for this long."""
_TOO_LATE = "not all keys could be read back in time"
_MAX_IN_FLIGHT = 16
_PAUSE_S = 0.3


def lookups_s(keys: int) -> float:
    """Return the time allowed for the last round. Only the keys of a very long run need over five minutes."""
    return min(_PER_KEY_S * keys, max(MANY_KEYS_S, _LEAST_PER_KEY_S * keys))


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
        optional: Mapping[int, Sequence[range]] = MappingProxyType({}),
        until: float,
        timeout: float,
        done: Callable[[bool | str], None],
    ) -> None:
        """Prepare a read-back that records into ``finds`` and retries missing keys until ``until``.

        ``of`` maps each stream to the numbers of its keys, which begin with ``prefix``. ``timeout`` limits
        one lookup. ``done`` receives True once all keys have a result, or else the reason for giving up.
        The ``optional`` keys do not affect that result: those without a response are noted as unconfirmed.

        The caller sets ``transport``, and then calls ``advance``.
        """
        self._loop, self._found_keys, self._deadline, self._timeout = loop, finds, until, timeout
        keys = sum(len(numbers) for ranges in of.values() for numbers in ranges)
        self._hard_deadline = until + max(_FINAL_ROUND_S, until - monotonic(), lookups_s(keys))
        self._done, self.node = done, finds.node
        self._key_prefixes = {stream: stream_prefix(prefix, stream) for stream in (*of, *optional)}
        self._remaining, self._optional = _keys(of), optional
        self._retries: list[Key] = []
        self._in_flight: list[Key] = []
        self._only_optional_left = False
        self._is_final_round = self._ended = False
        self._failure = ""  # why the latest lookup failed
        self._last_response_at = until  # a node's silence counts only from the deadline on
        self._round_failed = False  # a lookup failed, so the remaining keys wait for the next round
        self._timer: MonitorTimer | None = None
        self._deadline_timer = loop.at(self._hard_deadline, lambda: self._finish(self._failure or _TOO_LATE))
        self.transport: Transport

    def advance(self) -> None:
        """Send lookups up to the concurrency limit, and end the round once none is in flight."""
        if self._ended:
            return
        self._timer = None
        now = monotonic()
        # At the deadline, begin the final round, which includes all keys that were missing so far.
        if not self._is_final_round and now >= self._deadline:
            self._is_final_round, self._remaining = True, chain(self._retries, self._remaining)
            self._retries = []
        while not self._round_failed and len(self._in_flight) < _MAX_IN_FLIGHT:
            key = next(self._remaining, None)
            if key is None:
                self._remaining = iter(())
                break
            self._in_flight.append(key)
            stream, number = key
            self.transport.ask(key, self._key_prefixes[stream] + b"%09d" % number, now + self._timeout)
        if not self._in_flight:
            self._end_round(now)

    def _end_round(self, now: float) -> None:
        """End a round of lookups: succeed if no key is left, give up on a silent node, or retry later."""
        is_complete = not self._round_failed and not self._retries
        if is_complete and self._optional and not self._only_optional_left:
            self._only_optional_left = self._is_final_round = True
            self._remaining, self._last_response_at = _keys(self._optional), now
            self._deadline_timer.cancel()
            self._deadline_timer = self._loop.at(self._hard_deadline + OPTIONAL_S, lambda: self._finish(True))
            self.advance()
        elif is_complete:
            self._finish(True)
        elif now > self._last_response_at + _GIVE_UP_S:
            self._finish(self._failure or _TOO_LATE)
        else:  # keys that keep failing go last, so that they do not hide the others
            self._remaining = chain(self._remaining, self._retries)
            self._retries, self._round_failed = [], False
            # Pause before the next round, but start the final round on time.
            at = now + _PAUSE_S if self._is_final_round else min(now + _PAUSE_S, self._deadline)
            self._timer = self._loop.at(at, self.advance)

    def settled(self, key: Key, at: float, outcome: Outcome) -> None:
        """Record the outcome of a lookup that ended at the time ``at``, and schedule the next lookups.

        The key is recorded as found or missing, or else queued for a retry.
        """
        self._in_flight.remove(key)
        kind, reason = outcome
        lookup_failed = kind in (UNKNOWN, UNSENT)
        self._round_failed = self._round_failed or lookup_failed
        self._failure = reason if lookup_failed else ""
        if not self._failure:
            self._last_response_at = max(self._last_response_at, at)
        # ACKED means found, TWICE found more than once, REFUSED not found, and WRONG found with another
        # value. A key counts as missing only in the final round, which begins at the deadline.
        if kind in (ACKED, TWICE):
            self._found_keys.record_found(key, twice=kind == TWICE)
        elif kind in (REFUSED, WRONG) and self._is_final_round:
            self._found_keys.note("missing", key)
            if kind == WRONG and not self._only_optional_left:
                self._found_keys.note_wrong(key, reason)
        else:
            self._retries.append(key)
        if self._timer is None:
            self._timer = self._loop.at(0.0, self.advance)  # as soon as possible

    def _finish(self, result: bool | str) -> None:
        self.close()
        if self._only_optional_left:
            for key in chain(self._in_flight, self._retries, self._remaining):
                self._found_keys.note("unconfirmed", key)
        self._done(self._only_optional_left or result)

    def close(self) -> None:
        """Stop the read-back and close its transport."""
        self._ended = True
        self._deadline_timer.cancel()
        if self._timer is not None:
            self._timer.cancel()
        self.transport.close()


def _keys(of: Mapping[int, Sequence[range]]) -> Iterator[Key]:
    return ((stream, number) for stream, ranges in of.items() for numbers in ranges for number in numbers)
