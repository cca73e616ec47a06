"""Evidence of link faults: packet statistics during and after a fault, compared with the model.

The expected value is the pair's combined condition: the network's base links plus all overlapping faults.
Only the parameters that this fault changes are checked. Pairs that are partitioned, or whose condition
changed during the measurement, are ignored.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from faults.model import SHAPES, LinkCondition, NetworkModel
from runner.judge.claims.claim import Claim
from runner.judge.claims.link_sampling import MAX_BASELINE_PAIRS, Request, chosen_pairs, own_effect, requests
from runner.judge.claims.measurement import (
    BEFORE_END_S,
    SETTLE_S,
    Measurement,
    Phase,
    Schedule,
    future_activations,
)
from runner.judge.claims.packet_stats import (
    CONFIDENCE,
    LABELS,
    PROBABILITIES,
    Match,
    MeasuredPair,
    PacketStats,
    ambiguity_reason,
    compare_parameter,
    condition,
    format_parameter,
)
from runner.judge.claims.result import TOLERANCE_S, ClaimResult, as_commanded
from runner.judge.state.index import JournalIndex
from runner.judge.state.occurrences import Interval, Occurrence
from runner.plan.changes import active_units, model_at
from runner.plan.model import Plan, PlannedOccurrence
from runner.predicates.share import names
from runner.records.events.base import since
from runner.records.events.evidence import LinksCheckEvent
from runner.records.events.writing import emit
from runner.records.verdict import Evidence

Pair = tuple[str, str]
MIN_DURATION_S = 0.5
"""The minimum duration of each measurement when links are measured twice in a phase."""
SHOWN = 3
"""The maximum number of mismatching pairs reported individually."""


@dataclass(frozen=True)
class ParameterResult:
    """The result for one link parameter in one measurement, with the reason if inconclusive."""

    part: str
    agrees: bool | None
    evidence: tuple[Evidence, ...]
    why: str = ""


def link_claim(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Verify the link conditions in one interval of a fault occurrence."""
    end = index.closed if interval.end is None else interval.end
    during = [
        c
        for c in _checks(index, interval.start, end + TOLERANCE_S)
        if c.event.get("trial") == occurrence.name
    ]
    cases = [(check, list(_cases(index, occurrence, check, interval, end))) for check in during]
    results = [f for check, of in cases for f in _findings(check, of, times=len(cases))]
    effective, why = _combine(results)
    if not results:
        why = (
            "the affected links are partitioned and cannot be measured"
            if any(_cut(index, c) for c in during)
            else "the affected links were not measured"
        )
    healed, left, after = _verify_heal(index, occurrence, [c for _, of in cases for c in of], end)
    evidence = tuple(e for f in (*results, *after) for e in f.evidence)
    measured = ClaimResult(effective, healed, evidence=evidence, why=why, why_left=left)
    return as_commanded(index, interval, end, measured)


@dataclass(frozen=True)
class _Check:
    event: LinksCheckEvent
    since: float
    until: float
    when: str = ""
    """A label suffix for a measurement taken while the fault is not active."""

    def figures(self) -> Iterator[tuple[Pair, PacketStats]]:
        late, over = float(self.event.get("late_s") or 0.0), self.event.get("over") or self.until - self.since
        for name, data in self.event["pairs"].items():
            a, _, b = name.partition(" ")
            yield (a, b), PacketStats.read(data, late, float(over))


def _checks(index: JournalIndex, start: float, end: float, when: str = "") -> list[_Check]:
    """Return the measurements that lie entirely within the time range."""
    checks = (_Check(e, float(e["from"]), float(e["to"]), when) for e in index.links)
    return [c for c in checks if start <= c.since and c.until <= end]


def _constant(index: JournalIndex, check: _Check, pair: Pair) -> LinkCondition | None:
    """Return the pair's condition during a measurement, or None if it was cut or changed."""
    changes = [c.at for c in index.line.changes if check.since < c.at <= check.until]
    times = (check.since, *changes)
    if any(index.line.is_cut(t, *pair) for t in times):
        return None
    conditions = {condition(index.line.state(t), *pair) for t in times}
    return conditions.pop() if len(conditions) == 1 else None


def _cut(index: JournalIndex, check: _Check) -> bool:
    return any(index.line.is_cut(check.since, *pair) for pair, _ in check.figures())


