"""Finds the onsets at which one defect at one node is caught, with few replays.

A window is an interval. If one window catches a defect with two onsets, it catches those in between.
How far back a window reaches is tested at one node, and reused for the other nodes that it checks.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Literal

from runner.judge.blind_spots.periods import Onset
from runner.judge.blind_spots.replays import MOMENTARY, Replays
from runner.judge.planting.defects import Events, NotPlanted
from runner.records.blind_spots import Defect
from runner.scenario.model import Expectation

STATES: frozenset[Defect] = frozenset(["silence", "halt", "stuck_node", "lost_connections"])
"""If planting one of these changes nothing, the run has that defect already, and held with it."""


@dataclass(frozen=True)
class Outcome:
    """The result of planting at one onset. ``impossible``: the defect cannot occur from then on."""

    result: Literal["caught", "missed", "unobserved", "impossible"]
    windows: frozenset[str] = frozenset()
    """The windows that are known to catch the defect."""


@dataclass
class Search:
    """The search for one defect. The expectation that caught it last is tried first, which is cheaper."""

    replays: Replays
    defect: Defect
    has_finality: bool
    load: str | None = None
    _likely: list[Expectation] = field(default_factory=list)
    _reach: dict[Onset, frozenset[str]] = field(default_factory=dict)
    """The windows that caught the defect with an earliest onset, at any node."""

    def run(self, node: str, onsets: Sequence[Onset]) -> dict[Onset, Outcome]:
        """Find out, for each of the sorted ``onsets``, whether the expectations catch the defect at ``node``.

        An onset is a time at which the defect begins. To test one, the defect is simulated in a copy of the
        journal, and the copy is judged. Such a replay is slow, so the search has two stages. It first tests
        the latest and the earliest onset at which the defect can occur. ``_fill`` then derives the outcomes
        between those two.
        """
        outcomes: dict[Onset, Outcome] = {}
        remaining = list(onsets)
        # From each end of the list in turn, drop onsets until one is found at which the defect can occur.
        last, first = -1, 0
        for position in (last, first):
            while remaining:
                onset = remaining[position]
                latest_outcome = outcomes.get(remaining[last])
                if latest_outcome and self._reaches_back(latest_outcome, onset):
                    outcomes[onset] = latest_outcome  # no replay is needed
                elif onset not in outcomes:
                    outcomes[onset] = self._try(node, onset)
                outcome = outcomes[onset]
                # If nothing observes the defect, its onset makes no difference.
                if outcome.result == "unobserved":
                    return dict.fromkeys(onsets, outcome)
                if outcome.result != "impossible":
                    break
                remaining.pop(position)
        # Remember which windows caught the earliest onset, to save replays at the next node.
        if remaining:
            earliest = remaining[0]
            self._reach[earliest] = outcomes[earliest].windows | self._reach.get(earliest, frozenset())
        self._fill(node, remaining, outcomes)
        return outcomes

    def _reaches_back(self, latest_outcome: Outcome, onset: Onset) -> bool:
        """Return whether the defect is known to be caught at the earlier ``onset`` too, without a replay.

        ``latest_outcome`` names the expectation windows that caught the defect at this node's latest onset. A
        window covers the same period at every node. So if one of them has caught ``onset`` at another node,
        it catches it here too.
        """
        windows_that_caught_onset = self._reach.get(onset, frozenset())
        return bool(latest_outcome.windows & windows_that_caught_onset)

    def _fill(self, node: str, onsets: Sequence[Onset], outcomes: dict[Onset, Outcome]) -> None:
        """Add to ``outcomes`` the onsets between the first and the last of ``onsets``, with few replays.

        An onset is a time at which the defect is simulated. The outcomes at both ends must be known already.
        If they agree, the onsets between get the same outcome. Otherwise, replay the middle onset, and repeat
        for each half.
        """
        if len(onsets) < 3:
            return
        first_outcome = outcomes[onsets[0]]
        last_outcome = outcomes[onsets[-1]]
        inner_onsets = onsets[1:-1]
        # A window that catches both ends catches everything between. Misses at both ends need one more check.
        one_window_catches_both = bool(first_outcome.windows & last_outcome.windows)
        both_missed = first_outcome.result == last_outcome.result == "missed"
        if one_window_catches_both or (both_missed and self._misses(node, inner_onsets)):
            outcomes.update(dict.fromkeys(inner_onsets, last_outcome))
            return
        middle_index = len(onsets) // 2
        outcomes[onsets[middle_index]] = self._try(node, onsets[middle_index])
        self._fill(node, onsets[: middle_index + 1], outcomes)
        self._fill(node, onsets[middle_index:], outcomes)

    def _misses(self, node: str, onsets: Sequence[Onset]) -> bool:
        """Return whether the expectations miss the defect at all of these onsets.

        The caller must know that they miss it at an earlier onset. For a lasting defect, such as a halt, that
        settles it: the earlier halt covered all later times too. A ``MOMENTARY`` defect, such as a crash,
        covers only its own onset, so it needs a replay.
        """
        if self.defect not in MOMENTARY:
            return True
        # Plant a momentary defect at all onsets in one journal, so that a single replay is enough.
        events = self.replays.events
        for onset in onsets:
            planted = self.replays.plant(self.defect, node, onset.at, self.load, events)
            if not isinstance(planted, NotPlanted):
                events = planted.events
        return not self._catching(events)

    def _try(self, node: str, onset: Onset) -> Outcome:
        """Simulate the defect in a copy of the journal from one onset on, and judge that copy.

        The result is "caught" if an expectation then does not hold, and "missed" if all hold. It is
        "unobserved" if the run observes nothing that would show the defect, and "impossible" if the defect
        cannot occur then.
        """
        planted = self.replays.plant(self.defect, node, onset.at, self.load)
        if isinstance(planted, NotPlanted):
            if planted.cause == "unobserved":
                return Outcome("unobserved")
            # Planting changed nothing. If the defect is a lasting state, such as a halt, then the run had it
            # already, and held nevertheless.
            return Outcome("missed" if self.defect in STATES else "impossible")
        if self.defect == "rollback" and self.has_finality and "finalized" not in planted.facts:
            return Outcome("impossible")  # Only unfinalized blocks were undone, which is a reorg.
        windows = self._catching(planted.events)
        return Outcome("caught" if windows else "missed", windows)

    def _catching(self, events: Events) -> frozenset[str]:
        """Return the names of expectation windows that do not hold in a journal; empty only if all hold.

        To save time, the expectation that caught the defect last (``_likely``) is judged first, and the
        others only if it holds. So the result may be incomplete. ``_likely`` is updated from the result.
        """
        less_likely = [
            expectation for expectation in self.replays.expectations if expectation not in self._likely
        ]
        failing = self.replays.failing(events, self._likely) or self.replays.failing(events, less_likely)
        if failing:
            # Prefer an ``always`` expectation, because it covers the most onsets.
            self._likely = [max(failing.values(), key=lambda expectation: expectation.phase == "always")]
        return frozenset(failing)
