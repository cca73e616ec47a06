"""Predicates on a workload's writes: durability, duplicates, inclusion time and stale reads.

An acknowledged write may need time to appear in a block. A write that is missing from a node's chain is
therefore pending, not lost, until that chain has advanced by twice the median inclusion delay plus two
heights. This does not apply if the node had the write before, or if another node has had it for all of
``find.within``.

A read-after-write check is dated by the acknowledgement of the write that it reads.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from math import ceil, inf
from typing import TYPE_CHECKING, Annotated, ClassVar

from pydantic import Field

from faults.fields import Duration, DurationField
from runner.evidence.findings.advice import REACH_END
from runner.evidence.findings.evidence import Coverage, Evidence, Gap, NodeEvidence
from runner.evidence.findings.share import PercentField, names
from runner.predicates.predicate import Predicate
from runner.predicates.service import workload_coverage as rules
from runner.predicates.service.overload_writes import DUPLICATES, LOSSES, has_damage, with_overloads
from runner.predicates.service.read_coverage import read_coverage, stale_reads, unread_since_fault
from runner.records.cause import Cause
from runner.workload.inclusion import inclusion
from runner.workload.losses import (
    affected_writes,
    count,
    duplicates,
    failed_lookups,
    may_be_more,
    missing,
    omits_unacknowledged,
)
from runner.workload.read_back import Inclusion

if TYPE_CHECKING:
    from runner.evidence.decision.view import View
    from runner.workload.history import WorkloadHistory
    from runner.workload.read_back import MissingWrites, WritesByStream

RECENT_S = 1.0
"""The recent requests are those of at least this many seconds, ..."""
MIN_REQUESTS = 10
"""... and at least this many."""
_UNCONFIRMED = "the chain made no blocks without writes, so the last writes count without 'find.behind'"
_ONLY_ACKNOWLEDGED = (
    "this journal has no lookups of unacknowledged writes, so their duplicates are not detected"
)

LoadField = Annotated[str, Field(pattern=r"^[a-z][a-z0-9_-]*$")]


class WorkloadPredicate(Predicate):
    """A predicate on one workload, or on each if none is named. See ``workload_coverage``."""

    uses_workload: ClassVar[bool] = True
    lookup: ClassVar[str] = ""
    """The request whose controls must have passed: ``find``, ``read`` or none."""
    whole_run: ClassVar[bool] = False
    """Whether the claim is about all writes and all nodes, whatever the window."""
    registers: ClassVar[bool | None] = None
    """True if the predicate applies only to register workloads, and False if only to the others."""
    load: LoadField | None = None
    """Name of the workload to check. Default: all workloads that the predicate applies to."""

    def selects(self, name: str, *, is_register: bool) -> bool:
        """Return whether the predicate examines a workload."""
        return self.load in (None, name) and self.registers in (None, is_register)

    def examine(self, view: View) -> Evidence | Sequence[Evidence]:
        """Collect the evidence for each selected workload."""
        loads = view.memory.loads.values()
        selected = [load for load in loads if self.selects(load.name, is_register=bool(load.register))]
        if not selected:
            text = f"nothing{f' of {self.load}' if self.load else ''} was sent"
            return Evidence(gaps=(Gap(text, "the workload starts once all nodes respond: check their logs"),))
        has_several = len(selected) > 1
        return [
            _labelled(self._checked(load, view), load.name, has_several, overall=self.whole_run)
            for load in selected
        ]

    def _checked(self, load: WorkloadHistory, view: View) -> Evidence:
        """Examine one workload, with gaps where the requests, controls or read-back are insufficient."""
        if self.lookup == "find" and load.read_back is None:
            text = (
                "the final read-back did not run"
                if load.run_has_finished
                else "writes are read back at the end"
            )
            return Evidence(gaps=(Gap(text, REACH_END),))
        evidence = self.examine_load(load, view)
        if evidence.overall != self.whole_run:
            evidence = replace(evidence, overall=self.whole_run)
        if self.lookup == "find":
            evidence = rules.require_audit(evidence, load, view, every_node=self.whole_run)
        checked_span = (-inf, inf) if self.whole_run else (view.since, view.now.t)
        evidence = rules.require_requests(evidence, load, view, checked_span)
        return rules.require_controls(evidence, load, self.lookup, view) if self.lookup else evidence

    def examine_load(self, load: WorkloadHistory, view: View) -> Evidence:
        """Collect the evidence for one workload."""
        raise NotImplementedError(self.name)


class ReadBackPredicate(WorkloadPredicate):
    """A predicate that is decided by the final read-back."""

    cumulative: ClassVar[bool] = True
    afterwards: ClassVar[bool] = True
    lookup: ClassVar[str] = "find"
    registers: ClassVar[bool | None] = False

    def waived_steps(self) -> Sequence[str]:
        """Return the steps whose damage does not count."""
        return ()


class NothingLost(ReadBackPredicate, name="nothing_lost", short="load"):
    """Checks durability: at the end of the run, every acknowledged write is present at every node that should
    be running. If 'find' has a 'value', the write must also have the value that was sent.

    Refused and unanswered writes may be present or not. The result is unknown if a node cannot be read, if a
    chain has not advanced far enough after the last write, or if no request was sent during a fault.
    """

    whole_run: ClassVar[bool] = True

    def losses(self, load: WorkloadHistory, view: View) -> MissingWrites:
        """Return the missing writes that count."""
        return missing(load)

    def is_clean(self, view: View) -> bool:
        """Return True if no read-back lacks a write."""
        return not any(
            (load.read_back is not None and missing(load).lost) or has_damage(load, LOSSES)
            for load in view.memory.loads.values()
            if self.selects(load.name, is_register=bool(load.register))
        )

    def examine_load(self, load: WorkloadHistory, view: View) -> Evidence:
        """Report the acknowledged writes that a node lacks, or has with a wrong value."""
        losses, total = self.losses(load, view), load.acknowledged
        lost_count = count(losses.lost)
        reported_writes = losses.wrong or losses.lost  # a wrong value is reported first
        lacks_confirmations = any(n.on_demand and n.unconfirmed for n in load.node_read_backs.values())
        counterexample = ""
        if lost_count:
            problem = "has another value at" if losses.wrong else "is missing at"
            counterexample = (
                f"{describe_first_write(load, reported_writes, view, problem)}; "
                f"lost: {'at least ' if may_be_more(losses) else ''}{lost_count} of {total} acknowledged"
            )
            lacking = {*missing(load).lost, *losses.pending, *losses.unread}
            if complete := [node for node in load.running_readers if node not in lacking]:
                counterexample += f", but none at {names(complete)}"
            if losses.unread:
                counterexample += " (the read-back is incomplete)"
            if losses.wrong:
                first_write = next(affected_writes(load, reported_writes))
                counterexample += _quote_mismatch(load, "find", first_write.readers)
        evidence = Evidence(
            summary=f"all {total} acknowledged writes are at {names(load.running_readers)}",
            counterexample=counterexample,
            causes=_first_write(load, reported_writes) if lost_count else (),
            coverage=_read_back(load, view),
            explained_by=tuple(
                frozenset([reader, load.nodes[stream]])
                for reader, lost in losses.lost.items()
                for stream in lost
            ),
            caveats=rules.value_caveats(load, "find") + (_UNCONFIRMED,) * lacks_confirmations,
            distance=float(lost_count),
            unit="requests",
        )
        return with_overloads(evidence, load, LOSSES, self.waived_steps())


class NothingTwice(ReadBackPredicate, name="nothing_twice", short="load"):
    """Checks that no write is stored twice at the end of the run, even if it timed out or was refused.

    The workload's 'find' must read blocks, or be a program that reports duplicates (``counts: true``). The
    result is unknown if a write cannot be looked up. Your own client must not retry a write, unless the
    network promises to deduplicate it.
    """

    whole_run: ClassVar[bool] = True

    def duplicates(self, load: WorkloadHistory, view: View) -> Mapping[str, WritesByStream]:
        """Return the duplicates that count, by reader."""
        return duplicates(load)

    def is_clean(self, view: View) -> bool:
        """Return True if no read-back has a duplicate."""
        return not any(
            duplicates(load) or has_damage(load, DUPLICATES) for load in view.memory.loads.values()
        )

    def examine_load(self, load: WorkloadHistory, view: View) -> Evidence:
        """Report the writes that were found more than once."""
        duplicated = self.duplicates(load, view)
        duplicate_count = count(duplicated)
        text = (
            f"{describe_first_write(load, duplicated, view, 'is stored twice at')}; "
            f"duplicated: {duplicate_count}"
            if duplicate_count
            else ""
        )
        gaps = []
        if not load.detects_duplicates:
            remedy = "read blocks by $height, or use a 'program' with 'counts: true'"
            gaps.append(Gap("this 'find' cannot detect duplicates", remedy))
        if failed := failed_lookups(load):
            problem = describe_first_write(load, failed, view, "could not be looked up at")
            remedy = "make 'find' reply 'KEY missing' for an absent key, or increase 'find.within'"
            gaps.append(Gap(f"{problem}; not checked for duplicates: {count(failed)}", remedy))
        is_partial = load.detects_duplicates and omits_unacknowledged(load)
        evidence = Evidence(
            summary=f"no {'acknowledged ' if is_partial else ''}write is duplicated",
            counterexample=text,
            causes=_first_write(load, duplicated) if duplicate_count else (),
            coverage=_read_back(load, view),
            gaps=tuple(gaps),
            caveats=(_ONLY_ACKNOWLEDGED,) if is_partial else (),
            distance=float(duplicate_count),
            unit="requests",
        )
        return with_overloads(evidence, load, DUPLICATES, self.waived_steps())


class Included(ReadBackPredicate, name="included", short="load"):
    """Checks inclusion time: a ``share`` of the acknowledged writes was in a block within ``latency`` of its
    scheduled time, at the first node that had the block.

    Only blocks of the final chain count, and waiting for confirmations ('behind') is not latency. ``during``
    and ``always`` evaluate the whole window; ``after`` evaluates the writes around each sample. The
    workload's 'find' must read blocks. With the preset ``evm``, every accepted transaction counts.
    """

    delay_can_violate = True
    share: PercentField = 0.99
    """Minimum percentage of acknowledged writes that must be included in time."""
    latency: DurationField = Duration(10)
    """Maximum time from a write's scheduled send time to its inclusion in a block."""

    def examine_load(self, load: WorkloadHistory, view: View) -> Evidence:
        """Count the writes that were scheduled in the evaluated interval.

        The result is a violation only if too few writes were in time even when all writes with an uncertain
        or unrecorded time count as in time.
        """
        if not load.scans_blocks:
            return Evidence(gaps=(Gap("this 'find' gives no inclusion times", "read blocks by $height"),))
        included = inclusion(load, self.latency.seconds(view.units))
        start, now = _evaluated_interval(load, view)
        total, in_time, maybe_in_time, unrecorded = included.between(start, now)
        is_young = _has_just_opened(load, view)
        if view.phase == "after" and not (total and in_time >= self.share * (total + unrecorded)):
            # The latest writes show a recovery late. The next ones, which are known too, show it at once.
            ahead, recent = max(start, now), ceil(recent_s(load, len(load.streams)))
            sent, timely, _, unheard = included.between(ahead, ahead + recent)
            all_timely = sent > 0 and timely == sent and not unheard
            if all_timely and (not total or view.now.t <= view.deadline or _missed(included, load, view)):
                total, in_time, maybe_in_time, unrecorded = sent, sent, sent, 0
            is_young |= 0 < view.now.t - view.deadline <= recent
        if not total:
            gap = Gap("nothing was acknowledged", rules.unacknowledged_remedy(load, view))
            return Evidence(gaps=(gap,), pending=gap if is_young else None)
        text = f"{in_percent(in_time / total)} of {total} writes were included within {self.latency}"
        uncertain = maybe_in_time - in_time
        timed = Coverage("writes timed", total - uncertain, total + unrecorded, minimum=0)
        evidence = Evidence(summary=text, coverage=(timed,), distance=0.0, unit="%")
        required = self.share * (total + unrecorded) - 1e-9  # allows for a rounding error
        if in_time >= required:
            return evidence
        text += f", {in_percent(self.share)} wanted"
        best_case = maybe_in_time + unrecorded
        if best_case < required:
            return replace(evidence, counterexample=text, distance=100 * (self.share - in_time / total))
        # The outcome depends on the uncertain or unrecorded writes, so it is unknown.
        remedy = "blocks are polled once a second: allow that much in 'latency', or increase 'find.within'"
        gap = Gap(f"{text}; the inclusion time of {uncertain} more is uncertain", remedy)
        if unrecorded:
            gap = Gap(f"{text}; the responses to {unrecorded} more were not recorded", rules.CHECK_AGENT)
        return replace(evidence, gaps=(gap,), distance=None)


