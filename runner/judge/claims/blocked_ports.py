"""Evidence that specific ports are blocked between nodes while all other traffic passes.

Each port is probed as destination and as source port, over TCP and UDP, on the nodes that have it. A dropped
probe counts only while the pair's ordinary heartbeats pass, because absent or fully partitioned nodes are
silent on every port.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from random import Random

from faults.conditions.ports import Port, PortCut
from faults.model import NetworkModel
from runner.judge.claims.claim import Claim
from runner.judge.claims.heartbeats import Heartbeats, cut_by, monitoring_gap, verify_heal
from runner.judge.claims.measurement import Probe
from runner.judge.claims.partitions import active_midpoint, bypass_reason, traffic_across
from runner.judge.claims.result import TOLERANCE_S, ClaimResult
from runner.judge.claims.stream_measurement import StreamMeasurement
from runner.judge.state.index import JournalIndex
from runner.judge.state.occurrences import Interval, Occurrence
from runner.plan.model import Plan
from runner.plan.ports import ports_of
from runner.predicates.share import names
from runner.records.verdict import Evidence

PAIRS_PER_LINK = 2
"""The number of node pairs probed per pair of partition blocks and port."""
MAX_PROBES = 60
"""The maximum number of probes; each costs up to four packets per heartbeat.

If it would be exceeded, only one node pair is probed per pair of blocks.
"""
MAX_CANDIDATES = 8
"""The maximum number of candidate nodes sampled from a block."""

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

        A probe set up just before the fault may not pass until after the heal.
        """
        return self.passed_before(start) or self.first(True, end, self.index.last_t) is not None

    def is_closed_alone(self, start: float, end: float) -> bool:
        """Check whether probes were dropped in the interval while ordinary heartbeats passed."""
        return any(
            min(b, d, end) - max(a, c, start) > TOLERANCE_S
            for a, b in self.spans(False)
            for c, d in self.others.spans(True)
        )

    def is_hidden(self, start: float, end: float) -> bool:
        """Check whether no ordinary heartbeats passed in the interval."""
        return not any(min(b, end) - max(a, start) > TOLERANCE_S for a, b in self.others.spans(True))


