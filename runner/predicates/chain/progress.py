"""Predicates on whether a fact rises. The block interval is learned from the network, or declared.

The resolution is the stall time. For ``progress`` in ``during``, it is twice that plus a longer ``every``.
With ``rate``, it is one block, over three stall times or the time that three blocks take at that rate.

- In ``during``, only rises after the fault took effect count. No rise for the stall time is a violation. A
  single rise does not pass if it preceded the window, or was followed by a pause as long as the stall time:
  the result is unknown until the pause exceeds the resolution. A halt is measured across flaps.
- In ``after``, only rises after the fault's end count, and the value must rise again at least 1.5 intervals
  after the hold began. ``rate`` is measured from the first rise for at least the stall time, which is not
  recovery time. A node that replays old blocks has not recovered.
- Where no deadline applies, a restarted node cannot fail for the stall time, and counts once it has risen
  twice. If a ``share`` depends on it meanwhile, it is too early to decide. From its second stop without a
  rise, only its running time counts, against the stall time plus the time stopped (at most twice the stall
  time).
- If the whole network replays, it has the time to catch up, and then the usual pause. With a ``share`` other
  than ``all``, nodes that only catch up with a halted chain do not count.
- After a restart near its end, the run continues until the node has risen for 1.5 intervals, or its allowed
  pause is over.

A single outlier does not set a node's former highest value.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping
from itertools import pairwise
from math import inf
from statistics import median
from typing import TYPE_CHECKING, Annotated, ClassVar, NamedTuple, Self

from pydantic import Field, model_validator

from faults.fields import DurationField, problem
from runner.evidence.decision import duties, observations
from runner.evidence.decision.counters import counters, is_position, new_values, reports_of_old_blocks
from runner.evidence.decision.time_alignment import current_from, max_age_s, precision_s, settling_s
from runner.evidence.findings.evidence import Evidence, Needs, NodeEvidence, Observed, observed
from runner.evidence.findings.share import PercentField, names, parse_share
from runner.evidence.findings.spans import Spans
from runner.evidence.observed.block_interval import INTERVALS, KEPT, SPREADS, speed_of, without_jumps
from runner.evidence.observed.fact_history import FactHistory
from runner.evidence.observed.time_series import COUNTER_SUFFIX
from runner.evidence.observed.visibility import resolution_s
from runner.predicates.chain import slot_timing
from runner.predicates.node_predicate import FactField, NodePredicate
from runner.predicates.predicate import RequiredRise
from runner.records.progress_limit import ProgressLimit

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from runner.evidence.decision.view import View
    from runner.evidence.observed.time_series import Series

MIN_STALL_S = 3.0
DUE = 1.5
"""The next rise is overdue after this many intervals."""
BASELINE_S = 10.0
"""The pre-fault speed is measured over this time, or over twice the stall time if that is longer."""
UNKNOWN_INTERVAL = "and its usual interval is not known"
_THROUGHOUT = ("during", "always")
_CHAIN_FACTS = ("height", "head", "finalized")
"""The facts whose values can be compared between nodes, unlike a node's own counters."""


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
        change = f"rose by {self.increase:.15g}" if self.increase > 0 else "did not rise"
        return f"{fact} {change} in {self.measured_s:.1f} s"


