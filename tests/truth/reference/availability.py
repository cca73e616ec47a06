"""Reference semantics of ``available``, from a script's faults and the hidden world's progress."""

from __future__ import annotations

from itertools import pairwise

from tests.truth.reference.logic import Truth, graded, longest
from tests.truth.store import Store
from tests.truth.world import World

MARGIN = 4
"""The ticks by which an outage may appear longer or shorter than it was."""


def available(world: World, store: Store, limit: int) -> Truth:
    """Return whether every majority works at least once in ``limit`` ticks between two changes of faults."""
    script = world.script
    changes = {tick for period in script.periods for tick in (period.start, period.end)}
    outages = []
    for start, end in pairwise(sorted({script.steady + 1, script.last + 1, *changes})):
        if quorum := _quorum(world, start):
            outages.append(longest(not _works(world, store, quorum, tick) for tick in range(start, end)))
    worst = max(outages, default=0)
    return graded(true=worst < limit - MARGIN, false=worst > limit + MARGIN)


def _quorum(world: World, tick: int) -> list[str]:
    """Return the running nodes of the side that has a majority, if there is one."""
    script = world.script
    if any(period.kind == "link" and period.start <= tick < period.end for period in script.periods):
        return []
    sides = ([name for name in side if not world.states[tick][name].stopped] for side in script.sides(tick))
    return next((side for side in sides if 2 * len(side) > len(script.nodes)), [])


def _works(world: World, store: Store, quorum: list[str], tick: int) -> bool:
    if world.script.topic == "store":
        return any(store.accepts(name, tick) for name in quorum)
    before, now = (max(world.states[k][name].height() for name in quorum) for k in (tick - 1, tick))
    return now > before
