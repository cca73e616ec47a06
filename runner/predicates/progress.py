"""Predicates on whether a fact rises. The block interval is learned from the network, or declared."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping
from math import inf
from statistics import median
from typing import TYPE_CHECKING, Annotated, ClassVar, NamedTuple, Self

from pydantic import Field, model_validator

from faults.fields import DurationField, problem
from runner.predicates import slot_timing
from runner.predicates.block_interval import INTERVALS, KEPT, SPREADS
from runner.predicates.evidence import Evidence, Needs, NodeEvidence, Observed, observed
from runner.predicates.fact_history import FactHistory
from runner.predicates.node_predicate import FactField, NodePredicate
from runner.predicates.predicate import RequiredRise
from runner.predicates.share import PercentField, parse_share
from runner.predicates.visibility import resolution_s
from runner.records.progress_limit import ProgressLimit

if TYPE_CHECKING:
    from collections.abc import Iterator

    from runner.predicates.time_series import Series
    from runner.predicates.view import View

MIN_STALL_S = 3.0
DUE = 1.5
"""The next rise is overdue after this many intervals."""
BASELINE_S = 10.0
"""The pre-fault speed is measured over this time, or over twice the stall time if that is longer."""
UNKNOWN_INTERVAL = "and its usual interval is not known"


class Rise(NamedTuple):
    """How a fact rose at one node since a baseline."""

    increase: float
    measured_s: float
    """The time since the baseline."""
    paused_since: float
    """When the fact last changed; the baseline's time if it did not."""
    repeated: bool
    """Whether the fact changed more than once in the whole time that counts."""
    changed: float = -inf
    """When the fact last changed, even if that was before the baseline."""

    def describe(self, fact: str) -> str:
        """Describe how much the fact increased at the node."""
        change = f"rose by {self.increase:g}" if self.increase > 0 else "did not rise"
        return f"{fact} {change} in {self.measured_s:.1f} s"


def rise(series: Series[float] | None, now: float, base: float, start: float = -inf) -> Rise | None:
    """Measure a fact's increase from the time ``base`` to ``now``; None if the node does not report it now.

    If the fact was not reported at ``base``, the measurement begins at its next report. The result also says
    whether the fact changed more than once from the time ``start`` on.
    """
    value = series.at(now) if series else None
    if series is None or value is None:
        return None
    measured_from, base_value = series.first(min(base, now)) or (now, value)
    start_index = max(0, bisect_right(series.times, start) - 1)
    # Only the first ``KEPT`` changes are inspected, which bounds the work for a long series.
    distinct_values = set(series.values[start_index : start_index + KEPT]) - {None}
    changed_at = series.unchanged_since()
    return Rise(
        increase=value - base_value,
        measured_s=now - measured_from,
        paused_since=max(measured_from, changed_at),
        repeated=len(distinct_values) > 2,  # one change gives only two values
        changed=changed_at,
    )


class Timing(NamedTuple):
    """A fact's usual interval (None if unknown), and the time without a rise that is a stall."""

    interval_s: float | None
    stall_s: float
    possible_gap_s: float = 0.0
    """A shorter pause may be natural, by gaps that were only seen under faults."""


