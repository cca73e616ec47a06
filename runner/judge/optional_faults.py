"""The faults that a search adds on the chance that they trigger, such as crash points."""

from __future__ import annotations

from collections.abc import Mapping

from runner.judge.fault_verification import Proof
from runner.scenario.model import Scenario
from runner.scenario.validation import OPTIONAL, RESOLVED


def required_proofs(scenario: Scenario, proofs: Mapping[str, Proof]) -> Mapping[str, Proof]:
    """Leave out the optional faults that were removed without having triggered, unless no other remains."""
    kinds = scenario.resolved.get(RESOLVED, {}).get(OPTIONAL, ())
    required = {
        name: proof
        for name, proof in proofs.items()
        if proof.occurrence.kind not in kinds
        or proof.effective is not None
        or proof.evidence
        or not proof.healed
    }
    return required or proofs