class NoStaleRead(WorkloadPredicate, name="no_stale_read", short="load"):
    """Checks read-after-write consistency: a write that one node has acknowledged is returned at once by the
    other nodes.

    It uses the workload's 'read', across all writer-reader pairs. A failed read is not stale, but the result
    is unknown if a running node with a quorum answers no read of one writer's keys for more than 2 s. A node
    that was stopped or had no quorum has 10 s to serve again, or until the longest ``after`` deadline.
    The run waits for that read. The reads at a member that has left the network are not checked.
    """

    cumulative: ClassVar[bool] = True
    allows_no_grace = True
    lookup: ClassVar[str] = "read"
    registers: ClassVar[bool | None] = False

    def is_clean(self, view: View) -> bool:
        """Return whether no workload has had a stale read yet."""
        # Stale reads are sorted by time. When a stored run is judged, they may be later than ``view.now``.
        first_stale_reads = (load.reads.stale[0] for load in view.memory.loads.values() if load.reads.stale)
        return all(read.t > view.now.t for read in first_stale_reads)

    def unchecked(self, view: View) -> dict[str, NodeEvidence]:
        """Return the readers that have served no read since the fault."""
        loads = (load for load in view.memory.loads.values() if self.load in (None, load.name))
        return dict(item for load in loads for item in unread_since_fault(load, view).items())

    def examine_load(self, load: WorkloadHistory, view: View) -> Evidence:
        """Report the first stale read since the window opened."""
        evidence = rules.extended(read_coverage(load, view), caveats=rules.value_caveats(load, "read"))
        total = load.reads.count(view.since, view.now.t)
        stale = stale_reads(load, view)
        if stale:
            first = stale[0]
            stale_count = sum(read.count for read in stale)  # one entry can stand for several reads
            key, writer = load.key(first.stream, first.number), load.nodes[first.stream]
            problem = "returned another value for" if first.wrong_value else "did not have"
            text = (
                f"{first.reader} {problem} {key}, which {writer} had acknowledged "
                f"at {view.at(first.t)}; {stale_count} of {max(total, stale_count)} reads were stale"
            )
            if first.wrong_value:
                text += _quote_mismatch(load, "read", [first.reader])
            causes = (Cause(workload=load.name, key=key),)
            involved = tuple({frozenset([read.reader, load.nodes[read.stream]]) for read in stale})
            evidence = replace(evidence, counterexample=text, causes=causes, explained_by=involved)
            return replace(evidence, distance=float(stale_count), unit="readings")
        if not total and _has_just_opened(load, view):
            return Evidence(pending=Gap("no write has been read yet", rules.sending_remedy(load)))
        return replace(evidence, summary=f"none of {total} reads was stale", distance=0.0, unit="readings")


