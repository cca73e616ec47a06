"""The undisturbed periods of a trial, and the version that each node ran in them."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from runner.records.events.comparisons import PeriodEvent
from runner.records.events.workloads import OverloadEvent
from runner.state.index import JournalIndex
from runner.state.version_periods import VersionPeriods


@dataclass(frozen=True)
class Period:
    """A time without a fault. A node that is in neither set was changing its version."""

    step: str
    since: float
    until: float
    previous: frozenset[str]
    """The nodes that a step has not upgraded, including those of groups that have only one version."""
    candidate: frozenset[str]

    @property
    def length_s(self) -> float:
        """The period's duration."""
        return self.until - self.since


def periods_of(events: Iterable[PeriodEvent | OverloadEvent], index: JournalIndex) -> list[Period]:
    """Return a run's periods, in order."""
    versions = VersionPeriods(index.model_timeline, index.lifecycle_events, index.replacements)
    periods = []
    for event in events:
        since, until = event["from"], event["t"]
        ran = {node.name: versions.during(node.name, since, since) for node in index.honest_nodes}
        previous = frozenset(node for node, version in ran.items() if version == "")
        candidate = frozenset(node for node, version in ran.items() if version)
        periods.append(Period(event["step"], since, until, previous, candidate))
    return periods
