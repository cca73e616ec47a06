"""The predicate that compares a workload's success rate and latency with those before the faults.

For a deadline, its resolution is one request to each target. In ``after``, a recovery is dated by the request
that follows the last failed or slow one. If it began by the deadline, and no node has failed again in the
averaged period, the result is pending until the average passes, and unknown if the window closes first. The
average shows new failures late, so the hold counts from its first pass, and may outlast the window.

A failure is known only up to the last failed request. From the deadline on, a failing average is therefore
pending while the requests since the deadline pass, however few. With one workload, only the nodes at which
requests fail or are slow are blamed. A request that is in flight when the next fault begins, and not yet
overdue, does not count against the time before that fault.

With ``each``, the leader may change inside the averaged period, so each round of requests is paired with the
baselines by itself. A single node's ``percentile`` restarts after an outage that filled the averaged period.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import replace
from math import inf
from statistics import median_low
from typing import Annotated, Any, ClassVar, Self

from pydantic import Field, model_validator

from faults.fields import (
    DURATION,
    NUMBER,
    Duration,
    FieldParser,
    Targets,
    format_value,
    parse_duration,
    problem,
)
from runner.evidence.decision import duties
from runner.evidence.decision.targets import refuse_pick
from runner.evidence.decision.view import View
from runner.evidence.findings.evidence import Coverage, Evidence, Excess, Gap, NodeEvidence, Observed, joined
from runner.evidence.findings.logic import longest
from runner.evidence.findings.share import PercentField, names
from runner.evidence.observed.visibility import RESOLUTION_S
from runner.predicates.service import slow_spells
from runner.predicates.service.latency_tail import TAIL_REQUESTS, Tail, fewest_requests
from runner.predicates.service.request_baseline import (
    CPU_WAIT_MS,
    MIN_NODE_REQUESTS,
    ExpectedService,
    by_role,
    expected_service,
    have_roles,
    measure_baseline,
    node_baselines,
    total,
)
from runner.predicates.service.service_start import (
    end_of_outage,
    failed_after_serving,
    failing_period,
    service_start,
)
from runner.predicates.service.usual_gaps import UsualGaps, block_wait_ms
from runner.predicates.service.workload import MIN_REQUESTS, RECENT_S, WorkloadPredicate, in_percent, recent_s
from runner.predicates.service.workload_coverage import CHECK_AGENT, sending_remedy, unacknowledged_remedy
from runner.workload.history import (
    ACKNOWLEDGED,
    UNKNOWN,
    Baseline,
    Stream,
    Tally,
    WorkloadHistory,
    latency_ms,
    tally,
)

LATE_S = 0.25
"""If the load generator was later than this, failures are not blamed on the network."""
BUSY = 0.8
"""In journals that predate host stalls, CPU pressure above this explains slow responses."""
MAX_BASELINE_S = 60.0
"""The longest baseline before the first fault."""
FASTEST = 0.01
"""The fraction of responses that did not wait for a CPU, even on a busy host."""
USUAL_TAIL = 0.99
"""The quantile of the baseline's latency after which a request is overdue."""
NOISE_MS = 10.0
"""An increase in latency that is always allowed."""
_ROUNDING_TOLERANCE = 1e-9
"""Keeps floating-point error from failing a success rate that is met exactly."""
SILENT_S = 3.0
"""The longest time without a report from a running workload."""
CHECK_FAILOVER = "only other nodes accepted requests; to check that a replica takes over, expect 'available'"
MORE_REQUESTS = "increase the workload's 'rate', or lengthen 'hold'"
MORE_CPU = "use a host with more free CPU, lower the 'rate', or set 'latency' to a duration"


def _latency(value: Any) -> Any:
    """Parse ``latency``: a percentage of at least 100% as a factor, or a duration."""
    if isinstance(value, float | Duration):
        return value
    if isinstance(value, str) and (match := re.fullmatch(rf"({NUMBER})%", value)):
        if float(match[1]) < 100:
            raise problem(
                "latency",
                "'latency' {v} is below the pre-fault latency; use at least 100%, or a duration such as 2s",
                v=f"'{value}'",
            )
        return float(match[1]) / 100
    if isinstance(value, str) and value[:1].isdigit():
        return parse_duration(value)
    raise problem(
        "latency",
        (
            "{v} is not a valid latency: expected a percentage of the pre-fault median (300%) or a duration "
            "(2s)"
        ),
        v=format_value(value),
    )


