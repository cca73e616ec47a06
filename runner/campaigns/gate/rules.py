"""The rules of a gate. Each returns its evidence, from which ``Rule.status`` alone derives a status. Pure."""

from __future__ import annotations

import hashlib
import math
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import combinations
from typing import Literal

from runner.campaigns.gate.tally import Tally, incomparable, short_list
from runner.campaigns.gate.warnings import BRIEF, partly_checked, without_faults
from runner.campaigns.model import Baseline, Gate, Result
from runner.campaigns.statistics import MIN_TRIALS, SIGNIFICANCE_LEVEL, Comparison
from runner.campaigns.trial_identity import Identity, conflicts, differences
from runner.records.time_format import digits
from runner.reports.formatting import count, format_sampled
from runner.scenario.files.command_files import SYSTEM

Status = Literal["passed", "failed", "not evaluated", "not applicable"]
INPUTS, ONLY, RECORDS, SLOWER = "inputs", "only", "records", "slower"
MAX_FILES = 6
TEST = "one-sided Mann–Whitney U test"
NO_BASELINE = "no baseline: recovery times were NOT compared, so 'slower' was not applied"


@dataclass
class Rule:
    """The evidence about one rule: against it, missing, and for it. ``notes`` decide nothing."""

    name: str
    failures: list[str] = field(default_factory=list)
    gaps: list[str] = field(default_factory=list)
    support: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    applies: bool = True
    caveats: list[str] = field(default_factory=list)
    """What was not tested. A launch repeats these directly below the decision."""
    gaps_last: bool = False
    """Whether no further trial can close the ``gaps``, so that they rule out a launch."""

    @property
    def status(self) -> Status:
        """The rule's status. Passing needs positive evidence and no gap."""
        if not self.applies:
            return "not applicable"
        if self.failures:
            return "failed"
        return "passed" if self.support and not self.gaps else "not evaluated"

    @property
    def evidence(self) -> list[str]:
        """The statements that explain the status."""
        decisive = self.failures or self.gaps or self.support
        return [*decisive, *self.notes, *self.caveats] or ["no conclusive trial"]


def held(gate: Gate, tallies: Sequence[Tally], results: Sequence[Result]) -> Rule:
    """Check that enough trials of each series held."""
    rule = Rule("held", caveats=without_faults(gate.series))
    # A trial ends as "decided" if the option ``brief`` stopped it once its verdict was known.
    brief_count = sum(result.held and result.ended == "decided" for result in results)
    if brief_count:
        rule.caveats.append(f"'brief' ended {count(brief_count, 'trial')} early: {BRIEF}")
    for tally in tallies:
        name = tally.series.name
        conclusive = tally.held + tally.violated
        allowed = gate.rules.allowed_failures(tally.wanted)
        suspect = [result for result in results if result.trial.series == name and _is_suspect(result)]
        if suspect and tally.passes is not False and tally.violated + len(suspect) > allowed:
            first, reason = suspect[0], "".join(suspect[0].reasons[:1])
            what = "a node crashed at start-up" if first.crashed_at_start else "the timeline was aborted"
            rule.gaps.append(f"{name}: {what} in {count(len(suspect), 'trial')}; {first.trial}: {reason}")
            rule.gaps_last = True
        elif tally.passes is None:  # the remaining trials can still decide either way
            rule.gaps.append(_describe_incomplete(tally))
        elif tally.passes:
            rule.support.append(
                f"{name}: {tally.held} of {count(conclusive, 'trial')} held, "
                f"{tally.wanted - allowed} required"
            )
        else:
            rule.failures.append(
                f"{name}: {tally.violated} of {count(conclusive, 'trial')} violated, {allowed} allowed"
            )
    return rule


def _is_suspect(result: Result) -> bool:
    """Return whether the nodes made a trial inconclusive, so that replacing it could hide a defect.

    A recovery that could not be judged is no more suspect before a further step than after the last one.
    """
    was_aborted = result.began and result.ended == "abort" and not (result.starved or result.is_unrecovered)
    return not result.counts and (result.crashed_at_start or was_aborted)


