"""Summarizes trials for the quantities and the statistic that the user asked for."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from runner.api.errors import InputError
from runner.api.own_quantities import OwnQuantity
from runner.api.stored_run import open_journal
from runner.campaigns.sweeps.controls import pair_with_controls
from runner.campaigns.sweeps.measurements import LATENCIES, Measurement, exact_latencies
from runner.campaigns.sweeps.run_discovery import FoundRuns
from runner.campaigns.sweeps.summary import summarize
from runner.judge.judge import index_of
from runner.reports.quantities import MEDIAN, Metric, QuantityError, Statistic, parse_quantity, select
from runner.tables.requests import latencies_by_phase

QuantityArgument = str | Callable[..., Any]


class Study:
    """A choice of quantities, which default to the main ones, and of their statistic. Raises InputError."""

    def __init__(self, quantities: Sequence[QuantityArgument] = (), statistic: str = MEDIAN.name) -> None:
        self.names: list[str] = []
        self._own: dict[str, OwnQuantity] = {}
        with as_input_error():
            self._statistic = Statistic.parse(statistic)
            for given in [quantities] if isinstance(quantities, str) or callable(quantities) else quantities:
                if callable(given) or ".py" in str(given):
                    own = OwnQuantity(given if callable(given) else str(given))
                    if self._own.setdefault(own.name, own) is not own:
                        raise InputError(f"two quantities are named '{own.name}': rename one function")
                    self.names.append(own.name)
                else:
                    self.names.append(":".join(filter(None, parse_quantity(given))))

    def summarize(self, found: FoundRuns) -> dict[str, Any]:
        """Return the summary, with the names of the quantities as ``selected``. Raises InputError."""
        conclusive = [record for record in found.records if record.outcome != "inconclusive"]
        more: dict[Path, dict[Metric, list[Measurement]]] = {record.folder: {} for record in conclusive}
        # Reading journals takes time, so the default summary makes do with the verdicts' rounded latencies.
        if self._statistic != MEDIAN or any(name.partition(":")[0] in LATENCIES for name in self.names):
            more |= {one.folder: self._latencies(one.folder) for one in conclusive if one.verdict.workload}
        controls: dict[Path, Path] = {}
        if conclusive and any(own.needs_control for own in self._own.values()):
            controls = pair_with_controls(summarize(found)["trials"], _is_control)
            if not controls:
                raise InputError("no trial has a 'control': sweep a value that injects nothing, such as 0")
        for name, own in self._own.items():
            for folder, measured in more.items():
                if values := own.measure(folder, controls.get(folder)):
                    measured[Metric(name, "")] = values
            if conclusive and not any(Metric(name, "") in measured for measured in more.values()):
                raise InputError(f"'{name}' returned no value for any conclusive trial")
        summary = {**summarize(found, self._statistic, more), "selected": self.names if conclusive else []}
        with as_input_error():
            select(summary["groups"], summary["selected"])
        return summary

    def _latencies(self, folder: Path) -> dict[Metric, list[Measurement]]:
        try:
            with open_journal(folder) as journal:
                return exact_latencies(latencies_by_phase(journal), self._statistic)
        except InputError as error:
            if self._statistic == MEDIAN:
                return {}  # the verdict's latencies remain, and their intervals include the rounding
            raise InputError(f"{folder}: the latencies cannot be read: {'; '.join(error.reasons)}") from None


def _is_control(folder: Path) -> bool:
    with open_journal(folder) as journal:
        index, _ = index_of(journal)
    faults = index.occurrences.values()
    return bool(index.header.get("undisturbed")) or all("undisturbed" in one.claims for one in faults)


@contextmanager
def as_input_error() -> Iterator[None]:
    """Raise InputError for a quantity that is unknown or was not measured."""
    try:
        yield
    except QuantityError as error:
        raise InputError(str(error)) from None
