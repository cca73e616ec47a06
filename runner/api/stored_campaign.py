"""Stored gates, sweeps and other collections of runs, as tables."""

from __future__ import annotations

import os
import warnings
from collections.abc import Mapping, Sequence
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from runner.api.errors import InputError
from runner.api.figure import Figure
from runner.api.stored_run import Run
from runner.api.study import QuantityArgument, Study, as_input_error
from runner.campaigns.gate import state
from runner.campaigns.gate.decision import Decision, GateOutcome
from runner.campaigns.gate.folder import GateFolderError
from runner.campaigns.sweeps.run_discovery import FoundRuns, find
from runner.campaigns.sweeps.summary import summarize
from runner.reports.csv_table import BOUNDS, EXPECTATION, tidy_table
from runner.reports.formatting import clean, count
from runner.reports.plot import plot, plot_caption
from runner.reports.plot_cdf import cdf_caption, plot_cdf
from runner.reports.quantities import Metric, estimates, select
from runner.reports.quantity_table import STATISTICS, group_table, trial_table

if TYPE_CHECKING:
    import pandas as pd


def open_sweep(folder: str | os.PathLike[str]) -> Campaign:
    """Open a sweep, or any folder of runs, as ``seatrial summary`` does. Raises InputError."""
    return Campaign(Path(folder).expanduser().absolute())


def open_gate(folder: str | os.PathLike[str]) -> Gate:
    """Open a gate's folder and derive its decision from its trials. Raises InputError."""
    path = Path(folder).expanduser().absolute()
    if not state.is_gate(path):
        raise InputError(f"{folder}: not a gate's folder (there is no gate.json in it)")
    try:
        return Gate(path, state.load(path).decision)
    except GateFolderError as error:
        raise InputError(str(error)) from None


