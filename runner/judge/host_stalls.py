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
        """Collect the stalls. Assume one in the last ``unreported_s`` seconds of a run in progress."""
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
        """Return for how many seconds of an interval the nodes ran undisturbed.

        That is the time outside the sorted, disjoint ``disruptions``, less what milder stalls cost there.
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
        """Return the deadline ``limit``, postponed by the time that the nodes lost in stalls since ``start``.

        A deadline that then falls into a severe stall or its aftermath moves to the end of that disruption.
        """
        extended = limit
        # The added time may contain further stalls, so repeat until the deadline settles.
        while (postponed := limit + self.lost_s(start, extended)) > extended + 0.01:
            extended = postponed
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
    """Return the time range of each series of adjacent severe stalls, including its aftermath.

    A range begins up to ``ONSET_S`` early, because a sample that was under way can already show the stall.
    """
    series: list[Stall] = []
    for stall in (stall for stall in stalls if stall.is_severe):
        # Stalls less than 0.2 s apart count as adjacent.
        if series and stall.start - series[-1].end < 0.2:
            series[-1] = series[-1]._replace(end=stall.end, lost_s=series[-1].lost_s + stall.lost_s)
        else:
            series.append(stall)
    return _merged(
        [
            (merged.start - min(ONSET_S, merged.lost_s), merged.end + aftermath_s(merged.lost_s))
            for merged in series
        ]
    )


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
    """Return a copy of an ``after`` window with its deadline (``frame.limit``) postponed by host stalls.

    Return None for other windows, and if no stall postpones the deadline.
    """
    frame = window.frame
    if window.phase != "after" or not frame.spans:
        return None
    new_deadline = stalls.deadline(frame.opens, frame.limit)
    if new_deadline <= frame.limit:
        return None
    shift_s = new_deadline - frame.limit
    # Shift the end too, and watch long enough to tell a lasting failure at the deadline from a transient.
    desired_end = max(window.end + shift_s, new_deadline + RESOLUTION_S + 2 * frame.sample_s)
    # Samples stop counting when the run ends, or when another fault excuses a failure (``disturbed``).
    possible_end = min(desired_end, frame.run_end, frame.disturbed)
    end = max(window.end, possible_end)  # never shorter than the original window
    # The result needs at least one sample after the new deadline.
    cut_short = frame.cut_short or ("the observation ended" if end < new_deadline + frame.sample_s else "")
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
            return self._with_stall(resolution, window)
        # A pass stands, unless it requires a standstill that the stalls may have caused.
        if resolution.answer is Answer.HELD:
            if not any(self._is_idle_by_stall(window, track) for track in window.member_tracks):
                return resolution
            return self._unknown(f"{resolution.reason}; but that proves nothing, because", window)
        return self._review_violation(resolution, window, extended)

    def _review_violation(
        self, resolution: Resolution, window: Window, extended: Window | None
    ) -> Resolution:
        """Resolve a violated window again, without the failures that stalls explain.

        Return a violation if one remains, and otherwise unknown. ``resolution`` is the original result, and
        ``extended`` the same window with its deadline postponed by the stalls.
        """
        has_recovered = window.hold.complete
        if extended is not None and not has_recovered:
            # A failure that no stall can cause stands. Otherwise the postponed deadline applies.
            if _resolve_without(window, self._liveness_failures).answer is Answer.VIOLATED:
                return resolution
            without_stalls = _resolve_without(extended, self._explained_failures)
        else:
            without_stalls = _resolve_without(window, self._explained_failures)
        if without_stalls.answer is Answer.VIOLATED:
            # An ``after`` window keeps its original reason. Others report the failures that remain.
            return resolution if window.phase == "after" else without_stalls
        text = f"{resolution.reason}; not counted as a violation, because"
        return self._unknown(text, window, resolution.failed_at)._replace(coverage=resolution.coverage)

    def _unknown(self, text: str, window: Window, failed_at: float | None = None) -> Resolution:
        """Return an unknown result whose reason is ``text``, followed by a description of the stalls.

        The description covers the time from when the window's fault took effect. An ``always`` window spans
        the whole run, so there it starts at the time of the failure, ``failed_at``, if that is known.
        """
        frame = window.frame
        start = failed_at if failed_at is not None and window.phase == "always" else _onset(window)
        return unknown(f"{text} {self._stalls.describe(start, window.end, frame.zero)}", REMEDY)

    def _with_stall(self, resolution: Resolution, window: Window) -> Resolution:
        """Mention the severe stalls of an unknown window, because they are a likely cause of its gaps.

        Stalls that lost less than the resolution in total, and mere gaps in the observation, leave the result
        unchanged.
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
        """Return whether a sample failed from a crash or a finality conflict, which no stall excuses."""
        # A fork counts only among finalized blocks.
        if any(cause.kind == "fork" for cause in sample.finding.causes):
            return any(getattr(check, "fact", "") == "finalized" for check in predicates(track.that))
        # A crash counts only against a predicate that needs responses, and until the node has started again.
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
        """Return the failures of a condition that the run's stalls explain."""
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
        disruptions = _merged(
            [*self._stalls.disruptions(self._memory_s(track)), *self._late_openings(window)]
        )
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
        """Return whether an unbroken failure is within the tolerance once the stalls are taken out.

        ``episode`` holds the consecutive failed samples of ``predicate``, which is None for a compound
        condition. ``disrupted_spans`` are the periods in which a stall can affect its results.
        """
        frame = window.frame
        # ``polled`` is when a sample's facts were requested, if they are polled less often than samples.
        start = episode[0].finding.polled or episode[0].t
        end = episode[-1].finding.polled or episode[-1].t
        # Give even a single failed sample a duration.
        end = max(start, end) + 0.01
        undisrupted_s = self._stalls.free_s(start, end, disrupted_spans)
        excused_s = end - start - undisrupted_s
        # The part outside the stalls must be within ``tolerate``. An ``after`` window has no such allowance,
        # so there it may be as long as the excused part, up to the resolution.
        allowed_s = min(RESOLUTION_S, excused_s) if window.phase == "after" else frame.tolerate_s
        if excused_s > EPSILON and undisrupted_s <= allowed_s + EPSILON:
            return True
        if not predicate or not predicate.required_rise() or window.phase == "after":
            return False
        # A progress check notices a halt late, so a stall that ended before the failure can explain it too.
        delay_s = self._recently_disrupted_s(window, predicate, start)
        return delay_s > 0 and end - start <= frame.tolerate_s + delay_s

    def _recently_disrupted_s(self, window: Window, predicate: Predicate, failed_at: float) -> float:
        """Return the total length of the disruptions within the block gap that ends at ``failed_at``.

        That gap estimates how long the progress check ``predicate`` takes to notice a halt.
        """
        phase_factor = 2 if window.phase == "during" else 1  # ``during`` allows twice as long a gap
        gap_s = phase_factor * INTERVALS * self._interval_s(predicate)
        gap_start = failed_at - gap_s
        return sum(
            disrupted_to - disrupted_from
            for disrupted_from, disrupted_to in self._stalls.disruptions()
            if gap_start < disrupted_from and disrupted_to < failed_at
        )

    def _late_openings(self, window: Window) -> list[Span]:
        """Return the time ranges by which host stalls delay the opening of each span of a ``during`` window.

        A span opens ``within`` after the fault's onset. Time that was lost in stalls does not count towards
        that.
        """
        onsets_and_spans = zip(window.frame.onsets, window.frame.spans, strict=False)
        openings = [(opens, self._stalls.deadline(onset, opens)) for onset, (opens, _) in onsets_and_spans]
        return [
            (opens - EPSILON, delayed_opens) for opens, delayed_opens in openings if delayed_opens > opens
        ]

    def _explains_rises(self, window: Window, failures: Sequence[SampleResult]) -> bool:
        """Return whether host stalls explain the rises of a fact that should stand still, such as a height.

        Nodes get some time to halt before the window opens, and a stall uses up that time. The rises are
        explained if they all lie in one of the ``late_openings``, the periods that make up for that loss.
        """
        late_openings = self._late_openings(window)
        # Find the last rise: the last failure whose ``distance`` from the bound has grown or is unknown.
        last_increase = failures[0]
        for previous, sample in pairwise(failures):
            distance, previous_distance = sample.finding.distance, previous.finding.distance or 0.0
            if distance is None or distance > previous_distance:
                last_increase = sample
        return any(start <= failures[0].t and last_increase.t <= end for start, end in late_openings)

    def _explains_changes(self, window: Window, fact: str) -> bool:
        """Return whether a fact, such as a Raft term, changed only in stalls and their aftermath."""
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
        """Return whether the disrupted part of a window explains a total that was not reached in it.

        ``finding.distance`` is the amount that was missing, and ``free_fraction`` the undisrupted part of the
        window.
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
        return 1 - free_fraction >= WITNESS_SHARE

    def _memory_s(self, track: Track) -> float:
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
        """Return whether host stalls can explain the standstill that a condition requires.

        A stalled host also looks like a standstill. Return True if stalls disrupted the window, and the
        undisrupted part is too short to show a standstill by itself.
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
        return disrupted_s > 0 and undisrupted_s < needed_s - frame.sample_s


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
    """Resolve a window as if some of its failures had been gaps in the observation.

    The window has a track of results for each of its conditions (``member_tracks``), and ``select`` returns
    the failures to replace in one track. The original results are restored afterwards.
    """
    tracks = window.tracks()
    saved = [(track.sample_results, track.last) for track in tracks]
    gap = Finding(Answer.UNKNOWN, "the host stalled", remedy=REMEDY)
    remaining_failures: set[float] = set()
    try:
        for track in window.member_tracks:
            selected_times = {sample.t for sample in select(window, track)}
            failure_times = {sample.t for sample in track.sample_results if sample.answer is Answer.VIOLATED}
            remaining_failures |= failure_times - selected_times
            track.sample_results = _with_finding(track.sample_results, gap, at_times=selected_times)
            if track.cumulative and selected_times:
                track.last = gap
        # ``tracks`` may begin with a track for all conditions together, which now fails only at the times at
        # which one of the conditions still does.
        joint_tracks = tracks[: -len(window.member_tracks)]
        for joint_track in joint_tracks:
            joint_track.sample_results = [
                SampleResult(sample.t, gap)
                if sample.answer is Answer.VIOLATED and sample.t not in remaining_failures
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
    """Return a condition's violated results. For a cumulative condition, only the last result counts."""
    samples = (
        [SampleResult(window.end, track.last)] if track.cumulative and track.last else track.sample_results
    )
    return [sample for sample in samples if sample.answer is Answer.VIOLATED]


def _predicate(expression: That) -> Predicate | None:
    return expression.predicate if isinstance(expression, Named) else None


def _is_safety(expression: That) -> bool:
    """Return whether a condition forbids an event that no delay can cause on a correct network."""
    predicate = _predicate(expression)
    if predicate and predicate.delay_can_violate:
        return False
    # A condition on the window's whole history either forbids an event or awaits one, which may be delayed.
    if is_cumulative(expression):
        return not awaits_witness(expression)
    # A delay only makes nodes idle. "neither" means that idle nodes make the predicate neither pass nor fail.
    return predicate is not None and predicate.needs().when_idle == "neither"


def _expects_idleness(expression: That) -> bool:
    """Return whether nodes meet a condition by doing nothing."""
    if isinstance(expression, Not):
        inner = _predicate(expression.inner)
        return inner is not None and inner.requires_activity
    return isinstance(expression, Named) and expression.predicate.requires_idleness
