"""The rule for a leak: an amount, such as open files, that is above its limit and is not seen to fall.

A later fault or a host stall excuses an ordinary failure for a while afterwards, because the network needs
time to recover. It does not explain why n1 still has 400 open files when it had 40 before. So such a failure
is excused only while the disturbance lasts, and the window stays open to see whether it ends.

The amounts are ``memory``, ``open_files``, ``threads``, ``disk_usage``, and any reported fact with a relative
bound that is neither a counter nor a height.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import groupby
from math import inf
from typing import Any

from runner.evidence.findings.evidence import Excess, Gap
from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.findings.spans import NEVER, Span, Spans
from runner.evidence.observed.fact_history import FactHistory
from runner.evidence.observed.visibility import exceeds_resolution, resolution_s
from runner.judge.excuses.table import times_of
from runner.judge.signals.node_results import NodeResults
from runner.judge.signals.sample_results import EPSILON, SampleResult
from runner.judge.signals.signal import Signal
from runner.judge.windows.evaluator import Evaluation
from runner.judge.windows.frame import Frame
from runner.judge.windows.window_rules import (
    Recovers,
)


class LeakSignal(Signal):
    """A signal that notices when its condition leaks."""

    leak: Span | None = None

    def feed(self, t: float, finding: Finding, *, continues: bool = False) -> float:
        """Add a result, and extend or end the leak."""
        start = super().feed(t, finding, continues=continues)
        if finding.answer is Answer.VIOLATED and finding.is_leak:
            since = self.leak[0] if self.leak else start
            # The passes between the failures of an excess were none.
            self.leak = min(since, self.periods[-1].start) if finding.excess else since, t
        elif finding.answer is not Answer.UNKNOWN:
            self.leak = None
        return start

    def evaluation(self, *fields: Any) -> Evaluation:
        """Return this signal's ``Evaluation`` with the other fields, under the rule that applies now."""
        return Leaking(self, *fields, span=self.leak) if self.leak else Evaluation(self, *fields)


@dataclass(frozen=True, kw_only=True)
class Leaking(Evaluation):
    """The evaluation of a condition that has been leaking in ``span``."""

    span: Span

    @cached_property
    def _leak(self) -> Spans:
        return Spans([self.span]).grow(EPSILON, EPSILON)

    def undoubted(self) -> Spans:
        """Return a leak that shows outside the doubted times too, and outlasts the time that was lost."""
        frame, leak, end = self.frame, Spans([self.span]), self.span[1]
        is_overdue = end > frame.deadline + frame.stalls.lost_s(frame.opens, end)
        is_certain = is_overdue and exceeds_resolution((leak - self.doubt).total, frame.sample_s)
        return leak.grow(frame.sample_s, inf) if is_certain and not self.doubt.overlapping(inf) else NEVER

    def follows_late_failure(self, t: float) -> bool:
        """Watch the leak until it has outlasted its excuses."""
        if super().follows_late_failure(t):
            return True
        if self.late_recovery.has_lasted:
            return False
        frame = self.frame
        doubt = times_of(frame.excuses, "doubt", "liveness") | times_of(frame.excuses, "delay", "liveness")
        certain_s = (self._leak - doubt - frame.others.active).total - frame.sample_s
        overdue = frame.deadline + frame.stalls.lost_s(frame.opens, t) + 2 * frame.sample_s
        return t < max(self._followed_until, overdue) or not exceeds_resolution(certain_s, frame.sample_s)

    def _maybe_met(self, window: Spans) -> Spans:
        return super()._maybe_met(window) - (self._leak & self.frame.stalls.disruptions)

    def _rule(self) -> Recovers:
        rule = super()._rule()
        return replace(rule, exempt=rule.exempt - self._leak)

    def _lenient_rule(self) -> Recovers:
        rule = super()._lenient_rule()
        return replace(rule, doubted=rule.doubted - (self._leak - self.frame.others.active))

    def _outwaits(self, fault_end: float) -> bool:
        return True

    def _may_be_excused_relapse(self, start: float) -> bool:
        frame, recovery = self.frame, self.recovery
        lead_s = resolution_s(frame.sample_s) + frame.sample_s
        had_recovered = recovery.has_lasted or recovery.relapse is not None
        return had_recovered and frame.excused_from - lead_s <= start <= frame.closes


def stopped_above_limit(
    samples: Sequence[SampleResult], nodes: Mapping[str, NodeResults], memory: FactHistory, frame: Frame
) -> list[str]:
    """Return the nodes whose leak a later fault may have hidden, by stopping them above their limit.

    A kill frees the amount, so that nothing later can clear the node. After a pause, a clean sample does.
    """
    amounts, hidden = [one for one in samples if one.finding.is_leak], set()
    for node, results in nodes.items() if amounts else ():
        for stopped, resumed in memory.down.get(node, ()):
            seen = (one for one in reversed(amounts) if one.t < stopped and one.answer is not Answer.UNKNOWN)
            if (last := next(seen, None)) is None or stopped > samples[-1].t + frame.sample_s:
                continue
            until, excess = resumed or inf, _excess_at(last, node)
            if any(stopped <= one.commanded <= until for one in memory.states.starts(node)):
                failures = Spans((a, b) for a, b, answer in results.periods() if answer is Answer.VIOLATED)
                is_hidden = last.answer is Answer.VIOLATED and last.t in failures
                is_hidden |= bool(excess and excess.unsettled and last.t > frame.deadline)
            else:
                later = (
                    one for one in amounts if one.t > until + frame.sample_s and one.answer is Answer.HELD
                )
                is_hidden = bool(excess) and all(_excess_at(one, node) for one in later)
            hidden |= {node} if is_hidden else set()
    return sorted(hidden)


def _excess_at(sample: SampleResult, node: str) -> Excess | None:
    excess = sample.finding.excess
    return excess if excess and node in excess.nodes else None


def is_lasting(failure: Finding) -> bool:
    """Return whether a window's last failure counts from its start, so that it cannot be a brief one."""
    return bool(failure.is_leak or failure.excess)


def unsettled_excess(results: Sequence[SampleResult], frame: Frame) -> Gap | None:
    """Return a gap if the window, or a flap, ended during an unusual excess that is no failure yet."""
    ends = [end for _, end in frame.spans[:-1]]
    for _, samples in groupby(results, lambda one: bisect_left(ends, one.t - EPSILON)):
        *_, last = [list(run) for _, run in groupby(samples, lambda one: not one.finding.excess)]
        t, finding = last[-1]
        gap = finding.excess.unsettled if finding.excess and finding.answer is not Answer.VIOLATED else None
        is_excused = last[0].t >= frame.excused_from and not finding.is_leak
        if gap and t - last[0].t >= frame.tolerate_s and not is_excused:
            return gap
    return None
