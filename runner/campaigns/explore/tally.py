"""The outcomes of every trial that a search started, read from its folder."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

from runner.campaigns.explore.trials import COMPLETED, stored_verdict
from runner.campaigns.gate.folder import TRIALS
from runner.campaigns.trials.history import read_history
from runner.judge.live.early_result import is_proved
from runner.records.exit_codes import INCONCLUSIVE
from runner.records.migration.verdicts import has_only_fault_gaps
from runner.records.verdict import Verdict

MIN_VERIFIED = 0.8
"""One unverified fault among dozens makes a trial inconclusive, but the network still survived the others."""


@dataclass(frozen=True)
class SearchTally:
    """Trials by outcome. ``inconclusive_reason`` applies only to a search without findings."""

    outcomes: dict[str, int]
    inconclusive_reason: str

    def __str__(self) -> str:
        return ", ".join(f"{count} {name}" for name, count in self.outcomes.items() if count) or "no trials"


def survived_most_faults(verdict: Verdict | None, speculative: Collection[str] = ()) -> bool:
    """Return whether an inconclusive trial is good enough to count as a pass in a search.

    One unverified fault among dozens makes a trial inconclusive, although the network survived the others.
    The trial counts if every expectation held, it had no incident such as a crash, and unverified faults are
    its only gap.

    At least the fraction ``MIN_VERIFIED`` of its faults, and at least one, must be verified. Unverified
    faults of the ``speculative`` kinds do not count against that fraction.
    """
    if verdict is None or verdict.exit_code != INCONCLUSIVE:
        return False
    verified = sum(map(is_proved, verdict.faults))
    counted_faults = sum(is_proved(fault) or fault.kind not in speculative for fault in verdict.faults)
    unverified = len(verdict.faults) - verified
    all_expectations_held = {expectation.verdict for expectation in verdict.expectations} == {"held"}
    return (
        all_expectations_held
        and has_only_fault_gaps(verdict.gaps, verdict.reasons, unverified)
        and all(incident.waived for incident in verdict.incidents)
        and verified >= max(1, MIN_VERIFIED * counted_faults)
    )


def read_tally(
    folder: Path, gap: str = "", speculative: Collection[str] = (), *, after: int = 0
) -> SearchTally:
    """Count the trials in a search's folder by outcome, and say why the search is inconclusive, if it is.

    Finding no failure means little if the history has a problem, most trials were inconclusive, or none
    passed. If none of these applies, use the caller's own reason, ``gap``, which may be empty.

    ``speculative`` lists the kinds of fault that may stay unverified. Only the trials ``after`` that number
    count, as an earlier search may have tested another program.
    """
    history = read_history(folder)
    results = [result for result in history.results if result.trial.number > after]
    cancelled = sum(result.trial.number > after for result in history.interrupted)
    outcomes = {
        outcome: sum(result.outcome == outcome for result in results)
        for outcome in ("held", "violated", "inconclusive")
    }
    # A result ``counts`` if the trial held, was violated, or left the network unhealthy. A starved one
    # is replaced.
    inconclusive_results = [result for result in results if not result.counts and not result.starved]
    first_reasons = Counter(result.reasons[0] if result.reasons else "" for result in inconclusive_results)
    # An inconclusive trial that ran to its end counts like a held one if it survived most of its faults.
    survived = sum(
        survived_most_faults(stored_verdict(folder / TRIALS / result.run), speculative)
        for result in inconclusive_results
        if result.ended in COMPLETED
    )
    passed = outcomes["held"] + survived
    inconclusive = outcomes["inconclusive"] - survived - sum(result.starved for result in results)
    inconclusive_reason = gap
    if history.problems:
        inconclusive_reason = history.problems[0]
    elif inconclusive > passed:
        [(most_common_reason, _)] = first_reasons.most_common(1)
        inconclusive_reason = f"most trials were inconclusive: {most_common_reason}"
    elif not passed:
        inconclusive_reason = "no trial finished; raise --budget"
    return SearchTally({**outcomes, "cancelled": cancelled}, inconclusive_reason)
