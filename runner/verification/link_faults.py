"""Evidence of link faults: packet statistics during and after a fault, compared with the model.

The expected value is the pair's combined condition: the network's base links plus all overlapping faults.
Only the parameters that this fault changes are checked. Pairs that are partitioned, or whose condition
changed during the measurement, are ignored.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import islice
from typing import Any

from faults.conditions.links import SHAPES
from faults.model import LinkCondition
from runner.evidence.findings.share import names
from runner.records.events.evidence import LinksCheckEvent
from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.claim import Claim
from runner.verification.packet_stats import (
    CONFIDENCE,
    LABELS,
    MAX_TESTED_BIT_S,
    PROBABILITIES,
    Match,
    MeasuredPair,
    PacketStats,
    ambiguity_reason,
    compare_parameter,
    condition,
    format_parameter,
    quantile,
)
from runner.verification.probed_port import ProbedPort
from runner.verification.result import TOLERANCE_S, ClaimResult, as_commanded

Pair = tuple[str, str]
SHOWN = 3
"""The maximum number of mismatching pairs reported individually."""
CONTROLS = 3
"""The measurements without the fault that are pooled on each side of it."""
BLOCKED = "no probe packet ever passed between these hosts; open UDP ports 61000 to 65000"
NO_ROUND_TRIP = "between hosts it is measured by round trip, but the way back is blocked or changed"
OUT_OF_REACH = "lower 'rate', or add a 'delay' to the step, which then verifies it"
INDIRECT = (
    "{} and {} are connected through a proxy or NAT that hides one from the other, so the fault misses part "
    "of their traffic; let them dial each other's own address"
)


@dataclass(frozen=True)
class ParameterResult:
    """The result for one link parameter in one measurement, with the reason if inconclusive."""

    part: str
    agrees: bool | None
    evidence: tuple[Evidence, ...]
    why: str = ""
    is_out_of_reach: bool = False


def link_claim(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Verify the link conditions in one interval of a fault occurrence."""
    end = index.closed if interval.end is None else interval.end
    # A check is one link measurement. Its ``trial`` names the fault occurrence that it was taken for.
    checks_during_fault = [
        check
        for check in _checks(index, interval.start, end + TOLERANCE_S)
        if check.event.get("trial") == occurrence.name
    ]
    measured_pairs: list[MeasuredPair] = []
    results: list[ParameterResult] = []  # one for each link parameter and expected value in each check
    for check in checks_during_fault:
        pairs = list(_affected_pairs(index, occurrence, check, interval, end))
        measured_pairs += pairs
        results += _findings(check, pairs, times=len(checks_during_fault))
    effective, reason = _combine(results)
    if not results:
        reason = (
            "the affected links are partitioned and cannot be measured"
            if any(_has_cut_pair(index, check) for check in checks_during_fault)
            else "the affected links were not measured"
        )
    indirect = [pair for check in checks_during_fault for pair in check.event.get("indirect", ())]
    if effective and indirect:
        effective, reason = None, INDIRECT.format(*indirect[0])
    healed, heal_problem, heal_results = _verify_heal(index, occurrence, measured_pairs, end)
    evidence = tuple(item for result in (*results, *heal_results) for item in result.evidence)
    measured = ClaimResult(effective, healed, evidence=evidence, why=reason, why_left=heal_problem)
    if results and all(result.is_out_of_reach for result in results):
        measured = replace(measured, remedy=OUT_OF_REACH)
    # Date the effect and the heal by when the agents finished applying and removing the fault.
    return as_commanded(index, interval, end, measured)


@dataclass(frozen=True)
class _Check:
    index: JournalIndex
    event: LinksCheckEvent
    since: float
    until: float
    when: str = ""
    """A label suffix for a measurement taken while the fault is not active."""

    @property
    def has_trains(self) -> bool:
        """Whether the measurement included a bandwidth test."""
        return any(
            data.get("offered_bit_s") or data.get("rate_bit_s") for data in self.event["pairs"].values()
        )

    def stats_by_pair(self) -> Iterator[tuple[Pair, PacketStats]]:
        """Yield each measured (sender, receiver) pair with its packet statistics."""
        scheduling_delay_s = float(self.event.get("late_s") or 0.0)
        # ``over`` is the time spent sending. Without it, take the length of the whole measurement.
        sending_s = self.event.get("over") or self.until - self.since
        for pair_name, data in self.event["pairs"].items():
            sender, _, receiver = pair_name.partition(" ")
            stats = PacketStats.read(data, scheduling_delay_s, float(sending_s))
            yield (
                (sender, receiver),
                self._one_way(stats, sender, receiver) if data.get("round_trip") else stats,
            )

    def _one_way(self, stats: PacketStats, sender: str, receiver: str) -> PacketStats:
        """Subtract the delay that the model gives the way back from a round trip between hosts."""
        measurements = (event["pairs"].get(f"{sender} {receiver}", {}) for event in self.index.links)
        if not stats.received and not any(figures.get("received") for figures in measurements):
            return replace(stats, unreliable_reason=BLOCKED, counts_valid=False)
        back = _constant_condition(self.index, self, (receiver, sender))
        if back is None or stats.median is None or stats.p90 is None:
            reason = stats.unreliable_reason or (NO_ROUND_TRIP if stats.received and not stats.rate else "")
            return replace(stats, median=None, p90=None, unreliable_reason=reason)
        back_s = max(0.0, quantile(back, 0.0))
        return replace(stats, median=stats.median - back_s, p90=stats.p90 - back_s)


