"""Reference semantics of windows, lists and ``not``: the truth of a whole expectation."""

from __future__ import annotations

from collections.abc import Callable, Iterator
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
from tests.truth.world import ticks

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


def truth_of(scope: Scope) -> Truth:
    """Return whether the scope's expectation is true in the hidden world."""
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
    checked = [member for member in members if any(value is not None for value in member)]
    if len(checked) == len(members):
        return truth
    if all(value in (TRUE, None) for member in checked for value in member):
        return None
    return FALSE if truth == FALSE else BORDERLINE


def timeline(scope: Scope, check: Check, last: int) -> list[Truth]:
    """Return the truth of a check at each tick from the start of the window."""
    modules = SEMANTICS[scope.script.topic]
    function: Callable[..., Truth] = next(getattr(m, check.name) for m in modules if hasattr(m, check.name))
    span = range(scope.first, last + 1)
    if is_cumulative(check) and scope.phase in ("during", "always"):
        values = [function(scope, check, scope.last)] * len(span)
    else:
        values = [unanimous(_readings(scope, function, check, tick)) for tick in span]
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
    inside = values[: scope.last - scope.first + 1]
    failing = longest(value == FALSE for value in inside)
    if not tolerated:
        return graded(
            true=all(value in (TRUE, None) for value in values),
            false=failing > scope.resolution or failing == len(inside),
        )
    doubtful = longest(value != TRUE for value in values)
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
    """Evaluate ``after``: the condition starts to hold in time, holds long enough, and is not lost again."""
    if any(liveness.is_single_jump(scope, check) for check in scope.expectation.checks):
        return FALSE
    size = scope.last - scope.first + 1
    failures = list(stretches(value == FALSE for value in values[:size]))
    visible = {i for failure in failures if len(failure) > min(scope.resolution, size - 1) for i in failure}
    possible = stretches(i not in visible for i in range(len(values)))
    # An observation can be as old as the resolution, so a hold may appear that much longer than it was.
    if not any(r.start <= scope.within and len(r) + scope.resolution >= scope.hold for r in possible):
        return FALSE
    lost = values[size - 1 : size + 1] == [FALSE, FALSE]  # the sample after the close counts too
    if lost and len(failures[-1]) > GAP + 1 + scope.resolution:
        return FALSE
    # A silent node may miss the deadline even though its hidden state is fine.
    silent = [
        any(scope.is_silent(n, scope.first + i) for n in scope.script.nodes) for i in range(len(values))
    ]
    certain = list(
        stretches(value == TRUE and not quiet for value, quiet in zip(values, silent, strict=True))
    )
    delay = scope.poll - 1 + scope.has_gaps
    in_time = [r for r in certain if r.start == 0 or r.start + delay < scope.within]
    lasts = any(len(r) > _longest_hold(scope) + delay or r.stop == len(values) for r in in_time)
    return TRUE if lasts and certain[-1].stop == len(values) and len(certain[-1]) > delay + 1 else BORDERLINE