class IntervalPredicate(NodePredicate):
    """A predicate that depends on how often ``fact`` usually rises."""

    per_layer: ClassVar[bool] = True
    fact: FactField
    """Fact that normally increases, such as ``height`` or ``finalized``."""
    interval: DurationField | None = None
    """Usual time between two increases (the block interval). Default: learned before the faults."""
    random: bool | None = None
    """Whether the intervals are random, as under proof of work. The stall time is then twelve intervals.
    Default: as ``observe`` declares, or else by the spread of the gaps before the faults.
    """

    def timing(self, view: View) -> Timing:
        """Return the fact's usual interval between rises, and the time without a rise that counts as a stall.

        The interval is the declared or else the learned one. The stall time is ``INTERVALS`` times that, or
        the longest natural gap if the intervals are random or irregular, and at least ``MIN_STALL_S``.
        """
        learned = view.memory.interval(self.fact)
        if self.interval:
            interval_s = self.interval.seconds(view.units)
        elif learned:
            interval_s = learned.rise_s
        else:
            return Timing(None, MIN_STALL_S)
        # A fact cannot be seen to rise more often than it is sampled or polled.
        interval_s = max(interval_s, view.sample_s, view.memory.visibility.poll_interval_s(self.fact))
        regular = Timing(interval_s, max(MIN_STALL_S, INTERVALS * interval_s))
        if self.random is False:
            return regular
        stall_s = max(regular.stall_s, self._longest_natural_gap_s(view, interval_s))
        # Gaps that were seen only under faults may be natural too, but do not extend the stall time.
        return Timing(interval_s, stall_s, possible_gap_s=view.memory.possible_gaps_s.get(self.fact, 0.0))

    def _longest_natural_gap_s(self, view: View, interval_s: float) -> float:
        """Return the longest time between two rises that is normal for the fact; 0 without an estimate."""
        if self.random or self.fact in view.memory.random_facts:
            # Allow the mean plus ``SPREADS`` standard deviations. In a Poisson process, the two are equal.
            return (1 + SPREADS) * interval_s
        estimator = view.memory.interval_estimators.get(self.fact)
        return estimator.longest_gap_s(view.sample_s) if estimator else 0.0

    def rise_interval_s(self, memory: FactHistory, units: Mapping[str, float]) -> float:
        """Return the usual seconds between two rises: as declared, else as learned; 0 if unknown.

        ``units`` has the lengths of the network's time units, in which ``interval`` may be written.
        """
        learned = memory.interval(self.fact)
        if self.interval:
            return self.interval.seconds(units)
        return learned.rise_s if learned else 0.0

    def lacks(self, view: View, node: str) -> NodeEvidence:
        """Describe a node that reports no numeric value for the fact."""
        return view.lacks(node, f"{self.fact} as a number or a point")


