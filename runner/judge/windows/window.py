"""An expectation's window: which samples count, and the results that they produced.

Each member of a list has its own track of results, so that no member can vanish among the others.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from math import inf

from faults.fields import Targets, has_selector
from runner.evidence.decision.view import View
from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.findings.logic import applicable, conjunction
from runner.evidence.findings.spans import Spans
from runner.evidence.observed.fact_history import FactHistory
from runner.evidence.observed.snapshot import Snapshot
from runner.evidence.observed.visibility import exceeds_resolution
from runner.judge.excuses import forced_stops
from runner.judge.signals import sample_results as rules
from runner.judge.signals import stopping_nodes
from runner.judge.signals.expressions import (
    allows_no_grace,
    awaits_witness,
    conjuncts,
    counts_events,
    evaluate,
    has_where,
    is_clean,
    is_cumulative,
    is_irreversible,
    predicates,
    progress_due,
    progress_limits,
    refuting_nodes,
    reorgs_measured,
    required_nodes,
    unchecked,
)
from runner.judge.signals.node_results import NodeResults
from runner.judge.signals.sample_results import EPSILON, Resolution, SampleResult, unknown
from runner.judge.windows.evaluator import Evaluation
from runner.judge.windows.frame import Frame
from runner.judge.windows.hidden_recoveries import HiddenRecoveries
from runner.judge.windows.leaks import LeakSignal
from runner.judge.windows.poll_dates import PollDates
from runner.records.progress_limit import ProgressLimit
from runner.records.standard_checks import NotChecked
from runner.scenario.model import Expectation, Named, That


@dataclass(eq=False)
class Track:
    """The results of one expression in a window."""

    that: That
    cumulative: bool = False
    """Whether only the last result counts, because it covers the window's whole history."""
    sample_results: list[SampleResult] = field(default_factory=list)
    last: Finding | None = None
    first_violated: float | None = None
    withdrawn: Finding | None = None
    """Set if the samples held provisionally, and the window closed before that was confirmed."""
    error: str = ""
    """The first failure of a custom predicate in the window."""
    since: float | None = None
    """The time from which forbidden events count, if the window's samples begin later."""
    source: Track | None = None
    """A track with the same expression and window, whose latest result need not be computed again."""
    later: list[SampleResult] = field(default_factory=list)
    """The results after the window closed, which show how an undecided or late recovery went on."""
    counterexample: SampleResult | None = None
    """The first safety failure of a sampled condition. Only a forced stop excuses it."""
    refuted_by: set[str] = field(default_factory=set)
    """The nodes that had such a failure."""
    steady_failures: float = 0.0
    """The fraction of the samples before the first fault in which it failed, if that was looked up."""
    damaged: list[tuple[float, float]] = field(default_factory=list)
    """The periods of failure that a forced stop explains."""
    exempted_failure: str = ""
    """The first failure that did not count because its node was stopping."""
    hidden: HiddenRecoveries = field(default_factory=HiddenRecoveries)

    @property
    def awaits_witness(self) -> bool:
        """Whether the expression requires an event that may still occur."""
        return awaits_witness(self.that)

    @cached_property
    def is_irreversible(self) -> bool:
        """Whether the expression stays violated once it is."""
        return is_irreversible(self.that)

    @property
    def has_capped_share(self) -> bool:
        """Whether an unobserved event could change the result either way, as under ``exactly``."""
        return any(check.has_capped_share() for check in predicates(self.that))

    @cached_property
    def has_where(self) -> bool:
        """Whether the expression selects nodes by their facts."""
        return has_where(self.that)

    @property
    def all_results(self) -> list[SampleResult]:
        """The results in the window and after it."""
        last_inside = self.sample_results[-1].t if self.sample_results else -inf
        return self.sample_results + [sample for sample in self.later if sample.t > last_inside]

    def concerned(self, view: View, nodes: Collection[str]) -> Collection[str]:
        """Return those of ``nodes`` that a single predicate names as its targets; all if it names none."""
        subject = self.that.predicate if isinstance(self.that, Named) else None
        if not isinstance(subject, Targets) or not has_selector(subject) or self.has_where:
            return nodes
        targets = set(view.targets(subject))
        return [node for node in nodes if node in targets]

    def needs_sample(self, view: View) -> bool:
        """Return whether a cumulative condition needs this sample: for ``where``, or to date a failure."""
        return self.has_where or (self.first_violated is None and not is_clean(self.that, view))

    def evaluate(self, view: View) -> Finding:
        """Evaluate the condition on a sample, record the result and return it."""
        source, latest = self.source, self.sample_results[-1:]
        if latest and latest[0].t > view.now.t and self.is_irreversible and self.last:
            return self.last  # a sample that is journaled late must not undo the window's closing result
        if source and source.last and source.sample_results[-1].t == view.now.t:
            self.last = source.last
        else:
            self.last = evaluate(self.that, view if self.since is None else replace(view, since=self.since))
        self.error = self.error or self.last.error
        if not self.cumulative:
            rules.append(self.sample_results, view.now.t, self.last)
            if nodes := refuting_nodes(self.that, self.last, view):
                self.counterexample = self.counterexample or self.sample_results[-1]
                self.refuted_by |= nodes
            if (
                view.now.has_stopped_nodes
                and not view.has_deadline
                and self.last.answer is not Answer.VIOLATED
            ):
                self.exempted_failure = self.exempted_failure or stopping_nodes.exempted_failure(
                    self.that, view
                )
        elif self.last.answer is Answer.VIOLATED and self.first_violated is None:
            self.first_violated = _dated(self.last, view)
        return self.last

    def look_for_counterexample(self, view: View) -> Finding | None:
        """Examine a sample that counts only for safety, and return its finding if that refutes the claim."""
        finding = evaluate(self.that, view)
        if not (nodes := refuting_nodes(self.that, finding, view)):
            return None
        self.counterexample = self.counterexample or SampleResult(view.now.t, finding)
        self.refuted_by |= nodes
        return finding


