"""An expectation's window: which samples count, and the results that they produced.

Each member of a list has its own track of results, so that no member can vanish among the others.
``invariant`` and ``deadline`` turn a track into the window's result.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from functools import cached_property
from math import inf

from runner.judge import sample_results as rules
from runner.judge.expressions import (
    awaits_witness,
    conjuncts,
    evaluate,
    has_where,
    is_clean,
    is_cumulative,
    is_irreversible,
)
from runner.judge.hold import Hold
from runner.judge.node_results import NodeResults
from runner.judge.sample_results import EPSILON, Resolution, SampleResult, unknown
from runner.predicates.logic import applicable, conjunction
from runner.predicates.predicate import Answer, Finding
from runner.predicates.snapshot import Snapshot
from runner.predicates.view import View
from runner.predicates.visibility import Span, exceeds_resolution
from runner.scenario.model import Expectation, That


@dataclass(frozen=True)
class Frame:
    """The times of a window, in seconds on the run's clock."""

    trial: str
    opens: float
    limit: float
    """The latest start of the hold."""
    closes: float
    hold_s: float
    begun: float
    """When the fault began."""
    spans: tuple[Span, ...]
    """The times in which samples count."""
    why_unknown: str = ""
    """Why there is no window, such as a fault that never started."""
    remedy: str = ""
    onsets: tuple[float, ...] = ()
    """When the fault took effect, for each span."""
    disturbed: float = inf
    """When another fault began to affect the recovery."""
    origin: str = ""
    """What a deadline counts from, if not from the end of the fault."""
    tolerate_s: float = 0.0
    zero: float = 0.0
    sample_s: float = 0.5
    run_end: float = inf
    cut_short: str = ""
    """Why the run ended before the window closed, if it did."""
    ran_to_plan: bool = True
    """Whether the run lasted as long as planned, so that ``always`` awaits no further event."""

    @property
    def least_hold_s(self) -> float:
        """The shortest time a recovery must last, allowing for sampling jitter in its last sample."""
        return self.hold_s - self.sample_s / 4

    def onset(self, t: float) -> float | None:
        """Return when the fault last took effect by ``t``; None outside ``during``."""
        return max((a for a in self.onsets if a <= t), default=self.onsets[0] if self.onsets else None)

    def reopened(self, t: float) -> float | None:
        """Return the start of the window's interval that contains ``t``; None in the first interval."""
        return max((start for start, _ in self.spans[1:] if start <= t + EPSILON), default=None)


@dataclass
class Track:
    """The results of one expression in a window."""

    that: That
    cumulative: bool = False
    """Whether only the last result counts, because it covers the window's whole history."""
    marks: list[SampleResult] = field(default_factory=list)
    last: Finding | None = None
    first_violated: float | None = None
    withdrawn: Finding | None = None
    """Set if the samples held provisionally, and the window closed before that was confirmed."""
    error: str = ""
    """The first failure of a custom predicate in the window."""

    @property
    def awaits_witness(self) -> bool:
        """Whether the expression requires an event that may still occur."""
        return awaits_witness(self.that)

    @property
    def is_irreversible(self) -> bool:
        """Whether the expression stays violated once it is."""
        return is_irreversible(self.that)

    @cached_property
    def _has_where(self) -> bool:
        return has_where(self.that)

    def needs_sample(self, view: View) -> bool:
        """Return whether an expression over the whole window must be evaluated at this sample.

        That is needed to date a violation, or to follow the nodes that ``where`` selects.
        """
        return self._has_where or (self.first_violated is None and not is_clean(self.that, view))

    def evaluate(self, view: View) -> Finding:
        """Evaluate the expression and record the result."""
        self.last = evaluate(self.that, view)
        self.error = self.error or self.last.error
        if not self.cumulative:
            rules.append(self.marks, view.now.t, self.last)
        elif self.last.answer is Answer.VIOLATED and self.first_violated is None:
            self.first_violated = view.now.t
        return self.last