class Campaign:
    """The trials in a folder. Each one that cannot be read causes a warning."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        if not self.runs and not state.is_gate(folder):
            problems = self._read_errors or [f"{folder}: the folder contains no runs"]
            raise InputError(*problems)
        _ = self._summary  # issues the warnings

    @cached_property
    def _found_runs(self) -> FoundRuns:
        return find([self.folder])

    @property
    def _read_errors(self) -> list[str]:
        return [f"{path}: {reason}" for path, reason in self._found_runs.unread.items()]

    @cached_property
    def runs(self) -> tuple[Run, ...]:
        """The trials that can be read."""
        return tuple(Run(record.folder.absolute()) for record in self._found_runs.records)

    @cached_property
    def summary(self) -> Mapping[str, Any]:
        """The output of ``seatrial summary --json``."""
        return summarize(self._found_runs)

    @cached_property
    def _summary(self) -> Mapping[str, Any]:
        """The summary. Its first use issues its warnings, and those about unreadable runs."""
        for text in (*self._read_errors, *self.summary["warnings"]):
            # The stack level skips this property, ``cached_property`` and the method that uses it.
            warnings.warn(clean(text), stacklevel=4)
        return self.summary

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.folder.name}: {count(len(self.runs), 'trial')}>"

    def expectations(self) -> pd.DataFrame:
        """Return one row per trial and expectation, with the columns of ``seatrial summary --csv``.

        - ``scenario``, ``sha256`` (of the scenario file), ``run`` and ``seed`` identify the trial.
        - Each parameter has a column in a fixed unit (``s``, ``percent``, ``mib`` or ``mbit``), such as
          ``lasting_s``, or as text. So does each setting that ``--set`` or ``--network`` overrides. A number
          that the scenario uses as text, such as the tag ``1.10``, keeps its spelling. If two values are the
          same number, such as ``1.1`` and ``1.10``, the parameter is categorical.
        - ``verdict`` is the trial's verdict, and ``undisturbed`` marks a control run without faults.
        - ``expectation``, ``phase``, ``answer`` and ``reason`` give the expectation and its result.
        - ``recovered``, ``recovery_s`` and ``within_s`` describe an ``after`` expectation, or the failover
          of a ``during`` one. The first two are empty in inconclusive trials. The true time lies between
          ``recovery_low_s`` and ``recovery_high_s``. ``late_recovery_s`` is a recovery after the deadline,
          and ``sampled_s`` the sampling interval.
        - Every other quantity has a column, such as ``outage_writes_s``. A censored value is infinite.
        - ``seatrial`` (the version), ``programs`` (with their hashes), ``kernel``, ``machine``,
          ``processors``, ``started`` and ``took_s`` record where the trial ran.
        """
        from runner.api.frames import frame

        types = {"recovered": "boolean", **dict.fromkeys(("recovery_s", *BOUNDS), "float")}
        return frame(*tidy_table(self._summary["trials"]), types)

    def trials(self) -> pd.DataFrame:
        """Return one row per trial, with its parameters and verdict."""
        from runner.api.frames import frame

        # Without its expectations, each trial gives a single row. Their empty columns are then dropped.
        trials = [{**trial, "expectations": ()} for trial in self._summary["trials"]]
        # ``sampled_s``, the sampling interval, stays because it describes the whole trial.
        empty_columns = [column for column in (*EXPECTATION, *BOUNDS) if column != "sampled_s"]
        return frame(*tidy_table(trials), {}).drop(columns=empty_columns)

    def table(self, *quantities: QuantityArgument, statistic: str = "median") -> pd.DataFrame:
        """Return a statistic and its confidence interval, with one row per quantity and combination.

        Name quantities like ``"delivery"`` or ``"latency:after"``, or pass a function of a ``Run``; the
        default is the main ones that were measured. ``statistic`` is ``median``, ``mean`` or a percentile
        such as ``p90``. Raises InputError.

        - ``trials`` counts the trials that gave a value, censored or not. ``unmeasured`` counts the other
          conclusive trials, and ``inconclusive`` the rest. The terminal shows ``4 of 5 +2`` for 4, 1 and 2.
        - ``estimate`` is the value of ``statistic``. ``low`` and ``high`` are its interval, which includes
          the uncertainty of each value, and is missing with too few trials. ``median`` is always the median.
        - A repeated step has a row for each occurrence, and one that pools them under the expectation's name.
        - ``confidence`` is the interval's level: 0 without one, or else at least 95%. Only the median of
          fewer than six trials can have less: their range has 93.75% for five and 75% for three.
        - ``worst`` is the worst value, which shows a rare loss that the median hides.
        - ``censored`` counts the values that were not observed. They rank above all others, so a statistic
          can itself be censored. It is then infinite here, null in JSON, and ``over 15`` or
          ``censored`` in printed tables. Earlier versions did not record censored outages and latencies.
        """
        from runner.api.frames import frame

        summary, names = self._study(quantities, statistic)
        with as_input_error():
            table = group_table(summary["groups"], select(summary["groups"], names, each=True))
        return frame(*table, dict.fromkeys(STATISTICS, "float"))

    def measurements(self, *quantities: QuantityArgument, statistic: str = "median") -> pd.DataFrame:
        """Return one row per trial and quantity (default: all, in every phase). Raises InputError.

        A ``censored`` recovery or outage has no ``value``, but is known to exceed its ``limit``. The true
        value lies between ``low`` and ``high``. Each occurrence of a repeated step has its own row. Other
        values that share a trial, such as latencies, are reduced to their ``statistic``.
        """
        from runner.api.frames import frame

        summary, names = self._study(quantities, statistic)
        groups = summary["groups"]
        metrics: list[Metric] = list(dict.fromkeys(m for group in groups for m in estimates(group)))
        with as_input_error():
            table = trial_table(summary["trials"], select(groups, names, each=True) if names else metrics)
        return frame(
            *table, {"censored": "boolean", **dict.fromkeys(("value", "limit", "low", "high"), "float")}
        )

    def plot(self, *quantities: QuantityArgument, statistic: str = "median", caption: bool = True) -> Figure:
        """Plot quantities against the swept parameters. Raises InputError.

        The parameter with the most values is on the x-axis, a second one defines the series, and any others
        define panels. Each estimate is shown with its confidence interval and its trials. Censored trials
        appear as an open triangle at the top. The pass rate is added if a trial was violated.

        With ``caption=False``, the caption is only in ``Figure.caption``, for a paper to typeset.
        """
        summary, names = self._study(quantities, statistic)
        with as_input_error():
            return Figure(
                plot(summary, quantities=names, caption=caption), plot_caption(summary, quantities=names)
            )

    def cdf(self, *quantities: QuantityArgument, statistic: str = "median", caption: bool = True) -> Figure:
        """Plot cumulative distributions, with one curve per combination of parameters. Raises InputError.

        With any ``statistic`` but the median, ``latency`` is that of each request instead of each trial.
        """
        summary, names = self._study(quantities, statistic)
        with as_input_error():
            return Figure(
                plot_cdf(summary, quantities=names, caption=caption), cdf_caption(summary, quantities=names)
            )

    def _study(
        self, quantities: Sequence[QuantityArgument], statistic: str
    ) -> tuple[Mapping[str, Any], list[str]]:
        study = Study(quantities, statistic)
        _ = self._summary  # issues the warnings
        return study.summarize(self._found_runs), study.names


class Gate(Campaign):
    """A gate's trials, its ``decision`` and its ``reasons``. It is true only for ``launch``.

    ``comparisons`` has the entries of that key in ``gate.json``: how the candidate differs from the previous
    version.
    """

    def __init__(self, folder: Path, decision: Decision) -> None:
        super().__init__(folder)
        self.decision: GateOutcome = decision.answer
        self.reasons = decision.reasons
        compared = decision.differences.to_json()["comparisons"] if decision.differences else ()
        self.comparisons: tuple[Mapping[str, Any], ...] = tuple(compared)

    def __bool__(self) -> bool:
        return self.decision == "launch"
