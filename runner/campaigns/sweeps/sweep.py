"""Parameter sweeps: one scenario, run several times for each combination of values.

This module selects the combinations and stores the state for resuming. Trials are scheduled as in a gate, but
the result is a summary rather than a decision.
"""

from __future__ import annotations

import json
import math
import random
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any

from pydantic import TypeAdapter, ValidationError

from runner.campaigns.gate.decision import Decision
from runner.campaigns.gate.folder import GateFolder, GateFolderError
from runner.campaigns.gate.gate_file import expand_sweep
from runner.campaigns.model import Gate, Result, Rules, Series
from runner.campaigns.trials import trial_results as records
from runner.input_files import read_json
from runner.limits import MAX_TRIALS
from runner.records.run_directory import RunDirectory
from runner.scenario.document.secrets import conceal_params, conceal_sets

SCHEMA = 0
FILE = "sweep.json"


@dataclass(frozen=True)
class Sweep:
    """A sweep's settings. ``trials`` and ``time_s`` are its budget; paths are absolute."""

    name: str
    file: str
    sha256: str
    values: Mapping[str, Sequence[str]]
    times: int
    trials: int | None = None
    time_s: float | None = None
    seed: int | None = None
    """Seed for fault targets, and for sampling combinations if the budget cannot cover them all."""
    network: str = ""
    params: Mapping[str, str] = field(default_factory=dict)
    sets: Mapping[str, str] = field(default_factory=dict)
    shares: str = ""
    """The existing network that all trials use, if any."""
    brief: bool = False
    """Whether trials end as soon as all ``after`` expectations have held."""
    first_seed: int | None = None
    """Without another seed: the seed of each combination's first trial. Later trials count up from it."""

    @property
    def combinations(self) -> int:
        """The total number of combinations."""
        return math.prod(map(len, self.values.values()))

    def selected_combinations(self) -> list[Mapping[str, str]]:
        """Return all combinations, or a sample that fits the budget.

        With a time budget the order is random, so that the completed ones are also a fair sample.
        """
        max_trials = MAX_TRIALS if self.trials is None else min(self.trials, MAX_TRIALS)
        affordable_combinations = max(max_trials // self.times, 1)  # each runs ``times`` times
        count = min(self.combinations, affordable_combinations)
        if count == self.combinations and self.time_s is None:
            # Expand a placeholder series, only to obtain the combinations in their usual order.
            return [series.values for series in expand_sweep(Series(name="", file=""), self.values)]
        return _sample(self.values, count, random.Random(self.seed or 0))

    def gate(self) -> Gate:
        """Express the sweep as a gate, so that the code that runs gates can run it.

        Each combination of values becomes one series of trials. The gate gets only one explicit rule: how
        many inconclusive trials it may replace with new ones.
        """
        template = Series(
            self.name, self.file, self.times, self.network, self.params, self.sets, shares=self.shares
        )
        series: list[Series] = []
        for combination in self.selected_combinations():
            single_values = {name: [value] for name, value in combination.items()}
            series.extend(expand_sweep(template, single_values))
        planned = len(series) * self.times
        # Allow one replacement for every two planned trials, as far as the budget permits.
        replacements = min(math.ceil(planned / 2), (self.trials or MAX_TRIALS) - planned)
        return Gate(
            f"{self.name} sweep",
            tuple(series),
            Rules(inconclusive=max(0, replacements)),
            time_s=self.time_s,
            brief=self.brief,
            file=self.file,
            sha256=self.sha256,
        )


def _sample(values: Mapping[str, Sequence[str]], count: int, rng: random.Random) -> list[Mapping[str, str]]:
    """Choose ``count`` distinct combinations by Latin hypercube sampling (McKay et al. 1979)."""
    # Each parameter gets a shuffled column that uses its values evenly. Rows are combinations.
    columns = []
    for choices in values.values():
        rounds = math.ceil(count / len(choices))
        column = [value for _ in range(rounds) for value in rng.sample(choices, len(choices))]
        column = column[:count]
        rng.shuffle(column)
        columns.append(column)
    sampled = dict.fromkeys(zip(*columns, strict=True))
    while len(sampled) < count:  # replace duplicate rows by random combinations
        sampled[tuple(rng.choice(choices) for choices in values.values())] = None
    return [dict(zip(values, combination, strict=True)) for combination in sampled]


class SweepFolder(GateFolder):
    """A sweep's folder: like a gate's, but with ``sweep.json`` instead of ``gate.json``."""

    def __init__(self, path: Path, sweep: Sweep) -> None:
        super().__init__(path)
        self._sweep = sweep

    def write(self, gate: Gate, decision: Decision, results: Sequence[Result], *, is_over: bool) -> None:
        """Write the settings and results to ``sweep.json``. Raises DirectoryError.

        ``gate`` and ``decision`` are unused: only a gate's folder, which has the same method, stores them.
        """
        sweep = self._sweep
        data = {
            "schema": SCHEMA,
            "sweep": asdict(
                replace(sweep, params=conceal_params(sweep.params), sets=conceal_sets(sweep.sets))
            ),
            "over": is_over,
            "trials": [records.to_json(r) for r in results],
        }
        text = json.dumps(data, indent=2, ensure_ascii=False, allow_nan=False) + "\n"
        RunDirectory(self.path).write(self.path / FILE, text)


def read(path: Path) -> tuple[Sweep, tuple[Result, ...]]:
    """Read a sweep's settings and results from its folder. Raises GateFolderError."""
    file = path / FILE
    try:
        data: Mapping[str, Any] = read_json(file)
        if data["schema"] != SCHEMA:
            raise GateFolderError(f"{file}: unsupported schema {data['schema']}; upgrade Seatrial")
        sweep = TypeAdapter(Sweep).validate_python(data["sweep"])
        has_duplicates = any(len(set(values)) < len(values) for values in sweep.values.values())
        if has_duplicates or not 1 <= sweep.times <= MAX_TRIALS or not sweep.values or not sweep.combinations:
            raise ValueError("invalid 'times' or 'values'")
        return sweep, tuple(map(records.from_json, data["trials"]))
    except OSError as error:
        raise GateFolderError(f"{file}: cannot be read: {error.strerror}") from None
    except ValidationError as error:
        field_name = ".".join(map(str, error.errors()[0]["loc"]))
        raise GateFolderError(f"{file}: invalid sweep setting '{field_name}'; start a new sweep") from None
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise GateFolderError(f"{file}: not a valid sweep file ({type(error).__name__}: {error})") from None
