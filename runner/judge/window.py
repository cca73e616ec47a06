"""An expectation's window: which samples count, and the results that they produced.

Each member of a list has its own track of results, so that no member can vanish among the others.
``invariant`` and ``deadline`` turn a track into the window's result.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from functools import cached_property
from math import inf

from runner.judge import sample_results as rules
from runner.judge.expressions import (
    awaits_witness,
    conjuncts,
    counts_events,
    evaluate,
    has_where,
    is_clean,
    is_cumulative,
    is_irreversible,
    progress_due,
    progress_limits,
    refuting_nodes,
    required_nodes,
)
from runner.judge.frame import Frame as Frame
from runner.judge.hold import Hold
from runner.judge.node_results import NodeResults
from runner.judge.sample_results import EPSILON, Resolution, SampleResult, unknown
from runner.predicates.logic import applicable, conjunction
from runner.predicates.predicate import Answer, Finding
from runner.predicates.snapshot import Snapshot
from runner.predicates.view import View
from runner.predicates.visibility import exceeds_resolution
from runner.records.progress_limit import ProgressLimit
from runner.scenario.model import Expectation, That


@dataclass
class Track:
    """The results of one expression in a window."""

    that: That
    cumulative: bool = False
    """Whether only the last result counts, because it covers the window's whole history."""
    sample_results: list[SampleResult] = field(default_factory=list)
    last: Finding | None = None
    first_violated: float | None = None
    counterexample: SampleResult | None = field(default=None, init=False)
    """The first safety failure of a condition that can otherwise recover. Nothing excuses it."""
    refuted_by: set[str] = field(default_factory=set, init=False)
    """The nodes that had such a failure."""
    withdrawn: Finding | None = None
    """Set if the samples held provisionally, and the window closed before that was confirmed."""
    error: str = ""
    """The first failure of a custom predicate in the window."""
    since: float | None = None
    """The time from which forbidden events count, if the window's samples begin later."""
    source: Track | None = None
    """A track with the same expression and window, whose latest result need not be computed again."""

    @property
    def awaits_witness(self) -> bool:
        """Whether the expression requires an event that may still occur."""
        return awaits_witness(self.that)

    @property
    def is_irreversible(self) -> bool:
        """Whether the expression stays violated once it is."""
        return is_irreversible(self.that)

    @cached_property
    def has_where(self) -> bool:
        """Whether the expression selects nodes by their facts."""
        return has_where(self.that)

    def needs_sample(self, view: View) -> bool:
        """Return whether this sample must be evaluated for a condition on the window's whole history.

        Such a condition is decided when the window ends, so most samples can be skipped. There are two
        exceptions. A ``where`` may select other nodes at each sample. The time of the first violation must
        also be found, unless the cheap check ``is_clean`` shows that there is none yet.
        """
        return self.has_where or (self.first_violated is None and not is_clean(self.that, view))

    def evaluate(self, view: View) -> Finding:
        """Evaluate the condition on a sample, record the result and return it.

        Most conditions keep the result of every sample. A cumulative condition is about the window's whole
        history, so it keeps only its last result and the time of its first violation.
        """
        source = self.source
        # ``source`` is another track of this condition. If it has evaluated this sample, reuse its result.
        if source and source.last and source.sample_results[-1].t == view.now.t:
            self.last = source.last
        elif self.since is None:
            self.last = evaluate(self.that, view)
        else:  # forbidden events count from ``since``, before the window's first sample
            self.last = evaluate(self.that, replace(view, since=self.since))
        self.error = self.error or self.last.error
        if not self.cumulative:
            rules.append(self.sample_results, view.now.t, self.last)
            if nodes := refuting_nodes(self.that, self.last, view):
                self.counterexample = self.counterexample or self.sample_results[-1]
                self.refuted_by |= nodes
        elif self.last.answer is Answer.VIOLATED and self.first_violated is None:
            self.first_violated = view.now.t
        return self.last