def only(scenarios: Sequence[str]) -> Rule:
    """Keep a part of a gate from launching."""
    text = f"--only ran {', '.join(scenarios)}; a launch needs the whole gate"
    return Rule(ONLY, gaps=[text])


def undisturbed(gate: Gate, tallies: Sequence[Tally]) -> Rule:
    """Check that every control trial, which has no faults, held."""
    rule = Rule("undisturbed")
    for tally in tallies:
        name = tally.series.name
        held_count, violated_count = tally.undisturbed
        if violated_count:
            rule.failures.append(
                f"{name}: {violated_count} of {count(held_count + violated_count, 'trial')} "
                "without any fault violated"
            )
        text = f"{name}: {held_count} of {count(gate.undisturbed, 'trial')} without faults held"
        if held_count < gate.undisturbed:
            rule.gaps.append(text)
        else:
            rule.support.append(text)
    return rule


def never(name: str, tallies: Sequence[Tally], results: Sequence[Result]) -> Rule:
    """Check that no trial violated the predicate ``name``, which the gate says must never be violated.

    A single violation fails the rule. To pass, every series must be complete, and every conclusive trial must
    have checked the predicate to its end. A series whose scenario does not check it only adds a caveat.
    """
    rule = Rule(f"never {name}", caveats=partly_checked(name, (tally.series for tally in tallies)))
    violating_trials = [str(result.trial) for result in results if name in result.broken]
    if violating_trials:
        rule.failures.append(f"'{name}' must never be violated, and was in {short_list(violating_trials)}")
    unchecked_series = [tally.series.name for tally in tallies if name in tally.series.ignores]
    conclusive = [result for result in results if result.counts]
    counted = [result for result in conclusive if result.trial.series not in unchecked_series]
    partly_checked_trials = [str(result.trial) for result in counted if name in result.unchecked]
    if partly_checked_trials:
        rule.gaps.append(
            f"{short_list(partly_checked_trials)} did not fully check '{name}': "
            "ended early or had observation gaps"
        )
    if name == "no_crash":  # the allowance for inconclusive trials must not excuse a possible crash
        rule.gaps += _possible_crashes(results, unchecked_series)
    rule.gaps += [_describe_incomplete(tally) for tally in tallies if not tally.is_complete]
    if counted:
        rule.support.append(f"no violation in {count(len(counted), 'trial')}")
    # A trial ends as "decided" if the option ``brief`` stopped it once its verdict was known.
    if brief_count := sum(result.ended == "decided" for result in counted):
        rule.notes.append(f"'brief' ended {count(brief_count, 'trial')} early")
    if unchecked_series:
        rule.caveats.append(f"'{name}' is not checked by {short_list(unchecked_series)}")
    return rule


def _possible_crashes(results: Sequence[Result], unchecked_series: Sequence[str]) -> list[str]:
    """Describe the inconclusive trials in which a node may have crashed, except in ``unchecked_series``."""
    return [
        f"a node exited unexpectedly in {result.trial}, or its journal is incomplete: "
        f"{'; '.join(result.reasons[:1])}"
        for result in results
        if result.may_have_crashed and not result.counts and result.trial.series not in unchecked_series
    ]


def inconclusive(gate: Gate, results: Sequence[Result]) -> Rule:
    """Check that no more trials were inconclusive than the gate allows.

    Too many are a gap rather than a failure, because they show no defect of the release.
    """
    inconclusive_results = [result for result in results if result.uses_allowance]
    allowed = gate.rules.allowed_inconclusive(gate.trials())
    text = f"{count(len(inconclusive_results), 'trial was', 'trials were')} inconclusive, {allowed} allowed"
    starved = [str(result.trial) for result in results if result.starved]
    notes = [f"not counted, because --jobs auto starved them: {short_list(starved)}"] if starved else []
    if len(inconclusive_results) <= allowed:
        return Rule("inconclusive", support=[text], notes=notes)
    first = inconclusive_results[0]
    first_reason = first.reasons[0] if first.reasons else ""
    return Rule("inconclusive", gaps=[f"{text}; {first.trial}: {first_reason}"], notes=notes, gaps_last=True)


