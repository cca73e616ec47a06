"""The rule ``differences``: a gate refuses each difference from the previous version that no waiver accepts.

Pure. The trials that a suspicion needs follow from the results, so every reader of a gate's folder agrees.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from runner.campaigns.gate.comparison import acceptance
from runner.campaigns.gate.comparison.acceptance import UnusedWaiver
from runner.campaigns.gate.comparison.confirmation import Progress, confirmations
from runner.campaigns.gate.comparison.pooling import pool
from runner.campaigns.gate.comparison.rollback import pool_rollbacks, rollback_trials
from runner.campaigns.gate.rules import Rule
from runner.campaigns.gate.tally import short_list
from runner.campaigns.model import Gate, Result, Series
from runner.records.comparison import MEASURES, Comparison
from runner.records.difference_waivers import DifferenceWaiver
from runner.reports.digest import comparisons as wording
from runner.reports.formatting import count

_STANDARD_SCENARIOS = ("compare-periods", "compare-halves")


@dataclass(frozen=True)
class Differences:
    """How the candidate differs from the previous version, as far as a gate's trials show."""

    previous: str = ""
    candidate: str = ""
    comparisons: tuple[tuple[Comparison, DifferenceWaiver | None], ...] = ()
    """Each comparison, with the waiver that accepts it, or that would."""
    unused: tuple[UnusedWaiver, ...] = ()
    wanted: Mapping[str, int] = field(default_factory=dict)
    """The number of conclusive trials that each series which compares must have."""
    confirming: tuple[str, ...] = ()
    """The series of which a suspicion needs one more trial now."""
    missing: tuple[str, ...] = ()
    """Descriptions of the comparisons that planned trials still owe."""
    problem: str = ""
    """Why nothing was compared."""

    def to_json(self) -> dict[str, Any]:
        """Return the keys of ``gate.json``, apart from ``to_accept``."""
        return {
            "compared": {"previous": self.previous, "candidate": self.candidate, "problem": self.problem},
            "comparisons": [
                {
                    key: list(value) if isinstance(value, tuple) else value
                    for key, value in asdict(one).items()
                }
                | {"waiver": waiver and waiver.to_json()}
                for one, waiver in self.comparisons
            ],
            "unused_waivers": [{**vars(one), "waiver": one.waiver.to_json()} for one in self.unused],
        }


def differences_of(gate: Gate, results: Sequence[Result], left_out: Mapping[str, str]) -> Differences:
    """Pool the conclusive trials, apply the waivers, and choose the trials that the suspicions need."""
    comparing = [one for one in gate.series if one.compares and one.name not in left_out]
    progress = [Progress.of(gate, one, results) for one in comparing]
    trials = [(one.run, one.comparison) for own in progress for one in own.trials if one.comparison]
    rollbacks = rollback_trials(results)
    named = [trial for _, trial in (*trials, *rollbacks)]
    previous = list(dict.fromkeys(trial.previous for trial in named))
    found = [*pool(trials), *_without_periods(comparing, left_out)] if trials else []
    problem = _why_nothing_was_compared(gate, comparing, found, left_out)
    found += pool_rollbacks(rollbacks)
    pooled = [(one, acceptance.accepting(one, gate.accept, previous)) for one in found]
    suspicions = [one for one, waivers in pooled if one.status == "suspected" and not waivers]
    further = confirmations(progress, suspicions)

    def with_waiver(
        one: Comparison, waivers: Sequence[DifferenceWaiver]
    ) -> tuple[Comparison, DifferenceWaiver | None]:
        if waivers:
            return replace(one, status="accepted", repeat=None), acceptance.merged(waivers)
        one = replace(one, repeat=None) if one.repeat in further.impossible else one
        is_final = one.status == "different" or (one.status == "suspected" and not one.repeat)
        return one, acceptance.proposal(one, previous[0]) if is_final else None

    missing = [_describe_missing(one) for one in progress if one.done < one.series.times]
    used = {waiver for _, waivers in pooled for waiver in waivers}
    return Differences(
        previous="".join(previous[:1]),
        candidate=named[0].candidate if named else "",
        comparisons=tuple(with_waiver(*pair) for pair in pooled),
        unused=tuple(
            acceptance.why_unused(waiver, found, previous, is_complete=not missing)
            for waiver in gate.accept
            if waiver not in used
        ),
        wanted={one.series.name: _wanted(one, further.series) for one in progress},
        confirming=further.series,
        missing=tuple(missing),
        problem=problem,
    )


def _without_periods(comparing: Sequence[Series], left_out: Mapping[str, str]) -> list[Comparison]:
    """Return the measures of a whole network, if the gate compares only its halves."""
    if any(one.compares == "periods" for one in comparing):
        return []
    name = _STANDARD_SCENARIOS[0]
    reason = f"{name} is left out" if name in left_out else f"this gate has no scenario like {name}"
    whole = {key: one for key, one in MEASURES.items() if one.kind in ("pace", "peers")}
    return [Comparison(one.kind, key, "", "not compared", one.title, reason) for key, one in whole.items()]


def _wanted(progress: Progress, confirming: Sequence[str]) -> int:
    further = (
        progress.series.times - progress.done if progress.is_due else int(progress.series.name in confirming)
    )
    return max(progress.series.times, len(progress.trials) + further)


def _describe_missing(progress: Progress) -> str:
    blank = len(progress.trials) - progress.done
    reason = f", because {count(blank, 'trial')} missed an undisturbed period" if blank else ""
    return f"{progress.series.name} has not compared the versions{reason}"


def _why_nothing_was_compared(
    gate: Gate, comparing: Sequence[Series], found: Sequence[Comparison], left_out: Mapping[str, str]
) -> str:
    if found:
        is_void = {one.status for one in found} == {"not compared"}
        return short_list(list(dict.fromkeys(one.text for one in found))) if is_void else ""
    if not (gate.candidate and gate.candidate.versions):
        return "the network declares no 'versions'"
    if gate.only and not comparing:
        return "--only selects no scenario that compares them"
    if any(one.times for one in comparing):
        return "no trial has recorded a comparison"
    names = dict.fromkeys((*_STANDARD_SCENARIOS, *(one.name for one in gate.series if one.compares)))
    by_reason: dict[str, list[str]] = {}
    for name in (name for name in names if name in left_out):
        by_reason.setdefault(left_out[name], []).append(name)
    reasons = [f"{', '.join(own)} ({reason})" for reason, own in by_reason.items()]
    return f"left out {'; '.join(reasons)}" if reasons else "no scenario of this gate compares the versions"


def rule(differences: Differences) -> Rule:
    """Return the rule. It does not apply to a gate that has nothing to compare."""
    data = differences.to_json()

    def statements(status: str) -> list[str]:
        return [wording.statement(one) for one in data["comparisons"] if one["status"] == status]

    failures, gaps = statements("different"), [*statements("suspected"), *differences.missing]
    return Rule(
        wording.RULE,
        failures,
        gaps,
        support=[] if differences.problem else [f"{wording.subject(data)}: no difference refuses"],
        applies=bool(failures or gaps or not differences.problem),
        caveats=[item.text for item in wording.other_items(data)],
    )