def _checks(index: JournalIndex, start: float, end: float, when: str = "") -> list[_Check]:
    """Return the measurements that lie entirely within the time range.

    ``when`` is a suffix for the labels of their evidence, such as " after the heal".
    """
    checks = (_Check(index, event, float(event["from"]), float(event["to"]), when) for event in index.links)
    return [check for check in checks if start <= check.since and check.until <= end]


def _constant_condition(index: JournalIndex, check: _Check, pair: Pair) -> LinkCondition | None:
    """Return the pair's condition during a measurement, or None if it was cut or changed."""
    change_times = [
        change.at for change in index.model_timeline.changes if check.since < change.at <= check.until
    ]
    times = (check.since, *change_times)
    if any(index.model_timeline.is_cut(t, *pair) for t in times):
        return None
    probed = ProbedPort(check.event.get("port"), check.event.get("port_names", {}))
    conditions = {probed.met(condition(index.model_timeline.state(t), *pair), pair) for t in times}
    return conditions.pop() if len(conditions) == 1 else None


def _has_cut_pair(index: JournalIndex, check: _Check) -> bool:
    return any(index.model_timeline.is_cut(check.since, *pair) for pair, _ in check.stats_by_pair())


def _affected_pairs(
    index: JournalIndex, occurrence: Occurrence, check: _Check, interval: Interval, end: float
) -> Iterator[MeasuredPair]:
    """Yield the node pairs in the measurement ``check`` that can show whether a link fault is in effect.

    Each pair comes with its expected link condition, the condition that it would have without the fault, and
    a baseline measurement. A pair is skipped if those two conditions are equal, or if it was cut or changed
    during the measurement.

    The fault is active in ``interval``, until ``end``. If it affects only some of its targets in that
    interval, the pairs with one of those nodes are used. If no such pair was measured, all pairs are used.
    """
    cases = []
    for pair, stats in check.stats_by_pair():
        expected = _constant_condition(index, check, pair)
        if expected is not None:
            alternative = _condition_without_fault(index, check, pair, interval.start)
            baseline_stats, baseline_condition = _baseline(
                index, pair, interval.start, end, needs_rate=stats.rate is not None
            )
            cases.append(
                MeasuredPair(
                    pair,
                    stats,
                    expected,
                    alternative,
                    baseline_stats,
                    baseline_condition,
                    port=check.event.get("port"),
                    controls=_controls(index, pair, alternative, interval.start, end)
                    if any(getattr(expected, name) != getattr(alternative, name) for name in PROBABILITIES)
                    else (),
                )
            )
    faulted_nodes = interval.units  # None if the fault applies to all its targets
    faulted_cases = [case for case in cases if faulted_nodes is None or set(case.pair) & faulted_nodes]
    for case in faulted_cases or cases:
        if case.parameters:  # the link parameters that differ with and without the fault
            yield case


def _condition_without_fault(index: JournalIndex, check: _Check, pair: Pair, start: float) -> LinkCondition:
    """Return the link condition that a node pair would have had without the fault that began at ``start``.

    The measurement ``check`` normally records it in ``without``. Otherwise use the pair's condition just
    before the fault.
    """
    journaled = (check.event.get("without") or {}).get(" ".join(pair))
    if journaled is not None:
        parameters = {name: value for name, value in journaled.items() if name in SHAPES}
        return LinkCondition(**parameters)
    state_before_fault = index.model_timeline.state(start - 0.01)
    return condition(state_before_fault, *pair).at_port(())


