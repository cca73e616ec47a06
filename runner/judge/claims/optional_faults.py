"""The faults that a search adds on the chance that they trigger, such as crash points."""

from __future__ import annotations

from collections.abc import Mapping

from runner.judge.claims.fault_verification import Proof
from runner.scenario.model import Scenario
from runner.scenario.validation import OPTIONAL, RESOLVED

_REPORT_MISSES = ("link", "clock", "fsync")
"""A failed probe or a bypass is evidence too. Any evidence of another fault shows that it triggered."""


def required_proofs(scenario: Scenario, proofs: Mapping[str, Proof]) -> Mapping[str, Proof]:
    """Leave out the optional faults that were removed without a measured effect, unless none remains."""
    kinds = scenario.resolved.get(RESOLVED, {}).get(OPTIONAL, ())
    required = {
        name: proof
        for name, proof in proofs.items()
        if proof.occurrence.kind not in kinds
        or proof.effective is not None
        or (proof.evidence and proof.occurrence.kind not in _REPORT_MISSES)
        or not proof.healed
    }
    return required or proofs
