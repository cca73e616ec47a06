"""What each node made of a workload's contracts. Times are seconds on the run clock."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from runner.records.events.workloads import ExecutedEvent


class Execution(NamedTuple):
    """A node ran a suite of operations between ``since`` and ``until``: in a ``transaction``, or a call."""

    node: str
    suite: str
    results: Mapping[str, str]
    since: float
    until: float
    height: int
    timestamp: int
    transaction: str


class Series(NamedTuple):
    """The executions that must have equal results."""

    suite: str
    is_receipt: bool


@dataclass
class Executions:
    """The ``executed`` events of one workload.

    ``version_of`` returns the version to which a step had changed a node throughout a period: "" before the
    first change, and None if that is uncertain. ``revision`` changes whenever its answers may.
    """

    suites: Sequence[str] = ()
    version_of: Callable[[str, float, float], str | None] = lambda *_: ""
    revision: Callable[[], Hashable] = int
    by_series: dict[Series, dict[str, list[Execution]]] = field(default_factory=dict)
    variants: dict[Series, dict[str, Mapping[str, str]]] = field(default_factory=dict)
    """The distinct results of each series."""
    unequal_receipts: dict[tuple[str, str], tuple[Execution, Execution]] = field(default_factory=dict)
    """(suite, node) → the first two receipts that differ, although transaction and block are the same."""
    errors: dict[str, str] = field(default_factory=dict)
    """Suite, deployment or JSON-RPC method → the first error that a node gave for it."""
    count: int = 0
    comparison: tuple[Hashable, Any] = (None, None)
    """The cache of ``execution_differences.compare``."""
    _results: dict[str, Mapping[str, str]] = field(default_factory=dict)
    _receipts: dict[tuple[str, str], tuple[Execution, Mapping[str, str]]] = field(default_factory=dict)

    def record(self, event: ExecutedEvent) -> None:
        """Add a node's report. An execution whose results were in an event that was lost is ignored."""
        self._results = {**event.get("results", {}), **self._results}
        self.errors = {**event.get("errors", {}), **self.errors}
        t, node = float(event["t"]), event["node"]
        for one in (one for one in event.get("executions", ()) if one["results"] in self._results):
            results, (since, until) = self._results[one["results"]], one["ago"]
            position = int(one["height"]), int(one.get("time", 0)), one.get("transaction", "")
            execution = Execution(node, one["suite"], results, t - since, t - until, *position)
            series = Series(execution.suite, bool(execution.transaction))
            self.by_series.setdefault(series, {}).setdefault(node, []).append(execution)
            self.variants.setdefault(series, {})[one["results"]] = results
            self.count += 1
            if series.is_receipt:
                self._match(execution, one["block"], one["particular"])

    def _match(self, receipt: Execution, block: str, particular: Mapping[str, str]) -> None:
        first, its_own = self._receipts.setdefault((receipt.transaction, block), (receipt, particular))
        if first.results is not receipt.results or its_own != particular:
            pair = (
                first._replace(results={**first.results, **its_own}),
                receipt._replace(results={**receipt.results, **particular}),
            )
            self.unequal_receipts.setdefault((receipt.suite, receipt.node), pair)

    def version(self, execution: Execution) -> str | None:
        """Return the version that ran an execution."""
        return self.version_of(execution.node, execution.since, execution.until)

    def at(self, node: str) -> Iterator[tuple[Series, list[Execution]]]:
        """Yield a node's executions of each series, in order."""
        return ((series, nodes[node]) for series, nodes in self.by_series.items() if node in nodes)
