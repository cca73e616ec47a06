"""Evaluation of one trial against a gate's ``never`` rule: predicates that no trial may violate."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import lru_cache

from runner.input_files import read_bytes
from runner.judge.judge import judge
from runner.judge.signals.expressions import is_irreversible
from runner.records.checks import CHECKS
from runner.records.journal import JournalError, Reader
from runner.records.run_directory import RunDirectory
from runner.records.verdict import Verdict
from runner.scenario.document import yaml_parser
from runner.scenario.loader import load
from runner.scenario.model import All, Expectation, Named, Not, Scenario, That

_FORBID_EVENTS = {"log", *(name for name, row in CHECKS.items() if row.forbids_event)}
"""Predicates that forbid an event. Others, such as ``agree``, may rightly fail outside their windows."""


def checked_predicates(scenario: Scenario) -> set[str]:
    """Return the names of the predicates in a scenario's expectations."""
    return {part.predicate.name for expectation in scenario.expect for part in parts_of(expectation.that)}


def parts_of(that: That) -> list[Named]:
    """Return the named predicates in a condition."""
    if isinstance(that, All):
        return [named for part in that.parts for named in parts_of(part)]
    if isinstance(that, Not):
        return parts_of(that.inner)
    return [that] if isinstance(that, Named) else []


def windowed_predicates(scenario: Scenario) -> set[str]:
    """Return the scenario's predicates that a gate's ``never`` rule can check for only part of a trial.

    Two kinds of predicate cover the whole trial, and are left out: those in an ``always`` expectation, and
    invariants such as ``no_crash``, which the rule judges again over the whole trial.
    """
    not_always_checked = checked_predicates(scenario) - _always_checked(scenario)
    invariants = {name for name, _ in _as_invariants(scenario)}
    return not_always_checked - invariants


def _always_checked(scenario: Scenario) -> set[str]:
    """Return the names of the predicates in ``always`` expectations."""
    return {
        part.predicate.name
        for expectation in scenario.expect
        if expectation.phase == "always"
        for part in parts_of(expectation.that)
    }


def _as_invariants(scenario: Scenario) -> Iterator[tuple[str, Expectation]]:
    """Yield an ``always`` expectation for each invariant that the scenario checks only in a window.

    An invariant is a predicate that forbids an event. For example, if a scenario expects ``no_crash`` only
    after a fault, the gate must also notice a crash at any other time. Each expectation is paired with its
    predicate's name.
    """
    not_always_checked = _FORBID_EVENTS - _always_checked(scenario)
    for expectation in scenario.expect:
        for member in filter(is_irreversible, _members(expectation.that)):
            predicate_names = {part.predicate.name for part in parts_of(member)}
            for name in predicate_names & not_always_checked:
                yield name, Expectation(name, "always", member, missing=expectation.missing)