class Progress(IntervalPredicate, name="progress", short="fact"):
    """Checks liveness: ``fact`` increased at each target in the last three block intervals (at least 3 s).

    The allowed pause is longer on chains with irregular block intervals. In ``after``, the hold is extended
    until the fact has increased again inside it.

    If ``head`` counts slots, ``during`` allows for the slots that stay empty because their proposers are
    stopped or unreachable. A gap between blocks is then a halt only once its probability is below 1 in
    10,000. That allows a gap of 8 slots if a quarter of the stake is missing, and of 15 slots if half is
    missing. ``random: false`` turns this off.
    """

    awaits_witness = True
    requires_activity = True
    rate: PercentField | None = None
    """Minimum growth rate, as a percentage of the median node's rate before the first fault. Zero blocks
    never meet a rate. Cannot be combined with ``gain``.
    """
    gain: Annotated[int, Field(ge=1)] | None = None
    """Minimum increase since the window opened or, in ``during``, since the fault took effect."""

    @model_validator(mode="after")
    def _one_measure(self) -> Self:
        if self.rate is not None and self.gain is not None:
            raise problem("measure", "progress is measured by 'rate' or by 'gain', not by both")
        return self

    def timing(self, view: View) -> Timing:
        """Return the block interval, and a stall time that allows for slots that a fault leaves empty.

        A slot stays empty if its proposer is stopped or unreachable. ``random: false`` disables this
        allowance.
        """
        timing = super().timing(view)
        if timing.interval_s is None or self.random is False or self.fact not in ("height", "head"):
            return timing
        gap_slots = slot_timing.longest_gap(view, self.judged(view))
        gap_s = gap_slots * timing.interval_s
        # Such gaps occur only in 'during', where a pause may last twice the stall time. A stall time of half
        # the gap therefore allows the whole gap.
        if gap_s <= 2 * timing.stall_s:
            return timing
        return Timing(timing.interval_s, stall_s=gap_s / 2, possible_gap_s=max(gap_s, timing.possible_gap_s))

    def is_cumulative(self) -> bool:
        """Return True if a total increase (``gain``) is required, which is decided at the window's end."""
        return self.gain is not None

    def needs(self) -> Needs:
        """Return the observations needed; a gain that was seen once needs no later ones."""
        return Needs((self.fact,), "current" if self.gain is None else "witness")

    def required_rise(self) -> RequiredRise:
        """Return the fact that must rise, and the required increase (``gain``) if there is one."""
        return RequiredRise(self.fact, self.gain)

    def fact_to_pace(self, *, throughout: bool) -> str:
        """Return the fact whose block interval must be learned before the faults, or an empty string.

        Nothing needs to be learned if ``interval`` is declared, or if only a total ``gain`` is required.
        ``throughout`` (the expectation is an ``always``) makes no difference to this predicate.
        """
        return "" if self.interval or self.gain else self.fact

    def lookback_s(self, memory: FactHistory, units: Mapping[str, float]) -> float:
        """Return how far back the result looks: one block interval or, with ``rate``, several stall times."""
        interval_s = self.rise_interval_s(memory, units)
        stall_s = max(MIN_STALL_S, INTERVALS * interval_s)
        return INTERVALS * stall_s if self.rate else interval_s

    def examine(self, view: View) -> Evidence:
        """Measure how much the fact increased at each target node, and classify each node."""
        timing = self.timing(view)
        required_speed = self.rate * self._usual_speed(view, timing) if self.rate else 0.0
        rises = self._rises(view, timing, required_speed)
        # Many nodes have equal rises, so classify each distinct rise once.
        outcomes = {
            node_rise: self._outcome(view, node_rise, timing, required_speed)
            for node_rise in set(rises.values())
            if node_rise
        }
        nodes = {
            node: outcomes[node_rise] if node_rise else self.lacks(view, node)
            for node, node_rise in rises.items()
        }
        # A node that may have reached ``gain`` while it was unobserved is a gap, not a failure.
        if self.gain is not None:
            nodes |= self._undated_gains(view, nodes)
        # In a recovery: for each node, the latest start of the recovery that its rises confirm.
        confirmations = self._confirmations(view, rises, timing)
        # The evidence's ``distance`` is the largest increase that a failing node lacks.
        failed = (node_rise for node_rise, (outcome, _) in outcomes.items() if outcome is Observed.MISMATCH)
        shortfalls = (self._shortfall(node_rise, required_speed) for node_rise in failed)
        # With ``rate``, report the start of the shortest period over which a node's speed was measured.
        measured_from = None
        if required_speed and outcomes:
            measured_from = view.now.t - min(node_rise.measured_s for node_rise in outcomes)
        return Evidence(
            summary=f"{self.fact} rises",
            nodes=nodes,
            share=self.share,
            remedy=_remedy(timing) if outcomes else "",
            distance=max(shortfalls, default=0.0),
            unit="heights",
            confirmed=parse_share(self.share).latest(confirmations),
            confirmations=confirmations,
            measured_from=measured_from,
        )

    def _shortfall(self, node_rise: Rise, required_speed: float) -> float:
        """Return by how much a failing node missed the required increase: at least one height."""
        required = self.gain or required_speed * node_rise.measured_s - 1
        return max(1.0, required - node_rise.increase)

    def halt_limit(self, view: View, allowance_s: float) -> ProgressLimit | None:
        """Return the longest halt that still passes: the allowed pause plus ``allowance_s``.

        ``allowance_s`` is how long the window excuses failures. Return None if there is no such limit,
        because a total ``gain`` is required or the block interval is unknown.
        """
        timing = self.timing(view)
        if self.gain is not None or timing.interval_s is None:
            return None
        speed = self.rate * self._usual_speed(view, timing) if self.rate else 0.0
        pause_s = self._max_pause_s(view, timing, speed)
        # If the intervals may be irregular, a longer pause is only a coverage gap. Gaps are excused for up to
        # the time resolution.
        if timing.possible_gap_s > pause_s:
            allowance_s = max(allowance_s, resolution_s(view.sample_s))
        return ProgressLimit(self.fact, timing.interval_s, pause_s + allowance_s)

    def due_after_restarts(self, view: View, allowance_s: float) -> Iterator[tuple[str, float]]:
        """Yield each target that has not risen since it came back, with the end of its allowed pause.

        ``allowance_s`` is how long the window excuses failures, which extends that pause.
        """
        limit, series = self.halt_limit(view, allowance_s), view.memory.series(self.fact)
        # A change in the node's first reports is its catch-up or its rollback, not progress.
        settle_s = resolution_s(view.sample_s) + view.memory.visibility.poll_interval_s(self.fact)
        for node in self.judged(view):
            downtimes = view.memory.down.get(node)
            if not (limit and downtimes and node in series):
                continue
            _, resumed_at = downtimes[-1]
            if resumed_at is not None and series[node].unchanged_since() <= resumed_at + settle_s:
                yield node, resumed_at + limit.longest_halt_s

    def _rises(self, view: View, timing: Timing, required_speed: float) -> dict[str, Rise | None]:
        """Measure the fact's recent increase at each target; None for a node that does not report the fact.

        ``required_speed`` is in units per second, or 0 if none is required. Recently stopped nodes are left
        out, except in ``after`` and ``before``, which have a deadline.
        """
        now, series = view.now.t, view.memory.series(self.fact)
        max_pause_s = self._max_pause_s(view, timing, required_speed)
        earliest, lookback_s = self._measured_period(view, timing, required_speed, max_pause_s)
        exempts_stopped_nodes = not view.has_deadline
        recent_since = max(earliest, now - max_pause_s)
        measures_recovered_speed = required_speed and view.phase == "after"
        rises: dict[str, Rise | None] = {}
        cache: dict[tuple[int, float], Rise | None] = {}  # many nodes share one series
        for node in self.judged(view):
            if exempts_stopped_nodes and view.memory.was_down(node, recent_since):
                # A recently stopped node is exempt, unless it has stalled across several stops.
                if self.gain is None and (stall := self._stall_across_stops(view, node, max_pause_s)):
                    rises[node] = stall
                continue
            start = earliest  # the time from which this node's rises count
            # Under a fault, and for the gain of a node that kept running, skip ahead to the first up-to-date
            # value. A value that is left over from an earlier poll would make an old rise look new.
            if view.phase == "during" or (self.gain and not view.memory.was_down(node, start)):
                start = view.memory.visibility.first_current(node, self.fact, start)
            if measures_recovered_speed and node in series:
                start = _recovered_speed_start(series[node], start)
            cache_key = id(series.get(node)), start
            if cache_key not in cache:
                baseline_time = max(start, now - lookback_s)
                cache[cache_key] = rise(series.get(node), now, baseline_time, start)
            rises[node] = cache[cache_key]
            # A flapping fault reopens the window, which must not restart the measurement of a stall.
            if view.reopened is not None and self.gain is None:
                rises[node] = self._stall_across_flaps(view, node, max_pause_s) or rises[node]
        return rises

    def _measured_period(
        self, view: View, timing: Timing, required_speed: float, max_pause_s: float
    ) -> tuple[float, float]:
        """Return the earliest time from which a rise counts, and the most seconds to look back from now.

        ``required_speed`` is in units per second, or 0 if none is required. ``max_pause_s`` is the longest
        time that the fact may go without a rise.
        """
        # A gain is the total since the fault first took effect, or since the window opened.
        if self.gain is not None:
            return view.effect(first=True), inf
        # A rise before the fault is no progress during it, and a rise before its end is no recovery.
        fault_visible_from = view.effect()
        if view.phase == "during":
            earliest = fault_visible_from
        elif view.phase == "after":
            earliest = view.since  # the opening of the window
        else:
            earliest = -inf
        # A speed is measured inside the window, but may reach back one stall time while the window is young.
        if required_speed and view.phase in ("during", "always"):
            earliest = max(earliest, min(view.span_start, view.now.t - timing.stall_s))
        # With an unknown interval, any earlier rise is enough to start the faults or to fire a trigger.
        if timing.interval_s is None and view.phase in ("before", "trigger"):
            return earliest, inf
        # A speed is averaged over several stall times, and over long enough to require several blocks.
        if required_speed:
            return earliest, max(INTERVALS * timing.stall_s, INTERVALS / required_speed)
        return earliest, max_pause_s

    def _stall_across_stops(self, view: View, node: str, allowance_s: float) -> Rise | None:
        """Return the node's rise of zero if the fact has stalled across two or more stops; otherwise None.

        It is a stall if the node ran for ``allowance_s`` without a change, plus time to catch up. That extra
        time equals the time for which the node was stopped, up to ``allowance_s``.
        """
        series, now = view.memory.series(self.fact).get(node), view.now.t
        if series is None or series.at(now) is None:
            return None
        # The pause counts from the fault's first visible effect or, outside 'during', the window's start.
        pause_start = max(series.unchanged_since(), view.effect(first=True))
        # The node's downtimes within the pause. ``down_to`` is None while the node is still down.
        stops = [
            (max(down_from, pause_start), down_to or now)
            for down_from, down_to in view.memory.down.get(node, ())
            if (down_to or now) > pause_start
        ]
        stopped_s = sum(end - start for start, end in stops)
        running_s = now - pause_start - stopped_s
        catch_up_s = min(allowance_s, stopped_s)
        if len(stops) < 2 or running_s < allowance_s + catch_up_s:
            return None
        return rise(series, now, pause_start)

    def _stall_across_flaps(self, view: View, node: str, allowance_s: float) -> Rise | None:
        """Return the node's measurement if the fact has stalled under a flapping fault; otherwise None.

        It is a stall if the fact has not risen in the last ``allowance_s``. That time may span several
        activations of the fault, but must lie after the first. The node must have been running and observed
        throughout, give or take half a sample.
        """
        baseline_time = view.now.t - allowance_s
        if baseline_time < view.effect(first=True) or view.memory.was_down(node, baseline_time):
            return None
        baseline_time = view.memory.visibility.first_current(node, self.fact, baseline_time)
        node_rise = rise(view.memory.series(self.fact).get(node), view.now.t, baseline_time)
        if node_rise is None or node_rise.increase > 0:
            return None
        was_observed_throughout = node_rise.measured_s >= allowance_s - view.sample_s / 2
        return node_rise if was_observed_throughout else None

    def _max_pause_s(self, view: View, timing: Timing, required_speed: float) -> float:
        """Return the longest time that the fact may go without a rise.

        That is the stall time or, if longer, the time after which a block is overdue at ``required_speed``.
        """
        # Under a fault, proposers miss their turns, so allow a second stall time and one polling interval.
        extra_s = (
            timing.stall_s + view.memory.visibility.poll_interval_s(self.fact)
            if view.phase == "during"
            else 0.0
        )
        block_overdue_s = DUE / required_speed if required_speed else 0.0
        return max(timing.stall_s + extra_s, block_overdue_s)

    def _outcome(self, view: View, node_rise: Rise, timing: Timing, required_speed: float) -> NodeEvidence:
        """Classify one node's rise as a match, a mismatch, a coverage gap or still pending, with a reason.

        With ``gain``, only the total increase counts. Otherwise the node must not have stalled, must have
        risen and, with ``rate``, must have reached ``required_speed`` (units per second; 0 if unknown).
        """
        if self.gain is not None:
            since = view.at(view.now.t - node_rise.measured_s)
            return observed(
                node_rise.increase >= self.gain,
                f"{self.fact} rose by {node_rise.increase:g} since {since}, {self.gain} wanted",
            )
        text = node_rise.describe(self.fact)
        if timing.interval_s is None and node_rise.increase <= 0:
            return Observed.GAP, f"{text}, {UNKNOWN_INTERVAL}"
        paused_s = view.now.t - node_rise.paused_since if node_rise.increase > 0 else node_rise.measured_s
        if self._has_stalled(view, node_rise, paused_s, timing, required_speed):
            text = f"{self.fact} did not rise in {paused_s:.1f} s"
            # On a chain with irregular intervals, a pause shorter than ``possible_gap_s`` may be natural.
            if view.now.t - node_rise.changed < timing.possible_gap_s:
                return Observed.GAP, f"{text}, but its intervals are irregular"
            return Observed.MISMATCH, text
        if undecided := self._undecided_outcome(view, node_rise, paused_s, timing, required_speed):
            return undecided
        if not required_speed:
            return Observed.MATCH, text
        required_gain = required_speed * node_rise.measured_s
        # One block more or less depends on where the samples fall.
        return observed(
            node_rise.increase >= required_gain - 1,
            f"{text}, {self.rate:.0%} of the usual speed is {required_gain:.1f}",
        )

    def _undecided_outcome(
        self, view: View, node_rise: Rise, paused_s: float, timing: Timing, required_speed: float
    ) -> NodeEvidence | None:
        """Return why a node that has not stalled cannot be judged yet, or None if it can.

        ``paused_s`` is the time since its last rise. ``required_speed`` is in units per second, or 0 if no
        ``rate`` is required or the usual speed is unknown.
        """
        # When the window has closed, a single rise followed by a long pause does not prove progress.
        rose_only_once = view.window_has_closed and node_rise.increase > 0 and not node_rise.repeated
        required_interval_s = 1 / required_speed if required_speed else 0.0
        if rose_only_once and paused_s >= max(timing.stall_s, required_interval_s):
            return Observed.PENDING, f"{self.fact} rose only once, and not in the last {paused_s:.1f} s"
        if self.rate and not required_speed:
            return Observed.GAP, f"has no steady-state growth rate of {self.fact} to compare with"
        # The last rise must lie inside the window, unless the fact has risen repeatedly under the fault. The
        # window may then just be too short to contain another rise.
        lacks_rise_in_window = view.phase in ("during", "always") and node_rise.paused_since <= view.since
        rose_repeatedly_under_fault = view.phase == "during" and node_rise.repeated
        if lacks_rise_in_window and not rose_repeatedly_under_fault:
            return (
                Observed.PENDING,
                f"{self.fact} has not risen in the window, which is too short to prove a stall",
            )
        is_too_short_for_speed = required_speed and node_rise.measured_s < timing.stall_s - view.sample_s
        if node_rise.increase <= 0 or is_too_short_for_speed:
            return Observed.PENDING, f"{node_rise.describe(self.fact)}, too short a time to judge progress"
        return None

    def _has_stalled(
        self, view: View, node_rise: Rise, paused_s: float, timing: Timing, required_speed: float
    ) -> bool:
        """Return whether a pause of ``paused_s`` is long enough to be a stall.

        The limit can be shorter where waiting cannot help: when the window closes without any rise in it, and
        in a recovery that has had no rise yet.
        """
        if timing.interval_s is None:
            return False
        limit_s = self._max_pause_s(view, timing, required_speed)
        has_not_risen = node_rise.increase <= 0
        measured_from = view.now.t - node_rise.measured_s
        covers_window = measured_from <= view.since + view.sample_s
        paused_before_window = node_rise.paused_since <= view.since
        if view.window_has_closed and has_not_risen and covers_window:
            limit_s = timing.stall_s  # without the extra time under a fault
        elif view.window_has_closed and paused_before_window:
            limit_s = self._max_pause_s(view, timing, required_speed=0.0)  # no extra time for a low speed
        elif view.phase == "after" and has_not_risen and not required_speed:
            limit_s = DUE * timing.interval_s  # only until the first rise is overdue
        # Without a rise, the pause is the measured period, which sampling can shorten slightly.
        jitter_s = view.sample_s / 2 if has_not_risen else 0.0
        return paused_s >= limit_s - jitter_s

    def _undated_gains(self, view: View, nodes: dict[str, NodeEvidence]) -> dict[str, NodeEvidence]:
        """Return a gap for each failing node that may have reached ``gain`` while it was unobserved.

        Such a node was first observed more than two samples after the measurement should have begun, and has
        risen by ``gain`` since its last report before that. The rise may or may not precede the window.
        """
        series, measure_from = view.memory.series(self.fact), view.effect(first=True)
        gaps: dict[str, NodeEvidence] = {}
        for node, (outcome, text) in nodes.items():
            if outcome is not Observed.MISMATCH:
                continue
            increase = (series[node].at(view.now.t) or 0.0) - (series[node].before(measure_from) or 0.0)
            if increase >= (self.gain or 0):
                first_observed = view.memory.visibility.first_current(node, self.fact, measure_from)
                if first_observed > measure_from + 2 * view.sample_s:
                    gaps[node] = Observed.GAP, f"was not observed when the window opened, and {text}"
        return gaps

    def _confirmations(self, view: View, rises: dict[str, Rise | None], timing: Timing) -> dict[str, float]:
        """Return, by node, the latest time at which a recovery may have begun and still count as confirmed.

        A recovery is confirmed by a rise at least ``DUE`` block intervals after its start. The time is thus
        that long before the node's last rise (``paused_since``), or -inf if the node has not risen. The
        result is empty outside ``after``, and with ``gain``.
        """
        if view.phase != "after" or self.gain is not None:
            return {}
        due_s = DUE * (timing.interval_s or MIN_STALL_S)
        return {
            node: node_rise.paused_since - due_s if node_rise and node_rise.increase > 0 else -inf
            for node, node_rise in rises.items()
        }

    def _usual_speed(self, view: View, timing: Timing) -> float:
        """Return the fact's median increase per second before the first fault; 0 if it is unknown.

        If no node had enough rises then, the speed follows from the declared or learned block interval.
        """
        memory = view.memory
        if self.fact in memory.rates:  # cached by an earlier call
            return memory.rates[self.fact]
        until = min(view.now.t, memory.first_fault)
        # Measure from some time before the timeline's zero, at which the steady state was reached.
        steady_at = min(until, view.zero or until)
        since = steady_at - max(BASELINE_S, 2 * timing.stall_s)
        speeds = [
            speed
            for series in memory.series(self.fact).values()
            if (speed := _speed(series, since, until)) > 0
        ]
        if not speeds:
            learned = memory.interval(self.fact)
            learned_unit_s = learned.unit_s if learned else 0
            seconds_per_unit = self.interval.seconds(view.units) if self.interval else learned_unit_s
            return 1 / seconds_per_unit if seconds_per_unit else 0.0
        # Once the first fault has begun, the result is final and can be cached.
        if until < view.now.t:
            memory.rates[self.fact] = median(speeds)
        return median(speeds)


