"""Derive a gate's decision from its rules and results. Pure.

A failed rule gives *do not launch*. *Launch* needs every applicable rule to pass; the rest is *cannot tell*.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

from runner.campaigns.gate import coverage, damage, extra_trials, rules
from runner.campaigns.gate.candidate import rules as candidate_rules
from runner.campaigns.gate.candidate import sameness
from runner.campaigns.gate.comparison import differences as difference_rule
from runner.campaigns.gate.comparison.differences import Differences, differences_of
from runner.campaigns.gate.rules import Rule
from runner.campaigns.gate.tally import Tally, tally
from runner.campaigns.gate.waiver_state import WaiverState
from runner.campaigns.model import Baseline, Gate, Result
from runner.campaigns.trials.rollbacks import has_failed_rollback
from runner.records.gate_gaps import Gap
from runner.reports.digest.comparisons import RULE as DIFFERENCES
from runner.reports.formatting import count

GateOutcome = Literal["launch", "do not launch", "cannot tell"]


@dataclass(frozen=True)
class Decision:
    """The decision and its reasons. ``is_settled``: no further trial is needed.

    A difference from the previous version refuses a release, but settles nothing: once it is accepted, the
    other trials decide.
    """

    answer: GateOutcome
    reasons: tuple[str, ...]
    tallies: tuple[Tally, ...]
    is_settled: bool
    rules: tuple[Rule, ...] = ()
    interrupted: tuple[Result, ...] = ()
    """Trials that were stopped with the gate. They are listed, and do not count."""
    left_out: Mapping[str, str] = field(default_factory=dict, kw_only=True)
    """The optional scenarios that the network or a host cannot support, each with the reason."""
    on_previous: tuple[Result, ...] = field(default=(), kw_only=True)
    gaps: tuple[Gap, ...] = field(default=(), kw_only=True)
    """What a candidate's gate cannot test."""
    differences: Differences | None = field(default=None, kw_only=True)
    """None in a gate without a candidate."""
    waivers: WaiverState = field(default=WaiverState(), kw_only=True)
    search: Mapping[str, Any] | None = field(default=None, kw_only=True)
    """What the search of ``--budget`` tried, if it ran."""

    @property
    def is_refused_by_trials(self) -> bool:
        """Whether a rule has failed that no waiver of a difference can satisfy."""
        return _is_refused_by_trials(self.rules)

    @property
    def invalid(self) -> str:
        """Why the trials cannot be pooled (mixed inputs, damaged records), or an empty string."""
        return next((r.gaps[0] for r in self.rules if r.name in (rules.INPUTS, rules.RECORDS) and r.gaps), "")


