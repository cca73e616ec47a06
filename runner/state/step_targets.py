"""The nodes that a step's name selects in a window, if the step repeats with different targets.

In the step's own windows, these are the targets of the judged occurrence. Elsewhere, they are those of every
occurrence since the window's fault began, or in ``always`` so far.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence

from runner.evidence.decision.targets import Roster
from runner.state.node_timeline import BEFORE_S
from runner.state.occurrences import Occurrence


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
        for occurrence in sorted(occurrences.values(), key=lambda occurrence: occurrence.start):
            by_step.setdefault(occurrence.step, []).append(occurrence)
        self._varying_steps = {
            step: repeats
            for step, repeats in by_step.items()
            if any(
                (occurrence.targets, occurrence.sides) != (repeats[0].targets, repeats[0].sides)
                for occurrence in repeats
            )
        }
        """Step → its occurrences by start time, for steps whose targets or sides differ between them."""
        self._rosters: dict[tuple[tuple[str, ...], ...], Roster] = {}
        """A cache, keyed by the names of the first and last relevant occurrence of each varying step."""

    def roster_at(self, t: float, begun: float, occurrence: str) -> Roster:
        """Return the roster that resolves step names to nodes at time ``t`` of an expectation's window.

        A step that repeats may have different targets each time, so its name is ambiguous. Suppose that the
        window judges the ``occurrence`` ``split.2``, which began at ``begun``. The name ``split`` then
        selects only the targets of ``split.2``.

        The name of another step, such as ``kill``, may cover several occurrences. It selects the targets of
        the last ``kill`` that had begun by ``begun``, and of every further one that has begun by ``t``.
        """
        if not self._varying_steps:
            return self.roster
        judged = self._occurrences.get(occurrence)
        relevant_by_step: list[Sequence[Occurrence]] = []
        for step, repeats in self._varying_steps.items():
            if judged and judged.step == step:
                relevant_by_step.append([judged])
            else:
                # Look ahead: a sample in flight may already show a fault that begins just after ``t``.
                relevant_by_step.append(_occurrences_in_window(repeats, begun, t + BEFORE_S))
        key = tuple((relevant[0].name, relevant[-1].name) for relevant in relevant_by_step)
        if key not in self._rosters:
            self._rosters[key] = self._roster_with(relevant_by_step)
        return self._rosters[key]

    def _roster_with(self, occurrences_by_step: Sequence[Sequence[Occurrence]]) -> Roster:
        """Return a roster in which each step's name selects the targets of all its given occurrences.

        The sides of a step are those of the last of these occurrences.
        """
        # ``roster.hits`` maps the names of steps, occurrences and sides to their nodes.
        nodes_by_name = dict(self.roster.hits)
        for occurrences in occurrences_by_step:
            latest = occurrences[-1]
            nodes_by_name |= targets_of(latest)
            all_targets = (node for occurrence in occurrences for node in occurrence.targets)
            nodes_by_name[latest.step] = tuple(dict.fromkeys(all_targets))
        return Roster(self.roster.nodes, nodes_by_name)


def _occurrences_in_window(repeats: Sequence[Occurrence], begun: float, now: float) -> Sequence[Occurrence]:
    """Return a step's occurrences from the latest one at ``begun`` to the latest one at ``now``.

    ``repeats`` is sorted by start. At a time before all of them, the first one counts as the latest.
    """

    def latest_index(t: float) -> int:
        started_count = bisect_right(repeats, t, key=lambda occurrence: occurrence.start)
        return max(0, started_count - 1)

    first, last = latest_index(begun), latest_index(now)
    return repeats[first : max(first, last) + 1]
