"""Violations need evidence too: a liveness failure that host stalls can explain is unknown.

A violated window is resolved again, with its deadline extended by the lost time and without the failures that
a stall explains. The violation stands only if that result is violated too. No result becomes held.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import pairwise
from math import inf
from typing import NamedTuple

from runner.judge.expressions import awaits_witness, is_cumulative, predicates
from runner.judge.sample_results import EPSILON, Resolution, SampleResult, runs, unknown
from runner.judge.state.index import JournalIndex
from runner.judge.window import Track, Window
from runner.judge.window_result import resolve
from runner.predicates.block_interval import INTERVALS
from runner.predicates.fact_history import FactHistory
from runner.predicates.predicate import Answer, Finding, Predicate
from runner.predicates.progress import MIN_STALL_S
from runner.predicates.visibility import RESOLUTION_S, Span, exceeds_resolution
from runner.scenario.model import Named, Not, That

REMEDY = "repeat the run on a host with more free resources, or run fewer trials at once"
SEVERE = 0.8
"""A stall that loses this fraction of its time can fire the nodes' timeouts. A milder one is a delay."""
MAX_AFTERMATH_S = 8.0
ONSET_S = 1.0
"""A sample that began this long before a stall can contain its effects."""
WITNESS_SHARE = 0.25
"""The fraction of a window that stalls must disrupt to explain a missing log line."""
_CAUSES = {
    "suspended": "the host was suspended",
    "cpu": "the host was short of CPU",
    "throttled": "the host's cgroup was throttled",
    "steal": "the hypervisor withheld the host's CPU",
    "io": "the host was waiting for I/O",
    "memory": "the host was short of memory",
    "unobserved": "Seatrial was not observing",
    "unreported": "the host may have stalled",
}


def aftermath_s(lost_s: float) -> float:
    """Return how long a correct network may need to recover from a stall, for example by an election."""
    return min(MAX_AFTERMATH_S, 1.5 + 2 * lost_s)


class Stall(NamedTuple):
    """An interval on the run's clock, of which the nodes lost ``lost_s`` seconds."""

    start: float
    end: float
    lost_s: float
    cause: str

    @property
    def is_severe(self) -> bool:
        """Whether the nodes stood still, or nearly so."""
        return self.lost_s >= SEVERE * (self.end - self.start)

    def lost_in(self, start: float, end: float) -> float:
        """Return the seconds lost within an interval, assuming an even loss over the whole stall."""
        overlap_s = max(0.0, min(end, self.end) - max(start, self.start))
        return self.lost_s * overlap_s / (self.end - self.start)


