"""The result of an expression at one instant."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum
from types import MappingProxyType
from typing import NamedTuple

from runner.evidence.findings.evidence import Coverage, Excess
from runner.evidence.findings.spans import NEVER, Spans
from runner.records.cause import Cause, Observation, observations


class Answer(Enum):
    """A three-valued result. Unknown never passes."""

    HELD = "held"
    VIOLATED = "violated"
    UNKNOWN = "unknown"

    __hash__ = object.__hash__  # Enum's own hash is a Python function, and results are counted per node


class Finding(NamedTuple):
    """The result of an expression at one instant. Only ``soundness`` derives one from evidence."""

    answer: Answer
    reason: str
    distance: float | None = None
    """The distance from the bound in ``unit``; positive if the bound was missed."""
    unit: str = ""
    nodes: Mapping[str, tuple[Answer, str]] = MappingProxyType({})
    """The result and reason for each target, if targets are examined separately."""
    neutral: bool = False
    """Unknown, but not a coverage gap: no target is running, or ``early`` is set."""
    early: bool = False
    """The window has not been open for long enough to give a result."""
    overall: bool = False
    """The result is about the whole run rather than this instant."""
    per_node: bool = False
    """Each node should meet the condition itself, unlike in "exactly one leader"."""
    coverage: tuple[Coverage, ...] = ()
    caveats: tuple[str, ...] = ()
    remedy: str = ""
    """How to close the gap that makes the result unknown."""
    silent_since: float | None = None
    """When the silence began on which the result depends."""
    polled: float | None = None
    """When the facts were requested, if they are polled less often than the samples."""
    confirmed: float | None = None
    """For progress: the latest start of a hold that the observed rises confirm."""
    error: str = ""
    """A failure of custom code. Unlike a coverage gap it is never excused, so its window cannot hold."""
    causes: tuple[Cause, ...] = ()
    measured_from: float | None = None
    """For a rate: the start of the period over which it was measured."""
    is_average: bool = False
    """Whether the result averages a period that ends now."""
    may_lag: bool = False
    """For an average: whether it may include a new failure that it shows only later."""
    failing_period: tuple[float, float] | None = None
    """For an average: the start and end of an ongoing, total failure, which the average may not show yet."""
    outages: Spans = NEVER
    allowed_s: float = 0.0
    explained_by: tuple[frozenset[str], ...] = ()
    excess: Excess | None = None
    is_leak: bool = False
    occurred_at: float | None = None
    overdue_at: float | None = None
    stored_failures: tuple[Observation, ...] = ()
    """What ``compact`` keeps of ``nodes``."""

    @property
    def failing(self) -> dict[str, str]:
        """The reason of each target that failed, also after ``compact``."""
        if self.nodes:
            return {node: text for node, (answer, text) in self.nodes.items() if answer is Answer.VIOLATED}
        return {node: one.text for one in self.stored_failures for node in one.nodes}

    def compact(self) -> Finding:
        """Return the finding without ``nodes``, so that one can be stored for every sample."""
        failures = observations(self.failing) if self.answer is Answer.VIOLATED else ()
        return self._replace(nodes={}, stored_failures=failures)
