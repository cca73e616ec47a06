"""The scenario on which a candidate's gate runs its search: the network that its scenarios share. Pure."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any

from faults.fields import as_list
from runner.campaigns.gate.extra_trials import SEARCH
from runner.plan.edits import load_document, without_step_targets
from runner.scenario.model import Scenario
from runner.scenario.portable.fitting import BASE_KEYS
from runner.scenario.resolved_keys import RESOLVED

_ALIKE = {
    "kill": ("restart", "crash_point"),
    "restart": ("kill", "crash_point"),
    "power_loss": ("crash_point",),
    "partition": ("isolate",),
    "isolate": ("partition",),
}
"""A kind of fault → the kinds with which a search can do the same to a node."""


def search_scenario(scenarios: Collection[Scenario]) -> Scenario:
    """Return a scenario without steps. Raises InvalidStep.

    A waiver that names a step of the gate covers every fault of that kind, as the search has other steps.
    """
    uses = Counter(map(_conditions, scenarios))
    typical = max(scenarios, key=lambda one: uses[_conditions(one)])
    document = {key: typical.resolved[key] for key in (*BASE_KEYS, RESOLVED) if key in typical.resolved}
    network = dict(document["network"])
    if "waive" in network:
        network["waive"] = [_by_kind(waiver, scenarios) for waiver in as_list(network["waive"])]
    document |= {"name": SEARCH.name, "network": network, "timeline": []}
    steps = {step.name for one in scenarios for step in one.timeline}
    return load_document(without_step_targets(document, steps), typical.file)


def with_power_loss_terms(search: Scenario, scenarios: Collection[Scenario]) -> Scenario:
    """Return the search's scenario with the waivers and the deadline that the gate gives a power loss."""
    document, waivers = dict(search.resolved), {}
    for scenario in scenarios:
        outages = {step.name for step in scenario.timeline if step.kind == "power_loss"}
        if outages and "recovery" in scenario.resolved:
            document["recovery"] = scenario.resolved["recovery"]
        for waiver in as_list(scenario.resolved.get("waive") or []):
            if (
                outages
                and {*outages, "power_loss"} & {*as_list(waiver.get("steps", []))}
                and not waiver.get("nodes")
            ):
                waivers[waiver["check"]] = {**waiver, "steps": ["power_loss", *_ALIKE["power_loss"]]}
    return replace(search, resolved=document | ({"waive": [*waivers.values()]} if waivers else {}))


def _conditions(scenario: Scenario) -> str:
    resolved = scenario.resolved
    return repr(({**resolved["network"], "waive": None}, resolved.get("workload"), resolved.get("recovery")))


def _by_kind(waiver: Mapping[str, Any], scenarios: Collection[Scenario]) -> Mapping[str, Any]:
    if not (names := as_list(waiver.get("steps", []))):
        return waiver
    kinds = [step.kind for one in scenarios for step in one.timeline if {step.name, step.kind} & {*names}]
    # A search names its steps KIND-NUMBER, and never uses a number again.
    kinds += (match[1] for name in names if (match := re.fullmatch(r"([a-z_]+)-\d{1,4}", str(name))))
    alike = [other for kind in kinds for other in _ALIKE.get(kind, ())]
    return {**waiver, "steps": list(dict.fromkeys([*names, *kinds, *alike]))}
