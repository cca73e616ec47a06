"""Reference semantics of the workload predicates, from the writes that the hidden store accepted."""

from __future__ import annotations

from math import ceil, inf

from tests.truth.expectations import Check
from tests.truth.reference.logic import BORDERLINE, Truth, graded, longest
from tests.truth.reference.scope import GRACE, Scope
from tests.truth.timeline import TICK_S, time_of
from tests.truth.visibility import WRITES_PER_S

POLL_S = 2.0
"""Inclusion times are known to this many seconds."""
ENOUGH_REQUESTS = 10


def nothing_lost(scope: Scope, check: Check, tick: int) -> Truth:
    store, writes = scope.store, scope.store.writes.values()
    if scope.script.topic == "ledger":
        return all(store.slots(write, inf) for write in writes)
    later = time_of(scope.script.last) + 60
    found = [(store.get(n, write.key, later), write.value) for write in writes for n in scope.script.nodes]
    if scope.visibility.queries.lookup == "values":
        return all(value == written for value, written in found)
    return all(value is not None for value, _ in found)


def nothing_twice(scope: Scope, check: Check, tick: int) -> Truth:
    return all(len(scope.store.slots(write, inf)) < 2 for write in scope.store.writes.values())


def no_stale_read(scope: Scope, check: Check, tick: int) -> Truth:
    script, store = scope.script, scope.store

    def stale(k: int) -> bool:
        writers = {name for name in _writers(scope) if store.accepts(name, k)}
        return any(
            script.defect("stale", n, k) or (script.defect("total_loss", n, k) and store.has_quorum(n, k))
            for n in script.nodes
            if writers - {n} and scope.is_live(n, k) and not _may_fail_reads(scope, n, k)
        )

    span = range(scope.first, tick + 1)
    # A loss also hits a write that is about to be read.
    spoilers = ("stale", "total_loss", "loss", "corruption")
    if any(d.kind in spoilers and d.start <= tick + 2 and d.end >= scope.first - 2 for d in script.defects):
        return scope.never([True], map(stale, span), 3)
    return graded(true=_is_written(scope, span), false=False)


def _may_fail_reads(scope: Scope, name: str, tick: int) -> bool:
    """Return whether an outage may hide a node's reads and leave no gap: under the fault, or soon after."""
    periods = (*scope.script.stops, *scope.script.partitions)
    return scope.has_gaps and any(name in p.nodes and p.start - 1 <= tick <= p.end + GRACE for p in periods)


def included(scope: Scope, check: Check, tick: int) -> Truth:
    store, limit_s = scope.store, float(check.fields["latency"][:-1])
    start, end = time_of(scope.first), time_of(tick)
    # The judge counts writes by whole seconds.
    near = [w for w in store.writes.values() if start - 1.5 <= w.t <= end + 1.5]
    latencies = {write: min(store.slots(write, inf), default=inf) - write.t for write in near}
    late = sum(s > limit_s + POLL_S for w, s in latencies.items() if start + 1 <= w.t <= end - 1)
    written = tick - scope.first > 4 and _is_written(scope, range(scope.first, tick + 1))
    return graded(
        true=written and max(latencies.values()) <= limit_s - POLL_S,
        false=late > len(near) * (1 - int(check.fields["share"][:-1]) / 100),
    )


def serves(scope: Scope, check: Check, tick: int) -> Truth:
    names = [name for name in scope.targets(check, tick) if name in _writers(scope)]
    if not names:
        return BORDERLINE if scope.targets(check, tick) else None
    look_back = ceil(ENOUGH_REQUESTS * len(_writers(scope)) / len(names) / WRITES_PER_S / TICK_S) + 1
    is_timed = scope.phase == "after" or "tolerate" in scope.expectation.options
    if scope.first + look_back > (tick if is_timed else scope.last):
        return BORDERLINE
    tick = max(tick, scope.first + look_back)
    span, quick = range(max(scope.first - 1, tick - look_back - 1), tick + 1), "latency" not in check.fields
    failing = [sum(not scope.store.accepts(n, k) for n in names) for k in span]
    slow = [sum(quick and bool(scope.script.defect("sluggish", n, k)) for n in names) for k in span]
    restarted = not all(scope.is_live(name, k) for name in names for k in span)
    return graded(
        true=not any(failing + slow),
        false=not restarted and (min(failing) > 0 or 2 * min(slow) > len(names)),
    )


def _writers(scope: Scope) -> tuple[str, ...]:
    return ("n1",) if scope.visibility.queries.one_writer else scope.script.nodes


def _is_written(scope: Scope, span: range) -> bool:
    """Return whether writes are accepted all the time; otherwise there may be too little to check."""
    return not longest(not any(scope.store.accepts(n, k) for n in _writers(scope)) for k in span)