def rise(series: Series[float] | None, now: float, base: float, start: float = -inf) -> Rise | None:
    """Measure how much a node's fact increased from the time ``base`` to ``now``.

    Return None if the node does not report the fact now. If it did not at ``base``, the measurement begins at
    its next report. ``repeated`` counts the changes since ``start``.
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
    longest_gap_s: float = inf
    """The longest normal pause, which on a fast chain is less than the stall time."""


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
        """Return the declared or learned interval, and the stall time, which irregular intervals lengthen."""
        learned = view.memory.interval(self.fact)
        if self.interval:
            interval_s = self.interval.seconds(view.units)
        elif learned:
            interval_s = learned.rise_s
        else:
            return Timing(None, MIN_STALL_S)
        # A fact cannot be seen to rise more often than it is sampled or polled.
        interval_s = max(interval_s, precision_s(view.memory, self.fact))
        regular = Timing(interval_s, max(MIN_STALL_S, INTERVALS * interval_s), 0.0, INTERVALS * interval_s)
        if self.random is False:
            return regular
        if self.random or self.fact in view.memory.random_facts:
            # Allow the mean plus ``SPREADS`` standard deviations. In a Poisson process, the two are equal.
            normal_s = (1 + SPREADS) * interval_s
        else:
            estimator = view.memory.interval_estimators.get(self.fact)
            normal_s = estimator.longest_gap_s(view.sample_s) if estimator else 0.0
        possible_s = view.memory.possible_gaps_s.get(self.fact, 0.0)
        return Timing(
            interval_s, max(regular.stall_s, normal_s), possible_s, max(regular.longest_gap_s, normal_s)
        )

    def rise_interval_s(self, memory: FactHistory, units: Mapping[str, float]) -> float:
        """Return the usual seconds between two rises: as declared, else as learned; 0 if unknown."""
        if self.interval:
            return self.interval.seconds(units)
        learned = memory.interval(self.fact)
        return learned.rise_s if learned else 0.0

    def _leader(self, view: View, nodes: Iterable[str]) -> str:
        """Return the node that reports the highest value, and has had it the longest; "" if there is none."""
        series = view.memory.series(self.fact)
        by_series = {id(series[node]): node for node in nodes if node in series}
        ranks = {
            node: (value, -series[node].unchanged_since())
            for node in by_series.values()
            if (value := series[node].at(view.now.t)) is not None
        }
        return max(ranks, key=ranks.__getitem__, default="")

    def lacks(self, view: View, node: str) -> NodeEvidence:
        """Describe a node that reports no numeric value for the fact."""
        return view.lacks(node, f"{self.fact} as a number or a point")


class _Demand(NamedTuple):
    """What ``progress`` requires of every node at one instant."""

    timing: Timing
    speed: float
    """In units per second; 0 without a ``rate``, or if the usual speed is unknown."""
    allowed_s: float
    """The longest pause, whatever the speed."""

    @property
    def max_pause_s(self) -> float:
        """The longest pause, which a low ``speed`` lengthens."""
        return max(self.allowed_s, DUE / self.speed if self.speed else 0.0)


class Progress(IntervalPredicate, name="progress", short="fact"):
    """Checks liveness: ``fact`` increased at each target in the last three block intervals (at least 3 s).

    The allowed pause is longer on chains with irregular block intervals. In ``after``, the hold is extended
    until the fact has increased again inside it.

    Only values above the highest one that a node had count, also after a wipe. In ``during`` and ``always``,
    a node that replays old blocks passes while the network makes new ones. Any rise counts for a counter that
    each process starts at 0. To declare one, end the fact's name in ``_total``.

    If ``head`` counts slots, ``during`` allows for the slots that stay empty because their proposers are
    stopped or unreachable. A gap between blocks is then a halt only once its probability is below 1 in
    10,000. That allows a gap of 8 slots if a quarter of the stake is missing, and of 15 slots if half is
    missing. ``random: false`` turns this off.
    """

    awaits_witness = True
    requires_activity = True
    rate: PercentField | None = None
    """Minimum growth rate, as a percentage of the median node's rate before the first fault, not counting
    a catch-up. Zero blocks never meet a rate. Cannot be combined with ``gain``.
    """
    gain: Annotated[int, Field(ge=1)] | None = None
    """Minimum increase since the window opened or, in ``during``, since the fault took effect. A node that
    has just come back is exempt only if the others gained less while it ran."""

    @model_validator(mode="after")
    def _one_measure(self) -> Self:
        if self.rate is not None and self.gain is not None:
            raise problem("measure", "progress is measured by 'rate' or by 'gain', not by both")
        return self

    def timing(self, view: View) -> Timing:
        """Return the block interval and the stall time, which is longer if a fault leaves slots empty."""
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
        """Return the fact whose block interval must be learned before the faults, if any."""
        return "" if self.interval or self.gain else self.fact

    def baseline_s(self) -> float:
        """Return the time over which a ``rate`` needs the usual speed."""
        return BASELINE_S if self.rate else 0.0

    def lookback_s(self, memory: FactHistory, units: Mapping[str, float]) -> float:
        """Return how far back the result looks: one block interval or, with ``rate``, several stall times."""
        interval_s = self.rise_interval_s(memory, units)
        stall_s = max(MIN_STALL_S, INTERVALS * interval_s)
        return INTERVALS * stall_s if self.rate else interval_s

    def examine(self, view: View) -> Evidence:
        """Measure how much the fact increased at each target node, and classify each node."""
        demand = self._demand(view)
        rises, exempt = self._rises(view, demand)
        unobserved = observations.unobserved(view, (self.fact,)) if exempt else {}
        unproven = []
        for node in exempt.copy():
            # An exemption only excuses a failure. A single rise may be a catch-up, and is no pass.
            r = rises[node]
            is_seen = r and (r.repeated or self.gain) and node not in unobserved
            if r and is_seen and self._outcome(view, r, demand)[0] is Observed.MATCH:
                exempt.remove(node)
                continue
            del rises[node]
            if self.gain and self._gain_while_running(view, node) >= self.gain:
                exempt.remove(node)
                unproven.append(node)
        # Many nodes have equal rises, so classify each distinct rise once.
        outcomes = {r: self._outcome(view, r, demand) for r in set(rises.values()) if r}
        nodes = {node: outcomes[r] if r else self.lacks(view, node) for node, r in rises.items()}
        for node, (outcome, text) in nodes.items():
            if outcome is Observed.MISMATCH:
                nodes[node] = self._failure(view, node, text, demand)
        text = f"was not seen to gain {self.gain} in {self.fact}, but may still be catching up after a stop"
        nodes |= dict.fromkeys(unproven, (Observed.GAP, text))
        # One rise does not show that a recovery lasts: another must follow ``DUE`` intervals after it began.
        confirmations, due_s = {}, DUE * (demand.timing.interval_s or MIN_STALL_S)
        overdue = {node: r.changed + due_s for node, r in rises.items() if r and self.gain is None}
        if view.phase == "after" and self.gain is None:
            confirmations = {
                node: r.paused_since - due_s if r and r.increase > 0 else -inf for node, r in rises.items()
            }
        shortfalls = (
            max(1.0, (self.gain or demand.speed * r.measured_s - 1) - r.increase)
            for r, (outcome, _) in outcomes.items()
            if outcome is Observed.MISMATCH
        )
        has_speed = demand.speed and outcomes
        is_guessed = not self.fact.endswith(COUNTER_SUFFIX) and bool(counters(view, self.fact))
        caveats = [f"{self.fact} was taken for a counter that restarts at 0, not a height"] * is_guessed
        if self.gain and exempt:
            caveats.append(f"'gain' was not required of {names(sorted(exempt))}, which a fault had stopped")
        return Evidence(
            summary=f"{self.fact} rises",
            nodes=nodes,
            share=self.share,
            exempt=frozenset(() if self.gain else exempt),
            remedy="lengthen the window" if unproven else _remedy(demand.timing) if outcomes else "",
            caveats=tuple(caveats),
            distance=max(shortfalls, default=0.0),
            unit="heights",
            confirmed=parse_share(self.share).latest(confirmations),
            confirmations=confirmations,
            overdue_at=parse_share(self.share).latest(overdue),
            measured_from=view.now.t - min(r.measured_s for r in outcomes) if has_speed else None,
        )

    def halt_limit(self, view: View, allowance_s: float) -> ProgressLimit | None:
        """Return the longest halt that passes in a window that excuses failures of up to ``allowance_s``."""
        demand = self._demand(view)
        if self.gain is not None or demand.timing.interval_s is None:
            return None
        # A pause that may be natural is a gap, and gaps are tolerated up to the resolution.
        if demand.timing.possible_gap_s > demand.max_pause_s:
            allowance_s = max(allowance_s, resolution_s(view.sample_s))
        return ProgressLimit(self.fact, demand.timing.interval_s, demand.max_pause_s + allowance_s)

    def due_after_restarts(self, view: View, allowance_s: float) -> Iterator[tuple[str, float]]:
        """Yield each target without lasting progress since the last fault, and the end of its pause."""
        limit = self.halt_limit(view, allowance_s)
        if limit is None:
            return
        # A change in the node's first reports is its catch-up or its rollback, not progress.
        settle_s = settling_s(view.memory, self.fact)
        series, highs = view.memory.series(self.fact), new_values(view, self.fact)
        network = highs.get(self._leader(view, view.running()))
        learned = view.memory.interval(self.fact)
        lasting_s = DUE * min(limit.interval_s, learned.rise_s if learned else inf)
        stops = duties.progress_exemptions(view, view.zero)
        changed = max((t for span in view.memory.faults for t in span if t <= view.now.t), default=-inf)
        for node in self.judged(view):
            back = max(changed, stops[node][-1][1] if node in stops else -inf)
            if not (back > -inf and network and node in series):
                continue
            last_rise = min(series[node].unchanged_since(), network.unchanged_since())
            first_rise = _next_rise(series[node], (series[node].first(back) or (back,))[0])
            if last_rise <= back + settle_s or last_rise < first_rise + lasting_s:
                catching_up = duties.may_lag(view, node).clip(back, view.now.t)
                yield node, max(back, last_rise, *(end for _, end in catching_up)) + limit.longest_halt_s

    def _demand(self, view: View) -> _Demand:
        timing = self.timing(view)
        allowed_s = self._allowed_s(view, timing, view.phase == "during")
        return _Demand(timing, self.rate * self._usual_speed(view, timing) if self.rate else 0.0, allowed_s)

    def _allowed_s(self, view: View, timing: Timing, is_under_fault: bool) -> float:
        """Return the longest pause, which is doubled under a fault because proposers miss their turns."""
        return 2 * timing.stall_s + max_age_s(view.memory, self.fact) if is_under_fault else timing.stall_s

    def _rises(self, view: View, demand: _Demand) -> tuple[dict[str, Rise | None], set[str]]:
        """Measure each target's new progress (None without the fact), and name those that owe none."""
        now, series, highs = view.now.t, view.memory.series(self.fact), new_values(view, self.fact)
        earliest, lookback_s = self._measured_period(view, demand)
        cache: dict[tuple[int, float], Rise | None] = {}  # many nodes share one series
        grace_s = max(demand.max_pause_s, self._allowed_s(view, demand.timing, view.onset is not None))
        recent = earliest if self.gain and view.has_deadline else max(earliest, now - grace_s)
        stops = duties.progress_exemptions(view, recent) if self.gain or not view.has_deadline else {}

        top = (self.gain and view.has_deadline and view.memory.highest((self.fact,), earliest)) or inf
        is_recovery = view.phase == "after" and self.gain is None and self.fact in _CHAIN_FACTS
        late_reports = reports_of_old_blocks(view, self.fact, earliest) if is_recovery else {}

        def measure(node: str, values: Series[float] | None) -> Rise | None:
            start = earliest
            # A value that is left over from an earlier poll would make an old rise look new.
            if self.gain and view.phase == "after" and values and (values.before(start) or 0) >= top:
                start = view.first_after(node, self.fact, start)  # only a node that lags catches up
            elif node in stops and self.gain is None:
                start = current_from(view.memory, node, self.fact, stops[node][-1][1])
            elif view.phase == "during" or view.is_failover or (self.gain and node not in stops):
                start = current_from(view.memory, node, self.fact, start)
            elif node in late_reports:
                start = late_reports[node]
            if demand.speed and view.phase == "after" and values:  # omit the stall and the jump that ends it
                start = rise_at if (rise_at := _next_rise(values, start)) < inf else start
            if (key := (id(values), start)) not in cache:
                cache[key] = rise(values, now, max(start, now - lookback_s), start)
            return cache[key]

        rises: dict[str, Rise | None] = {}
        exempt: set[str] = set()
        network = ""
        has_own_starts = bool(
            self.gain or view.phase == "during" or view.is_failover or demand.speed or view.reopened
        )
        for node in self.judged(view):
            high = highs.get(node)
            is_plain = not (has_own_starts or node in stops or node in late_reports)
            if is_plain and high is series.get(node) and (shared := cache.get((id(high), earliest))):
                rises[node] = shared
                continue
            if node in stops and not view.has_deadline:
                if self.gain is None and (stall := self._stall_across_stops(view, node, grace_s)):
                    rises[node] = stall
                    continue
                exempt.add(node)
            rises[node] = new = measure(node, high)
            if self.gain is not None:
                continue
            # A node that replays is not stuck, so where no recovery is due, the network's progress decides.
            advance = measure(node, series.get(node)) if high is not series.get(node) else None
            if new and advance and advance.increase > new.increase and _allows_replay(view):
                network = network or self._leader(view, (node, *view.running()))
                rises[node] = measure(network, highs[network])
            elif view.reopened is not None:
                rises[node] = self._stall_across_flaps(view, node, demand.max_pause_s) or new
        if self.share != "all" and self.gain is None and self.fact in _CHAIN_FACTS:
            return self._unless_halted(view, rises, exempt, demand)
        return rises, exempt

    def _gain_while_running(self, view: View, node: str) -> float:
        """Return how much the highest node has gained while this one owed progress."""
        start, now = view.effect(first=True), view.now.t
        running = Spans([(start, now)]) - duties.owes_no_progress(view, node)
        highs = new_values(view, self.fact).get(self._leader(view, view.running()))
        return sum(r.increase for began, end in running if (r := rise(highs, end, began)))

    def _unless_halted(
        self, view: View, rises: dict[str, Rise | None], exempt: set[str], demand: _Demand
    ) -> tuple[dict[str, Rise | None], set[str]]:
        """Keep the targets that only catch up with a halted chain from outvoting it."""
        top, owing = self._leader(view, rises), self._leader(view, (n for n in rises if n not in exempt))
        heights = {view.memory.number(self.fact, node, view.now.t) for node in (top, owing) if node}
        leader = owing if owing and len(heights) == 1 else top
        halt = rises.get(leader)
        if not halt or halt.increase > 0:
            return rises, exempt
        if leader not in exempt:
            return {node: r and halt for node, r in rises.items() if r or node not in exempt}, set()
        if halt.measured_s >= DUE * (demand.timing.interval_s or inf):  # too soon to fail, but no pass
            exempt = exempt | {node for node, r in rises.items() if r and r.increase > 0}
            return rises | dict.fromkeys(exempt, halt), exempt
        return rises, exempt

    def _measured_period(self, view: View, demand: _Demand) -> tuple[float, float]:
        """Return the earliest start and the greatest length of the period, ending now, that is measured."""
        if self.gain is not None:
            return view.effect(first=True), inf
        earliest = view.effect() if view.phase in ("during", "after") else -inf
        # With an unknown interval, any earlier rise is enough to start the faults or to fire a trigger.
        if demand.timing.interval_s is None and view.phase in ("before", "trigger"):
            return earliest, inf
        if not demand.speed:
            return earliest, demand.max_pause_s
        if view.phase in _THROUGHOUT:  # since the window last opened, or for at least a stall time
            earliest = max(earliest, min(view.span_start, view.now.t - demand.timing.stall_s))
        return earliest, INTERVALS * max(demand.timing.stall_s, 1 / demand.speed)

    def _stall_across_stops(self, view: View, node: str, allowance_s: float) -> Rise | None:
        """Return the zero rise of a node whose repeated stops would hide its stall.

        Its running time must reach ``allowance_s``, plus as long as it was stopped (at most as much again).
        """
        series, now = view.memory.series(self.fact).get(node), view.now.t
        if series is None or series.at(now) is None:
            return None
        pause_start = max(series.unchanged_since(), view.effect(first=True))
        stops = duties.owes_no_progress(view, node).clip(pause_start, now)
        if len(stops) < 2 or now - pause_start - stops.total < allowance_s + min(allowance_s, stops.total):
            return None
        return rise(series, now, pause_start)

    def _stall_across_flaps(self, view: View, node: str, allowance_s: float) -> Rise | None:
        """Return a running node's zero rise in the last ``allowance_s``, which may span several flaps."""
        base = view.now.t - allowance_s
        if base < view.effect(first=True) or duties.owes_no_progress(view, node).clip(base, view.now.t):
            return None
        base = current_from(view.memory, node, self.fact, base)
        stall = rise(new_values(view, self.fact).get(node), view.now.t, base)
        is_stall = stall and stall.increase <= 0 and stall.measured_s >= allowance_s - view.sample_s / 2
        return stall if is_stall else None

    def _outcome(self, view: View, node_rise: Rise, demand: _Demand) -> NodeEvidence:
        """Decide whether one node's rise shows enough progress, and give the reason."""
        now, timing, speed, has_risen = view.now.t, demand.timing, demand.speed, node_rise.increase > 0
        if self.gain is not None:
            since = view.at(now - node_rise.measured_s)
            text = f"{self.fact} rose by {node_rise.increase:.15g} since {since}, {self.gain} wanted"
            return observed(node_rise.increase >= self.gain, text)
        text = node_rise.describe(self.fact)
        if timing.interval_s is None and not has_risen:
            return Observed.GAP, f"{text}, {UNKNOWN_INTERVAL}"
        paused_s = now - node_rise.paused_since if has_risen else node_rise.measured_s
        if paused_s >= _stall_limit_s(view, node_rise, demand):
            text = f"{self.fact} did not rise in {paused_s:.1f} s"
            if now - node_rise.changed < timing.possible_gap_s:
                return Observed.GAP, f"{text}, but its intervals are irregular"
            return Observed.MISMATCH, text
        rose_only_once = view.window_has_closed and has_risen and not node_rise.repeated
        if rose_only_once and paused_s >= max(timing.stall_s, 1 / speed if speed else 0.0):
            return Observed.PENDING, f"{self.fact} rose only once, and not in the last {paused_s:.1f} s"
        if self.rate and not speed:
            return Observed.GAP, f"has no steady-state growth rate of {self.fact} to compare with"
        # After repeated rises under the fault, the window may just be too short to contain another.
        needs_rise = view.phase == "always" or (view.phase == "during" and not node_rise.repeated)
        if needs_rise and node_rise.paused_since <= view.since:
            text = f"{self.fact} has not risen in the window, which is too short to prove a stall"
            return Observed.PENDING, text
        if not has_risen or (speed and node_rise.measured_s < timing.stall_s - view.sample_s):
            return Observed.PENDING, f"{text}, too short a time to judge progress"
        if not speed:
            return Observed.MATCH, text
        required = speed * node_rise.measured_s
        # One block more or less depends on where the samples fall.
        return observed(
            node_rise.increase >= required - 1,
            f"{text}, {self.rate:.0%} of the usual speed is {required:.1f}",
        )

    def _failure(self, view: View, node: str, text: str, demand: _Demand) -> NodeEvidence:
        """Qualify the failure of a node that is below its former value, or was seen too late for a gain."""
        now, high = view.now.t, view.memory.highs(self.fact)[node]
        value, top = view.memory.number(self.fact, node, now), high.at(now) or 0.0
        if _allows_replay(view) and self.gain is None and not view.window_has_closed:
            # A network that replays has the time to catch up, and then the usual pause, for a new block.
            base = now - self._measured_period(view, demand)[1]
            advance = rise(view.memory.series(self.fact).get(node), now, base)
            catching_up = duties.may_lag(view, node).overlapping(base, now)
            if advance and advance.increase > 0 and catching_up:
                return Observed.PENDING, f"is catching up, and {text}"
        if value is not None and value < top and node not in counters(view, self.fact):
            text += f": it is at {value:.15g}, and had reached {top:.15g} before"
            if self.fact not in _CHAIN_FACTS and not view.memory.ledgers.get(self.fact):
                text += f" (if each process counts it from 0, name the fact '{self.fact}{COUNTER_SUFFIX}')"
            return Observed.MISMATCH, text
        start = view.effect(first=True)
        may_have_gained = self.gain is not None and top - (high.before(start) or 0.0) >= self.gain
        first_seen = current_from(view.memory, node, self.fact, start)
        if may_have_gained and first_seen > start + 2 * view.sample_s:
            return Observed.GAP, f"was not observed when the window opened, and {text}"
        return Observed.MISMATCH, text

    def _usual_speed(self, view: View, timing: Timing) -> float:
        """Return the nodes' median speed before the first fault, else that of the block interval, else 0."""
        memory = view.memory
        if self.fact in memory.rates:
            return memory.rates[self.fact]
        until = min(view.now.t, memory.first_fault)
        # The first fault may directly follow the steady state (``view.zero``), so begin well before that.
        steady_at = min(until, view.zero or until)
        since = steady_at - max(BASELINE_S, 2 * timing.stall_s)
        if estimator := memory.interval_estimators.get(self.fact):
            since = max(since, estimator.burst_ended_at)
        points = [_points(series, since, until) for series in memory.series(self.fact).values()]
        speeds = [speed for own in points if (speed := _speed(own)) > 0]
        usual = median(speeds) if speeds else 0.0
        if self.fact in _CHAIN_FACTS:  # nodes that catch up rise faster than the chain
            known = (series.before(since) for series in memory.series(self.fact).values())
            usual = min(usual, _speed(_new_highs(points, max(filter(None, known), default=-inf))))
        if not usual:
            learned = memory.interval(self.fact)
            learned_unit_s = learned.unit_s if learned else 0
            seconds_per_unit = self.interval.seconds(view.units) if self.interval else learned_unit_s
            return 1 / seconds_per_unit if seconds_per_unit else 0.0
        # Once the first fault has begun, the result is final and can be cached.
        if until < view.now.t:
            memory.rates[self.fact] = usual
        return usual


