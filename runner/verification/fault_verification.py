"""Verification that each fault occurrence took effect and was healed, with the evidence.

A fault names its claims (``cut``, ``shaped``, ``down``, ``clock``, …), and ``runner.verification`` verifies
each. The result is True if all claims are confirmed, False if any is disproved, and None if measurements are
missing. A fault whose claims are confirmed must also have had an effect (``fault_effects``).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Literal

from runner.evidence.findings.share import names
from runner.records import verdict as records
from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification import aim, unattributed
from runner.verification.claim import claims, instantaneous_claims
from runner.verification.disk_wipes import unverified_wipe, wipe_evidence
from runner.verification.escapes import escape_evidence, escaped
from runner.verification.fault_effects import missing_effect
from runner.verification.result import TOLERANCE_S, ClaimResult

EndedBy = Literal["plan", "abort", "lease", "run_end"]


@dataclass(frozen=True)
class Proof:
    """The evidence for one fault occurrence, by interval. Times are on the run clock."""

    occurrence: Occurrence
    intervals: tuple[VerifiedInterval, ...]
    effective: bool | None
    healed: bool | None
    reason: str
    ended_by: EndedBy
    evidence: tuple[records.Evidence, ...] = ()
    remedy: str = ""
    """How to give the fault an effect, if it had none."""

    @property
    def effective_at(self) -> float | None:
        """The time at which the fault was first fully active; the injection time if not measured."""
        times = [interval.effective for interval in self.intervals if interval.effective is not None]
        if times:
            return times[0]
        return self.intervals[0].commanded if self.intervals else None

    @property
    def is_proved(self) -> bool:
        """Whether the fault took effect and no evidence shows that its heal failed."""
        return self.effective is True and self.healed is not False

    def _remedy(self) -> str:
        """Return the first remedy that a claim of any interval suggests, or "" if there is none."""
        for interval in self.intervals:
            for _, claim_result in interval.measured:
                if claim_result.remedy:
                    return claim_result.remedy
        return ""

    def verdict(self, zero: float) -> records.FaultVerdict:
        """Return the record for ``verdict.json``, with times relative to ``zero``."""

        def relative(t: float | None) -> float | None:
            return None if t is None else t - zero

        intervals = tuple(
            records.Interval(
                started_s=relative(interval.start),
                effective_s=relative(interval.effective),
                ended_s=relative(interval.end),
                healed_s=relative(interval.healed),
                leaked_s=interval.leaked_s,
            )
            for interval in self.intervals
        )
        evidence = tuple(
            records.Evidence(item.what, item.expected, item.seen, relative(item.at_s), item.agrees)
            for item in self.evidence
        )
        is_unverified = self.effective is None
        sides, unreached = self.occurrence.sides, self.occurrence.unreached if intervals else ()
        return records.FaultVerdict(
            name=self.occurrence.name,
            kind=records.CONTROL if self.occurrence.is_control else self.occurrence.kind,
            targets=tuple(node for node in self.occurrence.targets if node not in unreached),
            sides=() if "rest" in sides else tuple(map(len, sides.values())),
            intervals=intervals,
            ended_by=self.ended_by,
            effective=self.effective,
            healed=self.healed,
            evidence=evidence,
            permanent=self.occurrence.has_lasting_effect,
            reason=self.reason,
            remedy=(self.remedy or self._remedy()) if is_unverified else "",
        )


@dataclass(frozen=True)
class VerifiedInterval:
    """The actual times of one interval: scheduled, commanded, effective, ended and healed."""

    start: float
    commanded: float | None
    effective: float | None
    end: float | None
    healed: float | None
    leaked_s: float | None
    measured: tuple[tuple[str, ClaimResult], ...] = field(default=(), repr=False)


def prove(index: JournalIndex, only: Iterable[str] | None = None) -> dict[str, Proof]:
    """Return the proof of every journaled fault occurrence, or ``only`` of some, by name."""
    selected = index.occurrences if only is None else only
    return {name: _prove(index, index.occurrences[name]) for name in selected}


def _prove(index: JournalIndex, occurrence: Occurrence) -> Proof:
    """Verify that one fault occurrence took effect, stayed in place and was healed.

    In the result, ``effective`` and ``healed`` are True if confirmed, False if disproved, and None if
    unverified.
    """
    ended_by = _ended_by(index, occurrence)
    intervals = [_clip(index, interval) for interval in occurrence.intervals if interval.start < index.closed]
    if not intervals:
        reason = "the run ended before the fault began"
        return Proof(occurrence, intervals=(), effective=None, healed=None, reason=reason, ended_by=ended_by)

    # Leave out the targets that could no longer be observed, for example because their host was lost.
    reachable_part = _reachable_part(index, occurrence)
    if occurrence.targets and not reachable_part.targets:
        return _until_lost(index, occurrence, intervals, ended_by)
    verified = tuple(_verify_interval(index, reachable_part, interval) for interval in intervals)
    wipes = wipe_evidence(index, occurrence)
    # Besides taking effect, the fault must stay in place. Look for signs that another program removed it,
    # that a node evaded it, or that data survived a disk wipe.
    continuity_evidence = (
        *_lapses(index, occurrence, intervals),
        *escape_evidence(index, occurrence, intervals),
        *wipes,
    )
    evidence = _claim_evidence(verified) + continuity_evidence
    effective, reason = _overall(occurrence, verified, continuity_evidence)
    if effective is not True:
        # The agents' errors are the likely cause, so they come first.
        reasons = _injection_errors(index, intervals)
        if reason:
            reasons.append(reason)
        reason = "; ".join(reasons)
    healed, heal_problem = _healed(index, occurrence, verified)

    # A confirmed fault becomes unverified if a target was unreachable at its start or a wipe is unverified.
    if effective:
        unreachable_reason = _unreachable_reason(index, occurrence, intervals[0].start)
        if unverified_reason := unreachable_reason or unverified_wipe(occurrence, wipes):
            effective, reason = None, unverified_reason

    # It also becomes unverified if it began too late, or is not known to have affected the nodes.
    remedy = ""
    if effective and (no_effect := missing_effect(index, occurrence, intervals)):
        missing_evidence, remedy = no_effect
        effective = None
        reason = missing_evidence.seen
        evidence = (*evidence, missing_evidence)
    if effective and (bypass := next(unattributed.missed_traffic(index, occurrence, intervals), "")):
        effective, reason, remedy = None, bypass, unattributed.REMEDY
    if effective:
        aims = tuple(aim.aim_evidence(index, occurrence))
        evidence += aims
        if miss := next((item for item in aims if not item.agrees), None):
            effective, reason, remedy = None, miss.seen, aim.REMEDY

    # The heal is unverified if any node was lost, even one that is not a target.
    if healed and (lost := _lost_nodes(index, occurrence)):
        healed = None
        heal_problem = _unreachable_reason(index, occurrence, float("inf")) or _describe_unreachable(lost)
    return Proof(occurrence, verified, effective, healed, reason or heal_problem, ended_by, evidence, remedy)


def _until_lost(
    index: JournalIndex, occurrence: Occurrence, intervals: list[Interval], ended_by: EndedBy
) -> Proof:
    """Verify a fault whose targets all became unobservable, for example because their host was lost.

    Only the time before the first target was lost is examined. If that time confirms the fault, it counts as
    effective. Otherwise its effect is unknown, never disproved. Its heal is always unknown.
    """
    lost_at = min(index.unobservable_since[node] for node in occurrence.targets)
    reason = _unreachable_reason(index, occurrence, float("inf"))
    # Cut the intervals off at the loss.
    observed = [
        replace(interval, end=lost_at if interval.end is None else min(interval.end, lost_at))
        for interval in intervals
        if interval.start < lost_at
    ]
    verified = tuple(
        replace(_verify_interval(index, occurrence, interval), healed=None) for interval in observed
    )
    if verified and not missing_effect(index, occurrence, observed):
        effective, _ = _overall(occurrence, verified, lapses=())
        if effective:
            return Proof(
                occurrence,
                verified,
                effective=True,
                healed=None,
                reason=reason,
                ended_by=ended_by,
                evidence=_claim_evidence(verified),
            )
    return Proof(occurrence, intervals=(), effective=None, healed=None, reason=reason, ended_by=ended_by)


def _claim_evidence(verified: tuple[VerifiedInterval, ...]) -> tuple[records.Evidence, ...]:
    """Return the evidence for every claim in these intervals."""
    return tuple(item for interval in verified for _, result in interval.measured for item in result.evidence)


def _lost_nodes(index: JournalIndex, occurrence: Occurrence) -> list[str]:
    """Return the network's nodes that are no longer observable at the end of a fault occurrence."""
    end = index.closed if occurrence.end is None else occurrence.end
    return [node for node, since in index.unobservable_since.items() if since < end + TOLERANCE_S]