def port_claim(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Verify the blocked ports in one interval of a fault occurrence."""
    start, end = interval.start, index.closed if interval.end is None else interval.end
    middle = active_midpoint(index, occurrence, interval, end)
    probed = cut_by(list(_probes(index, occurrence, middle)), start, end)
    usable = [w for w in probed if w.works(start, end)]
    passed = [e for w in usable for e in w.passed(occurrence.name, start, end)]
    moved, _ = traffic_across(index, occurrence, start, end)
    silent = [w for w in usable if w.is_closed_alone(start, end)]
    begun = [t for w in silent if (t := w.first(False, start, end)) is not None]
    evidence = [*_excluded_probes(probed, usable, start, end), *passed, *moved]
    if silent:
        text = (
            f"{len(silent)} of {len(usable)} port probes were dropped while other traffic passed: "
            f"{_describe_probes(silent)}"
        )
        evidence.append(Evidence("blocked ports", "none pass", text, min(begun, default=None), not passed))
    healed, healed_at, left = _verify_heal(index, usable, end)
    if left:
        agrees = False if healed is False else None
        evidence.append(Evidence("blocked ports after the heal", "all pass", left, end, agrees))
    why = (
        _unverified_port(index, occurrence, middle, probed, silent)
        or next((_unverified_probe(w) for w in usable if w not in silent and not w.is_hidden(start, end)), "")
        or monitoring_gap(index, start, end)
        or bypass_reason(index, occurrence)
    )
    effective = False if passed or moved else (None if why else True)
    return ClaimResult(
        effective,
        healed,
        max(begun, default=None),
        healed_at,
        tuple(evidence),
        why=why if effective is None else "",
        why_left=left,
    )


def _probes(index: JournalIndex, occurrence: Occurrence, middle: float) -> Iterator[PortHeartbeats]:
    """Yield the port probes between the fault's nodes whose port is blocked at the time ``middle``."""
    for (a, b, port, label), beats in index.port_beats.items():
        if {a, b} & occurrence.touched and _is_closed(index, (a, b), port, middle):
            name = f"{a}→{b}"
            others = Heartbeats(index, name, (a, b), index.beats.get((a, b), ()), lambda _: False)
            drops = partial(_drops, index, (a, b), port)
            side = label.split()[-1]
            yield PortHeartbeats(
                index, f"{name} at {port} ({label})", (a, b), beats, drops, port, side, others
            )


def _is_closed(index: JournalIndex, pair: Pair, port: Port, t: float) -> bool:
    closed = PortCut.between(index.line.state(t), *pair)
    return closed is not None and port in closed.ports


def _drops(index: JournalIndex, pair: Pair, port: Port, t: float) -> bool:
    """Check whether the model blocks the port, or the whole link, at ``t``."""
    return index.line.is_cut(t, *pair) or _is_closed(index, pair, port, t)


def _excluded_probes(
    probed: Sequence[PortHeartbeats], usable: Sequence[PortHeartbeats], start: float, end: float
) -> list[Evidence]:
    """Return evidence entries that list the uninformative probes and the reasons."""
    never_open = [p.name for p in probed if p not in usable]
    hidden = [p.name for p in usable if p.is_hidden(start, end)]
    return [
        Evidence("excluded ports", expected, f"{reason}: {names(excluded, 5)}", start)
        for excluded, expected, reason in (
            (never_open, "open without the fault", "never open"),
            (hidden, "other traffic passes", "no traffic passes between the nodes"),
        )
        if excluded
    ]


def _describe_probes(silent: Sequence[PortHeartbeats]) -> str:
    """Format probes as ``p2p from n1 to n3, p2p from n2 to n4``."""
    return names(list(dict.fromkeys(f"{w.port} from {w.pair[0]} to {w.pair[1]}" for w in silent)), 5)


def _unverified_port(
    index: JournalIndex,
    occurrence: Occurrence,
    t: float,
    probed: Sequence[PortHeartbeats],
    silent: Sequence[PortHeartbeats],
) -> str:
    """Describe a blocked port that has no evidence, or return an empty string.

    Each port needs a dropped probe for each pair of blocks: as both destination and source port if both sides
    have the port.
    """
    state = index.line.state(t).get(PortCut.key) or {"blocks": [], PortCut.pairs: []}
    blocks = [frozenset(b) for b in state["blocks"]]
    for i, j, ports in state[PortCut.pairs]:
        if not (blocks[i] | blocks[j]) & occurrence.touched:
            continue
        tested, blocked = (
            {(w.port, w.side) for w in probes if w.pair[0] in blocks[i] and w.pair[1] in blocks[j]}
            for probes in (probed, silent)
        )
        for port in ports:
            if not any(port == p for p, _ in blocked) or any(p == port for p, _ in tested - blocked):
                senders, receivers = (names(sorted(blocks[k]), 3) for k in (i, j))
                return f"no probe confirmed that only port {port} is blocked from {senders} to {receivers}"
    return ""


def _unverified_probe(probe: PortHeartbeats) -> str:
    return f"no probe confirmed that {probe.name} is blocked while other traffic passes"


def _verify_heal(
    index: JournalIndex, usable: Sequence[PortHeartbeats], end: float
) -> tuple[bool | None, float | None, str]:
    """Check the heal like ``verify_heal``, but be inconclusive if a pair has stayed unreachable."""
    healed, healed_at, problem = verify_heal(index, usable, end)
    away = [
        p.name for p in usable if p.state(index.last_t) is None and p.first(True, end, index.last_t) is None
    ]
    if healed and away:
        return (
            None,
            None,
            f"the heal cannot be verified because these nodes are unreachable on all ports: {names(away, 5)}",
        )
    return healed, healed_at, problem


class PortMeasurement(StreamMeasurement):
    """Measurement of heartbeats and connection traffic on the ports that will be blocked."""

    of = PortCut.key

    def probes(self, plan: Plan, models: Sequence[NetworkModel]) -> list[Probe]:
        """Choose the node pairs and ports to probe, by seed, for each pair of node groups."""
        if not any("port_cut" in occurrence.fault.claims() for occurrence in plan.occurrences):
            return []
        for each in (PAIRS_PER_LINK, 1):
            probes = self._choose_probes(plan, models, each)
            if len(probes) <= MAX_PROBES:
                return probes
        return Random(self._run.seed).sample(probes, MAX_PROBES)

    def _choose_probes(self, plan: Plan, models: Sequence[NetworkModel], each: int) -> list[Probe]:
        """Choose ``each`` pairs per link and port, preferring pairs that are not fully cut."""
        ports = ports_of(plan)
        probes: dict[Probe, None] = {}
        for model in models:
            blocks, closed = model.on_links(PortCut)
            for (i, j), cut in closed.items():
                rng = Random(f"{self._run.seed} {sorted(blocks[i])} {sorted(blocks[j])}")
                here, there = (_sample_nodes(rng, blocks[k]) for k in (i, j))
                pairs = [(a, b) for a in here for b in there if a != b]
                pairs = [p for p in pairs if not model.is_cut(*p)] or pairs
                for port in cut.ports:
                    able = [
                        p for p in pairs if isinstance(port, int) or any(port in ports.get(n, ()) for n in p)
                    ]
                    known = [p for p in able if (*p, port) in probes]
                    new = [p for p in able if p not in known]
                    chosen = rng.sample(new, min(max(0, each - len(known)), len(new)))
                    probes |= dict.fromkeys((a, b, port) for a, b in chosen)
        return list(probes)


def _sample_nodes(rng: Random, block: frozenset[str]) -> list[str]:
    return rng.sample(sorted(block), min(MAX_CANDIDATES, len(block)))


CLAIMS = (Claim("port_cut", port_claim, of=PortCut.key, lapses=("cuts",), measure=PortMeasurement),)