class HostStalls:
    """The stalls of all hosts of a run, without overlaps."""

    def __init__(self, index: JournalIndex, unreported_s: float = 0.0) -> None:
        """Collect the run's stalls from its journal.

        While a run is in progress, a stall in its last ``unreported_s`` seconds may not have been reported
        yet. To be safe, all of that time counts as a stall.
        """
        unreported = Stall(index.last_t - unreported_s, index.last_t, unreported_s, "unreported")
        assumed = [unreported] if unreported_s else []
        self._all = list(_disjoint([*_recorded(index), *assumed]))
        self._starts = [stall.start for stall in self._all]
        self._ends = [stall.end for stall in self._all]
        self._disruptions = _disruptions(self._all)

    def __bool__(self) -> bool:
        return bool(self._all)

    def between(self, start: float, end: float) -> list[Stall]:
        """Return the stalls that overlap an interval."""
        return self._all[bisect_right(self._ends, start) : bisect_left(self._starts, end)]

    def lost_s(self, start: float, end: float) -> float:
        """Return the time that the nodes lost within an interval."""
        return sum(stall.lost_in(start, end) for stall in self.between(start, end))

    def disruptions(self, memory_s: float = 0.0) -> list[Span]:
        """Return the time ranges of the severe stalls and their aftermath, each extended by ``memory_s``.

        ``memory_s`` is how far a check looks back, so that its results reflect a stall for that much longer.
        """
        return _merged([(start, end + memory_s) for start, end in self._disruptions])

    def free_s(self, start: float, end: float, disruptions: Sequence[Span]) -> float:
        """Return for how many seconds between ``start`` and ``end`` the nodes ran undisturbed.

        ``disruptions`` are the periods of severe stalls and of the recovery from them, sorted and without
        overlaps. They do not count at all. In the remaining time, only the seconds lost to milder stalls are
        deducted.
        """
        # With the disruptions clamped to the interval, a free range runs from the end of one to the next.
        clamped_starts = [min(max(disrupted_from, start), end) for disrupted_from, _ in disruptions]
        clamped_ends = [min(max(disrupted_to, start), end) for _, disrupted_to in disruptions]
        free = zip([start, *clamped_ends], [*clamped_starts, end], strict=True)
        return sum(
            free_to - free_from - self.lost_s(free_from, free_to)
            for free_from, free_to in free
            if free_to > free_from
        )

    def deadline(self, start: float, limit: float) -> float:
        """Postpone the deadline ``limit``, to give the nodes back the time that stalls took since ``start``.

        For example, a deadline at 30 s moves to 32 s if the nodes lost 2 s. The new deadline may fall into a
        disruption, which is a severe stall and the recovery from it. It then moves to the disruption's end.
        """
        extended = limit
        postponed = limit + self.lost_s(start, extended)
        # The added time may contain further stalls, so repeat until the deadline settles.
        while postponed > extended + 0.01:
            extended = postponed
            postponed = limit + self.lost_s(start, extended)
        return next((end for begin, end in self._disruptions if begin <= extended <= end), extended)

    def describe(self, start: float, end: float, zero: float) -> str:
        """Describe the stalls that can affect an interval, by the cause that lost the most time.

        The text gives times relative to ``zero``, the start of the timeline.
        """
        # Prefer stalls close to the interval, then earlier ones, then any.
        stalls = self.between(start - MAX_AFTERMATH_S, end + ONSET_S) or self.between(-inf, end) or self._all
        cause = max(_CAUSES, key=lambda name: sum(stall.lost_s for stall in stalls if stall.cause == name))
        period = f"between {stalls[0].start - zero:.1f} s and {stalls[-1].end - zero:.1f} s"
        return f"{_CAUSES[cause]} for {sum(stall.lost_s for stall in stalls):.1f} s {period}"


def _recorded(index: JournalIndex) -> Iterator[Stall]:
    """Yield the recorded stalls, and the times in which the monitor or the sampling stood still.

    I/O and memory stalls are left out while a ``starve`` fault limits a node's resources. Pressure is
    measured for the whole host, so they may be the fault's intended effect.
    """
    starve_intervals = [
        interval
        for occurrence in index.occurrences.values()
        if occurrence.kind == "starve"
        for interval in occurrence.intervals
    ]
    for event in index.stalls:
        start, end = float(event["from"]), float(event["to"])
        overlaps_starve_fault = any(
            interval.start <= end and start <= (inf if interval.end is None else interval.end)
            for interval in starve_intervals
        )
        if overlaps_starve_fault and event.get("cause") in ("io", "memory"):
            continue
        lost_s = min(float(event["lost_s"]), end - start)
        yield Stall(start, end, lost_s, cause=event.get("cause", "suspended"))
    yield from _observation_gaps(index)


def _observation_gaps(index: JournalIndex) -> Iterator[Stall]:
    """Yield an ``unobserved`` stall for each period in which the monitor or the sampling stood still."""
    sample_s = index.every()  # the sampling interval
    # A gap in the samples begins when the next sample was due.
    sampling_gaps = [
        (earlier + sample_s, later)
        for earlier, later in pairwise(index.samples)
        if exceeds_resolution(later - earlier, sample_s)
    ]
    for gap_from, gap_to in _merged([*index.monitor_gaps, *sampling_gaps]):
        if gap_to > gap_from:
            yield Stall(gap_from, gap_to, lost_s=gap_to - gap_from, cause="unobserved")


def _disjoint(stalls: Sequence[Stall]) -> Iterator[Stall]:
    """Cut stalls into consecutive pieces. Where stalls overlap, the one that loses more time counts."""
    # Sweep over all start and end times, keeping the stalls that cover the current piece.
    upcoming = sorted(stalls, reverse=True)  # a stack, with the earliest stall on top
    active: list[Stall] = []
    boundaries = sorted({t for stall in stalls for t in (stall.start, stall.end)})
    for start, end in pairwise(boundaries):
        while upcoming and upcoming[-1].start <= start:
            active.append(upcoming.pop())
        active = [stall for stall in active if stall.end >= end]
        if active:
            lost_s = max(stall.lost_in(start, end) for stall in active)
            # Prefer a measured cause to "unobserved".
            cause = next((stall.cause for stall in active if stall.cause != "unobserved"), "unobserved")
            yield Stall(start, end, lost_s, cause)