LatencyField = Annotated[
    float | Duration,
    FieldParser(
        _latency,
        {"type": "string", "pattern": f"^(?:{NUMBER}%|{DURATION})$", "examples": ["300%", "2s"]},
    ),
]


def _percentile(value: Any) -> float:
    if (match := re.fullmatch(rf"p?({NUMBER})%?", str(value))) and 50 <= float(match[1]) <= 99.9:
        return float(match[1])
    raise problem(
        "percentile", "invalid 'percentile' {v}: expected 50 to 99.9, such as 99", v=format_value(value)
    )


PercentileField = Annotated[
    float, FieldParser(_percentile, {"type": ["number", "string"], "examples": [99, "p95"]})
]


class Serves(WorkloadPredicate, Targets, name="serves", short="load"):
    """Checks availability: the targets serve requests about as well as they did before the first fault.

    It evaluates the last second, or the last ten requests plus one per target if those take longer. By
    default the targets' requests are pooled, which can hide a slow node; prefer ``each``.

    The result is unknown if a crashed client, a late load generator or a host stall can explain a
    failure. If the host was busy before the faults, a relative ``latency`` may be undecidable; use a
    duration.
    """

    requires_activity = True
    allows_replicas: ClassVar[bool] = False
    """Whether ``each`` lets nodes reject every request although several others accept them."""
    share: Annotated[PercentField, Field(gt=0, le=1)] = 0.9
    """Minimum success rate, relative to the pre-fault rate. In ``before: faults`` it is absolute."""
    latency: LatencyField = 3.0
    """Maximum latency at the ``percentile``. A percentage is relative to the same percentile before the
    faults, and always allows 10 ms more. It also allows for the waits between blocks that the healthy
    network showed."""
    percentile: PercentileField = 50
    """The percentile that ``latency`` limits. Above 50, a request without a response counts as slow. p95 is
    taken from the last 100 requests and needs 20; p99 is taken from 500 and needs 100. A relative ``latency``
    needs as many before the first fault."""
    each: bool = False
    """Whether each target must pass by itself, on its own requests. Nodes may swap roles: the best node now
    may be compared with the best node before. A node that accepted nothing before the faults makes the
    result unknown, unless it follows a single leader."""

    @model_validator(mode="after")
    def _no_pick(self) -> Self:
        refuse_pick(self)
        return self

    def examine_load(self, load: WorkloadHistory, view: View) -> Evidence:
        """Compare the success rate and the latency of the latest requests with those before the faults."""
        running = view.judged(self)
        if not running:
            return Evidence(nodes={})
        recipients = [node for node in running if node in load.streams]
        if not recipients:
            return _gap(f"no requests are sent to {names(running)}", "add the nodes to the workload's 'to'")
        baseline = self._baseline(load, recipients, view)
        if isinstance(baseline, Gap):
            return self._examine_pool(load, recipients, baseline, view)
        if view.phase == "after" and (cut_at := _interrupted_at(load, recipients, baseline, view)) < inf:
            load = replace(load, counted_until=cut_at)
        examine = self._examine_each if self.each else self._examine_pool
        evidence = examine(load, recipients, baseline, view)
        if self.each and not self.allows_replicas:
            evidence = self._with_refusing_nodes(evidence, load, recipients, view)
        return self._with_hidden_slowdown(evidence, load, recipients, baseline, view)

    def _with_refusing_nodes(
        self, evidence: Evidence, load: WorkloadHistory, recipients: list[str], view: View
    ) -> Evidence:
        """Keep a node that never served from passing by comparison with itself."""
        before = self._baseline(load, list(load.streams), view)
        if isinstance(before, Gap) or not evidence.nodes:
            return evidence
        refusing = {node: own for node, own in before.by_node.items() if own.codes and not own.acknowledged}
        # The sum stays at 1 if the leader has changed.
        has_leader = sum(own.success_rate for own in before.by_node.values() if own.codes) < 1.25
        nodes, caveats = dict(evidence.nodes), evidence.caveats
        for node in (node for node in recipients if node in refusing and nodes[node][0] is Observed.MATCH):
            if has_leader and refusing[node].rejected:
                caveats = (
                    *evidence.caveats,
                    f"{names(list(refusing))} counted as read-only before the faults",
                )
            elif tally(recent_spans(load, [node], view).values()).success_rate < self.share:
                nodes[node] = Observed.GAP, "fails its requests, as it did before the first fault"
                evidence = replace(evidence, remedy="fix that node, or exclude a read-only one with 'but'")
        return replace(evidence, nodes=nodes, caveats=caveats)

    def _with_hidden_slowdown(
        self, evidence: Evidence, load: WorkloadHistory, recipients: list[str], baseline: Baseline, view: View
    ) -> Evidence:
        """Report a time in which every request was slow, if the rate is too low to move the median."""
        averaged_s, before = recent_s(load, 1 if self.each else len(recipients)), baseline.requests
        if averaged_s <= 2 * RESOLUTION_S or evidence.counterexample or not before.acknowledged:
            return evidence
        spans = recent_spans(load, recipients, view, last_s=averaged_s).values()
        limit_ms = self._limit_ms(before.quantile_ms(self.percentile / 100), view)
        usually_slow = Tail(self.percentile, [], before).slower_than(limit_ms) / before.due
        late_ms = 1000 * max(stream.late_s(start, end) for stream, start, end in spans)
        spell = slow_spells.hidden_slowdown(slow_spells.acknowledged(spans), limit_ms + late_ms, usually_slow)
        if not spell:
            return evidence
        median_ms = median_low(request.ms for request in spell)
        if median_ms <= self._gap_limit_ms(load, recipients, baseline, median_ms, limit_ms, view)[0]:
            return evidence
        if view.phase == "after":
            return replace(
                evidence, failing_period=longest([evidence.failing_period, (spell[0].due, spell[-1].due)])
            )
        text = f"all {len(spell)} requests since {view.at(spell[0].due)} were slow"
        text += f": p50 latency {_ms(median_ms)}; {_ms(limit_ms)} allowed"
        return Evidence(
            counterexample=text, distance=median_ms - limit_ms, unit="ms", excess=Excess(spell[0].due)
        )

    def _gap_limit_ms(
        self,
        load: WorkloadHistory,
        nodes: list[str],
        baseline: Baseline,
        median_ms: float,
        limit_ms: float,
        view: View,
    ) -> tuple[float, Excess | None]:
        """Return the limit for the latest median, which is higher during a usual gap between blocks."""
        if median_ms <= limit_ms or not isinstance(self.latency, float):
            return limit_ms, None
        gaps = UsualGaps.of(load, baseline, self.latency, view)
        last_s = max(2 * gaps.allowed_s, recent_s(load, len(nodes)))
        requests = slow_spells.acknowledged(recent_spans(load, nodes, view, last_s).values())
        if view.phase == "after" and view.now.t - last_s < view.deadline:  # the outage itself is no gap
            requests = list(slow_spells.after_first_spell(requests, limit_ms))
        is_usual, excess = gaps.explain(requests, limit_ms, view)
        if median_ms > gaps.limit_ms:
            return limit_ms, excess if gaps.seemed_usual(requests, limit_ms) else None
        return (gaps.limit_ms if is_usual else limit_ms), excess

    def _examine_each(
        self, load: WorkloadHistory, recipients: list[str], baseline: Baseline, view: View
    ) -> Evidence:
        recent = {node: tally(recent_spans(load, [node], view).values()) for node in recipients}
        pairings, attempts = [], []

        def attempt(requests: WorkloadHistory, usual: Mapping[str, Baseline]) -> dict[str, Evidence]:
            return {node: self._examine_pool(requests, [node], usual[node], view) for node in recipients}

        def failures(by_node: Mapping[str, Evidence]) -> int:
            return sum(bool(own.counterexample) for own in by_node.values())

        for pairing in node_baselines(baseline, recent):
            pairings.append(pairing)
            attempts.append(attempt(load, pairing))
            if not failures(attempts[-1]):
                return _of_each(attempts[-1])
        # If a role moved during the evaluated period, two nodes each have the requests of both roles.
        if have_roles(baseline):
            rounds = TAIL_REQUESTS * fewest_requests(self.percentile) + MIN_REQUESTS
            spans = recent_spans(load, recipients, view, last_s=rounds * load.streams[recipients[0]].every)
            streams = {**load.streams, **by_role(spans, pairings[0])}
            roles = attempt(replace(load, streams=streams), pairings[0])
            if not failures(roles):
                return _of_each(roles)
        return _of_each(min(attempts, key=failures))

    def _examine_pool(
        self, load: WorkloadHistory, recipients: list[str], baseline: Baseline | Gap, view: View
    ) -> Evidence:
        now = evaluation_time(load, recipients, view)
        if view.now.t - now > load.timeout + SILENT_S:
            return _gap(f"no responses were recorded since {view.at(now)}", CHECK_AGENT)
        averaged_s = recent_s(load, len(recipients))
        start = max(_counted_since(load, view), now - averaged_s)
        spans = recent_spans(load, recipients, view)
        recent_by_node = {node: tally([span]) for node, span in spans.items()}
        recent = total(recent_by_node.values())
        if recent.due < (MIN_REQUESTS if load.flawless_from is None else 1):
            text = f"only {recent.due} requests were due yet, {MIN_REQUESTS} are needed"
            if not load.run_has_finished and view.now.t - now > SILENT_S:
                text = f"a request from {view.at(now)} has no response yet"
            return Evidence(pending=Gap(text, sending_remedy(load)), is_average=view.phase == "after")

        if isinstance(baseline, Gap):
            return Evidence(gaps=(baseline,))
        needed, measured = fewest_requests(self.percentile), baseline.requests.acknowledged
        if self.percentile > 50 and isinstance(self.latency, float) and 0 < measured < needed:
            text = f"only {measured} requests were acknowledged before the first fault, {needed} are needed"
            return _gap(text, "start the first fault later, increase 'rate', or set 'latency' to a duration")
        expected = expected_service(baseline, recent_by_node)
        if expected is None:
            text = "only some nodes accept requests, and a request was not yet due at every node"
            return Evidence(pending=Gap(text, sending_remedy(load)))
        late_s = load.late_s(recipients, start, now)
        usual_limit_ms = self._limit_ms(self._usual_ms(expected), view)
        limit_ms, excess = self._gap_limit_ms(
            load, recipients, baseline, recent.median_ms or 0.0, usual_limit_ms, view
        )
        evidence = self._compare_with_baseline(load, recent, expected, late_s, limit_ms)
        if excess and (evidence.summary or evidence.unit == "ms"):
            evidence = replace(evidence, excess=excess)
        # A busy host makes the baseline worse, and so easier to match.
        is_doubtful = evidence.summary and baseline.busy
        if is_doubtful and not self._passes_best_baseline(load, recipients, recent, expected, baseline, view):
            text = "but the host was short of CPU before the faults, so the baseline is unreliable"
            return _gap(f"{evidence.summary}; {text}", MORE_CPU)
        pressure = load.busy_share(start, now)
        if evidence.counterexample and pressure > BUSY and self._timeouts_explain(recent, expected.outcomes):
            text = f"but the load generator's host was short of CPU (CPU pressure {in_percent(pressure)})"
            return _gap(f"{evidence.counterexample}; {text}", MORE_CPU)

        caveats, period, measured_from = evidence.caveats, None, None
        if evidence.summary and view.phase != "before":
            caveats = _averaging_caveats(averaged_s, recent_by_node, limit_ms)

        # After a fault, also determine when the service resumed, so that the recovery is dated correctly.
        if view.phase == "after":
            if averaged_s > RESOLUTION_S:  # the average can hide a relapse
                read_only = {node for node, usual in baseline.by_node.items() if usual.success_rate == 0}
                period = failing_period(spans, limit_ms, read_only)
            resumed = service_start(spans.values(), limit_ms)
            if evidence.summary:  # a summary means a pass
                measured_from = resumed
            elif (
                start < resumed <= view.deadline + load.every  # the last failure precedes the deadline
                and not failed_after_serving(spans.values(), limit_ms)
                and self._passes_since(resumed, spans, load, baseline, view)
            ):
                # Only requests from before the recovery fail. Wait until they have left the average.
                text = f"service resumed at {view.at(resumed)}, but too few requests were due since then"
                return Evidence(pending=Gap(text, MORE_REQUESTS))
            elif (
                evidence.counterexample
                and start < view.deadline < view.now.t + view.sample_s
                and self._passes_since(view.deadline, spans, load, baseline, view)
            ):
                # A failure is known only up to the last failed request, although the average still has it.
                text = "requests failed until shortly before the deadline, and too few were due since then"
                return Evidence(pending=Gap(text, MORE_REQUESTS))

        requests = (Coverage("requests per sample", recent.due - recent.missed),)
        is_average = measured_from is not None
        evidence = replace(
            evidence, coverage=requests, caveats=caveats, failing_period=period, measured_from=measured_from,
            is_average=is_average, may_lag=is_average,
        )  # fmt: skip
        if evidence.summary and self.percentile > 50 and recent.acknowledged and limit_ms < inf:
            evidence = replace(
                self._with_tail(evidence, load, recipients, usual_limit_ms, view), coverage=requests
            )
        elif evidence.summary and self.percentile > 50 and self.each and not recent.acknowledged:
            evidence = replace(evidence, measured_from=None)  # a replica does not date the others' recovery
        elif evidence.counterexample and not self.each:
            note = _failing_nodes_note(recent_by_node)
            evidence = replace(evidence, counterexample=evidence.counterexample + note)
            if view.phase == "after" and len(view.memory.loads) == 1:
                evidence = _by_node(evidence, load.name, recent_by_node, limit_ms)
        return evidence

    def _with_tail(
        self, passed: Evidence, load: WorkloadHistory, recipients: list[str], limit_ms: float, view: View
    ) -> Evidence:
        """Add the check of the percentile, which needs more requests than the median that has ``passed``."""
        is_recovery = view.phase == "after"
        spans = recent_spans(load, recipients, view, last_s=inf)
        if len(recipients) == 1:  # the median has shown a whole outage, which must not count again
            [(node, (stream, start, end))] = spans.items()
            start = end_of_outage(stream, start, end, limit_ms, recent_s(load, 1))
            spans = {node: (stream, start, end)}
        tail = Tail.of(self.percentile, spans, limit_ms if is_recovery else None)
        meets = tail.meets(limit_ms)
        if meets and view.window_has_closed and view.phase == "during":
            # The fault's last requests follow the last sample. The heal may have slowed them.
            heals = (end for _, end in view.memory.faults if 0 <= end - view.until < RESOLUTION_S)
            until = min(min(heals, default=view.until), load.stopped)
            tail = Tail.of(self.percentile, {n: (*span[:2], until) for n, span in spans.items()}, None)
            meets = tail.meets(limit_ms) or None
        slow = f"{tail.slower_than(limit_ms)} of the last {tail.size} requests took over {_ms(limit_ms)}"
        if meets:
            resumed = max(start for _, start, _ in tail.spans) if is_recovery else None
            return replace(passed, summary=f"{passed.summary}; {slow}", measured_from=resumed)
        if meets is None:
            gap = Gap(f"{slow}, too few for p{self.percentile:g}", MORE_REQUESTS)
            # Earlier passes say nothing about these requests. No window waits for a full sample of them.
            return Evidence(pending=gap, excess=Excess(inf, gap) if tail.slower_than(limit_ms) else None)
        late_s = max(stream.late_s(start, end) for stream, start, end in tail.spans)
        if tail.meets(limit_ms + 1000 * late_s) is not False:
            return _gap(f"{slow}; but the load generator was up to {late_s:.2f} s late", MORE_CPU)
        excess = 100 * tail.slower_than(limit_ms) / tail.size - (100 - self.percentile)
        return Evidence(counterexample=f"{slow}; p{self.percentile:g} wanted", distance=excess, unit="%")

    def _usual_ms(self, expected: ExpectedService) -> float | None:
        usual = expected.latencies
        return usual.median_ms if self.percentile == 50 else usual.quantile_ms(self.percentile / 100)

    def _passes_since(
        self,
        since: float,
        spans: Mapping[str, tuple[Stream, float, float]],
        load: WorkloadHistory,
        baseline: Baseline,
        view: View,
    ) -> bool:
        """Return whether the requests from ``since`` on, however few, are served as well as the baseline."""
        by_node = {node: tally([(stream, min(since, end), end)]) for node, (stream, _, end) in spans.items()}
        requests, expected = total(by_node.values()), expected_service(baseline, by_node)
        if expected is None or not requests.due:
            return True
        limit_ms = self._limit_ms(self._usual_ms(expected), view)
        evidence = self._compare_with_baseline(load, requests, expected, late_s=0.0, limit_ms=limit_ms)
        return bool(evidence.summary)  # only a pass has a summary

    def _steady_s(self, load: WorkloadHistory, recipients: list[str], view: View) -> float:
        """Return for how long before the timeline the workload is known to have been served."""
        return view.lately_s

    def _baseline(self, load: WorkloadHistory, recipients: list[str], view: View) -> Baseline | Gap:
        """Return the outcomes of the requests to ``recipients`` before the first fault, if enough."""
        if view.phase == "before":
            return Baseline()
        fault_free_from, first_fault = view.memory.loads.fault_free
        end = min(first_fault, load.stopped if load.run_has_finished else view.now.t)
        # Measure the recipients that were running at the end of the baseline. If none was, for example
        # because they are started later, measure the workload's other running nodes in their place.
        recipients = _running_at(view, recipients, end) or _running_at(view, load.streams, end) or recipients
        key = (*recipients, end)
        if key not in load.baselines:
            # The network was already healthy while the steady state was being confirmed, before the
            # timeline's zero. Include that time, but not the workload's warm-up.
            warm_up_end, steady_hold_s = load.ready, self._steady_s(load, recipients, view)
            if warm_up_end is not None and fault_free_from <= view.zero:
                fault_free_from = max(warm_up_end, fault_free_from - steady_hold_s)
            start = max(load.started_at, fault_free_from, end - MAX_BASELINE_S)
            load.baselines[key] = measure_baseline(load, recipients, start, end)
        measured = load.baselines[key].requests
        if measured.due >= MIN_REQUESTS and measured.acknowledged:
            return load.baselines[key]
        if measured.due >= MIN_REQUESTS:
            others_served = any(load.streams[node].acknowledged for node in load.streams.keys() - recipients)
            remedy = CHECK_FAILOVER if others_served else unacknowledged_remedy(load, view)
            return Gap(f"nothing was acknowledged by {names(recipients)} before the first fault", remedy)
        text = f"only {measured.due} requests were due before the first fault, {MIN_REQUESTS} are needed"
        return Gap(text, "start the first fault later, or increase the workload's 'rate'")

    def _compare_with_baseline(
        self, load: WorkloadHistory, recent: Tally, expected: ExpectedService, late_s: float, limit_ms: float
    ) -> Evidence:
        """Judge the ``recent`` requests. A failure is a gap if the load generator can explain it."""
        usual_rate, median_ms = expected.outcomes.success_rate, recent.median_ms
        required_acks = self.share * usual_rate * recent.due - _ROUNDING_TOLERANCE
        is_slow = median_ms is not None and median_ms > limit_ms

        text = f"{in_percent(recent.acknowledged / recent.due)} of {recent.due} requests were acknowledged"
        if median_ms is not None:
            text += f", p50 latency {_ms(median_ms)}"
        before = expected.unweighted
        if before.due:
            text += f" (before the faults: {in_percent(before.success_rate)}, {_ms(before.median_ms or 0.0)})"
        if recent.acknowledged >= required_acks and not is_slow:
            return Evidence(summary=text, distance=0.0, unit="%")

        if recent.acknowledged + recent.missed >= required_acks and recent.missed:
            remedy = sending_remedy(load) if load.client_failure else CHECK_AGENT
            return _gap(f"{text}; {recent.missed} were not sent or have no recorded response", remedy)
        too_few_acked = recent.acknowledged < required_acks
        lateness_explains = late_s > LATE_S and self._timeouts_explain(recent, expected.outcomes)
        slow_only_by_lateness = (
            not too_few_acked and median_ms is not None and median_ms - 1000 * late_s <= limit_ms
        )
        if lateness_explains or slow_only_by_lateness:
            return _gap(f"{text}; but the load generator was up to {late_s:.2f} s late", MORE_CPU)

        if too_few_acked:
            text += f"; {in_percent(self.share * usual_rate)} wanted"
            shortfall = 100 * (required_acks - recent.acknowledged) / recent.due
            return Evidence(counterexample=text, distance=shortfall, unit="%")
        text += f"; {_ms(limit_ms)} allowed"
        return Evidence(counterexample=text, distance=(median_ms or 0.0) - limit_ms, unit="ms")

    def _timeouts_explain(self, recent: Tally, before: Tally) -> bool:
        """Return whether a failure could be due to timeouts alone: a busy host rejects no request."""
        required = self.share * before.success_rate * recent.due - _ROUNDING_TOLERANCE
        return recent.due - recent.rejected >= required

    def _passes_best_baseline(
        self,
        load: WorkloadHistory,
        nodes: list[str],
        recent: Tally,
        expected: ExpectedService,
        baseline: Baseline,
        view: View,
    ) -> bool:
        """Return whether the requests also pass against the best baseline that an idle host might show."""
        # On an idle host, the median would lack the CPU wait and the load generator's delay, but would not
        # beat the fastest responses or the wait for a block.
        unloaded_ms = (self._usual_ms(expected) or 0.0) - CPU_WAIT_MS - 1000 * baseline.late_s
        best_ms = max(
            expected.latencies.quantile_ms(FASTEST) or 0.0, unloaded_ms, block_wait_ms(load, baseline, view)
        )
        # On an idle host, only the rejected requests would have failed.
        best_rate = 1 - expected.outcomes.rejected / expected.outcomes.due
        median_ms = recent.median_ms or 0.0
        limit_ms, _ = self._gap_limit_ms(
            load, nodes, baseline, median_ms, self._limit_ms(best_ms, view), view
        )
        return (
            recent.acknowledged >= self.share * best_rate * recent.due - _ROUNDING_TOLERANCE
            and median_ms <= limit_ms
        )

    def _limit_ms(self, usual_ms: float | None, view: View) -> float:
        if isinstance(self.latency, Duration):
            return 1000 * self.latency.seconds(view.units)
        return inf if usual_ms is None else max(self.latency * usual_ms, usual_ms + NOISE_MS)


