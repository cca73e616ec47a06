"""The faults that a search or a gate adds on the chance that they trigger, such as crash points."""

from __future__ import annotations

from collections.abc import Container, Iterator, Mapping

from runner.records.standard_checks import NotChecked
from runner.scenario.model import Scenario
from runner.scenario.resolved_keys import OPTIONAL, RESOLVED
from runner.verification.fault_verification import Proof
from runner.verification.storage import TRIGGER_ADVICE

_REPORT_MISSES = ("link", "clock", "fsync", "starve")
"""A failed probe or a bypass is evidence too. Any evidence of another fault shows that it triggered."""


def required_proofs(scenario: Scenario, proofs: Mapping[str, Proof]) -> Mapping[str, Proof]:
    """Leave out the optional faults that were removed without a measured effect, unless none remains."""
    kinds = scenario.resolved.get(RESOLVED, {}).get(OPTIONAL, ())
    steps = {step.name for step in scenario.timeline if not step.fault.must_trigger()}
    required = {
        name: proof
        for name, proof in proofs.items()
        if not (proof.occurrence.kind in kinds or proof.occurrence.step in steps)
        or _may_have_acted(proof, is_declared=proof.occurrence.step in steps)
    }
    has_fault = any(not proof.occurrence.is_control for proof in required.values())
    return required if has_fault else proofs


def _may_have_acted(proof: Proof, *, is_declared: bool) -> bool:
    if is_declared and proof.occurrence.kind == "reset":  # it leaves nothing to heal
        return proof.effective is True
    has_evidence = bool(proof.evidence) and proof.occurrence.kind not in _REPORT_MISSES
    return proof.effective is not None or has_evidence or not proof.healed


def untriggered(proofs: Mapping[str, Proof], required: Container[str]) -> Iterator[NotChecked]:
    """Yield the faults that ``required_proofs`` has left out, because they may have tested nothing."""
    # Nodes that wait before they redial have no connection to lose in most resets of a series.
    covered = {one.occurrence.step for name, one in proofs.items() if name in required}
    for name, proof in proofs.items():
        is_reset = proof.occurrence.kind == "reset"
        if name not in required and not (is_reset and proof.occurrence.step in covered):
            covered.add(proof.occurrence.step)
            reason = proof.reason.removesuffix(TRIGGER_ADVICE)
            yield NotChecked(proof.occurrence.kind, f"'{name}' is unverified: {reason}", "left_out")