def _reachable_part(index: JournalIndex, occurrence: Occurrence) -> Occurrence:
    """Return the fault occurrence restricted to the targets that are still observable at its end."""
    lost = set(_lost_nodes(index, occurrence))
    return (
        replace(occurrence, targets=tuple(node for node in occurrence.targets if node not in lost))
        if lost
        else occurrence
    )


def _unreachable_reason(index: JournalIndex, occurrence: Occurrence, t: float) -> str:
    """Describe the targets that were unreachable by ``t``, or return an empty string."""
    lost_at = index.unobservable_since
    lost_targets = [node for node in occurrence.targets if node in lost_at and lost_at[node] < t]
    return _describe_unreachable(lost_targets)


def _describe_unreachable(nodes: list[str]) -> str:
    return f"{names(nodes)} {'was' if len(nodes) == 1 else 'were'} unreachable" if nodes else ""


def _clip(index: JournalIndex, interval: Interval) -> Interval:
    """Truncate a fault's interval at the end of observation. An open-ended one ends at the final heal."""
    end = index.healing if interval.end is None else min(interval.end, index.closed)
    return Interval(interval.start, end, interval.units)


def _verify_interval(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> VerifiedInterval:
    """Verify each claim in one interval, and derive when the fault took effect and was healed."""
    known_claims = [claims()[claim] for claim in _claims(occurrence, interval) if claim in claims()]
    measured = tuple((claim.name, claim.prove(index, occurrence, interval)) for claim in known_claims)
    # The change of the network state that applied the fault; ``change.done`` is when the agents finished it.
    change = index.model_timeline.near(interval.start)
    # The fault took effect when the last of its claims did, provided that all did. Likewise for the heal.
    effect_times = [result.effective_at for _, result in measured if result.effective_at is not None]
    heal_times = [result.healed_at for _, result in measured if result.healed_at is not None]
    all_effective = measured and all(result.effective is True for _, result in measured)
    all_healed = all(result.healed is True for _, result in measured)
    effective_at = max(interval.start, *effect_times) if all_effective and effect_times else None
    healed_at = max(heal_times) if all_healed and heal_times else None
    return VerifiedInterval(
        start=interval.start,
        commanded=change.done if change else None,
        effective=effective_at,
        end=interval.end,
        healed=healed_at,
        leaked_s=_longest_injection_lag_s(index, occurrence, interval, effective_at),
        measured=measured,
    )


def _longest_injection_lag_s(
    index: JournalIndex, occurrence: Occurrence, interval: Interval, effective_at: float | None
) -> float | None:
    """Return the longest period of an interval in which the fault was not active; None if none is known.

    Such a period is the delay until the fault took effect (``effective_at``), or the time for which a node
    evaded the fault until the agent found it again.
    """
    lags_s = [until - since for _, since, until in escaped(index, occurrence, interval)]
    if effective_at is not None:
        lags_s.append(max(0.0, effective_at - interval.start))
    return max(lags_s, default=None)


def _injection_errors(index: JournalIndex, intervals: list[Interval]) -> list[str]:
    """Return the errors that the agents reported while they applied these intervals, each error once.

    Such errors help to explain why a fault had no effect, but do not decide whether it had one.
    """
    changes = [index.model_timeline.near(interval.start) for interval in intervals]
    errors = [problem for change in changes if change for problem in change.problems]
    return list(dict.fromkeys(errors))


def _claims(occurrence: Occurrence, interval: Interval | VerifiedInterval) -> list[str]:
    """Return the names of the fault's claims that must be verified in one of its intervals.

    Usually these are all its claims. But a fault may claim both an instantaneous effect and a lasting one.
    Then an interval of zero length gets only the instantaneous claims, and a longer interval only the lasting
    ones.
    """
    instant_claims = occurrence.claims & instantaneous_claims()
    lasting_claims = occurrence.claims - instant_claims
    if instant_claims and lasting_claims:
        is_instant = interval.start == interval.end
        return sorted(instant_claims if is_instant else lasting_claims)
    return sorted(occurrence.claims)


def _overall(
    occurrence: Occurrence, verified: tuple[VerifiedInterval, ...], lapses: tuple[records.Evidence, ...]
) -> tuple[bool | None, str]:
    """Combine all evidence about a fault into (whether it took effect, the reason if not confirmed).

    The first value is True if confirmed, False if disproved, and None if unverified. A single piece of
    contrary evidence disproves the fault. It can come from a measured claim in ``verified``, or from
    ``lapses``, which shows whether the fault stayed in place.
    """
    refuted_evidence: list[records.Evidence] = []
    for interval in verified:
        for _, claim_result in interval.measured:
            if claim_result.effective is False:
                refuted_evidence.extend(claim_result.evidence)
    # Prefer a lapse (a period in which the fault was not in place) as the reason: it has a time range and
    # explains the other failures.
    disproof = next((item for item in [*lapses, *refuted_evidence] if item.agrees is False), None)
    if disproof:
        return False, f"{disproof.what}: {disproof.seen}"
    if not occurrence.claims:
        return None, "the fault declares no measurable effect"
    return _check_claims(occurrence, verified)


def _check_claims(occurrence: Occurrence, verified: tuple[VerifiedInterval, ...]) -> tuple[bool | None, str]:
    """Return True if every claim is confirmed in every interval, and otherwise the first other result.

    That result is False if the claim is disproved and None if it is unverified, and comes with its reason.
    """
    for verified_interval in verified:
        for claim in _claims(occurrence, verified_interval):
            claim_result = dict(verified_interval.measured).get(claim)
            if claim_result is None:
                return None, f"the fault declares the unknown claim '{claim}', which cannot be verified"
            if claim_result.effective is None:
                return None, claim_result.why or "the fault's effect was not measured"
            if not claim_result.effective:
                return False, claim_result.why or f"the measurement of '{claim}' showed no effect"
    return True, ""


def _healed(
    index: JournalIndex, occurrence: Occurrence, verified: tuple[VerifiedInterval, ...]
) -> tuple[bool | None, str]:
    """Return whether the fault was healed (None if unknown), and the reason if that is not confirmed."""
    leftovers = index.left_behind
    # There is one result per claim and interval. Its ``why_left`` explains a failed or unverified heal.
    results = [result for interval in verified for _, result in interval.measured]
    if failed := [result for result in results if result.healed is False]:
        return False, failed[0].why_left
    # The heal at the end of the run may have left something behind. Blame this fault for that, unless the
    # fault is permanent or its own heal was measured.
    if leftovers and not occurrence.permanent and any(interval.healed is None for interval in verified):
        return False, "; ".join(map(str, leftovers))
    if results and all(result.healed is True for result in results):
        return True, ""
    if occurrence.has_lasting_effect:
        return None, ""  # a fault that lasts to the end of the run has no heal to verify
    reason = next((result.why_left for result in results if result.healed is None and result.why_left), "")
    return None, reason or "the fault's removal was not measured"


def _lapses(
    index: JournalIndex, occurrence: Occurrence, intervals: list[Interval]
) -> tuple[records.Evidence, ...]:
    """Return evidence that another program removed the fault while it should have been active.

    The agents emit a ``lapsed`` event when a kernel mechanism (``what``), such as an nftables rule, is
    missing. The event counts against this fault if it concerns one of the fault's mechanisms and nodes, and
    overlaps one of its ``intervals``.
    """
    evidence = []
    known_claims = [claims()[claim] for claim in occurrence.claims if claim in claims()]
    mechanisms = {mechanism for claim in known_claims for mechanism in claim.lapses}
    for start, event in _last_reports(index.lapses):
        node = event.get("node")
        if event.get("what") not in mechanisms or (node and node not in occurrence.involved_nodes):
            continue
        reported_end = event.get("to")
        end = index.closed if reported_end is None else float(reported_end)
        if any(_overlap_s(interval, start, end) > 0 for interval in intervals):
            evidence.append(_lapse_evidence(index, event, start, end))
    return tuple(evidence)


def _last_reports(events: Iterable[Mapping[str, Any]]) -> list[tuple[float, Mapping[str, Any]]]:
    """Return each lapse's start and last report. A new clock offset shifts ``from`` between its reports."""
    reports: list[tuple[float, Mapping[str, Any]]] = []
    unended: dict[tuple[Any, ...], int] = {}
    for event in events:
        key = tuple(map(event.get, ("host", "what", "node", "detail")))
        start = float(event.get("from") or event["t"])
        if event.get("to") is None:
            unended[key] = len(reports)
        elif key in unended and start <= reports[unended[key]][0] + TOLERANCE_S:
            reports[unended.pop(key)] = (start, event)
            continue
        reports.append((start, event))
    return reports


def _overlap_s(interval: Interval, start: float, end: float) -> float:
    """Return for how long an interval overlaps the time from ``start`` to ``end``; at most 0 if never."""
    overlap_end = end if interval.end is None else min(end, interval.end)
    return overlap_end - max(start, interval.start)


def _lapse_evidence(
    index: JournalIndex, event: Mapping[str, Any], start: float, end: float
) -> records.Evidence:
    """Describe a ``lapsed`` event: a kernel mechanism was missing from ``start`` to ``end``."""
    node = event.get("node")
    until_text = "to the end" if event.get("to") is None else f"to {end - index.start:.2f} s"
    node_text = f" at {node}" if node else ""
    detail = f" ({event['detail']})" if event.get("detail") else ""
    return records.Evidence(
        what=f"{event['what']} in the kernel",
        expected="present throughout the fault",
        seen=f"missing{node_text} from {start - index.start:.2f} s {until_text}{detail}",
        at_s=start,
        agrees=False,
    )


def _ended_by(index: JournalIndex, occurrence: Occurrence) -> EndedBy:
    """Return what ended an occurrence: its plan, an expired lease, an abort, or the end of the run."""
    if index.heals and (occurrence.end is None or index.closed < occurrence.end):
        reason = index.heals[0].get("why")
        if reason == "lease":
            return "lease"
        if reason in ("abort", "interrupt", "error", "timeout"):
            return "abort"
    return "run_end" if occurrence.end is None else "plan"