def evaluation_time(load: WorkloadHistory, nodes: Iterable[str], view: View) -> float:
    """Return the time up to which these nodes' responses are recorded, or the workload's recent stop."""
    now = min(view.now.t, load.known_until(nodes), load.counted_until)
    if load.run_has_finished and now > load.stopped:
        return max(load.stopped, now - SILENT_S)
    return now


def _interrupted_at(load: WorkloadHistory, nodes: Iterable[str], baseline: Baseline, view: View) -> float:
    """Return when the first request was due that the next fault may have failed or delayed; else inf.

    Such a request was not yet overdue when that fault began, so it says nothing about the time before.
    """
    usual_ms = baseline.requests.quantile_ms(USUAL_TAIL) or 0.0
    now = view.now.t
    fault_at = min((start for start, _ in view.memory.loads.faults.values() if start > now), default=inf)
    since = fault_at - usual_ms / 1000
    if since >= now:
        return inf
    return min(
        (
            stream.due(number)
            for stream in (load.streams[node] for node in nodes)
            for number in range(stream.from_(since), min(stream.from_(now), len(stream.outcomes)))
            if (code := stream.outcomes[number]) == UNKNOWN
            or (code >= ACKNOWLEDGED and latency_ms(code) > usual_ms)
        ),
        default=inf,
    )


