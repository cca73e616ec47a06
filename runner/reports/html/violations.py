"""Explains each violated expectation: when it failed, on which nodes, and which charts show it.

A bound or a predicate on a fact plots that fact; text and boolean facts are labelled bars. ``agree`` and
``no_conflict`` show each node's hash at the fork, or its height against the allowed lag. Graph predicates
plot peer counts, ``up`` and ``no_crash`` node states, ``log`` the matching journal entries, and workload
predicates the affected or acknowledged requests per node. A lost or duplicated write is dated to the first
such write, or to the first fault if that is later.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from math import inf
from typing import Any, cast

from faults.bounds import threshold
from faults.fields import Bound
from runner.judge.signals.expressions import bare_cause, conjuncts, leaves
from runner.predicates.facts.bounds import GRAPH_FACTS
from runner.predicates.service.workload import WorkloadPredicate
from runner.records.cause import Cause, Observation
from runner.records.seriousness import failure_rank
from runner.reports.digest.violation import (
    causes_of,
    distinct_violations,
    failing_nodes,
    observed,
    title,
)
from runner.reports.html.log_reading import printable
from runner.reports.html.register_anomalies import unordered_operations
from runner.reports.html.request_histories import LABELS, Anomalies, count_track, success_track
from runner.reports.html.timeline import Scale, failure_time
from runner.reports.html.tracks import Track
from runner.reports.run_chart import window
from runner.scenario.model import Is, Named, Not, Scenario
from runner.scenario.observers.layers import declarations
from runner.state.index import JournalIndex
from runner.workload.history import WorkloadHistory

MAX_VIOLATIONS = 8
MAX_MATCHES = 4
_ANOMALIES = {"nothing_lost": "lost", "nothing_twice": "duplicated", "no_stale_read": "stale"}
_AVAILABILITY = ("up", "no_crash")


@dataclass(frozen=True)
class Chart:
    """A track to plot per node, with the condition that it had to meet."""

    track: str
    expected: str = ""
    bound: float | None = None
    lag: int | None = None
    """If set, the bound is this far below the highest node."""


@dataclass
class Violation:
    """A violated expectation, with times since the steady state."""

    name: str
    at_s: float
    nodes: Sequence[str]
    seen: Sequence[tuple[str, Observation]]
    causes: Sequence[Cause] = field(default=(), kw_only=True)
    charts: list[Chart] = field(default_factory=list)
    matches: set[tuple[str, str]] = field(default_factory=set)
    """The forbidden log lines, as (node, start of the line)."""
    request: Mapping[str, Any] | None = None
    """The history of the first affected request."""

    def causes_of(self, leaf: Is | Named) -> list[Cause]:
        """Return the causes that concern one of the expectation's conditions; none if it held."""
        leaf_subject = bare_cause(leaf)
        return [
            cause
            for cause in self.causes
            if Cause(cause.condition, cause.fact, cause.pattern) == leaf_subject
        ]

    def rank(self, leaf: Is | Named) -> int:
        """Return a sort key that puts the conditions that failed first."""
        return min(map(self.causes.index, self.causes_of(leaf)), default=len(self.causes))

    def node_groups(self) -> list[tuple[str, str, bool]]:
        """Return (node names, finding, whether any fails) as in the digest. A statement has no names."""
        return [
            (
                names,
                one.text if one.height is None else f"{one.text} at height {one.height}",
                not set(one.nodes).isdisjoint(self.nodes),
            )
            for names, one in self.seen
        ]


def violated_facts(scenario: Scenario, verdict: Mapping[str, Any]) -> list[str]:
    """Return the facts that the violated expectations examine."""
    facts = (cause.fact for row in _violated(verdict) for cause in subjects(scenario, row))
    return list(dict.fromkeys(filter(None, facts)))


