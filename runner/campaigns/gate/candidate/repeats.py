"""Chooses the repeats that show whether a failure is new, and which deadline the previous version meets.

Pure. A repeat has the seed of the failed trial. One on the previous version decides nothing, and one on the
candidate is an extra trial, which counts only against a launch.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from math import ceil

from runner.campaigns.gate.candidate.regressions import RUNS_PER_VERSION, Repeats
from runner.campaigns.model import Gate, GateTrial

MAX_S = 360.0
"""Apart from its first, a failure gets no repeat that would end later than this after the repeats began."""
DEADLINE_FACTORS = (2, 6)
"""The multiples of a missed deadline that the previous version is given in turn."""


def next_repeat(gate: Gate, known: Repeats, started: Sequence[GateTrial], left_s: float) -> GateTrial | None:
    """Return the repeat that may follow the ``started`` ones now, with the number of the failed trial."""
    assert gate.candidate is not None
    failure = known.failure
    repeat = replace(failure.trial, is_extra=True, is_repeat=True)
    on_previous = replace(
        repeat, role="previous", versions=gate.candidate.versions_in("previous"), is_extra=False
    )
    if not (started or failure.has_previous_failed):
        return on_previous
    if started and failure.took_s > left_s:
        return None
    if known.missed_deadline_s:
        tried = sum(one.recovery_s is not None for one in started)
        # A network that needs an operator after a stop of all nodes must not be kept waiting to hear that.
        factors = DEADLINE_FACTORS[: 1 if failure.not_back else None]
        if tried == len(known.with_more_time) < len(factors) and not known.meets_deadline:
            return replace(on_previous, recovery_s=ceil(known.missed_deadline_s * factors[tried]))
    elif known.previous and not known.previous_failed:
        previous_runs = sum(one.role == "previous" for one in started)
        candidate_runs = 1 + len(started) - previous_runs
        # If the gate tolerates some failures, a repeat that holds could outweigh the refusal.
        can_repeat = gate.rules.held == 1 and any(one.name == failure.trial.series for one in gate.series)
        if can_repeat and candidate_runs <= previous_runs and candidate_runs < RUNS_PER_VERSION:
            return repeat
        if previous_runs < RUNS_PER_VERSION:
            return on_previous
    return None