def _remedy(timing: Timing) -> str:
    """Return how to close a gap that an unknown or possibly irregular block interval causes."""
    if not timing.interval_s:
        return "declare the block interval with 'interval'"
    return "declare whether the intervals are 'random'" if timing.possible_gap_s else ""


def _allows_replay(view: View) -> bool:
    """Return whether the view is of ``always``, of ``during``, or of the failover that precedes it."""
    return view.phase in _THROUGHOUT or view.is_failover


def _next_rise(series: Series[float], since: float) -> float:
    """Return when the value first increased after ``since``; inf if it has not."""
    previous = series.before(since)
    for i in range(bisect_right(series.times, since), len(series.times)):
        if (value := series.values[i]) is not None:
            if previous is not None and value > previous:
                return series.times[i]
            previous = value
    return inf


def _stall_limit_s(view: View, node_rise: Rise, demand: _Demand) -> float:
    """Return the pause from which a node has stalled."""
    if demand.timing.interval_s is None:
        return inf
    has_risen, limit_s = node_rise.increase > 0, demand.max_pause_s
    is_new = node_rise.paused_since > view.since + view.sample_s  # else it may precede the window
    covers_window = view.now.t - node_rise.measured_s <= view.since + view.sample_s
    if view.window_has_closed and covers_window and not has_risen:
        limit_s = demand.timing.stall_s
    elif view.window_has_closed and node_rise.paused_since <= view.since:
        limit_s = demand.allowed_s
    elif view.phase == "after" and not demand.speed and not (has_risen and is_new):
        limit_s = DUE * demand.timing.interval_s
    elif view.phase == "after" and node_rise.paused_since - (view.onset or -inf) < demand.timing.stall_s:
        limit_s = min(limit_s, demand.timing.longest_gap_s)  # blocks that were in flight are no failover
    # Without a rise, the pause is the measured period, which sampling can shorten slightly.
    return limit_s if has_risen else limit_s - view.sample_s / 2