def _missed(included: Inclusion, load: WorkloadHistory, view: View) -> bool:
    """Return whether writes were late in every second until after the deadline, so that it is missed."""
    seconds = range(max(0, ceil(view.since - load.started_at)), ceil(view.deadline - load.started_at) + 1)
    counts = (included.between(second, second + 1) for second in seconds)
    return view.now.t - load.started_at >= seconds.stop and all(maybe < sent for sent, _, maybe, _ in counts)


def _evaluated_interval(load: WorkloadHistory, view: View) -> tuple[int, int]:
    """Return the interval whose writes are checked for inclusion, in whole seconds since the workload began.

    For ``during`` and ``always``, it is the window so far. Otherwise it covers only the latest writes.
    """
    now = int(view.now.t - load.started_at)
    window_start = max(0, ceil(view.since - load.started_at))
    if view.phase in ("during", "always"):
        return window_start, now
    recent_start = now - ceil(recent_s(load, len(load.streams)))
    if view.now.t > view.deadline:  # writes from before the deadline need not be in time
        recent_start = max(recent_start, min(now, ceil(view.deadline - load.started_at)))
    return max(window_start, recent_start), now


def recent_s(load: WorkloadHistory, nodes: int) -> float:
    """Return how many seconds to look back to see at least ``MIN_REQUESTS`` requests to this many nodes.

    The result is at least ``RECENT_S``.
    """
    request_interval_s = load.every  # at each node
    needed_requests = MIN_REQUESTS + nodes  # each node may have one request just outside the period
    return max(RECENT_S, needed_requests * request_interval_s / max(nodes, 1))


