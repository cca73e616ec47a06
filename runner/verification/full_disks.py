"""Whether a node met its full disk. One that preallocates its files, or is idle, may never need a new block.

The kernel counts no failed writes, so the evidence is the node's reaction. A violation is one too, so this
rule applies only to a run without any.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from faults.starve import NO_SPACE
from runner.evidence.findings.share import names
from runner.evidence.observed.fact_history import FactHistory
from runner.evidence.observed.visibility import RESOLUTION_S, exceeds_resolution
from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.verification.fault_effects import EFFECT
from runner.verification.fault_verification import Proof
from runner.workload.history import tally

REMEDY = "lengthen the fault, or add writes, until the node logs the error, as in 'No space left'"


def with_unmet_disks(
    proofs: Mapping[str, Proof], index: JournalIndex, memory: FactHistory
) -> dict[str, Proof]:
    """Return the proofs, in which a full disk that no target reacted to is unverified."""
    checked = dict(proofs)
    for name, proof in proofs.items() if NO_SPACE in (index.logs.patterns or ()) else ():
        fault = proof.occurrence
        if not (proof.effective and "starved" in fault.claims) or fault.drawn_fields:
            continue  # a numeric limit has evidence of its own
        end = index.closed if fault.end is None else fault.end
        if not any(_has_reacted(index, memory, node, fault.start, end) for node in fault.targets):
            reason = f"{names(fault.targets)} showed no sign of a failed write to the full disk"
            missing = Evidence(EFFECT, "the nodes are affected", reason, at_s=fault.start, agrees=None)
            evidence = (*proof.evidence, missing)
            checked[name] = replace(proof, effective=None, reason=reason, remedy=REMEDY, evidence=evidence)
    return checked


def _has_reacted(index: JournalIndex, memory: FactHistory, node: str, start: float, end: float) -> bool:
    """Return whether a node logged the error, exited, fell silent or began to fail requests."""
    until = end + RESOLUTION_S
    exits = (crash.t for crash in index.processes.crashes if crash.node == node)
    silences = (min(b, end) - a for a, b in memory.visibility.interruptions(node, "") if a >= start)
    streams = (load.streams[node] for load in index.loads.values() if node in load.streams)
    is_stopped = any(a <= end and (b is None or b >= start) for a, b in memory.down.get(node, ()))
    if any(index.logs.lines(node, NO_SPACE, start, until)) or any(start <= t <= until for t in exits):
        return True
    return not is_stopped and (
        any(exceeds_resolution(seconds, memory.sample_s) for seconds in silences)
        or any(
            tally([(one, start, end)]).success_rate < 0.9 * tally([(one, 0.0, start)]).success_rate
            for one in streams
        )
    )