def _cases(
    index: JournalIndex, occurrence: Occurrence, check: _Check, interval: Interval, end: float
) -> Iterator[MeasuredPair]:
    """Yield the measured node pairs whose link conditions the fault occurrence changes.

    If any pairs involve the nodes faulted in this interval, consider only those.
    """
    cases = []
    for pair, stats in check.figures():
        expected = _constant(index, check, pair)
        if expected is not None:
            alternative = _without(index, check, pair, interval.start)
            cases.append(
                MeasuredPair(
                    pair,
                    stats,
                    expected,
                    alternative,
                    *_baseline(index, occurrence, pair, interval.start, end),
                )
            )
    units = interval.units
    touched = [c for c in cases if units is None or set(c.pair) & units]
    yield from (c for c in touched or cases if c.parts)


def _without(index: JournalIndex, check: _Check, pair: Pair, start: float) -> LinkCondition:
    """Return a node pair's link condition without this fault: as journaled, else as before the fault."""
    journaled = (check.event.get("without") or {}).get(" ".join(pair))
    if journaled is not None:
        return LinkCondition(**{k: v for k, v in journaled.items() if k in SHAPES})
    return condition(index.line.state(start - 0.01), *pair)


def _baseline(
    index: JournalIndex, occurrence: Occurrence, pair: Pair, start: float, end: float
) -> tuple[PacketStats | None, LinkCondition]:
    """Return the pair's baseline measurement and its condition at that time.

    Use the last valid measurement before the fault, otherwise the first one after it.
    """
    for check in (*reversed(_checks(index, 0.0, start + 0.01)), *_checks(index, end, float("inf"))):
        for measured_pair, stats in check.figures():
            if measured_pair == pair and not stats.doubt and stats.median is not None:
                constant = _constant(index, check, pair)
                if constant is not None:
                    return stats, constant
    return None, LinkCondition()


def _findings(check: _Check, cases: list[MeasuredPair], times: int = 1) -> Iterator[ParameterResult]:
    """Yield a result per link parameter, grouping the pairs that have the same expected value.

    ``times`` is the number of repeated measurements, for the Bonferroni correction of the confidence level.
    """
    chances = times * sum(p in PROBABILITIES for c in cases for p in c.parts)
    level = 1 - (1 - CONFIDENCE) / max(1, chances)
    groups: dict[tuple[str, Any, Any], list[MeasuredPair]] = {}
    for case in cases:
        for part in case.parts:
            groups.setdefault((part, getattr(case.asked, part), getattr(case.other, part)), []).append(case)
    for (part, *_), group in groups.items():
        yield _finding(check, part, group, level)


def _finding(check: _Check, parameter: str, group: list[MeasuredPair], level: float) -> ParameterResult:
    matches = [(c, compare_parameter(parameter, c, level)) for c in group]
    refuting = [(c, m) for c, m in matches if m.agrees is False]
    agreeing = [(c, m) for c, m in matches if m.agrees]
    if refuting:
        shown = tuple(_evidence(check, parameter, [c], m) for c, m in refuting[:SHOWN])
        return ParameterResult(parameter, False, shown)
    reason = next((m.why for _, m in matches if m.agrees is None), "")
    if agreeing and parameter in PROBABILITIES and not reason:
        reason = ambiguity_reason(parameter, [c for c, _ in agreeing], level)
    reported = agreeing or matches
    match = (
        reported[0][1]
        if len(reported) == 1
        else _summarize_pairs(parameter, [m for _, m in reported], [c for c, _ in reported])
    )
    agrees = True if agreeing and (parameter not in PROBABILITIES or not reason) else None
    evidence = _evidence(check, parameter, [c for c, _ in reported], Match(agrees, match.seen))
    return ParameterResult(parameter, agrees, (evidence,), "" if agrees else reason)


def _summarize_pairs(part: str, answers: list[Match], cases: list[MeasuredPair]) -> Match:
    """Summarize several pairs as the first pair's result and a count of the others."""
    return Match(
        answers[0].agrees,
        f"{cases[0].pair[0]}→{cases[0].pair[1]}: {answers[0].seen}; similar on {len(cases) - 1} more links",
    )


def _evidence(check: _Check, part: str, cases: list[MeasuredPair], answer: Match) -> Evidence:
    pairs = names([f"{a}→{b}" for a, b in (c.pair for c in cases)], 4)
    by = f", by {check.event['by']}" if check.event.get("by") else ""
    expected = format_parameter(part, cases[0].asked)
    return Evidence(
        f"{LABELS.get(part, part)} {pairs}{check.when}",
        expected,
        answer.seen + by,
        check.since,
        answer.agrees,
    )


