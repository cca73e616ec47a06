"""Finds the operations that nodes or versions execute differently. Pure.

A fork changes results too, but at a block: every node and version then gives one result before that block,
and another from it on.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import combinations, groupby, islice, pairwise
from typing import NamedTuple, cast

from faults.agent.workload.evm.contract import ALL_LOGS, GAS_USED, LOGS, OVERHEAD, STATUS
from runner.workload.executions import Execution, Executions, Series

_MAX_VALUES = 8
_OF_WHOLE_SUITE = (OVERHEAD, GAS_USED, ALL_LOGS)
"""These differ whenever one of the operations does."""


class Difference(NamedTuple):
    """An operation with two results, which was known at the time ``at``."""

    operation: str
    first: Execution
    second: Execution
    at: float


class Comparison(NamedTuple):
    """The differences, the most specific first, and the changes that a fork may explain."""

    differences: Sequence[Difference]
    forks: Sequence[Difference]


class _Run(NamedTuple):
    """A node's consecutive executions with one version and one result of an operation."""

    version: str
    value: str | None
    executions: Sequence[Execution]


def compare(executions: Executions) -> Comparison:
    """Compare the receipts of each transaction, the calls at each block, and each node's versions."""
    key = executions.count, executions.revision()
    if executions.comparison[0] != key:
        executions.comparison = key, _compare(executions)
    return cast(Comparison, executions.comparison[1])


def _compare(executions: Executions) -> Comparison:
    found = [
        Difference(name, first, second, max(first.until, second.until))
        for first, second in executions.unequal_receipts.values()
        for name in {**first.results, **second.results}
        if first.results.get(name) != second.results.get(name)
    ]
    forks, upgrades = [], []
    for series, name, nodes in _varying(executions):
        if not series.is_receipt:
            found += _at_one_block(name, [run for runs in nodes for run in runs])
        for old, new in (pair for runs in nodes for pair in pairwise(runs) if pair[0].value != pair[1].value):
            change = Difference(name, old.executions[-1], new.executions[0], new.executions[0].until)
            if old.version == new.version:
                forks += [] if series.is_receipt else [change]
            elif not series.is_receipt:
                upgrades.append(change)
            # Rollups add a varying amount to a receipt's gas, so a value counts only once it has recurred.
            elif (recurred := _recurrence(old) or _recurrence(new)) is not None:
                upgrades.append(change._replace(at=max(change.at, recurred.until)))
    at_forks = {_heights(one) for one in forks}
    for change in upgrades:
        low, high = _heights(change)
        (forks if any(max(low, a) < min(high, b) for a, b in at_forks) else found).append(change)
    return Comparison(sorted(found, key=lambda one: _rank(one, executions.suites)), forks)


def _varying(executions: Executions) -> Iterator[tuple[Series, str, list[list[_Run]]]]:
    """Yield each operation that has had several results, with each node's runs."""
    for series, variants in executions.variants.items():
        if len(variants) == 1:
            continue
        nodes = [
            [(version, one) for one in own if (version := executions.version(one)) is not None]
            for own in executions.by_series[series].values()
        ]
        for name in {name: None for results in variants.values() for name in results}:
            if len({results.get(name) for results in variants.values()}) > 1:
                yield series, name, [_runs(own, name) for own in nodes]


def _runs(versioned: list[tuple[str, Execution]], name: str) -> list[_Run]:
    groups = groupby(versioned, key=lambda pair: (pair[0], pair[1].results.get(name)))
    return [_Run(version, value, [one for _, one in pairs]) for (version, value), pairs in groups]


def _recurrence(run: _Run) -> Execution | None:
    return next((one for one in run.executions if one.height != run.executions[0].height), None)


def _at_one_block(name: str, runs: list[_Run]) -> Iterator[Difference]:
    """Find a call that lies between two calls with another result, in height and in time."""
    by_value: dict[str | None, list[_Run]] = {}
    for run in runs:
        by_value.setdefault(run.value, []).append(run)
    for pair in combinations([*by_value.values()][:_MAX_VALUES], 2):
        for outer, inner in (pair, pair[::-1]):
            calls = sorted((one for run in inner for one in run.executions), key=lambda one: one.until)
            yield from islice((one for run in outer for one in _enclosed(name, run, calls)), 1)


def _enclosed(name: str, run: _Run, calls: list[Execution]) -> Iterator[Difference]:
    low, high = (pick(run.executions, key=lambda one: one.height) for pick in (min, max))
    for call in calls:
        if low.height <= call.height <= high.height and low.timestamp <= call.timestamp <= high.timestamp:
            above = next(one for one in run.executions if one.height >= call.height)
            yield Difference(name, above, call, max(above.until, call.until))


def _heights(change: Difference) -> tuple[int, int]:
    return min(change.first.height, change.second.height), max(change.first.height, change.second.height)


def _rank(one: Difference, suites: Sequence[str]) -> tuple[bool, bool, bool, int, int, float]:
    """A receipt has its operations in a log, so if no call differs, the logs are the first suspect."""
    results, is_receipt = [*one.first.results, *one.second.results], bool(one.first.transaction)
    return (
        one.operation in _OF_WHOLE_SUITE,
        is_receipt,
        one.operation not in (STATUS, LOGS),
        suites.index(one.first.suite),
        results.index(one.operation),
        one.at,
    )
