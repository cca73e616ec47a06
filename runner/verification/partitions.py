"""Evidence of network partitions: heartbeats, reachability scans and connection traffic.

Heartbeats must stop and resume as planned, with 0.15 s of tolerance around each change. Pairs that were never
reachable before the fault are excluded and listed. A scan counts if it is at least 0.5 s from a change. No
TCP bytes may be acknowledged across a cut.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from math import inf

from faults.conditions.cuts import LinkCut
from runner.evidence.findings.share import names
from runner.evidence.observed.graph_algorithms import Reach, block_of
from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.claim import Claim
from runner.verification.escapes import escaped_at
from runner.verification.heartbeats import (
    Heartbeats,
    around,
    cut_by,
    longest_transit_s,
    monitoring_gap,
    stop_times,
    verify_heal,
)
from runner.verification.result import TOLERANCE_S, ClaimResult, format_span, three_valued

RETRANSMISSION_S = 120.0
"""The longest time between two TCP retransmissions on Linux."""
SCAN_MARGIN_S = 0.5
"""Margin at phase boundaries. A reachability scan takes time and may span two phases."""
NAT_UNCHECKED = (
    "paths through NAT were not ruled out, because the connections could not be sampled on every host; "
    "check the connections to the hosts, and run the trial again"
)
Pair = tuple[str, str]


def cut_claim(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Verify that a partition worked, and was healed, in one interval of a fault occurrence.

    There are three sources of evidence: heartbeats between some node pairs, reachability scans of all pairs,
    and the traffic on the nodes' own connections.

    Anything that crosses the partition disproves it. Otherwise, stopped heartbeats or a scan confirm it. The
    result is inconclusive (``effective=None``) if nothing tested the partition, or if traffic could have
    crossed it unseen.
    """
    end = index.closed if interval.end is None else interval.end
    fault_midpoint = active_midpoint(index, occurrence, interval, end)
    monitored = _pairs(index, occurrence, interval.start, end, fault_midpoint)
    # Heartbeats that did not pass even before the fault prove nothing.
    usable = _passed_before_injection(index, interval, monitored)
    excluded = [heartbeats for heartbeats in monitored if heartbeats not in usable]
    evidence = [_exclusion_evidence(excluded, interval.start)] if excluded else []

    # Look for counterexamples: heartbeats, scans and connections that crossed the partition.
    leaks = [
        item for heartbeats in usable for item in heartbeats.passed(occurrence.name, interval.start, end)
    ]
    scan_times, scan_leaks = _scan_evidence(index, occurrence, interval.start, end)
    traffic, saw_connections = traffic_across(index, occurrence, interval.start, end)
    evidence += leaks + scan_leaks + traffic

    # Look for confirmation: heartbeats that stopped. Their ``state`` is False while they are dropped.
    stopped_at = stop_times(index, usable, interval.start, end)
    stopped = [heartbeats for heartbeats in usable if heartbeats.state(fault_midpoint) is False]
    if stopped:
        text = f"heartbeats stopped on {len(stopped)} of {len(usable)} monitored node pairs"
        first_stop = min(stopped_at, default=None)
        evidence.append(Evidence("heartbeats", "none pass", text, at_s=first_stop, agrees=not leaks))

    healed, healed_at, heal_problem = verify_heal(index, usable, end)
    if heal_problem:
        agrees = False if healed is False else None
        evidence.append(
            Evidence("heartbeats after the heal", "all pass", heal_problem, at_s=end, agrees=agrees)
        )

    was_tested = usable or scan_times or saw_connections
    if not was_tested:
        reason = (
            "the node pairs were already unreachable before the fault"
            if monitored
            else "no heartbeat, reachability scan or connection tested the partition"
        )
        return ClaimResult(
            effective=None, healed=healed, evidence=tuple(evidence), why=reason, why_left=heal_problem
        )

    is_disproved = bool(leaks or scan_leaks or traffic)
    is_unobserved = bool(usable) and not stopped and not scan_times
    effective = three_valued(disproved=is_disproved, unverified=is_unobserved)

    # Look for a reason that traffic could have crossed unseen, which makes a confirmation inconclusive.
    observed_pairs = {heartbeats.pair for heartbeats in (*stopped, *excluded)}
    unmonitored_link = ""
    if not scan_times and not is_disproved:  # a scan covers every link
        unmonitored_link = _unmonitored_link(
            index, occurrence, fault_midpoint, observed_pairs, around(interval.start, end)
        )
    coverage_gap = (
        unmonitored_link
        or _never_reachable(index, occurrence, fault_midpoint, monitored)
        or monitoring_gap(index, interval.start, end)
        or bypass_reason(index, occurrence)
    )
    if effective and coverage_gap:
        effective = None

    first_scan_at = scan_times[0] if scan_times else None
    unverified_reason = coverage_gap or "the partition was too short to verify with heartbeats"
    return ClaimResult(
        effective,
        healed,
        effective_at=max(stopped_at, default=first_scan_at),
        healed_at=healed_at,
        evidence=tuple(evidence),
        why=unverified_reason if effective is None else "",
        why_left=heal_problem,
    )


