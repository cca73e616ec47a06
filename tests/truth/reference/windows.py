"""Reference semantics of windows, lists and ``not``: the truth of a whole expectation."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from itertools import combinations

from tests.truth.expectations import Check, is_cumulative
from tests.truth.reference import chains, graphs, liveness, nodes, propagation, workloads
from tests.truth.reference.logic import (
    BORDERLINE,
    FALSE,
    TRUE,
    Truth,
    conjoin,
    graded,
    longest,
    negate,
    stretches,
    unanimous,
)
from tests.truth.reference.scope import GAP, Scope
from tests.truth.timeline import ticks
from tests.truth.world import World

SEMANTICS = {
    "chain": (chains, liveness),
    "facts": (nodes,),
    "graph": (graphs,),
    "process": (nodes,),
    "log": (nodes, propagation),
    "store": (workloads,),
    "ledger": (workloads,),
}
"""For each topic, the modules that have a function named after each of its checks."""
PER_NODE = {"synced", "root", "term", "lag", "height", "progress", "up", "degree", "degree_recovers"}
"""Checks that clearly claim the recovery of each target."""
LIVENESS = {"progress", "fresh_final", "finality_age", "up"}
SAFETY = {"no_crash", "no_conflict", "never_back", "prefix_intact", "no_stale_read", "reorg_depth"}
"""Checks for which the ``within`` of ``during`` gives no grace."""


def truth_of(scope: Scope) -> Truth:
    """Return whether the scope's expectation is true in the hidden world."""
    truth, expectation = _in_window(scope), scope.expectation
    checks = tuple(check for check in expectation.checks if check.name in SAFETY and not check.negated)
    if truth == FALSE or scope.phase != "during" or not (scope.within and checks) or expectation.negated:
        return truth
    options = {key: value for key, value in expectation.options.items() if key != "within"}
    immediate = replace(expectation, checks=checks, options=options)
    safety = _in_window(Scope(scope.world, scope.store, scope.visibility, immediate, scope.occurrence))
    return truth if safety in (TRUE, None) else safety if scope.first <= scope.last else BORDERLINE


def _in_window(scope: Scope) -> Truth:
    """The network is not to blame for a host stall: liveness is true if it would be without the stall."""
    if scope.first > scope.last:  # 'within' leaves only the edge of the fault
        return BORDERLINE
    is_list = len(scope.expectation.checks) > 1 and not scope.expectation.negated
    if is_list and scope.periods and scope.occurrence.is_staggered:
        return _of_members(scope)
    actual = _truth_of(scope)
    if scope.script.stall is None:
        return actual
    unstalled = _truth_of(scope.in_world(World(scope.script, stalls=False)))
    is_liveness = all(c.name in LIVENESS and liveness.is_plain(scope, c) for c in scope.expectation.checks)
    return TRUE if is_liveness and unstalled == TRUE else unanimous((actual, unstalled))


def _of_members(scope: Scope) -> Truth:
    """Evaluate a list whose members may have different windows, because only some skip a fault's ramps."""
    scopes = (
        Scope(scope.world, scope.store, scope.visibility, one, scope.occurrence)
        for one in scope.expectation.members()
    )
    truths = {truth_of(one) for one in scopes}
    if truths == {TRUE} and "tolerate" not in scope.expectation.options:
        return TRUE
    return FALSE if FALSE in truths else BORDERLINE


def _truth_of(scope: Scope) -> Truth:
    checks = scope.expectation.checks
    last = scope.last + (scope.phase == "during")
    if scope.phase == "after":
        last = min(scope.script.last, scope.first + scope.within + _longest_hold(scope))
    members = [timeline(scope, check, last) for check in checks]
    values = [conjoin(column) for column in zip(*members, strict=True)]
    if scope.expectation.negated:
        partly_vacuous = [None in column and conjoin(column) for column in zip(*members, strict=True)]
        values = [BORDERLINE if part else negate(v) for v, part in zip(values, partly_vacuous, strict=True)]
    truth = _recovers(scope, values) if scope.phase == "after" else _throughout(scope, values)
    if truth != FALSE and (unseen := {_coverage(scope, check) for check in checks} - {TRUE}):
        # One false member makes a negated list true, whatever is known of the others.
        return None if None in unseen and truth == TRUE and not scope.expectation.negated else BORDERLINE
    # A counterexample stands, whenever in the window it occurs and whichever faults overlap it.
    refuted = (
        m[scope.last - scope.first] == FALSE for c, m in zip(checks, members, strict=True) if _forbids(c)
    )
    if scope.phase == "after" and any(refuted):
        return FALSE
    checked = [member for member in members if any(value is not None for value in member)]
    if len(checked) == len(members):
        return truth
    if all(value in (TRUE, None) for member in checked for value in member):
        return None
    return FALSE if truth == FALSE else BORDERLINE


def _forbids(check: Check) -> bool:
    """Return whether a check forbids an event at every target."""
    is_plain = check.name in ("no_crash", "no_conflict", "never_back") and not check.negated
    return "share" not in check.fields and (is_plain or (check.name == "log" and check.negated))


def _coverage(scope: Scope, check: Check) -> Truth:
    """Return None if a part of the claim cannot be checked, and true if all of it can."""
    window, is_whole = range(scope.first, scope.last + 1), "share" not in check.fields
    if scope.phase == "after":
        stopped = {n: [scope.states[k][n].stopped for k in window] for n in scope.named(check)}
        # Another fault keeps a target stopped, so that its recovery is never seen.
        if any(all(flags) and name in scope.fault.nodes for name, flags in stopped.items()):
            is_claimed = is_whole and "where" not in check.fields and check.name in PER_NODE
            return None if is_claimed and liveness.is_plain(scope, check) else BORDERLINE
        if any(map(any, stopped.values())):
            return BORDERLINE
    if "where" in check.fields:
        running = (set(scope.named(check)) & set(scope.running(k)) for k in window)
        empty = longest(
            bool(names) and not scope.targets(check, k) for k, names in zip(window, running, strict=True)
        )
        is_gap = (
            is_whole and not is_cumulative(check) and not scope.expectation.options and len(scope.periods) < 2
        )
        if empty:
            return None if is_gap and empty > GAP + 1 + scope.resolution else BORDERLINE
    return TRUE