def examine(
    run: RunDirectory,
    verdict: Verdict,
    never: Sequence[str],
    *,
    complete: bool,
    scenario: Scenario | None = None,
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Check a trial against the gate's ``never`` predicates; return the violated and the unconfirmed ones.

    A predicate is unconfirmed if the trial neither violated it nor proved that it held. That is so if its
    result is unknown, if the run's files cannot be read, or if a trial that did not hold stopped before the
    end of its plan (``complete`` is false). ``scenario`` replaces the run's own.
    """
    if not never:
        return (), ()
    complete = complete or verdict.verdict == "held"
    try:
        scenario = scenario or stored_scenario(read_bytes(run.scenario))
        results = set(_results(scenario, run, verdict, never))
    except OSError, ValueError, JournalError:
        return (), tuple(never)
    violated = {name for name, result in results if result == "violated"}
    unchecked = {name for name, result in results if result != "held" or not complete} - violated
    return tuple(sorted(violated)), tuple(sorted(unchecked))


@lru_cache(maxsize=128)
def stored_scenario(text: bytes, *, allow_exec: bool = False) -> Scenario:
    """Load a run's ``scenario.yaml`` without reading any other file. Raises ValueError."""
    data = yaml_parser.read(text, "scenario.yaml").data
    if not isinstance(data, dict) or not isinstance(data.get("network"), dict):
        raise ValueError("scenario.yaml has no inline network definition")
    loaded = load(text, file="scenario.yaml", allow_exec=allow_exec)
    if loaded.scenario is None:
        raise ValueError(str(loaded.problems[0]))
    return loaded.scenario


def _results(
    scenario: Scenario, run: RunDirectory, verdict: Verdict, never: Sequence[str]
) -> Iterator[tuple[str, str]]:
    """Yield (predicate name, result) for each check of a ``never`` predicate in a trial.

    Where possible, the result comes from the stored verdict. In two cases, the trial's journal is judged
    again instead.

    First, an invariant such as ``no_crash`` that the scenario checks only in a window is judged over the
    whole trial. Second, if a list such as ``[connected, no_crash]`` did not hold, the verdict does not say
    which member failed, so each relevant member is judged alone.
    """
    whole_trial_invariants = [expectation for name, expectation in _as_invariants(scenario) if name in never]
    # Each expectation to judge again is named "PREDICATE NUMBER", so that its name is unique.
    to_judge_again = [
        replace(invariant, name=f"{invariant.name} {number}")
        for number, invariant in enumerate(whole_trial_invariants)
    ]
    expectation_names = {e.name for e in scenario.expect}
    # If the trial held, so did all its expectations, and only the invariants need judging.
    to_examine = () if verdict.verdict == "held" else scenario.expect
    for expectation in to_examine:
        if verdict.undisturbed and expectation.phase == "during":  # a control trial has no faults
            continue
        stored_results = _expectation_results(verdict, expectation.name, expectation_names)
        members = _members(expectation.that)
        stored_results_apply = len(members) == 1 or stored_results == {"held"}
        for member in members:
            never_names = {part.predicate.name for part in parts_of(member)} & set(never)
            for name in never_names:
                if stored_results_apply:
                    yield from ((name, result) for result in stored_results)
                else:
                    to_judge_again.append(
                        replace(expectation, name=f"{name} {len(to_judge_again)}", that=member)
                    )
    if to_judge_again:
        yield from _judge_separately(scenario, run, to_judge_again)


def _judge_separately(
    scenario: Scenario, run: RunDirectory, extras: Sequence[Expectation]
) -> Iterator[tuple[str, str]]:
    """Judge a trial's journal again with extra expectations, and yield (predicate name, result) for them.

    Each extra expectation is named "PREDICATE NUMBER".
    """
    expectation_names = {e.name for e in scenario.expect}
    verdict = judge(replace(scenario, expect=(*scenario.expect, *extras)), Reader(run.journal))
    for extra in extras:
        predicate_name = extra.name.split()[0]
        for result in _expectation_results(verdict, extra.name, expectation_names):
            yield predicate_name, result


def _expectation_results(verdict: Verdict, name: str, names: set[str]) -> set[str]:
    """Return the verdict's results for the expectation ``name``, or {"unknown"} if it has none.

    An expectation of a repeated step has one result per occurrence, under a name such as ``recovers
    (split.2)``. An author could also give such a name to another expectation. So ``names`` lists all
    expectations of the scenario, and those never count as occurrences.
    """
    results: set[str] = set()
    for expectation in verdict.expectations:
        is_occurrence = expectation.name.startswith(f"{name} (") and expectation.name not in names
        if expectation.name == name or is_occurrence:
            results.add(expectation.verdict)
    return results or {"unknown"}


def _members(expression: That) -> list[That]:
    """Return the conditions that must all hold for an expression to hold, with nested lists flattened.

    A negation stays whole: ``not: {log: …}`` is violated when the line appears.
    """
    return (
        [member for part in expression.parts for member in _members(part)]
        if isinstance(expression, All)
        else [expression]
    )
