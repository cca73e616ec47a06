"""The damage that a run recorded, whether or not an expectation checks for it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from math import inf

from runner.evidence.finality.blocks.points import EMPTY
from runner.evidence.findings.share import names
from runner.evidence.observed.fact_history import FactHistory
from runner.evidence.observed.process_index import Crash
from runner.evidence.observed.stops import Stop
from runner.judge.excuses.host_stalls import HostStalls
from runner.judge.verdict.node_versions import declared_version
from runner.records.blind_spots import Incident
from runner.records.checks import DAMAGE
from runner.records.standard_checks import AppliedWaiver
from runner.records.stops import StopVerdict
from runner.records.verdict import WorkloadVerdict
from runner.scenario.model import Group, Network
from runner.state.history import History
from runner.state.index import JournalIndex

FINAL = "finalized"
STALLED_SHARE = 0.25
"""A host stall that takes this fraction of a stop timeout may be why the node missed it."""
AMPLE_SHARE = 0.5
"""A later version must meet a default stop timeout of which the first one used at most this fraction."""


def incidents(index: JournalIndex, history: History) -> tuple[Incident, ...]:
    """Return the first finality conflict, then each node's first crash."""
    # A network with several layers has one fact history for each. Otherwise ``by_layer`` is empty.
    layers = history.memory.by_layer.values() or (history.memory,)
    conflicts = (conflict for memory in layers for conflict in _conflict(index, history, memory))
    return (*islice(conflicts, 1), *_crashes(index))


def recorded_damage(found: Iterable[Incident], workloads: Mapping[str, WorkloadVerdict]) -> set[str]:
    """Return the kinds of damage among the incidents ``found`` and the workloads' lost writes."""
    kinds = {one.kind for one in found if one.is_damage}
    return {*kinds, *(DAMAGE["nothing_lost"].kind for load in workloads.values() if load.lost)}


def waived_writes(
    workloads: Mapping[str, WorkloadVerdict], waivers: Iterable[AppliedWaiver], index: JournalIndex
) -> Iterator[Incident]:
    """Yield the lost and duplicated writes that no check reports, because of a waiver."""
    waived, end_s = {one.check for one in waivers if not one.nodes}, index.closed - index.start
    for name, load in workloads.items():
        for check, count, verb in (
            ("nothing_lost", load.lost, "lost"),
            ("nothing_twice", load.duplicated, "duplicated"),
        ):
            if count and check in waived:
                text = f"{name}: the network {verb} at least {count} of {load.sent} writes"
                yield Incident(DAMAGE[check].kind, end_s, (), text, waived=True)


def stop_verdicts(index: JournalIndex, network: Network | None = None) -> Iterator[StopVerdict]:
    """Yield how each graceful stop ended."""
    groups = {node: group for group in (network.groups if network else ()) for node in group.members}
    stalls = HostStalls.of(index)
    for stop in index.honest_stops:
        group = groups.get(stop.node) if stop.outcome == "forced" else None
        duration_s, line = stop.end - stop.began if stop.end < inf else None, stop.text or ""
        yield StopVerdict(
            stop.node,
            stop.began - index.start,
            duration_s,
            stop.timeout_s,
            stop.code,
            stop.forced,
            stop.outcome,
            line,
            overdue=bool(network and group and _is_overdue(stop, group, network, index, stalls)),
            version=declared_version(index, group, stop.node, stop.process_started) if group else "",
        )


def _is_overdue(stop: Stop, group: Group, network: Network, index: JournalIndex, stalls: HostStalls) -> bool:
    if stop in index.accepted_stops:
        return False
    is_declared = group.stop_s() is not None or network.driver in ("docker", "kubernetes")
    is_owed = is_declared or _previous_stopped_quickly(stop, group, index)
    return is_owed and stalls.lost_s(stop.began, stop.end) < STALLED_SHARE * stop.timeout_s


def _previous_stopped_quickly(stop: Stop, group: Group, index: JournalIndex) -> bool:
    """Return whether the node's first version showed that the default timeout is ample for this program."""

    def is_first_version(one: Stop) -> bool:
        return declared_version(index, group, one.node, one.process_started) == (group.version or "")

    earlier = [one for one in index.honest_stops if one.node == stop.node and is_first_version(one)]
    return bool(earlier) and all(
        one.outcome == "clean" and one.end - one.began <= AMPLE_SHARE * stop.timeout_s for one in earlier
    )


def _crashes(index: JournalIndex) -> Iterator[Incident]:
    """Yield each node's first crash, then the nodes that only exited during their deployment."""
    by_node: dict[str, list[Crash]] = {}
    for crash in sorted(index.honest_crashes, key=lambda crash: crash.t):
        if crash.t <= index.judged_until:
            by_node.setdefault(crash.node, []).append(crash)
    for node, (first, *later) in by_node.items():
        at_s = first.t - index.start
        when = f"at {at_s:.1f} s" if at_s >= 0 and index.zero is not None else "before the steady state"
        repeats_text = f" {len(later) + 1} times, first" if later else ""
        yield Incident(
            "crash", at_s, (node,), f"{node} crashed{repeats_text} {when} ({first.how})", first.text
        )
    run_start_s = -index.start  # incident times count from the timeline's start
    for node in sorted(index.processes.deployment_exits - by_node.keys() - index.byzantine.at(-inf)):
        yield Incident(
            "crash", run_start_s, (node,), f"{node} exited and was restarted during its deployment"
        )


def _conflict(index: JournalIndex, history: History, memory: FactHistory) -> Iterator[Incident]:
    """Yield an incident for the lowest height at which nodes finalized different blocks, if there is one.

    ``memory`` is the fact history of the network or of one layer. Only the network's members are compared.
    """
    ledger = memory.ledgers.get(FINAL)
    if not ledger:
        return
    for height in sorted(ledger.forked):
        # A side is the members that reported the same block, as node → time of its first report.
        sides = []
        for reporters in ledger.rivals(height).values():
            side = {node: reporters[node] for node in history.roster.members if node in reporters}
            if side:
                sides.append(side)
        sides.sort(key=len, reverse=True)
        if len(sides) > 1:
            # The conflict began when a second block was first reported.
            first_report_times = sorted(min(side.values()) for side in sides)
            at_s = first_report_times[1] - index.start
            groups = " against ".join(names(list(side), 3) for side in sides[:3])
            text = f"conflicting blocks were finalized at height {height} at {at_s:.1f} s: {groups}"
            if len(sides) == 2 and (lacking := ledger.reports[height].get(EMPTY)):
                text = (
                    f"{names(list(lacking), 3)} had no block at the finalized height {height} at {at_s:.1f} s"
                )
                text += ": the block is lost there, or the chains conflict"
            nodes = tuple(dict.fromkeys(node for side in sides for node in side))
            yield Incident("conflict", at_s, nodes, text)
            return
