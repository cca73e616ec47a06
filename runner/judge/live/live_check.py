"""The result so far of an expectation that a ``check`` event opened in a run that is still in progress."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace

from runner.judge.judge import index_of, judge
from runner.judge.verdict.outcome import UNVERIFIED, unproved_reason
from runner.judge.windows.window_bounds import as_checked, frames_of
from runner.records.verdict import ExpectationVerdict
from runner.scenario.checks.windows import HOLD_S
from runner.scenario.model import Scenario
from runner.state.index import JournalIndex
from runner.state.occurrences import Event
from runner.verification.fault_verification import prove

SETTLE_S = 1.0
"""The time after a window's close by which its last observations have arrived."""
LATE_EVIDENCE_S = 10.0
"""How long after the close an unknown result may still be decided by late measurements."""
EXTRA_HOLDS = 3
"""A recovery that awaits further blocks may outlast its window by this many default holds."""


@dataclass(frozen=True)
class CheckStatus:
    """A provisional or final result, and the seconds until the window has closed."""

    result: ExpectationVerdict
    remaining_s: float
    is_final: bool
    has_recovered: bool = False
    """Whether a recovery held, and was watched for ``hold`` after the call."""


def check_status(scenario: Scenario, journal: Iterable[Event]) -> CheckStatus:
    """Judge the scenario's only expectation on the journal so far, for a client that is waiting for it.

    The status has the present result, and tells the client whether to keep waiting. ``remaining_s`` is the
    time until the window's last observations are due, and is negative afterwards.

    A result that would hold is reported as unknown while any fault is unverified.
    """
    # The journal is still growing. Index it first, so that the verdict covers all that the index does.
    index, _ = index_of(journal)
    (result,) = judge(scenario, journal).expectations
    expectation = as_checked(scenario.expect[0], index)
    (window,) = frames_of(expectation, index, prove(index), scenario.network.units)

    called_at = index.checks[expectation.name]  # when the client requested the check
    sampling_interval_s = index.every()
    observations_due_at = max(window.closes, called_at) + sampling_interval_s + SETTLE_S
    remaining_s = observations_due_at - index.last_t

    if result.verdict == "held" and (gaps := evidence_gaps(index)):
        result = replace(result, verdict="unknown", reason="; ".join(gaps.values()), remedy=UNVERIFIED)
    # An unknown result stays provisional for longer, because late evidence may still decide it.
    allowance_s = _late_evidence_allowance_s(index)
    extra_wait_s = allowance_s if result.verdict == "unknown" else 0.0
    is_final = remaining_s <= -extra_wait_s

    # A recovery must persist for ``hold_s``. Report it only once samples cover that long after the request.
    last_sample_at = index.samples[-1] if index.samples else called_at
    has_watched_hold = last_sample_at >= called_at + window.hold_s
    has_recovered = has_watched_hold and (result.phase, result.verdict) == ("after", "held")
    return CheckStatus(result, remaining_s, is_final, has_recovered)


def _late_evidence_allowance_s(index: JournalIndex) -> float:
    """Return how many more seconds to wait before an unknown result is accepted as final.

    Evidence can arrive after the window has closed. For example, a recovery is confirmed only by further
    blocks. On a chain with slow blocks that takes longer, so the wait grows with the stall time.
    """
    stall_s = float(index.learnt.get("hold_s") or HOLD_S)  # as measured by the run, or else the default
    return max(LATE_EVIDENCE_S, EXTRA_HOLDS * stall_s)


def evidence_gaps(index: JournalIndex) -> dict[str, str]:
    """Describe each lost host, failed command, and unverified start or heal so far, keyed by name."""
    gaps = {f"host {outage.host}": outage.text(index.start) for outage in index.outages}
    gaps |= {text: text for text in index.command_failures}
    for proof in prove(index).values():
        fault, occurrence = proof.verdict(index.start), proof.occurrence
        has_ended = occurrence.end is not None and occurrence.end <= index.last_t and not fault.permanent
        has_begun = occurrence.start <= index.last_t
        lacks_heal = has_ended and not fault.healed
        if has_begun and (not proof.is_proved or lacks_heal):
            gaps[occurrence.name] = unproved_reason(fault)
    return gaps
