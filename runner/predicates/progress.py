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
    """Measure how much a node's fact increased from the time ``base`` to ``now``.

    ``series`` has the node's values. Return None if the node does not report the fact now. If it did not
    report the fact at ``base``, the measurement begins at its next report.

    ``start`` affects only the result's ``repeated``, which is true if the fact has changed more than once
    since that time.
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

        The interval is the declared ``interval``, or else the one learned from the network. The stall time is
        ``INTERVALS`` such intervals, and at least ``MIN_STALL_S``. It is longer on a chain that has long
        pauses even when healthy, as under proof of work.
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
        stall_s = max(regular.stall_s, self._longest_normal_pause_s(view, interval_s))
        # Long pauses that were seen only under faults may be normal too. They do not extend the stall time,
        # but a pause shorter than ``possible_gap_s`` is too uncertain to count as a failure.
        return Timing(interval_s, stall_s, possible_gap_s=view.memory.possible_gaps_s.get(self.fact, 0.0))

    def _longest_normal_pause_s(self, view: View, interval_s: float) -> float:
        """Return the longest time between two rises that a healthy chain may show; 0 without an estimate.

        ``interval_s`` is the usual time between rises. If the rises are declared to be random, the result
        follows from that time. Otherwise it is estimated from the intervals observed so far.
        """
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
        """Return the block interval and the stall time, which is longer if a fault leaves slots empty.

        A slot gets no block if its proposer is stopped or unreachable. Several empty slots in a row must not
        be mistaken for a stall. ``random: false`` disables this allowance.
        """
        timing = super().timing(view)
        if timing.interval_s is None or self.random is False or self.fact not in ("height", "head"):
            return timing
        slots_between_blocks = slot_timing.longest_gap(view, self.judged(view))  # 0 outside 'during'
        pause_s = slots_between_blocks * timing.interval_s
        # 'during' allows a pause of twice the stall time, so the stall time must be at least half the pause.
        if pause_s <= 2 * timing.stall_s:
            return timing
        return Timing(
            timing.interval_s, stall_s=pause_s / 2, possible_gap_s=max(pause_s, timing.possible_gap_s)
        )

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
        confirmations = self._confirmations(view, rises, timing)  # empty outside ``after``
        # With ``rate``, report the start of the shortest period over which a node's speed was measured.
        measured_from = None
        if required_speed and outcomes:
            measured_from = view.now.t - min(node_rise.measured_s for node_rise in outcomes)
        return Evidence(
            summary=f"{self.fact} rises",
            nodes=nodes,
            share=self.share,
            remedy=_remedy(timing) if outcomes else "",
            distance=self._largest_shortfall(outcomes, required_speed),
            unit="heights",
            confirmed=parse_share(self.share).latest(confirmations),
            confirmations=confirmations,
            measured_from=measured_from,
        )

    def _largest_shortfall(self, outcomes: Mapping[Rise, NodeEvidence], required_speed: float) -> float:
        """Return the most heights by which a failing node missed the required increase; 0 if none fails."""
        failed = (node_rise for node_rise, (outcome, _) in outcomes.items() if outcome is Observed.MISMATCH)
        return max((self._shortfall(node_rise, required_speed) for node_rise in failed), default=0.0)

    def _shortfall(self, node_rise: Rise, required_speed: float) -> float:
        """Return by how much a failing node missed the required increase: at least one height."""
        required = self.gain or required_speed * node_rise.measured_s - 1
        return max(1.0, required - node_rise.increase)

    def halt_limit(self, view: View, allowance_s: float) -> ProgressLimit | None:
        """Return how long the chain could halt without failing this check.

        That is the pause which this predicate allows, plus ``allowance_s``, the time for which the window
        tolerates a failing check. For example, a pause of 6 s and an allowance of 1 s give 7 s.

        Return None if there is no such limit, because a total ``gain`` is required or the block interval is
        unknown.
        """
        timing = self.timing(view)
        if self.gain is not None or timing.interval_s is None:
            return None
        speed = self.rate * self._usual_speed(view, timing) if self.rate else 0.0
        pause_s = self._max_pause_s(view, timing, speed)
        # On a chain whose intervals may be irregular, exceeding ``pause_s`` makes a sample unknown instead of
        # failed. Unknown samples are tolerated for as long as the time resolution.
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

        A node that was stopped recently has had no time to make progress, so it is normally left out. It is
        included in ``after`` and ``before``, where the window's deadline gives it that time.

        ``required_speed`` is in units per second, or 0 if none is required.
        """
        now, series = view.now.t, view.memory.series(self.fact)
        max_pause_s = self._max_pause_s(view, timing, required_speed)
        # Rises count from ``earliest`` on, and only those of the last ``lookback_s`` seconds.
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
        """Limit the period over which a node's rise is measured. Return (earliest start, greatest length).

        The period ends now. For example, (20, 6) means the last 6 s, but nothing before 20 s. An infinite
        value sets no limit.

        ``required_speed`` is in units per second, or 0 if none is required. ``max_pause_s`` is the longest
        time that the fact may go without a rise.
        """
        # A gain is the total since the fault first took effect, or since the window opened.
        if self.gain is not None:
            return view.effect(first=True), inf
        # ``during`` counts only the rises under the fault, and ``after`` only those since the fault ended.
        fault_visible_from = view.effect()
        if view.phase == "during":
            earliest = fault_visible_from
        elif view.phase == "after":
            earliest = view.since  # the opening of the window
        else:
            earliest = -inf
        # Measure a speed since the window last opened (a flap reopens it), or for at least a stall time.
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
        """Detect a stall at a node that is stopped again and again. Return its zero rise, or None.

        A recently stopped node need not show progress, so repeated stops could hide a stall. This adds up the
        time for which the node has run since its fact last changed, if it was stopped at least twice.

        It is a stall if that total reaches ``allowance_s`` plus time to catch up. The node gets as long to
        catch up as it was stopped, but at most ``allowance_s``. For example, with an allowance of 6 s and two
        stops of 1 s each, the node has stalled after running for 8 s.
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
        """Detect a stall under a fault that is switched on and off. Return the node's measurement, or None.

        Each activation of such a fault may be too short to show a stall. This therefore examines the last
        ``allowance_s`` seconds, even if they span several activations. It is a stall if the fact did not rise
        in that period, although the node was running and observed.

        The period must not begin before the fault's first activation.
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

        That is normally the stall time. It is longer under a fault, and if ``required_speed`` (units per
        second; 0 for none) is so low that blocks may be further apart.
        """
        # Under a fault, proposers miss their turns, so allow a second stall time and one polling interval.
        extra_s = (
            timing.stall_s + view.memory.visibility.poll_interval_s(self.fact)
            if view.phase == "during"
            else 0.0
        )
        # At the required speed, a block takes 1 / speed seconds, and is overdue after ``DUE`` times that.
        block_overdue_s = DUE / required_speed if required_speed else 0.0
        return max(timing.stall_s + extra_s, block_overdue_s)

    def _outcome(self, view: View, node_rise: Rise, timing: Timing, required_speed: float) -> NodeEvidence:
        """Decide whether one node's rise shows enough progress, and give the reason.

        With ``gain``, only the total increase counts. Otherwise the checks are, in order: the node has not
        stalled, it has been measured for long enough, and it has reached ``required_speed``. That speed is in
        units per second, or 0 if no ``rate`` is set or the usual speed is unknown.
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
        # The pause is the time since the last rise or, without a rise, the whole measured period.
        paused_s = view.now.t - node_rise.paused_since if node_rise.increase > 0 else node_rise.measured_s
        if self._has_stalled(view, node_rise, paused_s, timing, required_speed):
            text = f"{self.fact} did not rise in {paused_s:.1f} s"
            # A chain with irregular intervals may pause for up to ``possible_gap_s`` even when healthy.
            last_changed_at = node_rise.changed
            if view.now.t - last_changed_at < timing.possible_gap_s:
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
        """Return why it is not yet known whether a node makes progress, or None if it can be judged.

        The caller has found that the node has not stalled, but that alone does not prove progress. For
        example, a node that was measured for only 1 s may have neither stalled nor risen.

        ``paused_s`` is the time since the node's last rise. ``required_speed`` is in units per second, or 0
        if no ``rate`` is required or the usual speed is unknown.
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
        """Return whether a node whose fact has not risen for ``paused_s`` has stalled.

        The usual limit (``_max_pause_s``) includes extra time under a fault and for a low ``required_speed``.
        Three cases have a limit of their own:

        - The window has closed, and the fact did not rise in all of it. No extra time is given.
        - The window has closed, and the pause began before it opened. Only the fault earns extra time.
        - In a recovery without a required speed, the fact has not risen yet. It has ``DUE`` block intervals.
        """
        if timing.interval_s is None:
            return False
        limit_s = self._max_pause_s(view, timing, required_speed)
        has_not_risen = node_rise.increase <= 0
        measured_from = view.now.t - node_rise.measured_s
        covers_window = measured_from <= view.since + view.sample_s
        paused_before_window = node_rise.paused_since <= view.since
        if view.window_has_closed and has_not_risen and covers_window:
            limit_s = timing.stall_s
        elif view.window_has_closed and paused_before_window:
            limit_s = self._max_pause_s(view, timing, required_speed=0.0)
        elif view.phase == "after" and has_not_risen and not required_speed:
            limit_s = DUE * timing.interval_s
        # Without a rise, the pause is the measured period, which sampling can shorten slightly.
        jitter_s = view.sample_s / 2 if has_not_risen else 0.0
        return paused_s >= limit_s - jitter_s

    def _undated_gains(self, view: View, nodes: dict[str, NodeEvidence]) -> dict[str, NodeEvidence]:
        """Return a gap for each node that may fail ``gain`` only because it was observed too late.

        For example, ``gain`` is 5 and counts from 10 s. A node reports height 100 at 9 s, is silent until 20
        s, and then stays at 106. No rise was measured, but the 6 blocks may have come after 10 s, so the node
        is not known to have failed.

        ``nodes`` has each node's outcome so far. Too late means by more than two samples.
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
        """Return, for each node, the latest start of a recovery that its rises confirm.

        One rise does not show that a recovery lasts. The fact must also rise at least ``DUE`` block intervals
        after the recovery began. For example, if that is 3 s and a node last rose at 20 s, a recovery that
        began by 17 s is confirmed. A node that has not risen confirms nothing, and gets -inf.

        The result is empty outside ``after``, and with ``gain``.
        """
        if view.phase != "after" or self.gain is not None:
            return {}
        due_s = DUE * (timing.interval_s or MIN_STALL_S)
        return {
            # The node's current pause began with its last rise.
            node: node_rise.paused_since - due_s if node_rise and node_rise.increase > 0 else -inf
            for node, node_rise in rises.items()
        }

    def _usual_speed(self, view: View, timing: Timing) -> float:
        """Return the fact's increase per second in the healthy network, of which ``rate`` is a percentage.

        That is the median of the nodes' speeds before the first fault. If no node rose often enough to be
        measured, the speed is derived from the declared or learned block interval. Without that too, it is 0.
        """
        memory = view.memory
        if self.fact in memory.rates:  # cached by an earlier call
            return memory.rates[self.fact]
        until = min(view.now.t, memory.first_fault)
        # The first fault may directly follow the steady state (``view.zero``), so begin well before that.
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
        """Measure how much the fact increased at each target, and decide whether the node has stalled.

        The measurement normally covers the last stall time. If ``during`` or ``always`` requires a stall, it
        covers the whole window instead, because the fact must not rise anywhere in it.
        """
        timing, series = self.timing(view), view.memory.series(self.fact)
        spans_window = view.phase in ("during", "always")
        # Under ``not``, or if ``share`` limits the number of stalled nodes, a stall fails the expectation.
        stall_is_failure = view.negated or parse_share(self.share).is_capped
        # An epoch count rises at fixed times, so fewer intervals prove that it has stalled.
        if timing.interval_s and not stall_is_failure and slot_timing.counts_epochs(view, self.fact):
            timing = timing._replace(stall_s=max(MIN_STALL_S, slot_timing.STALL_EPOCHS * timing.interval_s))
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
        """Decide whether one node has stalled, and give the reason.

        ``series`` has the node's values, and ``node_rise`` their recent increase. The node has not stalled if
        it rose by more than ``gain``, the increase that a stall may include. Otherwise it has stalled once
        its pause has lasted for the stall time, less one sample. Until then, the outcome is pending.
        """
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
        """Return when a node's current pause began, so that its length can be compared with the stall time.

        That is normally the fact's last change. In ``during`` and ``always``, and with ``gain``, an older
        pause counts only from ``measured_from``, the start of the period over which the node's increase was
        measured. In ``during``, it counts from the fault's visible effect if that is earlier.

        ``series`` has the node's values.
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
