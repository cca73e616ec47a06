"""Which pauses of a chain belong to a failover, and which are only its pace."""

from __future__ import annotations

from itertools import pairwise
from math import inf
from statistics import median

from runner.evidence.decision.time_alignment import next_poll_timed_from
from runner.evidence.findings.finding import Answer
from runner.evidence.findings.spans import Span, Spans
from runner.evidence.observed.node_states import Duty
from runner.evidence.observed.time_series import Series
from runner.judge.signals.expressions import predicates, progress_fact
from runner.judge.signals.sample_results import EPSILON, runs
from runner.judge.windows.window import Track, Window
from runner.judge.windows.window_rules import keeps_recurring


def last_halt_end(grace: Window) -> float:
    """Return the last time at which the chain was halted; -inf if it never was.

    Halts that keep recurring, such as the turns of a stopped proposer, count only if they stand out.
    """
    ends, sample_s = [-inf], grace.frame.sample_s
    for track in (track for track in grace.member_tracks if progress_fact(track.that)):
        failures = runs(track.sample_results, lambda sample: sample.answer is Answer.VIOLATED)
        halts = [
            (run[0].t, run[-1].t) for run in failures if not _is_usual(grace, track, run[0].t, run[-1].t)
        ]
        if keeps_recurring(halts, grace.end, sample_s):
            usual_s = median(end - start for start, end in halts) + 2 * sample_s
            halts = [(start, end) for start, end in halts if end - start > usual_s]
        ends += (end for _, end in halts)
    return max(ends)


def last_disturbance(grace: Window, first_pass: float) -> Span:
    """Return the last observation of a failure before a pass, and the first one of its end.

    The wait for a poll, or for a block that takes no longer than before the faults, is no failure.
    """
    opens = grace.frame.opens
    failed_at, met_at = opens, min(first_pass, grace.frame.deadline, opens + grace.frame.sample_s)
    for track in grace.member_tracks:
        samples = [one for one in track.sample_results if one.t < first_pass - EPSILON]
        failures = [one for one in samples if one.answer is Answer.VIOLATED or one.is_gap]
        if progress_fact(track.that):
            if not _is_usual(grace, track, opens, first_pass - EPSILON):
                return first_pass, first_pass
        elif track.awaits_witness or any(
            check.reviews_window or check.uses_workload for check in predicates(track.that)
        ):
            return first_pass, first_pass
        elif failures:
            t, finding = failures[-1]
            passes = (one.t for one in samples if one.t > t and one.answer is Answer.HELD)
            failed_at = max(failed_at, opens if failures[-1].is_gap else finding.polled or t)
            met_at = max(met_at, next(passes, first_pass))
    return failed_at, met_at


def _is_usual(grace: Window, track: Track, start: float, end: float) -> bool:
    """Return whether no target's fact paused for longer in a period than it did before the faults."""
    memory, fact, sample_s = grace.memory, progress_fact(track.that), grace.frame.sample_s
    interval, highs = memory.interval(fact), memory.highs(fact)
    nodes = [node for node in (track.last.nodes if track.last else ()) if node in highs]
    stops = {node: tuple(memory.states.exempt(node, Duty.KEEP_UP).overlapping(start, end)) for node in highs}
    if all(stops.values()):  # the chain halted with them
        stops = dict.fromkeys(nodes, ())
    targets = {(id(highs[node]), stops[node]): node for node in nodes}
    if not (interval and targets) or any(getattr(one, "rate", None) for one in predicates(track.that)):
        return False
    poll_s = max(sample_s, memory.visibility.poll_interval_s(fact))
    # A poll can just miss a block, unless blocks are much more frequent than polls.
    slack_s = sample_s / 2 + (poll_s if interval.unit_s > 0.75 * poll_s else 0.0)
    steady_from = grace.frame.zero - grace.frame.stall_s
    for (_, stopped), node in targets.items():
        pauses = _pauses(highs[node])
        before = (b - a + sample_s / 2 for a, b in pauses[1:] if steady_from <= b <= memory.first_fault)
        usual_s = max([interval.rise_s + slack_s, *before])
        waits = (
            (next_poll_timed_from(memory, node, fact, a), b) for a, b in pauses if b > start and a <= end
        )
        owed = (part for a, b in waits if a < b for part in Spans([(a, b)]) - Spans(stopped))
        if any(b - a > usual_s for a, b in owed):
            return False
    return True


def _pauses(series: Series[float]) -> list[Span]:
    first_seen: dict[float, float] = {}
    for t, value in zip(series.times, series.values, strict=True):
        if value is not None:
            first_seen.setdefault(value, t)
    return list(pairwise([*first_seen.values(), inf]))
