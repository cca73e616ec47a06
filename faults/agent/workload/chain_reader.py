"""Follows one node's chain for the keys of a workload, and reads the chain again in the final audit.

Following records when each block appeared. Only the audit decides which keys the node has, so a reorg can
neither hide a loss nor fake a duplicate.

A slot is empty if it is reported missing after a higher block was seen. The audit waives the confirmation
depth ``behind`` for a chain that grew until the workload stopped, added at most one block without keys, and
then none for four usual block intervals. A walk's ``tip`` is a JSON-RPC request for the node's height: no
higher block is requested until the audit's wait is over.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Generator, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import cycle
from math import inf
from time import monotonic
from typing import Any, NamedTuple, TypeVar, Union

from faults.agent.protocol.reply import Refused
from faults.agent.queries.router import QueryRouter
from faults.agent.worker.event_loop import MonitorLoop, MonitorTimer
from faults.agent.workload import number_ranges
from faults.agent.workload.block_source import ABSENT, ERROR, FAILED, PRESENT, TIP, BlockSource, Reply
from faults.agent.workload.found_keys import FoundKeys
from faults.agent.workload.keys import Key, KeyFinder
from faults.agent.workload.outcomes import signature

_POLL_S = 1.0
_SLICE_S = 0.002
"""The longest time for which parsing a block may delay the requests that are due."""
_AUDIT_S = 10.0
"""The audit may take this long after the deadline, or as long as the wait before it."""
AUDIT_SHARE = 0.5
"""On a long chain, it may instead take this fraction of the time for which the reader has followed it."""
_AUDIT_PAUSE_S = 5.0
_RETRIES, _RETRY_S = 3, 0.2
_PROBE_DISTANCES = (2, 3, 4, 5, 6, 7, 8, 12, 16, 24, 32, 64, 128)
"""Distances at which to probe for a block beyond a run of empty slots."""
_FAR_FUTURE = 10**9
_PRUNED_THRESHOLD = 8
"""More missing blocks than this at the start of the chain are taken as pruned, not as empty slots."""
_BLOCKS_PER_EVENT = 200
_QUIET_INTERVALS = 4
"""A chain has come to rest after this many usual block intervals. Random intervals exceed it once in 250."""


class _Pause(NamedTuple):
    seconds: float


R = TypeVar("R")
Steps = Generator[Union[int, _Pause], Any, R]
"""A coroutine that yields a height or ``TIP`` to receive its ``Reply``, or a pause."""


class _Unreadable(Exception):
    """The node's response says nothing about the block."""


class _Block(NamedTuple):
    height: int
    keys: list[Key]
    wrong: list[Key]
    """Keys that are not followed by the value that was sent."""


class _Sighting(NamedTuple):
    """The interval in which a block with this digest of keys appeared, and when it was last seen."""

    digest: int
    appeared_after: float
    appeared_by: float
    last_seen: float


@dataclass
class _Audit:
    """The state of one pass over a node's whole chain during the final read-back."""

    found_keys: FoundKeys
    lowest_served: int | None = None
    on_demand: bool = False
    unconfirmed: deque[_Block] = field(default_factory=deque)
    timings: list[tuple[_Sighting, dict[str, str]]] = field(default_factory=list)