def _combine(results: list[ParameterResult]) -> tuple[bool | None, str]:
    """Return (result, reason): False on any mismatch, True if every parameter was confirmed."""
    if any(f.agrees is False for f in results):
        return False, ""
    shown = {f.part for f in results if f.agrees}
    open_ = next((f for f in results if f.part not in shown), None)
    if open_ is not None:
        return None, f"{LABELS.get(open_.part, open_.part)}: {open_.why}"
    return (True, "") if results else (None, "")


def _verify_heal(
    index: JournalIndex, occurrence: Occurrence, cases: list[MeasuredPair], end: float
) -> tuple[bool | None, str, list[ParameterResult]]:
    """Check that the pairs match the model after the fault. Return (result, problem, findings)."""
    if occurrence.permanent:
        return None, "", []
    pending = {c.pair: c for c in cases}
    findings: list[ParameterResult] = []
    for check in _checks(index, end, float("inf"), " after the heal"):
        measured = []
        for pair, stats in check.figures():
            old = pending.get(pair)
            expected = _constant(index, check, pair) if old else None
            if old is not None and expected is not None and expected != old.asked:
                measured.append(MeasuredPair(pair, stats, expected, old.asked, old.base, old.base_condition))
                del pending[pair]
        findings += _findings(check, measured)
    agrees, reason = _combine(findings)
    if agrees is False:
        counterexample = next(e for f in findings for e in f.evidence if e.agrees is False)
        return False, f"{counterexample.what}: {counterexample.seen}", findings
    if not findings:
        return None, "the affected links were not measured after the heal", []
    return agrees, reason, findings