def _counted_since(load: WorkloadHistory, view: View) -> float:
    """Return when the workload had started, the window had opened and the fault had taken effect."""
    if view.phase == "before":
        return load.started_at
    return max(load.started_at, view.since, view.onset or 0.0, load.flawless_from or 0.0)


def recent_spans(
    load: WorkloadHistory, nodes: list[str], view: View, last_s: float | None = None
) -> dict[str, tuple[Stream, float, float]]:
    """Return each node's requests with the period to evaluate, which begins after its last downtime."""
    now = evaluation_time(load, nodes, view)
    start = max(_counted_since(load, view), now - (last_s or recent_s(load, len(nodes))))
    return {
        node: (load.streams[node], max(start, duties.owes_service_from(view, node)), now) for node in nodes
    }


def _of_each(by_node: Mapping[str, Evidence]) -> Evidence:
    """Combine the evidence of single nodes."""

    def outcome(own: Evidence) -> NodeEvidence:
        if own.counterexample:
            return Observed.MISMATCH, own.counterexample
        if own.pending:
            return Observed.PENDING, own.pending.text
        return (Observed.GAP, own.gaps[0].text) if own.gaps else (Observed.MATCH, own.summary)

    parts = by_node.values()
    worst = max(parts, key=lambda own: (bool(own.counterexample), own.distance or 0.0))
    return Evidence(
        summary="each node serves requests",
        nodes={node: outcome(own) for node, own in by_node.items()},
        remedy=next((gap.remedy for own in parts for gap in own.gaps), MORE_REQUESTS),
        caveats=tuple(dict.fromkeys(caveat for own in parts for caveat in own.caveats)),
        distance=worst.distance,
        unit=worst.unit,
        measured_from=max(
            (own.measured_from for own in parts if own.measured_from is not None), default=None
        ),
        is_average=any(own.is_average for own in parts),
        may_lag=any(own.may_lag for own in parts),
        failing_period=longest(own.failing_period for own in parts),
        excess=joined(own.excess for own in parts if bool(own.counterexample) == bool(worst.counterexample)),
    )


