"""When to send the rare queries out of turn, so that a poll shows the state at the end of each window."""

from __future__ import annotations

from collections.abc import Iterator
from math import inf

from runner.evidence.observed.visibility import resolution_s
from runner.judge.excuses.other_faults import EDGE_S
from runner.judge.live.live_judge import LiveJudge


class EdgePolls:
    """Times are seconds on the run's clock."""

    def __init__(self) -> None:
        self._covered_until = -inf
        """The earlier edges have had their poll."""
        self._run_end = inf

    def close_run(self, watch: LiveJudge, now: float) -> float:
        """Add the polls at the end of the run, and return until when their responses are awaited."""
        sample_s = watch.history.memory.sample_s
        self._run_end = now + 2 * sample_s + EDGE_S
        return _confirmed_at(self._run_end, sample_s) + sample_s

    def is_due(self, watch: LiveJudge, sampled_at: float) -> bool:
        """Return whether the round after this sample is the last one that is clearly before an edge."""
        since = max(self._covered_until, sampled_at)
        until = self._covered_until = sampled_at + 2 * watch.history.memory.sample_s + EDGE_S
        return any(since < edge <= until for edge in self._edges(watch, sampled_at))

    def _edges(self, watch: LiveJudge, now: float) -> Iterator[float]:
        """Yield the heals, the stops that may destroy evidence, and the ends of recoveries and of the run."""
        history = watch.history
        for fault in history.occurrences.values():
            for part in fault.intervals:
                yield part.end or inf
                if fault.starts_processes and part.start > history.memory.first_fault:
                    yield part.start
        own = (one for one in watch.scenario.expect if one.phase == "after" and not one.standard)
        closes = [recovery.closes for one in own for _, recovery in watch.recoveries.of(one, now)]
        for t in (*closes, self._run_end):
            yield from (t, _confirmed_at(t, history.memory.sample_s))


def _confirmed_at(t: float, sample_s: float) -> float:
    """Return when a second poll shows whether a failure at the first one is a relapse."""
    return t + resolution_s(sample_s) + 2 * sample_s
