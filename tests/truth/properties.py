"""One simulated run from its seed, and the properties that the judge's results must have.

- Held implies true or borderline. Violated implies false or borderline.
- A fully observed expectation that is true or false is never inconclusive. Random block times are exempt, and
  so is liveness under a host stall.
- A list of conditions never gets a better result than its worst member.
- Removing observations never turns a result into held, except for gaps that the sampling resolution or
  ``missing`` excuses.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from random import Random

from runner.judge.judge import judge
from runner.records.verdict import ExpectationVerdict
from runner.scenario.model import Scenario
from tests.truth.expectations import Expectation, random_expectations
from tests.truth.faults import Event
from tests.truth.recording import record
from tests.truth.reference.logic import BORDERLINE, FALSE, NAMES, TRUE, Truth
from tests.truth.reference.scope import Scope, judged_occurrences
from tests.truth.reference.windows import truth_of
from tests.truth.scenarios import scenario_of
from tests.truth.scripts import random_script
from tests.truth.store import Store
from tests.truth.visibility import Visibility, random_outage, random_visibility
from tests.truth.world import Script, World

FALSE_HELD = "false held"
FALSE_VIOLATED = "false violated"
INDECISIVE = "inconclusive although fully observed"
LIST_TOO_GOOD = "list better than its worst member"
HELD_BY_BLINDNESS = "held only with fewer observations"
BETWEEN_WINDOWS = "failure between the windows of a step"
WORSE_IS_BETTER = "worse network with a better result"
WRONG_FIGURE = "wrong figure"
ERROR = "error"
PROPERTIES = (
    FALSE_HELD,
    FALSE_VIOLATED,
    INDECISIVE,
    LIST_TOO_GOOD,
    HELD_BY_BLINDNESS,
    BETWEEN_WINDOWS,
    WORSE_IS_BETTER,
    WRONG_FIGURE,
    ERROR,
)

RANK = {"violated": 0, "unknown": 1, "held": 2}
TWIN_FRACTION = 0.08
"""The fraction of worlds that are observed a second time, with one more outage."""


@dataclass(frozen=True)
class Result:
    """The judge's and the reference's result for one expectation on one occurrence of its step."""

    scope: Scope
    truth: Truth
    verdict: str
    reason: str

    def __str__(self) -> str:
        expectation = f"{self.scope.expectation.source()} on {self.scope.occurrence.name}"
        return f"{expectation} is {NAMES[self.truth]}; {self.verdict}: {self.reason}"


@dataclass(frozen=True)
class Run:
    """A world as it was observed and judged."""

    world: World
    visibility: Visibility
    journal: list[Event]
    results: list[Result]


def generate(seed: int) -> tuple[Script, list[Visibility], tuple[Expectation, ...]]:
    """Return a seed's script, the one or two views of its world, and its expectations."""
    rng = Random(seed)
    script = random_script(rng)
    views = [random_visibility(rng, script)]
    expectations = random_expectations(rng, script)
    if rng.random() < TWIN_FRACTION:
        views.append(replace(views[0], outages=(*views[0].outages, random_outage(rng, script))))
    return script, views, expectations


def simulate(seed: int) -> list[Run]:
    """Return the run of a seed, followed by its twin with fewer observations if it has one."""
    script, views, expectations = generate(seed)
    world = World(script)
    return [observe_and_judge(world, view, expectations) for view in views]


def observe_and_judge(world: World, visibility: Visibility, expectations: tuple[Expectation, ...]) -> Run:
    """Record a journal of the world, and evaluate the expectations with the judge and the reference."""
    scenario = scenario_of(len(world.script.nodes), visibility.queries, expectations)
    store = Store(world)
    journal = record(scenario, world, store, visibility)
    cases = [(e, occurrence) for e in expectations for occurrence in judged_occurrences(world.script, e)]
    results = []
    for (expectation, occurrence), judged in zip(cases, results_of(scenario, journal), strict=True):
        scope = Scope(world, store, visibility, expectation, occurrence)
        results.append(Result(scope, truth_of(scope), judged.verdict, judged.reason))
    return Run(world, visibility, journal, results)


def results_of(scenario: Scenario, journal: Sequence[Event]) -> tuple[ExpectationVerdict, ...]:
    """Return the judge's results for the expectations."""
    return judge(scenario, journal, stages=False).expectations


def broken_properties(runs: list[Run]) -> Iterator[tuple[str, Result]]:
    """Yield each property that the runs of a seed break, with the result that breaks it."""
    for run in runs:
        for result in run.results:
            if broken := _against_truth(result):
                yield broken, result
        for result in (r for r in run.results if len(r.scope.expectation.checks) > 1):
            others = (r for r in run.results if r.scope.occurrence == result.scope.occurrence)
            if any(RANK[result.verdict] > RANK[member.verdict] for member in others):
                yield LIST_TOO_GOOD, result
    for more, fewer in zip(runs[0].results, runs[-1].results, strict=True):
        comparable = fewer.truth != BORDERLINE and fewer.truth == more.truth
        if comparable and fewer.verdict == "held" and more.verdict != "held":
            yield HELD_BY_BLINDNESS, fewer


def is_error(reason: str) -> bool:
    """Return whether a result stands for an exception in a predicate."""
    return "could not be judged" in reason


def _against_truth(result: Result) -> str:
    """Return the property that a single result breaks, or an empty string."""
    if is_error(result.reason):
        return ERROR
    if result.verdict == "held":
        return FALSE_HELD if result.truth in (FALSE, None) else ""
    if result.verdict == "violated":
        return FALSE_VIOLATED if result.truth in (TRUE, None) else ""
    # A steady state that was not reached is inconclusive by definition.
    decidable = result.truth == TRUE or (result.truth == FALSE and result.scope.phase != "before")
    return INDECISIVE if decidable and result.scope.is_decidable else ""