def in_percent(share: float) -> str:
    """Format a fraction as ``99.5%``."""
    return f"{100 * share:.4g}%"


def describe_first_write(
    load: WorkloadHistory, of: Mapping[str, WritesByStream], view: View, what: str
) -> str:
    """Describe the earliest of some lost, duplicated or pending writes, for a message.

    ``of`` has those writes, by the node at which the problem was seen. ``what`` states the problem. With "is
    missing at", the text reads "KEY, acknowledged by n1 at TIME, is missing at n2".
    """
    write = next(affected_writes(load, of))
    origin = f"{write.node} at {view.at(write.at)}"
    history = (
        f"acknowledged by {origin}" if write.is_acknowledged else f"sent to {origin} and not acknowledged"
    )
    return f"{write.key}, {history}, {what} {names(write.readers)}"


def _quote_mismatch(load: WorkloadHistory, lookup: str, readers: Sequence[str]) -> str:
    """Return a clause that quotes a wrong value returned by one of the readers; "" if none was recorded."""
    mismatches = load.controls[lookup].mismatches
    return next((f"; {mismatches[reader]}" for reader in readers if reader in mismatches), "")


def _first_write(load: WorkloadHistory, writes: Mapping[str, WritesByStream]) -> tuple[Cause]:
    """Return the ``causes`` of a violation: the workload and key of the earliest write."""
    return (Cause(workload=load.name, key=next(affected_writes(load, writes)).key, nodes=tuple(writes)),)