def _points(series: Series[float], since: float, until: float) -> list[tuple[float, float]]:
    """Return the time and the value of each change between two times."""
    # The first two values of the series belong to the node's start-up.
    span = slice(max(2, bisect_right(series.times, since)), bisect_right(series.times, until))
    return [
        (t, value)
        for t, value in zip(series.times[span], series.values[span], strict=True)
        if value is not None
    ]


def _new_highs(points: Iterable[list[tuple[float, float]]], top: float) -> list[tuple[float, float]]:
    """Merge the nodes' points into those at which the highest value rose, beginning above ``top``."""
    highs: dict[float, float] = {}
    for t, value in sorted(set().union(*points)):
        if value > top:
            highs[t] = top = value
    return list(highs.items())


def _speed(points: list[tuple[float, float]]) -> float:
    """Measure the increase per second, apart from rare jumps; 0 with fewer than three points."""
    gaps = [(t - earlier_t, value - earlier) for (earlier_t, earlier), (t, value) in pairwise(points)]
    return speed_of(without_jumps(gaps)) if len(gaps) > 1 else 0.0


class Stalled(IntervalPredicate, name="stalled", short="fact"):
    """Checks that ``fact`` has stopped increasing at each target for three block intervals (at least 3 s).

    In ``during`` and ``always``, any increase since the window opened counts, not only a recent one, unless
    the predicate is negated or its ``share`` is ``exactly N`` or ``at most N``. Two intervals are enough for
    a fact that counts epochs. For a fact that does not normally increase, use ``unchanged``.

    A node that replays old blocks does not increase a height until it passes its former highest one.
    """

    requires_idleness = True
    describes_fault = True
    gain: Annotated[int, Field(ge=0)] = 0
    """Largest increase that still counts as a stall."""

    def needs(self) -> Needs:
        """Return the observations needed; a lost host can cause a stall by itself."""
        return Needs((self.fact,), when_idle="holds")

    def fact_to_pace(self, *, throughout: bool) -> str:
        """Return the fact whose block interval must be learned before the faults, if any."""
        return "" if self.interval or throughout else self.fact

    def examine(self, view: View) -> Evidence:
        """Measure each target's increase over the stall time, or over a window that requires a stall."""
        timing, series = self.timing(view), view.memory.series(self.fact)
        spans_window = view.phase in _THROUGHOUT
        # Under ``not``, or if ``share`` limits the number of stalled nodes, a stall fails the expectation.
        stall_is_failure = view.negated or parse_share(self.share).is_capped
        # An epoch count rises at fixed times, so fewer intervals prove that it has stalled.
        if timing.interval_s and not stall_is_failure and slot_timing.counts_epochs(view, self.fact):
            timing = timing._replace(stall_s=max(MIN_STALL_S, slot_timing.STALL_EPOCHS * timing.interval_s))
        lookback_s = inf if spans_window and not stall_is_failure else timing.stall_s
        window_start = view.span_start if spans_window else -inf
        measure_from = max(window_start, view.now.t - lookback_s)

        highs = new_values(view, self.fact)
        if highs is not series and not stall_is_failure and not is_position(view, self.fact):
            highs = {**series, **counters(view, self.fact)}  # a rise that may be no replay ends the stall
        nodes: dict[str, NodeEvidence] = {}
        excess = 0.0  # the most by which a node's increase exceeds the allowed ``gain``
        for node in self.judged(view):
            # Skip a value that is left over from an earlier poll.
            baseline_time = current_from(view.memory, node, self.fact, measure_from)
            if view.phase == "during" and not stall_is_failure:
                baseline_time = max(baseline_time, view.first_after(node, self.fact, window_start))
            own = series.get(node)
            values = highs[node] if own else None
            is_advancing = own and own is not values and own.unchanged_since() > baseline_time
            if is_advancing and stall_is_failure and _allows_replay(view):
                # As for ``progress``, a node that replays is stuck only if the network is, after its grace.
                has_grace = duties.may_lag(view, node).overlapping(measure_from, view.now.t)
                values = own if has_grace else highs[self._leader(view, (node, *view.running())) or node]
            if values and (node_rise := rise(values, view.now.t, baseline_time)):
                nodes[node] = self._outcome(view, values, node_rise, timing)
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
        measured_from = view.now.t - node_rise.measured_s
        text = f"{self.fact} rose by {node_rise.increase:.15g} since {view.at(measured_from)}"
        if node_rise.increase > self.gain:
            return Observed.MISMATCH, text
        # Without the usual interval, a pause may be normal. Only 'always' needs no interval, because it
        # claims that the fact never rises.
        if timing.interval_s is None and view.phase != "always":
            return Observed.GAP, f"{node_rise.describe(self.fact)}, {UNKNOWN_INTERVAL}"
        earliest = measured_from if view.phase == "always" or self.gain else 0.0
        if view.phase == "during":
            earliest = min(measured_from, view.effect())
        # Small rises that ``gain`` allows do not end the pause, which then begins with the first report.
        paused_s = view.now.t - max(earliest, series.times[0] if self.gain else series.unchanged_since())
        if paused_s >= timing.stall_s - view.sample_s:
            return Observed.MATCH, text
        text = f"{self.fact} has not risen for {paused_s:.1f} s, which is too short to prove a stall"
        return Observed.PENDING, text
