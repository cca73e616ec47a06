"""A recovery that decides for several faults, because they overlapped or left no time in between.

Overlapping faults share one recovery. If a fault begins before the previous recovery could be judged, the
recovery from the later fault decides for both. The verdict says so, and its recovery time is at least as long
as the network failed between the faults.

The exception is a later fault with a waiver that the earlier fault lacks. Its recovery checks less, so it
cannot replace the earlier one, and the trial is inconclusive. Start that fault later.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from runner.evidence.findings.finding import Answer
from runner.judge.windows.window import Window
from runner.records.verdict import ExpectationVerdict


def link(windows: Iterable[tuple[Window, bool]]) -> None:
    """Tell each recovery since when it has been failing, if that began before its own fault.

    ``windows`` has the standard recoveries in order, each with whether the next fault interrupted it.
    """
    since = None
    for window, is_interrupted in windows:
        window.inherited_failure = since
        failed_at = _last_failure(window) if is_interrupted else None
        since = None if failed_at is None else window.failing_since(failed_at)
        if since and any(row.scope == "everything" and row.start <= since for row in window.frame.excuses):
            since = None  # no verified fault caused it


def combined(
    results: Iterable[tuple[ExpectationVerdict, Window, bool]],
) -> Iterator[tuple[ExpectationVerdict, Window]]:
    """Merge each undecided recovery that a fault interrupted into the next. Other results pass through."""
    undecided: list[Window] = []
    for result, window, is_interrupted in results:
        if is_interrupted and result.verdict == "unknown":
            undecided.append(window)
        elif result.standard and result.phase == "after":
            yield _shared(result, window, undecided), window
            undecided = []
        else:
            yield result, window


def _shared(result: ExpectationVerdict, window: Window, earlier: list[Window]) -> ExpectationVerdict:
    others = tuple(name for one in (*earlier, window) for name in one.frame.faults if name != result.of)
    failing = {one: t - one.frame.opens for one in earlier if (t := _last_failure(one))}
    result = replace(
        result, shared_with=others, unrecovered_s={one.frame.occurrence: s for one, s in failing.items()}
    )
    # A recovery that was seen, but had no time for its hold, took its time too.
    met = {one: t - one.frame.opens for one in earlier if (t := one.so_far(one.joint_track).recovery.start)}
    times = met | failing
    if result.recovery_s is None or max(times.values(), default=0.0) <= result.recovery_s:
        return result
    slowest = max(times, key=times.__getitem__)
    seconds, frame = times[slowest], slowest.frame
    at_last = window.frame.opens + result.recovery_s - frame.opens
    bounds = (seconds, at_last) if slowest in failing else (max(0.0, seconds - frame.sample_s), seconds)
    nodes = dict(result.nodes)
    for node in nodes.keys() & slowest.nodes.keys():
        ends = (
            end - frame.opens for _, end, answer in slowest.nodes[node].periods() if answer is Answer.VIOLATED
        )
        if (own_s := nodes[node].recovery_s) is not None:
            nodes[node] = replace(nodes[node], recovery_s=max([own_s, *ends]))
    return replace(result, recovery_s=seconds, recovery_range_s=bounds, nodes=nodes)


def _last_failure(window: Window) -> float | None:
    """Return the time of a window's last result, if that is a failure."""
    results = (one for one in reversed(window.joint_track.sample_results) if one.answer is not Answer.UNKNOWN)
    last = next(results, None)
    return last.t if last and last.answer is Answer.VIOLATED else None
