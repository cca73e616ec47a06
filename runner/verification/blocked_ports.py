"""Evidence that specific ports are blocked between nodes while all other traffic passes.

Each port is probed as destination and as source port, over TCP and UDP, on the nodes that have it. A dropped
probe counts only while the pair's ordinary heartbeats pass, because absent or fully partitioned nodes are
silent on every port.

A probe that never passes, or that stops only along with all other traffic, proves nothing, so it is excluded
and listed. No other probe of that port may then pass, and no bytes may be acknowledged on the port. The cut
is healed when all its probes pass again, which is unknown for nodes that have been absent since.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from faults.conditions.ports import Port, PortCut
from runner.evidence.findings.share import names
from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.claim import Claim
from runner.verification.heartbeats import Heartbeats, cut_by, monitoring_gap, stop_times, verify_heal
from runner.verification.partitions import active_midpoint, bypass_reason, traffic_across
from runner.verification.result import TOLERANCE_S, ClaimResult, three_valued

Pair = tuple[str, str]


@dataclass(frozen=True, eq=False)
class PortHeartbeats(Heartbeats):
    """Heartbeats on one port. ``side`` is ``to`` (destination port) or ``from`` (source port)."""

    port: Port
    side: str
    others: Heartbeats
    """The pair's ordinary heartbeats."""

    def state(self, t: float) -> bool | None:
        """Return whether probes passed at ``t``; None if unknown or if no other traffic passed."""
        state = super().state(t)
        return None if state is False and self.others.state(t) is not True else state

    def works(self, start: float, end: float) -> bool:
        """Check whether probes ever pass while the port is open.

        The port is blocked from ``start`` to ``end``. A probe set up just before the fault may not pass until
        after the heal, so the time from ``end`` to the end of the journal counts too.
        """
        if self.passed_before(start):
            return True
        passed_after_heal_at = self.first(through=True, start=end, end=self.index.last_t)
        return passed_after_heal_at is not None

    def is_closed_alone(self, start: float, end: float) -> bool:
        """Check whether probes were dropped in the interval while ordinary heartbeats passed."""
        # Look for a dropped period, a passing period and the interval overlapping by more than the tolerance.
        return any(
            min(dropped_to, passing_to, end) - max(dropped_from, passing_from, start) > TOLERANCE_S
            for dropped_from, dropped_to in self.spans(through=False)
            for passing_from, passing_to in self.others.spans(through=True)
        )

    def is_hidden(self, start: float, end: float) -> bool:
        """Check whether no ordinary heartbeats passed in the interval, which hides the port's state."""
        ordinary_heartbeats = self.others
        overlaps_s = (
            min(passing_to, end) - max(passing_from, start)
            for passing_from, passing_to in ordinary_heartbeats.spans(through=True)
        )
        return not any(overlap_s > TOLERANCE_S for overlap_s in overlaps_s)