def _remedy(timing: Timing) -> str:
    """Return how to close a gap that an unknown or possibly irregular block interval causes."""
    if not timing.interval_s:
        return "declare the block interval with 'interval'"
    return "declare whether the intervals are 'random'" if timing.possible_gap_s else ""


def _recovered_speed_start(series: Series[float], since: float) -> float:
    """Return the time from which to measure a node's speed in a recovery that began at ``since``.

    That is the fact's next change, which leaves out the stall and the catch-up jump that ends it. If the fact
    has not changed, or has only decreased once, it is ``since`` itself.
    """
    if _only_fell(series, since):
        return since
    next_change = bisect_right(series.times, since)
    return series.times[next_change] if next_change < len(series.times) else since


def _only_fell(series: Series[float], since: float) -> bool:
    """Return whether the only change after ``since`` was a decrease."""
    earlier_value, latest_value = series.at(since), series.values[-1]
    has_fallen = earlier_value is not None and latest_value is not None and latest_value < earlier_value
    if not has_fallen:
        return False
    # The decrease is the only change if the one before it is not after ``since``.
    previous_change_at = series.times[-2]
    return previous_change_at <= since


def _speed(series: Series[float], since: float, until: float) -> float:
    """Measure the fact's increase per second between two times; 0 with fewer than three values."""
    # The first two values of the series belong to the node's start-up.
    span = slice(max(2, bisect_right(series.times, since)), bisect_right(series.times, until))
    points = [
        (t, value)
        for t, value in zip(series.times[span], series.values[span], strict=True)
        if value is not None
    ]
    if len(points) <= 2:
        return 0.0
    (first_t, first_value), (last_t, last_value) = points[0], points[-1]
    return (last_value - first_value) / (last_t - first_t)


