"""The predicate that requires service and progress whenever the fault model leaves a healthy quorum."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from math import inf, nextafter

from faults.fields import DurationField
from runner.evidence.decision.view import View
from runner.evidence.findings import advice
from runner.evidence.findings.evidence import Coverage, Evidence, Gap, Needs
from runner.evidence.findings.share import names
from runner.evidence.findings.spans import Span, Spans
from runner.evidence.observed.fact_history import FactHistory
from runner.evidence.observed.quorum_period import FaultQuorum, QuorumPeriod
from runner.evidence.observed.visibility import RESOLUTION_S
from runner.predicates.node_predicate import FactField
from runner.predicates.predicate import Predicate
from runner.predicates.service.outage_timer import able_since, able_times, last_work, periods_since
from runner.predicates.service.quorum_work import IN_FLIGHT_S, Work, required_work
from runner.records.cause import Cause

CHAINED = 2
"""An outage of this many limits is not explained by the changes of the faults during it."""
_CLOCK_STEP_S = 0.005
_TOO_SHORT = "lengthen the fault, or shorten 'within'"
_SLOWED = Gap(
    "a link, clock or resource fault on every possible quorum may explain that",
    "leave a quorum without that fault, or raise 'within'",
)
_COARSE = Gap(
    "the polls were too slow or too rare to tell whether that lasted too long",
    "poll more often ('every'), or raise 'within'",
)
_UNCONFIRMED = Gap(
    "an unconfirmed membership change may have taken that quorum away",
    "change the membership while its target can reach a quorum",
)


class Available(Predicate, name="available", short="within"):
    """Checks availability during faults: while the fault model says that a quorum is running, connected and
    unimpaired, a request of each workload is acknowledged and ``fact`` passes its highest value
    at least once in every ``within``.

    The ``within`` timer restarts whenever a fault begins, changes or ends, but not with the batches of a
    roll. Any fault but an upgrade impairs its node, and a link is impaired beyond 250 ms of delay or 5% of
    loss. A quorum that needs a node whose disk was wiped or damaged counts once it has worked. Only the nodes
    that the quorum reaches count as serving. The timer waits while the quorum needs a node that is starting
    or replaying its blocks. Each layer's ``fact`` must rise. With a register workload, only writes count.

    The result is unknown if an outage occurs while link, clock or resource faults impair every quorum, or
    while the quorum needs a node that lags behind. It is also unknown if no requests are sent to the
    quorum or a helper in front of it, or if ``fact`` is not observed there.

    An outage that no period was long enough to show as a violation is unknown too: one at the end of a
    ``during`` window shorter than ``within``; one that adds up to ``within`` in a roll, or lasts twice as
    long while the faults keep changing; and, in ``always``, one at the end of every fault of some kind, if no
    fault left a quorum for longer than ``within``.
    """

    detects_defect = "outage"
    requires_activity = True
    reviews_window = True
    within: DurationField
    """Longest time without an acknowledgement or a rise. Allow for failure detection and an election."""
    fact: FactField | None = None
    """Fact that must rise, such as ``height`` or ``finalized``. Required if there is no workload. Set it
    if an acknowledgement only means that a transaction is in the mempool.
    """

    def needs(self) -> Needs:
        """Return the observations needed: those of ``fact``, if it is set."""
        return Needs((self.fact,) if self.fact else ())

    def lookback_s(self, memory: FactHistory, units: Mapping[str, float]) -> float:
        """Return ``within`` in seconds."""
        return self.within.seconds(units)

    def examine(self, view: View) -> Evidence | Sequence[Evidence]:
        """Check that the quorum, if the faults leave one, has served each workload and raised ``fact``."""
        works = required_work(view, self.fact)
        if view.window_has_closed and (gap := self._unexamined_outage(works, view)):
            return Evidence(gaps=(gap,), overall=True)
        period = present_quorum(view)
        if not period.healthy:
            return Evidence(nodes={})
        # The quorum may be much older than the window and its fault. An outage from before both is ignored.
        start = max(period.timed_from, min(view.since, view.begun or inf))
        no_work = Gap("there is no workload and no 'fact'", "add a workload, or set 'fact'")
        return [self._examine(work, period, start, view) for work in works] or Evidence(gaps=(no_work,))

    def due_after_restarts(self, view: View, allowance_s: float) -> Iterator[tuple[str, float]]:
        """Yield the quorum's nodes with a deadline, until it is seen to work well after the last change."""
        period = present_quorum(view)
        start = max(period.start, view.zero)
        for work in required_work(view, self.fact) if period.healthy else ():
            if isinstance(now := work.known_until(period), Gap):
                continue
            idle_since = work.last(period, start, now) or start
            if idle_since < start + RESOLUTION_S or now - idle_since > max(RESOLUTION_S, work.usual_s):
                allowed_s = self.within.seconds(view.units) + work.delay_s + allowance_s
                due = able_since(able_times(work, period, idle_since, view), view) + allowed_s
                yield from ((node, due) for node in period.healthy)

    def _examine(self, work: Work, period: QuorumPeriod, start: float, view: View) -> Evidence:
        now, within_s = work.known_until(period), self.within.seconds(view.units)
        if isinstance(now, Gap):
            return Evidence(gaps=(now,))
        start = max(start, work.begins)
        last = last_work(work, period, start, now, view)
        idle_since = start if last is None else last
        allowed_s = within_s + work.delay_s
        overdue_s = max(RESOLUTION_S, work.usual_s) if view.window_has_closed else inf
        is_too_long = now - idle_since > within_s and _may_exceed(
            now - idle_since, within_s, work.error_s(period, idle_since), view
        )
        if is_too_long or now - idle_since > overdue_s:
            able = able_times(work, period, idle_since, view)
            ready = able_since(able, view)
            error_s = work.error_s(period, ready)
            if _may_exceed(now - ready, within_s, error_s, view):
                return self._outage(work, period, (ready, now), within_s + error_s, view)
            if ready > idle_since and able.clip(idle_since, now).total > allowed_s:
                text = (
                    f"{work.symptom} since {view.at(idle_since)}, but the quorum was lost too often to judge"
                )
                return Evidence(
                    gaps=(Gap(text, "leave more time between the batches, or make them smaller"),)
                )
            if ready > idle_since or (view.window_has_closed and view.phase == "always"):
                text = f"{work.symptom} since {view.at(idle_since)}"
                text += (
                    ", as nodes were starting or catching up" if ready > idle_since else ", and the run ended"
                )
                gap = Gap(text, advice.LONGER_RUN)
                return (
                    Evidence(gaps=(gap,), overall=True) if view.window_has_closed else Evidence(pending=gap)
                )
        if last is not None and now - max(start, work.earliest(period, last)) > allowed_s:
            text = f"{work.summary} at some time in a gap that ended at {view.at(last)}"
            return Evidence(gaps=(Gap(text, "check that 'observe' gets the fact"),))
        if last is None:
            # Each change of the faults restarts the timer, so frequent ones would hide an endless outage.
            long_ago = now - CHAINED * within_s
            if (
                long_ago > work.begins
                and _had_quorum(period, long_ago, view)
                and not work.last(period, long_ago, now)
            ):
                if work.delay_s > max(within_s, RESOLUTION_S):
                    text = f"a change takes {work.delay_s:.0f} s to show, which is longer than {self.within}"
                    return Evidence(gaps=(Gap(text, _COARSE.remedy),))
                text = f"{work.symptom} for {now - long_ago:g} s, but the faults changed too often to judge"
                return Evidence(gaps=(Gap(text, _TOO_SHORT),))
        is_short_fault = view.window_has_closed and view.phase == "during" and view.now.t - start <= within_s
        if last is None or (is_short_fault and now - last > work.usual_s + RESOLUTION_S):
            return Evidence(pending=Gap(f"{work.symptom} since {view.at(idle_since)}", _TOO_SHORT))
        return self._passed(work, view)

    def _outage(
        self, work: Work, period: QuorumPeriod, outage: Span, allowed_s: float, view: View
    ) -> Evidence:
        (start, end), within_s = outage, self.within.seconds(view.units)
        text = (
            f"{'a quorum' if start < period.start else f'the quorum {names(period.healthy)}'} was connected"
        )
        text += "" if period.is_slowed else " and unimpaired"
        text += f" since {view.at(min(start, max(period.start, view.zero)))}"
        text += f", but {work.symptom} from {view.at(start)} on"
        doubt = _SLOWED if period.is_slowed else None if period.is_certain else _UNCONFIRMED
        if period.damaged and not work.last(period, period.start + IN_FLIGHT_S, end):
            lost = f"that quorum needs {names(period.damaged)}, whose disk was wiped or damaged"
            doubt = Gap(lost, "leave a quorum of nodes that keep their data")
        if end - start <= allowed_s:
            doubt = doubt or _COARSE
        unproven = work.doubt(period, start, end, within_s)
        if doubt := doubt or unproven:
            gap = Gap(f"{text}; {doubt.text}", doubt.remedy)
            return Evidence(gaps=(gap,), outages=Spans([] if unproven else [outage]))
        return Evidence(
            counterexample=text,
            distance=end - start - allowed_s,
            unit="s",
            causes=tuple(replace(cause, nodes=period.healthy) for cause in work.causes or [Cause()]),
            outages=Spans([(start + allowed_s - within_s, end)]),  # without the error of the polls
            allowed_s=within_s,
        )

    def _unexamined_outage(self, works: Sequence[Work], view: View) -> Gap | None:
        """Return a gap if the work ceased under every fault of a kind, and all were too short to judge."""
        faults = {
            name: fault
            for name, fault in _faults(view).items()
            if fault.period.healthy and not fault.period.damaged
        }
        if any(fault.length_s > self.within.seconds(view.units) for fault in faults.values()):
            return None
        for work in works:
            outages, survived = [], set()
            for name, (kind, period, end, _) in faults.items():
                last = work.last(period, period.start, end)
                if end - (last or period.start) > max(RESOLUTION_S, work.usual_s):
                    outages.append((kind, name, period.is_slowed, (last or period.start, end)))
                elif last:
                    survived.add(kind)
            # An outage of a slowed quorum is a gap however long its fault lasts, so 'missing' may excuse it.
            is_allowed = view.allows_gaps(span for *_, is_slowed, span in outages if is_slowed)
            for kind, name, is_slowed, (start, _) in sorted(outages):
                if kind not in survived and not faults[name].only_restarts and not (is_slowed and is_allowed):
                    text = f"{work.symptom} from {view.at(start)} to the end of {name}"
                    return Gap(f"{text}, and no fault left a quorum for over {self.within}", _TOO_SHORT)
        return None

    def _passed(self, work: Work, view: View) -> Evidence:
        faults, within_s = _faults(view), self.within.seconds(view.units)
        too_short = [name for name, fault in faults.items() if _timed_s(fault, view) <= within_s]
        coverage = [Coverage("healthy quorum per sample", 1)]
        if faults:
            examined = len(faults) - len(too_short)
            coverage.append(
                Coverage("faults long enough to show an outage", examined, len(faults), minimum=0)
            )
        caveats = [f"an outage can be missed if a fault changes or the run ends within {self.within}"]
        if too_short:
            text = f"no healthy quorum lasted for more than {self.within}"
            caveats.insert(0, f"not examined during {names(too_short)}: {text}")
        return Evidence(
            summary=f"{work.summary} at least every {self.within} while a quorum was healthy",
            coverage=tuple(coverage),
            caveats=tuple(caveats),
            distance=0.0,
            unit="s",
        )