def _disruptions(stalls: Sequence[Stall]) -> list[Span]:
    """Return the periods in which severe stalls can make a correct network fail a check.

    Severe stalls less than 0.2 s apart are joined into one. Each period continues after its stall for the
    aftermath, the time that the network needs to recover. It also begins up to ``ONSET_S`` early, because a
    sample that was under way can already show the stall.
    """
    joined: list[Stall] = []
    for stall in stalls:
        if not stall.is_severe:
            continue
        if joined and stall.start - joined[-1].end < 0.2:
            previous = joined[-1]
            joined[-1] = previous._replace(end=stall.end, lost_s=previous.lost_s + stall.lost_s)
        else:
            joined.append(stall)
    periods = [
        (stall.start - min(ONSET_S, stall.lost_s), stall.end + aftermath_s(stall.lost_s)) for stall in joined
    ]
    return _merged(periods)


def _merged(spans: Sequence[Span]) -> list[Span]:
    """Sort time ranges, and merge those that overlap or touch."""
    merged: list[Span] = []
    for start, end in sorted(spans):
        if merged and start <= merged[-1][1]:
            previous_start, previous_end = merged[-1]
            merged[-1] = previous_start, max(end, previous_end)
        else:
            merged.append((start, end))
    return merged


def extended_window(window: Window, stalls: HostStalls) -> Window | None:
    """Return a copy of an ``after`` window whose recovery deadline is postponed by the host stalls.

    The copy shows whether the nodes would have recovered in time, had the host not stalled. Return None for a
    window of another phase, and if no stall postpones the deadline.
    """
    frame = window.frame
    if window.phase != "after" or not frame.spans:
        return None
    old_deadline = frame.limit
    new_deadline = stalls.deadline(frame.opens, old_deadline)
    if new_deadline <= old_deadline:
        return None
    shift_s = new_deadline - old_deadline
    # Shift the end too. It must be late enough to show whether a failure at the new deadline is only brief.
    desired_end = max(window.end + shift_s, new_deadline + RESOLUTION_S + 2 * frame.sample_s)
    excused_by_other_fault_at = frame.disturbed
    possible_end = min(desired_end, frame.run_end, excused_by_other_fault_at)
    end = max(window.end, possible_end)  # never shorter than the original window
    # The result needs at least one sample after the new deadline.
    cut_short = frame.cut_short or ("the observation ended" if end < new_deadline + frame.sample_s else "")
    # Samples count only within the frame's spans, so stretch the last span to the new end.
    *earlier_spans, (last_span_start, _) = frame.spans
    spans = (*earlier_spans, (last_span_start, end))
    extended = replace(
        frame, limit=new_deadline, closes=frame.closes + shift_s, spans=spans, cut_short=cut_short
    )
    return Window(window.expectation, extended)


