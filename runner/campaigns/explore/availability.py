"""The availability that a search requires of a healthy quorum during faults. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from math import ceil
from typing import Any, NamedTuple

from faults.fields import has_selector
from runner.judge.expressions import conjuncts
from runner.predicates.available import Available
from runner.predicates.predicate import Predicate
from runner.predicates.progress import Progress
from runner.scenario.model import Expectation, Named, Scenario
from runner.scenario.windows import within_and_hold

LONGEST_ELECTION_S = 30.0
"""The default limit for service, unless the scenario's recovery deadline is shorter."""
MARGIN_S = 10
"""How long an outage lasts beyond the limit."""


class Availability(NamedTuple):
    """The fields of ``available``. ``is_stated`` means that the scenario expects it at all times."""

    within_s: float
    fact: str | None = None
    is_stated: bool = False

    def expectations(self) -> list[dict[str, Any]]:
        """Return the expectation that the search adds to the scenario's own, if any."""
        return [] if self.is_stated else [{"always": self.condition(), "name": "availability"}]

    def condition(self) -> dict[str, Any]:
        """Return the predicate in scenario syntax."""
        return {"available": {"within": f"{self.within_s:g}s", **({"fact": self.fact} if self.fact else {})}}

    def outage_durations(self) -> list[str]:
        """Return two outage durations: just beyond ``within_s``, and twice that, to fit other faults."""
        return [f"{multiple * ceil(self.within_s + MARGIN_S)}s" for multiple in (1, 2)]


def availability_of(scenario: Scenario) -> Availability | None:
    """Return how soon the nodes that have a quorum must make progress during faults; None if not known.

    Use the scenario's own ``available`` predicate if it has one. Otherwise derive the limit from the
    deadlines of its ``after`` expectations.
    """
    units = scenario.network.units
    predicates = _predicates(scenario)
    # An 'always' expectation takes precedence.
    always_first = sorted(predicates, key=lambda pair: pair[0].phase != "always")
    for expectation, predicate in always_first:
        if isinstance(predicate, Available):
            return Availability(
                predicate.within.seconds(units), predicate.fact, is_stated=expectation.phase == "always"
            )
    return _derived_availability(scenario, predicates)


def chosen_limit(scenario: Scenario) -> str:
    """Describe the availability limit if Seatrial chose it, with the way to change it; otherwise ""."""
    availability = availability_of(scenario)
    if not availability or any(isinstance(predicate, Available) for _, predicate in _predicates(scenario)):
        return ""
    return (
        f"the limit of {availability.within_s:g} s during faults was chosen by Seatrial, so this need not "
        "be a bug; to set your own, expect {always: {available: DURATION}}"
    )


def _predicates(scenario: Scenario) -> list[tuple[Expectation, Predicate]]:
    return [
        (expectation, part.predicate)
        for expectation in scenario.expect
        for part in conjuncts(expectation.that)
        if isinstance(part, Named)
    ]


def _derived_availability(
    scenario: Scenario, predicates: Sequence[tuple[Expectation, Predicate]]
) -> Availability | None:
    """Derive how soon a healthy quorum must make progress, for a scenario that does not specify it.

    The limit comes from the deadlines of the ``after`` expectations. If some of them require ``progress``, it
    is their shortest deadline. Otherwise the workload must be served within the longest deadline, but at most
    ``LONGEST_ELECTION_S``. ``predicates`` has the required predicates, each with its expectation.

    Return None if no limit can be derived. The network must declare its ``quorum``, because only such a
    network promises to work without the other nodes.
    """

    def deadline_s(expectation: Expectation) -> float:
        within_s, _hold_s = within_and_hold(expectation, scenario.network.units)
        return within_s

    deadlines = [deadline_s(expectation) for expectation in scenario.expect if expectation.phase == "after"]
    if not deadlines or "quorum" not in scenario.resolved["network"]:
        return None
    # A workload that is restricted to some nodes may not reach the healthy quorum.
    if any(has_selector(load.to) for load in scenario.workload):
        return None
    progress_deadlines = [
        (deadline_s(expectation), predicate.fact)
        for expectation, predicate in predicates
        if expectation.phase == "after" and isinstance(predicate, Progress)
    ]
    if progress_deadlines:
        # ``LONGEST_ELECTION_S`` does not cap this deadline: a fact such as 'finalized' may rise rarely.
        shortest_deadline_s, fact = min(progress_deadlines)
        return Availability(shortest_deadline_s, fact)
    # Without a ``progress`` expectation, only a workload can show availability.
    return Availability(min(LONGEST_ELECTION_S, max(deadlines))) if scenario.workload else None