def _may_exceed(idle_s: float, within_s: float, error_s: float, view: View) -> bool:
    """Return whether a standstill was observed, and is too long either certainly or by over a sample."""
    return idle_s > error_s + _CLOCK_STEP_S and idle_s > within_s + min(error_s, view.sample_s)


def _faults(view: View) -> Mapping[str, FaultQuorum]:
    return view.memory.quorum_by_fault(view.since, view.now.t) if view.phase == "always" else {}


def _timed_s(fault: FaultQuorum, view: View) -> float:
    """Return the longest outage that a fault could show. One timer runs through the batches of a roll."""
    for start, end in fault.period.rolls:
        if start <= fault.period.start and fault.end <= end <= view.now.t:
            last = view.memory.quorum_at(nextafter(end, -inf))
            if last.healthy and _had_quorum(last, since := max(start, last.timed_from), view):
                return max(fault.length_s, end - since)
    return fault.length_s


def present_quorum(view: View) -> QuorumPeriod:
    """Return the quorum at this sample. A node whose disk was damaged can be a member only if it responds."""
    period = view.memory.quorum_at(view.now.t)
    silent = frozenset(node for node in period.damaged if not view.node(node).answers)
    return view.memory.quorum_at(view.now.t, silent) if silent else period


def _had_quorum(period: QuorumPeriod, start: float, view: View) -> bool:
    return start >= view.since and all(earlier.healthy for earlier, _ in periods_since(start, period, view))
