"""Chooses the scenario to repeat next, and a seed that gives it other targets. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from random import Random

from runner.campaigns.model import GateTrial, Result, Series
from runner.networks.drivers import nodes_of
from runner.plan.model import PlanError
from runner.plan.planner import make
from runner.scenario.model import Scenario

SEEDS = 8
"""The number of seeds among which the one with the least used targets is chosen."""


def next_repeat(
    series: Iterable[Series], results: Sequence[Result], running: Collection[GateTrial], left_s: float
) -> Series | None:
    """Return the series with the fewest trials, of those whose longest trial fits into ``left_s``."""
    started = Counter(trial.series for trial in (*(result.trial for result in results), *running))
    fitting = (
        one
        for one in series
        if max((r.took_s for r in results if r.trial.series == one.name and r.held), default=0.0) < left_s
    )
    return min(fitting, key=lambda one: started[one.name], default=None)


def fresh_seed(scenario: Scenario, used: Collection[int], rng: Random) -> int:
    """Return a seed whose steps hit other nodes than those of the ``used`` seeds, as far as they can."""
    hits = Counter(hit for seed in used for hit in _hits(scenario, seed) or ())

    def overlap(seed: int) -> tuple[bool, int]:
        own = _hits(scenario, seed)
        return own is None, sum(hits[hit] for hit in own or ())

    return min((rng.randrange(2**31) for _ in range(SEEDS)), key=overlap)


def _hits(scenario: Scenario, seed: int) -> list[str] | None:
    """Return each step with its planned targets; None if the seed cannot be planned here."""
    try:
        plan = make(scenario, nodes_of(scenario.network), seed)
    except PlanError:
        return None
    return [f"{one.name} {one.chosen!r}" for one in plan.occurrences]