def _has_just_opened(load: WorkloadHistory, view: View) -> bool:
    """Return whether the window is too young to have had enough requests."""
    return view.now.t - view.since < recent_s(load, len(load.streams)) + rules.SHORTEST_FAULT_S


def _read_back(load: WorkloadHistory, view: View) -> tuple[Coverage, ...]:
    """Return the coverage of the final read-back, followed by the acknowledged writes during each fault.

    A write that is missing but may still reach a block does not count as read back.
    """
    not_yet_included = missing(load).pending
    # The gap is always attached, but is reported only if too few writes were read back.
    gap = Gap("nothing was acknowledged", rules.unacknowledged_remedy(load, view))
    if not_yet_included:
        text = (
            f"{describe_first_write(load, not_yet_included, view, 'may still be included at')}: "
            f"the chain did not advance far enough"
        )
        gap = Gap(text, "increase 'find.within', and check that the chain makes progress")
    whole_run = (-inf, inf)
    writes_by_fault = {
        fault: load.during[fault].acknowledged for fault in rules.faults_within(view, whole_run)
    }
    writes = Coverage(
        "writes read back",
        examined=load.acknowledged - count(not_yet_included),
        required=load.acknowledged,
        gap=gap,
    )
    return writes, *rules.per_fault("writes", writes_by_fault)


def _labelled(evidence: Evidence, name: str, several: bool, *, overall: bool) -> Evidence:
    """Prefix the evidence's messages with the workload's name, and its coverage units too if ``several``."""

    def label(gap: Gap) -> Gap:
        return replace(gap, text=f"{name}: {gap.text}")

    def is_count_by_fault(item: Coverage) -> bool:
        return item.required is None and item.minimum == 0  # it only informs, and sets no threshold

    suffix = f" ({name})" if several else ""
    # Totals before the counts by fault: "412 of 412 writes read back; 3 of 3 nodes; 96 writes during split".
    coverage = sorted(evidence.coverage, key=is_count_by_fault)
    return replace(
        evidence,
        overall=overall,
        summary=f"{name}: {evidence.summary}" if evidence.summary else "",
        counterexample=f"{name}: {evidence.counterexample}" if evidence.counterexample else "",
        coverage=tuple(
            replace(item, unit=item.unit + suffix, gap=label(item.gap) if item.gap else None)
            for item in coverage
        ),
        gaps=tuple(map(label, evidence.gaps)),
        nodes=evidence.nodes
        and {node: (seen, text + suffix) for node, (seen, text) in evidence.nodes.items()},
        pending=label(evidence.pending) if evidence.pending else None,
    )
