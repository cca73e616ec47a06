"""Counts and failures of many simulated runs."""

from __future__ import annotations

import traceback
from collections import Counter
from collections.abc import Iterable
from dataclasses import asdict, dataclass, field
from typing import Any

from tests.truth.edges import properties as edges
from tests.truth.edges.generator import random_script
from tests.truth.planted.trials import is_recorded, trials_of
from tests.truth.properties import ERROR, FALSE_HELD, PROPERTIES, broken_properties, is_error, simulate
from tests.truth.reference.logic import NAMES


@dataclass(frozen=True)
class Failure:
    """A property that the run of a seed breaks."""

    seed: int
    broken: str
    detail: str
    option: str = "--replay"

    def __str__(self) -> str:
        return f"{self.broken}: {self.detail}\n    replay: python -m tests.truth {self.option} {self.seed}"


@dataclass
class Tally:
    """What a set of seeds gave."""

    runs: int = 0
    outcomes: Counter[tuple[str, str]] = field(default_factory=Counter)
    """Expectations by truth and verdict."""
    confirmed: Counter[tuple[str, str]] = field(default_factory=Counter)
    """Single checks without ``not`` whose verdict the reference confirms, by name and verdict."""
    planted: Counter[tuple[str, str]] = field(default_factory=Counter)
    """Planted defects by kind and verdict."""
    planted_in_recorded: int = 0
    failures: list[Failure] = field(default_factory=list)

    def add(self, other: Tally) -> None:
        self.runs += other.runs
        self.outcomes += other.outcomes
        self.confirmed += other.confirmed
        self.planted += other.planted
        self.planted_in_recorded += other.planted_in_recorded
        self.failures += other.failures

    def summary(self) -> dict[str, Any]:
        """Return the tally as JSON data."""
        return {
            "runs": self.runs,
            "expectations": self.outcomes.total(),
            "outcomes": _nested(self.outcomes),
            "confirmed": _nested(self.confirmed),
            "defects": self.planted.total(),
            "defects_in_recorded_runs": self.planted_in_recorded,
            "planted": _nested(self.planted),
            "broken": {name: sum(f.broken == name for f in self.failures) for name in PROPERTIES},
            "failures": [asdict(failure) for failure in self.failures],
        }


def _nested(counts: Counter[tuple[str, str]]) -> dict[str, dict[str, int]]:
    nested: dict[str, dict[str, int]] = {}
    for (outer, inner), count in sorted(counts.items()):
        nested.setdefault(outer, {})[inner] = count
    return nested


def run_seeds(seeds: Iterable[int]) -> Tally:
    """Simulate and check the run of each seed. An exception is a failure of that seed."""
    tally = Tally()
    for seed in seeds:
        tally.runs += 1
        try:
            runs = simulate(seed)
        except Exception:
            tally.failures.append(Failure(seed, ERROR, traceback.format_exc(limit=-3)))
            continue
        tally.failures += [Failure(seed, broken, str(result)) for broken, result in broken_properties(runs)]
        for result in (result for run in runs for result in run.results):
            outcome = NAMES[result.truth], result.verdict
            tally.outcomes[outcome] += 1
            check, *others = result.scope.expectation.checks
            if not others and not check.negated and outcome in (("true", "held"), ("false", "violated")):
                tally.confirmed[check.name, result.verdict] += 1
    return tally


def plant_seeds(seeds: Iterable[int]) -> Tally:
    """Plant and judge the defects of each seed. An exception is a failure of that seed."""
    tally = Tally()
    for seed in seeds:
        try:
            trials = trials_of(seed)
        except Exception:
            tally.failures.append(Failure(seed, ERROR, traceback.format_exc(limit=-3), "--replay-planted"))
            continue
        tally.planted.update((trial.defect.kind, trial.result.verdict) for trial in trials)
        tally.planted_in_recorded += len(trials) * is_recorded(seed)
        for trial in trials:
            if trial.result.verdict == "held" or is_error(trial.result.reason):
                broken = FALSE_HELD if trial.result.verdict == "held" else ERROR
                tally.failures.append(Failure(seed, broken, str(trial), "--replay-planted"))
    return tally


def edge_seeds(seeds: Iterable[int]) -> Tally:
    """Like ``run_seeds``, for the runs in continuous time."""
    tally = Tally()
    for seed in seeds:
        tally.runs += 1
        try:
            run = edges.simulate(random_script(seed))
            tally.failures += [Failure(seed, *one, "--replay-edges") for one in edges.broken_properties(run)]
        except Exception:
            tally.failures.append(Failure(seed, ERROR, traceback.format_exc(limit=-3), "--replay-edges"))
            continue
        names = {True: "healthy" if run.script.is_healthy else "true", False: "false", None: "borderline"}
        tally.outcomes.update((names[run.truth(one)], one.verdict) for one in run.verdict.expectations)
    return tally