def containers(results: Sequence[Result], interrupted: Sequence[Result]) -> Rule:
    """Report each failure of a deployment's auxiliary container, such as a set-up task, as a gap.

    This is a rule of its own, so that the gate's allowances for violated or inconclusive trials cannot excuse
    such a failure. ``interrupted`` are the trials that the gate itself stopped.
    """
    gaps: list[str] = []
    # ``may_retry`` means that the trial ended while the task could still have succeeded.
    for result in results:
        for failure in result.containers:
            was_only_cut_short = failure.may_retry and failure.cause == "unfinished"
            if not was_only_cut_short:
                gaps.append(f"{result.trial}: {failure.text}")
    for result in interrupted:
        for failure in result.containers:
            # Here even a failed attempt is ignored if it was the gate that prevented the next one.
            if not failure.may_retry:
                gaps.append(f"{result.trial}: {failure.text}")
    return Rule("containers", gaps=gaps, gaps_last=True)


def journals(results: Sequence[Result]) -> Rule:
    """Report the inconclusive trials whose journal cannot be read.

    Such a trial is a gap even if the gate allows some inconclusive trials. A result ``counts`` if it is
    conclusive.
    """
    text = "its journal is damaged or missing, and may have shown a violation"
    return Rule(
        "journals",
        gaps=[f"{result.trial}: {text}" for result in results if result.is_unreadable and not result.counts],
        gaps_last=True,
    )


def slower(limit: float, tallies: Sequence[Tally], baseline: Baseline | None) -> Rule:
    """Check every recovery time against the baseline; ``limit`` is the allowed increase as a fraction."""
    if baseline is None:
        return Rule(SLOWER, caveats=[NO_BASELINE], applies=False)
    rule = Rule(
        SLOWER, notes=[f"baseline {baseline.name}, limit +{limit:.0%}, {TEST} at p < {SIGNIFICANCE_LEVEL}"]
    )
    if baseline.regressed is not None:
        text = "as the gate recorded it; its folder has no copy of the baseline"
        if baseline.regressed:
            rule.failures.append(text)
        else:
            rule.support.append(text)
        return rule
    for tally in tallies:
        if reason := incomparable(baseline, tally.series.name, tally.identity):
            rule.gaps.append(f"{tally.series.name}: {reason}")
        elif not tally.is_complete:
            rule.gaps.append(_describe_incomplete(tally))
        else:
            _compare(tally, baseline, rule)
    if not (rule.failures or rule.gaps or rule.support):
        rule.gaps.append("no recovery time to compare with the baseline: add an 'after' expectation")
    if compared := [tally for tally in tallies if tally.comparisons]:
        rule.notes.append(_changed_inputs(compared, baseline))
    return rule


def release_notes(gate: Gate, tallies: Sequence[Tally], baseline: Baseline | None) -> list[str]:
    """Describe the gate's parameters, and what differs from the baseline unless ``slower`` does."""
    before = baseline.params if baseline else {}
    values = [
        f"{name}={value}" + (f" (baseline: {before[name]})" if before.get(name, value) != value else "")
        for name, value in gate.params.items()
    ]
    notes = [f"parameters: {', '.join(values)}"] if values else []
    if values and baseline and gate.rules.slower is None:
        notes.append(_changed_inputs(tallies, baseline))
    return notes


def _changed_inputs(tallies: Sequence[Tally], baseline: Baseline) -> str:
    """Describe how the inputs (``identity``) of these series differ from the baseline's."""
    changes: list[str] = []
    for tally in tallies:
        baseline_inputs = baseline.identities.get(tally.series.name, Identity())
        changes += differences(baseline_inputs, tally.identity)
    return f"changed since the baseline: {short_list(list(dict.fromkeys(changes))) or 'nothing'}"