def timeline(scope: Scope, check: Check, last: int) -> list[Truth]:
    """Return the truth of a check at each tick from the start of the window."""
    modules = SEMANTICS[scope.script.topic]
    function: Callable[..., Truth] = next(getattr(m, check.name) for m in modules if hasattr(m, check.name))
    span = range(scope.first, last + 1)
    if is_cumulative(check) and scope.phase in ("during", "always"):
        scopes = (scope, scope.with_ramps()) if scope.periods and scope.occurrence.is_staggered else (scope,)
        values = [unanimous(function(one, check, one.last) for one in scopes)] * len(span)
    else:
        values = [
            unanimous(_readings(scope, function, check, tick)) if scope.is_inside(tick, 1) else None
            for tick in span
        ]
    return [negate(value) for value in values] if check.negated else values


def _readings(scope: Scope, function: Callable[..., Truth], check: Check, tick: int) -> Iterator[Truth]:
    """Evaluate a check with and without each node that the judge may leave out."""
    if graphs.is_udp_transition(scope, check, tick) and function(scope, check, tick) is not None:
        yield BORDERLINE
    optional = scope.optional(tick)
    for size in range(len(optional), -1, -1):
        for scope.left_out in combinations(optional, size):
            yield function(scope, check, tick)


def _throughout(scope: Scope, values: list[Truth]) -> Truth:
    """Evaluate ``before``, ``during`` and ``always``."""
    tolerated = ticks(scope.expectation.options.get("tolerate", "0s"))
    inside = [
        v if scope.is_inside(k) else None
        for k, v in zip(range(scope.first, scope.last + 1), values, strict=False)
    ]
    # The steady state's hold begins just after its first tick.
    failing = longest(value == FALSE for value in inside[scope.phase == "before" :])
    counted = sum(map(scope.is_inside, range(scope.first, scope.last + 1)))
    if not tolerated:
        return graded(
            true=all(value in (TRUE, None) for value in values),
            false=failing > scope.resolution or inside.count(FALSE) == counted > 0,
        )
    doubtful = longest(value != TRUE for value in values)
    if doubtful and any(c.name == "prefix_intact" and not c.negated for c in scope.expectation.checks):
        doubtful += tolerated  # a replaced block is never tolerated
    ended = scope.phase != "always" or all(value == TRUE for value in values[-scope.poll :])
    return graded(
        true=ended and TRUE in inside and (not doubtful or doubtful + scope.resolution < tolerated),
        false=failing > tolerated + 1 + scope.resolution,
    )


def _longest_hold(scope: Scope) -> int:
    """Return the hold, extended as far as the judge may extend it to cover enough block intervals."""
    if any(check.name == "progress" for check in scope.expectation.checks):
        return max(scope.hold, liveness.longest_look_back(scope))
    return scope.hold


def _recovers(scope: Scope, values: list[Truth]) -> Truth:
    """Evaluate ``after``: the last unbroken period in which the condition holds begins by the deadline."""
    if any(liveness.is_single_jump(scope, check) for check in scope.expectation.checks):
        return FALSE
    return graded(true=_surely_recovers(scope, values), false=_surely_fails(scope, values))


def _surely_fails(scope: Scope, values: list[Truth]) -> bool:
    size, calm = scope.last - scope.first + 1, scope.disturbed - scope.first - 1
    failures = list(stretches(value == FALSE for value in values[: min(size, max(0, calm))]))
    visible = {i for failure in failures if len(failure) > min(scope.resolution, size - 1) for i in failure}
    possible = stretches(i not in visible for i in range(len(values)))
    # An observation can be as old as the resolution, so a hold may appear that much longer than it was.
    if not any(r.start <= scope.within and len(r) + scope.resolution >= scope.hold for r in possible):
        return True
    relapses = (failure for failure in failures if len(failure) > GAP + 1 + scope.resolution)
    return any(relapse.stop > scope.within + scope.resolution for relapse in relapses)


def _surely_recovers(scope: Scope, values: list[Truth]) -> bool:
    def is_certain(tick: int, value: Truth) -> bool:
        """A silent node may miss the deadline even though its hidden state is fine."""
        return value == TRUE and not any(scope.is_silent(name, tick) for name in scope.script.nodes)

    flags = [is_certain(tick, value) for tick, value in enumerate(values, scope.first)]
    if not (certain := list(stretches(flags))):
        return False
    delay = scope.poll - 1 + scope.has_gaps
    breaks = [r.stop for r in stretches(not flag for flag in flags) if len(r) + scope.resolution >= GAP]
    in_time = [r for r in certain if r.start == 0 or r.start + delay < scope.within]
    held = [r for r in in_time if len(r) > _longest_hold(scope) + delay or r.stop == len(values)]
    if _is_excused(scope, held):
        return True
    lasting = [r for r in held if r.start >= max(breaks, default=0)]
    return bool(lasting) and certain[-1].stop == len(values) and len(certain[-1]) > delay + 1


def _is_excused(scope: Scope, holds: list[range]) -> bool:
    """Return whether a complete hold lasts until a later fault begins, in a world without a defect."""
    calm = scope.disturbed - scope.first - 1
    return not scope.script.defects and any(
        r.start + _longest_hold(scope) + 2 < calm <= r.stop for r in holds
    )
