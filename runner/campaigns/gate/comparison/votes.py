"""Decides from several trials whether a sign of a difference is one.

One trial can mislead: a node may be slow by itself, and the host's load changes. So two must agree.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Literal

from runner.records.comparison import Design, Status

Vote = Literal["yes", "doubtful", "no"]
"""Whether one trial showed the difference. ``doubtful``: it did, but something else may explain that."""
MAX_TRIALS = 4
"""The most trials of one design that a suspicion may take."""


def conclude(
    votes: Mapping[Design, Sequence[Vote]], trials: Mapping[Design, int]
) -> tuple[Status, Design | None]:
    """Return ``different``, ``suspected`` or ``same``, and the design of the trial that is needed next.

    ``trials`` counts the trials of each design, including those that could not measure this. Each design
    sees things that the other cannot, so a trial of one never refutes the other.
    """
    counts = {design: Counter(own) for design, own in votes.items() if own}
    unrefuted = {design: own for design, own in counts.items() if _is_open(own)}
    # A difference in three of three trials is no coincidence, whatever the host did in each.
    is_repeated = any(own.total() >= 3 and not own["no"] for own in unrefuted.values())
    if is_repeated or sum(own["yes"] for own in unrefuted.values() if own["yes"] > own["no"]) >= 2:
        return "different", None
    if not unrefuted:
        return "same", None
    repeatable = (design for design in sorted(unrefuted) if trials[design] < MAX_TRIALS)
    return "suspected", next(repeatable, None)


def _is_open(votes: Counter[Vote]) -> bool:
    return bool(votes["yes"] or votes["doubtful"]) and (votes["no"] < 2 or votes["yes"] >= votes["no"])