def _averaging_caveats(averaged_s: float, by_node: Mapping[str, Tally], limit_ms: float) -> tuple[str, ...]:
    """Describe what a pass may hide, because it averages ``averaged_s`` seconds and several nodes."""
    caveats = []
    if averaged_s > RESOLUTION_S:
        caveats.append(f"at this 'rate', 'serves' averages {averaged_s:.1f} s and can miss shorter failures")
    slow_nodes = [
        node
        for node, requests in by_node.items()
        if requests.acknowledged >= MIN_NODE_REQUESTS and (requests.quantile_ms(FASTEST) or 0.0) > limit_ms
    ]
    if slow_nodes:
        caveats.append(f"'latency' limits the median of all targets, and {names(slow_nodes)} exceeded it")
    return tuple(caveats)


def _failing_nodes_note(by_node: Mapping[str, Tally]) -> str:
    """Name the nodes at which requests failed, unless that is none or all of them."""
    failing = [node for node, requests in by_node.items() if requests.success_rate < 1]
    return f"; requests failed only at {names(failing)}" if 0 < len(failing) < len(by_node) else ""


def _by_node(failure: Evidence, name: str, by_node: Mapping[str, Tally], limit_ms: float) -> Evidence:
    """Blame a failure only on the nodes that failed a request or were slow, if there are others."""
    serving = {
        node: (Observed.MATCH, "served every request")
        for node, requests in by_node.items()
        if requests.acknowledged == requests.due > 0 and (requests.median_ms or 0.0) <= limit_ms
    }
    if not 0 < len(serving) < len(by_node):
        return failure
    nodes = dict.fromkeys(by_node, (Observed.MISMATCH, failure.counterexample)) | serving
    return replace(failure, counterexample="", mismatch=f"{name}: {failure.counterexample}", nodes=nodes)


def _gap(text: str, remedy: str) -> Evidence:
    return Evidence(gaps=(Gap(text, remedy),))


def _running_at(view: View, nodes: Iterable[str], t: float) -> list[str]:
    return [node for node in nodes if duties.owed_service(view, node, t - RECENT_S, t)]


def _ms(ms: float) -> str:
    if ms >= 1000:
        return f"{ms / 1000:.3g} s"
    return f"{ms:.2g} ms" if ms < 10 else f"{ms:.0f} ms"
