"""Evidence rules for workload predicates: self-tests, final read-back, and load during faults.

Each rule takes a predicate's evidence and returns it with coverage, gaps and caveats added.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from runner.evidence.decision.standstill import standstill
from runner.evidence.findings.evidence import Coverage, Evidence, Gap
from runner.evidence.findings.share import names
from runner.evidence.findings.spans import Span
from runner.workload.history import UNRECORDED, WorkloadHistory
from runner.workload.losses import missing

if TYPE_CHECKING:
    from runner.evidence.decision.view import View

SHORTEST_FAULT_S = 1.0
"""A shorter fault needs no requests."""
STOPPED_S = 5.0
"""A stream of requests that ends more than this before the last fault does is a gap."""
LISTED = 3
"""Coverage is listed per fault for at most this many faults."""
OLD_JOURNAL = "this journal has no workload controls or final audit and was judged without them"
CHECK_AGENT = "look for 'problem' events in the journal: the agent or its host stopped reporting"
CHECK_SEND = "check the workload's 'send' request; verdict.json lists the responses under 'failure_reasons'"
CHECK_CHAIN = (
    "check in the nodes' logs why the height does not rise; "
    "if it rises only with writes, see 'failure_reasons' in verdict.json"
)


def extended(
    evidence: Evidence,
    *,
    coverage: Iterable[Coverage] = (),
    gaps: Iterable[Gap] = (),
    caveats: Iterable[str] = (),
) -> Evidence:
    """Return the evidence with additions. New gaps come first, because they explain the existing ones."""
    if not (coverage or gaps or caveats):
        return evidence
    return replace(
        evidence,
        coverage=(*evidence.coverage, *coverage),
        gaps=(*gaps, *evidence.gaps),
        caveats=(*evidence.caveats, *caveats),
    )


def require_controls(
    evidence: Evidence, load: WorkloadHistory, lookup: str, view: View | None = None
) -> Evidence:
    """Require that a workload's key lookup passed its self-tests.

    A missing key counts only if the lookup has found a written key. A found key counts only if the lookup has
    rejected a key that was never sent.

    ``lookup`` is ``find`` or ``read``. If it never found a written key, the evidence is replaced by a gap.
    """
    controls = load.controls[lookup]
    if not controls.finds_written:
        response = f" ({controls.failure})" if controls.failure else ""
        gap = Gap(
            f"'{lookup}' never found an acknowledged write at any node{response}",
            f"check that the request, 'ok' and 'value' of '{lookup}' match what 'send' writes",
        )
        if not load.acknowledged:
            gap = Gap("nothing was acknowledged", unacknowledged_remedy(load, view) if view else CHECK_SEND)
        return Evidence(gaps=(gap,))
    if not load.has_final_audit:  # an old journal
        return extended(evidence, caveats=[OLD_JOURNAL])
    queried_nodes = _self_test_nodes(load, lookup)
    gaps = []
    if failed := [node for node in queried_nodes if controls.rejects_unsent.get(node) is False]:
        text = f"'{lookup}' found a key that was never sent at {names(failed)}"
        gaps.append(Gap(text, f"add 'ok' or 'value' to '{lookup}' so that it recognizes a missing key"))
    # A self-test begins with an acknowledged write. Without any, the coverage reports the better reason.
    elif queried_nodes and load.acknowledged and not any(controls.rejects_unsent.values()):
        text = f"the control of '{lookup}' with a key that was never sent did not finish"
        gaps.append(Gap(text, f"make '{lookup}' respond within 'timeout', or start the first fault later"))
    return extended(evidence, gaps=gaps)


def _self_test_nodes(load: WorkloadHistory, lookup: str) -> Collection[str]:
    """Return the nodes at which a lookup must pass the self-test of rejecting a key that was never sent.

    ``lookup`` is ``read``, for the workload's reads, or ``find``, for the read-back of its writes.
    """
    if lookup == "read":
        return load.reads.times_by_reader
    # A block scan needs no such self-test, because the key itself must appear in a block.
    return () if load.scans_blocks else load.node_read_backs


def value_caveats(load: WorkloadHistory, lookup: str) -> tuple[str, ...]:
    """Return the caveat of a lookup that does not compare values."""
    if load.controls[lookup].compares_values or not load.has_final_audit:
        return ()
    return (f"only the presence of keys was checked; set '{lookup}.value' to compare values",)


def require_audit(evidence: Evidence, load: WorkloadHistory, view: View, *, every_node: bool) -> Evidence:
    """Add to ``evidence`` the requirement that the writes were read back at the end of the run.

    With ``every_node``, the read-back must be complete at every node that should be running. Anything else
    that could hide a lost write, such as an unrecorded response, is then a gap too. Without ``every_node``,
    one complete read-back is enough.
    """
    unread = missing(load).unread  # node → why its read-back is incomplete
    required = len(load.running_readers)
    if unread:
        reader, reason = next(iter(unread.items()))
        remedy = f"increase 'find.within', or leave {reader} out of 'find.at' if it cannot serve 'find'"
        gap = Gap(f"the final read-back from {reader} is incomplete: {reason}", remedy)
    else:  # Every required node was read, so the only possible problem is that there was none.
        gap = Gap("no node of 'find.at' was running at the end", "end the faults before the run ends")
    # The gap is reported only if fewer nodes than the minimum were read. None stands for all required nodes.
    minimum = None if every_node else 1
    node_coverage = Coverage(
        "nodes", examined=required - len(unread), required=required, minimum=minimum, gap=gap
    )
    if not every_node:
        return extended(evidence, coverage=[node_coverage])
    gaps = [gap] if unread or not required else []
    gaps += _unverified_write_gaps(load, view)
    return extended(evidence, coverage=[node_coverage], gaps=gaps)


def _unverified_write_gaps(load: WorkloadHistory, view: View) -> list[Gap]:
    """Return the gaps that could hide a lost write: unrecorded responses, and blocks that may be outdated."""
    gaps = []
    for stream in load.streams.values():
        if unrecorded := stream.outcomes.count(UNRECORDED, 0, stream.sent):
            text = f"the responses of {stream.node} to {unrecorded} requests were not recorded"
            gaps.append(Gap(text, CHECK_AGENT))
    # An old journal read each block only once, so a later wipe or reorganization went unseen.
    if load.scans_blocks and not load.has_final_audit:
        gaps += [Gap(text, "run the scenario again") for text in _outdated_blocks(load, view)]
    return gaps


def require_requests(evidence: Evidence, load: WorkloadHistory, view: View, span: Span) -> Evidence:
    """Require requests during every fault that overlaps ``span``, and until the last of those faults ends."""
    if not load.run_has_finished:
        return evidence
    gaps, caveats = [], []
    _, span_end = span
    # Every stream must last as long as the longest one, and until the end of the last fault.
    required_until = min(span_end, max(load.stopped, view.memory.loads.last_fault_end))
    for stream in load.streams.values():
        last_sent = stream.due(stream.sent - 1)
        next_due = last_sent + stream.every
        if next_due + STOPPED_S < required_until and stream.sent != stream.stop:
            gaps.append(Gap(f"nothing was sent to {stream.node} from {view.at(last_sent)} on", CHECK_AGENT))
    for fault in faults_within(view, span):
        requests = load.during[fault]
        if requests.due == requests.missed:  # each was unsent, failed in the client, or is unrecorded
            gaps.append(Gap(f"no request was sent during {fault}", sending_remedy(load)))
        # ``overall`` marks a claim about the whole run.
        elif not requests.acknowledged and evidence.overall:
            caveats.append(f"no write was acknowledged during {fault}")
    return extended(evidence, gaps=gaps, caveats=caveats)


def sending_remedy(load: WorkloadHistory) -> str:
    """Return the remedy for too few requests."""
    if load.client_failure:
        return f"fix the workload's client ({load.client_failure})"
    return "increase the workload's 'rate', or lengthen the fault or the window"


def unacknowledged_remedy(load: WorkloadHistory, view: View) -> str:
    """Return the remedy for a workload without any acknowledgement."""
    if load.client_failure:
        return sending_remedy(load)
    return CHECK_CHAIN if standstill(view) else CHECK_SEND


def faults_within(view: View, span: Span) -> dict[str, Span]:
    """Return the part of each fault that lies in ``span``, unless it is shorter than ``SHORTEST_FAULT_S``."""
    span_start, span_end = span
    parts = {
        name: (max(start, span_start), min(end, span_end))
        for name, (start, end) in view.memory.loads.faults.items()
    }
    shortest_s = SHORTEST_FAULT_S - 1e-6  # allows for rounding errors
    return {name: (start, end) for name, (start, end) in parts.items() if end - start >= shortest_s}


def per_fault(unit: str, counts: dict[str, int]) -> list[Coverage]:
    """Describe counts by fault, such as "96 reads during split". They inform and set no threshold."""
    # For many faults, give only the lowest count, which precedes the text: "96 or more reads during each…".
    if len(counts) > LISTED:
        return [Coverage(f"or more {unit} during each fault", min(counts.values()), minimum=0)]
    return [Coverage(f"{unit} during {fault}", count, minimum=0) for fault, count in counts.items()]


def _outdated_blocks(load: WorkloadHistory, view: View) -> Iterator[str]:
    """Yield the reasons to distrust blocks that were read only once, in journals without a final audit."""
    for reader, t in load.wiped.items():
        if reader not in load.stopped_readers and not _has_resynced(load, reader, t, view):
            yield f"the disk of {reader} was wiped at {view.at(t)}, after it had been read"
    for drop in view.memory.decreases.get("finalized", ()):
        if drop.node in load.readers and drop.t >= load.started_at:
            yield f"the final chain of {drop.node} changed at {view.at(drop.t)}, after it had been read"


def _has_resynced(load: WorkloadHistory, reader: str, t: float, view: View) -> bool:
    """Return whether a node that was wiped at ``t`` has regained the blocks that had been read from it.

    It has if it shares a finalized block with a node that was never wiped, at or above the height that the
    read-back had reached by ``t``.
    """
    ledger, read_back = view.memory.ledgers.get("finalized"), load.node_read_backs.get(reader)
    if ledger is None or read_back is None or not read_back.heights:
        return False
    ledger.flush()
    unwiped_chains = [
        ledger.latest[other] for other in load.readers if other not in load.wiped and other in ledger.latest
    ]
    for height, digest in ledger.latest.get(reader, {}).items():
        if height >= read_back.height(t) and any(chain.get(height) == digest for chain in unwiped_chains):
            return True
    return False