class StallReview:
    """Decides whether the results of a run's windows stand despite its host stalls."""

    def __init__(
        self, stalls: HostStalls, index: JournalIndex, memory: FactHistory, units: Mapping[str, float]
    ) -> None:
        self._stalls = stalls
        self._index = index
        self._memory = memory
        self._units = units

    def review(self, resolution: Resolution, window: Window, extended: Window | None) -> Resolution:
        """Return a window's result (``resolution``), or unknown if host stalls can explain it.

        ``extended`` is the same window with its deadline postponed by the stalls. It must have been fed its
        samples.
        """
        if not self._stalls or window.phase == "before" or not window.frame.spans:
            return resolution
        if resolution.answer is Answer.UNKNOWN:
            return self._mention_stalls(resolution, window)
        # A pass stands, unless it requires a standstill that the stalls may have caused.
        if resolution.answer is Answer.HELD:
            if not any(self._is_idle_by_stall(window, track) for track in window.member_tracks):
                return resolution
            return self._unknown(f"{resolution.reason}; but that proves nothing, because", window)
        return self._review_violation(resolution, window, extended)

    def _review_violation(
        self, resolution: Resolution, window: Window, extended: Window | None
    ) -> Resolution:
        """Decide whether a violation stands although the host stalled; return unknown if it does not.

        The window is judged again without the failures that the stalls explain. ``resolution`` is its
        original result. ``extended`` is the same window with its recovery deadline postponed by the stalls,
        or None if no deadline was postponed.
        """
        has_recovered = window.hold.complete
        if extended is not None and not has_recovered:
            # First ignore every failure that a delay could cause. A violation that remains is certain.
            if _resolve_without(window, self._liveness_failures).answer is Answer.VIOLATED:
                return resolution
            # Otherwise, give the nodes until the postponed deadline.
            without_stalls = _resolve_without(extended, self._explained_failures)
        else:
            without_stalls = _resolve_without(window, self._explained_failures)
        if without_stalls.answer is Answer.VIOLATED:
            # An ``after`` window keeps its original reason. Others report the failures that remain.
            return resolution if window.phase == "after" else without_stalls
        text = f"{resolution.reason}; not counted as a violation, because"
        unknown_result = self._unknown(text, window, resolution.failed_at)
        return unknown_result._replace(coverage=resolution.coverage)

    def _unknown(self, text: str, window: Window, failed_at: float | None = None) -> Resolution:
        """Return an unknown result whose reason is ``text``, followed by a description of the stalls.

        Only the stalls that matter are described. These are normally the stalls since the window's fault took
        effect. An ``always`` window spans the whole run, so its description starts at the failure
        (``failed_at``) instead, if that time is known.
        """
        frame = window.frame
        start = failed_at if failed_at is not None and window.phase == "always" else _onset(window)
        return unknown(f"{text} {self._stalls.describe(start, window.end, frame.zero)}", REMEDY)

    def _mention_stalls(self, resolution: Resolution, window: Window) -> Resolution:
        """Add the host stalls to the reason and remedy of an unknown result, since they probably caused it.

        The result stays unchanged if the window's severe stalls lost less than ``RESOLUTION_S`` in total.
        Periods in which Seatrial merely did not observe are not counted.
        """
        start, frame = _onset(window), window.frame
        recorded = [stall for stall in self._stalls.between(start, window.end) if stall.cause != "unobserved"]
        if sum(stall.lost_s for stall in recorded if stall.is_severe) < RESOLUTION_S:
            return resolution
        reason = f"{resolution.reason} ({self._stalls.describe(start, window.end, frame.zero)})"
        return resolution._replace(
            reason=reason, remedy="; otherwise ".join(filter(None, (REMEDY, resolution.remedy)))
        )

    # -- failures

    def _liveness_failures(self, window: Window, track: Track) -> list[SampleResult]:
        """Return the failures of a condition that a stall could cause at all."""
        if _is_safety(track.that):
            return []
        return [
            sample
            for sample in _failures(window, track)
            if not self._is_counterexample(window, track, sample)
        ]

    def _is_counterexample(self, window: Window, track: Track, sample: SampleResult) -> bool:
        """Return whether a failed sample shows a defect that no host stall can cause.

        There are two such defects: a fork among finalized blocks, and a node that does not respond because it
        has crashed.
        """
        shows_fork = any(cause.kind == "fork" for cause in sample.finding.causes)
        if shows_fork:
            return any(getattr(check, "fact", "") == "finalized" for check in predicates(track.that))
        # A crash accounts for the failure only if the predicate checks that nodes respond.
        predicate = _predicate(track.that)
        if not predicate or predicate.needs().kind != "response":
            return False
        return self._has_crashed_node(window, sample.t)

    def _has_crashed_node(self, window: Window, at: float) -> bool:
        """Return whether one of a window's nodes has crashed by the time ``at``, and not started again."""
        starts = [
            (event["node"], event["t"])
            for event in self._index.lifecycle_events
            if event["event"] == "started"
        ]
        for crash in self._index.processes.crashes:
            if crash.node in window.nodes and crash.t <= at:
                has_restarted = any(node == crash.node and crash.t < t <= at for node, t in starts)
                if not has_restarted:
                    return True
        return False

    def _explained_failures(self, window: Window, track: Track) -> list[SampleResult]:
        """Return the failed samples of one condition that the host stalls may have caused.

        ``track`` has the condition's results in the window. How a stall can make it fail depends on the kind
        of condition.
        """
        failures = self._liveness_failures(window, track)
        predicate = _predicate(track.that)
        if not failures:
            return []
        # For three kinds of condition, the stalls explain either all failures or none.
        if predicate and predicate.forbids_changes:  # a fact must keep its value
            return failures if self._explains_changes(window, *predicate.needs().facts) else []
        if track.cumulative:  # a total must be reached over the whole window
            return failures if self._explains_shortfall(window, predicate, failures[-1].finding) else []
        if _expects_idleness(track.that) and window.phase != "after":  # the nodes must make no progress
            return failures if self._explains_rises(window, failures) else []
        # For other conditions, each episode of consecutive failures is explained separately.
        stall_periods = self._stalls.disruptions(self._lookback_s(track))
        disruptions = _merged([*stall_periods, *self._late_openings(window)])
        failure_times = {sample.t for sample in failures}
        explained: list[SampleResult] = []
        decided = [sample for sample in track.sample_results if sample.answer is not Answer.UNKNOWN]
        for episode in runs(decided, lambda sample: sample.t in failure_times):
            if self._explains_episode(window, predicate, episode, disruptions):
                explained += episode
        return explained

    def _explains_episode(
        self,
        window: Window,
        predicate: Predicate | None,
        episode: Sequence[SampleResult],
        disrupted_spans: list[Span],
    ) -> bool:
        """Return whether host stalls explain an episode, which is a series of consecutive failed samples.

        They do if the episode would be short enough to tolerate without its disrupted part. For example, a
        failure of 5 s, of which stalls disrupted 4 s, is explained under ``tolerate: 2s``.

        ``predicate`` is the check that failed, or None for a compound condition. ``disrupted_spans`` are the
        periods in which a stall can affect its results.
        """
        frame = window.frame
        # ``polled`` is when a sample's facts were requested, if they are polled less often than samples.
        start = episode[0].finding.polled or episode[0].t
        end = episode[-1].finding.polled or episode[-1].t
        # Give even a single failed sample a duration.
        end = max(start, end) + 0.01
        undisrupted_s = self._stalls.free_s(start, end, disrupted_spans)
        excused_s = end - start - undisrupted_s
        # An ``after`` window has no ``tolerate``. It allows as long as was excused, up to the resolution.
        allowed_s = min(RESOLUTION_S, excused_s) if window.phase == "after" else frame.tolerate_s
        if excused_s > EPSILON and undisrupted_s <= allowed_s + EPSILON:
            return True
        # One case remains: a check that a fact, such as the height, keeps rising. It notices a halt late, so
        # a stall that ended shortly before the episode can explain the episode too.
        if not predicate or not predicate.required_rise() or window.phase == "after":
            return False
        delay_s = self._recently_disrupted_s(window, predicate, start)
        return delay_s > 0 and end - start <= frame.tolerate_s + delay_s

    def _recently_disrupted_s(self, window: Window, predicate: Predicate, failed_at: float) -> float:
        """Return for how many seconds stalls disrupted the nodes shortly before a progress check failed.

        The check ``predicate`` fails only after several block intervals without a new block. The halt that it
        reports at ``failed_at`` therefore began about that much earlier. Only the disruptions that lie wholly
        between those two times count.
        """
        phase_factor = 2 if window.phase == "during" else 1  # ``during`` allows twice as long a halt
        time_to_notice_s = phase_factor * INTERVALS * self._interval_s(predicate)
        halted_at = failed_at - time_to_notice_s
        return sum(
            disrupted_to - disrupted_from
            for disrupted_from, disrupted_to in self._stalls.disruptions()
            if halted_at < disrupted_from and disrupted_to < failed_at
        )

    def _late_openings(self, window: Window) -> list[Span]:
        """Return the periods at the start of a ``during`` window that host stalls excuse.

        After a fault takes effect, the nodes get the time ``within`` to react before samples count. A stall
        uses up some of that time. For example, if the window opens at 15 s and the nodes lost 2 s before
        that, the period from 15 s to 17 s is excused. A window opens several times if its fault flaps.
        """
        excused: list[Span] = []
        for fault_onset, (opens, _) in zip(window.frame.onsets, window.frame.spans, strict=False):
            delayed_opens = self._stalls.deadline(fault_onset, opens)
            if delayed_opens > opens:
                excused.append((opens - EPSILON, delayed_opens))
        return excused

    def _explains_rises(self, window: Window, failures: Sequence[SampleResult]) -> bool:
        """Return whether host stalls explain the rises of a fact that should stand still, such as a height.

        The nodes get some time to halt before the window opens. If a stall used up that time, they may halt
        late. The rises are explained if they all lie in the extra time that makes up for the stall.
        """
        extra_periods = self._late_openings(window)
        # Samples can keep failing after the fact has stopped rising, so find the last actual rise. A sample
        # shows one if it misses the bound by more (``distance``) than before, or by an unknown amount.
        last_increase = failures[0]
        for previous, sample in pairwise(failures):
            distance, previous_distance = sample.finding.distance, previous.finding.distance or 0.0
            if distance is None or distance > previous_distance:
                last_increase = sample
        return any(start <= failures[0].t and last_increase.t <= end for start, end in extra_periods)

    def _explains_changes(self, window: Window, fact: str) -> bool:
        """Return whether host stalls explain every change of a fact that should keep its value.

        For example, a stall can trigger an election, which changes the Raft term. A change is explained if it
        was seen during a severe stall, during the recovery from one, or in the extra time that stalls give
        the nodes at the window's start. Return False if the fact did not change.
        """
        # A change may be seen up to one poll after it happened.
        lag_s = self._memory.visibility.poll_interval_s(fact)
        disrupted_spans = _merged([*self._stalls.disruptions(lag_s), *self._late_openings(window)])
        change_times: list[float] = []
        for node in window.nodes:
            timed_values = self._memory.values(fact, node, window.frame.opens)
            for (_, old_value), (changed_at, new_value) in pairwise(timed_values):
                if old_value != new_value and changed_at <= window.end:
                    change_times.append(changed_at)
        return bool(change_times) and all(
            any(start <= t <= end for start, end in disrupted_spans) for t in change_times
        )

    def _explains_shortfall(self, window: Window, predicate: Predicate | None, finding: Finding) -> bool:
        """Return whether host stalls explain why the nodes did not reach a required total in a window.

        The total is a rise such as ten new blocks, a percentage, or an event that had to occur. ``finding``
        is the failed result, and its ``distance`` is the amount that was missing.
        """
        start, end = _onset(window), window.end
        disrupted_spans = self._stalls.disruptions()
        free_fraction = self._stalls.free_s(start, end, disrupted_spans) / max(end - start, EPSILON)
        # A fact, such as the block height, had to rise by ``rise.gain``.
        if predicate and (rise := predicate.required_rise()) and rise.gain:
            gained = rise.gain - (finding.distance or 0.0)
            return _explains_low_gain(gained, required=rise.gain, free_fraction=free_fraction)
        # A missed percentage is explained if at least as large a part of the window was disrupted.
        if finding.unit == "%":
            disrupted_percent, missed_percent = 100 * (1 - free_fraction), finding.distance or 0.0
            return 0 < missed_percent <= disrupted_percent
        # A missing event, such as a log line, is explained if enough of the window was disrupted.
        disrupted_fraction = 1 - free_fraction
        return disrupted_fraction >= WITNESS_SHARE

    def _lookback_s(self, track: Track) -> float:
        """Return how far a condition looks back, in seconds: the longest lookback of its predicates.

        A stall affects the condition's results for that long after it has ended. For a predicate on a
        workload, the time resolution is used.
        """
        lookbacks = (
            RESOLUTION_S if predicate.uses_workload else predicate.lookback_s(self._memory, self._units)
            for predicate in predicates(track.that)
        )
        return max(lookbacks, default=0.0)

    def _interval_s(self, predicate: Predicate) -> float:
        return predicate.rise_interval_s(self._memory, self._units)

    # -- passes

    def _is_idle_by_stall(self, window: Window, track: Track) -> bool:
        """Return whether a condition that expects a standstill may have passed only because the host stalled.

        For example, a chain must halt during a partition, but a frozen host produces no blocks either. The
        pass proves nothing if too little of the window was free of stalls.
        """
        if not _expects_idleness(track.that):
            return False
        frame, disrupted_spans = window.frame, self._stalls.disruptions()
        (predicate,) = predicates(track.that)
        # A standstill shows only after the fact has failed to rise for several of its usual intervals.
        needed_s = max(MIN_STALL_S, INTERVALS * self._interval_s(predicate))
        # In an ``after`` window, the time just before it opens counts too.
        start = frame.opens - needed_s if window.phase == "after" else _onset(window)
        disrupted_s = sum(
            max(0.0, min(disrupted_to, window.end) - max(disrupted_from, start))
            for disrupted_from, disrupted_to in disrupted_spans
        )
        undisrupted_s = window.end - start - disrupted_s
        is_too_short = undisrupted_s < needed_s - frame.sample_s  # allowing for one sampling interval
        return disrupted_s > 0 and is_too_short