def _compare(tally: Tally, baseline: Baseline, rule: Rule) -> None:
    """Compare each expectation's recovery times with the baseline's, and add the outcome to ``rule``."""
    earlier = baseline.recoveries[tally.series.name]
    for name in {**tally.recoveries, **earlier}:
        comparison, label = tally.comparisons.get(name), f"{tally.series.name}: {name}"
        if name not in earlier and name in tally.timed and tally.timed[name].is_failover:
            rule.caveats.append(f"{label}: not compared, because the baseline has no failover times")
        elif comparison is None or not comparison.has_enough_trials:
            sizes = f"{len(tally.recoveries.get(name, ()))} now, {len(earlier.get(name, ()))} in the baseline"
            rule.gaps.append(f"{label}: too few trials to compare ({sizes}; each side needs {MIN_TRIALS})")
        elif math.isinf(comparison.before_s):
            rule.gaps.append(f"{label}: the baseline has no median, because it usually missed the deadline")
        else:
            evidence = rule.failures if comparison.is_slower else rule.support
            evidence.append(f"{label}: {_describe_change(comparison, tally.exact_s or 0.1)}")


def _describe_change(comparison: Comparison, resolution_s: float) -> str:
    """Describe the median recovery time, its change from the baseline and the p-value."""
    current, change = "misses the deadline", ""
    if math.isfinite(comparison.now_s):
        current = f"recovers in {format_sampled(comparison.now_s, resolution_s)}"
        rise_s = comparison.now_s - comparison.before_s
        change = f"{'-' if rise_s < 0 else '+'}{digits(abs(rise_s), resolution_s)} s, "
    if math.isfinite(comparison.ratio):
        change += f"{comparison.ratio - 1:+.0%}, "
    return (
        f"{current}, baseline {format_sampled(comparison.before_s, resolution_s)} "
        f"({change}p = {comparison.chance:.2g}, "
        f"medians of {comparison.trials[0]} and {comparison.trials[1]} trials)"
    )


def inputs(tallies: Sequence[Tally], results: Sequence[Result]) -> Rule:
    """Check that the conclusive trials all tested the same thing, so that their results can be combined.

    All must have run the same release, and the trials of one series the same scenario. An ``identity`` is the
    record of these inputs: the scenario's settings, its files and the node programs.
    """
    rule = Rule(INPUTS)
    reference = {tally.series.name: tally.identity for tally in tallies}
    # Compare each conclusive trial with its series' reference inputs, then the series with each other.
    counted = [result for result in results if result.counts and result.trial.series in reference]
    for result in counted:
        rule.gaps.extend(_trial_input_gaps(result, reference[result.trial.series]))
    rule.gaps.extend(_series_input_gaps(tallies))
    if missing := _without_programs(counted):
        rule.gaps.append(f"the node programs of {short_list(missing)} could not be identified")
    interpreter_only = [name for name, identity in reference.items() if identity.is_interpreter_only()]
    if interpreter_only:
        # The hash of an interpreter, such as python3, does not identify the code that it runs. So the rule
        # cannot pass: it reports the gaps that it found, or else is "not applicable".
        rule.applies = bool(rule.gaps)
        rule.caveats.append(
            f"only an interpreter was identified in {short_list(interpreter_only)}: "
            f"changes to installed node code are NOT "
            "detected; name its script or folder in the node command"
        )
    elif counted:
        programs = sorted({name for identity in reference.values() for name in identity.program_names()})
        release = ", ".join(programs) or "programs not recorded"
        rule.support.append(f"unchanged in {count(len(counted), 'trial')}: {release}")
    if counted:
        rule.notes += _hashed_files(reference.values())
    if unhashed := sorted({path for result in counted for path in result.identity.unhashed}):
        rule.notes.append(
            f"NOT checked for changes, because top-level folders are not hashed: {short_list(unhashed)}; "
            "keep inputs in a subfolder"
        )
    return rule


