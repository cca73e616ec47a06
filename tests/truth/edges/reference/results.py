"""The truth of each expectation and standard check."""

from __future__ import annotations

from collections.abc import Sequence

from tests.truth.edges.monitor import Poll
from tests.truth.edges.reference.amounts import meets_percentile, stays_bounded
from tests.truth.edges.reference.liveness import holds_throughout, is_available, recovers
from tests.truth.edges.reference.safety import is_safe
from tests.truth.edges.scenarios import OWN
from tests.truth.edges.scripts import SAFETY, Script
from tests.truth.edges.store import Request

_REFUTED_BY = {"no crash": "crash", "no rollback": "rollback", "no conflict": "rewrite"}
_HARMLESS = ("change", "line", "flag", "banner", "leak", "tail", "slowdown")
"""The defects that only an expectation of the scenario can see. Slow requests still meet their timeout."""


def truth_of(
    script: Script, name: str, phase: str, responses: Sequence[Poll], requests: Sequence[Request]
) -> bool | None:
    if script.is_healthy or phase == "before":
        return True
    if not name.startswith(OWN):
        truth = _standard_truth(script, name, responses)
        is_waived = script.node == script.waived_node and script.topic != "rewrite"
        return True if is_waived and name != "quorum available" else truth
    if script.topic in ("banner", "stuck"):
        return False
    if script.topic in SAFETY:
        return is_safe(script, phase, responses)
    if script.topic == "leak":
        return stays_bounded(script, phase, responses)
    if script.topic == "tail":
        return meets_percentile(script, requests)
    if (script.topic, phase) == ("halt", "always"):
        return is_available(script)
    return recovers(script) if phase == "after" else holds_throughout(script, phase)


def _standard_truth(script: Script, name: str, responses: Sequence[Poll]) -> bool | None:
    if script.topic in _HARMLESS or (script.topic == "rollback" and not script.has_chain):
        return True
    if script.topic == "stuck":
        return not name.startswith("full recovery")
    if script.topic == "bad stop":
        return name != "no crash"
    if _REFUTED_BY.get(name) == script.topic:
        return is_safe(script, "always", responses)
    if name in _REFUTED_BY:
        return None if (script.topic, name) == ("rewrite", "no rollback") else True
    if name == "no lost chain":
        return True
    if name == "quorum available":
        return is_available(script, only_in_faults=True) if script.topic == "halt" else True
    return None if script.topic in SAFETY else recovers(script, is_last="later" in name or not script.later)