class ChainReader:
    """Reads blocks from the height ``from`` on, until it is closed or the audit is over."""

    def __init__(
        self,
        loop: MonitorLoop,
        asker: QueryRouter,
        finder: KeyFinder,
        described: Mapping[str, Any],
        timeout: float,
    ) -> None:
        """Set up a reader of one node's blocks. Call ``step`` to start it.

        ``described`` has the block query, the first height (``from``) and the confirmation depth
        (``behind``). ``asker`` sends the queries, and ``finder`` extracts keys from blocks.
        """
        self._loop, self._finder = loop, finder
        self._source = BlockSource(loop, asker, described, timeout)
        self.node = self._source.node
        self._first_height, self._confirmation_depth = (
            _integer_field(described, "from", 1),
            _integer_field(described, "behind", 0),
        )
        self._tip = self._confirmed = self._first_height - 1
        """The highest block read, and the highest height that has reached the confirmation depth."""
        self._found_keys = FoundKeys(self.node)
        self._sightings: dict[int, _Sighting] = {}
        """Height → when the current version of that block appeared and was last seen."""
        self._absent_at: dict[int, float] = {}
        """Height → when a request last found no block there."""
        self._probe_distances = cycle(_PROBE_DISTANCES)
        self._has_empty_slots = False
        self._grew_at: deque[float] = deque(maxlen=64)
        """The latest polls that found new blocks."""
        self._polled_at, self._workload_ended_at = -inf, inf
        self._future_block_error: str | None = None
        """The signature of the node's error for a future height; None until it has been probed."""
        self._failure = ""
        """The node's reason for the latest missing block."""
        self._expected_keys: Mapping[int, Sequence[range]] | None = None
        """The keys that the final re-read of the chain (the audit) must find; None until it is requested."""
        self._deadline = self._give_up_at = self._retry_at = inf
        """When the audit stops waiting for missing keys, when it fails, and when its next pass is due."""
        self._began_at = monotonic()
        self._audit_attempts = 0
        self._audit: _Audit | None = None
        self._result: bool | str | None = None
        """True once the audit is complete, the reason if it failed, and None until then."""
        self._timer: MonitorTimer | None = None
        self._steps = self._run()

    def step(self, reply: Reply | None = None) -> None:
        """Run the reading coroutine until it waits: for a block, which is then requested, or for a pause."""
        try:
            request = self._steps.send(reply)
        except StopIteration:
            return
        if isinstance(request, _Pause):
            self._timer = self._loop.at(monotonic() + request.seconds, self.step)
        else:
            self._source.fetch(request, self.step)

    def audit(self, wanted: Mapping[int, Sequence[range]], within: float, stopped_at: float = inf) -> None:
        """Schedule the final audit, which reads the whole chain again to find the written keys.

        ``wanted`` maps each stream to the numbers of its written keys. Some writes may not be in a block yet,
        so the chain is read in repeated passes, until a pass finds all keys or ``within`` seconds are over.
        ``stopped_at`` is when the workload stopped sending. Poll ``result`` for the outcome.
        """
        self._workload_ended_at = stopped_at
        self._expected_keys, self._deadline = wanted, monotonic() + within
        # The last pass starts at the deadline, and needs time of its own.
        self._give_up_at = self._deadline + max(
            within, _AUDIT_S, AUDIT_SHARE * (monotonic() - self._began_at)
        )
        # A first pass starts at this time even if keys are still missing.
        self._retry_at = monotonic() + _AUDIT_PAUSE_S

    def result(self) -> bool | str | None:
        """Return True once the final re-read of the chain is complete, the reason if it failed, else None."""
        if self._result is None and monotonic() >= self._give_up_at:
            self.close()
            self._result = "the blocks could not all be read again in time"
        return self._result

    def report(self, now: float) -> list[dict[str, Any]]:
        """Return the fields of the ``found`` events, which tell the runner the keys in this node's blocks.

        Normally there is at most one event, with the keys found since the last call. The first call after the
        final audit has completed adds the audit's keys, and the times at which their blocks appeared.
        """
        update = self._found_keys.report()
        # Only the audit reports duplicates (``twice``), because a reorg can make a key appear again.
        events = [{name: value for name, value in update.items() if name != "twice"}] if update else []
        audit, self._audit = self._audit, None
        if audit is not None:
            unconfirmed = number_ranges.by_stream(key for block in audit.unconfirmed for key in block.keys)
            fields = {"audit": True, "unconfirmed": unconfirmed, "on_demand": audit.on_demand}
            events.append({**(audit.found_keys.report() or {}), **fields})
            events += self._block_time_events(audit, now)
        return events

    def _block_time_events(self, audit: _Audit, now: float) -> list[dict[str, Any]]:
        """Return the fields of the events that report when each block with keys appeared.

        A block's row has its greatest possible age (None if unknown), its least possible age, and its keys.
        Ages are sent instead of times, because only the event's own time is converted to the runner's clock.
        """
        rows = []
        for sighting, keys in audit.timings:
            max_age_s = None if sighting.appeared_after == -inf else round(now - sighting.appeared_after, 3)
            min_age_s = round(now - sighting.appeared_by, 3)
            rows.append([max_age_s, min_age_s, keys])
        return [
            {"node": self.node, "blocks": rows[start : start + _BLOCKS_PER_EVENT]}
            for start in range(0, len(rows), _BLOCKS_PER_EVENT)
        ]

    def close(self) -> None:
        """Stop reading blocks from the node."""
        self._steps.close()
        self._source.close()
        if self._timer is not None:
            self._timer.cancel()

    def _run(self) -> Steps[None]:
        """Run the reader's main loop: poll the chain for new blocks until the final audit has a result.

        The audit reads the whole chain again, and is attempted only once it has been requested. Read errors
        are retried until the audit's deadline. After the deadline, an error becomes the result.
        """
        while self._result is None:
            expected_keys = self._expected_keys  # None until the audit is requested
            expired = monotonic() >= self._deadline  # the audit's wait for missing keys is over
            try:
                yield from self._probe_future_block()
                yield from self._follow(thorough=expired)
                if expected_keys is not None:
                    yield from self._audit_if_due(expected_keys, expired=expired)
            except _Unreadable as error:
                if expired:
                    self._result = str(error)
            yield _Pause(max(0.0, min(_POLL_S, self._deadline - monotonic())))

    def _audit_if_due(self, expected_keys: Mapping[int, Sequence[range]], *, expired: bool) -> Steps[None]:
        """Make a pass of the final audit, which reads the whole chain again, if a pass is due.

        The first pass starts early if polling has already seen all ``expected_keys``. Otherwise a pass starts
        at the retry time. ``expired`` means that the wait for missing keys is over, which forces a last pass.
        """
        can_start_early = not self._audit_attempts and self._found_keys.has(expected_keys)
        if can_start_early or expired or monotonic() >= self._retry_at:
            yield from self._try_audit(expected_keys, last=expired)

    def _probe_future_block(self) -> Steps[None]:
        """Learn how the node says "no such block", by requesting a block far in the future.

        Some nodes respond with an ordinary error. Its signature is stored, so that the same error can later
        be recognized as a missing block. For any other reply, "" is stored. Once a value is stored, this
        method does nothing. Raises _Unreadable if the node returns a block.
        """
        if self._future_block_error is None and (self._sightings or not self._source.reports_tip):
            reply = yield self._first_height + _FAR_FUTURE
            if reply.state == PRESENT:
                raise _Unreadable("the node returns a block for any height; add 'ok' to 'find'")
            # Remember the error only once the node has served a block: before, it may still be starting.
            if self._sightings:
                self._future_block_error = signature(reply.why) if reply.state == ERROR else ""

    def _follow(self, *, thorough: bool) -> Steps[None]:
        """Read the new blocks up to the tip, and record the keys of those that are deep enough to count.

        Some nodes log every request for a block that they lack, so the node's own report of its tip ends the
        search, unless it is ``thorough``. Raises _Unreadable if the node has never returned a block.
        """
        former_tip, self._polled_at = self._tip, monotonic()
        reported_tip = (yield TIP).height if self._source.reports_tip and not thorough else None
        while reported_tip is None or self._tip < reported_tip:
            distances = self._distances(thorough=thorough, is_due=reported_tip is not None)
            block = yield from self._next_block(self._tip + 1, distances)
            if block is None:
                break
            if block.height != self._tip + 1:
                self._has_empty_slots, thorough = True, False
            if self._tip == former_tip:
                self._grew_at.append(monotonic())
            self._tip = block.height
            yield from self._record_confirmed_keys(block)
        else:
            self._absent_at[self._tip + 1] = self._polled_at
        if not self._sightings:
            problem = (
                f"the node returned no block at or above height {self._first_height}, where read-back starts"
            )
            raise _Unreadable(problem + (f": {self._failure}" if self._failure else ""))

    def _distances(self, *, thorough: bool, is_due: bool) -> tuple[int, ...]:
        """Return how far to look beyond a missing block, which is the end of the chain or an empty slot.

        To save requests, that is the next height and one greater distance, taken in rotation. A chain that
        has never had an empty slot is searched only once a block is due.
        """
        if thorough and not self._found_keys.has(self._expected_keys or {}):
            return 1, *_PROBE_DISTANCES
        interval_s = self._usual_interval_s()
        is_due = is_due or interval_s is None or monotonic() - self._grew_at[-1] > interval_s + _POLL_S / 2
        return (1, next(self._probe_distances)) if is_due or thorough or self._has_empty_slots else ()

    def _usual_interval_s(self) -> float | None:
        """Return the upper quartile of the times between new blocks, which a few halts do not affect."""
        times = list(self._grew_at)
        intervals = sorted(later - earlier for earlier, later in zip(times, times[1:]))
        return max(_POLL_S, intervals[3 * (len(intervals) - 1) // 4]) if len(intervals) > 1 else None

    def _is_at_rest(self) -> bool:
        """Return whether the chain stopped growing together with the workload; an earlier stop is a halt."""
        interval_s = self._usual_interval_s()
        if interval_s is None:
            return False
        quiet_s = _QUIET_INTERVALS * interval_s
        return self._workload_ended_at - quiet_s <= self._grew_at[-1] <= self._polled_at - quiet_s

    def _record_confirmed_keys(self, block: _Block) -> Steps[None]:
        """Record the keys of each height that reaches the confirmation depth with the new tip, ``block``."""
        while self._confirmed < self._tip - self._confirmation_depth:
            height = self._confirmed + 1
            if height == block.height:  # without a confirmation depth, the new block counts at once
                _record_keys(self._found_keys, block)
            elif self._confirmation_depth:
                # Fetch the newly confirmed block again, because a reorg may have replaced it.
                reply = yield from self._fetch(height)
                if reply.state == PRESENT:
                    confirmed_block = yield from self._parse(height, reply)
                    _record_keys(self._found_keys, confirmed_block)
            self._found_keys.height = self._confirmed = height

    def _try_audit(self, expected_keys: Mapping[int, Sequence[range]], *, last: bool) -> Steps[None]:
        """Make one pass of the final re-read of the chain (the audit). Raises _Unreadable.

        The pass becomes the result if it finds all ``expected_keys``, or if it is the ``last`` attempt.
        """
        started_at = monotonic()
        self._audit_attempts += 1
        self._retry_at = started_at + _POLL_S
        audit = yield from self._read_again()
        # A reorg during the pass can move a key to a later block, where it is seen again. Rule that out.
        if audit.found_keys.has_duplicates:
            audit = yield from self._read_again()
        complete = audit.found_keys.has(expected_keys)
        if not complete:
            # Back off in proportion to the time that this pass took.
            self._retry_at = monotonic() + _POLL_S + 4 * (monotonic() - started_at)
            # The missing keys may be in pruned blocks, which would prove no loss. So the node must still
            # serve the lowest block seen so far, and its chain must begin near the first height.
            if audit.lowest_served is not None:
                must_serve_from = min(*self._sightings.keys(), self._first_height + _PRUNED_THRESHOLD)
                if audit.lowest_served > must_serve_from:
                    raise _Unreadable(
                        f"the blocks below height {audit.lowest_served} are not served (pruned?)"
                    )
        if complete or last:
            self._audit, self._result = audit, True

    def _read_again(self) -> Steps[_Audit]:
        """Make one pass of the final audit: read all blocks from the first height to the tip.

        Return the keys that were found, and the times at which their blocks appeared.
        """
        audit, is_at_rest = _Audit(FoundKeys(self.node)), self._is_at_rest()
        last_height, last_with_keys = self._first_height - 1, -2
        while last_height < self._tip:
            # Probing as far as the known tip bridges a run of empty slots of any length.
            distance_to_tip = max(1, self._tip - last_height - 1)
            block = yield from self._next_block(last_height + 1, (1, *_PROBE_DISTANCES, distance_to_tip))
            if block is None:  # the chain has become shorter
                break
            last_height = block.height
            if audit.lowest_served is None:
                audit.lowest_served = last_height
            # A block's keys count as found only once the block has reached the confirmation depth.
            audit.unconfirmed.append(block)
            confirmed_height = last_height - self._confirmation_depth
            while audit.unconfirmed and audit.unconfirmed[0].height <= confirmed_height:
                _record_keys(audit.found_keys, audit.unconfirmed.popleft())
            if block.keys:
                last_with_keys = last_height
                audit.timings.append((self._sightings[last_height], number_ranges.by_stream(block.keys)))
        # One empty block may follow the last write, as in CometBFT.
        audit.on_demand = is_at_rest and last_with_keys >= self._tip - 1
        if audit.on_demand:  # nothing will cause further confirmations
            for block in audit.unconfirmed:
                _record_keys(audit.found_keys, block)
        audit.found_keys.height = last_height - self._confirmation_depth
        return audit

    def _next_block(self, height: int, distances: Iterable[int]) -> Steps[_Block | None]:
        """Return the first block at or above a height, or None at the end of the chain.

        If the height has no block, probe the heights at these ``distances`` above it. Once one has a block,
        read upward from ``height`` again: a slot that still has no block is empty.
        """
        reply = yield from self._fetch(height)
        if reply.state == PRESENT:
            return (yield from self._parse(height, reply))
        self._failure = reply.why
        for distance in distances:
            probe_reply = yield from self._fetch(height + distance)
            if probe_reply.state == PRESENT:
                return (yield from self._first_block_between(height, height + distance))
        return None

    def _first_block_between(self, lowest: int, highest: int) -> Steps[_Block]:
        """Return the first block at or above ``lowest``, given that ``highest`` has just had a block."""
        for slot in range(lowest, highest + 1):
            reply = yield from self._fetch(slot, below_tip=True)
            if reply.state == PRESENT:
                return (yield from self._parse(slot, reply))
        raise _Unreadable(f"block {highest} disappeared while it was read")

    def _fetch(self, height: int, *, below_tip: bool = False) -> Steps[Reply]:
        """Request the block at ``height``, with retries. Raises _Unreadable if all attempts fail.

        A request that ``FAILED`` is always retried. An ``ERROR`` response is ambiguous. Above the tip it may
        just mean "no block yet", so it is returned. At or below the tip it is retried. ``below_tip`` says
        that the caller has already seen a block at this height or above.

        The error by which this node is known to say "no such block" is returned as ``ABSENT``, at any height.
        """
        for _ in range(_RETRIES):
            reply: Reply = yield height
            # The error that this node gives for a far-future height means that the block does not exist.
            if (
                reply.state == ERROR
                and self._future_block_error
                and signature(reply.why) == self._future_block_error
            ):
                reply = reply._replace(state=ABSENT)
            if reply.state == ABSENT:
                self._absent_at[height] = reply.sent
            is_error_below_tip = reply.state == ERROR and (below_tip or height <= self._tip)
            if reply.state != FAILED and not is_error_below_tip:
                return reply
            yield _Pause(_RETRY_S)
        raise _Unreadable(reply.why)

    def _parse(self, height: int, reply: Reply) -> Steps[_Block]:
        """Extract a block's keys from a reply, and record when this version of the block appeared.

        Polling gives only an interval for that time. For example, if the block was absent at 10 s and first
        read at 11 s, it appeared after 10 s and by 11 s.
        """
        block = _Block(height, keys=[], wrong=[])
        appeared_by = monotonic()
        pause_at = appeared_by + _SLICE_S
        for key, intact in self._finder.transactions(reply.body):
            (block.keys if intact else block.wrong).append(key)
            if monotonic() >= pause_at:
                # Yield to the event loop, so that a large block does not delay the workload's requests.
                yield _Pause(1e-6)
                pause_at = monotonic() + _SLICE_S
        digest = sum(map(hash, block.keys))  # identifies this version of the block
        appeared_after = self._absent_at.pop(height, -inf)
        previous = self._sightings.get(height)
        if previous is not None and previous.digest == digest:  # the same block as before
            appeared_after, appeared_by = previous.appeared_after, previous.appeared_by
        elif previous is not None:  # a reorg replaced the block since it was last seen
            appeared_after = max(appeared_after, previous.last_seen)
        elif height > self._tip and self._tip in self._sightings:  # a new block is not older than the tip
            appeared_after = max(appeared_after, self._sightings[self._tip].appeared_after)
        self._sightings[height] = _Sighting(digest, appeared_after, appeared_by, reply.sent)
        return block


def _record_keys(found_keys: FoundKeys, block: _Block) -> None:
    """Record a block's intact keys as found, and the keys whose value differs from what was sent as wrong."""
    for key in block.keys:
        found_keys.record_found(key)
    for key in block.wrong:
        found_keys.note("wrong", key)


def _integer_field(settings: Mapping[str, Any], name: str, default: int) -> int:
    value = settings.get(name, default)
    if isinstance(value, bool) or not isinstance(value, int) or value < 0:
        raise Refused(f"node {settings.get('node')}: {name!r} must be a whole number, not {value!r:.50}")
    return value