def _baseline(
    index: JournalIndex, pair: Pair, start: float, end: float, *, needs_rate: bool
) -> tuple[PacketStats | None, LinkCondition]:
    """Return a measurement of the pair outside the fault, and the pair's link condition at that time.

    The fault lasts from ``start`` to ``end``. Use the last reliable measurement before it, otherwise the
    first one after it. Without any, return None and a link without impairments.
    """
    checks_before = _checks(index, 0.0, start + 0.01)  # with a tolerance of 10 ms
    checks_after = _checks(index, end, float("inf"))
    reliable = (
        (stats, baseline_condition)
        for check in (*reversed(checks_before), *checks_after)
        for measured_pair, stats in check.stats_by_pair()
        if measured_pair == pair and not stats.unreliable_reason and stats.median is not None
        if (baseline_condition := _constant_condition(index, check, pair)) is not None
    )
    first, first_condition = next(reliable, (None, LinkCondition()))
    if first is not None and first.rate is None and needs_rate:
        unlimited = (stats.rate for stats, link in reliable if stats.rate and link == first_condition)
        first = replace(first, rate=next(unlimited, None))
    return first, first_condition


def _controls(
    index: JournalIndex, pair: Pair, alternative: LinkCondition, start: float, end: float
) -> tuple[PacketStats, ...]:
    """Return the pair's nearest measurements under ``alternative`` before ``start`` and after ``end``."""
    controls: list[PacketStats] = []
    for checks in (_checks(index, 0.0, start + 0.01)[::-1], _checks(index, end, float("inf"))):
        matching = (
            stats
            for check in checks
            for measured_pair, stats in check.stats_by_pair()
            if measured_pair == pair and _constant_condition(index, check, pair) == alternative
        )
        controls += islice(matching, CONTROLS)
    return tuple(controls)


def _findings(check: _Check, cases: list[MeasuredPair], times: int = 1) -> Iterator[ParameterResult]:
    """Compare the node pairs of the measurement ``check`` with the model, and yield the results.

    There is one result for each link parameter, such as the delay, and each change of its value. For example,
    all pairs whose delay should be 100 ms instead of 0 ms share a result.

    ``times`` is how often the links are measured in all.
    """
    # Probabilities, such as loss, are tested statistically. The more tests there are, the stricter each must
    # be, so that chance does not refute the fault (Bonferroni correction).
    test_count = times * sum(parameter in PROBABILITIES for case in cases for parameter in case.parameters)
    level = 1 - (1 - CONFIDENCE) / max(1, test_count)
    groups: dict[tuple[str, Any, Any], list[MeasuredPair]] = {}
    for case in cases:
        for parameter in case.parameters:
            expected_value = getattr(case.expected, parameter)
            alternative_value = getattr(case.alternative, parameter)
            groups.setdefault((parameter, expected_value, alternative_value), []).append(case)
    for (parameter, *_), group in groups.items():
        yield _finding(check, parameter, group, level)


def _finding(check: _Check, parameter: str, group: list[MeasuredPair], level: float) -> ParameterResult:
    """Decide whether the node pairs in ``group`` have the expected value of one link parameter.

    One mismatching pair refutes the value. Otherwise one matching pair confirms it. A probability, such as
    loss, is harder to confirm. No pair may be inconclusive, and all their packets together must rule out the
    alternative value, such as no loss. ``level`` is the confidence level of these tests.
    """
    # A comparison's ``agrees`` is True for a match, False for a mismatch, and None if it is inconclusive.
    compared = [(case, compare_parameter(parameter, case, level)) for case in group]
    refuting = [(case, comparison) for case, comparison in compared if comparison.agrees is False]
    agreeing = [(case, comparison) for case, comparison in compared if comparison.agrees]
    if refuting:
        counterexamples = tuple(
            _evidence(check, parameter, [case], comparison) for case, comparison in refuting[:SHOWN]
        )
        return ParameterResult(parameter, False, counterexamples)

    # No pair refutes the value, so it is either confirmed or inconclusive.
    inconclusive_reason = next(
        (comparison.why for _, comparison in compared if comparison.agrees is None), ""
    )
    is_confirmed = bool(agreeing)
    if is_confirmed and parameter in PROBABILITIES:
        if not inconclusive_reason:
            inconclusive_reason = ambiguity_reason(parameter, [case for case, _ in agreeing], level)
        is_confirmed = not inconclusive_reason
    agrees = True if is_confirmed else None

    # The evidence describes the matching pairs, or all pairs if none matches.
    reported = agreeing or compared
    cases = [case for case, _ in reported]
    comparisons = [comparison for _, comparison in reported]
    summary = comparisons[0] if len(comparisons) == 1 else _summarize_pairs(parameter, comparisons, cases)
    evidence = _evidence(check, parameter, cases, Match(agrees, summary.seen))
    if is_confirmed:
        return ParameterResult(parameter, True, (evidence,))
    is_out_of_reach = any(comparison.is_out_of_reach for comparison in comparisons)
    return ParameterResult(parameter, None, (evidence,), inconclusive_reason, is_out_of_reach)


