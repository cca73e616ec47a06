"""When the nodes stated the values of a recovery's samples, which can be before or after a sample's time."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from math import inf
from typing import Any

from runner.evidence.decision.observations import source_of
from runner.evidence.decision.view import View
from runner.judge.signals.expressions import facts_in
from runner.scenario.model import That


class PollDates:
    """The delays of one condition's responses. A sample keeps the old value of a node that responds late."""

    def __init__(self, that: That) -> None:
        self._facts = facts_in(that)
        self._took_s: dict[float, float] = {}
        self._outdated: Sequence[tuple[str, str, float, Any]] = ()
        """The node, fact, poll time and value of everything in the latest sample that is older than it."""
        self._replaced: list[tuple[float, str, float]] = []
        """The time of a sample, a fact that changed in it, and the poll time of the outdated value."""

    def feed(self, view: View) -> None:
        """Record a sample."""
        now, polls = view.now, view.memory.visibility.polls
        if now.took_s:
            self._took_s[now.t] = now.took_s
        self._replaced += (
            (now.t, fact, polled)
            for node, fact, polled, value in self._outdated
            if view.node(node).facts.get(source_of(view, fact)) != value
        )
        self._outdated = [
            (node, fact, own[-1][0], view.node(node).facts.get(source_of(view, fact)))
            for fact in self._facts
            for node, own in polls.get(source_of(view, fact), {}).items()
            if view.node(node).answers and view.is_running(node)
        ]

    def answered(self, t: float) -> float:
        """Return when the last new value of the sample at ``t`` arrived."""
        return t + self._took_s.get(t, 0.0)

    def changed_after(self, since: float, until: float, conditions: Iterable[That]) -> float:
        """Return how early the conditions' facts may have changed that did so in the samples of a period.

        The period excludes ``since``. Return inf if the previous values were as recent as their samples.
        """
        facts = {fact for that in conditions for fact in facts_in(that)}
        return min(
            (polled for t, fact, polled in self._replaced if since < t <= until and fact in facts),
            default=inf,
        )