def _explains_low_gain(gained: float, *, required: float, free_fraction: float) -> bool:
    """Return whether a fact that rose by only ``gained`` might have risen by ``required`` without stalls.

    ``free_fraction`` is the part of the window that no stall disrupted.
    """
    # If less than half of the window was undisrupted, the gain proves nothing.
    if free_fraction < 0.5:
        return True
    # Extrapolate the gain to the whole window. A count that rose at all may be one short by rounding.
    rounding_allowance = min(1, gained)
    extrapolated_gain = (gained + rounding_allowance) / free_fraction
    was_disrupted = free_fraction < 1 - EPSILON
    return was_disrupted and extrapolated_gain > required


def _resolve_without(window: Window, select: Callable[[Window, Track], list[SampleResult]]) -> Resolution:
    """Judge a window again as if some of its failed samples had not been observed.

    The window has a track of results for each of its conditions. ``select`` returns the failures to ignore in
    one track. They are replaced by unknown results, the window is judged, and the original results are then
    restored.
    """
    tracks = window.tracks()
    saved = [(track.sample_results, track.last) for track in tracks]
    gap = Finding(Answer.UNKNOWN, "the host stalled", remedy=REMEDY)
    remaining_failure_times: set[float] = set()
    try:
        for track in window.member_tracks:
            selected_times = {sample.t for sample in select(window, track)}
            failure_times = {sample.t for sample in track.sample_results if sample.answer is Answer.VIOLATED}
            remaining_failure_times |= failure_times - selected_times
            track.sample_results = _with_finding(track.sample_results, gap, at_times=selected_times)
            if track.cumulative and selected_times:
                track.last = gap
        # With several conditions, ``tracks`` begins with one extra track that combines them. Its failures
        # are ignored too, unless one of the conditions still fails at the same time.
        joint_tracks = tracks[: -len(window.member_tracks)]
        for joint_track in joint_tracks:
            joint_track.sample_results = [
                SampleResult(sample.t, gap)
                if sample.answer is Answer.VIOLATED and sample.t not in remaining_failure_times
                else sample
                for sample in joint_track.sample_results
            ]
        return resolve(window)
    finally:
        for track, (sample_results, last) in zip(tracks, saved, strict=True):
            track.sample_results, track.last = sample_results, last


