"""Reference semantics of the safety predicates and counted facts of chains."""

from __future__ import annotations

from functools import lru_cache
from itertools import combinations, pairwise

from tests.truth.expectations import Check
from tests.truth.reference.logic import (
    BORDERLINE,
    TRUE,
    Truth,
    compare,
    conjoin,
    graded,
    meets_share,
    over_share,
    unanimous,
)
from tests.truth.reference.scope import Scope
from tests.truth.timeline import TICK_S
from tests.truth.visibility import NO_HISTORY
from tests.truth.world import Blocks

LOOKUP = 3
"""Ticks that it may take to query nodes for a common height."""
CONFIRMATION = 10
"""Ticks for which a block that was read again counts as intact."""
EMPTY_SLOT = 6
"""Ticks that it may take to show that a slot is empty."""
UNCOMPARED = 5
"""Blocks in a row that a node may report without any other node reporting their heights."""


@lru_cache(maxsize=4096)
def divergence(a: Blocks, b: Blocks) -> int:
    """Return the number of heights of the shorter chain from the first difference on; 0 for a prefix."""
    common = min(len(a), len(b))
    return next((common - height for height in range(common) if a[height] != b[height]), 0)


def _chain(scope: Scope, name: str, fact: str, tick: int) -> Blocks:
    return scope.states[min(max(tick, 0), scope.script.last)][name].chain(fact)


def _shows_history(scope: Scope) -> bool:
    """Return whether the queries can read a block again after newer ones have buried it."""
    audited = scope.phase == "always" and any(
        defect.kind.endswith("rewrite") for defect in scope.script.defects
    )
    failing = any(outage.kind == NO_HISTORY for outage in scope.visibility.outages)
    return scope.visibility.queries.blocks == "by height" and (audited or not failing)


def _delay(scope: Scope) -> int:
    """Return the ticks that it may take to compare two nodes whose tips differ."""
    disjoint = any(defect.kind == "alternating_fork" for defect in scope.script.defects)
    if _shows_history(scope):
        return LOOKUP + (EMPTY_SLOT + scope.script.startup) * disjoint
    return (UNCOMPARED + 2) * 2 * scope.script.block_ticks if disjoint else LOOKUP


def agree(scope: Scope, check: Check, tick: int) -> Truth:
    fact, lag = check.fields["fact"], check.fields.get("lag", 1)

    def among(names: list[str], share: str | int) -> Truth:
        heights = {name: scope.states[tick][name].height(fact) for name in names}

        def holds(forks_at: int, highest_tip: bool) -> bool:
            chains = {name: _chain(scope, name, fact, forks_at) for name in names}
            sizes = []
            for tip in names:
                behind = [heights[tip] - heights[n] for n in names if not divergence(chains[tip], chains[n])]
                if not highest_tip or min(behind) >= 0:
                    sizes.append(sum(0 <= blocks <= lag for blocks in behind))
            return meets_share(share, max(sizes), len(names))

        # Enough nodes may agree with each other while another is ahead of them on the same chain.
        level = len(set(heights.values())) == 1
        recent = range(tick if level else tick - _delay(scope), tick + 1)
        return unanimous(holds(k, highest) for k in recent for highest in {True, share == "all"})

    return scope.relation(check, tick, among)


def no_conflict(scope: Scope, check: Check, tick: int) -> Truth:
    fact, names = check.fields["fact"], scope.selected(check, tick)
    if not names:
        return None
    if len(names) == 1:
        together = _no_conflict_among(scope, fact, scope.compared(check), tick)
        if not any(scope.is_live(names[0], k) for k in range(scope.first, tick + 1)):
            return BORDERLINE
        at_fault = all(defect.nodes == tuple(names) for defect in scope.script.defects)
        return together if together == TRUE or at_fault else BORDERLINE
    return _no_conflict_among(scope, fact, names, tick)


def _no_conflict_among(scope: Scope, fact: str, names: list[str], tick: int) -> Truth:
    ever = {_chain(scope, name, fact, k) for name in names for k in range(tick + 2)}
    longest_chain = max(ever, key=len)
    if not any(divergence(chain, longest_chain) for chain in ever):
        return TRUE if sum(scope.is_live(name, tick) for name in names) > 1 else BORDERLINE

    def conflict(k: int) -> bool:
        chains = [_chain(scope, name, fact, k) for name in names if scope.is_live(name, k)]
        if len(names) > 1 and _shows_history(scope):
            chains.append(_chain(scope, names[0], fact, scope.script.steady))
        return any(divergence(a, b) for a, b in combinations(chains, 2))

    # A conflict that was hidden and is over before the window opens is outside the window's coverage.
    return scope.never(
        [True], map(conflict, range(scope.first if scope.resolution else 0, tick + 1)), _delay(scope)
    )


def never_back(scope: Scope, check: Check, tick: int) -> Truth:
    fact = check.fields["fact"]

    def lost(old: Blocks, new: Blocks, hashes: bool) -> bool:
        return len(new) < len(old) or (hashes and fact != "height" and new[: len(old)] != old)

    def one(name: str) -> Truth:
        live = [k for k in range(scope.first, tick + 1) if scope.is_live(name, k)]
        if not live:
            return scope.unreported(name, tick)
        chains = [state[name].chain(fact) for state in scope.states[: tick + 2]]
        falls = [k for k in range(1, len(chains)) if lost(chains[k - 1], chains[k], True)]
        if not (inside := [k for k in falls if k >= scope.first]):
            return BORDERLINE if falls else TRUE
        old = chains[scope.script.steady if scope.resolution else inside[0] - 1]
        flags = (lost(old, chains[k], _shows_history(scope)) for k in live if k >= inside[0])
        return scope.never([True], flags, LOOKUP)

    return over_share(check.fields.get("share", "all"), map(one, scope.selected(check, tick)))