def _summarize_pairs(parameter: str, matches: list[Match], cases: list[MeasuredPair]) -> Match:
    """Summarize several pairs as the first pair's result and a count of the others."""
    first_match = matches[0]
    source, target = cases[0].pair
    return Match(
        first_match.agrees, f"{source}→{target}: {first_match.seen}; similar on {len(cases) - 1} more links"
    )


def _evidence(check: _Check, parameter: str, cases: list[MeasuredPair], match: Match) -> Evidence:
    """Build the evidence entry for one link parameter, measured on these pairs."""
    links = [f"{sender}→{receiver}" for sender, receiver in (case.pair for case in cases)]
    pairs = names(links, most=4)
    if port := check.event.get("port"):
        pairs += f" at port {port}"
    # ``by`` names the mechanism that shaped the links.
    method = f", by {check.event['by']}" if check.event.get("by") else ""
    expected = format_parameter(parameter, cases[0].expected)  # the same for all these pairs
    return Evidence(
        what=f"{LABELS.get(parameter, parameter)} {pairs}{check.when}",
        expected=expected,
        seen=match.seen + method,
        at_s=check.since,
        agrees=match.agrees,
    )


def _combine(results: list[ParameterResult]) -> tuple[bool | None, str]:
    """Return (result, reason): False on any mismatch, True if every parameter was confirmed.

    One traffic class applies all parameters of a link, so the others vouch for a limit that is out of reach.
    """
    if any(result.agrees is False for result in results):
        return False, ""
    # ``part`` is the link parameter. One agreeing result confirms it, even if others are inconclusive.
    confirmed = {result.part for result in results if result.agrees}
    if confirmed:
        confirmed |= {result.part for result in results if result.is_out_of_reach}
    unconfirmed = next((result for result in results if result.part not in confirmed), None)
    if unconfirmed is not None:
        return None, f"{LABELS.get(unconfirmed.part, unconfirmed.part)}: {unconfirmed.why}"
    return (True, "") if results else (None, "")


def _verify_heal(
    index: JournalIndex, occurrence: Occurrence, cases: list[MeasuredPair], end: float
) -> tuple[bool | None, str, list[ParameterResult]]:
    """Check that the pairs match the model after the fault. Return (result, problem, findings).

    ``cases`` are the pairs as measured during the fault, which ended at ``end``.
    """
    if occurrence.permanent:
        return None, "", []
    unchecked_pairs = {case.pair: case for case in cases}
    findings: list[ParameterResult] = []
    # Judge each pair by the first measurement in which its condition differs from that during the fault.
    for check in _checks(index, end, float("inf"), when=" after the heal"):
        after_heal = list(_pairs_after_heal(index, check, unchecked_pairs))
        for case in after_heal:
            former_limit = case.alternative.rate_bit_s if "rate_bit_s" in case.parameters else None
            if check.has_trains or not former_limit or former_limit > MAX_TESTED_BIT_S:
                del unchecked_pairs[case.pair]
        findings += _findings(check, after_heal)
    agrees, reason = _combine(findings)
    if agrees is False:
        counterexample = next(
            item for finding in findings for item in finding.evidence if item.agrees is False
        )
        return False, f"{counterexample.what}: {counterexample.seen}", findings
    if not findings:
        return None, "the affected links were not measured after the heal", []
    return agrees, reason, findings


def _pairs_after_heal(
    index: JournalIndex, check: _Check, faulted_pairs: Mapping[Pair, MeasuredPair]
) -> Iterator[MeasuredPair]:
    """Yield the pairs in the measurement ``check`` that should no longer have a fault's link condition.

    ``faulted_pairs`` has the pairs as measured during the fault. The condition that they had then becomes the
    alternative that ``check`` must rule out.
    """
    for pair, stats in check.stats_by_pair():
        during_fault = faulted_pairs.get(pair)
        if during_fault is None or during_fault.port != check.event.get("port"):
            continue
        expected = _constant_condition(index, check, pair)
        if expected is not None and expected != during_fault.expected:
            yield MeasuredPair(
                pair,
                stats,
                expected,
                alternative=during_fault.expected,
                base=during_fault.base,
                base_condition=during_fault.base_condition,
                is_after_heal=True,
            )


CLAIMS = (Claim("shaped", link_claim, of=LinkCondition.key, lapses=("links",)),)