def _violated(verdict: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the violations in the digest's order, followed by those that it lists as repeats."""
    groups = distinct_violations(verdict)
    return [*(rows[0] for rows in groups), *(row for rows in groups for row in rows[1:])]


def _causes(row: Mapping[str, Any]) -> list[Cause]:
    return [Cause.from_json(cause) for cause in row.get("causes", ())]


def subjects(scenario: Scenario, row: Mapping[str, Any]) -> list[Cause]:
    """Name the conditions behind a row of the verdict."""
    return [bare_cause(leaf) for leaf, _ in _conditions(scenario, row)]


def _conditions(scenario: Scenario, row: Mapping[str, Any]) -> Iterator[tuple[Is | Named, bool]]:
    """Yield the conditions behind a row of the verdict, and whether each is negated."""
    # A row's name may extend its expectation's name, so the longest matching name is the right one.
    candidates = [
        expectation
        for expectation in scenario.expect
        if row["name"].startswith(expectation.name) and expectation.phase == row["phase"]
    ]
    if not candidates:
        return
    best_match = max(candidates, key=lambda expectation: len(expectation.name))
    for part in conjuncts(best_match.that):
        yield from ((leaf, isinstance(part, Not)) for leaf in leaves(part))


@dataclass
class Explainer:
    """Builds the violations of one run. ``times`` are those of the report's samples."""

    scenario: Scenario
    verdict: Mapping[str, Any]
    index: JournalIndex
    times: Sequence[float]
    blocks: Sequence[str]
    """The facts whose values are blocks."""
    tracks: dict[str, Track] = field(default_factory=dict)
    """The additional tracks that the charts need."""

    def violations(self, scale: Scale) -> list[Violation]:
        """Return the most serious violations, in the digest's order."""
        return [self._explain(row, scale) for row in _violated(self.verdict)[:MAX_VIOLATIONS]]

    def _explain(self, row: Mapping[str, Any], scale: Scale) -> Violation:
        """Build the violation for a row of the verdict, with the charts of its failed conditions first."""
        start, end = window(row, self.verdict.get("faults", ()), scale.start_s, scale.end_s)
        conditions = list(_conditions(self.scenario, row))
        causes = causes_of(row) or sorted(_causes(row), key=lambda cause: failure_rank([cause]))
        causes += (cause for cause in _causes(row) if cause not in causes)
        at_s = failure_time(row, max(start, end))
        violation = Violation(title(row), at_s, failing_nodes(row), observed(row), causes=causes)
        failed_first = sorted(conditions, key=lambda condition: violation.rank(condition[0]))
        for leaf, negated in failed_first:
            violation.charts += self._charts(leaf, negated, violation, start)
        is_unavailable = any(
            one.kind == "unresponsive" or one.condition in _AVAILABILITY for one in causes[:1]
        )
        if is_unavailable:  # nodes were down or silent, so their states are the most relevant chart
            violation.charts.insert(0, Chart("state"))
        else:
            violation.charts.append(Chart("state"))
        return violation

    def _charts(self, leaf: Is | Named, negated: bool, violation: Violation, start: float) -> list[Chart]:
        """Return the charts that show one condition (``leaf``) of a violated expectation.

        The condition is a bound on a fact (``Is``) or a named predicate; ``negated`` means that it is under
        ``not``. ``start`` is when the expectation's window opened, in seconds since the steady state. Each
        chart names a track: the per-node series to plot, such as a fact or ``degree`` (the number of peers).
        """
        fact = bare_cause(leaf).fact
        prefix = "not " if negated else ""
        track = "height" if fact == "head" else fact  # a head block is plotted by its height
        if isinstance(leaf, Is):
            share_text = "" if leaf.share == "all" else f" on {leaf.share} of the nodes"
            expected = f"{prefix}{leaf.bound}{share_text}"
            if fact in GRAPH_FACTS:
                return [Chart("degree", expected)]
            return [Chart(track, expected, bound=self._limit(leaf.bound))]
        predicate = leaf.predicate
        if predicate.uses_workload:
            check = cast("WorkloadPredicate", predicate)
            return list(self._workload_charts(check, violation, violation.causes_of(leaf)))
        if predicate.report_chart == "log":
            return [self._log_chart(bare_cause(leaf).pattern, negated, violation, start)]
        expected = prefix + predicate.name + (f": {fact}" if fact else "")
        if predicate.report_chart == "degree":
            return [Chart("degree", expected)]
        # For any other predicate, plot its fact. After a fork, show the nodes' block hashes first.
        # ``lag`` is how far a node may be below the highest one.
        lag = predicate.charted_lag(of_blocks=fact in self.blocks)
        charted = conflict_heights(self.verdict, [fact]).get(fact)  # the page has the hashes of one height
        forked = any(cause.kind == "fork" and cause.height == charted for cause in violation.causes_of(leaf))
        hashes = [Chart(f"hash:{fact}", expected)] if forked else []
        return [*hashes, Chart(track, expected, lag=lag)] if fact else []

    def _limit(self, bound: Bound) -> float | None:
        """Return a bound's value as a number for the chart, or None if it is not a finite number."""
        number = threshold(bound, self.scenario.network.units)
        is_hash = isinstance(bound.value, str) and bound.op in ("==", "!=") and bound.fact in self.blocks
        if not number or abs(number.value) == inf or is_hash:
            return None
        is_observed = any(bound.fact in group.facts for group in declarations(self.scenario.network).values())
        return number.value / 2**20 if bound.fact == "memory" and not is_observed else number.value  # in MiB

    @property
    def _run_times(self) -> list[float]:
        """The sample times on the run's clock."""
        return [self.index.start + t for t in self.times]

    def _log_chart(self, pattern: str, negated: bool, violation: Violation, start: float) -> Chart:
        """Chart each node's count of matching log lines. For a forbidden pattern, note the first matches.

        Lines count from ``start``, in seconds since the steady state. ``negated`` means that the pattern is
        forbidden. The counts are added to ``self.tracks``, and the matches to ``violation``.
        """
        since = self.index.start + start
        key = f"log:{start}:{pattern}"
        lines = {
            info.name: list(self.index.logs.lines(info.name, pattern, since, inf))
            for info in self.index.nodes
        }
        times = {node: [line.end for line in node_lines] for node, node_lines in lines.items()}
        self.tracks[key] = count_track(key, f"Log entries with '{pattern}'", times, self._run_times)
        if not negated:
            return Chart(key, expected="at least 1", bound=1)
        first_matches = [
            (node, printable(lines[node][0].text)) for node in violation.nodes if lines.get(node)
        ]
        violation.matches.update(first_matches[:MAX_MATCHES])
        return Chart(key, expected="none", bound=0)

    def _workload_charts(
        self, predicate: WorkloadPredicate, violation: Violation, causes: Sequence[Cause]
    ) -> Iterator[Chart]:
        """Yield a chart for each workload that a violated predicate checks, with its data in ``self.tracks``.

        If the predicate looks for anomalies (lost, duplicated or stale requests), the chart counts them by
        node. For any other predicate, it shows the success rate.

        ``violation`` is updated too. It gets an example request, and nodes if it has none. Its time
        (``at_s``) moves to that of a register anomaly, or of the first lost or duplicated write.
        """
        kind = _ANOMALIES.get(predicate.name)
        # For a register workload, show the operations that cannot be linearized.
        if predicate.registers and (history := unordered_operations(self.index, causes)):
            anomaly_s, _ = history["steps"][-1]
            violation.request, violation.at_s = history, max(0.0, anomaly_s)
        for load in self.index.loads.values():
            if predicate.load not in (None, load.name):  # the predicate checks another workload
                continue
            key = f"{kind or 'acknowledged'}:{load.name}"
            # The keys of the requests that the verdict blames. A cause without a workload applies to all.
            request_keys = {cause.key for cause in causes if cause.workload in ("", load.name)}
            if kind is None:
                if key not in self.tracks:
                    self.tracks[key] = success_track(key, load, self._run_times)
                yield Chart(key, predicate.name)
            elif request_keys and (send_times_by_node := Anomalies(load, kind).by_node()):
                self.tracks[key] = self._anomaly_track(key, load, kind, send_times_by_node)
                violation.nodes = violation.nodes or list(send_times_by_node)
                violation.request = self._blamed_request(load, kind, request_keys)
                if kind != "stale":  # the loss is discovered at the end, but a fault caused it earlier
                    violation.at_s = min(violation.at_s, self._first_anomaly_s(send_times_by_node))
                yield Chart(key, expected="none", bound=0)

    def _anomaly_track(
        self, key: str, load: WorkloadHistory, kind: str, affected: Mapping[str, list[float]]
    ) -> Track:
        """Build the track ``key``, which counts each node's lost, duplicated or stale requests (``kind``).

        ``affected`` maps nodes to the send times of those requests. Unaffected readers get a count of 0.
        """
        nodes = (*load.running_readers, *load.reads.readers, *affected)
        send_times = {node: affected.get(node, []) for node in nodes}
        return count_track(key, f"{LABELS[kind]} by time sent ({load.name})", send_times, self._run_times)

    def _blamed_request(
        self, load: WorkloadHistory, kind: str, request_keys: Collection[object]
    ) -> Mapping[str, Any]:
        """Return the history of a lost, duplicated or stale request (``kind``) to show in the report.

        Prefer one of the ``request_keys`` that the verdict blames, and otherwise take the first anomaly.
        """
        histories = Anomalies(load, kind).histories(self.verdict.get("faults", ()), self.index.start)
        return next((history for history in histories if history["key"] in request_keys), histories[0])

    def _first_anomaly_s(self, affected: Mapping[str, list[float]]) -> float:
        """Return when the first anomalous request was sent, or the first fault's time if that is later.

        ``affected`` maps nodes to the send times of such requests. The result counts from the steady state.
        """
        first_sent_s = min(times[0] for times in affected.values()) - self.index.start
        return max(first_sent_s, first_fault_s(self.verdict))


def first_fault_s(verdict: Mapping[str, Any]) -> float:
    """Return the start of the first fault, or 0 without faults."""
    starts = (span.get("started_s") for fault in verdict.get("faults", ()) for span in fault["intervals"])
    return min((float(start) for start in starts if start is not None), default=0.0)


def conflict_heights(verdict: Mapping[str, Any], facts: Sequence[str]) -> dict[str, int]:
    """Return the height at which the verdict reports different hashes, for each of these facts."""
    causes = [cause for row in _violated(verdict) for cause in _causes(row) if cause.fact in facts]
    return {
        fork_cause.fact: fork_cause.height
        for fork_cause in reversed(causes)  # so that each fact's first fork wins
        if fork_cause.kind == "fork" and fork_cause.height is not None
    }