def fresh_final(scope: Scope, check: Check, tick: int) -> Truth:
    around = range(max(0, scope.first - 1 - scope.resolution), scope.first + 1)
    tops = {max(node.height() for node in scope.states[k].values()) for k in around}
    # Only reported heights count.
    seen = (
        [s.height() for n, s in scope.states[k].items() if not scope.visibility.outage(n, k)] for k in around
    )
    tops |= {max(heights) for heights in seen if heights}
    return scope.each(check, tick, lambda n: unanimous(scope.states[tick][n].final > top for top in tops))


def prefix_intact(scope: Scope, check: Check, tick: int) -> Truth:
    starts = sorted(one.whole.start - 1 for one in scope.script.occurrences if one.whole.start <= tick)
    anchors = (
        [scope.script.steady, *starts] if scope.phase == "always" else [scope.occurrence.whole.start - 1]
    )
    delay = LOOKUP if scope.is_fully_observed else CONFIRMATION
    # Nothing shows an intact prefix before the window's first lookup has returned.
    until = min(scope.script.last, max(tick, scope.first + LOOKUP))

    def since(name: str, anchor: int) -> Truth:
        old = _chain(scope, name, "finalized", anchor)
        recent = (_chain(scope, name, "finalized", k) for k in range(max(anchor, tick - delay), until + 1))
        return unanimous(chain[: len(old)] == old for chain in recent)

    def one(name: str) -> Truth:
        intact = conjoin([since(name, anchor) for anchor in anchors])
        is_capped = str(check.fields.get("share")).startswith(("exactly", "at most"))
        if is_capped and scope.states[max(0, tick - LOOKUP - scope.script.startup)][name].stopped:
            return BORDERLINE  # it cannot exceed the share before its first lookup has returned
        # The prefix may also reach to a later fault that began before the window.
        later = [k for k in starts if anchors[-1] < k < scope.first]
        return intact if intact != TRUE or all(since(name, k) == TRUE for k in later) else BORDERLINE

    return scope.each(check, tick, one)


def height(scope: Scope, check: Check, tick: int) -> Truth:
    return scope.each(check, tick, lambda n: compare(check.fields["is"], scope.states[tick][n].height()))


def lag(scope: Scope, check: Check, tick: int) -> Truth:
    heights = {name: scope.states[tick][name].height() for name in scope.running(tick)}
    return scope.each(check, tick, lambda n: compare(check.fields["is"], max(heights.values()) - heights[n]))


def finality_age(scope: Scope, check: Check, tick: int) -> Truth:
    def one(name: str) -> Truth:
        since = tick
        while since and scope.states[since - 1][name].final == scope.states[tick][name].final:
            since -= 1
        ages = (tick - since - 1 - scope.script.startup - scope.resolution, tick - since + 1)
        return unanimous(compare(check.fields["is"], age * TICK_S) for age in ages)

    return scope.each(check, tick, one)


def reorg_depth(scope: Scope, check: Check, tick: int) -> Truth:
    return scope.each(check, tick, lambda name: _depth_bound(check, *_reorgs(scope, name, tick)))


def fork_depth(scope: Scope, check: Check, tick: int) -> Truth:
    def one(name: str) -> Truth:
        depths = [
            max(divergence(_chain(scope, name, "head", k), _chain(scope, n, "head", k)) for n in running)
            for k in range(tick - _delay(scope), tick + 1)
        ]
        least, most = _reorgs(scope, name, tick)
        return _depth_bound(check, max(least, _seen_depth(scope, min(depths))), max(most, *depths))

    running = scope.running(tick)
    return scope.each(check, tick, one)


def _reorgs(scope: Scope, name: str, tick: int) -> tuple[int, int]:
    """Return the least and the greatest reorg depth that a correct judge may have counted by the tick."""
    if ("reorgs", name) not in scope.cache:
        chains = [state[name].blocks for state in scope.states]
        scope.cache["reorgs", name] = {
            k: depth
            for k, (old, new) in enumerate(pairwise(chains), 1)
            if (depth := divergence(old, new) + max(0, len(old) - len(new)))
        }
    reorgs = scope.cache["reorgs", name].items()
    most = max((depth for k, depth in reorgs if k <= tick), default=0)
    if scope.resolution or not _shows_history(scope):
        return 0, most
    if scope.states[tick][name].restarts and any(d.kind == "rollback" for d in scope.script.defects):
        return 0, most  # a restarted node may replay the same chain from a lower height
    settled = tick - LOOKUP - scope.script.startup
    return _seen_depth(scope, max((d for k, d in reorgs if scope.first <= k <= settled), default=0)), most


def _seen_depth(scope: Scope, depth: int) -> int:
    """Return a depth without the blocks that can pass between two samples."""
    return max(0, depth - scope.script.burst - bool(scope.script.empty_every))


def _depth_bound(check: Check, least: int, most: int) -> Truth:
    return graded(true=compare(check.fields["is"], most), false=not compare(check.fields["is"], least))
