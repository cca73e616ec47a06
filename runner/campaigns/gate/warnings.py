"""Warnings about a valid gate file whose author may expect something else. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping

from runner.campaigns.gate.tally import short_list
from runner.campaigns.model import Gate, Series
from runner.campaigns.statistics import MIN_TRIALS
from runner.scenario.checks.waivers import waivers_of
from runner.scenario.model import Scenario

BRIEF = "recovery windows are NOT watched to their end, so a relapse can be missed"


def without_faults(series: Iterable[Series]) -> list[str]:
    """Return a warning if any of the series injects nothing."""
    names = [s.name for s in series if not s.has_faults]
    return [f"no fault is injected in {short_list(names)}"] if names else []


def partly_checked(predicate: str, series: Iterable[Series]) -> list[str]:
    """Return a warning if a ``never`` predicate does not cover whole trials."""
    names = [s.name for s in series if predicate in s.partial]
    return [f"'{predicate}' is checked only in part of each trial of {short_list(names)}"] if names else []


def scope_warnings(gate: Gate) -> Iterator[str]:
    """Yield what a gate leaves out, never tries, or cannot test."""
    yield from (f"left out {name}: {reason}" for name, reason in gate.left_out.items())
    yield from gate.caveats
    yield from (gap.text for gap in gate.gaps)


def warnings(gate: Gate, scenarios: Mapping[str, Scenario], *, has_network: bool) -> Iterator[str]:
    """Yield a gate file's warnings.

    ``scenarios`` is keyed by series. ``has_network`` is whether the file has a ``network`` key.
    """
    yield from scope_warnings(gate)
    yield from _unused_waivers(scenarios.values() if gate.candidate else ())
    if has_network and not any(series.network for series in gate.series):
        yield "'network' is not used: each scenario names its own (--network FILE replaces them all)"
    # ``shares`` names the existing network that the trials of a series share, if any.
    if gate.reset and not any(series.shares for series in gate.series):
        yield "'reset' is not used: each trial starts a network of its own"
    for name in gate.rules.never:
        if unchecked_series := [series.name for series in gate.series if name in series.ignores]:
            yield f"'never' predicate '{name}' is not checked by {', '.join(unchecked_series)}"
        yield from partly_checked(name, gate.series)
    yield from without_faults(gate.series)
    if byzantine := [name for name, scenario in scenarios.items() if _has_byzantine_nodes(scenario)]:
        yield f"Byzantine nodes are not checked in {short_list(byzantine)}"
    if gate.brief:
        yield from _brief_warnings(gate)
    # The remaining warnings concern ``slower``, the rule that compares recovery times with a baseline.
    if gate.rules.slower is None:
        return
    with_recovery = [
        series
        for series in gate.series
        if any(one.within and one.phase in ("after", "during") for one in scenarios[series.name].expect)
    ]
    outcome = "with a baseline, the gate cannot launch"
    if not with_recovery:
        yield f"'slower' has no recovery time to compare: {outcome}. Add an 'after' expectation"
    if with_few_trials := [series.name for series in with_recovery if series.times < MIN_TRIALS]:
        yield (
            f"'slower' has too few trials of {short_list(with_few_trials)}: "
            f"{outcome}. Set 'times' to {MIN_TRIALS} or more"
        )


def _has_byzantine_nodes(scenario: Scenario) -> bool:
    groups, steps = scenario.network.groups, scenario.timeline
    return any(group.byzantine for group in groups) or any(step.kind == "byzantine" for step in steps)


def _unused_waivers(scenarios: Collection[Scenario]) -> Iterator[str]:
    applied = {(one.check, one.reason) for scenario in scenarios for one in waivers_of(scenario)}
    declared = {(one.check, one.reason) for scenario in scenarios for one in scenario.network.waive}
    for check, reason in sorted(declared - applied):
        yield (
            f"the waiver of '{check}' ({reason}) covers no step of this gate: "
            "'steps' takes kinds of fault, such as power_loss, and no scenarios"
        )


def _brief_warnings(gate: Gate) -> Iterator[str]:
    """Yield the warnings about ``brief``, the option that ends a trial once its ``after`` expectations hold.

    A series that checks a predicate of the ``never`` rule runs at full length despite that option.
    """
    # ``ignores`` lists the ``never`` predicates that a series does not check.
    full_length = [series.name for series in gate.series if set(gate.rules.never) - set(series.ignores)]
    has_brief_series = len(full_length) < len(gate.series)
    if has_brief_series:
        yield f"with 'brief', {BRIEF}"
    if full_length:
        yield f"'brief' is not used for {short_list(full_length)}: the 'never' rule needs full-length trials"
