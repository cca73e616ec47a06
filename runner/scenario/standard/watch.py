"""The check ``stays healthy``, of a scenario with ``watch``.

The last recovery is watched for its whole deadline, and 8 s longer. From then until the end of the run, the
conditions of the full recovery must go on holding. So must the scenario's ``pace``.

Over hours, a healthy network pauses now and then, for example for an election. So a failure is a violation if
it outlasts the failover limit. Shorter ones are a violation if at least three outlast the resolution, and
together take 2% of the time. A failure that is in progress at the end prolongs the run until it is decided.

Time in which the host stalled does not count towards a violation, however mild the stall. While another trial
of the gate overloads the host, and for 8 s afterwards, none of these conditions is checked. Crashes,
conflicts and the other checks of the whole run apply without any such allowance.

The damage that a waiver of a recovery check allows in a step may last. So the step's targets stay exempt in
the later steps and in this check, unless the step is an upgrade, or no node would be left to check. Otherwise
a waiver for the last step ends when this check begins, unless its fault is permanent.
"""

from __future__ import annotations

from collections.abc import Iterator

from faults.fields import Duration
from runner.scenario.model import Expectation, Named, Scenario
from runner.scenario.standard.deadline import deadline_of

WATCH = "stays healthy"
AFTER_DEADLINE_S = 8.0
"""How long the last recovery is watched beyond its deadline, so that a relapse just before that shows."""


def is_watch(expectation: Expectation) -> bool:
    """Return whether an expectation is this check."""
    return expectation.standard and expectation.name == WATCH


def default_watch(scenario: Scenario) -> Duration | None:
    """Return a ``watch`` if the only fault is a Byzantine group, whose harm no recovery would show."""
    has_adversary = any(group.byzantine for group in scenario.network.groups)
    if scenario.timeline or not (has_adversary and scenario.has_standard_recovery):
        return None
    return scenario.duration or Duration(deadline_of(scenario).seconds)


def watch_opens(scenario: Scenario, faults_end: float) -> float:
    """Return when the check begins, on the clock on which the last fault ended."""
    return faults_end + deadline_of(scenario).seconds + AFTER_DEADLINE_S


def pace_conditions(scenario: Scenario) -> Iterator[Named]:
    """Yield the rates of progress to which the chain must return after the last fault."""
    for that in (one.that for one in scenario.explicit if (one.phase, one.of) == ("after", "faults")):
        if isinstance(that, Named) and that.predicate.name == "progress" and vars(that.predicate)["rate"]:
            yield that
