"""The panics that a process survived, and that neither an exit nor a stop accounts for."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import partial
from math import inf

from runner.judge.decision.view import View
from runner.judge.findings.spans import Spans
from runner.judge.observed.log_index import Line
from runner.judge.observed.node_states import State
from runner.judge.observed.planned_halts import DATING_S

PANIC, RECOVERED = "no_crash:panic", "no_crash:recovered"
PATTERNS = {
    PANIC: r"""panicked at |' panicked|^[\dA-Z:.,/+ \t\[\]-]{0,60}panic: |level"?[:=] ?"?(?:panic|PANIC)""",
    RECOVERED: r"(?i)\b(?:recover(?:ed|ing)|caught)\b.{0,40}panic|panic.{0,80}\b(?:recovered|caught)\b",
}
_SAYS_RECOVERED = re.compile(
    r"(?<!not )(?<!be )(?<![\w'/-])(?:recover(?:ed|ing from)|caught(?! up))\b"
    r"(?!\.rs|\W{1,3}(?:false|no|0)\b)",
    re.I,
)
FOLLOWS_S = 1.0
"""The time within which the recovery or the exit that belongs to a panic follows it."""


def survived(view: View, node: str, fatal: Sequence[str]) -> Iterator[Line]:
    """Yield a node's panics and ``fatal`` lines in the window. The first window includes the start-up."""
    memory, since = view.memory, view.since if view.since > view.zero + view.sample_s else -inf
    until = min(
        view.until, inf if memory.logs.complete else memory.logs.read_until.get(node, 0.0) - 2 * FOLLOWS_S
    )
    lines = [line for pattern in fatal for line in memory.logs.lines(node, pattern, since, until)]
    for line in sorted([*lines, *_unrecovered(view, node, until)]):
        if line.end >= since and not _is_judged_otherwise(view, node, line):
            yield line


def _unrecovered(view: View, node: str, until: float) -> Iterator[Line]:
    """A recovery in the next line counts, unless the node also logs recoveries that follow no panic."""
    panics = partial(view.memory.logs.lines, node, PANIC)

    def recoveries(start: float, end: float) -> Iterator[Line]:
        lines = view.memory.logs.lines(node, RECOVERED, start, end)
        return (line for line in lines if _SAYS_RECOVERED.search(line.text))

    unrelated = (one.end for one in recoveries(-inf, inf) if not any(panics(one.start - FOLLOWS_S, one.end)))
    paired_until = next(unrelated, inf)
    for line in (line for line in panics(-inf, until) if not _SAYS_RECOVERED.search(line.text)):
        following = [one for one in recoveries(line.start, line.end + FOLLOWS_S) if one.end < paired_until]
        rivals = panics(line.start, following[-1].end) if following else [line]
        if len({re.sub(r"\d+", "", one.text) for one in rivals}) > len(following):
            yield line


def _is_judged_otherwise(view: View, node: str, line: Line) -> bool:
    processes, states = view.memory.processes, view.memory.states
    exits = (one.t for one in (*processes.crashes, *processes.probe_restarts) if one.node == node)
    stops = Spans((stop.began, stop.end) for stop in processes.stops if stop.node == node)
    stopped = states.spans(node, State.STOPPED).overlapping(line.start, line.start)
    return (
        any(line.start - DATING_S <= t <= line.end + FOLLOWS_S for t in exits)
        or bool(stops.overlapping(line.start, line.end))
        or any(line.end < end - DATING_S for _, end in stopped)
        or processes.halts.includes(node, line.end, DATING_S)
        or (node in processes.deployment_exits and line.end < view.zero)
    )