class Window:
    """One expectation on one occurrence of a fault, fed with its samples in order."""

    def __init__(self, expectation: Expectation, frame: Frame, *, timing_only: bool = False) -> None:
        """A window that is ``timing_only`` keeps no per-node results, and follows no late recovery."""
        self.expectation = expectation
        self.frame = frame
        self.phase = expectation.phase
        self.member_tracks = [self._track(part) for part in conjuncts(expectation.that)]
        self._sampled = [track for track in self.member_tracks if not track.cumulative]
        self.joint_track = self._sampled[0] if len(self._sampled) == 1 else Track(expectation.that)
        """The conjunction of the members that are evaluated at every sample."""
        self.nodes: dict[str, NodeResults] = {}
        self.polls = PollDates(expectation.that)
        self._never_sampled: list[str] = []
        self.last_snapshot: Snapshot | None = None
        self.memory = FactHistory()
        self.units: Mapping[str, float] = {}
        self.slow_starts: dict[str, float] = {}
        """Node → the longest extended start-up grace that it had used in this window, in seconds."""
        self.progress_limits: tuple[ProgressLimit, ...] = ()
        self.restarted_late: list[str] = []
        """The nodes whose last fault came too shortly before the end of ``always`` to show a halt."""
        self.unchecked: Finding | None = None
        """Why a safety claim was not seen to survive the last fault, as of the end of the run."""
        self.inherited_failure: float | None = None
        """Since when an earlier recovery was failing, if this window's fault interrupted that."""
        self.omissions: list[NotChecked] = []
        self.finished = False
        self.end = max((end for _, end in frame.spans), default=frame.opens)
        """The time of the last sample that counts, unless a recovery is undecided then."""
        self.onset = min((frame.opens, *frame.onsets))
        self._edge_tracks = [
            track for track in self.member_tracks if track.cumulative and track.since is not None
        ]
        """The members that also count events just before and after the sampled spans, until that is over."""
        self._refutable = [
            one for one in self._sampled if allows_no_grace(one.that) and not one.is_irreversible
        ]
        """The safety conditions that forget a counterexample, and so need the samples at the edges."""
        self._timing_only = timing_only
        self.forced_stops = [row for row in frame.excuses if row.scope == "damage"]
        self._fed_at = -inf
        recovering = self.tracks() if self.phase == "after" else ()
        self._signals = {track: LeakSignal(frame.sample_s, frame.least_hold_s) for track in recovering}
        self._evaluations: dict[Track, Evaluation] = {}

    def _track(self, expression: That) -> Track:
        period = self.frame.event_period if counts_events(expression) else None
        cumulative = self.phase in ("during", "always") and is_cumulative(expression)
        return Track(expression, cumulative, since=period and period[0])

    def tracks(self) -> list[Track]:
        """Return the result series of all conditions that must hold, with their conjunction first."""
        return [self.joint_track, *self.member_tracks] if len(self._sampled) > 1 else self.member_tracks

    def due(self, track: Track) -> Spans:
        """Return the times at which a track's results were due."""
        followed = [(self.end, sample.t) for sample in track.sample_results[-1:] if self.phase == "after"]
        return Spans([*self.frame.spans, *followed]) or Spans([(self.frame.opens, self.frame.opens)])

    def so_far(self, track: Track) -> Evaluation:
        """Return the evaluation of a recovery up to the latest sample, without any doubt."""
        if track not in self._evaluations:
            missing = self.expectation.missing
            self._evaluations[track] = self._signals[track].evaluation(self.frame, self.due(track), missing)
        return self._evaluations[track]

    def is_over(self, t: float) -> bool:
        """Return whether the window has closed by ``t``. An undecided recovery keeps it open."""
        if t <= self.end + EPSILON:
            return False
        may_stay_open = self.phase == "after" and t <= self.frame.run_end
        return not (may_stay_open and self.so_far(self.joint_track).is_undecided(t))

    def closing_time(self, t: float) -> float | None:
        """Return the time at which to ``finish`` the window, if that is due by ``t``.

        If forbidden events count for longer than samples do, it is finished again when their period ends.
        """
        if not self.finished:
            return self.end if self.is_over(t) else None
        period = self.frame.event_period
        return period[1] if period and self._edge_tracks and t > period[1] else None

    def wants(self, t: float) -> bool:
        """Return whether a sample taken at ``t`` must be fed to this window."""
        if self._is_at_edge(t):
            return True
        if t <= self.end + EPSILON:
            return self.frame.covers(t)
        return not (self.finished or self.is_over(t)) or self._follows(t)

    def _is_at_edge(self, t: float) -> bool:
        """Return whether ``t`` lies outside the sampled spans, but still counts for forbidden events."""
        period = self.frame.event_period if self._edge_tracks or self._refutable else None
        return (
            period is not None
            and period[0] - self.frame.sample_s <= t <= period[1]
            and not self.frame.covers(t)
        )

    def _follows(self, t: float) -> bool:
        """Return whether a closed window needs more samples: for one condition, or a late recovery."""
        if self.phase != "after" or self._timing_only or t > self.frame.run_end:
            return False
        if any(
            self.so_far(track).is_undecided(t) for track in self._sampled if track is not self.joint_track
        ):
            return True
        joint = self.so_far(self.joint_track)
        is_late = joint.recovery.start is None
        if is_late and any(self.so_far(track).follows_late_failure(t) for track in self._sampled):
            return True
        is_missed = is_late and not joint.late_recovery.has_lasted
        return t < self.frame.excused_from and (is_missed or joint.awaits_recurrence(joint.recovery))

    def feed(self, view: View) -> None:
        """Evaluate the expectation on a sample, and record the results."""
        t = view.now.t
        self.memory, self.units = view.memory, view.units
        if self.phase == "after":
            self.polls.feed(view)
        spans_heal = self.phase == "during" and any(
            t <= heal < t + view.now.took_s for heal in self.frame.heals
        )
        if spans_heal or self._is_at_edge(t):  # a response may show the state without the fault
            self._feed_edge(view)
        # A sample up to the window's end counts even if a later event was journaled first and closed it.
        elif t <= self.end + EPSILON or not (self.finished or self.is_over(t)):
            self._feed_tracks(view)
            if self.phase == "after":  # a slow poll from before the window is no witness, but it can refute
                undecided = (one for one in self._refutable if one.last and one.last.answer is Answer.UNKNOWN)
                self._look_for_counterexamples(undecided, view)
        elif self._follows(t):
            # Forbidden events no longer count.
            findings = [
                track.last if track.is_irreversible and track.last else evaluate(track.that, view)
                for track in self._sampled
            ]
            for track, finding in self._feed_signals(t, findings, conjunction(applicable(findings))).items():
                rules.append(track.later, t, finding)

    def _feed_edge(self, view: View) -> None:
        period, answered = self.frame.event_period, view.now.t + view.now.took_s
        if period is None or answered < period[0]:
            return
        self._feed_cumulative(self._edge_tracks, view)
        if answered < view.seam:
            self._look_for_counterexamples(self._refutable, view)

    def _look_for_counterexamples(self, tracks: Iterable[Track], view: View) -> None:
        if period := self.frame.event_period:
            for track in tracks:
                if finding := track.look_for_counterexample(replace(view, since=period[0])):
                    self._record_nodes(view.now.t, finding)

    @staticmethod
    def _feed_cumulative(tracks: Iterable[Track], view: View) -> None:
        for track in tracks:
            if track.cumulative and track.needs_sample(view):
                track.evaluate(view)

    def _feed_signals(self, t: float, findings: list[Finding], joint: Finding) -> dict[Track, Finding]:
        by_track = dict(zip(self._sampled, findings, strict=True)) | {self.joint_track: joint}
        for track, signal in self._signals.items():
            signal.feed(t, by_track[track])
        for track, finding in by_track.items() if self.forced_stops else ():
            if forced_stops.explain_sample(self.forced_stops, finding, t, self.memory.processes):
                track.damaged.append((min(max(self._fed_at, self.onset), finding.polled or t), t + EPSILON))
        self._fed_at = t
        self._evaluations.clear()
        return by_track

    def _feed_tracks(self, view: View) -> None:
        t = view.now.t
        if not view.now.is_blind:
            self.last_snapshot = view.now
        if not view.has_deadline:
            for node, (began, until) in view.memory.states.slow_starts(t).items():
                self.slow_starts[node] = max(self.slow_starts.get(node, 0.0), until - began)
        self._feed_cumulative(self.member_tracks, view)
        if not self._sampled:
            return
        findings = [track.evaluate(view) for track in self._sampled]
        by_node, follows_nodes = findings, self.phase == "after" and not self._timing_only
        if follows_nodes:
            # An unknown result applies to all running nodes. With a 'where', its nodes are not known either.
            nodes_if_unknown = () if any(track.has_where for track in self._sampled) else view.running()
            by_node = [
                part if _names_culprits(track, part) else _per_node(track, part, view, nodes_if_unknown)
                for track, part in zip(self._sampled, findings, strict=True)
            ]
        finding = conjunction(applicable(by_node))
        if len(self._sampled) > 1:
            rules.append(self.joint_track.sample_results, t, finding)
        self._feed_signals(t, findings, finding)
        if follows_nodes and self.frame.others.overlap:
            for track, part in (
                dict(zip(self._sampled, by_node, strict=True)) | {self.joint_track: finding}
            ).items():
                track.hidden.feed(view, part, self.frame.excused_from)
        self._record_nodes(t, finding)

    def finish(self, view: View) -> None:
        """Give the conditions their final results. The ``_edge_tracks`` get theirs at a second call."""
        self.memory, self.units = view.memory, view.units
        view = replace(view, window_has_closed=not self.frame.cut_short)
        if self.finished:
            tracks, self._edge_tracks = self._edge_tracks, []
        else:
            tracks = [track for track in self.member_tracks if track.cumulative and track.since is None]
            self._record_evidence_limits(view)
            self._finish_sampled(view)
            self._never_sampled = self.unchecked_nodes()
        self.finished = True
        for track in tracks:
            if self.last_snapshot is not None or track.first_violated is not None:
                self._record_nodes(view.now.t, track.evaluate(view))

    def failing_since(self, t: float) -> float:
        """Return when the failure that is in progress at ``t`` began."""
        since = t
        for sample in (one for one in reversed(self.joint_track.all_results) if one.t <= t):
            if sample.answer is Answer.HELD:
                return since
            since = sample.t if sample.answer is Answer.VIOLATED else since
        return self.inherited_failure or since

    def check_run_end(self, view: View) -> None:
        """Check that the safety claims have seen each node since the last fault, and what they left out."""
        self.unchecked = unchecked(self.expectation.that, view)
        if self.unchecked and self.unchecked.answer is Answer.VIOLATED:
            self._record_nodes(view.now.t, self.unchecked)
        if self.finished and self.phase == "always":  # a waiver closed it before the final audit
            left_out = (one for one in self._omissions(view) if one.cause == "left_out")
            self.omissions = list(dict.fromkeys([*self.omissions, *left_out]))

    def _omissions(self, view: View) -> list[NotChecked]:
        return [one for check in predicates(self.expectation.that) for one in check.omissions(view)]

    def _record_evidence_limits(self, view: View) -> None:
        """Record the halts that would pass, and the nodes that a stop or restart left unchecked."""
        that, frame = self.expectation.that, self.frame
        if not self._timing_only:
            self.progress_limits = progress_limits(that, view, frame.tolerate_s)
            for track in self.tracks() if frame.others.stopped else ():
                track.hidden.require(frame.others.stopped & required_nodes(track.that, view))
        self.omissions = self._omissions(view)
        if self.phase == "always" and (view.memory.down or view.memory.faults):
            due_by_node = progress_due(that, view, frame.tolerate_s)
            self.restarted_late = [node for node, due_at in due_by_node.items() if due_at > view.now.t]

    def _finish_sampled(self, view: View) -> None:
        for track in self._sampled:
            if self.phase == "after" and track.is_irreversible:
                self._record_last_events(track, view)
            else:
                self._revise_last_result(track, view)
        joint_results = self.joint_track.sample_results
        if len(self._sampled) > 1 and joint_results and joint_results[-1].finding.early:
            finding = conjunction(applicable([track.sample_results[-1].finding for track in self._sampled]))
            joint_results[-1] = SampleResult(joint_results[-1].t, finding)

    def _revise_last_result(self, track: Track, view: View) -> None:
        """Evaluate again a provisional last result: one that came too early, or a pass in ``during``."""
        if not track.last:
            return
        had_held = track.last.answer is Answer.HELD
        if any(check.reviews_window for check in predicates(track.that)):
            review = evaluate(track.that, view)
            track.withdrawn = review if review.overall and review.answer is Answer.UNKNOWN else None
        is_provisional = track.last.early or (self.phase == "during" and had_held)
        # An audit after the last sample can still reveal or measure a reorg.
        measured = reorgs_measured(track.that, view) if self.phase == "always" else []
        if is_provisional or (had_held and measured):
            finding = evaluate(track.that, view)
            has_open_event = not all(measured) or (
                track.last.early and self.phase != "always" and counts_events(track.that)
            )
            if finding.answer is not Answer.UNKNOWN and track.sample_results[-1].t == view.now.t:
                track.sample_results[-1] = SampleResult(view.now.t, finding)
                self._record_nodes(view.now.t, finding)
            elif is_provisional and finding.early and had_held:
                track.withdrawn = finding
            elif has_open_event:
                is_unmeasured = finding.answer is Answer.UNKNOWN and not finding.neutral  # as a late reorg is
                track.withdrawn = finding._replace(overall=True) if is_unmeasured else None

    def _record_last_events(self, track: Track, view: View) -> None:
        """Look for a forbidden event between the last sample and the window's close."""
        if track.last is not None and track.last.answer is Answer.VIOLATED:
            return
        until = min(view.until, self.frame.closes)
        finding = evaluate(track.that, replace(view, since=track.since or view.since, until=until))
        if finding.answer is Answer.VIOLATED and finding.silent_since is None:
            track.last = finding
            rules.append(track.sample_results, max(until, view.now.t), finding)
            self._record_nodes(until, finding)

    def _record_nodes(self, t: float, finding: Finding) -> None:
        if self._timing_only:
            return
        for node, (answer, reason) in finding.nodes.items():
            results = self.nodes.get(node)
            if results is None:
                results = self.nodes[node] = NodeResults()
            if answer is Answer.VIOLATED and finding.answer is Answer.HELD and not finding.per_node:
                results.feed(t, Answer.HELD, finding.reason)  # such as a follower, given "one leader"
            else:
                results.feed(t, answer, reason, finding.measured_from, may_lag=finding.may_lag)

    def unchecked_nodes(self) -> list[str]:
        """Return the nodes whose result was unknown at every sample, whatever the closing evaluation gave."""
        unchecked = [node for node, results in self.nodes.items() if results.first.keys() == {Answer.UNKNOWN}]
        return list(dict.fromkeys([*self._never_sampled, *unchecked]))

    def still_starting(self) -> list[str]:
        """Return the nodes that were exempt from the last sample of the run because they were not up yet."""
        nodes = self.last_snapshot.nodes.values() if self.last_snapshot and self.phase == "always" else ()
        return [node.name for node in nodes if node.status == "starting" or node.grace == "granted"]

    def incomplete(self) -> Resolution:
        """Return the result of a window that the end of the run cut short."""
        return unknown(f"{self.frame.cut_short} before the window closed", self.frame.cut_short_remedy)

    @property
    def observed_until(self) -> float:
        """The time of the last sample that showed anything."""
        return self.last_snapshot.t if self.last_snapshot else self.frame.opens

    def unobserved_end(self) -> Resolution | None:
        """Return an unknown result if sampling stopped well before the window closed."""
        if not exceeds_resolution(self.end - self.observed_until, self.frame.sample_s):
            return None
        remedy = "check the runner's load and its connection to the agents, then repeat the run"
        return unknown(f"nothing was observed from {self.observed_until - self.frame.zero:.1f} s on", remedy)


def _names_culprits(track: Track, finding: Finding) -> bool:
    """Return whether a forbidden event, such as a log line, occurred at particular nodes."""
    is_event = track.is_irreversible and finding.answer is Answer.VIOLATED
    return is_event and any(answer is Answer.VIOLATED for answer, _ in finding.nodes.values())


def _per_node(track: Track, finding: Finding, view: View, nodes_if_unknown: tuple[str, ...]) -> Finding:
    """Give each node the result of a collective condition, such as "one leader", to time its recovery."""
    if finding.per_node or finding.overall or (finding.neutral and not finding.early):
        return finding
    nodes: Collection[str] = finding.nodes
    if not nodes:
        nodes = nodes_if_unknown if finding.answer is Answer.UNKNOWN else view.running()
        nodes = track.concerned(view, nodes)
    return finding._replace(nodes=dict.fromkeys(nodes, (finding.answer, finding.reason)))


def _dated(finding: Finding, view: View) -> float:
    """Return the time of a new violation: that of its event, unless earlier samples had allowed that."""
    previous_sample, _ = view.memory.last_two_sample_times
    return t if (t := finding.occurred_at) is not None and t > previous_sample else view.now.t