def _passed_before_injection(
    index: JournalIndex, interval: Interval, pairs: list[Heartbeats]
) -> list[Heartbeats]:
    """Return the heartbeats, out of ``pairs``, that passed at any time before the partition was injected.

    The actual time of the injection counts, because the heartbeats of a step that is scheduled at run time
    may begin after the step was due.
    """
    injection = index.model_timeline.near(interval.start)
    injected_at = max(interval.start, injection.at) if injection else interval.start
    return [heartbeats for heartbeats in pairs if heartbeats.passed_before(injected_at)]


def _exclusion_evidence(excluded: list[Heartbeats], at_s: float) -> Evidence:
    """Name the node pairs that cannot verify a partition, because they were unreachable before it."""
    text = names([heartbeats.name for heartbeats in excluded], 5)
    return Evidence(
        what="excluded node pairs",
        expected="reachable before the fault",
        seen=f"unreachable before the fault: {text}",
        at_s=at_s,
    )


def active_midpoint(index: JournalIndex, occurrence: Occurrence, interval: Interval, end: float) -> float:
    """Return a run-clock time well inside a partition's interval, at which to look up its cuts.

    The time is halfway from when the agents had applied the partition to ``end``, or to the first loss of an
    involved node if that came earlier.
    """
    observable_until = min(
        (lost_at for node, lost_at in index.unobservable_since.items() if node in occurrence.involved_nodes),
        default=end,
    )
    injection = index.model_timeline.near(interval.start)
    applied_at = max(interval.start, injection.done) if injection else interval.start
    return (applied_at + min(end, observable_until)) / 2


def _pairs(
    index: JournalIndex, occurrence: Occurrence, start: float, end: float, middle: float
) -> list[Heartbeats]:
    """Return the heartbeats that a partition from ``start`` to ``end`` should drop, one entry per node pair.

    These are the pairs that include one of the occurrence's nodes, and that should be cut at ``middle``, a
    time well inside the partition.

    A pair that another fault cuts before and after this partition says little about this one. ``cut_by``
    leaves such pairs out, unless no others remain.
    """
    cut_heartbeats = [
        Heartbeats(index, f"{pair[0]}→{pair[1]}", pair, transitions, partial(_is_cut, index, pair))
        for pair, transitions in index.heartbeats.items()
        if set(pair) & occurrence.involved_nodes and index.model_timeline.is_cut(middle, *pair)
    ]
    return cut_by(cut_heartbeats, start, end)


def _is_cut(index: JournalIndex, pair: Pair, t: float) -> bool:
    return index.model_timeline.is_cut(t, *pair)


def _unmonitored_link(
    index: JournalIndex, occurrence: Occurrence, t: float, observed: set[Pair], outside: tuple[float, float]
) -> str:
    """Describe a link cut at ``t`` that has no evidence, or return an empty string.

    Each ordered pair of partition blocks needs at least one observed node pair, unless another fault also
    cuts it at the times ``outside`` this one, and so has to prove that.
    """
    for senders, receivers in _cut_links(index, occurrence, t):
        if any(a in senders and b in receivers for a, b in observed):
            continue
        pairs = ((a, b) for a in senders for b in receivers if a != b)
        if not all(_is_cut(index, pair, at) for pair in pairs for at in outside):
            source, target = names(sorted(senders), 3), names(sorted(receivers), 3)
            return f"no heartbeat or reachability scan confirmed that {source} could not reach {target}"
    return ""


def _never_reachable(index: JournalIndex, occurrence: Occurrence, t: float, pairs: list[Heartbeats]) -> str:
    """Describe a link cut at ``t`` whose probes never passed in the whole run, or return an empty string.

    ``pairs`` has the heartbeat probes of each monitored node pair. A firewall may block the probes but pass
    the nodes' traffic, so the silence of probes that never passed is no evidence of the cut.
    """
    for senders, receivers in _cut_links(index, occurrence, t):
        watched = [probe for probe in pairs if probe.pair[0] in senders and probe.pair[1] in receivers]
        if watched and not any(probe.passed_before(inf) for probe in watched):
            return (
                f"probes {names([probe.name for probe in watched], 3)} never passed, "
                "even without the partition; check that no firewall blocks UDP ports 9 and 19"
            )
    return ""


def _cut_links(
    index: JournalIndex, occurrence: Occurrence, t: float
) -> Iterator[tuple[frozenset[str], frozenset[str]]]:
    """Yield the (senders, receivers) of each cut at ``t`` that involves a node of the fault occurrence."""
    # ``blocks`` lists groups of nodes. Each (i, j) in ``cut`` drops the packets from block i to block j.
    cuts = index.model_timeline.state(t).get("cuts") or {}
    blocks = [frozenset(members) for members in cuts.get("blocks", ())]
    for i, j in cuts.get("cut", ()):
        has_node_pairs = i != j or len(blocks[i]) > 1  # a single node has no link to itself
        if (blocks[i] | blocks[j]) & occurrence.involved_nodes and has_node_pairs:
            yield blocks[i], blocks[j]


