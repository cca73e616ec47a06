"""The trials that ``--budget`` adds to a gate: their rule, and their part of ``gate.json``.

An extra trial can refuse a release, but never stands in for one of the gate's own trials. One that is
inconclusive, or that the budget cuts off, counts only for the damage that it recorded.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from runner.campaigns.gate.rules import Rule
from runner.campaigns.gate.tally import Tally, short_list
from runner.campaigns.model import Gate, Result, Series
from runner.campaigns.trial_identity import conflicts
from runner.input_files import read_json
from runner.reports.digest.extra_trials import RULE
from runner.reports.formatting import count

SEARCH = Series("fault-search", file="", times=0, role="candidate")
"""The series of the search's trials."""
SEARCH_FILE = "search.json"


def own_trials(results: Iterable[Result]) -> list[Result]:
    """Return the results that the gate needs with any budget."""
    return [result for result in results if not result.trial.is_extra]


def rule(gate: Gate, tallies: Sequence[Tally], extra: Sequence[Result]) -> Rule:
    """Check that no extra trial was violated. A gate's ``held`` applies to all trials of a series."""
    tolerant = {
        one.series.name
        for one in tallies
        if one.total_violated <= gate.rules.allowed_failures(one.total_held + one.total_violated)
    }
    conclusive = [result for result in extra if result.counts]
    failures = [
        f"{one.trial}: {one.reasons[0] if one.outcome == 'violated' else 'it left the network unhealthy'}"
        for one in conclusive
        if not one.held and one.trial.series not in tolerant
    ]
    held = sum(result.held for result in conclusive)
    return Rule(RULE, failures, support=[f"{held} of {count(len(conclusive), 'extra trial')} held"])


def input_gaps(tallies: Sequence[Tally], extra: Sequence[Result]) -> list[str]:
    """Describe the first held extra trial that tested another release than the gate's own trials."""
    identities = {one.series.name: one.identity for one in tallies if one.held}
    for result in (one for one in extra if one.held and identities):
        reference = identities.get(result.trial.series) or next(iter(identities.values()))
        if changes := conflicts(reference, result.identity):
            return [f"{result.trial} ran with other inputs than the earlier trials: {short_list(changes)}"]
    return []


def search_coverage(folder: Path | None) -> Mapping[str, Any] | None:
    """Return what the search in a gate's folder tried; None if there is no readable account of one."""
    with suppress(OSError, ValueError, LookupError, TypeError, AttributeError):
        if folder:
            coverage = read_json(folder / SEARCH_FILE)["coverage"]
            possible = int(coverage["possible_orderings"])
            return {
                "schedules": int(coverage["schedules"]),
                "verified": {str(kind): int(row["verified"]) for kind, row in coverage["faults"].items()},
                "orderings": {"tried": possible - len(coverage["untried_orderings"]), "possible": possible},
                "never_ran": [*map(str, coverage["never_ran"])],
                "skipped": [*map(str, coverage["skipped"])],
            }
    return None
