"""The evidence that a predicate collects: counterexamples, coverage and gaps.

Evidence contains no result. ``runner.evidence.decision.soundness`` derives held, violated or unknown from it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import Literal, NamedTuple

from runner.evidence.findings.spans import NEVER, Span, Spans
from runner.records.cause import Cause


class Observed(Enum):
    """The outcome of examining one node."""

    MATCH = "match"
    """The node was observed and meets the condition."""
    MISMATCH = "mismatch"
    """The node was observed and does not meet the condition."""
    GAP = "gap"
    """The observations needed for this node are missing."""
    SILENT = "silent"
    """The node should be running, but does not respond."""
    PENDING = "pending"
    """The window has not been open for long enough to examine this node."""

    __hash__ = object.__hash__  # Enum's own hash is a Python function, and outcomes are counted per node


NodeEvidence = tuple[Observed, str]
"""A node's outcome, and a description that continues a sentence beginning with the node's name."""


def observed(matches: bool, text: str) -> NodeEvidence:
    """Return the evidence for a node that was observed."""
    return (Observed.MATCH if matches else Observed.MISMATCH), text


@dataclass(frozen=True)
class Gap:
    """Missing observations (``text``), and an instruction for obtaining them (``remedy``)."""

    text: str
    remedy: str
    period: Span | None = None
    """When the observations are missing, if ``missing`` may excuse that."""


@dataclass(frozen=True)
class Coverage:
    """How many items a check examined, such as "412 of 412 writes read back" or "96 reads during split"."""

    unit: str
    """The items, as a plural noun phrase that follows the numbers."""
    examined: int
    required: int | None = None
    """The number of items that the claim is about; None if there is no fixed total."""
    minimum: int | None = None
    """The fewest examined items that are enough. Default: all required items, and at least one."""
    gap: Gap | None = None
    """The gap to report if too few items were examined."""

    def __str__(self) -> str:
        total = "" if self.required is None else f" of {self.required}"
        return f"{self.examined}{total} {self.unit}"


class Excess(NamedTuple):
    """A value beyond its limit, which is a failure only if it lasts. It then is one from ``since`` on."""

    since: float
    unsettled: Gap | None = None
    """Why the window cannot hold if it ends now: the excess is more than the healthy network showed."""
    nodes: tuple[str, ...] = ()


def joined(excesses: Iterable[Excess | None]) -> Excess | None:
    """Combine the excesses of several nodes or conditions."""
    present = [excess for excess in excesses if excess]
    if not present:
        return None
    return Excess(
        min(one.since for one in present),
        next((one.unsettled for one in present if one.unsettled), None),
        tuple(node for one in present for node in one.nodes),
    )


@dataclass(frozen=True, kw_only=True)
class Evidence:
    """A predicate's observations at one instant. If nothing was examined, the result is unknown."""

    summary: str = ""
    """The reason to report if the predicate holds."""
    counterexample: str = ""
    """An observation that refutes the predicate, whatever else is missing."""
    coverage: tuple[Coverage, ...] = ()
    gaps: tuple[Gap, ...] = ()
    """Missing observations that cannot be counted, such as a failed control."""
    nodes: Mapping[str, NodeEvidence] | None = None
    """The outcome for each target, if targets are examined separately. Empty: faults stopped all targets."""
    share: str = "all"
    """How many of ``nodes`` must match."""
    exempt: frozenset[str] = frozenset()
    """Running targets that are left out of ``nodes``, because they have not had the time to match."""
    mismatch: str = ""
    """The reason to report if too few nodes match. Default: the nodes' own descriptions."""
    remedy: str = ""
    """An instruction for closing the gaps in ``nodes``."""
    pending: Gap | None = None
    """Set while the window has not been open for long enough to examine anything."""
    caveats: tuple[str, ...] = ()
    """Limits of the check that do not prevent a pass, such as "only presence was checked"."""
    distance: float | None = None
    """The distance from the bound in ``unit``; positive if the bound was missed."""
    unit: str = ""
    overall: bool = False
    """Whether the evidence is about the whole run rather than this instant."""
    confirmed: float | None = None
    """For progress: the latest start of a hold that the observed rises confirm."""
    error: str = ""
    """Set if custom code raised an exception or returned no result."""
    causes: tuple[Cause, ...] = ()
    """Typed details of a failure, such as the height of a fork."""
    measured_from: float | None = None
    """For a rate: the start of the period over which it was measured."""
    confirmations: Mapping[str, float] | None = None
    """For progress: ``confirmed`` by node, so that ``share`` can count the nodes of several layers."""
    is_average: bool = False
    """Whether the result averages a period that ends now."""
    may_lag: bool = False
    """For an average: whether it may include a new failure that it shows only later."""
    failing_period: tuple[float, float] | None = None
    """For an average: the start and end of an ongoing, total failure, which the average may not show yet."""
    outages: Spans = NEVER
    """For a counterexample to liveness: the times of the failure, of which a host stall may explain some."""
    allowed_s: float = 0.0
    """The longest of the ``outages`` that is no failure."""
    explained_by: tuple[frozenset[str], ...] = ()
    """For each part of a failure, the nodes whose forced stop explains it. Default: each failing node."""
    excess: Excess | None = None
    is_leak: bool = False
    """Whether a failure is an amount above its limit. A disturbance explains that only while it lasts."""
    occurred_at: float | None = None
    """The time of the earliest event found, if events have a time of their own."""
    overdue_at: float | None = None
    """For progress: when the next rise is overdue. A halt dates from then, although it fails only later."""


class Needs(NamedTuple):
    """The observations that a predicate needs. A node that lacks them has an unknown result."""

    facts: tuple[str, ...] = ()
    kind: Literal["current", "history", "witness", "response"] = "current"
    """``current``: the facts as of now. ``history``: the facts throughout the window, unless there is a
    mismatch. ``witness``: the facts as of now, unless there is a match. ``response``: any response.
    """
    when_idle: Literal["fails", "holds", "neither"] = "fails"
    """The result that nodes produce by doing nothing, which the loss of a host may therefore cause."""