def decide(
    gate: Gate,
    results: Sequence[Result],
    baseline: Baseline | None = None,
    *,
    problems: Sequence[str] = (),
    interrupted: Sequence[Result] = (),
) -> Decision:
    """Evaluate every rule, and return the gate's decision.

    ``baseline`` has the earlier recovery times for the ``slower`` rule. ``problems`` describe started trials
    that are not accounted for. The ``interrupted`` trials count only for the ``never`` rules, and for
    damage, outages, failed containers and unreadable journals. The trials of ``--budget`` count only against
    a launch; see ``extra_trials``.
    """
    extra, all_interrupted = [result for result in results if result.trial.is_extra], tuple(interrupted)
    cut_off = [result for result in interrupted if result.trial.is_extra]
    results, interrupted = extra_trials.own_trials(results), extra_trials.own_trials(interrupted)
    refused = _refused_by_hosts(gate, results, interrupted)
    results = [result for result in results if result.trial.series not in refused]
    by_series = defaultdict[str, list[Result]](list)
    for result in (*results, *extra):
        by_series[result.trial.series].append(result)
    left_out = {**gate.left_out, **refused}
    differences = differences_of(gate, results, left_out) if gate.candidate else None
    wanted = {one.name: one.times for one in gate.series} | dict(differences.wanted if differences else {})
    tallies = tuple(
        tally(gate, one, by_series[one.name], baseline, wanted[one.name])
        for one in gate.series
        if one.name not in refused and (wanted[one.name] or by_series[one.name])
    )
    # The gate's allowance of inconclusive trials does not excuse a failed container or an unreadable journal.
    # These two rules are listed only if they found one.
    inexcusable = (
        rules.containers(results, interrupted),
        rules.journals([*results, *all_interrupted, *extra]),
    )
    checked_rules = [rule for rule in inexcusable if rule.gaps]
    built_in = gate.rules.built_in
    if built_in.damage:
        examined = [*results, *interrupted, *extra, *(result for result in cut_off if result.damage)]
        checked_rules.append(damage.no_damage(examined, built_in.damage))
    if built_in.liveness and (liveness := damage.liveness([*results, *interrupted])).gaps:
        checked_rules.append(liveness)
    if gate.candidate:
        checked_rules += candidate_rules.unmet(gate, results, [*all_interrupted, *extra])
        checked_rules += sameness.rules(results, allows_same=gate.candidate.allows_same)
    if differences:
        checked_rules.append(difference_rule.rule(differences))
    checked_rules.append(rules.inconclusive(gate, results))
    for name in gate.rules.never:
        violations = [result for result in (*extra, *cut_off) if name in result.broken]
        checked_rules.append(rules.never(name, tallies, [*results, *interrupted, *violations]))
    for defect in gate.rules.covers:
        checked_rules.append(coverage.covers(defect, tallies, results))
    if gate.undisturbed:
        checked_rules.append(rules.undisturbed(gate, tallies))
    checked_rules.append(rules.held(gate, tallies, results))
    if extra:
        checked_rules.append(extra_trials.rule(gate, tallies, extra))
    if gate.rules.slower is not None:
        planned = [one for one in tallies if one.series.times]  # the baseline may not have needed the others
        checked_rules.append(rules.slower(gate.rules.slower, planned, baseline))
    checked_rules.append(inputs := rules.inputs(tallies, results))
    inputs.gaps += extra_trials.input_gaps(tallies, extra)
    inputs.notes += rules.release_notes(gate, tallies, baseline)
    checked_rules.append(rules.records(gate, results, problems))
    if gate.only:
        checked_rules.append(rules.only(gate.only))
    answer, reasons = _conclude(gate, tallies, checked_rules, [*results, *extra])
    is_final = answer == "launch" or _is_refused_by_trials(checked_rules)
    return Decision(
        answer,
        tuple(dict.fromkeys(reasons)),
        tallies,
        is_settled=is_final or candidate_rules.cannot_launch(gate, results, checked_rules),
        rules=tuple(checked_rules),
        interrupted=all_interrupted,
        left_out=left_out,
        gaps=tuple(candidate_rules.gaps_of(gate, results)),
        differences=differences,
    )


def _is_refused_by_trials(checked_rules: Sequence[Rule]) -> bool:
    return any(rule.status == "failed" and rule.name != DIFFERENCES for rule in checked_rules)


def _refused_by_hosts(gate: Gate, results: Sequence[Result], interrupted: Sequence[Result]) -> dict[str, str]:
    """Return the optional series that a host lacks a capability for, unless one of their trials has run."""
    optional = {series.name for series in gate.series if series.optional}
    optional -= {result.trial.series for result in results if not result.unsupported}
    optional -= {result.trial.series for result in interrupted if result.began}
    return {result.trial.series: result.unsupported for result in results if result.trial.series in optional}


def _conclude(
    gate: Gate, tallies: Sequence[Tally], checked_rules: Sequence[Rule], results: Sequence[Result]
) -> tuple[GateOutcome, list[str]]:
    """Return the decision and its reasons. A failed rule outranks one that was not evaluated."""
    statuses = {rule.status for rule in checked_rules}
    if "failed" in statuses:
        return "do not launch", [text for rule in checked_rules for text in rule.failures]
    if "not evaluated" in statuses:
        gaps = [text for rule in checked_rules for text in rule.gaps]
        return "cannot tell", gaps or ["no conclusive trial"]
    extra = [result for result in results if result.trial.is_extra]
    held = sum(tally.held for tally in tallies) + sum(result.held for result in extra)
    held -= sum(result.held and has_failed_rollback(result) for result in results)
    conclusive = sum(tally.held + tally.violated for tally in tallies) + sum(one.counts for one in extra)
    never_clause = f"; never violated: {', '.join(gate.rules.never)}" if gate.rules.never else ""
    caveats = [text for rule in checked_rules for text in rule.caveats]
    return "launch", [f"{held} of {count(conclusive, 'trial')} held{never_clause}", *gate.caveats, *caveats]