def bypass_reason(index: JournalIndex, occurrence: Occurrence, start: float = -inf, end: float = inf) -> str:
    """Describe why traffic could have bypassed the partition, or return an empty string.

    Dropped heartbeats do not prove isolation if the nodes have another path, such as a Unix socket. Only
    connection samples (``index.streams``) between ``start`` and ``end`` count. By default all do, because
    such a path exists with or without the partition.
    """
    for event in index.streams:
        is_in_range = start <= float(event["from"]) and float(event["to"]) <= end + TOLERANCE_S
        if event.get("trial") == occurrence.name and is_in_range:
            # ``beyond`` lists the node pairs that have a path which the partition cannot block.
            for a, b, reason in event.get("beyond", ()):
                return f"{a} and {b} {reason}"
    return NAT_UNCHECKED if index.pending_nat_checks.get(occurrence.name) else ""


def _scan_evidence(
    index: JournalIndex, occurrence: Occurrence, start: float, end: float
) -> tuple[list[float], list[Evidence]]:
    """Return the times of the reachability scans that tested a partition, and up to three counterexamples.

    Only scans between ``start`` and ``end`` count. A counterexample is a scan in which packets crossed a cut.
    """
    scan_times, counterexamples = [], []
    involved = occurrence.involved_nodes
    node_names = [node.name for node in index.nodes]
    margin_s = SCAN_MARGIN_S + 2 * longest_transit_s(index)
    for t, reach in index.reachability_scans:
        if not start + margin_s <= t <= end - margin_s:
            continue
        # A scan takes time, so it counts only if the active faults did not change around it.
        states_around_scan = index.model_timeline.between(t - margin_s, t + margin_s)
        if len(states_around_scan) > 1:
            continue
        # Nodes that briefly escaped the partition are reported separately.
        not_escaped = [node for node in node_names if node not in escaped_at(index, t)]
        cut_pairs = [
            (a, b)
            for a in not_escaped
            for b in not_escaped
            if (a in involved or b in involved) and index.model_timeline.is_cut(t, a, b)
        ]
        if not cut_pairs:
            continue
        scan_times.append(t)
        if leaking := _reachable_pairs(reach, cut_pairs):
            text = names([f"{a}→{b}" for a, b in leaking], 5)
            suffix = f"while '{occurrence.name}' should have been active"
            finding = f"at {t - index.start:.2f} s packets passed {text} {suffix}"
            counterexamples.append(
                Evidence(
                    "reachability scan", "no packet crosses the partition", finding, at_s=t, agrees=False
                )
            )
    return scan_times, counterexamples[:3]


def _reachable_pairs(scan: Reach, pairs: list[Pair]) -> list[Pair]:
    """Return the (sender, receiver) ``pairs`` that a scan found reachable, ignoring nodes that it lacks."""
    # A scan groups nodes with equal reachability into blocks, and lists the unreachable pairs of blocks.
    block_index = block_of(scan)
    _, cut_blocks = scan
    return [
        (a, b)
        for a, b in pairs
        if a in block_index and b in block_index and (block_index[a], block_index[b]) not in cut_blocks
    ]


def traffic_across(
    index: JournalIndex, occurrence: Occurrence, start: float, end: float
) -> tuple[list[Evidence], bool]:
    """Return evidence of traffic across the partition, and whether any connection was observed."""
    counterexamples, saw_connections = [], False
    for event in index.streams:
        since, until = float(event["from"]), float(event["to"])
        if event.get("trial") != occurrence.name or since < start or until > end + TOLERANCE_S:
            continue
        # ``moved`` lists the node pairs that transferred data, and ``idle`` counts the silent connections.
        leaking = [f"{a}–{b}" for a, b in event.get("moved", ()) if not _owes_acks(index, a, b, since)]
        saw_connections = saw_connections or bool(leaking or event.get("idle"))
        if leaking:
            text = f"data was transferred on {names(leaking, 5)} {format_span(since, until, index.start)}"
            counterexamples.append(
                Evidence(
                    "connections across the partition",
                    "no byte is acknowledged",
                    text,
                    at_s=since,
                    agrees=False,
                )
            )
    return counterexamples, saw_connections


def _owes_acks(index: JournalIndex, a: str, b: str, t: float) -> bool:
    """Return whether the open direction of a one-way cut was cut earlier, and may acknowledge old data."""
    model = index.model_timeline
    earlier = [max(one.done, t - RETRANSMISSION_S) for one in model.changes if one.done < t]
    return any(
        model.is_cut(t, receiver, sender)
        and not model.is_cut(t, sender, receiver)
        and any(model.is_cut(then, sender, receiver) for then in earlier)
        for sender, receiver in ((a, b), (b, a))
    )


CLAIMS = (Claim("cut", cut_claim, of=LinkCut.key, lapses=("cuts", "cut")),)