class Stalled(IntervalPredicate, name="stalled", short="fact"):
    """Checks that ``fact`` has stopped increasing at each target for three block intervals (at least 3 s).

    In ``during`` and ``always``, any increase since the window opened counts, not only a recent one, unless
    the predicate is negated or its ``share`` is ``exactly N`` or ``at most N``. Two intervals are enough for
    a fact that counts epochs. For a fact that does not normally increase, use ``unchanged``.
    """

    requires_idleness = True
    describes_fault = True
    gain: Annotated[int, Field(ge=0)] = 0
    """Largest increase that still counts as a stall."""

    def needs(self) -> Needs:
        """Return the observations needed; a lost host can cause a stall by itself."""
        return Needs((self.fact,), when_idle="holds")

    def fact_to_pace(self, *, throughout: bool) -> str:
        """Return the fact whose block interval must be learned before the faults, or an empty string.

        Nothing needs to be learned if ``interval`` is declared, or if the fact must be stalled for the whole
        run (``throughout``).
        """
        return "" if self.interval or throughout else self.fact

    def examine(self, view: View) -> Evidence:
        """Compare the fact's increase at each target with the increase that still counts as stalled."""
        timing, series = self.timing(view), view.memory.series(self.fact)
        spans_window = view.phase in ("during", "always")
        # Under ``not``, or if ``share`` limits the number of stalled nodes, a stall fails the expectation.
        stall_is_failure = view.negated or parse_share(self.share).is_capped
        # An epoch count rises at fixed times, so fewer intervals prove that it has stalled.
        if timing.interval_s and not stall_is_failure and slot_timing.counts_epochs(view, self.fact):
            timing = timing._replace(stall_s=max(MIN_STALL_S, slot_timing.STALL_EPOCHS * timing.interval_s))
        # A required stall must span the whole window. A forbidden one is sought in the last stall time only,
        # so that one early rise does not rule it out for the rest of the window.
        lookback_s = inf if spans_window and not stall_is_failure else timing.stall_s
        window_start = view.span_start if spans_window else -inf
        measure_from = max(window_start, view.now.t - lookback_s)

        nodes: dict[str, NodeEvidence] = {}
        excess = 0.0  # the most by which a node's increase exceeds the allowed ``gain``
        for node in self.judged(view):
            # Skip a value that is left over from an earlier poll.
            baseline_time = view.memory.visibility.first_current(node, self.fact, measure_from)
            node_rise = rise(series.get(node), view.now.t, baseline_time)
            if node_rise:
                nodes[node] = self._outcome(view, series[node], node_rise, timing)
                excess = max(excess, node_rise.increase - self.gain)
            else:
                nodes[node] = self.lacks(view, node)
        return Evidence(
            summary=f"{self.fact} is stalled",
            nodes=nodes,
            share=self.share,
            remedy="declare 'interval', or use 'unchanged'" if series and not timing.interval_s else "",
            distance=excess,
            unit="heights",
        )

    def _outcome(self, view: View, series: Series[float], node_rise: Rise, timing: Timing) -> NodeEvidence:
        """Classify one node: it rose by more than ``gain``, has paused long enough, or is still undecided."""
        measured_from = view.now.t - node_rise.measured_s
        text = f"{self.fact} rose by {node_rise.increase:g} since {view.at(measured_from)}"
        if node_rise.increase > self.gain:
            return Observed.MISMATCH, text
        # Without the usual interval, a pause may be normal. Only 'always' needs no interval, because it
        # claims that the fact never rises.
        if timing.interval_s is None and view.phase != "always":
            return Observed.GAP, f"{node_rise.describe(self.fact)}, {UNKNOWN_INTERVAL}"
        paused_s = view.now.t - self._pause_start(view, series, measured_from)
        if paused_s >= timing.stall_s - view.sample_s:
            return Observed.MATCH, text
        return (
            Observed.PENDING,
            f"{self.fact} has not risen for {paused_s:.1f} s, which is too short to prove a stall",
        )

    def _pause_start(self, view: View, series: Series[float], measured_from: float) -> float:
        """Return the time from which a node's fact counts as paused.

        ``series`` holds the node's values, and their increase was measured from the time ``measured_from``.
        """
        if view.phase == "during":
            fault_visible_from = view.effect()
            earliest = min(measured_from, fault_visible_from)
        elif view.phase == "always" or self.gain:
            earliest = measured_from
        else:
            earliest = 0.0  # the start of the run
        # Small rises that ``gain`` allows do not end the pause, which then begins with the first report.
        unchanged_since = series.times[0] if self.gain else series.unchanged_since()
        return max(earliest, unchanged_since)
