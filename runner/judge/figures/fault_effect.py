"""When a fault began to act on the nodes. Its verification comes later, and load delays it further."""

from __future__ import annotations

from math import inf

from runner.evidence.findings.spans import Span
from runner.judge.signals.sample_results import EPSILON
from runner.judge.windows.frame import Frame
from runner.state.index import JournalIndex
from runner.state.occurrences import Occurrence
from runner.verification.storage import crash_times

_ON_PROCESSES = frozenset({"down", "paused", "restarted", "version"})


def effect_period(index: JournalIndex, occurrence: Occurrence, frame: Frame, flap: int) -> Span:
    """Return when the fault behind one span of a ``during`` window began to act, and when it acted in full.

    It begins with the agent's first change or signal, or at its crash point. A kernel rule acts once it is
    installed, but the processes of a node have stopped for certain only once that was verified.
    """
    verified, (opens, _) = frame.onsets[flap], frame.spans[flap]
    since = max((heal for heal in frame.heals if heal < verified), default=-inf)
    if crashes := [t for t in crash_times(index, occurrence) if since <= t <= opens]:
        return min(crashes), max(crashes)
    planned = (index.model_timeline.near(interval.start) for interval in occurrence.intervals)
    changes = [one for one in planned if one and since <= one.at <= verified + EPSILON]
    installed = max((change.done for change in changes), default=verified)
    began = min((change.at for change in changes), default=verified)
    return began, verified if occurrence.claims & _ON_PROCESSES else min(installed, verified)
