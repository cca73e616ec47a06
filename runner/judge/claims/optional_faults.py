"""The faults that a search or a gate adds on the chance that they trigger, such as crash points."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from runner.judge.claims.fault_verification import Proof
from runner.records.standard_checks import NotChecked
from runner.scenario.model import Scenario
from runner.scenario.validation import OPTIONAL, RESOLVED

_REPORT_MISSES = ("link", "clock", "fsync")
"""A failed probe or a bypass is evidence too. Any evidence of another fault shows that it triggered."""


def required_proofs(scenario: Scenario, proofs: Mapping[str, Proof]) -> Mapping[str, Proof]:
    """Leave out the optional faults that were removed without a measured effect, unless none remains."""
    kinds = scenario.resolved.get(RESOLVED, {}).get(OPTIONAL, ())
    steps = _optional_steps(scenario)
    required = {
        name: proof
        for name, proof in proofs.items()
        if not (proof.occurrence.kind in kinds or proof.occurrence.step in steps)
        or proof.effective is not None
        or (proof.evidence and proof.occurrence.kind not in _REPORT_MISSES)
        or not proof.healed
    }
    return required or proofs


def untriggered(scenario: Scenario, proofs: Mapping[str, Proof]) -> Iterator[NotChecked]:
    """Yield the steps with ``optional`` that may have tested nothing."""
    steps = _optional_steps(scenario)
    for name, proof in proofs.items():
        if proof.occurrence.step in steps and proof.effective is None:
            yield NotChecked(proof.occurrence.kind, f"'{name}' is unverified: {proof.reason}", "left_out")


def _optional_steps(scenario: Scenario) -> set[str]:
    return {step.name for step in scenario.timeline if not step.fault.must_trigger()}
