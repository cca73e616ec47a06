"""The distinct ways in which one trial failed."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from runner.evidence.findings.share import names
from runner.judge.live.live_judge import LiveJudge
from runner.networks.drivers import nodes_of
from runner.predicates.service.available import Available
from runner.records.cause import BOUND, Cause
from runner.records.migration.verdicts import symptom as generalized
from runner.records.seriousness import LIVENESS, failure_rank
from runner.records.verdict import ExpectationVerdict, FaultVerdict, Verdict
from runner.scenario.model import Scenario
from runner.state.occurrences import Event
from runner.workload.history import WorkloadHistory
from runner.workload.losses import AffectedWrite, affected_writes, may_be_more, missing

REPLICA = LIVENESS - 0.5
"""The rank of writes that only some nodes lack: below safety, above liveness."""
RECOVERY = LIVENESS + 0.5
"""The rank of a failed recovery, which is below a broken invariant."""
_DATED_BY_HISTORY = ("nothing_lost", "linearizable")


@dataclass(frozen=True)
class Symptom:
    """One failure. Its ``key`` omits the details that vary between trials, such as nodes and heights."""

    key: str
    reason: str
    title: str = "An expectation is violated"
    rank: float = RECOVERY
    """The most serious symptom has the lowest rank."""
    group: str = ""
    """The expectation of a liveness condition. Those that fail under one schedule are one finding."""
    at_s: float | None = None
    """When the failure began, in timeline seconds."""
    outage_under: tuple[str, ...] = ()
    """The kinds of fault that were active in a violation of ``available``, as all of these look alike."""
    nodes: tuple[str, ...] = ()
    """The nodes that lack the first missing write."""


def symptoms_of(scenario: Scenario, verdict: Verdict, journal: Iterable[Event] = ()) -> list[Symptom]:
    """Return a symptom for each failed condition, the worst first. ``journal`` is read only if needed."""
    violations = [e for e in verdict.expectations if e.verdict == "violated"]
    has_history = any(cause.condition in _DATED_BY_HISTORY for e in violations for cause in e.causes)
    loads, zero = _workloads(scenario, journal) if has_history else ({}, 0.0)
    symptoms: list[Symptom] = []
    for violation in violations:
        for cause in violation.causes:
            symptom, load = _symptom(violation, cause, verdict.faults), loads.get(cause.workload)
            losses: list[Symptom] = []
            if load and cause.condition == "nothing_lost" and load.read_back is not None:
                losses = list(_loss_symptoms(load, scenario, zero))
            elif load and load.register and load.register.anomalies:
                symptom = replace(symptom, at_s=load.register.anomalies[0].t - zero)
            symptoms += [replace(s, reason=f"{violation.name}: {s.reason}") for s in losses] or [symptom]
        if not violation.causes:
            symptom = untyped_symptom(scenario, f"{violation.name}: {violation.reason}")
            symptoms.append(replace(symptom, rank=_liveness_rank(violation), at_s=violation.failed_s))
    return sorted({symptom.key: symptom for symptom in symptoms}.values(), key=lambda symptom: symptom.rank)


def untyped_symptom(scenario: Scenario, reason: str) -> Symptom:
    """Return the symptom of a failure that has no recorded cause."""
    return Symptom(generalized(reason, {node.name for node in nodes_of(scenario.network)}), reason)


def _liveness_rank(violation: ExpectationVerdict) -> float:
    return LIVENESS if violation.phase == "always" else RECOVERY


def _symptom(violation: ExpectationVerdict, cause: Cause, faults: Collection[FaultVerdict]) -> Symptom:
    rank = failure_rank([cause])
    is_safety = rank < LIVENESS
    # The expectation's reason describes all its causes, so it must not be used if they are reported apart.
    is_mixed = len(violation.causes) > 1 and failure_rank(violation.causes) < LIVENESS
    reason = (cause.reason if is_mixed else "") or violation.reason
    # The name of a standard recovery ends with its last step, which varies between trials.
    name = violation.name.partition(" (")[0] if violation.standard else violation.name
    group = "" if is_safety else name
    output = re.sub(r"\w*\d\w*", "#", cause.output)
    condition = cause.fact if cause.condition == BOUND else cause.condition
    kinds: list[str] = []
    if cause.condition == Available.name:
        kinds = sorted({fault.kind for fault in faults if _is_active(fault, violation.failed_s)}) or ["none"]
    return Symptom(
        key=repr((group, cause.condition, cause.fact, cause.pattern, cause.kind, cause.workload, output)),
        reason=f"{violation.name}: {reason}",
        title=f"`{condition}` is violated" if is_safety or violation.phase != "after" else "No recovery",
        rank=rank if is_safety else _liveness_rank(violation),
        group=group,
        at_s=violation.failed_s,
        outage_under=tuple(kinds),
    )


def _is_active(fault: FaultVerdict, at_s: float | None) -> bool:
    return at_s is not None and any(
        one.started_s is not None and one.started_s <= at_s and (one.ended_s is None or at_s <= one.ended_s)
        for one in fault.intervals
    )


def _workloads(scenario: Scenario, journal: Iterable[Event]) -> tuple[Mapping[str, WorkloadHistory], float]:
    """Return the workloads' histories, and the start of the timeline on their clock."""
    judge = LiveJudge(replace(scenario, expect=()))
    for event in journal:
        judge.feed(event)
    return judge.history.memory.loads, judge.history.zero or 0.0


def _loss_symptoms(load: WorkloadHistory, scenario: Scenario, zero: float) -> Iterator[Symptom]:
    """Tell apart the writes that are lost, those with a wrong value, and those that only a minority lacks."""
    stakes = {node.name: node.stake for node in nodes_of(scenario.network)}
    quorum = scenario.network.quorum if scenario.network.has_quorum else 1 / 2
    losses = missing(load)
    wrong = list(affected_writes(load, losses.wrong))
    wrong_keys, complete_readers = {write.key for write in wrong}, {*load.running_readers} - {*losses.unread}
    lost: list[AffectedWrite] = []
    unreplicated: list[AffectedWrite] = []
    for write in affected_writes(load, losses.lost):
        other_stake = sum(stake for node, stake in stakes.items() if node not in write.readers)
        survives = complete_readers - {*write.readers} and other_stake > quorum * sum(stakes.values())
        if write.key not in wrong_keys:
            (unreplicated if survives else lost).append(write)

    def symptom(kind: str, writes: Sequence[AffectedWrite], problem: str, label: str, rank: float) -> Symptom:
        first, at_least = writes[0], "at least " if may_be_more(losses) else ""
        reason = (
            f"{load.name}: {first.key}, acknowledged by {first.node} at {first.at - zero:.1f} s, {problem} "
            f"{names(first.readers)}; {label}: {at_least}{len(writes)} of {load.acknowledged} acknowledged"
        )
        title = f"Acknowledged writes are {label}"
        nodes = tuple(sorted(first.readers))
        return Symptom(repr((kind, load.name)), reason, title, rank, at_s=first.at - zero, nodes=nodes)

    loss_rank = failure_rank([Cause("nothing_lost")])
    if lost:
        yield symptom("lost", lost, "is missing at", "lost", loss_rank)
    if wrong:
        yield symptom("altered", wrong, "has another value at", "altered", loss_rank)
    if unreplicated:
        where = names(sorted({node for write in unreplicated for node in write.readers}))
        yield symptom(
            "missing", unreplicated, "is at other nodes, but not at", f"missing at {where}", REPLICA
        )