class Window:
    """One expectation on one occurrence of a fault, fed with its samples in order."""

    def __init__(self, expectation: Expectation, frame: Frame, *, timing_only: bool = False) -> None:
        """Create the window of an expectation, with the times in ``frame``.

        Each condition of the expectation is a *member*, with its own track of results. A *hold* follows a
        recovery until the condition has been met for long enough. ``timing_only`` skips per-node results.
        """
        self.expectation = expectation
        self.frame = frame
        self.phase = expectation.phase
        self.member_tracks = [self._track(part) for part in conjuncts(expectation.that)]
        self._sampled = [track for track in self.member_tracks if not track.cumulative]
        self.joint_track = self._sampled[0] if len(self._sampled) == 1 else Track(expectation.that)
        """The conjunction of the members that are evaluated at every sample."""
        self.nodes: dict[str, NodeResults] = {}
        self.failing_at_deadline: dict[str, str] | None = None
        """Node → why it did not comply at the deadline; None until the deadline has passed."""
        self.stopped_unrecovered: dict[str, float] = {}
        """Node → when another fault stopped it, if it was not seen to comply before or since."""
        self._failing: set[str] = set()
        """The nodes whose latest known result is a violation, if another fault may stop them."""
        self._never_sampled: list[str] = []
        """The nodes that had only unknown results when the window closed."""
        self.last_snapshot: Snapshot | None = None
        self.slow_starts: dict[str, float] = {}
        """Node → the longest extended start-up grace that it had used in this window, in seconds."""
        self.progress_limits: tuple[ProgressLimit, ...] = ()
        self.restarted_late: list[str] = []
        """The nodes that restarted too shortly before the end of an ``always`` window to show a halt."""
        self.finished = False
        self.end = max((end for _, end in frame.spans), default=frame.opens)
        """The time of the last sample that counts, unless a hold is extended."""
        self._edge_tracks = [
            track for track in self.member_tracks if track.cumulative and track.since is not None
        ]
        """The members that also count events just before and after the sampled spans, until that is over."""
        self._timing_only = timing_only
        self.hold = frame.new_hold()
        self.late_hold = replace(self.hold, limit=inf)
        """The recovery without a deadline. It is followed beyond the window if the deadline was missed."""
        has_several_recoveries = self.phase == "after" and len(self._sampled) > 1
        self._member_holds = [(track, frame.new_hold()) for track in self._sampled if has_several_recoveries]
        """A hold for each of several members, so that each is followed for as long as it would be alone."""

    def _track(self, expression: That) -> Track:
        """Create the track that collects the results of one condition in this window.

        A condition may forbid events, such as reorgs. These can count for a longer period than the samples
        do: for example, from the first instant of a fault, before the window opens. The track then remembers
        the start of that period.
        """
        since: float | None = None
        event_period = self.frame.claimed
        if event_period and counts_events(expression):
            since, _ = event_period
        cumulative = self.phase in ("during", "always") and is_cumulative(expression)
        return Track(expression, cumulative, since=since)

    def tracks(self) -> list[Track]:
        """Return the result series of all conditions that must hold, with their conjunction first."""
        return [self.joint_track, *self.member_tracks] if len(self._sampled) > 1 else self.member_tracks

    def is_over(self, t: float) -> bool:
        """Return whether the window has closed by ``t``. An undecided recovery keeps it open."""
        return t > self.end + EPSILON and not self._outlasts(self.hold, t)

    def _outlasts(self, hold: Hold, t: float) -> bool:
        """Return whether a recovery is still undecided at ``t``, so that it is followed beyond the window."""
        return t <= self.frame.run_end and hold.outlasts(self.frame.closes, t)

    def closing_time(self, t: float) -> float | None:
        """Return the time at which to ``finish`` the window, if that is due by ``t``; otherwise None.

        A window is first finished at its end. Forbidden events, such as reorgs, may count for longer than
        that. If a condition still watches for them, the window is finished a second time when their period
        ends.
        """
        if not self.finished:
            return self.end if self.is_over(t) else None
        event_period = self.frame.claimed
        if not (event_period and self._edge_tracks):
            return None
        _, events_count_until = event_period
        return events_count_until if t > events_count_until else None

    def wants(self, t: float) -> bool:
        """Return whether a sample taken at ``t`` must be fed to this window."""
        if self._is_at_edge(t):  # just outside the sampled spans, forbidden events still count
            return True
        if t <= self.end + EPSILON:
            return self.frame.covers(t)
        # The window has ended, but a recovery may still need samples. That of a single condition may be
        # undecided, or a recovery that missed its deadline is still being timed.
        any_condition_undecided = any(self._outlasts(recovery, t) for _, recovery in self._member_holds)
        if any_condition_undecided or self._awaits_late_recovery(t):
            return True
        # An undecided recovery of the whole expectation keeps the window itself open.
        return not (self.finished or self.is_over(t))

    def _is_at_edge(self, t: float) -> bool:
        """Return whether ``t`` lies outside the sampled spans, but still counts for forbidden events."""
        claimed = self.frame.claimed if self._edge_tracks else None
        return claimed is not None and claimed[0] <= t <= claimed[1] and not self.frame.covers(t)

    def _awaits_late_recovery(self, t: float) -> bool:
        """Return whether the condition is unmet, and is followed further to time a late recovery."""
        is_missed = self.phase == "after" and not self._timing_only and self.hold.start is None
        return is_missed and not self.late_hold.complete and t < min(self.frame.disturbed, self.frame.run_end)

    def feed(self, view: View) -> None:
        """Evaluate the expectation on a sample, and record the results.

        What is evaluated depends on the sample's time. While the window is open, every condition is. Just
        before and after it, only the conditions that forbid events are. Once it has closed, samples serve
        only to follow recoveries that are late or still undecided.
        """
        t = view.now.t
        if self._is_at_edge(t):
            for track in self._edge_tracks:
                if track.needs_sample(view):
                    track.evaluate(view)
            return
        # A sample up to the window's end counts even if a later event was journaled first and closed the
        # window. After the end, an undecided recovery keeps the window open.
        is_open = t <= self.end + EPSILON or not (self.finished or self.is_over(t))
        if is_open:
            self._feed_tracks(view)
        elif self._awaits_late_recovery(t):
            _feed_known(self.late_hold, t, evaluate(self.expectation.that, view))
        # With several conditions, the recovery of each is also followed separately.
        for track, recovery in self._member_holds:
            if is_open:
                finding = track.last  # evaluated by ``_feed_tracks`` above
            elif self._outlasts(recovery, t):  # still undecided, although the window has closed
                finding = track.evaluate(view)
            else:
                continue
            if finding:
                _feed_known(recovery, t, finding)

    def _note_slow_starts(self, view: View) -> None:
        for node, (began, until) in view.memory.states.slow_starts(view.now.t).items():
            self.slow_starts[node] = max(self.slow_starts.get(node, 0.0), until - began)

    def _feed_tracks(self, view: View) -> None:
        """Evaluate the conditions on a sample inside the window, and record their results.

        Each condition records its own result. The results are then combined into one, which is also recorded
        for each node. In an ``after`` window, the combined result advances two recovery trackers: ``hold``
        decides whether the deadline is met, and ``late_hold`` times the recovery even if it is not.
        """
        t = view.now.t
        if not view.now.is_blind:  # the sample observed something
            self.last_snapshot = view.now
        if not view.has_deadline:  # only then do restarted nodes get a start-up grace
            self._note_slow_starts(view)
        # Cumulative conditions cover the window's whole history, so they can skip most samples.
        for track in self.member_tracks:
            if track.cumulative and track.needs_sample(view):
                track.evaluate(view)
        if not self._sampled:
            return
        # The other conditions (``_sampled``) are evaluated at every sample, and combined into one result.
        findings = applicable([track.evaluate(view) for track in self._sampled])
        follows_node_recoveries = self.phase == "after" and not self._timing_only
        if follows_node_recoveries:
            # An unknown result applies to all running nodes. With a 'where', its nodes are not known either.
            nodes_if_unknown = () if any(track.has_where for track in self._sampled) else view.running()
            findings = [_per_node(part, view, nodes_if_unknown) for part in findings]
        finding = conjunction(findings)
        if len(self._sampled) > 1:
            rules.append(self.joint_track.sample_results, t, finding)
        if self.phase == "after":
            _feed_known(self.hold, t, finding)
            _feed_known(self.late_hold, t, finding)
        if follows_node_recoveries:
            if self.frame.others.overlap:  # another fault may stop a failing node
                self._follow_failing_nodes(view, finding)
            # At the first sample after the deadline, keep the failures of the sample before it.
            if self.failing_at_deadline is None and t > self.frame.limit + EPSILON:
                self.failing_at_deadline = self._latest_failures()
        self._record_nodes(t, finding)

    def _latest_failures(self) -> dict[str, str]:
        """Return the reason for each node whose latest recorded result is a violation."""
        return {
            node: results.reason for node, results in self.nodes.items() if results.answer is Answer.VIOLATED
        }

    def _follow_failing_nodes(self, view: View, finding: Finding) -> None:
        """Track the nodes that fail the condition, and note when another fault stops one of them."""
        for node, (answer, _) in finding.nodes.items():
            if answer is Answer.HELD:
                self._failing.discard(node)
                self.stopped_unrecovered.pop(node, None)
            elif answer is Answer.VIOLATED:
                self._failing.add(node)
        for node in self._failing:
            if not view.is_running(node):
                self.stopped_unrecovered.setdefault(node, view.now.t)

    def finish(self, view: View) -> None:
        """Close the window, and give its conditions their final results.

        Some conditions forbid events, such as reorgs, for longer than the window lasts. The first call leaves
        these (``_edge_tracks``) open. A second call closes them when their longer period ends.
        """
        closing_view = replace(view, window_has_closed=not self.frame.cut_short)
        if self.finished:  # the second call
            tracks, self._edge_tracks = self._edge_tracks, []
        else:
            # Cumulative conditions are decided now, except those with a longer period (``since``).
            tracks = [track for track in self.member_tracks if track.cumulative and track.since is None]
            self._record_evidence_limits(closing_view)
            self._finish_sampled(closing_view)
            self._never_sampled = self.unchecked_nodes()
        self.finished = True
        for track in tracks:
            # A window in which nothing was observed gets no final result, unless a violation was already
            # seen.
            if self.last_snapshot is not None or track.first_violated is not None:
                self._record_nodes(view.now.t, track.evaluate(closing_view))

    def _record_evidence_limits(self, view: View) -> None:
        """Record what this closing window could not check, so that the verdict can mention it.

        There are three such limits. A ``progress`` check overlooks halts up to a certain length. A node that
        another fault stopped had no chance to meet the condition. A node that restarted shortly before the
        window's end may have halted unnoticed.
        """
        if not self._timing_only:
            self.progress_limits = progress_limits(self.expectation.that, view, self.frame.tolerate_s)
            self._record_stopped_nodes(view)
        if self.phase == "always" and view.memory.down:
            # For each restarted node that has made no progress yet: when that would become a violation.
            due_by_node = progress_due(self.expectation.that, view, self.frame.tolerate_s)
            self.restarted_late = [node for node, due_at in due_by_node.items() if due_at > view.now.t]

    def _finish_sampled(self, view: View) -> None:
        """Finalize the conditions that are evaluated at every sample, as the window closes.

        The last sample is not always the final result. A forbidden event may have followed it, or the window
        may not have been open long enough to decide.
        """
        for track in self._sampled:
            if self.phase == "after" and track.is_irreversible:  # one forbidden event violates it for good
                self._record_last_events(track, view)
            else:
                self._revise_last_result(track, view)
        # If the last combined result of the conditions was too early to decide, combine them again.
        joint_results = self.joint_track.sample_results
        if len(self._sampled) > 1 and joint_results and joint_results[-1].finding.early:
            last_findings = [track.sample_results[-1].finding for track in self._sampled]
            finding = conjunction(applicable(last_findings))
            joint_results[-1] = SampleResult(joint_results[-1].t, finding)

    def _revise_last_result(self, track: Track, view: View) -> None:
        """Evaluate a condition once more as the window closes, if its last result was provisional.

        Two results are provisional: one that came too early in the window to decide, and a pass in a
        ``during`` window. If the new result is known, it replaces the old result of the same sample. If it is
        still too early to decide, the window was too short, and a pass is withdrawn.
        """
        if not track.last:
            return
        had_held = track.last.answer is Answer.HELD
        if track.last.early or (self.phase == "during" and had_held):
            finding = evaluate(track.that, view)
            if finding.answer is not Answer.UNKNOWN and track.sample_results[-1].t == view.now.t:
                track.sample_results[-1] = SampleResult(view.now.t, finding)
                self._record_nodes(view.now.t, finding)
            elif finding.early and had_held:
                track.withdrawn = finding

    def _record_last_events(self, track: Track, view: View) -> None:
        """Look for a forbidden event between the last sample and the window's close, and record a violation.

        No sample covers that time, so the condition is evaluated once more. That is unnecessary if it is
        already violated.
        """
        if track.last is not None and track.last.answer is Answer.VIOLATED:
            return
        until = min(view.until, self.frame.closes)
        whole_window = replace(view, since=track.since or view.since, until=until)
        finding = evaluate(track.that, whole_window)
        # A failure that is only due to a node not responding is not an event.
        if finding.answer is Answer.VIOLATED and finding.silent_since is None:
            track.last = finding
            # Sample results are ordered by time, so this one must not precede the last sample.
            rules.append(track.sample_results, max(until, view.now.t), finding)
            self._record_nodes(until, finding)

    def _record_stopped_nodes(self, view: View) -> None:
        """Record the nodes that another fault stopped, and that never met the condition in this window."""
        stopped = self.frame.others.stopped
        if not stopped:
            return
        for node in stopped & required_nodes(self.expectation.that, view):
            answers_seen = self.nodes[node].first if node in self.nodes else {}
            if Answer.HELD not in answers_seen:
                # Without a known stop time, assume that the stop preceded any recovery.
                self.stopped_unrecovered.setdefault(node, -inf)

    def _record_nodes(self, t: float, finding: Finding) -> None:
        """Add each node's result in a finding to its record, unless the window only times a stage."""
        if self._timing_only:
            return
        for node, (answer, reason) in finding.nodes.items():
            results = self.nodes.get(node)
            if results is None:
                results = self.nodes[node] = NodeResults()
            results.feed(t, answer, reason, finding.measured_from, is_average=finding.is_average)

    def unchecked_nodes(self) -> list[str]:
        """Return the nodes whose result was unknown at every sample of this window.

        The final evaluation, when the window closes, may give such a node a known result. The node still
        counts as unchecked: ``_never_sampled`` has the list from just before that evaluation.
        """
        answers_by_node = {node: results.first.keys() for node, results in self.nodes.items()}
        unchecked = [node for node, answers in answers_by_node.items() if answers == {Answer.UNKNOWN}]
        return list(dict.fromkeys([*self._never_sampled, *unchecked]))

    def incomplete(self) -> Resolution:
        """Return the result of a window that the end of the run cut short."""
        return unknown(f"{self.frame.cut_short} before the window closed", "repeat the run and let it finish")

    def unobserved_end(self) -> Resolution | None:
        """Return an unknown result if sampling stopped well before the window closed."""
        last_sample_at = self.last_snapshot.t if self.last_snapshot else self.frame.opens
        if not exceeds_resolution(self.end - last_sample_at, self.frame.sample_s):
            return None
        remedy = "check the runner's load and its connection to the agents, then repeat the run"
        since_steady_state_s = last_sample_at - self.frame.zero
        return unknown(f"nothing was observed from {since_steady_state_s:.1f} s on", remedy)


def _feed_known(hold: Hold, t: float, finding: Finding) -> None:
    """Feed a result to a recovery tracker, unless the result is an observation gap.

    Gaps are judged later, because only the whole window shows whether one is brief enough to ignore.
    """
    if finding.answer is not Answer.UNKNOWN or finding.neutral:
        hold.feed(t, finding)


def _per_node(finding: Finding, view: View, nodes_if_unknown: tuple[str, ...]) -> Finding:
    """Copy the overall result of a collective condition to each node, so that its recovery can be timed.

    For example, "exactly one leader" holds or fails for all its targets together, so each target gets that
    same result. If the finding names no nodes, all running nodes get the result. An unknown result goes to
    ``nodes_if_unknown`` instead.
    """
    is_about_whole_run = finding.overall
    has_no_running_target = finding.neutral and not finding.early
    if finding.per_node or is_about_whole_run or has_no_running_target:
        return finding
    nodes: Iterable[str]
    if finding.nodes:
        nodes = finding.nodes
    elif finding.answer is Answer.UNKNOWN:
        nodes = nodes_if_unknown
    else:
        nodes = view.running()
    return finding._replace(nodes=dict.fromkeys(nodes, (finding.answer, finding.reason)))
