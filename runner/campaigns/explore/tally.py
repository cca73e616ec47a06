"""The outcomes of every trial that a search started, read from its folder."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from runner.campaigns.history import read_history


@dataclass(frozen=True)
class SearchTally:
    """Trials by outcome. ``doubt``, if set, says why a search without findings is inconclusive."""

    outcomes: dict[str, int]
    doubt: str

    def __str__(self) -> str:
        return ", ".join(f"{count} {name}" for name, count in self.outcomes.items() if count) or "no trials"


def read_tally(folder: Path) -> SearchTally:
    """Count the trials in a search's folder."""
    history = read_history(folder)
    results = history.results
    outcomes = {o: sum(r.outcome == o for r in results) for o in ("held", "violated", "inconclusive")}
    reasons = Counter("".join(r.reasons[:1]) for r in results if not r.counts)
    doubt = ""
    if history.problems:
        doubt = history.problems[0]
    elif outcomes["inconclusive"] > outcomes["held"]:
        doubt = f"most trials were inconclusive: {reasons.most_common(1)[0][0]}"
    elif not outcomes["held"]:
        doubt = "no trial finished; raise --budget"
    return SearchTally({**outcomes, "cancelled": len(history.interrupted)}, doubt)