def _hashed_files(identities: Collection[Identity]) -> list[str]:
    """Describe the input files other than node programs, so that gates on different files read differently.

    The nodes' own files come first, and of those the programs, and then the nearest to the scenario. The rest
    share one hash.
    """
    programs = {program.sha256 for identity in identities for program in identity.programs}
    files = sorted({
        (not file.release, file.kind != "program" or file.path.startswith(SYSTEM),
         name.count("/"), name, file.digest)
        for identity in identities
        for name, file in (identity.files or {}).items()
        if not file.is_output and file.digest not in programs
    })  # fmt: skip
    # A name is relative to its scenario, which for the standard gate is in Seatrial's installation.
    texts = [f"{name.rpartition('../')[2]} {digest[:7]}" for *_, name, digest in files[:MAX_FILES]]
    if rest := files[MAX_FILES:]:
        texts.append(f"{len(rest)} more {_short_hash(rest)}")
    if settings := [sorted(identity.settings.items()) for identity in identities if identity.settings]:
        texts.append(f"scenarios {_short_hash(settings)}")
    return [f"files: {', '.join(texts)}"] if texts else []


def _short_hash(items: Sequence[object]) -> str:
    return hashlib.sha256(ascii(items).encode()).hexdigest()[:7]


def _without_programs(results: Sequence[Result]) -> list[str]:
    """Name the held trials whose recorded inputs (``identity``) have no node program.

    Runs that recorded no inputs at all (``files`` is None) are left out.
    """
    unidentified = [result for result in results if result.held and not result.identity.programs]
    return [str(result.trial) for result in unidentified if result.identity.files is not None]


def _trial_input_gaps(result: Result, expected: Identity) -> Iterator[str]:
    """Describe how a trial's inputs differ from ``expected``, and those that changed while it ran."""
    actual = result.identity
    if result.failed_start and set(actual.programs) <= set(expected.programs):
        # Some nodes never ran, so their programs are missing from the record. That is not a difference.
        actual = replace(actual, programs=())
    if changes := differences(expected, actual):
        yield f"{result.trial} ran with other inputs than the scenario's other trials: {short_list(changes)}"
    replaced_files = [name for name, file in (result.identity.files or {}).items() if file.replaced]
    if replaced_files:
        yield f"{short_list(replaced_files)} changed while {result.trial} ran"
    elif replaced := result.identity.running.replaced:
        yield f"{short_list(replaced)} changed while {result.trial} ran"


def _series_input_gaps(tallies: Sequence[Tally]) -> Iterator[str]:
    """Describe each pair of series whose inputs conflict."""
    # ``shares`` identifies the existing network that a series runs on, and is empty for a new network.
    # The series of a sweep mostly have equal files and programs, so compare only distinct ones.
    distinct_tallies = {(tally.series.shares, tally.identity.contents()): tally for tally in tallies}
    for first, second in combinations(distinct_tallies.values(), 2):
        # Series on different existing networks, or on an existing and a new one, are not compared.
        if first.series.shares != second.series.shares:
            continue
        if changes := conflicts(first.identity, second.identity):
            names = f"{first.series.name} and {second.series.name}"
            yield f"{names} ran with different inputs: {short_list(changes)}"


def records(gate: Gate, results: Sequence[Result], problems: Sequence[str]) -> Rule:
    """Check that every started trial is accounted for."""
    names = {series.name for series in gate.series}
    uncounted_violations = [
        result.run for result in results if result.trial.series not in names and result.outcome == "violated"
    ]
    gaps = [
        *problems,
        *(f"run {run} was violated, but is not counted for any scenario" for run in uncounted_violations),
    ]
    return Rule(RECORDS, gaps=gaps, support=["every started trial is accounted for"])


def _describe_incomplete(tally: Tally) -> str:
    trials = "1 trial is" if tally.wanted == 1 else f"{tally.wanted} trials are"
    return f"{tally.series.name}: only {tally.held + tally.violated} of {trials} conclusive"