class LinkMeasurement(Measurement):
    """Measurement of links: before the first fault, at the start and end of a phase, and after."""

    compares = True

    def __init__(self, schedule: Schedule) -> None:
        super().__init__(schedule)
        self._known: dict[str, dict[Pair, LinkCondition]] = {}
        """Conditions by pair, for each occurrence that is active or awaits its heal check."""
        self._measured_as: dict[str, dict[Pair, tuple[LinkCondition, bool]]] = {}
        """Per occurrence and pair: the condition at the last measurement, and whether it was cut."""

    def forget(self, occurrences: Collection[str]) -> None:
        """Discard the state of these fault occurrences."""
        for occurrence in occurrences:
            self._known.pop(occurrence, None)
            self._measured_as.pop(occurrence, None)

    def before(self, plan: Plan, occurrences: Sequence[PlannedOccurrence], room_s: float) -> None:
        """Measure the links that these fault occurrences will change, as a baseline."""
        pairs: dict[Pair, LinkCondition] = {}
        for occurrence in occurrences:
            for t in future_activations(occurrence, self._run.timeline()):
                total = model_at(plan, t)
                found = self._pairs(occurrence, total, t)
                pairs |= {p: total.link(*p) for p in found if p not in pairs}
        if pairs:
            self._measure("", dict(list(pairs.items())[:MAX_BASELINE_PAIRS]), room_s, {})

    def begun(self, phase: Phase) -> None:
        """Schedule measurements of the links that changed since they were last measured."""
        for occurrence in phase.plan.occurrences:
            if "shaped" not in occurrence.fault.claims():
                continue
            if phase.has(occurrence):
                self._during(occurrence, phase)
            elif self._known.get(occurrence.name):
                # Only a packet train faster than the old bandwidth limit shows that the limit is gone.
                after = {
                    p: _with_rate(phase.change.model.link(*p), previous.rate_bit_s)
                    for p, previous in self._known[occurrence.name].items()
                }
                measure = partial(self._measure_after, occurrence.name, after, phase.available_s)
                self._run.at(phase.now_s + SETTLE_S, measure)

    def _pairs(self, occurrence: PlannedOccurrence, total: NetworkModel, t: float) -> list[Pair]:
        effect = own_effect(occurrence, self._run.names, t)
        return chosen_pairs(effect, total, self._run.seed, self._same_host)

    def _during(self, occurrence: PlannedOccurrence, phase: Phase) -> None:
        model, at_s, available_s, until = (
            phase.change.model,
            phase.change.at_s,
            phase.available_s,
            phase.until_s,
        )
        pairs = self._pairs(occurrence, model, at_s)
        expected = {p: model.link(*p) for p in pairs}
        others = model_at(
            phase.plan, at_s, among=[t for t in phase.plan.occurrences if t.name != occurrence.name]
        )
        without = {p: others.link(*p) for p in pairs}
        self._known.setdefault(occurrence.name, {}).update(expected)
        last = (
            None
            if until is None or active_units(occurrence.spans, until)
            else self._last_time(expected, until, available_s)
        )
        met = {p: (expected[p], model.is_cut(*p)) for p in pairs}
        each = available_s if last is None else available_s / 2
        measure = partial(self._measure_phase, occurrence.name, met, each, without)
        if pairs and self._measured_as.get(occurrence.name) != met:
            self._run.at(phase.now_s + SETTLE_S, measure)
        if pairs and last is not None:
            self._run.at(last, measure)

    def _last_time(
        self, expected: Mapping[Pair, LinkCondition], until: float, available_s: float
    ) -> float | None:
        """Return the time for a second measurement, which detects early removal of the fault.

        Return None if it does not fit in the phase. Probabilistic parameters need their full packet count.
        """
        full, half = (requests(expected, s, self._run.fleet.host_of) for s in (available_s, available_s / 2))
        by_chance = any(getattr(c, part) for c in expected.values() for part in PROBABILITIES)
        fits = sum(len(r.pairs) for r in half) == len(expected) and all(
            r.over_s >= MIN_DURATION_S for r in half
        )
        if not fits or (by_chance and [r.count for r in half] != [r.count for r in full]):
            return None
        return until - BEFORE_END_S - sum(r.lasts_s for r in half)

    def _measure_phase(
        self,
        occurrence: str,
        met: dict[Pair, tuple[LinkCondition, bool]],
        available_s: float,
        without: Mapping[Pair, LinkCondition],
    ) -> None:
        self._measured_as[occurrence] = met
        if not self._measure(
            occurrence, {p: expected for p, (expected, _) in met.items()}, available_s, without
        ):
            del self._measured_as[occurrence]

    def _measure_after(
        self, occurrence: str, after: Mapping[Pair, LinkCondition], available_s: float
    ) -> None:
        self._measured_as.pop(occurrence, None)
        if self._measure(occurrence, after, available_s, {}):
            self._known.pop(occurrence, None)

    def _same_host(self, a: str, b: str) -> bool:
        return self._run.fleet.host_of(a) == self._run.fleet.host_of(b)

    def _measure(
        self,
        occurrence: str,
        conditions: Mapping[Pair, LinkCondition],
        available_s: float,
        without: Mapping[Pair, LinkCondition],
    ) -> bool:
        """Request link measurements that fit in ``available_s`` seconds. Return whether all pairs fit."""
        batches = requests(conditions, available_s, self._run.fleet.host_of)
        for request in batches:
            self._run.ask(
                "measure",
                partial(self._measured, occurrence, request, without),
                otherwise=lambda: self._measured_as.update({occurrence: {}}),
                eye=True,
                within_s=request.within_s,
                pairs=[list(p) for p in request.pairs],
                count=request.count,
                over=request.over_s,
                rate=request.rate,
                wait=request.wait_s,
            )
        all_fit = sum(len(r.pairs) for r in batches) == len(conditions)
        if not all_fit:
            subject = (
                f"the links affected by '{occurrence}'" if occurrence else "links before the first fault"
            )
            self._run.missed(f"the phase is too short to measure {subject}: {max(0.0, available_s):.1f} s")
        return all_fit

    def _measured(
        self,
        occurrence: str,
        request: Request,
        without: Mapping[Pair, LinkCondition],
        response: Mapping[str, Any],
    ) -> None:
        emit(
            self._run.write,
            LinksCheckEvent,
            trial=occurrence or None,
            pairs=response["pairs"],
            without={" ".join(p): without[p].describe() for p in request.pairs if p in without},
            over=request.over_s,
            late_s=response.get("late_s") or 0.0,
            by=str(self._run.fleet.hello.get("capabilities", {}).get("links") or ""),
            **since(self._run.journalled(response["at"])),
            to=self._run.journalled(response["until"]),
        )


def _with_rate(condition: LinkCondition, rate: float | None) -> LinkCondition:
    return (
        condition
        if rate is None or condition.rate_bit_s is not None
        else condition | LinkCondition(rate_bit_s=rate)
    )


CLAIMS = (Claim("shaped", link_claim, of=LinkCondition.key, lapses=("links",), measure=LinkMeasurement),)
