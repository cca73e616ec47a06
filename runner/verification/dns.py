"""Evidence of DNS failure: responses to queries before, during and after the fault.

Queries for a control name must always get a response. If they never do, no DNS server is reachable and
nothing is proved. A hostname *fails* if it gets no response, or a different one than before the fault.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from faults.conditions.dns import DnsFailure
from runner.evidence.findings.share import names
from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.claim import Claim
from runner.verification.result import TOLERANCE_S, ClaimResult, all_healed, as_commanded, three_valued

OK = "ok"


def dns_claim(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Verify the DNS failure in one interval of a fault occurrence.

    A blocked hostname that resolves as before disproves the fault. A target without a baseline, without
    queries during the fault, or whose control query failed makes the result inconclusive.
    """
    end = index.closed if interval.end is None else interval.end
    evidence: list[Evidence] = []
    unverified_reasons: list[str] = []
    heals: list[tuple[bool | None, str]] = []
    disproved = False
    # ``interval.units`` names the targets that this interval affects; None means all of them.
    nodes = [target for target in occurrence.targets if interval.units is None or target in interval.units]
    for node in nodes:
        state_midway = index.model_timeline.state((interval.start + end) / 2)
        blocked_hostnames = state_midway.get("dns", {}).get(node, ())
        before = _last_responses(index, node, 0.0, interval.start)
        after = _first_responses(index, node, end, float("inf"))
        reason = _baseline_problem(before, blocked_hostnames)
        checks = list(_checks(index, node, interval.start, end + TOLERANCE_S))
        if reason or not checks:
            unverified_reasons.append(f"{node}: {reason or 'DNS was not queried during the fault'}")
            continue
        for t, responses in checks:
            measurement = _fault_evidence(node, blocked_hostnames, before, responses, t)
            evidence.append(measurement)
            if measurement.agrees is False:
                disproved = True
            elif measurement.agrees is None:
                unverified_reasons.append(f"{node}: the control DNS query also failed")
        if not occurrence.permanent:
            heals.append(_healed(index, node, blocked_hostnames, before, after, end, evidence))
    effective = three_valued(disproved=disproved, unverified=bool(unverified_reasons) or not evidence)
    healed, heal_problem = all_healed(heals)
    reason = ""
    if effective is None:
        reason = unverified_reasons[0] if unverified_reasons else "no DNS query was sent from any node"
    measured = ClaimResult(effective, healed, evidence=tuple(evidence), why=reason, why_left=heal_problem)
    # Add the times at which the agents finished applying and removing the fault.
    return as_commanded(index, interval, end, measured)


Responses = Mapping[str, Mapping[str, Any]]


def _checks(index: JournalIndex, node: str, start: float, end: float) -> Iterator[tuple[float, Responses]]:
    """Yield (time, results) for the node's DNS checks that lie entirely within the time range."""
    for event in index.lookups:
        requested_at, t = float(event.get("asked", event["t"])), float(event["t"])
        if event["node"] == node and start <= requested_at and t <= end:
            yield t, event["hosts"]


def _last_responses(index: JournalIndex, node: str, start: float, end: float) -> Responses | None:
    """Return the results of the node's last DNS check in the time range, if any."""
    checks = list(_checks(index, node, start, end))
    return checks[-1][1] if checks else None


def _first_responses(index: JournalIndex, node: str, start: float, end: float) -> Responses | None:
    return next((responses for _, responses in _checks(index, node, start, end)), None)


def _has_response(answer: Mapping[str, Any]) -> bool:
    return bool(answer.get("answered"))


def _baseline_problem(before: Responses | None, hosts: Any) -> str:
    """Return the reason why the pre-fault results are not a usable baseline, or an empty string."""
    if before is None:
        return "DNS was not queried before the fault"
    unanswered = [host for host, response in before.items() if not _has_response(response)]
    if unanswered:
        return (
            f"DNS queries for {names(unanswered, 3)} already failed before the fault "
            f"({before[unanswered[0]].get('why')})"
        )
    missing = [host for host in hosts if host not in before]
    return f"DNS was not queried for {names(missing, 3)} before the fault" if missing else ""


def _compare_responses(before: Responses | None, responses: Responses, hosts: Any) -> tuple[str, list[str]]:
    """Return a summary of the responses and the targeted hostnames that resolved as before."""
    baseline = before or {}
    unaffected = [
        host
        for host in hosts
        if host in responses and _has_response(responses[host]) and responses[host] == baseline.get(host)
    ]
    descriptions = [
        f"{host}: {'answered' if _has_response(reply) and reply.get('why') == OK else reply.get('why')}"
        for host, reply in responses.items()
    ]
    return ", ".join(descriptions), unaffected


def _fault_evidence(
    node: str, blocked_hostnames: Any, before: Responses | None, responses: Responses, t: float
) -> Evidence:
    """Compare a node's DNS ``responses`` at time ``t``, during the fault, with those ``before`` the fault.

    The evidence disproves the fault if a blocked hostname resolves as before. Otherwise it confirms the
    fault, or is inconclusive if the control query failed too.
    """
    summary, unaffected = _compare_responses(before, responses, blocked_hostnames)
    # The control query is for a name that no fault blocks. Its response shows that DNS is reachable.
    control_ok = all(
        _has_response(response) for host, response in responses.items() if host not in blocked_hostnames
    )
    return Evidence(
        what=f"DNS queries from {node}",
        expected=f"DNS failure for {names(blocked_hostnames, 3)}",
        seen=summary,
        at_s=t,
        agrees=three_valued(disproved=bool(unaffected), unverified=not control_ok),
    )


def _healed(
    index: JournalIndex,
    node: str,
    hosts: Any,
    before: Responses | None,
    after: Responses | None,
    end: float,
    evidence: list[Evidence],
) -> tuple[bool | None, str]:
    """Check that a node resolves the blocked ``hosts`` again after a DNS fault's ``end``.

    The node's responses ``after`` the fault must equal those ``before`` it. Hostnames that another fault
    still blocks are skipped. The comparison is appended to ``evidence``.

    Return (whether the fault was healed, the problem or ""). The first is None if nothing could be compared,
    or if the control query, for a name that no fault blocks, failed too.
    """
    still_blocked = index.model_timeline.state(end + TOLERANCE_S).get("dns", {}).get(node, ())
    unblocked = [host for host in hosts if host not in still_blocked]
    if not unblocked:
        return None, f"another fault blocks the same hostnames at {node}"
    if after is None:
        return None, f"DNS was not queried from {node} after the heal"
    changed = [host for host in unblocked if host in after and after[host] != (before or {}).get(host)]
    failed_controls = [
        host for host, response in after.items() if host not in hosts and not _has_response(response)
    ]
    agrees = None if failed_controls else not changed
    summary, _ = _compare_responses(before, after, unblocked)
    evidence.append(Evidence(f"DNS queries from {node} after the heal", "answered", summary, end, agrees))
    return agrees, "" if agrees else f"DNS responses at {node} differ from those before the fault: {summary}"


CLAIMS = (Claim("dns", dns_claim, of=DnsFailure.key, lapses=("dns",)),)
