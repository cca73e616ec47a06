"""The network state at one sample, as needed to decide whether observations are sufficient."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from faults.fields import Bound
from runner.evidence.decision.targets import Roster
from runner.evidence.findings.spans import Span, Spans
from runner.evidence.observed.fact_history import FactHistory
from runner.evidence.observed.node_states import State
from runner.evidence.observed.snapshot import Snapshot

_STATUS_LAG_S = 0.5
"""A node's status in a sample may be ``down`` or ``paused`` for this long before and after its stop."""


@dataclass(frozen=True)
class Instant:
    """The network at one instant of a window. Times are seconds on the run's clock."""

    now: Snapshot
    memory: FactHistory
    roster: Roster
    phase: str = "always"
    since: float = 0.0
    """When the window opened; for a trigger, when watching began."""
    begun: float = 0.0
    """When the window's fault began."""
    zero: float = 0.0
    """The timeline's zero."""
    lately_s: float = 3.0
    """The default hold of the steady state."""
    units: Mapping[str, float] = field(default_factory=dict)
    first_onset: float | None = None
    """In ``during``, when the fault first took effect."""
    onset: float | None = None
    """In ``during``, when the fault last took effect."""
    until: float = float("inf")
    """The time up to which log lines and crashes count. A journal on disk also has the later ones."""
    missing: float = 0.0
    """The fraction of the window for which the expectation excuses coverage gaps."""
    reopened: float | None = None
    """When the present part of the window opened, if the fault flaps."""
    window_has_closed: bool = False
    """Whether the window has closed, so that no more observations will follow."""
    negated: bool = False
    selected: frozenset[tuple[Bound, str]] = frozenset()
    """The nodes that meet each ``where`` of the predicate."""
    deadline: float = float("inf")
    """In ``after``, the latest time at which a recovery may begin."""
    seam: float = field(default=float("inf"), kw_only=True)
    """In ``during``, the time from which observations belong to the recovery."""
    is_failover: bool = field(default=False, kw_only=True)
    """Whether a ``during`` is being timed: like ``after``, but a starting node counts once it responds."""
    is_standard: bool = field(default=False, kw_only=True)
    split_at: float = field(default=float("inf"), kw_only=True)
    """In a standard invariant, when a window with other waivers takes over."""

    @property
    def sample_s(self) -> float:
        """The usual sampling interval."""
        return self.memory.sample_s

    @property
    def span_start(self) -> float:
        """When the present, uninterrupted part of the window opened."""
        return self.since if self.reopened is None else self.reopened

    @property
    def has_deadline(self) -> bool:
        """Whether the window's own time limit replaces the start-up grace."""
        return self.phase in ("after", "before") and not self.is_failover

    def is_running(self, node: str) -> bool:
        """Return whether a node counts as running, so that checks apply to it.

        A node is ``starting`` from the end of a fault until its first response. It normally does not count
        yet. It does count in a ``before`` or ``after`` window (``has_deadline``), because the time limit of
        such a window already allows for the start, unless a later step has added the node. A node that the
        sample does not list counts as running.
        """
        node_view = self.now.nodes.get(node)
        if node_view is None:
            return True
        if node_view.status == "running":
            return True
        if self.is_failover:
            return bool(node_view.answers) and not self._is_stopped(node, until=self.now.t)
        if node_view.status == "starting":
            absent = self.memory.states.spans(node, State.ABSENT) if self.phase == "after" else ()
            return self.has_deadline and self.since + self.sample_s not in absent
        # Without the node that is just back, the first sample of a recovery would pass.
        is_opening = self.phase == "after" and self.now.t < self.since + _STATUS_LAG_S
        return is_opening and not self._is_stopped(node, until=self.now.t + _STATUS_LAG_S)

    def _is_stopped(self, node: str, *, until: float) -> bool:
        stops = (self.memory.states.spans(node, one) for one in (State.ABSENT, State.STOPPING, State.STOPPED))
        return any(spans.overlapping(self.now.t, until) for spans in stops)

    def honest_until(self, node: str) -> float:
        """Return when a node ceases to be honest; inf if it never does."""
        return self.memory.byzantine_since.get(node, float("inf"))

    def is_turning(self, node: str) -> bool:
        """Return whether a node is Byzantine, or will be by the next sample."""
        return node in self.now.byzantine or self.honest_until(node) <= self.now.t + self.sample_s

    def allows_gaps(self, periods: Iterable[Span]) -> bool:
        """Return whether the periods together fit into the ``missing`` share of the window so far."""
        return Spans(periods).total <= self.missing * (self.now.t - self.since)

    def at(self, t: float) -> str:
        """Format a time on the timeline."""
        return f"{t - self.zero:.1f} s"
