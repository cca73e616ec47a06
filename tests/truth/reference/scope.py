"""The window and the resolution with which the reference evaluates one expectation.

The constants restate docs/soundness.md and docs/contributing/judging.md in ticks. They are deliberately not
imported from the product.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import cached_property
from itertools import pairwise
from typing import Any

from tests.truth.expectations import Check, Expectation, is_cumulative
from tests.truth.monitor import RECENT_BLOCKS
from tests.truth.reference.logic import BORDERLINE, FALSE, TRUE, Truth, compare, graded, longest, over_share
from tests.truth.store import Store
from tests.truth.timeline import STEP, Episode, Occurrence, ticks
from tests.truth.visibility import BROKEN_LOOKUPS, SILENCES, Visibility
from tests.truth.world import Script, World

GAP = 4
"""The resolution of sampled facts, 2 s."""
GRACE = 20
"""The longest start-up grace."""
HOLD = 6
"""The default ``hold``."""
EFFECTS = {"stalled", "isolated", "degree", "components", "diameter", "edge_connectivity"}
"""The checks that usually describe what a fault does, instead of what it must not do."""
SAFETY = {"no_conflict", "never_back", "prefix_intact", "no_crash"}
"""The checks whose counterexamples a host stall cannot explain."""


def judged_occurrences(script: Script, expectation: Expectation) -> list[Occurrence]:
    """Return the occurrences that get a result each. Without a step, all faults count as one."""
    if expectation.phase in ("during", "after") and expectation.step != "faults":
        return [one for one in script.occurrences if one.step == expectation.step]
    return [Occurrence("faults", "faults", tuple(sorted(script.periods, key=lambda period: period.start)))]


def _active(occurrence: Occurrence, expectation: Expectation, *, ramps: bool) -> tuple[Episode, ...]:
    """Return the periods of ``during``: each flap, or the whole step.

    The ramps of a staggered fault are left out for a partition, or if the condition describes the effect.
    """
    periods, whole = occurrence.periods, occurrence.whole
    if occurrence.flaps:
        return periods
    sampled = [check for check in expectation.checks if not is_cumulative(check)]
    describes = expectation.negated or any(check.negated or check.name in EFFECTS for check in sampled)
    full = replace(whole, start=periods[-1].start, end=periods[0].end)
    return (
        full if (whole.kind == "partition" or describes) and full.start < full.end and not ramps else whole,
    )


class Scope:
    """An expectation's window in a world, from tick ``first`` to tick ``last`` inclusive."""

    def __init__(
        self,
        world: World,
        store: Store,
        visibility: Visibility,
        expectation: Expectation,
        occurrence: Occurrence,
        *,
        ramps: bool = False,
    ) -> None:
        self.world, self.script, self.states, self.store = world, world.script, world.states, store
        self.visibility, self.expectation, self.phase = visibility, expectation, expectation.phase
        options, script = expectation.options, world.script
        self.occurrence, self.fault = occurrence, occurrence.whole
        self.periods = _active(occurrence, expectation, ramps=ramps) if self.phase == "during" else ()
        if self.periods:
            self.fault = replace(self.fault, start=self.periods[0].start, end=self.periods[-1].end)
        self.within = ticks(options.get("within", "0s"))
        self.hold = ticks(options["hold"]) if "hold" in options else HOLD
        self.first, self.last = {
            "before": (script.steady - self.hold, script.steady),
            "during": (self.fault.start + self.within, self.fault.end - 2),
            "after": (self.fault.end, self.fault.end + self.within + self.hold - 1),
            "always": (script.steady + 1, script.last),
        }[self.phase]
        self.left_out: tuple[str, ...] = ()
        """Which of the ``optional`` nodes the reading being evaluated leaves out."""
        self.cache: dict[Any, Any] = {}
        self._named: dict[int, list[str]] = {}
        self._optional: dict[int, tuple[str, ...]] = {}

    def in_world(self, world: World) -> Scope:
        """Return the same window in another world."""
        return Scope(world, self.store, self.visibility, self.expectation, self.occurrence)

    def with_ramps(self) -> Scope:
        """Return the window that covers the whole of a staggered fault."""
        return Scope(self.world, self.store, self.visibility, self.expectation, self.occurrence, ramps=True)

    def is_inside(self, tick: int, margin: int = 0) -> bool:
        """Return whether a tick is not between two flaps. ``margin`` includes the tick just before a heal."""
        return not self.periods or any(
            p.start + self.within <= tick <= p.end - 2 + margin for p in self.periods
        )

    @cached_property
    def other_periods(self) -> list[Episode]:
        """The active periods of the faults that are not judged."""
        return [period for period in self.script.periods if period not in self.occurrence.periods]

    @cached_property
    def disturbed(self) -> int:
        """The tick from which ``despite``, or a fault that begins in the window, excuses a relapse."""
        named = self.script.other if "despite" in self.expectation.options else None
        starts = [
            p.start
            for p in self.other_periods
            if p.start >= self.first or (p == named and p.end >= self.first)
        ]
        return max(self.first, min(starts, default=self.script.last + 2))

    @cached_property
    def has_gaps(self) -> bool:
        """Whether a running node is ever unobserved."""
        silent = any(d.kind in ("hang", "crash") for d in self.script.defects)
        return bool(
            self.visibility.outages or silent or (self.script.stall and self.script.topic == "process")
        )

    @cached_property
    def poll(self) -> int:
        """The longest polling interval of the facts that the expectation uses."""
        facts = {check.fields.get("fact", check.name) for check in self.expectation.checks}
        if "probe" in facts:
            return 2
        return self.visibility.queries.poll_ticks if facts & {"root", "term"} else 1

    @cached_property
    def resolution(self) -> int:
        """The number of ticks for which a defect may last unnoticed. It is 0 in a fully observed run."""
        blur = self.poll - 1
        if not self.has_gaps and self.is_fully_observed:
            return blur
        missing = int(self.expectation.options.get("missing", "0%")[:-1]) / 100
        return 2 * blur + GAP + math.ceil(missing * (self.last - self.first + 2))

    @cached_property
    def is_fully_observed(self) -> bool:
        """Whether the queries can show everything that the expectation is about."""
        names = {check.name for check in self.expectation.checks}
        needs_hashes = names & {"agree", "no_conflict", "prefix_intact", "fork_depth", "reorg_depth"}
        blocks = self.visibility.queries.blocks
        disjoint = any(defect.kind == "alternating_fork" for defect in self.script.defects)
        if blocks == "recent" and disjoint:  # a list of blocks does not show that the other slots are empty
            blocks = "tip"
        if (blocks == "tip" and needs_hashes) or (blocks == "recent" and "prefix_intact" in names):
            return False
        if self.visibility.queries.lookup in BROKEN_LOOKUPS and names != {"serves"}:
            return False
        if names == {"log"}:
            return [outage.kind for outage in self.visibility.outages] in ([], ["rotation"])
        if names <= {"up", "no_crash", "probe"} and not any(
            "where" in c.fields for c in self.expectation.checks
        ):
            return not self.visibility.outages
        return not self.has_gaps and self.poll <= 2

    @property
    def is_decidable(self) -> bool:
        """Whether the judge must reach a verdict. Depths need lists of recent blocks that overlap."""
        names = {check.name for check in self.expectation.checks}
        is_negated = self.expectation.negated or any(check.negated for check in self.expectation.checks)
        if (self.script.stall and (is_negated or not names <= SAFETY)) or self.script.pace:
            return False
        if (
            is_negated
            and "prefix_intact" in names
            and "tolerate" in self.expectation.options
            and self.script.other
        ):
            return False  # each new prefix takes a lookup, which interrupts the failure
        if "progress" in names and self.last - self.first < HOLD and self.phase == "during":
            return False  # the window is shorter than the stall time
        if len(self.periods) > 1 and (
            "serves" in names or any("rate" in c.fields for c in self.expectation.checks)
        ):
            return False  # no flap is long enough to measure a rate
        if "never_back" in names and self._replaces_few_blocks():
            return False  # its blocks may never be read again, so it is not known which node replaced one
        if self.phase == "after" and any(
            p in self.script.stops and p.end >= self.first for p in self.other_periods
        ):
            return False  # the restart of another fault's nodes may explain a relapse
        if is_negated and "fork_depth" in names and self.phase == "after":
            return False  # the depth of a new fork is known only after some lookups
        if self.visibility.queries.blocks == "recent" and names & {"fork_depth", "reorg_depth"}:
            rises = (new[n].height() - old[n].height() for old, new in pairwise(self.states) for n in new)
            if max(rises) >= RECENT_BLOCKS - bool(self.script.empty_every):  # an empty slot links nothing
                return False
        return self.is_fully_observed and not (names & {"fork_depth", "reorg_depth"} and self._forks_unseen())

    def _replaces_few_blocks(self) -> bool:
        if any(d.kind == "shallow_rewrite" for d in self.script.defects):
            return True
        forks = (
            d for d in self.script.defects if d.kind in ("fork", "final_fork") and d.end <= self.script.last
        )
        return any(sum(self.is_live(d.nodes[0], k) for k in range(d.start, d.end)) <= GAP for d in forks)

    def _forks_unseen(self) -> bool:
        """Return whether a fork begins at a stopped node, so that its first blocks are never sampled."""
        forks = (d for d in self.script.defects if d.kind in ("fork", "final_fork", "runaway"))
        return any(state[n].stopped for d in forks for state in self.states[d.start :][:1] for n in d.nodes)

    def is_silent(self, name: str, tick: int) -> bool:
        """Return whether a node fails to respond although no fault has stopped it."""
        node = self.states[tick][name]
        fails = node.starting or node.crashed or node.hung or self.visibility.outage(name, tick) in SILENCES
        return fails and not node.stopped

    def is_live(self, name: str, tick: int) -> bool:
        """Return whether a node is neither stopped by the fault nor starting."""
        node = self.states[tick][name]
        return not (node.stopped or node.starting or name in self.optional(tick))

    def unreported(self, name: str, tick: int) -> Truth:
        """Return the truth of a claim about the history of a node that has not been live in the window."""
        return None if all(self.states[k][name].stopped for k in range(self.first, tick + 1)) else BORDERLINE

    def optional(self, tick: int) -> tuple[str, ...]:
        """Return the running nodes that the judge may leave out: just before a fault, or in their grace."""
        if tick not in self._optional:
            self._optional[tick] = tuple(
                {n: None for p in self.script.stops for n in self._optional_of(p, tick)}
            )
        return self._optional[tick]

    def _optional_of(self, stop: Episode, tick: int) -> Iterable[str]:
        if tick == stop.start - 1:
            return stop.nodes
        is_awaited = self.phase == "after" and stop in self.occurrence.periods
        if is_awaited or not stop.end <= tick <= stop.end + GRACE:
            return ()
        if not self.has_gaps:
            return [n for n in stop.nodes if self.phase == "after" and self.states[tick][n].starting]
        sampled = [k for k in range(stop.end, tick + 1) if not self.visibility.monitor_outages(k)]
        return [
            n
            for n in stop.nodes
            if all(self.is_silent(n, k) or self.visibility.outage(n, k) for k in sampled)
        ]

    def running(self, tick: int) -> list[str]:
        """Return the nodes that are judged. A recovery deadline grants no start-up grace."""
        nodes = [(name, node) for name, node in self.states[tick].items() if name not in self.left_out]
        return [n for n, node in nodes if not node.stopped and (self.phase == "after" or not node.starting)]

    def named(self, check: Check) -> list[str]:
        """Return the nodes that ``of`` and ``but`` select. A step stands for the judged occurrence."""
        own = self.occurrence if self.occurrence.step == STEP else self.script.occurrences[0]
        of, but = (
            own.whole.nodes if names == [STEP] else names
            for names in (check.fields.get("of", self.script.nodes), check.fields.get("but", ()))
        )
        return [name for name in of if name not in but]

    def selected(self, check: Check, tick: int) -> list[str]:
        """Return the nodes that a check's target fields select, including stopped ones."""
        if (names := self._named.get(id(check))) is None:
            names = self._named[id(check)] = self.named(check)
        if where := check.fields.get("where"):
            return [n for n in names if compare(where, self.states[tick][n].facts[where.split()[0]])]
        return names

    def targets(self, check: Check, tick: int) -> list[str]:
        running = self.running(tick)
        return [name for name in self.selected(check, tick) if name in running]

    def each(self, check: Check, tick: int, truth_of: Callable[[str], Truth | bool]) -> Truth:
        """Evaluate the running targets one by one, and apply the check's ``share``."""
        return over_share(check.fields.get("share", "all"), map(truth_of, self.targets(check, tick)))

    def compared(self, check: Check) -> list[str]:
        """Return the nodes that a single target is compared with, and the target itself."""
        return self.named(replace(check, fields={"but": check.fields.get("but", ())}))

    def relation(self, check: Check, tick: int, among: Callable[[list[str], Any], Truth | bool]) -> Truth:
        """Evaluate a relation among the running targets. A single target is compared with the other nodes."""
        targets, share = self.targets(check, tick), check.fields.get("share", "all")
        if len(targets) != 1:
            return among(targets, share) if targets else None
        others = [name for name in self.compared(check) if name in self.running(tick) and name not in targets]
        if not others or share != "all":
            return BORDERLINE
        is_single = len(self.named(check)) == 1
        alone = all(among([*targets, other], "all") == FALSE for other in others)
        return graded(true=is_single and among([*targets, *others], "all") == TRUE, false=is_single and alone)

    def never(self, possibly: Iterable[object], clearly: Iterable[object], delay: int = 0) -> float:
        """Return the truth of "this never happened", from two flags for each tick.

        It is false once the event has clearly lasted for longer than the resolution plus ``delay`` ticks.
        """
        if not any(possibly):
            return graded(true=True, false=False)
        return graded(true=False, false=longest(clearly) > self.resolution + delay)