def _onset(window: Window) -> float:
    """Return when the window's fault took effect, or else when the window opened."""
    return min((window.frame.opens, *window.frame.onsets))


def _with_finding(
    samples: Sequence[SampleResult], finding: Finding, *, at_times: set[float]
) -> list[SampleResult]:
    """Return the samples, with ``finding`` as the result of those that were taken at one of ``at_times``."""
    return [SampleResult(sample.t, finding) if sample.t in at_times else sample for sample in samples]


def _failures(window: Window, track: Track) -> list[SampleResult]:
    """Return the samples at which a condition was violated.

    A cumulative condition is decided once for the whole window, so it has at most one failure, at the
    window's end.
    """
    samples = (
        [SampleResult(window.end, track.last)] if track.cumulative and track.last else track.sample_results
    )
    return [sample for sample in samples if sample.answer is Answer.VIOLATED]


def _predicate(expression: That) -> Predicate | None:
    return expression.predicate if isinstance(expression, Named) else None


def _is_safety(expression: That) -> bool:
    """Return whether a condition is a safety property, which a correct network meets however slow it is.

    For example, a slow host can make a node miss a deadline, but cannot make it lose a write.
    """
    predicate = _predicate(expression)
    if predicate and predicate.delay_can_violate:
        return False
    # A condition on the window's whole history either forbids an event or awaits one. A delay can make an
    # awaited event come too late.
    if is_cumulative(expression):
        return not awaits_witness(expression)
    # A delay only makes nodes idle, so it cannot affect a predicate that idle nodes neither pass nor fail.
    return predicate is not None and predicate.needs().when_idle == "neither"


def _expects_idleness(expression: That) -> bool:
    """Return whether nodes meet a condition by doing nothing."""
    if isinstance(expression, Not):
        inner = _predicate(expression.inner)
        return inner is not None and inner.requires_activity
    return isinstance(expression, Named) and expression.predicate.requires_idleness
