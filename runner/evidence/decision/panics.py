"""The panics and dead threads that a process survived, and that neither an exit nor a stop accounts for."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import partial
from math import inf

from faults.agent.logs import crash_reports
from faults.agent.logs.crash_reports import SAYS_RECOVERED
from runner.evidence.decision.view import View
from runner.evidence.observed.log_index import THREAD, Line
from runner.evidence.observed.node_states import State
from runner.evidence.observed.planned_halts import DATING_S
from runner.evidence.observed.stops import GRACEFUL

PREFIX = "no_crash:"
PANIC, FATAL, RECOVERED, ALLOWED = (PREFIX + name for name in ("panic", "fatal", "recovered", "allowed:"))
REPORTS = {
    PANIC: crash_reports.PANIC,
    THREAD: crash_reports.THREAD,
    FATAL: crash_reports.FATAL,
    RECOVERED: crash_reports.RECOVERY,
}
"""The name of a pattern in the journal → the kind of report that it matches."""
FOLLOWS_S = 1.0
"""The time within which the recovery or the exit that belongs to a panic follows it."""


def log_period(view: View, node: str) -> tuple[float, float]:
    """Return the period for which the window needs a node's log. The first window includes the start-up."""
    since = view.since if view.since > view.zero + view.sample_s else -inf
    # A node that stays down logs nothing, and its log may be gone with its container.
    down = view.memory.states.spans(node, State.STOPPED) | view.memory.states.spans(node, State.ABSENT)
    return since, min([view.until, *(start for start, _ in down.overlapping(view.until, view.until))])


def survived(view: View, node: str, fatal: Sequence[str]) -> Iterator[Line]:
    """Yield a node's crash reports and ``fatal`` lines in the window."""
    memory, (since, _) = view.memory, log_period(view, node)
    until = min(
        view.until, inf if memory.logs.complete else memory.logs.read_until.get(node, 0.0) - 2 * FOLLOWS_S
    )
    threads = [*memory.logs.lines(node, THREAD, since, until), *_unrecovered(view, node, until)]
    lines = [line for pattern in (FATAL, *fatal) for line in memory.logs.lines(node, pattern, since, until)]
    reports = [*((one, memory.logs.is_exhaustive) for one in threads), *((one, False) for one in lines)]
    for line, is_thread in sorted(reports):
        if since <= line.end < view.honest_until(node) and not _is_judged_otherwise(
            view, node, line, is_thread=is_thread
        ):
            yield line


def _unrecovered(view: View, node: str, until: float) -> Iterator[Line]:
    """A recovery in the next line counts, unless the node also logs recoveries that follow no panic."""
    panics = partial(view.memory.logs.lines, node, PANIC)

    def recoveries(start: float, end: float) -> Iterator[Line]:
        lines = view.memory.logs.lines(node, RECOVERED, start, end)
        return (line for line in lines if SAYS_RECOVERED.search(line.text))

    unrelated = (one.end for one in recoveries(-inf, inf) if not any(panics(one.start - FOLLOWS_S, one.end)))
    paired_until = next(unrelated, inf)
    paired = []
    for line in (line for line in panics(-inf, until) if not SAYS_RECOVERED.search(line.text)):
        following = [one for one in recoveries(line.start, line.end + FOLLOWS_S) if one.end < paired_until]
        rivals = panics(line.start, following[-1].end) if following else [line]
        if len({re.sub(r"\d+", "", one.text) for one in rivals}) > len(following):
            yield line
        elif not _is_judged_otherwise(view, node, line):
            paired.append(line)
    # A batch quotes only its first line, so only the counts show one more panic among many recovered ones.
    is_counted = view.memory.logs.is_exhaustive and view.memory.logs.complete
    if is_counted and sum(one.lines for one in paired) > sum(one.lines for one in recoveries(-inf, inf)):
        yield paired[-1]


def _is_judged_otherwise(view: View, node: str, line: Line, *, is_thread: bool = False) -> bool:
    """A clean stop accounts for a fatal level, but not for a panic or a dead thread."""
    processes, states = view.memory.processes, view.memory.states
    exits = (one.t for one in (*processes.crashes, *processes.probe_restarts) if one.node == node)
    stops = (
        stop
        for stop in processes.stops
        if stop.node == node and stop.began <= line.end and line.start <= stop.end
    )
    stopped = states.spans(node, State.STOPPED).overlapping(line.start, line.start)
    return (
        any(line.start - DATING_S <= t <= line.end + FOLLOWS_S for t in exits)
        or any(not is_thread or stop.signal not in GRACEFUL or stop.outcome == "crashed" for stop in stops)
        or any(line.end < end - DATING_S for _, end in stopped)
        or processes.halts.includes(node, line.end, DATING_S)
        or (node in processes.deployment_exits and line.end < view.zero)
    )
