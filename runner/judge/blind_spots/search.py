"""Finds out which windows catch one defect, with few replays.

A *slot* is a site, a window, and a stretch of a period in which the site owes its duty. Slots of one kind
differ in nothing that the window's condition depends on, so one of them is tested for all. Tests that cannot
disturb each other share a replay. Whatever is not tested counts as missed.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from math import inf

from runner.evidence.findings.spans import Span, Spans
from runner.evidence.observed.node_states import Duty, State
from runner.evidence.observed.visibility import STARTUP_GRACE_S, resolution_s
from runner.judge.blind_spots.guards import Guard, joined
from runner.judge.blind_spots.periods import MOMENTARY, OF_CHAIN, Period, Run, Site, length_s
from runner.judge.excuses.table import times_of
from runner.judge.judge import Part, judge
from runner.judge.planting.defects import Events, Planted
from runner.judge.planting.plant import plant_symptom
from runner.judge.signals.expressions import (
    awaits_witness,
    conjuncts,
    is_cumulative,
    is_irreversible,
    leaves,
    selecting_facts,
)
from runner.judge.windows.window import Window
from runner.records.blind_spots import Defect
from runner.records.verdict import ExpectationVerdict
from runner.scenario.model import All, Is, Named, That

EDGE_S = 0.5
"""A gap between windows that is no blind spot for a momentary defect."""
_ROLE_FACTS = {"leader", "version"}
_DUTIES = {"silence": Duty.RESPOND, "lost_connections": Duty.CONNECT, "refused_writes": Duty.SERVE}


@dataclass(frozen=True)
class Slot:
    """A chance for the window ``name`` to catch a defect at a site, by the condition ``that``."""

    name: str
    window: Window
    that: That
    site: Site
    stretch: Span
    active: Spans
    """The part of the stretch in which a failure violates the window."""
    short_s: float
    """The duration of the short form of the defect; inf if only the whole stretch is tried."""
    kind: Hashable
    parts: tuple[Slot, ...] = ()
    """The slots of single periods that this one joins."""


@dataclass
class Trial:
    """The slots of one kind, and the form of the defect that is tested next."""

    slots: list[Slot]
    is_short: bool = True


class Search:
    """The search for one defect. It ends when no window is left that could guard an unguarded stretch."""

    def __init__(
        self, run: Run, defect: Defect, windows: Mapping[str, Window], held: Mapping[str, ExpectationVerdict]
    ) -> None:
        self.run, self.defect, self.sites = run, defect, run.sites(defect)
        self.guards: dict[Site, list[Guard]] = defaultdict(list)
        self.impossible: dict[Site, Spans] = defaultdict(Spans)
        """The times at which a momentary defect could not be planted, as while no block is finalized."""
        self._held, self._is_momentary = held, defect in MOMENTARY
        self._is_misleading: dict[Hashable, bool] = {}
        self._notice_s = run.stall_s if defect in OF_CHAIN else resolution_s(run.sample_s)
        self.shortest_s = self._notice_s + 3 * run.sample_s
        """No check can tell a lasting defect from normal behaviour in less time."""
        ends = [window.frame.closes for window in windows.values() if window.phase == "after"]
        ends += [inf if one.end is None else one.end for one in run.index.occurrences.values()]
        self._planned_end = inf if run.index.header.get("led") else max(ends, default=inf)
        """Beyond this time the run only waited for its final reads, which no scenario can foresee."""
        by_kind: dict[Hashable, list[Slot]] = defaultdict(list)
        for name, window in sorted(windows.items(), key=lambda item: _preference(item[1])):
            for site in self.sites if window.phase != "before" and window.frame.spans else ():
                for that in self._conditions(window, site) if site.is_observed else ():
                    for slot in self._slots(name, window, that, site):
                        by_kind[slot.kind].append(slot)
        trials = [Trial(slots) for slots in by_kind.values()]
        while trials := [trial for trial in trials if any(map(self._is_needed, trial.slots))]:
            trials = self._replay(trials)

    def is_guarded(self, site: Site, stretch: Span) -> bool:
        """Return whether the defect is caught in a stretch, and not only long before its end."""
        guards = self.guards[site]
        if self._is_momentary:
            rest = Spans([stretch]) - Spans((guard.start, guard.end) for guard in guards)
            return rest.total < length_s(stretch) and all(length_s(gap) <= EDGE_S for gap in rest)
        end = min(stretch[1], self._planned_end)
        return any(guard.fits(stretch) and end - guard.closes <= 2 * self.run.stall_s for guard in guards)

    def _is_needed(self, slot: Slot) -> bool:
        if slot.parts:
            return any(map(self._is_needed, slot.parts))
        return not self.is_guarded(slot.site, slot.stretch)

    # -- slots

    def _conditions(self, window: Window, site: Site) -> list[That]:
        """Return the members of a window's list that may notice the defect: sampled ones, then totals."""
        members = [
            member
            for member in conjuncts(window.expectation.that)
            if any(self._may_notice(leaf, window.phase, site) for leaf in leaves(member))
            and not (isinstance(member, Named) and member.predicate.requires_idleness)
        ]
        totals = [m for m in members if window.phase != "after" and _is_total(m) and not self._is_momentary]
        return [All(tuple(part)) for part in ([m for m in members if m not in totals], totals) if part]

    def _may_notice(self, leaf: Is | Named, phase: str, site: Site) -> bool:
        """Rule out the conditions that are not worth a replay, or that notice only the defect's end."""
        # A real defect may change a fact such as ``synced``, and so remove its node from the check.
        if not self._is_momentary and not selecting_facts(leaf) <= _ROLE_FACTS:
            return False
        defect, changed = self.defect, site.facts | ({"block_age"} if self.defect in OF_CHAIN else set())
        if isinstance(leaf, Is):
            fact = leaf.bound.fact
            is_computed = fact not in self.run.facts and not fact.startswith(("reorg", "clock"))
            is_read = (fact in changed or is_computed) and defect != "refused_writes"
            return phase == "after" if defect == "silence" else is_read and not self._is_momentary
        check = leaf.predicate
        facts = {*check.needs().facts, *check.declared_facts(), vars(check).get("fact")}
        if self._is_momentary:
            by_defect = {"crash": check.detects_defect == "crash", "lost_write": check.uses_workload}
            return (
                check.cumulative and not awaits_witness(leaf) and by_defect.get(defect, bool(facts & changed))
            )
        if is_irreversible(leaf) or check.afterwards:
            return defect == "fork" and check.detects_defect == "fork" and bool(facts & changed)
        by_defect = {
            "silence": phase == "after" or check.needs().kind == "response",
            "refused_writes": check.uses_workload,
            "lost_connections": "graph" in vars(check),
            "fork": bool(facts & changed) and not (check.requires_activity or check.requires_idleness),
        }
        return check.detects_defect == "outage" or by_defect.get(defect, bool(facts & changed))

    def _notices_a_common_stall(self, that: That) -> bool:
        """Rule out comparisons between nodes, which pass if a stuck node stops all the others."""
        checks = [leaf.predicate for leaf in leaves(that) if isinstance(leaf, Named)]
        compares_heads = any(vars(check).get("fact") in ("head", "height") for check in checks)
        return any(check.requires_activity for check in checks) or (
            compares_heads and self.run.builds_without_quorum
        )

    def _slots(self, name: str, window: Window, that: That, site: Site) -> list[Slot]:
        slots: list[Slot] = []
        for period in self.run.periods:
            for stretch in site.owed.clip(period.start, period.end):
                slot = self._slot(name, window, that, site, period, stretch)
                last = slots[-1] if slots else None
                if not slot:
                    continue
                if (
                    window.phase == "always"
                    and last
                    and last.kind == slot.kind
                    and stretch[0] <= last.stretch[1]
                ):
                    whole = last.stretch[0], max(last.stretch[1], stretch[1])
                    parts = (*(last.parts or [last]), slot)
                    slots[-1] = replace(last, stretch=whole, active=last.active | slot.active, parts=parts)
                else:
                    slots.append(slot)
        return slots

    def _slot(
        self, name: str, window: Window, that: That, site: Site, period: Period, stretch: Span
    ) -> Slot | None:
        frame, run = window.frame, self.run
        if self._is_momentary:
            active = Spans([frame.event_period or (frame.opens, frame.closes)]).clip(*stretch)
        else:
            active = Spans(frame.spans).clip(*stretch)
        if active.total <= 0:
            return None
        if self.defect == "stuck_node" and run.is_needed_for_quorum(site.nodes[0], sum(active[-1]) / 2):
            that = All(tuple(filter(self._notices_a_common_stall, conjuncts(that))))
            if not list(conjuncts(that)):
                return None
        role = run.role(window, that, period, site.nodes)
        kind: Hashable = window.expectation.name, repr(that), role, site.facts, site.load
        short_s = 0.0 if self._is_momentary else self._short_s(name, window, site) if role.is_steady else inf
        if self._is_momentary:
            pass
        elif window.phase == "after":
            if not stretch[0] <= frame.deadline <= stretch[1]:
                return None
            # Another fault or a host stall may excuse a relapse, so such a window stands only for itself.
            kind = kind, name if frame.excuses else "", round(min(frame.deadline - stretch[0], short_s))
        else:
            duty = _DUTIES.get(self.defect, Duty.KEEP_UP)
            active &= Spans(s for n in site.nodes for s in active - run.index.states.exempt(n, duty))
            active -= times_of(frame.excuses, "doubt", "liveness")
            if any(map(_is_total, conjuncts(that))):
                kind, short_s = (kind, name, period), inf
        return Slot(name, window, that, site, stretch, active, short_s, kind)

    def _short_s(self, name: str, window: Window, site: Site) -> float:
        """Return the duration with which the defect should just violate a window."""
        frame, limits = window.frame, self._held[name].progress_limits if name in self._held else ()
        halts_s = [limit.longest_halt_s for limit in limits if limit.fact in site.facts]
        if halts_s and self.defect in ("halt", "stuck_node"):
            return min(halts_s) + 2 * frame.sample_s
        relapse_s = (
            resolution_s(frame.sample_s) if window.phase == "after" and self.defect in OF_CHAIN else 0.0
        )
        return self._notice_s + relapse_s + frame.tolerate_s + 2 * frame.sample_s

    def _short_guards(self, slot: Slot) -> Iterator[Guard]:
        """Yield the guards that a slot has if the short form of the defect is caught."""
        frame, (start, end) = slot.window.frame, slot.stretch
        if slot.window.phase == "after" and not self._is_momentary:
            # A failure that ends by the deadline is a recovery in time.
            start = max(start, frame.deadline + 2 * frame.sample_s - slot.short_s)
            if start + slot.short_s <= end:
                yield Guard(start, start + slot.short_s, slot.short_s, frame.closes)
        elif slot.short_s < inf:
            for span in slot.active:
                yield Guard(*span, slot.short_s, frame.closes, self._grace_end(slot.site, span[0]))

    def _grace_end(self, site: Site, t: float) -> float:
        """Return until when a node that has the defect from its last start or resumption on is excused."""
        ends = [-inf]
        for node in site.nodes:
            stops = self.run.spans(node, State.STOPPED, State.STARTING).overlapping(-inf, t)
            ends += [end + self._notice_s for _, end in stops if end <= t]
            starts = self.run.index.states.starts(node) if self.defect == "silence" else ()
            ends += [start.began + STARTUP_GRACE_S for start in starts if start.began <= t]
        return max(ends)

    # -- replays

    def _probe(self, trial: Trial) -> tuple[Slot, Span] | None:
        """Choose the slot of a trial with the most room, and the time span in which to plant the defect."""
        if trial.is_short:
            options = [(s, g) for s in trial.slots for g in self._short_guards(s) if g.fits(s.stretch)]
            if options:
                slot, guard = max(
                    options, key=lambda pair: (round(pair[1].end - pair[1].start, 3), pair[1].end)
                )
                start = guard.start + min(EDGE_S, (guard.end - guard.start) / 2)
                return slot, (start if self._is_momentary else guard.end - guard.length_s, guard.end)
            trial.is_short = False
        slot = max(trial.slots, key=lambda slot: length_s(slot.stretch))
        return (
            None if self._is_momentary or length_s(slot.stretch) < self.shortest_s else (slot, slot.stretch)
        )

    def _replay(self, trials: list[Trial]) -> list[Trial]:
        """Test as many trials as one replay can tell apart, and return those that remain."""
        events: Events = self.run.events
        remaining = []
        batch: list[tuple[Trial, Slot, Span]] = []
        seen = Spans()
        for trial in trials:
            if not (probe := self._probe(trial)):
                continue
            slot, span = probe
            if any(
                self._disturbs(*probe, other) or self._disturbs(other, at, slot) for _, other, at in batch
            ):
                remaining.append(trial)
                continue
            site = slot.site
            planted = plant_symptom(events, self.defect, site.nodes, span, site.facts, site.load)
            if isinstance(planted, Planted) and planted.at <= span[1]:
                events = planted.events
                batch.append((trial, slot, span))
                seen |= self._decisive(slot, (planted.at, planted.at) if self._is_momentary else span)
            elif self._is_momentary:
                self.impossible[site] |= slot.active.clip(span[0] - EDGE_S, span[1])
                remaining.append(Trial([other for other in trial.slots if other is not slot]))
            else:  # the run had this symptom, and held
                remaining += self._record(trial, slot, is_caught=False)
        if not batch:
            return remaining
        violated = self._violated(events, [slot for _, slot, _ in batch], seen)
        retries = [
            r for trial, slot, _ in batch for r in self._record(trial, slot, is_caught=slot.name in violated)
        ]
        return retries + remaining

    def _decisive(self, slot: Slot, span: Span) -> Spans:
        """Return the times whose samples decide whether a defect in ``span`` violates a slot's window."""
        frame, margin_s = slot.window.frame, resolution_s(self.run.sample_s)
        start, end = span
        if slot.window.phase == "after" and not self._is_momentary:
            end = min(end, max(frame.deadline, start + slot.short_s) + margin_s)
        start = max(start, end - 2 * slot.short_s)
        edges = Spans((t, t) for t in (self.run.index.start, frame.fault_began_at, frame.opens))
        return (edges | Spans([(start, end)])).grow(margin_s, margin_s)

    def _violated(self, events: Events, slots: Sequence[Slot], seen: Spans) -> set[str]:
        """Return the names of the slots' windows that a journal violates; ``seen`` is enough to tell."""
        run, names = self.run, frozenset(slot.name for slot in slots)
        conditions = {slot.window.expectation.name: slot.that for slot in slots}
        expect = tuple(replace(e, that=conditions.get(e.name, e.that)) for e in run.scenario.expect)

        def violated(journal: Events, *, is_excerpt: bool) -> set[str]:
            excerpt = run.excerpts.of(journal, seen) if run.excerpts and is_excerpt else ()
            part = Part(names, excerpt, run.intervals)
            verdict = judge(replace(run.scenario, expect=expect), journal, stages=False, only=part)
            return {result.name for result in verdict.expectations if result.verdict == "violated"}

        found = violated(events, is_excerpt=True)
        if found and run.excerpts:  # make sure that the defect is the cause, and not the excerpt
            key = names, repr(conditions), tuple(round(t / run.stall_s) for span in seen for t in span)
            if key not in self._is_misleading:
                self._is_misleading[key] = bool(violated(run.events, is_excerpt=True))
            return violated(events, is_excerpt=False) if self._is_misleading[key] else found
        return found

    def _disturbs(self, slot: Slot, span: Span, other: Slot) -> bool:
        """Return whether a defect in ``span`` may change the result of another slot's window."""
        if slot.window.expectation is other.window.expectation and slot.that != other.that:
            return True
        frame, margin_s = other.window.frame, resolution_s(self.run.sample_s)
        end = inf if self._is_momentary else span[1] + margin_s
        return span[0] <= frame.closes + margin_s and end >= min((frame.opens, *frame.onsets))

    def _record(self, trial: Trial, tested: Slot, *, is_caught: bool) -> list[Trial]:
        """Give the slots of a trial the result of the one that was tested. Return the trials to do next."""
        if not is_caught:
            return [Trial(trial.slots, is_short=False)] if trial.is_short and not self._is_momentary else []
        if not trial.is_short and tested.parts:
            return [Trial([part for slot in trial.slots for part in slot.parts or [slot]], is_short=False)]
        shorter = []
        for slot in trial.slots:
            whole = Guard(*slot.stretch, length_s(slot.stretch), slot.window.frame.closes)
            is_as_long = (
                min(
                    length_s(slot.stretch) - length_s(tested.stretch), slot.active.total - tested.active.total
                )
                >= -self.run.sample_s / 2
            )
            guards = list(self._short_guards(slot)) if trial.is_short else [whole] * is_as_long
            self.guards[slot.site] = joined([*self.guards[slot.site], *guards])
            shorter += [
                part for part in slot.parts or [slot] if not any(g.fits(part.stretch) for g in guards)
            ]
        return [Trial(shorter, is_short=False)] if shorter and not self._is_momentary else []


def _preference(window: Window) -> tuple[int, float]:
    """Order the windows by how brief a defect they can catch."""
    frame = window.frame
    return ("before", "always", "during", "after").index(window.phase), frame.deadline - frame.opens


def _is_total(that: That) -> bool:
    """Return whether a condition adds up a whole window, so that it matters where in it a defect lies."""
    times_outages = any(
        isinstance(leaf, Named) and leaf.predicate.detects_defect == "outage" for leaf in leaves(that)
    )
    return times_outages or (is_cumulative(that) and not is_irreversible(that))
