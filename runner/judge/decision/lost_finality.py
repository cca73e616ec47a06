"""Final blocks that all nodes lost in one restart, as ``height`` and ``head`` show it."""

from __future__ import annotations

from collections.abc import Iterator
from math import inf
from typing import NamedTuple

from runner.judge.decision.blackouts import REPLAY_SPEED, Blackout, blackouts, reached_at, reports_in
from runner.judge.decision.view import View
from runner.judge.observed.time_series import Series

PACE_REPORTS = 6
"""Only so many reports below the final block show the pace, since the earlier blocks may have survived."""


class Fall(NamedTuple):
    """A blackout after which all nodes were below ``final``, and have since finalized a higher block."""

    blackout: Blackout
    final: float
    is_unreported: bool
    """Whether no node reported any final block while it was below."""

    def describe(self, view: View) -> str:
        """Say what the nodes did, if this is a loss."""
        restart = view.at(self.blackout.start)
        return f"lost final block {self.final:.15g} in the restart at {restart}, and finalized another"

    def is_replaced(self) -> bool:
        """Return whether the heads show other final blocks. A single difference may be an orphan."""
        heights = self.blackout.replaced()
        return len(heights) > 1 and min(heights) <= self.final

    def is_remade(self) -> bool:
        """Return whether the last final blocks came back too slowly for a replay."""
        confirmed, heights = self.blackout.confirmed, self.blackout.heights.values()
        paces = [pace for one in heights if (pace := self._pace(one, confirmed)) is not None]
        return self.is_unreported and 2 * sum(pace < REPLAY_SPEED for pace in paces) > len(paces)

    def _pace(self, heights: Series[float], above: float) -> float | None:
        blackout = self.blackout
        _, *rises = reports_in(heights, blackout.start, blackout.end)
        last = [(t, height) for t, height in rises if above < height <= self.final][-PACE_REPORTS:]
        if len(last) < 2 or last[0][1] >= last[-1][1]:
            return None
        (began, low), (ended, high) = last[0], last[-1]
        if any(height < low for _, height in reports_in(heights, -inf, blackout.start)):
            made_from, made_until = (reached_at([heights], one, -inf, blackout.start) for one in (low, high))
            return (made_until - made_from) / (ended - began) or None
        interval = blackout.memory.interval("height")  # these blocks were made before the run
        return (high - low) * interval.unit_s / (ended - began) if interval else None


def first_loss(view: View, fact: str, *, with_disk_faults: bool = False) -> Fall | None:
    """Return the window's first fall after which the final blocks in ``fact`` were made again."""
    falls = _falls(view, fact, with_disk_faults)
    return next((one for one in falls if one.is_replaced() or one.is_remade()), None)


def _falls(view: View, fact: str, with_disk_faults: bool) -> Iterator[Fall]:
    if not view.memory.decreases.get("height"):
        return
    for one in blackouts(view, with_disk_faults=with_disk_faults):
        finality = {node: own for node, own in one.memory.series(fact).items() if node in one.heights}
        former = [height for own in finality.values() if (height := own.before(one.start))]
        final, top = min(former, default=0.0), max(former, default=0.0)
        below = {
            node: [t for t, height in reports_in(own, one.start, one.end) if height < final]
            for node, own in one.heights.items()
        }
        if all(below.values()) and any((own.before(view.now.t) or 0) > top for own in finality.values()):
            reported = (own.at(t) for node, own in finality.items() for t in below[node])
            yield Fall(one, final, not any(reported))
