"""The nodes that a step's name selects in a window, if the step repeats with different targets."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence

from runner.judge.state.nodes import BEFORE_S
from runner.judge.state.occurrences import Occurrence
from runner.predicates.targets import Roster


def targets_of(occurrence: Occurrence) -> dict[str, tuple[str, ...]]:
    """Map the names of an occurrence, its step and its sides to the nodes that they select."""
    targets = {}
    for name in {occurrence.step, occurrence.name}:
        targets[name] = occurrence.targets
        targets |= {f"{name}.{side}": nodes for side, nodes in occurrence.sides.items()}
    return targets


class StepTargets:
    """Resolves step names for windows.

    The judged occurrence stands for its own step. Another step's name selects the targets of the occurrence
    that was the latest when the window's fault began, and of all that have begun since. Its sides are those
    of the latest.
    """

    def __init__(self, roster: Roster, occurrences: Mapping[str, Occurrence]) -> None:
        self.roster, self._occurrences = roster, occurrences
        by_step: dict[str, list[Occurrence]] = {}
        for one in sorted(occurrences.values(), key=lambda one: one.start):
            by_step.setdefault(one.step, []).append(one)
        self._redrawn = {
            step: every
            for step, every in by_step.items()
            if any((one.targets, one.sides) != (every[0].targets, every[0].sides) for one in every)
        }
        self._rosters: dict[tuple[tuple[str, ...], ...], Roster] = {}

    def roster_at(self, t: float, begun: float, occurrence: str) -> Roster:
        """Return the roster at ``t`` for a window whose fault, ``occurrence``, began at ``begun``."""
        if not self._redrawn:
            return self.roster
        own = self._occurrences.get(occurrence)
        chosen = [
            [own] if own and own.step == step else _relevant(every, begun, t + BEFORE_S)
            for step, every in self._redrawn.items()
        ]
        key = tuple((each[0].name, each[-1].name) for each in chosen)
        if key not in self._rosters:
            hits = dict(self.roster.hits)
            for each in chosen:
                hits |= targets_of(each[-1])
                hits[each[-1].step] = tuple(dict.fromkeys(node for one in each for node in one.targets))
            self._rosters[key] = Roster(self.roster.nodes, hits)
        return self._rosters[key]


def _relevant(every: Sequence[Occurrence], begun: float, now: float) -> Sequence[Occurrence]:
    first, last = (max(1, bisect_right(every, t, key=lambda one: one.start)) for t in (begun, now))
    return every[first - 1 : max(first, last)]