def port_claim(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Verify that a fault really blocked its ports during one interval, and that they opened afterwards.

    Any probe or data that crosses a blocked port disproves the fault. To confirm it, probes must have been
    dropped on every blocked port while other traffic between the same nodes passed. A gap in the monitoring,
    or a path around the block, leaves the fault unverified.
    """
    start = interval.start
    end = index.closed if interval.end is None else interval.end
    fault_midpoint = active_midpoint(index, occurrence, interval, end)
    on_blocked_ports = list(_probes(index, occurrence, fault_midpoint))
    probed = cut_by(on_blocked_ports, start, end)  # prefers the probes that no other fault drops

    # A probe is usable if it passes while its port is open.
    usable = [probe for probe in probed if probe.works(start, end)]
    # Evidence against the fault: probes, and the nodes' own data, that crossed a blocked port.
    leaks = [leak for probe in usable for leak in probe.passed(occurrence.name, start, end)]
    traffic, _ = traffic_across(index, occurrence, start, end)
    # Evidence for the fault: probes that were dropped while other traffic passed, and when that began.
    blocked = [probe for probe in usable if probe.is_closed_alone(start, end)]
    blocked_times = stop_times(index, blocked, start, end)
    evidence = [*_excluded_probes(probed, usable, start, end), *leaks, *traffic]
    if blocked:
        evidence.append(_drop_evidence(blocked, len(usable), blocked_times, agrees=not leaks))

    healed, healed_at, heal_problem = _verify_heal(index, usable, end)
    if heal_problem:
        agrees = False if healed is False else None  # None: the heal could not be verified
        evidence.append(
            Evidence(
                "blocked ports after the heal",
                expected="all pass",
                seen=heal_problem,
                at_s=end,
                agrees=agrees,
            )
        )

    # Find the first reason, if any, why the evidence is too weak to confirm the fault.
    probe_problems = (
        _unverified_probe(probe)
        for probe in usable
        if probe not in blocked and not probe.is_hidden(start, end)
    )
    unverified_reason = (
        _unverified_port(index, occurrence, fault_midpoint, probed, blocked)
        or next(probe_problems, "")
        or monitoring_gap(index, start, end)
        or bypass_reason(index, occurrence)
    )
    effective = three_valued(disproved=bool(leaks or traffic), unverified=bool(unverified_reason))
    return ClaimResult(
        effective,
        healed,
        effective_at=max(blocked_times, default=None),
        healed_at=healed_at,
        evidence=tuple(evidence),
        why=unverified_reason if effective is None else "",
        why_left=heal_problem,
    )


def _probes(index: JournalIndex, occurrence: Occurrence, middle: float) -> Iterator[PortHeartbeats]:
    """Yield the port probes between the fault's nodes whose port is blocked at the time ``middle``."""
    for (a, b, port, label), transitions in index.port_beats.items():
        if {a, b} & occurrence.involved_nodes and _is_closed(index, (a, b), port, middle):
            name = f"{a}→{b}"
            ordinary_heartbeats = Heartbeats(
                index, name, (a, b), index.heartbeats.get((a, b), ()), is_cut=lambda _: False
            )
            is_dropped_at = partial(_drops, index, (a, b), port)
            # The label ends with the probed side: "to" for the destination port, "from" for the source port.
            side = label.split()[-1]
            yield PortHeartbeats(
                index,
                name=f"{name} at {port} ({label})",
                pair=(a, b),
                transitions=transitions,
                is_cut=is_dropped_at,
                port=port,
                side=side,
                others=ordinary_heartbeats,
            )


def _is_closed(index: JournalIndex, pair: Pair, port: Port, t: float) -> bool:
    """Check whether the model blocks this port between the pair at ``t``."""
    port_cut = PortCut.between(index.model_timeline.state(t), *pair)
    return port_cut is not None and port in port_cut.ports


def _drops(index: JournalIndex, pair: Pair, port: Port, t: float) -> bool:
    """Check whether the model blocks the port, or the whole link, at ``t``."""
    return index.model_timeline.is_cut(t, *pair) or _is_closed(index, pair, port, t)


def _excluded_probes(
    probed: Sequence[PortHeartbeats], usable: Sequence[PortHeartbeats], start: float, end: float
) -> list[Evidence]:
    """Return evidence entries that list the probes that cannot show whether their port was blocked.

    There are two reasons. A probe that is not ``usable`` never passed, even without the fault. Or no traffic
    at all passed between its two nodes from ``start`` to ``end``, so its drops prove nothing about the port.
    """
    never_open = [probe.name for probe in probed if probe not in usable]
    hidden = [probe.name for probe in usable if probe.is_hidden(start, end)]
    evidence: list[Evidence] = []
    if never_open:
        seen = f"never open: {names(never_open, 5)}"
        evidence.append(Evidence("excluded ports", "open without the fault", seen, start))
    if hidden:
        seen = f"no traffic passes between the nodes: {names(hidden, 5)}"
        evidence.append(Evidence("excluded ports", "other traffic passes", seen, start))
    return evidence


def _drop_evidence(
    blocked: Sequence[PortHeartbeats], usable_count: int, first_drops: Sequence[float], *, agrees: bool
) -> Evidence:
    """Report that the probes ``blocked``, out of ``usable_count``, were dropped while other traffic passed.

    ``first_drops`` has the time at which each was first dropped. ``agrees`` is whether this confirms the
    fault.
    """
    text = (
        f"{len(blocked)} of {usable_count} port probes were dropped while other traffic passed: "
        f"{_describe_probes(blocked)}"
    )
    first_drop = min(first_drops, default=None)
    return Evidence("blocked ports", expected="none pass", seen=text, at_s=first_drop, agrees=agrees)


def _describe_probes(blocked: Sequence[PortHeartbeats]) -> str:
    """Format probes as ``p2p from n1 to n3, p2p from n2 to n4``."""
    descriptions = (f"{probe.port} from {probe.pair[0]} to {probe.pair[1]}" for probe in blocked)
    unique_descriptions = list(dict.fromkeys(descriptions))
    return names(unique_descriptions, 5)  # lists at most five


def _unverified_port(
    index: JournalIndex,
    occurrence: Occurrence,
    t: float,
    probed: Sequence[PortHeartbeats],
    blocked_probes: Sequence[PortHeartbeats],
) -> str:
    """Describe a port that the fault should block but that no probe confirmed; "" if there is none.

    The model at the time ``t`` lists the ports to block between *blocks*, which are groups of nodes. Each of
    these ports needs a dropped probe. ``probed`` has all probes, and ``blocked_probes`` the dropped ones.

    A port can be probed on two sides: as the destination port and as the source port. If both sides were
    probed, each needs a dropped probe.
    """
    state = index.model_timeline.state(t).get(PortCut.key) or {"blocks": [], PortCut.pairs: []}
    blocks = [frozenset(members) for members in state["blocks"]]
    # Each entry is (index of the sending block, index of the receiving block, blocked ports).
    for i, j, ports in state[PortCut.pairs]:
        if not (blocks[i] | blocks[j]) & occurrence.involved_nodes:
            continue
        # The (port, side) combinations between these blocks that were probed, and those that were dropped.
        tested = _ports_and_sides(probed, blocks[i], blocks[j])
        blocked = _ports_and_sides(blocked_probes, blocks[i], blocks[j])
        for port in ports:
            has_dropped_probe = any(probed_port == port for probed_port, _ in blocked)
            has_unconfirmed_side = any(probed_port == port for probed_port, _ in tested - blocked)
            if not has_dropped_probe or has_unconfirmed_side:
                senders, receivers = names(sorted(blocks[i]), 3), names(sorted(blocks[j]), 3)
                return f"no probe confirmed that only port {port} is blocked from {senders} to {receivers}"
    return ""


def _ports_and_sides(
    probes: Sequence[PortHeartbeats], senders: frozenset[str], receivers: frozenset[str]
) -> set[tuple[Port, str]]:
    """Return the (port, side) of each probe that goes from one of the senders to one of the receivers."""
    return {
        (probe.port, probe.side)
        for probe in probes
        if probe.pair[0] in senders and probe.pair[1] in receivers
    }


def _unverified_probe(probe: PortHeartbeats) -> str:
    return f"no probe confirmed that {probe.name} is blocked while other traffic passes"


def _verify_heal(
    index: JournalIndex, usable: Sequence[PortHeartbeats], end: float
) -> tuple[bool | None, float | None, str]:
    """Check the heal like ``verify_heal``, but be inconclusive if a pair has stayed unreachable.

    Return (result, time of heal, problem). ``usable`` are the probes that pass while their port is open, and
    ``end`` is the end of the fault. A probe's state is None while no other traffic passes.
    """
    healed, healed_at, problem = verify_heal(index, usable, end)
    # The probes that never passed after the heal, and whose state is unknown at the end of the journal.
    cut_off = [
        probe.name
        for probe in usable
        if probe.state(index.last_t) is None
        and probe.first(through=True, start=end, end=index.last_t) is None
    ]
    if healed and cut_off:
        return (
            None,
            None,
            "the heal cannot be verified because these nodes are unreachable on all ports: "
            f"{names(cut_off, 5)}",
        )
    return healed, healed_at, problem


CLAIMS = (Claim("port_cut", port_claim, of=PortCut.key, lapses=("cuts",)),)