class Window:
    """One expectation on one occurrence of a fault, fed with its samples in order."""

    def __init__(self, expectation: Expectation, frame: Frame, *, timing_only: bool = False) -> None:
        """Create the window. ``timing_only`` skips per-node results and stops at the first lasting
        recovery.
        """
        self.expectation, self.frame, self.phase = expectation, frame, expectation.phase
        throughout = self.phase in ("during", "always")
        self.members = [Track(p, throughout and is_cumulative(p)) for p in conjuncts(expectation.that)]
        self._sampled = [track for track in self.members if not track.cumulative]
        self.joint = self._sampled[0] if len(self._sampled) == 1 else Track(expectation.that)
        """The conjunction of the members that are evaluated at every sample."""
        self.nodes: dict[str, NodeResults] = {}
        self.stopped_unrecovered: dict[str, float] = {}
        """Node → when a later fault stopped it, if it was failing then and has not complied since."""
        self._failing: set[str] = set()
        self.last_snapshot: Snapshot | None = None
        self.finished = False
        self.end = max((end for _, end in frame.spans), default=frame.opens)
        """The time of the last sample that counts, unless a hold is extended."""
        self._timing_only = timing_only
        self.hold = Hold(frame.least_hold_s, frame.limit)
        listed = self._sampled if self.phase == "after" and len(self._sampled) > 1 else []
        self._member_holds = [(track, replace(self.hold)) for track in listed]
        """A member of a list is followed for as long as it would be by itself."""
        self._last_sample: float | None = None

    def tracks(self) -> list[Track]:
        """Return the result series of all conditions that must hold, with their conjunction first."""
        return [self.joint, *self.members] if len(self._sampled) > 1 else self.members

    def is_over(self, t: float) -> bool:
        """Return whether the window has closed by ``t``. A recovery that awaits progress keeps it open."""
        return t > self.end + EPSILON and not (self.hold.awaits_progress and t <= self.frame.run_end)

    def wants(self, t: float) -> bool:
        """Return whether a sample taken at ``t`` belongs to this evaluation window."""
        if self._timing_only and self.hold.complete:
            return False
        if t > self.end + EPSILON:
            extended = t <= self.frame.run_end and any(hold.awaits_progress for _, hold in self._member_holds)
            return extended or not (self.finished or self.is_over(t))
        return any(start - EPSILON <= t <= end + EPSILON for start, end in self.frame.spans)

    def feed(self, view: View) -> None:
        """Evaluate the expectation on a sample that belongs to this window."""
        t = view.now.t
        is_open = not self.is_over(t)
        if is_open:
            self._feed_tracks(view)
        for track, hold in self._member_holds:
            found = track.last if is_open else track.evaluate(view) if hold.awaits_progress else None
            if found and found.answer is not Answer.UNKNOWN:
                hold.feed(t, found)

    def _feed_tracks(self, view: View) -> None:
        t = view.now.t
        if not view.now.is_blind:
            self._last_sample, self.last_snapshot = t, view.now
        for track in self.members:
            if track.cumulative and track.needs_sample(view):
                track.evaluate(view)
        if not self._sampled:
            return
        parts = applicable([track.evaluate(view) for track in self._sampled])
        recovery = self.phase == "after" and not self._timing_only
        found = conjunction([_per_node(part, view) for part in parts] if recovery else parts)
        if len(self._sampled) > 1:
            rules.append(self.joint.marks, t, found)
        if self.phase == "after" and found.answer is not Answer.UNKNOWN:
            self.hold.feed(t, found)
        if recovery and self.frame.disturbed < inf:
            self._follow_failing_nodes(view, found)
        self._record_nodes(t, found)

    def _follow_failing_nodes(self, view: View, found: Finding) -> None:
        for node, (answer, _) in found.nodes.items():
            if answer is Answer.HELD:
                self._failing.discard(node)
                self.stopped_unrecovered.pop(node, None)
            elif answer is Answer.VIOLATED:
                self._failing.add(node)
        for node in self._failing:
            if not view.is_running(node):
                self.stopped_unrecovered.setdefault(node, view.now.t)

    def finish(self, view: View) -> None:
        """Close the window: count events since its last sample, and decide checks that were still waiting."""
        if self.finished:
            return
        self.finished = True
        closing = replace(view, last=not self.frame.cut_short)
        for track in self.members:
            if track.cumulative:
                if self._last_sample is not None:
                    self._record_nodes(view.now.t, track.evaluate(closing))
            elif track.last and (
                track.last.early or (self.phase == "during" and track.last.answer is Answer.HELD)
            ):
                found = evaluate(track.that, closing)
                if found.answer is not Answer.UNKNOWN and track.marks[-1].t == view.now.t:
                    track.marks[-1] = SampleResult(view.now.t, found)
                    self._record_nodes(view.now.t, found)
                elif found.early and track.last.answer is Answer.HELD:
                    track.withdrawn = found
        if len(self._sampled) > 1 and self.joint.marks and self.joint.marks[-1].finding.early:
            found = conjunction(applicable([track.marks[-1].finding for track in self._sampled]))
            self.joint.marks[-1] = SampleResult(self.joint.marks[-1].t, found)

    def _record_nodes(self, t: float, found: Finding) -> None:
        for node, (answer, reason) in () if self._timing_only else found.nodes.items():
            marks = self.nodes.get(node)
            if marks is None:
                marks = self.nodes[node] = NodeResults()
            marks.feed(t, answer, reason)

    def incomplete(self) -> Resolution:
        """Return the result of a window that the end of the run cut short."""
        return unknown(f"{self.frame.cut_short} before the window closed", "repeat the run and let it finish")

    def unobserved_end(self) -> Resolution | None:
        """Return an unknown result if sampling stopped well before the window closed."""
        last = self._last_sample or self.frame.opens
        if not exceeds_resolution(self.end - last, self.frame.sample_s):
            return None
        remedy = "check the runner's load and its connection to the agents, then repeat the run"
        return unknown(f"nothing was observed from {last - self.frame.zero:.1f} s on", remedy)


def _per_node(found: Finding, view: View) -> Finding:
    """Give every target the result of a collective condition, such as "exactly one leader"."""
    if found.per_node or found.overall or (found.neutral and not found.early):
        return found
    return found._replace(nodes=dict.fromkeys(found.nodes or view.running(), (found.answer, found.reason)))
